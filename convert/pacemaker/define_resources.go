package pacemaker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/phrase"
)

// options are the words that follow the name of a resource or group.
type options struct {
	names                []string
	params               map[string]string
	settings             map[string]string // meta attributes, and "OPERATION ATTRIBUTE"
	clone                map[string]string // the clone's meta attributes; nil: the resource is not a clone
	group, before, after string
}

func readOptions(words []string) (options, error) {
	o := options{params: map[string]string{}, settings: map[string]string{}}
	flags := map[string]*string{"--group": &o.group, "--before": &o.before, "--after": &o.after}
	section, prefix := o.params, ""
	inOperations := false
	for i := 0; i < len(words); i++ {
		key, value, isPair := strings.Cut(words[i], "=")
		keyword := strings.TrimPrefix(words[i], "--")
		switch {
		case isPair && flags[key] != nil:
			*flags[key] = value
		case flags["--"+keyword] != nil && i+1 < len(words):
			i++
			*flags["--"+keyword] = words[i]
		case key == "--disabled":
			o.settings["target-role"] = "Stopped"
		case slices.Contains([]string{"--no-default-ops", "--future", "--agent-validation", "operations", "op_params", "$id", "description"}, key):
		case slices.Contains([]string{"clone", "promotable", "master"}, keyword):
			o.clone = map[string]string{"promotable": fmt.Sprint(keyword != "clone")}
			section, prefix = o.clone, ""
			inOperations = false
		case strings.HasPrefix(key, "-"):
			return o, fmt.Errorf("the flag %s is unknown, or lacks its value", key)
		case key == "OCF_CHECK_LEVEL":
			o.params[key] = value
		case isPair:
			section[prefix+key] = value
		case key == "params":
			section, prefix = o.params, ""
		case key == "meta" || key == "op":
			section, prefix = o.settings, ""
			inOperations = key == "op"
		case inOperations: // pcs needs only one "op" for several
			section, prefix = o.settings, key+" "
		default:
			o.names = append(o.names, key)
		}
	}
	return o, nil
}

// providers has the common OCF agents whose provider is not heartbeat.
var providers = map[string]string{"drbd": "linbit", "ping": "pacemaker"}

// qualifyAgent returns the full name of an agent, for which the tools accept the type alone.
func qualifyAgent(d *draft, typed string) string {
	exists := func(name string) bool {
		_, err := d.agents.Find(name)
		return err == nil
	}
	typed = strings.Replace(typed, "::", ":", 1) // Pacemaker's status prints a double colon
	if unit, isService := strings.CutPrefix(typed, "service:"); isService {
		return "systemd:" + unit
	}
	kind := strings.TrimPrefix(typed, "ocf:")
	ocf := "ocf:" + cmp.Or(providers[kind], "heartbeat") + ":" + kind
	switch {
	case strings.HasSuffix(typed, ":Dummy") && !exists(typed):
		return "Dummy"
	case strings.Contains(kind, ":"):
		return typed
	case nativeAgents[ocf] == "" && providers[kind] == "" && !exists(ocf) && exists(kind):
		return kind
	}
	return ocf
}

// typedPrimitive returns a primitive as the converter would have read it from a CIB.
func typedPrimitive(id, agent string, params map[string]string) *primitive {
	p := &primitive{element: &element{}, id: id, agent: agent}
	for name, value := range params {
		pair := p.add("nvpair", p.Place)
		pair.attrs = map[string]string{"name": name, "value": value}
		p.params = append(p.params, pair)
	}
	return p
}

func createResource(d *draft, operands []string) error {
	o, err := readOptions(operands[2:])
	if err != nil {
		return err
	}
	if len(o.names) > 0 {
		return fmt.Errorf("expected KEY=VALUE, not %q", o.names[0])
	}
	p := typedPrimitive(operands[0], qualifyAgent(d, operands[1]), o.params)
	switch {
	case p.id != config.SanitizeName(p.id):
		return refusal(fmt.Sprintf("%q is not a valid name", p.id), "use up to 60 letters, digits, dots, dashes and underscores")
	case strings.HasPrefix(p.agent, "stonith:"):
		return defineDevice(d, p, o)
	case p.isSensor():
		return defineSensor(d, p)
	case d.check(p.id) != nil && d.check(p.id).Everywhere == unitOf(d, newResource(p.id, p.agent, o.params)):
		return nil // the same primitive exists, and has been cloned
	}

	m, err := addResource(d, p, o.group)
	if err != nil {
		return err
	}
	if o.group != "" {
		if err := joinGroup(d, []*member{m}, o); err != nil {
			return err
		}
	}
	if err := applySettings(d, []*member{m}, o.settings); err != nil {
		return err
	}
	d.addSubjects(m)
	d.Unprotected = d.checkProtected(m)
	if o.clone != nil {
		return cloneMember(d, m, m.Name, o.clone)
	}
	return nil
}

// fixNFSHowTo has the commands of the NFS how-to, which replace all of a tutorial's commands for DRBD and NFS.
const fixNFSHowTo = `with a witness, two commands set up a blank disk and an NFS server (` + howTo + `nfs.md):
           haven drbd create r0 DISK --fs ext4 --watchdog
           haven configure group nfs "NODE drbddisk::r0 Filesystem::/dev/drbd0::/srv/nfs nfs::/srv/nfs/export::CLIENTS ADDRESS"`

// checkProtected returns an error if a resource is storage that two nodes could write at once. The cluster refuses that too,
// but its advice is about haven.toml, which a reader of a tutorial has not seen.
func (d *draft) checkProtected(m *member) error {
	r := m.Resource
	d.agents.SetTraits(&r)
	hasWatchdog := d.cluster.Watchdog.Mode == config.WatchdogRequired && len(d.cluster.Voters()) >= 3
	if !r.Exclusive || len(d.cluster.Fencing) > 0 || hasWatchdog || m.line.SplitBrain {
		return nil
	}
	why := m.Name + " is storage, which needs fencing or a watchdog: otherwise two nodes could write to it at once"
	const fence = "add a fence device first: haven stonith create NAME fence_AGENT pcmk_host_list=NODE …"
	if m.Agent == "drbddisk" || strings.HasPrefix(m.Params["device"], "/dev/drbd") {
		return refusal(why, "%s\n         or %s", fixNFSHowTo, fence)
	}
	return refusal(why, "%s\n         or add a witness and a watchdog: see %s", fence, howTo+"watchdog.md")
}

// addResource adds a resource to a group, by default a new one. If the same resource exists, addResource returns the
// existing one.
func addResource(d *draft, p *primitive, group string) (*member, error) {
	r := newResource(p.id, p.agent, p.params.toMap())
	if p.isOCF() && p.agentType() == "drbd" {
		useDRBD(&r)
	}
	if err := useNative(d.agents, &r); err != nil {
		return nil, err
	}
	for _, m := range d.members() {
		if m.Name != r.Name {
			continue
		}
		if m.Agent != r.Agent || !slices.Equal(m.Args, r.Args) || !maps.Equal(m.Params, r.Params) {
			return nil, refusal(r.Name+" exists, with another agent or other parameters",
				"haven resource update %s KEY=VALUE; or delete it first", phrase.Shell(r.Name))
		}
		return m, nil
	}
	if d.line(r.Name) != nil {
		return nil, refusal(r.Name+" is the name of a group", "choose another name; to put the resource there, add --group %s", r.Name)
	}
	l := d.line(group)
	if l == nil {
		l = d.addLine(cmp.Or(group, r.Name))
	}
	m := &member{Resource: r, words: r.Name, line: l}
	l.members = append(l.members, m)
	return m, nil
}

func updateResource(d *draft, operands []string) error {
	name := operands[0]
	o, err := readOptions(operands[1:])
	if err != nil {
		return err
	}
	if len(o.names) > 0 || o.clone != nil || o.group+o.before+o.after != "" {
		return fmt.Errorf("expected only KEY=VALUE, op and meta after %s", name)
	}
	if device := d.device(name); device != nil {
		return updateDevice(d, *device, o)
	}
	members, err := d.find(name)
	if err != nil {
		return err
	}
	d.addSubjects(members...)
	if len(o.params) > 0 {
		m := members[0]
		if len(members) > 1 || len(m.Args) > 0 || !m.isNamed() {
			return refusal(name+" has no named parameters", "change its group's line, or its args: haven configure edit")
		}
		params := map[string]string{}
		maps.Copy(params, m.Params)
		maps.Copy(params, o.params)
		maps.DeleteFunc(params, func(_, value string) bool { return value == "" })
		m.Params = params
		if d.agents.Native(m.Agent) != nil {
			m.Params = nativeParams(params)
		}
	}
	return applySettings(d, members, o.settings)
}

func resetOperation(d *draft, operands []string) error {
	name, operation := operands[0], operands[1]
	d.note("the %s operation of %s is reset to its defaults: Haven always starts, stops and monitors a resource", operation, name)
	return updateResource(d, []string{name, "op", operation, "timeout=", "interval=", "on-fail="})
}

// applySettings gives resources their meta attributes and operations.
func applySettings(d *draft, members []*member, settings map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		for _, m := range members {
			if err := applySetting(d, m, name, settings[name]); err != nil {
				return fmt.Errorf("%s of %s: %w", name, m.Name, err)
			}
		}
	}
	return nil
}

// otherOperations lists the operations of OCF agents. For the operations that Haven calls, resourceSettings has what
// can be set.
var otherOperations = strings.Fields("start stop monitor status promote demote notify reload migrate_to migrate_from")

func applySetting(d *draft, m *member, name, value string) error {
	operation, attribute, isOperation := strings.Cut(name, " ")
	isReaction := operation == "monitor" && attribute == "on-fail"
	switch set := resourceSettings[name]; {
	case isOperation && m.Agent == "drbddisk":
		d.note("%s keeps the timing of Haven's own DRBD agent", m.Name)
	case set != nil && !m.isNamed():
		return refusal("only a resource that has its own name can have settings", "define the resource in a [resources.NAME]: haven configure edit")
	case value == "standby" && isReaction, value == "fence" && isReaction && len(d.cluster.Fencing) == 0:
		d.note("on-fail=%s of %s: a failure only moves the group", value, m.Name)
		m.OnFailure = config.FailMove
	case set != nil:
		return set(&m.Resource, value)
	case isOperation && slices.Contains(otherOperations, operation):
		if strings.Trim(value, "0s") != "" {
			d.note("op %s=%s of %s has no effect in Haven", name, value, m.Name)
		}
	default:
		return applyGroupSetting(d, m, name, value)
	}
	return nil
}

// applyGroupSetting applies a meta attribute that concerns a whole group in Haven.
func applyGroupSetting(d *draft, m *member, name, value string) error {
	switch {
	case name == "resource-stickiness":
		stickiness, err := parseStickiness(value)
		m.line.AutoFailback = m.line.failsBack(stickiness)
		return err
	case name == "split_brain" && value == "accepted":
		m.line.SplitBrain = true
	case name == sharedDataAttribute:
		shared, ok := readBool(cmp.Or(value, "false"))
		if !ok {
			return fmt.Errorf("%s=%s is neither true nor false", name, value)
		}
		m.line.SharedData = shared
	case name == "requires" && value == "fencing":
		m.line.Requires = config.RequiresFencing
		m.line.RequiresExplicit = true
	case name == "target-role" && strings.EqualFold(value, "Stopped"):
		d.Disabled = m.line.Name
	case name == "is-managed" && isOff(value):
		return refusal("this setting is not part of the configuration", "omit it, then run haven resource unmanage %s", phrase.Shell(m.Name))
	case name == "target-role", slices.Contains(cloneSettings, name):
	case advice[name] != "" && !isIgnored(name, value):
		d.note("%s=%s has no effect; %s", name, value, advice[name])
	default:
		return d.skip(name, value)
	}
	return nil
}

// check returns the check that stands for a clone or a sensor, or nil.
func (d *draft) check(name string) *config.ServiceCheck {
	for i, s := range d.cluster.Checks {
		if s.Name == name || s.Name == withoutCloneSuffix(name) {
			return &d.cluster.Checks[i]
		}
	}
	return nil
}

// putCheck adds or replaces a check.
func (d *draft) putCheck(s config.ServiceCheck) {
	if old := d.check(s.Name); old != nil {
		*old = s
		return
	}
	d.cluster.Checks = append(d.cluster.Checks, s)
	if s.Everywhere != "" {
		d.note("%s runs on all nodes; to run a group only where it works: haven constraint colocation add GROUP with %[1]s", phrase.Shell(s.Name))
		return
	}
	d.note("%s becomes a check; to run a group only where it passes: haven constraint colocation add GROUP with %[1]s", phrase.Shell(s.Name))
}

func defineSensor(d *draft, p *primitive) error {
	c := d.converter()
	c.addSensorCheck(p, "", sensorOf(p).subjects, 1)
	d.putCheck(c.Cluster.Checks[0])
	return nil
}

func cloneResource(d *draft, operands []string) error {
	meta, names := cutPairs(without(operands, "meta", "params"))
	if len(names) == 0 || len(names) > 2 {
		return errors.New("expected a resource, and at most a name for its clone")
	}
	resource, clone := names[0], names[len(names)-1]
	if withoutCloneSuffix(clone) == resource {
		clone = resource // find knows the clone by both names
	}
	members, err := d.find(resource)
	if err != nil { // the resource may be a clone already
		if d.check(resource) != nil || d.check(clone) != nil {
			return nil
		}
		members, _ = d.find(clone)
		if len(members) != 1 || members[0].Agent != "drbddisk" {
			return err
		}
	}
	if len(members) > 1 {
		return refusal(resource+" is a group", "clone each of its resources, as in haven resource clone %s", phrase.Shell(members[0].Name))
	}
	return cloneMember(d, members[0], clone, meta)
}

// unitOf returns the systemd unit that runs the same service as a resource, or "".
func unitOf(d *draft, r config.Resource) string {
	class, name, _ := strings.Cut(r.Agent, ":")
	if class == "systemd" || class == "lsb" {
		return name
	}
	if found, _ := d.agents.Find(r.Agent); found.Kind == agents.Systemd {
		return r.Agent
	}
	if r.Params["options"] != "" {
		return ""
	}
	return stockUnits[strings.TrimSpace(r.Agent+" "+r.Params["configfile"])]
}

func cloneMember(d *draft, m *member, name string, meta map[string]string) error {
	unit := unitOf(d, m.Resource)
	primaries, isNumber := readScore(cmp.Or(meta["promoted-max"], meta["master-max"], "1"))
	isPromotable, isBool := readBool(cmp.Or(meta["promotable"], "false"))
	if !isNumber || !isBool {
		return errors.New("promoted-max must be a number, and promotable must be true or false")
	}
	isMultiPrimary := primaries > 1
	switch kind := m.Agent[strings.LastIndexByte(m.Agent, ':')+1:]; {
	case isMultiPrimary && m.Agent == "drbddisk":
		return refusal(m.Name+" cannot be promoted on several nodes: share its files over NFS instead", "%s", fixNFSHowTo)
	case isMultiPrimary:
		return refusal(m.Name+" cannot be promoted on several nodes", fixSharedStorage)
	case m.Agent == "drbddisk":
		d.note("DRBD needs no clone: %s is Primary where its group runs, and Secondary elsewhere", name)
		return renameMember(d, m, name)
	case isPromotable:
		return refusal(m.Name+" cannot be promotable: Haven supports that only for DRBD",
			"for a database, see %s", howTo+cmp.Or(databaseHowTos[kind], "postgresql.md"))
	case config.IsAddressAgent(kind) || d.holdsData(m):
		return refusal(m.Name+" can run on only one node at a time", "use %s without a clone", m.Name)
	case unit == "":
		return refusal("only a systemd unit can run on every node",
			"define it as one instead: haven resource create %s systemd:%s clone", phrase.Shell(m.Name), phrase.Shell(kind))
	case d.Disabled != "" || strings.EqualFold(meta["target-role"], "Stopped"):
		return refusal("a clone cannot be stopped", "clone %s when it should run", m.Name)
	case strings.HasPrefix(m.Agent, "ocf:"):
		d.note("the unit %s takes the place of %s and its parameters", unit, m.Agent)
	}
	if err := d.checkSeparable(m); err != nil {
		return err
	}
	d.Regrouped = append(d.Regrouped, m.line.Name)
	d.Clone = name
	d.putCheck(config.ServiceCheck{Name: name, HealthCheck: config.DefaultCheck(config.CheckUnit), Subject: unit, Everywhere: unit})
	for _, l := range d.lines {
		if l == m.line || len(m.line.members) == 1 && slices.Contains(l.After, m.line.Name) {
			l.colocate(d.check(name))
		}
	}
	return d.remove(m)
}

func renameResource(d *draft, operands []string) error {
	members, err := d.find(operands[0])
	d.addSubjects(members...)
	switch {
	case err != nil:
		return err
	case len(operands) > 2:
		return errors.New("expected only the old and the new name")
	case d.line(operands[1]) != nil:
		return fmt.Errorf("group %s already exists: choose another name", operands[1])
	case d.line(operands[0]) == nil && members[0].Name == operands[0]:
		return renameMember(d, members[0], operands[1])
	}
	return d.renameLine(members[0].line, operands[1])
}

// renameMember gives a resource the name by which constraints will refer to it.
func renameMember(d *draft, m *member, name string) error {
	old := m.Name
	if name == old {
		return nil
	}
	if !m.isNamed() {
		return fmt.Errorf("%s cannot be renamed, because its name comes from its arguments in the line of group %s", old, m.line.Name)
	}
	if _, err := d.find(name); err == nil || name != config.SanitizeName(name) {
		return fmt.Errorf("%s cannot be renamed to %s, because that name is in use or not valid: choose another one", old, name)
	}
	m.Name = name
	m.words = name
	return d.releaseName(m.line, old)
}

// deleteObjects deletes resources, groups, checks and fence devices.
func deleteObjects(d *draft, names []string) error {
	for _, name := range names {
		members, err := d.find(name)
		switch {
		case d.device(name) != nil:
			deleteDevice(d, name)
		case err == nil:
			for _, m := range slices.Backward(members) {
				if err := deleteMember(d, m); err != nil {
					return err
				}
			}
		case d.check(name) != nil:
			check := d.check(name).Name
			d.cluster.Checks = slices.DeleteFunc(d.cluster.Checks, func(s config.ServiceCheck) bool { return s.Name == check })
			for _, l := range d.lines {
				l.dropNeed(check)
			}
			d.note("if Haven has kept a unit running on every node for this clone, that unit is not stopped")
		default:
			return fmt.Errorf("%w; to delete a constraint, use haven constraint remove with %s", err, constraintIDs)
		}
	}
	return nil
}

// deleteMember deletes a resource, unless a service would restart without its storage.
func deleteMember(d *draft, m *member) error {
	for _, later := range m.line.members[m.position()+1:] {
		if d.holdsData(m) && !config.IsAddressAgent(later.Agent) {
			return refusal(fmt.Sprintf("%s would run without the storage %s", later.Name, m.Name),
				"delete %s first; or if that is intended: haven configure remove %s %s", later.Name, phrase.Shell(m.line.Name), phrase.Shell(m.Name))
		}
	}
	return d.remove(m)
}

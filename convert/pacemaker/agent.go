package pacemaker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/agents"
	"haven/agents/address"
	"haven/agents/ocf"
	"haven/config"
	"haven/problem"
)

// anonymousAgents lists common OCF agents that find their running service without OCF_RESOURCE_INSTANCE.
var anonymousAgents = strings.Fields(`LVM LVM-activate Route SAPDatabase SAPInstance VirtualDomain ZFS aws-vpc-move-ip dhcpd mysql named nfsserver
	nginx oracle oralsnr postfix slapd symlink`)

func (p *primitive) usesInstanceName() bool {
	return !slices.Contains(anonymousAgents, strings.TrimPrefix(p.agent, "ocf:heartbeat:"))
}

// convertResource sets the resource of a primitive, and its word in a line. It omits one that Haven cannot run.
func (c *converter) convertResource(p *primitive) {
	p.resource = newResource(p.id, p.agent, p.params.toMap())
	r := &p.resource
	c.convertOperations(p, r)
	for _, name := range []string{"migration-threshold", "failure-timeout"} {
		c.convertSetting(r, name, p.meta.find(name), "value")
	}

	switch class, name, _ := strings.Cut(p.agent, ":"); {
	case p.isPromotable():
		useDRBD(r)
		c.dropParams(p, r)
	case class == "ocf":
		c.convertOCF(p, r)
	case class == "heartbeat": // its parameters are numbered
		r.Agent = name
		for n := 1; r.Params[strconv.Itoa(n)] != ""; n++ {
			key := strconv.Itoa(n)
			r.Args = append(r.Args, r.Params[key])
			delete(r.Params, key)
		}
		c.dropParams(p, r)
	case class == "service" || class == "systemd":
		r.Agent = "systemd:" + name // systemd also runs init scripts
		c.dropParams(p, r)
	case class == "lsb":
		c.dropParams(p, r)
	default:
		c.lose(p, "Haven has no agents of class "+class,
			"run the service as a systemd unit, and add that unit to a group's line")
		return
	}

	c.dropNeedlessSettings(r)
	c.setWord(p)
	r.Line = p.Line
	if err := validateResource(c.agents, r); err != nil {
		c.lose(p, err.Error(), "add its replacement to the group's line")
	}
}

// pcsUnitTimeout is the timeout that pcs and crmsh write for every unit.
const pcsUnitTimeout = 100 * time.Second

// dropNeedlessSettings leaves only the timing and failure limits that change something. Most timeouts in a CIB are
// the agent's suggestions, which the tools copy, and one below Haven's default only reports a hung operation earlier.
func (c *converter) dropNeedlessSettings(r *config.Resource) {
	defaults, _ := ocf.Timing(r.Agent)
	if found, err := c.agents.Find(r.Agent); err == nil {
		defaults = found.Agent.Metadata(*r).Timing
	}
	// Haven polls only scripts. It learns of a lost address, mount or unit at once.
	isUnit := strings.HasPrefix(r.Agent, "systemd:")
	polled := !isUnit && r.Agent != "Filesystem"
	switch {
	case config.IsAddressAgent(r.Agent): // a lost address is restored, which is not a failure
		r.FailureLimit = config.DefaultFailureLimit
		r.FailureTimeout = config.DefaultFailureTimeout
		fallthrough
	case r.Agent == "drbddisk": // the timing was meant for another implementation
		defaults = agents.Timing{Start: config.MaxDuration, Stop: config.MaxDuration, Monitor: config.MaxDuration}
		polled = false
	case isUnit && r.StartTimeout == pcsUnitTimeout && r.StopTimeout == pcsUnitTimeout:
		c.warn(c.cib.first("resources"), "systemd units use their own TimeoutStartSec and TimeoutStopSec instead of the 100s that pcs and crmsh set by default",
			`to keep that limit, add [resources.UNIT] with start = "100s" and stop = "100s"`)
		defaults = agents.Timing{Start: pcsUnitTimeout, Stop: pcsUnitTimeout}
	}

	if r.StartTimeout <= defaults.Start {
		r.StartTimeout = 0
	}
	if r.StopTimeout <= defaults.Stop {
		r.StopTimeout = 0
	}
	if isUnit || r.MonitorTimeout <= defaults.Monitor {
		r.MonitorTimeout = 0
	}
	deliberate := r.MonitorInterval < defaults.Interval || r.MonitorInterval > max(defaults.Interval, time.Minute)
	if !polled || !deliberate {
		r.MonitorInterval = 0
	}
}

// setWord chooses a resource's word in its line. If no word can express the whole definition, the word is the
// resource's id, and the resource gets a table.
func (c *converter) setWord(p *primitive) {
	r := &p.resource
	p.word = p.id
	args := r.Args
	params := maps.Clone(r.Params)
	switch {
	case strings.HasPrefix(r.Agent, "systemd:") || strings.HasPrefix(r.Agent, "lsb:"):
		c.setServiceWord(p)
		return
	case r.Agent == "Filesystem":
		args = []string{params["device"], params["directory"], cmp.Or(params["fstype"], "auto"), params["options"]}
		args = slices.DeleteFunc(args, func(arg string) bool { return arg == "" })
		for _, name := range []string{"device", "directory", "fstype", "options"} {
			delete(params, name)
		}
	case config.IsAddressAgent(r.Agent):
		spec, err := address.FromResource(*r)
		if err != nil || spec.RealServer {
			return
		}
		args = []string{spec.String()}
		params = nil
	case p.isOCF() && r.Agent == p.agent:
		return
	}

	word := strings.TrimPrefix(r.Agent+"::"+strings.Join(args, "::"), "IPaddr2::")
	word = strings.TrimPrefix(word, "IPv6addr::")
	short, problems := config.ParseWord(word)
	sameArgs := len(problems) == 0 && slices.Equal(short.Args, args) && len(strings.Fields(word)) == 1
	sameTiming := r.StartTimeout+r.StopTimeout+r.MonitorTimeout+r.MonitorInterval == 0
	samePolicy := r.OnFailure == short.OnFailure && r.FailureLimit == short.FailureLimit && r.FailureTimeout == short.FailureTimeout
	if sameArgs && sameTiming && samePolicy && len(params) == 0 {
		p.word = word
		p.resource = short
	}
}

// setServiceWord names a unit or init script by itself, unless that word would also mean something else.
func (c *converter) setServiceWord(p *primitive) {
	word := p.resource.Agent
	bare := strings.TrimPrefix(word, "systemd:")
	found, err := c.agents.Find(bare)
	isOtherAgent := err == nil && found.Kind != agents.Systemd && found.Kind != agents.LSB
	if _, isNode := c.Cluster.Node(bare); !isOtherAgent && !isNode && bare != config.ExportWord {
		word = bare
	}
	isOther := func(q *primitive) bool { return q != p }
	if !slices.ContainsFunc(c.byWord[word], isOther) && !slices.ContainsFunc(c.byUnit[p.unit()], isOther) {
		p.word = word
		p.resource.Name = word
		p.resource.Agent = word
	}
}

// validateResource records whether the resource is storage or a database, and validates it with its agent.
// A missing agent is not an error, because it may be installed later.
func validateResource(registry *agents.Registry, r *config.Resource) error {
	registry.SetTraits(r)
	found, err := registry.Find(r.Agent)
	if errors.Is(err, agents.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return found.Agent.Check(*r)
}

func (c *converter) dropParams(p *primitive, r *config.Resource) {
	for _, name := range slices.Sorted(maps.Keys(r.Params)) {
		c.dropElement(cmp.Or(p.params.find(name), p.element),
			fmt.Sprintf("parameter %s of %s: %s does not support it", name, p.id, r.Agent),
			"check whether the service needs it in its own configuration")
	}
	r.Params = nil
}

// convertOCF chooses the native agent if that understands all parameters. Otherwise the OCF agent stays,
// under its old instance name.
func (c *converter) convertOCF(p *primitive, r *config.Resource) {
	found, err := c.agents.Find(r.Agent)
	if err == nil && found.Kind == agents.Native {
		return
	}
	if err == nil && found.Agent.Check(*r) == nil {
		// Pacemaker passes on any parameter, but Haven refuses those that the agent does not declare.
		for _, invalid := range agents.Validate(found.Agent, *r) {
			if invalid.Code != agents.UnknownParameter {
				continue
			}
			c.dropElement(cmp.Or(p.params.find(invalid.Part), p.element),
				fmt.Sprintf("parameter %s of %s: %s", invalid.Part, p.id, invalid.Headline),
				"check whether another parameter was meant")
			delete(r.Params, invalid.Part)
		}
	}

	if err := useNative(c.agents, r); err != nil {
		c.Errors = append(c.Errors, problem.Problem{
			Place:    cmp.Or(p.params.find("ip", "ipv6addr"), p.element).Place,
			Headline: fmt.Sprintf("resource %s: %v", p.id, err),
			Fix:      "correct it in a copy of the CIB, and convert the copy",
		})
	}
	if r.Agent == p.agent && p.usesInstanceName() {
		r.Params[agents.InstanceParameter] = p.id
	}
}

// operation is an <op> with its settings, wherever they are written.
type operation struct {
	*element
	inherited settings
}

// setting returns the element and the attribute that have a setting of the operation.
func (o operation) setting(name string) (*element, string) {
	if pair := o.inherited.find(name); o.get(name) == "" {
		return pair, "value"
	}
	return o.element, name
}

func (o operation) value(name string) string {
	e, attr := o.setting(name)
	return e.get(attr)
}

// findOperation returns the primitive's first enabled operation of that name. A monitor must be recurring,
// and be for the active role. If there is none, the result has only the defaults.
func (c *converter) findOperation(p *primitive, name string) operation {
	defaults := c.cib.first("op_defaults").settings("meta_attributes")
	for _, e := range p.ops {
		if !strings.EqualFold(e.get("name"), name) || !e.flag("enabled", true) {
			continue
		}
		role := cmp.Or(e.get("role"), "Started")
		interval := c.readDuration(e, "interval")
		forActiveRole := isPromoted(role) == p.isPromotable() && !strings.EqualFold(role, "Stopped")
		if name != "monitor" || (interval > 0 && forActiveRole) {
			return operation{e, slices.Concat(e.settings("meta_attributes"), defaults)}
		}
	}
	return operation{inherited: defaults}
}

// rareOperations are further operations that agents list, and that pcs and crmsh copy into a CIB.
var rareOperations = strings.Fields("meta-data validate-all methods usage help reload-agent restart recover")

// convertOperations sets the timeouts and the monitor. Where Pacemaker had its default of 20 s, Haven's
// applies, which is no shorter.
func (c *converter) convertOperations(p *primitive, r *config.Resource) {
	start := c.findOperation(p, "start")
	stop := c.findOperation(p, "stop")
	monitor := c.findOperation(p, "monitor")
	if p.isPromotable() {
		start.consume()
		stop.consume()
		start = c.findOperation(p, "promote")
		stop = c.findOperation(p, "demote")
	}

	c.convertTimeout(r, "start timeout", start)
	c.convertTimeout(r, "stop timeout", stop)
	c.convertTimeout(r, "monitor timeout", monitor)
	c.convertSetting(r, "monitor interval", monitor.element, "interval")
	level := cmp.Or(monitor.settings("instance_attributes").get("OCF_CHECK_LEVEL"), monitor.value("OCF_CHECK_LEVEL"))
	if strings.Trim(level, "0") != "" {
		r.Params["OCF_CHECK_LEVEL"] = level
	}
	r.OnFailure = c.onFailure(p, start, stop, monitor)

	for _, e := range p.ops {
		name := strings.ToLower(e.get("name"))
		isPlainMonitor := name == "monitor" && !p.isPromotable()
		switch {
		case e == start.element || e == stop.element || e == monitor.element:
		case isPlainMonitor && e.flag("enabled", true) && c.readDuration(e, "interval") > 0:
			c.dropElement(e, fmt.Sprintf("an additional monitor operation of %s", p.id),
				"add a check for a deeper test: a resource has only one monitor")
		case !slices.Contains(otherOperations, name) && !slices.Contains(rareOperations, name):
			c.dropElement(e, fmt.Sprintf("the unknown operation %q of %s", e.get("name"), p.id), "check the spelling of its name")
		default: // Haven never calls this operation
			e.consume()
		}
	}
}

// onFailure returns the reaction to a failed monitor. The reactions to a failed start and stop are fixed in Haven.
func (c *converter) onFailure(p *primitive, start, stop, monitor operation) config.OnFailure {
	differs := func(o operation, usual, instead string) {
		if reaction := o.value("on-fail"); reaction != "" && !strings.EqualFold(reaction, usual) {
			c.warn(cmp.Or(o.element, p.element), fmt.Sprintf("on-fail=%s of %s: in Haven %s", reaction, p.id, instead), "")
		}
	}
	differs(start, "restart", "a failed start moves the group")
	if c.fencingEnabled() {
		differs(stop, "fence", "a failed stop fences the node")
	} else {
		differs(stop, "block", "a failed stop blocks the group")
	}
	reaction, same := onFailActions[strings.ToLower(monitor.value("on-fail"))]
	if !same || reaction == config.FailFence && !c.fencingEnabled() {
		differs(monitor, "", "a failure moves the group")
		return config.FailMove
	}
	return reaction
}

// convertTimeout applies the cluster's default timeout, and then the operation's own.
func (c *converter) convertTimeout(r *config.Resource, name string, o operation) {
	c.convertSetting(r, name, c.options.find("default-action-timeout"), "value")
	e, attr := o.setting("timeout")
	c.convertSetting(r, name, e, attr)
}

// convertSetting applies an attribute as the named row of resourceSettings, if the element has it.
func (c *converter) convertSetting(r *config.Resource, name string, e *element, attr string) {
	if e.get(attr) == "" {
		return
	}
	if err := resourceSettings[name](r, e.get(attr)); err != nil {
		c.warn(e, fmt.Sprintf("%s: %v, and Haven's default applies", e, err), "write a valid value into haven.toml")
	}
}

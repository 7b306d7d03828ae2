package ocf

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/process"
)

var (
	_ agents.Needer   = (*Agent)(nil)
	_ agents.Verifier = (*Agent)(nil)
)

// Agent is one OCF resource agent.
type Agent struct {
	Provider, Type string
	tree           *Tree
	wrapped        *wrapper // called by the name and with the arguments of heartbeat's own script
}

func (a *Agent) path() string { return filepath.Join(a.tree.root(), "resource.d", a.Provider, a.Type) }
func (a *Agent) name() string { return scheme + a.Provider + ":" + a.Type }

// key is how the tables of this package name it.
func (a *Agent) key() string { return a.Provider + ":" + a.Type }

// Metadata is what the agent says of itself. It runs the agent when that has
// not been asked before.
func (a *Agent) Metadata(config.Resource) agents.Metadata {
	m := agents.Metadata{
		Name:      a.name(),
		Summary:   "OCF resource agent " + a.path(),
		Usage:     a.name() + "[::parameter=value…]",
		Timing:    a.timing(),
		Exclusive: agents.IsStorage(a.Type),
	}
	known, err := a.tree.Metadata(context.Background(), a.Provider, a.Type)
	if err == nil {
		if known.Summary != "" {
			m.Summary = known.Summary
		}
		for _, p := range known.Params {
			if !p.Deprecated {
				m.Params = append(m.Params, agents.Param{Name: p.Name, Default: p.Default, Required: p.Required && p.Default == "", Doc: p.Summary})
			}
		}
	}
	if a.wrapped != nil {
		m.Name, m.Usage, m.Params = a.Type, a.Type+a.wrapped.usage, nil
		m.Summary += " (as heartbeat's script of that name called " + a.name() + ")"
	}
	return m
}

// Timing is agents.ScriptTiming, raised to what the agent's meta-data suggests. For an
// agent of the catalog that is what stands there, so that every node comes to
// the same values, whatever version it has, and also where it has none.
func (a *Agent) timing() agents.Timing {
	if a.wrapped != nil {
		return agents.ScriptTiming // as of the script, which other nodes may have
	}
	if t, ok := Timing(a.name()); ok {
		return t
	}
	m, err := a.tree.Metadata(context.Background(), a.Provider, a.Type)
	if err != nil {
		return agents.ScriptTiming
	}
	return raise(m.hints())
}

// raise is the default timing where it is longer than the hints. The time
// between monitors is the hint's, but not below a second.
func raise(hints agents.Timing) agents.Timing {
	d := agents.ScriptTiming
	t := agents.Timing{Start: max(d.Start, hints.Start), Stop: max(d.Stop, hints.Stop), Monitor: max(d.Monitor, hints.Monitor), Interval: d.Interval}
	if hints.Interval > 0 {
		t.Interval = max(hints.Interval, time.Second)
	}
	return t
}

// checkLevel is the parameter that says how closely a monitor is to look. Like
// those for tracing it is the library's, and in no agent's meta-data.
const checkLevel = "OCF_CHECK_LEVEL"

var common = []string{checkLevel, "trace_ra", "trace_file", "trace_dir"}

// params are the parameters of a definition, from the words after "::" and
// from params.
func (a *Agent) params(r config.Resource) (map[string]string, error) {
	if a.wrapped != nil {
		return a.wrapped.params(r)
	}
	all := maps.Clone(r.Params)
	if all == nil {
		all = map[string]string{}
	}
	for i, word := range r.Args {
		k, v, ok := strings.Cut(word, "=")
		if !ok && i > 0 && strings.Contains(r.Args[i-1], "=") {
			return nil, fmt.Errorf("%s: argument %q is not parameter=value; a value with :: in it is written in [resources.NAME], as params = { parameter = \"value\" }", a.name(), word)
		}
		if !ok {
			return nil, fmt.Errorf("%s: argument %q is not parameter=value, as in %s::%s=%s", a.name(), word, a.name(), a.firstParam(), word)
		}
		if _, twice := all[k]; twice {
			return nil, fmt.Errorf("%s: parameter %s is given twice", a.name(), k)
		}
		all[k] = v
	}
	for _, k := range slices.Sorted(maps.Keys(all)) {
		if !validParam(k) {
			return nil, fmt.Errorf("%s: %q is not the name of a parameter", a.name(), k)
		}
		if strings.ContainsRune(all[k], 0) {
			return nil, fmt.Errorf("%s: the value of %s has a zero byte in it", a.name(), k)
		}
	}
	if level, ok := all[checkLevel]; ok {
		if n, err := strconv.Atoi(level); err != nil || n < 0 {
			return nil, fmt.Errorf("%s: %s = %q is not a depth of monitoring: 0, 10 or 20", a.name(), checkLevel, level)
		}
	}
	return all, nil
}

// firstParam is the parameter that an example is made with.
func (a *Agent) firstParam() string {
	m, err := a.tree.Metadata(context.Background(), a.Provider, a.Type)
	if err != nil {
		return "parameter"
	}
	for _, p := range m.Params {
		if p.Required && !p.Deprecated {
			return p.Name
		}
	}
	for _, p := range m.Params {
		if !p.Deprecated {
			return p.Name
		}
	}
	return "parameter"
}

// Check refuses what is wrong with every version of the agent.
func (a *Agent) Check(r config.Resource) error {
	given, err := a.params(r)
	if err != nil {
		return err
	}
	return a.limits(given)
}

// Suits holds the parameters against the agent's meta-data, where there are any.
func (a *Agent) Validate(r config.Resource) error {
	given, err := a.params(r)
	if err != nil {
		return err
	}
	m, err := a.tree.Metadata(context.Background(), a.Provider, a.Type)
	if err != nil {
		return nil // Lacks says so: what cannot be known is no mistake
	}
	names := make([]string, len(m.Params))
	for i, p := range m.Params {
		names[i] = p.Name
	}
	for _, k := range slices.Sorted(maps.Keys(given)) {
		if slices.Contains(common, k) || slices.Contains(names, k) {
			continue
		}
		text := fmt.Sprintf("%s has no parameter %s", a.name(), k)
		if near := agents.Near(k, names); len(near) > 0 {
			return fmt.Errorf("%s; did you mean %s?", text, strings.Join(near, " or "))
		}
		if len(names) == 0 {
			return fmt.Errorf("%s: it has none", text)
		}
		return fmt.Errorf("%s: it has %s", text, strings.Join(names, ", "))
	}
	for _, p := range m.Params {
		if !p.Required || p.Deprecated || p.Default != "" || given[p.Name] != "" {
			continue
		}
		if slices.ContainsFunc(m.Params, func(old Param) bool { return slices.Contains(old.ReplacedBy, p.Name) && given[old.Name] != "" }) {
			continue
		}
		text := fmt.Sprintf("%s needs the parameter %s", a.name(), p.Name)
		if p.Summary != "" {
			text += " (" + p.Summary + ")"
		}
		return fmt.Errorf("%s: %s::%s=… in the line, or params = { %s = \"…\" } in [resources.NAME]", text, a.name(), p.Name, p.Name)
	}
	return nil
}

// limits refuses what an agent can only do with Pacemaker.
func (a *Agent) limits(given map[string]string) error {
	switch {
	case a.key() == "heartbeat:SAPInstance" && truth(given["IS_ERS"]):
		return fmt.Errorf("%s: IS_ERS = true needs Pacemaker's node attributes; leave it out for an instance that runs on one node at a time", a.name())
	case (a.key() == "heartbeat:mysql" || a.key() == "heartbeat:pgsql") && given["rep_mode"] != "" && given["rep_mode"] != "none":
		return fmt.Errorf("%s: rep_mode = %q needs Pacemaker's promotion; without it the agent runs a database on shared storage, such as drbddisk and Filesystem", a.name(), given["rep_mode"])
	}
	return nil
}

// Lacks says that the agent cannot be run. What it needs itself only it knows.
func (a *Agent) Lacks(_ context.Context, c *agents.Call) string { return c.Program(a.path()) }

// Verify warns of what is not an outright mistake.
func (a *Agent) Verify(_ *config.Cluster, g *config.Group, i int) []string {
	r := g.Resources[i]
	if instead := addresses[a.key()]; instead != "" && a.wrapped == nil {
		return []string{fmt.Sprintf("%s: an address that an OCF agent has set stays on a node whose daemon has died or hangs, and another node sets it too; Haven's own goes with its kernel lifetime: %s", a.name(), instead)}
	}
	if _, why := process.Unfit(a.path()); why != "" {
		return nil // Lacks says it
	}
	m, err := a.tree.Metadata(context.Background(), a.Provider, a.Type)
	switch {
	case errors.Is(err, errNotAsked):
		return nil
	case err != nil:
		return []string{fmt.Sprintf("%s: its parameters cannot be checked: %v", a.name(), err)}
	case a.wrapped != nil:
		return nil
	}
	now, suggested := a.timing(), raise(m.hints())
	for _, t := range []struct {
		name                 string
		written, use, wanted time.Duration
	}{{"start", r.StartTimeout, now.Start, suggested.Start}, {"stop", r.StopTimeout, now.Stop, suggested.Stop}, {"monitor", r.MonitorTimeout, now.Monitor, suggested.Monitor}} {
		if t.written == 0 && t.use < t.wanted {
			return []string{fmt.Sprintf("%s: this node's version suggests a timeout of %s for %s, and %s is what every node uses: write %s = { timeout = %q } in [resources.NAME]",
				a.name(), config.Span(t.wanted), t.name, config.Span(t.use), t.name, config.Span(t.wanted))}
		}
	}
	return nil
}

// instance is OCF_RESOURCE_INSTANCE: agents name files, processes and devices
// by it, so it is always the same for a resource, and no other's on this node.
func instance(c *agents.Call) string {
	clean := func(s string) string {
		return strings.Map(func(r rune) rune {
			if wordRune(r) && r != '_' || r == '.' || r == '-' {
				return r
			}
			return '-'
		}, s)
	}
	group, name := clean(c.Group), clean(c.Resource.Name)
	id := name + "_" + group // the resource first: some agents cut it short
	if group == c.Group && name == c.Resource.Name {
		return id
	}
	sum := sha256.Sum256([]byte(c.Key()))
	return id + "_" + hex.EncodeToString(sum[:4])
}

// reasonPrefix begins the lines in which an agent says why it failed.
const reasonPrefix = "ocf-exit-reason:"

// presets are parameters whose default would call Pacemaker.
var presets = map[string]map[string]string{
	"heartbeat:VirtualDomain": {"autoset_utilization_cpu": "false", "autoset_utilization_hv_memory": "false"},
}

// command is one call of the agent.
func (a *Agent) command(ctx context.Context, c *agents.Call, action string) (process.Command, error) {
	given, err := a.params(c.Resource)
	if err != nil {
		return process.Command{}, err
	}
	state := cmp.Or(a.tree.State, defaultState)
	if err := makeState(state); err != nil {
		return process.Command{}, err
	}
	host, _ := os.Hostname() // without one the variable is empty, as without Pacemaker
	env := []string{
		"OCF_ROOT=" + a.tree.root(),
		"OCF_RA_VERSION_MAJOR=1", "OCF_RA_VERSION_MINOR=1",
		"OCF_RESOURCE_INSTANCE=" + instance(c),
		"OCF_RESOURCE_TYPE=" + a.Type, "OCF_RESOURCE_PROVIDER=" + a.Provider,
		"OCF_EXIT_REASON_PREFIX=" + reasonPrefix,
		"OCF_RESKEY_CRM_meta_name=" + action,
		"OCF_RESKEY_CRM_meta_on_node=" + host, "OCF_RESKEY_CRM_meta_on_node_uuid=" + host,
		// HA_BIN and the rest are where the agents' own library knows them to be.
		"HA_RSCTMP=" + state, "HA_VARRUN=/run", "HA_SBIN_DIR=/usr/sbin", "HA_debug=0",
	}
	if deadline, ok := ctx.Deadline(); ok {
		env = append(env, "OCF_RESKEY_CRM_meta_timeout="+milliseconds(time.Until(deadline)))
	}
	if action == "monitor" {
		interval := "0" // a probe: "not here" is no error
		if !c.Probe {
			interval = milliseconds(a.interval(c.Resource))
		}
		env = append(env, "OCF_RESKEY_CRM_meta_interval="+interval)
	}
	level := given[checkLevel]
	delete(given, checkLevel)
	if level == "" || action != "monitor" || c.Probe {
		level = "0"
	}
	env = append(env, "OCF_CHECK_LEVEL="+level)
	for k, v := range presets[a.key()] {
		if _, ok := given[k]; !ok {
			given[k] = v
		}
	}
	for _, k := range slices.Sorted(maps.Keys(given)) {
		env = append(env, "OCF_RESKEY_"+k+"="+given[k])
	}
	return process.Command{Path: a.path(), Args: []string{action}, Env: env, Lasting: action == "start"}, nil
}

func (a *Agent) interval(r config.Resource) time.Duration {
	if r.MonitorInterval > 0 {
		return r.MonitorInterval
	}
	return a.timing().Interval
}

// milliseconds writes a time for an agent, which thinks in whole seconds: what
// the call itself has cost is rounded away.
func milliseconds(d time.Duration) string {
	return strconv.FormatInt(max(d.Round(100*time.Millisecond), 100*time.Millisecond).Milliseconds(), 10)
}

// makeState makes the directory where agents keep their state. systemd makes
// it at boot where the package is properly installed.
func makeState(dir string) error {
	err := os.Mkdir(dir, 0o755)
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	if err == nil {
		err = os.Chmod(dir, 0o755|os.ModeSticky) // Mkdir knows no sticky bit
	}
	if err != nil {
		return fmt.Errorf("make the agents' state directory: %w", err)
	}
	return nil
}

// run calls the agent. An exit code outside the list of the API counts as 1.
func (a *Agent) run(ctx context.Context, c *agents.Call, action string) (code, string, error) {
	if _, why := process.Unfit(a.path()); why != "" {
		return notInstalled, why, nil
	}
	cmd, err := a.command(ctx, c, action)
	if err != nil {
		return generic, "", fmt.Errorf("%s %s: %w", a.name(), action, err)
	}
	out, err := c.Runner.Run(ctx, cmd)
	said := reason(out)
	if err != nil {
		err = fmt.Errorf("%s %s: %w", a.name(), action, err)
		if said != "" {
			err = fmt.Errorf("%w; the last it said: %s", err, said)
		}
		return generic, said, err
	}
	result, what := code(out.Exit), ""
	if what = result.String(); what == "" {
		result, what = generic, "not a code of the API, so failed"
	}
	text := fmt.Sprintf("%s %s: exit code %d (%s)", a.name(), action, out.Exit, what)
	if said != "" {
		text += ": " + said
	}
	return result, text, nil
}

// reason is what an agent said last of why it failed; without that, the end of
// its output.
func reason(out process.Output) string {
	lines := strings.Split(out.All, "\n")
	for _, line := range slices.Backward(lines) {
		if _, text, ok := strings.Cut(line, reasonPrefix); ok && strings.TrimSpace(text) != "" {
			return process.Output{All: text}.Tail()
		}
	}
	return out.Tail()
}

// Start starts it. An agent's start is good when the service can be used. One that lacks
// something has done nothing; where its monitor would not notice when that is there again,
// the start has failed.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	result, text, err := a.run(ctx, c, "start")
	switch {
	case err != nil:
		return agents.Fail("%w", err)
	case result == success:
		return agents.Report{Outcome: agents.Running}
	case result == degraded:
		return agents.Report{Outcome: agents.Running, Reason: text}
	}
	if result == misconfigured {
		text += "; it would fail like this on every node: its definition has to be changed"
	}
	if result.lacks() {
		idle := *c
		idle.Idle = true
		if r := a.Monitor(ctx, &idle); r.Outcome == agents.Unable {
			return agents.Report{Outcome: agents.Unable, Reason: text}
		}
	}
	if result.hard() && result != misconfigured {
		text += "; on this node another try would not help"
	}
	return agents.Report{Outcome: agents.Failed, Reason: text}
}

// Stop stops it. Only 0 is a good stop: an agent that cannot look, as for want
// of a program, has stopped nothing. One that says "not running" is asked again.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	result, text, err := a.run(ctx, c, "stop")
	switch {
	case err != nil:
		return agents.Fail("%w", err)
	case result == success:
		return agents.Report{Outcome: agents.Stopped}
	case result == notRunning:
		probe := *c
		probe.Probe = true
		if r := a.Monitor(ctx, &probe); r.Outcome != agents.Stopped && r.Outcome != agents.Unable {
			return agents.Fail("%s; and after that: %s, %s", text, r.Outcome, r.Reason)
		}
		return agents.Report{Outcome: agents.Stopped}
	case result.lacks():
		return agents.Report{Outcome: agents.Unable, Reason: text}
	}
	return agents.Report{Outcome: agents.Failed, Reason: text}
}

// Monitor asks the agent how it is.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	result, text, err := a.run(ctx, c, "monitor")
	switch {
	case err != nil:
		return agents.Fail("%w", err)
	case result == success:
		return agents.Report{Outcome: agents.Running}
	case result == notRunning && c.Probe:
		return agents.Report{Outcome: agents.Stopped}
	case result == notRunning:
		return agents.Report{Outcome: agents.Stopped, Reason: text}
	case result == degraded, result == degradedPromoted:
		return agents.Report{Outcome: agents.Soft, Reason: text}
	case result == promoted:
		return agents.Report{Outcome: agents.Soft, Reason: text + ": it says that it has been promoted, which Haven does not do with OCF agents"}
	case result == unimplemented && !c.Probe:
		return agents.Report{Outcome: agents.Soft, Reason: text + ": it cannot be monitored"}
	case result.lacks() && (c.Probe || c.Idle) && c.Brings(""):
		return agents.Report{Outcome: agents.Stopped, Reason: text} // as long as the earlier resources do not run
	case result.lacks() && (c.Probe || c.Idle), result == notInstalled:
		return agents.Report{Outcome: agents.Unable, Reason: text}
	}
	return agents.Report{Outcome: agents.Failed, Reason: text}
}

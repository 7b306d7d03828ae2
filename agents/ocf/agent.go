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
	"haven/internal/diag"
	"haven/internal/ocfmetadata"
	"haven/internal/process"
	"haven/problem"
)

var (
	_ agents.Diagnoser = (*Agent)(nil)
)

// Agent is one OCF resource agent.
type Agent struct {
	Provider, Type string
	tree           *Tree
	wrapped        *wrapper // set if named like one of Heartbeat's wrapper scripts
}

func (a *Agent) path() string { return filepath.Join(a.tree.root(), "resource.d", a.Provider, a.Type) }
func (a *Agent) name() string { return scheme + a.Provider + ":" + a.Type }

// key returns the agent's key in this package's tables.
func (a *Agent) key() string { return a.Provider + ":" + a.Type }

// Metadata returns the agent's own description. It runs the agent unless the description is cached.
func (a *Agent) Metadata(config.Resource) agents.Metadata {
	m := agents.Metadata{
		Name:      a.name(),
		Summary:   "OCF resource agent " + a.path(),
		Usage:     a.name() + "[::parameter=value…]",
		Timing:    a.timing(),
		Exclusive: agents.IsStorage(a.Type),
	}
	known, err := a.tree.Metadata(context.Background(), a.Provider, a.Type)
	m.Exclusive = m.Exclusive || known.declares(agents.ExtensionStorage)
	m.Replicated = known.declares(agents.ExtensionCopyState)
	m.NoRehearsal = known.declares(agents.ExtensionNoRehearsal) || agents.IsNFSServer(a.Type)
	if err == nil {
		if known.Summary != "" {
			m.Summary = known.Summary
		}
		for _, p := range known.Params {
			if !p.Deprecated {
				m.Params = append(m.Params, agents.Param{
					Name:     p.Name,
					Default:  p.Default,
					Required: p.Required && p.Default == "",
					Doc:      p.Summary,
				})
			}
		}
	}
	if a.wrapped != nil {
		m.Name = a.Type
		m.Usage = a.Type + a.wrapped.usage
		m.Params = nil
		m.Summary += " (calls " + a.name() + ", like Heartbeat's script of the same name)"
	}
	return m
}

// timing returns agents.ScriptTiming, raised to the meta-data's suggestions. The catalog takes precedence, so that all
// nodes get the same values whichever version of the agent they have, if any.
func (a *Agent) timing() agents.Timing {
	if a.wrapped != nil {
		return agents.ScriptTiming // other nodes may still have the script
	}
	if t, ok := Timing(a.name()); ok {
		return t
	}
	m, err := a.tree.Metadata(context.Background(), a.Provider, a.Type)
	if err != nil {
		return agents.ScriptTiming
	}
	return withHints(m.hints())
}

// withHints returns the longer of each default timeout and its hint. The monitor interval is the
// hint's, but at least one second.
func withHints(hints agents.Timing) agents.Timing {
	d := agents.ScriptTiming
	t := agents.Timing{
		Start:    max(d.Start, hints.Start),
		Stop:     max(d.Stop, hints.Stop),
		Monitor:  max(d.Monitor, hints.Monitor),
		Interval: d.Interval,
	}
	if hints.Interval > 0 {
		t.Interval = max(hints.Interval, time.Second)
	}
	return t
}

// checkLevel is the parameter for the monitor's depth. Like the trace parameters, it belongs
// to the OCF shell library and appears in no meta-data.
const checkLevel = "OCF_CHECK_LEVEL"

// commonParams lists the parameters that every agent accepts.
var commonParams = []string{checkLevel, agents.InstanceParameter, "trace_ra", "trace_file", "trace_dir"}

// params merges a definition's arguments after "::" and its params.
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
			return nil, diag.Errorf(
				"%s: argument %q is not parameter=value; a value with :: in it is written in [resources.NAME], as params = { parameter = \"value\" }",
				a.name(), word)
		}
		if !ok {
			return nil, diag.Errorf("%s: argument %q is not parameter=value, as in %s::%s=%s", diag.Own(a.name()), word, a.name(), a.exampleParam(), word)
		}
		if _, twice := all[k]; twice {
			return nil, diag.Errorf("%s: parameter %s is given twice", diag.Own(a.name()), k)
		}
		all[k] = v
	}

	for _, k := range slices.Sorted(maps.Keys(all)) {
		if !validParam(k) {
			return nil, diag.Errorf("%s: %q is not the name of a parameter", diag.Own(a.name()), k)
		}
		if strings.ContainsRune(all[k], 0) {
			return nil, diag.Errorf("%s: the value of %s contains a NUL byte", diag.Own(a.name()), k)
		}
	}
	if level, ok := all[checkLevel]; ok {
		if n, err := strconv.Atoi(level); err != nil || n < 0 {
			return nil, diag.Errorf("%s: %s = %q is not a monitor depth: 0, 10 or 20", diag.Own(a.name()), checkLevel, level)
		}
	}
	return all, nil
}

// exampleParam picks a parameter for the example in an error message.
func (a *Agent) exampleParam() string {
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

// Check rejects definitions that are invalid for every version of the agent.
func (a *Agent) Check(r config.Resource) error {
	given, err := a.params(r)
	if err != nil {
		return err
	}
	return a.checkSupported(given)
}

// validate checks the parameters against the agent's meta-data, if available.
func (a *Agent) validate(r config.Resource) (found []problem.Problem) {
	given, err := a.params(r)
	if err != nil {
		return nil // Check reports the error
	}
	m, err := a.tree.Metadata(context.Background(), a.Provider, a.Type)
	if err != nil {
		return nil // a missing prerequisite, or a warning
	}

	names := make([]string, len(m.Params))
	for i, p := range m.Params {
		names[i] = p.Name
	}
	for _, k := range slices.Sorted(maps.Keys(given)) {
		if slices.Contains(commonParams, k) || slices.Contains(names, k) {
			continue
		}
		hint := "; known: " + cmp.Or(strings.Join(names, ", "), "none")
		if near := agents.SimilarNames(k, names); len(near) > 0 {
			hint = "; did you mean " + strings.Join(near, " or ") + "?"
		}
		found = append(found, problem.Problem{
			Code:     agents.UnknownParameter,
			Part:     k,
			Level:    problem.Crit,
			Headline: fmt.Sprintf("%s has no parameter %s%s", a.name(), k, hint),
		})
	}
	if len(found) > 0 {
		return found // an unknown parameter may be a misspelling of a required parameter
	}

	for _, p := range m.Params {
		if !p.Required || p.Deprecated || p.Default != "" || given[p.Name] != "" {
			continue
		}
		givenAsAlias := slices.ContainsFunc(m.Params, func(old ocfmetadata.Param) bool {
			return slices.Contains(old.ReplacedBy, p.Name) && given[old.Name] != ""
		})
		if givenAsAlias {
			continue
		}
		text := fmt.Sprintf("%s needs the parameter %s", a.name(), p.Name)
		if p.Summary != "" {
			text += " (" + p.Summary + ")"
		}
		err := diag.Errorf("%s: %s::%s=… in the line, or params = { %s = \"…\" } in [resources.NAME]", text, a.name(), p.Name, p.Name)
		return []problem.Problem{agents.Rejection(err)}
	}
	return nil
}

// checkSupported rejects parameters that need Pacemaker.
func (a *Agent) checkSupported(given map[string]string) error {
	isDatabase := a.key() == "heartbeat:mysql" || a.key() == "heartbeat:pgsql"
	switch {
	case a.key() == "heartbeat:SAPInstance" && ocfmetadata.IsTrue(given["IS_ERS"]):
		return diag.Errorf("%s: IS_ERS = true needs Pacemaker's node attributes; omit it for an instance that runs on one node at a time", diag.Own(a.name()))
	case isDatabase && given["rep_mode"] != "" && given["rep_mode"] != "none":
		return diag.Errorf(
			"%s: rep_mode = %q needs Pacemaker's promotion; use primary::UNIT, which is native, or omit it for a database on shared storage",
			a.name(), given["rep_mode"])
	}
	return nil
}

// Diagnose reports an agent that cannot be executed, and what the agent itself reports. A review also finds invalid
// parameters, address agents, unreadable meta-data, short timeouts and unsafe iSCSI disks.
func (a *Agent) Diagnose(ctx context.Context, c *agents.Call) []problem.Problem {
	found := agents.Finding(agents.MissingPrerequisite, c.CheckProgram(a.path()))
	if len(found) == 0 {
		found = a.diagnoseExtensions(ctx, c)
	}
	if c.Depth == agents.Survey || c.Depth == agents.Review {
		found = append(found, foreignTargets("/", &c.Resource)...)
		found = append(found, a.cachedDisk(ctx, c)...)
	}
	if c.Depth != agents.Review {
		return found
	}
	return slices.Concat(a.validate(c.Resource), found, agents.Finding(agents.Doubtful, a.warning(c.Resource)), iscsiWarnings(c))
}

// warning returns the first warning that is not specific to iSCSI, or "".
func (a *Agent) warning(r config.Resource) string {
	if instead := nativeReplacements[a.key()]; instead != "" && a.wrapped == nil {
		return fmt.Sprintf("%s: a virtual IP set by an OCF agent stays on a node whose daemon has crashed or hung, "+
			"and becomes a duplicate after failover; a native virtual IP expires automatically: %s", a.name(), instead)
	}
	if _, reason := process.WhyNotRunnable(a.path()); reason != "" {
		return "" // that is a missing prerequisite
	}
	m, err := a.tree.Metadata(context.Background(), a.Provider, a.Type)
	switch {
	case errors.Is(err, errMetadataDisabled):
		return ""
	case err != nil:
		return fmt.Sprintf("%s: its parameters cannot be checked: %v", a.name(), err)
	case a.wrapped != nil:
		return ""
	}

	defaults := a.timing()
	suggested := withHints(m.hints())
	timeouts := []struct {
		name                             string
		configured, effective, suggested time.Duration
	}{
		{"start", r.StartTimeout, defaults.Start, suggested.Start},
		{"stop", r.StopTimeout, defaults.Stop, suggested.Stop},
		{"monitor", r.MonitorTimeout, defaults.Monitor, suggested.Monitor},
	}
	for _, t := range timeouts {
		if t.configured == 0 && t.effective < t.suggested {
			return fmt.Sprintf("%s: the agent on this node recommends a timeout of %s for %s, "+
				"but the cluster uses %s: set %s = { timeout = %q } in [resources.NAME]",
				a.name(), config.FormatDuration(t.suggested), t.name, config.FormatDuration(t.effective), t.name, config.FormatDuration(t.suggested))
		}
	}
	return ""
}

// instanceName returns OCF_RESOURCE_INSTANCE. Agents use the value to name files, processes and devices, so the value
// must be stable, and unique on this node.
func instanceName(c *agents.Call) string {
	clean := func(s string) string {
		return strings.Map(func(r rune) rune {
			if isAlphanumeric(r) || r == '.' || r == '-' {
				return r
			}
			return '-'
		}, s)
	}
	id := c.ID()
	group := clean(id.Group)
	name := clean(id.Name)
	instance := name + "_" + group // resource first: some agents truncate the name
	if group == id.Group && name == id.Name {
		return instance
	}
	sum := sha256.Sum256([]byte(c.Key()))
	return instance + "_" + hex.EncodeToString(sum[:4])
}

// reasonPrefix marks the output lines that explain a failure.
const reasonPrefix = "ocf-exit-reason:"

// presets overrides parameters whose default would call Pacemaker.
var presets = map[string]map[string]string{
	"heartbeat:VirtualDomain": {
		"autoset_utilization_cpu": "false", "autoset_utilization_host_memory": "false", "autoset_utilization_hv_memory": "false",
	},
}

// command builds the command and environment for an action.
func (a *Agent) command(ctx context.Context, c *agents.Call, action string) (process.Command, error) {
	given, err := a.params(c.Resource)
	if err != nil {
		return process.Command{}, err
	}
	state := cmp.Or(a.tree.State, defaultState)
	if err := makeStateDir(state); err != nil {
		return process.Command{}, err
	}

	host, _ := os.Hostname() // empty on error, as without Pacemaker
	env := []string{
		"OCF_ROOT=" + a.tree.root(),
		"OCF_RA_VERSION_MAJOR=1", "OCF_RA_VERSION_MINOR=1",
		"OCF_RESOURCE_INSTANCE=" + cmp.Or(given[agents.InstanceParameter], instanceName(c)),
		"OCF_RESOURCE_TYPE=" + a.Type, "OCF_RESOURCE_PROVIDER=" + a.Provider,
		"OCF_EXIT_REASON_PREFIX=" + reasonPrefix,
		"OCF_RESKEY_CRM_meta_name=" + action,
		"OCF_RESKEY_CRM_meta_on_node=" + host, "OCF_RESKEY_CRM_meta_on_node_uuid=" + host,
		// The OCF shell library sets all other directories, to match its distribution's files. Even another name for the
		// same directory breaks agents: they compare paths as text.
		"HA_RSCTMP=" + state, "HA_debug=0",
	}
	if deadline, ok := ctx.Deadline(); ok {
		env = append(env, "OCF_RESKEY_CRM_meta_timeout="+milliseconds(time.Until(deadline)))
	}
	probe := c.Purpose.AsksOnlyPresence()
	if action == "monitor" {
		interval := "0" // marks a probe, for which "not running" is not an error
		if !probe {
			interval = milliseconds(a.interval(c.Resource))
		}
		env = append(env, "OCF_RESKEY_CRM_meta_interval="+interval)
	}

	level := given[checkLevel]
	delete(given, checkLevel)
	delete(given, agents.InstanceParameter)
	if level == "" || action != "monitor" || probe {
		level = "0"
	}
	if action == agents.ExtensionDiagnose {
		level = cmp.Or(checkLevels[c.Depth], "0")
	}
	env = append(env, "OCF_CHECK_LEVEL="+level)

	for k, v := range presets[a.key()] {
		if _, ok := given[k]; !ok {
			given[k] = v
		}
	}
	if action == "start" && lacksTgtFlags(&c.Resource) {
		given[tgtFlags] = uncachedTgtFlags(ctx, given["path"])
	}
	for _, k := range slices.Sorted(maps.Keys(given)) {
		env = append(env, "OCF_RESKEY_"+k+"="+given[k])
	}
	return process.Command{Path: a.path(), Args: []string{action}, Env: env, Daemonizes: action == "start"}, nil
}

func (a *Agent) interval(r config.Resource) time.Duration {
	if r.MonitorInterval > 0 {
		return r.MonitorInterval
	}
	return a.timing().Interval
}

// milliseconds formats a duration for an agent. Agents truncate to seconds, so the call's
// own overhead is rounded away.
func milliseconds(d time.Duration) string {
	return strconv.FormatInt(max(d.Round(100*time.Millisecond), 100*time.Millisecond).Milliseconds(), 10)
}

// makeStateDir creates the agents' state directory. Normally systemd has done so at boot.
func makeStateDir(dir string) error {
	err := os.Mkdir(dir, 0o755)
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	if err == nil {
		err = os.Chmod(dir, 0o755|os.ModeSticky) // set the sticky bit separately
	}
	if err != nil {
		return diag.Errorf("create the agents' state directory: %w", err)
	}
	return nil
}

// run calls the agent. Its callers treat an exit code that the API does not define like 1.
func (a *Agent) run(ctx context.Context, c *agents.Call, action string) (exitCode, diag.Message, error) {
	if _, reason := process.WhyNotRunnable(a.path()); reason != "" {
		return exitNotInstalled, diag.Message{Cause: reason}, nil
	}
	cmd, err := a.command(ctx, c, action)
	if err != nil {
		return exitGeneric, diag.Message{}, diag.Errorf("%s %s: %w", diag.Own(a.name()), action, err)
	}
	out, err := c.Runner.Run(ctx, cmd)
	exitReason := parseExitReason(out)
	if err != nil {
		err = diag.Errorf("%s %s: %w", diag.Own(a.name()), action, err)
		if exitReason != "" {
			err = diag.Errorf("%w: %s", err, exitReason)
		}
		return exitGeneric, diag.Message{}, err
	}

	result := exitCode(out.Exit)
	a.tree.noteResult(c.Key(), action, result)
	what := result.String()
	if what == "" {
		what = "not an OCF exit code, treated as failed"
	}
	cause := fmt.Sprintf("%s %s: exit code %d (%s)", a.name(), action, out.Exit, what)
	return result, diag.Message{Cause: cause, Output: exitReason}, nil
}

// parseExitReason returns the agent's last exit reason, or else the end of its output.
func parseExitReason(out process.Output) diag.Output {
	lines := strings.Split(out.All, "\n")
	for _, line := range slices.Backward(lines) {
		if _, text, ok := strings.Cut(line, reasonPrefix); ok && strings.TrimSpace(text) != "" {
			return process.Output{All: text}.Tail()
		}
	}
	return out.Tail()
}

// Start runs the start action, which succeeds once the service is usable. A missing dependency yields Unable only if
// the monitor detects the lack too, and so would notice when the dependency is back; otherwise the start has failed.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	result, text, err := a.run(ctx, c, "start")
	switch {
	case err != nil:
		return agents.Fail("%w", err)
	case result == exitSuccess:
		return agents.Report{Outcome: agents.Running}
	case result == exitDegraded:
		return agents.Reportf(agents.Running, "%s", text)
	}
	if result == exitNotConfigured {
		text.Cause += "; this error would occur on every node: correct the resource's definition"
	}
	if result.isMissingPrerequisite() {
		idle := *c
		idle.Purpose = agents.CheckIdle
		r := a.Monitor(ctx, &idle)
		if r.Outcome == agents.Unable {
			return agents.Reportf(agents.Unable, "%s", text).Because(result.failure())
		}
	}
	if result.isHardError() && result != exitNotConfigured {
		text.Cause += "; a retry on this node would not help"
	}
	return agents.Reportf(agents.Failed, "%s", text).Because(result.failure())
}

// Stop runs the stop action. Only exit code 0 is success: an agent that lacks a program, for
// example, has stopped nothing. "Not running" is confirmed by a probe.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	result, text, err := a.run(ctx, c, "stop")
	switch {
	case err != nil:
		return agents.Fail("%w", err)
	case result == exitSuccess:
		return agents.Report{Outcome: agents.Stopped}
	case result == exitNotRunning:
		probe := *c
		probe.Purpose = agents.Probe
		r := a.Monitor(ctx, &probe)
		if r.Outcome != agents.Stopped && r.Outcome != agents.Unable {
			return agents.Fail("%s; status afterwards: %s, %s", diag.Own(text.Cause), r.Outcome,
				diag.Message{Cause: r.Cause, Output: diag.Combine(text.Output, r.Message().Output)})
		}
		return agents.Report{Outcome: agents.Stopped}
	case result.isMissingPrerequisite():
		return agents.Reportf(agents.Unable, "%s", text)
	}
	return agents.Reportf(agents.Failed, "%s", text)
}

// Monitor runs the monitor action.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	result, text, err := a.run(ctx, c, "monitor")
	expectStopped := c.Purpose != agents.CheckHealth
	switch {
	case err != nil:
		return agents.Fail("%w", err)
	case result == exitSuccess:
		return agents.Report{Outcome: agents.Running}
	case result == exitNotRunning && c.Purpose == agents.Probe:
		return agents.Report{Outcome: agents.Stopped}
	case result == exitNotRunning:
		return agents.Reportf(agents.Stopped, "%s", text)
	case result == exitDegraded, result == exitDegradedPromoted:
		return agents.Reportf(agents.Soft, "%s", text)
	case result == exitPromoted:
		return agents.Reportf(agents.Soft, "%s: the agent reports the promoted role, which Haven does not support for OCF agents: %s",
			diag.Own(text.Cause), text.Output)
	case result == exitUnimplemented && c.Purpose != agents.Probe:
		return agents.Reportf(agents.Soft, "%s: it cannot be monitored: %s", diag.Own(text.Cause), text.Output)
	case result.isMissingPrerequisite() && expectStopped && c.MayProvide(""):
		return agents.Reportf(agents.Stopped, "%s", text) // an earlier resource may provide the missing part
	case result.isMissingPrerequisite() && expectStopped, result == exitNotInstalled:
		return agents.Reportf(agents.Unable, "%s", text)
	}
	return agents.Reportf(agents.Failed, "%s", text)
}

package fencing

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"haven/config"
	"haven/internal/ocfmetadata"
	"haven/internal/phrase"
)

// mistake is a setting that a fence agent would ignore or misread. Check refuses a new configuration that has one. A
// configuration that the cluster has stored earlier stays in force, and the health check reports its mistakes.
type mistake struct {
	key  string // of the device, such as params.NAME or agent; "" for the device itself
	what string // never contains the value of a parameter, which may be secret
	fix  string
	// unusable lists the targets for which the device must not be called, because it could switch another machine off,
	// or report a running one as off.
	unusable []string
}

// findMistakes returns the mistakes of a device. all are the configuration's devices. m is nil if the agent gives no
// metadata.
func findMistakes(d config.FenceDevice, m *agentMetadata, all []config.FenceDevice) []mistake {
	if what, fix := whyUnfit(d.Agent, m); what != "" {
		return []mistake{{key: "agent", what: what, fix: fix, unusable: d.Targets}}
	}
	return slices.Concat(targetMistakes(d, m, all), paramMistakes(d, m))
}

// isolatingAgents leave a node running, although their metadata does not say so.
var isolatingAgents = []string{"fence_aws_vpc_net", "fence_evacuate"}

// whyUnfit returns why an agent cannot make sure that a node is off, or "".
func whyUnfit(agent string, m *agentMetadata) (what, fix string) {
	switch {
	case slices.Contains(isolatingAgents, agent) || m != nil && m.isFabric():
		return agent + " isolates a node from its storage or network without powering it off, so its groups would keep running",
			"use a power fencing device; or, for a shared disk, a watchdog and reservation::DISK (/usr/share/doc/haven/how-to/shared-disk.md)"
	case m == nil:
		return "", ""
	case !m.hasAction("off"):
		return agent + " does not support the off action", "use another agent"
	case !m.hasAction("status"):
		return agent + " does not support the status action, so it cannot confirm that a node is off", "use another agent"
	}
	return "", ""
}

// paramMistakes returns the mistakes in params. None of them makes a device unusable: the agent ignores the parameter,
// fails, or does not get it (see whyWithheld).
func paramMistakes(d config.FenceDevice, m *agentMetadata) (found []mistake) {
	if m == nil {
		return nil
	}
	given := map[string]string{} // by the parameter's current name
	for _, name := range slices.Sorted(maps.Keys(d.Params)) {
		current := m.currentName(sentName(m, name))
		what, fix := whyMisread(d.Agent, m, name, d.Params[name])
		if other := given[current]; other != "" && what == "" {
			what = fmt.Sprintf("%s and %s set the same parameter, so %s ignores one of them", other, name, d.Agent)
			fix = "remove one of them"
		}
		given[current] = name
		if what != "" {
			found = append(found, mistake{key: "params." + name, what: what, fix: fix})
		}
	}
	return found
}

// whyMisread returns why an agent would not do what a parameter says, or "".
func whyMisread(agent string, m *agentMetadata, name, value string) (what, fix string) {
	sent := sentName(m, name)
	p, known := m.param(sent)
	switch {
	case !known:
		return fmt.Sprintf("%s has no parameter %s and ignores it", agent, name), suggestParam(m, name)
	case sent != name:
		return "", "" // the value is in a file
	}
	if reason := whyWithheld(m, name, value); reason != "" {
		return reason, "remove " + name + " from params"
	}
	isChoice := func(choice string) bool { return strings.EqualFold(choice, value) }
	_, numberErr := strconv.Atoi(strings.TrimSpace(value))
	switch {
	case p.Type == typeBoolean && !ocfmetadata.IsTrue(value) && !isFalse(value):
		return fmt.Sprintf("%s ignores %s, because its value is neither true nor false", agent, name),
			fmt.Sprintf(`set %s = "1", or remove it`, name)
	case isFalse(value) && ocfmetadata.IsTrue(p.Default) && isAlwaysOn(agent, m.currentName(name)):
		return fmt.Sprintf("%s cannot turn %s off", agent, name), "remove " + name + " from params"
	case p.Type == typeSecond && numberErr != nil:
		return fmt.Sprintf("%s needs a whole number of seconds for %s", agent, name), "write the number without a unit"
	case p.Type == typeInteger && numberErr != nil:
		return fmt.Sprintf("%s needs a whole number for %s", agent, name), "correct the value"
	case len(p.Choices) > 0 && !slices.ContainsFunc(p.Choices, isChoice):
		return fmt.Sprintf("%s does not know this value of %s", agent, name), "the values are " + phrase.And(p.Choices)
	}
	return "", ""
}

// isAlwaysOn reports whether an agent ignores a false value for a parameter that is true by default.
func isAlwaysOn(agent, name string) bool {
	return name == "ssh" || name == "missing_as_off" || name == "ssl" && agent != "fence_zvmip"
}

// whyWithheld returns why a parameter is not sent to the agent, or "". m may be nil.
func whyWithheld(m *agentMetadata, name, value string) string {
	p, _ := m.param(name)
	name = m.currentName(name)
	isSwitch := p.Type == typeBoolean || name == "missing_as_off" || name == "port_as_ip"
	switch {
	case isSwitch && p.Default == "" && isFalse(value):
		// The library of fence-agents stores false values too, and the agents test only whether a value is present.
		return "fence agents take any value of " + name + " for true, even a false one"
	case isSwitch && (name == "help" || name == "version"):
		return "with " + name + ", the agent prints a text instead of calling the device"
	case isSwitch && name == "network_fencing":
		return "with network_fencing, the agent reports a node as off while the node is still running"
	}
	return ""
}

// suggestParam names the parameters that may have been meant.
func suggestParam(m *agentMetadata, name string) string {
	var near []string
	for _, p := range m.Params {
		if !p.Deprecated && (strings.Contains(p.Name, name) || strings.Contains(name, p.Name)) {
			near = append(near, p.Name)
		}
	}
	if len(near) == 0 {
		return "remove " + name + " from params"
	}
	return "correct or remove " + name + "; similar parameters: " + strings.Join(near, ", ")
}

// unusableFor returns the first mistake that makes a device unusable for the target, or nil.
func unusableFor(mistakes []mistake, target string) *mistake {
	for i := range mistakes {
		if slices.Contains(mistakes[i].unusable, target) {
			return &mistakes[i]
		}
	}
	return nil
}

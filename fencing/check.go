package fencing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"haven/config"
	"haven/internal/ocfmetadata"
	"haven/problem"
)

// Check validates the configured fence devices against the fence agents on
// this machine, without contacting any device. Each agent must exist, support
// the actions for fencing, read its parameters as they are meant, and distinguish its targets.
// All agents run once, in parallel, for their metadata. Package config checks
// everything that needs no agent. at locates the devices in the files.
func (p *Programs) Check(ctx context.Context, c *config.Cluster, at config.Locate) (errs, warnings problem.List) {
	answers := map[string]func() (*agentMetadata, error){}
	for _, d := range c.Fencing {
		if !hasAgent(d) || answers[d.Agent] != nil {
			continue
		}
		ask := sync.OnceValues(func() (*agentMetadata, error) { return p.metadata(ctx, d.Agent) })
		answers[d.Agent] = ask
		go func() { _, _ = ask() }() // the loop below waits for the answer
	}

	for _, d := range c.Fencing {
		if !hasAgent(d) {
			continue
		}
		k := &checker{device: d, at: at}
		if metadata, err := answers[d.Agent](); err != nil {
			k.reportNoMetadata(p, err)
		} else {
			k.metadata = metadata
		}
		if len(k.errs) == 0 {
			k.checkDevice(c.Fencing)
		}
		errs = append(errs, k.errs...)
		warnings = append(warnings, k.warnings...)
	}
	return errs, warnings
}

// checker collects the problems of one device.
type checker struct {
	device         config.FenceDevice
	at             config.Locate
	metadata       *agentMetadata // nil if the agent gives none
	errs, warnings problem.List
}

// problem returns a problem at a key of the device, such as params.NAME or agent; with "", at the device itself.
func (k *checker) problem(key, what, fix string) problem.Problem {
	path := []string{"fencing", k.device.Name}
	if key != "" {
		path = append(path, strings.SplitN(key, ".", 2)...)
	}
	return problem.Problem{Place: k.at(path...), Headline: fmt.Sprintf("fence device %q: %s", k.device.Name, what), Fix: fix}
}

func (k *checker) fail(key, what, fix string) {
	k.errs = append(k.errs, k.problem(key, what, fix))
}

func (k *checker) warn(key, what, fix string) {
	k.warnings = append(k.warnings, k.problem(key, what, fix))
}

// reportNoMetadata reports an agent that gave no metadata.
func (k *checker) reportNoMetadata(p *Programs, err error) {
	name := k.device.Agent
	switch _, findErr := p.find(name); {
	case validateAgentName(name) != nil:
		k.fail("agent", err.Error(), "the name of an agent from the fence-agents package, such as fence_ipmilan")
	case errors.Is(findErr, errNotFound):
		k.fail("agent", findErr.Error(), "install it on every node, or correct the name")
	case findErr != nil:
		k.fail("agent", findErr.Error(), "")
	default:
		k.warn("agent", "its parameters cannot be checked: "+err.Error(), "")
	}
}

// checkDevice checks the device. all are the configuration's devices.
func (k *checker) checkDevice(all []config.FenceDevice) {
	d, m := k.device, k.metadata
	for _, found := range findMistakes(d, m, all) {
		k.fail(found.key, found.what, found.fix)
	}
	if unfit, _ := whyUnfit(d.Agent, m); m == nil || unfit != "" {
		return
	}
	if d.Action != "off" && !m.hasAction("on") {
		k.warn("agent", d.Agent+" does not support the on action, so a fenced node stays off", `action = "off"`)
	}
	k.checkParams()
	k.checkPorts()
	k.checkTimeout()
}

func (k *checker) checkParams() {
	d, m := k.device, k.metadata
	given := map[string]bool{} // by the names that are sent, with "_"
	for _, name := range slices.Sorted(maps.Keys(d.Params)) {
		value := d.Params[name]
		sent := name
		if !isOneLine(value) {
			given[strings.ReplaceAll(name, "-", "_")] = true
			k.fail("params."+name, name+": the value has more than one line", "")
			continue
		}
		if base, ok := fileParam(m, name); ok {
			if _, known := m.param(base); known {
				sent = base
				if _, err := config.ReadSecret(value); errors.Is(err, os.ErrPermission) && os.Geteuid() != 0 {
					k.warn("params."+name, name+" cannot be checked: "+err.Error(), "check as root")
				} else if err != nil {
					k.fail("params."+name, name+": "+err.Error(), "use a file with mode 0600 and the value on one line, at the same path on every node")
				}
			}
		}
		given[strings.ReplaceAll(sent, "-", "_")] = true
		if sameParamName(name, "missing_as_off") && ocfmetadata.IsTrue(value) {
			k.warn("params."+name, "with "+name+", a mistyped port or a migrated virtual machine is treated as powered off", "remove it")
		}
		if param, known := m.param(sent); known && isSecretParam(sent) && sent == name && !param.Deprecated && value != "" {
			k.warn("params."+name, name+" is visible to anyone who can read the configuration",
				fmt.Sprintf(`%s_file = "/etc/haven/%s.pass" with the value in a file of mode 0600`, name, d.Name))
		}
	}
	k.checkRequired(given)
}

// checkRequired reports the required parameters that are not given.
func (k *checker) checkRequired(given map[string]bool) {
	for _, p := range k.metadata.Params {
		mandatory := p.Required && !p.Deprecated && p.Default == ""
		setByHaven := slices.Contains([]string{"action", "plug", "port", "nodename"}, p.Name)
		if !mandatory || setByHaven {
			continue
		}
		names := []string{p.Name, p.Obsoletes, p.Name + "_script", p.Obsoletes + "_script"}
		if !slices.ContainsFunc(names, func(n string) bool { return given[strings.ReplaceAll(n, "-", "_")] }) {
			k.fail("", fmt.Sprintf("%s needs the parameter %s", k.device.Agent, p.Name), fmt.Sprintf(`params = { %s = "…" }`, p.Name))
		}
	}
}

// checkPorts warns of targets that the device may know by another name than the node's.
func (k *checker) checkPorts() {
	d, m := k.device, k.metadata
	plug, hasPlug := m.plug()
	unmapped := unmappedTargets(d)
	if !hasPlug || len(unmapped) == 0 || whyTargetIgnored(d, m) != "" {
		return
	}
	if plug.Required && d.Agent != "fence_drac5" || len(d.Targets) > 1 { // a DRAC for one server needs no plug
		k.warn("targets", fmt.Sprintf("%s will get the plug %q, because ports does not name another one", d.Agent, unmapped[0]), portsTemplate(unmapped))
	}
}

// timeoutMargin is the time that an agent needs besides its wait for the power state: to log in, to read the state and
// to switch.
const timeoutMargin = 30 * time.Second

// checkTimeout warns if the agent expects its device to take longer than Haven waits. The agent's default counts only
// where it exceeds Haven's too, because a timeout that is shorter on purpose is no mistake.
func (k *checker) checkTimeout() {
	d := k.device
	p, _ := k.metadata.param("power_timeout")
	given := paramValue(d, k.metadata, "power_timeout")
	seconds, err := strconv.Atoi(cmp.Or(given, p.Default))
	wait := time.Duration(seconds) * time.Second
	if err != nil || wait < agentTimeout(d) || given == "" && wait < config.DefaultFenceTimeout {
		return
	}
	k.warn("timeout", fmt.Sprintf("%s waits up to %ds for a node to power off, but Haven ends the call after %s",
		d.Agent, seconds, config.FormatDuration(agentTimeout(d))), fmt.Sprintf(`timeout = "%.0fs"`, (wait+timeoutMargin).Seconds()))
}

package fencing

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"haven/config"
	"haven/problem"
)

// Check validates the configured fence devices against the fence agents on
// this machine, without contacting any device. Each agent must exist, support
// the actions for fencing, get its parameters, and distinguish its targets.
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
			k.checkDevice()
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
	metadata       *agentMetadata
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

func (k *checker) checkDevice() {
	k.checkActions()
	if len(k.errs) > 0 {
		return
	}
	k.checkParams()
	k.checkTargets()
}

// checkActions checks that the agent has the actions for fencing.
func (k *checker) checkActions() {
	d, m := k.device, k.metadata
	switch {
	case m.isFabric():
		k.fail("agent", d.Agent+" isolates a node from its storage or network without powering it off, so its groups would keep running",
			"use a power fencing device; or, for a shared disk, a watchdog and reservation::DISK (/usr/share/doc/haven/how-to/shared-disk.md)")
	case !m.hasAction("off"):
		k.fail("agent", d.Agent+" does not support the off action", "use another agent")
	case !m.hasAction("status"):
		k.fail("agent", d.Agent+" does not support the status action, so it cannot confirm that a node is off", "use another agent")
	case d.Action != "off" && !m.hasAction("on"):
		k.warn("agent", d.Agent+" does not support the on action, so a fenced node stays off", `action = "off"`)
	}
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
		if sameParamName(name, "missing_as_off") && parseBool(value) {
			k.warn("params."+name, "with "+name+", a mistyped port or a migrated virtual machine is treated as powered off", "remove it")
		}
		if param, known := m.param(sent); !known {
			k.warn("params."+name, fmt.Sprintf("%s has no parameter %s and ignores it", d.Agent, name), k.suggest(sent))
		} else if isSecretParam(sent) && sent == name && !param.Deprecated && value != "" {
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

// suggest names a parameter that may have been meant.
func (k *checker) suggest(name string) string {
	var near []string
	for _, p := range k.metadata.Params {
		if !p.Deprecated && (strings.Contains(p.Name, name) || strings.Contains(name, p.Name)) {
			near = append(near, p.Name)
		}
	}
	if len(near) == 0 {
		return ""
	}
	return "similar parameters: " + strings.Join(near, ", ")
}

// checkTargets checks that a device for several nodes can distinguish its targets. Otherwise the device could switch
// off the wrong node and report success.
func (k *checker) checkTargets() {
	d, m := k.device, k.metadata
	plug, hasPlug := m.plug()
	var unmapped []string
	for _, t := range d.Targets {
		if d.Ports[t] == "" {
			unmapped = append(unmapped, t)
		}
	}
	switch {
	case !hasPlug && len(d.Ports) > 0:
		k.warn("ports", d.Agent+" has no plug parameter, so ports is ignored", "")
	case !hasPlug && len(d.Targets) > 1:
		k.warn("targets", fmt.Sprintf("%s cannot distinguish %s: fencing any of them would switch the same outlet",
			d.Agent, strings.Join(d.Targets, ", ")), "define a device for each node")
	case hasPlug && plug.Required && len(unmapped) > 0:
		k.warn("targets", fmt.Sprintf("%s will get the plug %q, because ports does not name another one", d.Agent, unmapped[0]), k.portsTemplate(unmapped))
	case hasPlug && !plug.Required && len(d.Targets) > 1 && len(unmapped) > 0:
		k.warn("targets", fmt.Sprintf("one %s usually serves one node, and this one has %s as targets", d.Agent, strings.Join(d.Targets, ", ")),
			"define a device for each node, or set "+k.portsTemplate(unmapped))
	}
}

// portsTemplate returns a template for the ports key.
func (k *checker) portsTemplate(targets []string) string {
	var list []string
	for _, t := range targets {
		list = append(list, fmt.Sprintf("%s = %q", t, "…"))
	}
	return "ports = { " + strings.Join(list, ", ") + " }"
}

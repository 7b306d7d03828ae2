package fencing

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/ocfmetadata"
	"haven/internal/phrase"
)

// targetPort returns the device's name for a target.
func targetPort(d config.FenceDevice, target string) string { return cmp.Or(d.Ports[target], target) }

// plugsOf returns the plugs in a target's port, such as the outlets of two power supplies. m may be nil.
func plugsOf(d config.FenceDevice, m *agentMetadata, target string) []string {
	port := targetPort(d, target)
	if !m.hasParam("plug_separator") && !m.hasParam("separator") { // the agents with either take a list
		return []string{port}
	}
	plugs := strings.Split(port, cmp.Or(paramValue(d, m, "plug_separator"), ","))
	for i := range plugs {
		plugs[i] = strings.TrimSpace(plugs[i])
	}
	return plugs
}

// paramValue returns the value of a parameter under any of its names, or "". m may be nil.
func paramValue(d config.FenceDevice, m *agentMetadata, current string) string {
	for _, name := range slices.Sorted(maps.Keys(d.Params)) {
		if m.currentName(name) == current {
			return d.Params[name]
		}
	}
	return ""
}

// plugReaders lists the agents that read the plug although their metadata has port_as_ip.
var plugReaders = []string{"fence_powerman", "fence_vmware"}

// takesOneAddress reports whether the agent's device controls one machine, so that the address selects the target.
// Such an agent lists the parameter plug too, but reads it only with port_as_ip, and then as the address.
func takesOneAddress(d config.FenceDevice, m *agentMetadata) bool {
	if m == nil {
		return d.UsesBMC()
	}
	return m.hasParam("port_as_ip") && !slices.Contains(plugReaders, d.Agent)
}

// whyTargetIgnored returns why a device switches the same machine whichever target it is called for, or "".
func whyTargetIgnored(d config.FenceDevice, m *agentMetadata) string {
	_, hasPlug := m.plug()
	isChassis := slices.Contains([]string{"DRAC CMC", "DRAC MC"}, strings.ToUpper(d.Params["drac_version"]))
	switch {
	case d.Agent == "fence_drac5" && len(d.Targets) > 1 && !isChassis:
		return "fence_drac5 controls only the machine at its ip, unless drac_version names a blade chassis"
	case d.Agent == "fence_drac5":
		return ""
	case takesOneAddress(d, m) && !ocfmetadata.IsTrue(paramValue(d, m, "port_as_ip")):
		return d.Agent + " controls only the machine at its ip"
	case m.hasParam("uuid") && d.Params["uuid"] != "":
		return d.Agent + " controls only the machine that uuid names"
	case d.Agent == "fence_crosslink":
		return d.Agent + " controls only the machine at the other end of its cable"
	case m != nil && !hasPlug && !m.hasParam("nodename"):
		return d.Agent + " has no plug parameter"
	}
	return ""
}

// targetMistakes returns the mistakes with which a device could switch off the wrong machine and report success.
func targetMistakes(d config.FenceDevice, m *agentMetadata, all []config.FenceDevice) []mistake {
	reason := whyTargetIgnored(d, m)
	switch {
	case reason != "" && len(d.Targets) > 1:
		return []mistake{{
			key:      "targets",
			what:     fmt.Sprintf("%s, so it cannot distinguish %s", reason, phrase.And(d.Targets)),
			fix:      "define a device for each node, without ports",
			unusable: d.Targets,
		}}
	case reason != "" && len(d.Ports) > 0:
		return slices.Concat([]mistake{ignoredPort(d, m, reason)}, sharedOutlets(d, m, all))
	}
	return slices.Concat(ignoredAddress(d, m), sharedOutlets(d, m, all))
}

// ignoredPort returns the mistake of a port for the only target, which the agent does not read. The device stays usable
// unless the port is the address of another controller.
func ignoredPort(d config.FenceDevice, m *agentMetadata, reason string) mistake {
	found := mistake{key: "ports", what: reason + ", so it ignores ports", fix: "remove ports, and check that params names the right machine"}
	for target, port := range d.Ports {
		_, err := netip.ParseAddr(port)
		isAnotherAddress := err == nil && port != paramValue(d, m, "ip")
		if isAnotherAddress {
			found.unusable = []string{target}
		}
	}
	return found
}

// ignoredAddress returns the mistakes with port_as_ip, which replaces the device's address by the target's port.
func ignoredAddress(d config.FenceDevice, m *agentMetadata) []mistake {
	if !ocfmetadata.IsTrue(paramValue(d, m, "port_as_ip")) || paramValue(d, m, "ip") == "" {
		return nil
	}
	unmapped := unmappedTargets(d)
	if len(unmapped) == 0 {
		return nil
	}
	return []mistake{{
		key:  "params.port_as_ip",
		what: fmt.Sprintf("with port_as_ip, %s ignores ip, and connects to the node %s itself", d.Agent, unmapped[0]),
		fix:  "remove port_as_ip, or give the addresses of the controllers in " + portsTemplate(unmapped),
	}}
}

// unmappedTargets returns the targets that have no port.
func unmappedTargets(d config.FenceDevice) []string {
	return slices.DeleteFunc(slices.Clone(d.Targets), func(target string) bool { return d.Ports[target] != "" })
}

// portsTemplate returns a template for the ports key.
func portsTemplate(targets []string) string {
	var list []string
	for _, t := range targets {
		list = append(list, fmt.Sprintf("%s = %q", t, "…"))
	}
	return "ports = { " + strings.Join(list, ", ") + " }"
}

// sharedOutlets returns a mistake for each target whose outlet or controller is also given for another node, by this
// device or by another one.
func sharedOutlets(d config.FenceDevice, m *agentMetadata, all []config.FenceDevice) (found []mistake) {
	others := slices.DeleteFunc(slices.Clone(all), func(other config.FenceDevice) bool {
		return other.Name == d.Name || !isSameDevice(d, other, m)
	})
	for _, target := range d.Targets {
		for _, other := range append([]config.FenceDevice{d}, others...) {
			node := sharesOutlet(d, other, m, target)
			if node == "" {
				continue
			}
			shared := mistake{
				key:      "ports",
				what:     fmt.Sprintf("%s has the same port as %s, so fencing one would power off the other", target, node),
				fix:      "give each node its own port",
				unusable: []string{target},
			}
			if other.Name != d.Name {
				shared.key = "params"
				shared.what = fmt.Sprintf("it switches the same machine for %s as the device %q does for %s", target, other.Name, node)
				shared.fix = "correct the address or the port in one of the two devices"
			}
			found = append(found, shared)
			break
		}
	}
	return found
}

// sharesOutlet returns another node for which other switches something that d switches for the target, or "". Both
// configure the same device.
func sharesOutlet(d, other config.FenceDevice, m *agentMetadata, target string) string {
	plugs := plugsOf(d, m, target)
	isTargets := func(plug string) bool { return slices.Contains(plugs, plug) }
	for _, node := range other.Targets {
		if node != target && (whyTargetIgnored(d, m) != "" || slices.ContainsFunc(plugsOf(other, m, node), isTargets)) {
			return node
		}
	}
	return ""
}

// isSameDevice reports whether two tables of the configuration are certain to reach the same device. m is the metadata
// of d's agent.
func isSameDevice(d, other config.FenceDevice, m *agentMetadata) bool {
	bothControllers := takesOneAddress(d, m) && d.UsesBMC() && other.UsesBMC()
	return (d.Agent == other.Agent || bothControllers) && maps.Equal(selectingParams(d, m), selectingParams(other, m))
}

// connectionParams say how to talk to the device at an address, and not which device or machine is meant.
var connectionParams = []string{
	"password", "password_script", "lanplus", "cipher", "auth", "privlvl", "method", "verbose", "retry_on",
	"power_wait", "power_timeout", "shell_timeout", "login_timeout", "ssl", "ssl_insecure", "ssl_secure",
}

// selectingParams returns the parameters that may select a device or a machine, by their current names.
func selectingParams(d config.FenceDevice, m *agentMetadata) map[string]string {
	hasAddress := paramValue(d, m, "ip") != ""
	params := map[string]string{}
	for name, value := range d.Params {
		current := m.currentName(sentName(m, name))
		p, _ := m.param(current)
		if value != p.Default && (!hasAddress || !slices.Contains(connectionParams, current)) {
			params[current] = value
		}
	}
	return params
}

package pacemaker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/config/heartbeat"
	"haven/internal/phrase"
)

// nonPowerAgents lists the fence agents that do not power a node off, or cannot tell whether the node is off.
var nonPowerAgents = strings.Fields(`fence_scsi fence_mpath fence_brocade fence_cisco_mds fence_sanbox2 fence_ifmib fence_kdump fence_heuristics_ping
	fence_compute fence_evacuate fence_aws_vpc_net fence_legacy`)

var errNoPowerControl = errors.New("it does not control a node's power")

// device is a fence device under construction. It has no level yet.
type device struct {
	config.FenceDevice
	primitive *primitive
	argument  string // pcmk_host_argument: a parameter that gets the target's port
}

// take removes parameters, and returns the first of their values.
func (d *device) take(names ...string) (value string) {
	for _, name := range names {
		value = cmp.Or(value, d.Params[name])
		delete(d.Params, name)
	}
	return value
}

// usesPortAsAddress reports whether the target's port replaces the parameter ip.
func (d *device) usesPortAsAddress() bool {
	return slices.Contains([]string{"1", "true", "yes", "on"}, strings.ToLower(d.Params["port_as_ip"]))
}

// ignoresPort reports whether the parameters alone select the machine. Pacemaker sends a port all the same, but Haven
// refuses one. The two agents that are excepted also serve the blades of a chassis.
func (d *device) ignoresPort() bool {
	servesChassis := d.Agent == "fence_drac5" || d.Agent == "fence_ilo_moonshot"
	return d.UsesBMC() && !servesChassis && !d.usesPortAsAddress() || d.Params["uuid"] != ""
}

// convertDevice converts a fence device. The error says why Haven cannot use the device.
func (c *converter) convertDevice(d *device) error {
	p := d.primitive
	listed := splitHosts(d.take("pcmk_host_list"))
	if err := d.readHostMap(d.take("pcmk_host_map")); err != nil {
		return err
	}
	if !strings.HasPrefix(d.Agent, "fence_") {
		if err := c.replacePlugin(d); err != nil {
			return err
		}
	}
	if slices.Contains(nonPowerAgents, d.Agent) {
		return errNoPowerControl
	}
	if err := c.setTargets(d, listed); err != nil {
		return err
	}

	if err := d.readActionAndLimits(); err != nil {
		return err
	}
	if delay := d.take("pcmk_delay_base", "delay"); strings.Trim(delay, "0s") != "" {
		c.warn(c.cib.first("resources"), "fence delays are not converted: if two nodes try to fence each other, the one that runs more groups survives",
			"see fence_delay in /usr/share/doc/haven/how-to/fencing.md")
	}
	d.take("pcmk_delay_max", "pcmk_host_check", "pcmk_action_limit", "pcmk_monitor_timeout", "pcmk_monitor_retries", "pcmk_status_timeout",
		"pcmk_list_timeout", "priority")
	for _, name := range slices.Sorted(maps.Keys(d.Params)) {
		if strings.HasPrefix(name, "pcmk_") || name == "nodename" || name == "option" {
			d.take(name)
			c.dropElement(p.params.find(name), fmt.Sprintf("parameter %s of %s has no equivalent in Haven", name, p.id),
				"see [fencing.NAME] in /usr/share/doc/haven/reference/configuration.md")
		}
	}
	return nil
}

// readActionAndLimits sets the device's action, timeout and retries from its parameters.
func (d *device) readActionAndLimits() error {
	action := cmp.Or(d.take("pcmk_reboot_action", "action"), d.Action, "reboot")
	d.Action = fenceActions[strings.ToLower(action)]
	if d.Action == "" {
		return fmt.Errorf("its action %q is neither reboot nor off", action)
	}

	text := d.take("pcmk_reboot_timeout", "pcmk_off_timeout")
	timeout, ok := parseDuration(text)
	if !ok {
		return fmt.Errorf("its timeout %q is not a duration", text)
	}
	d.Timeout = min(max(cmp.Or(timeout, d.Timeout, config.DefaultFenceTimeout), time.Second), time.Hour)

	if text := d.take("pcmk_reboot_retries", "pcmk_off_retries"); text != "" {
		retries, ok := readScore(text)
		if !ok {
			return fmt.Errorf("its retries %q are not a number", text)
		}
		d.Retries = min(max(retries, 0), 10)
	}
	return nil
}

func splitHosts(list string) []string {
	return strings.FieldsFunc(strings.ToLower(list), func(r rune) bool { return strings.ContainsRune(" \t\n,;", r) })
}

// The syntax of pcmk_host_map. A backslash escapes the next character. A comma separates the ports of one node.
var (
	hostMapEntry   = regexp.MustCompile(`(?:\\.|[^;\s])+`)
	hostMapPair    = regexp.MustCompile(`^([^:=]+)[:=]((?:\\.|[^:=])+)$`)
	escaped        = regexp.MustCompile(`\\(.)`)
	hostMapSpecial = regexp.MustCompile(`[\\:=;\s]`)
)

// readHostMap sets Ports, by host names in lower case.
func (d *device) readHostMap(text string) error {
	d.Ports = map[string]string{}
	for _, entry := range hostMapEntry.FindAllString(text, -1) {
		pair := hostMapPair.FindStringSubmatch(entry)
		if pair == nil {
			return fmt.Errorf("%q in its pcmk_host_map is not one NODE:PORT", entry)
		}
		d.Ports[strings.ToLower(pair[1])] = escaped.ReplaceAllString(pair[2], "$1")
	}
	return nil
}

// replacePlugin replaces a plugin of cluster-glue, which cannot confirm that a node is off, by the fence agent for
// the same device. A plugin has its own list of hosts, which adds to pcmk_host_map.
func (c *converter) replacePlugin(d *device) error {
	old := d.Params
	switch d.Agent {
	case "external/ipmi":
		ipmi, err := heartbeat.IPMI(old)
		if err != nil {
			return err
		}
		d.Agent = ipmi.Agent
		d.Params = ipmi.Params
	case "external/riloe":
		d.Agent = "fence_ilo"
		d.Params = map[string]string{"ip": old["ilo_hostname"], "username": old["ilo_user"], "password": old["ilo_password"]}
	case "external/libvirt":
		uri, err := url.Parse(old["hypervisor_uri"])
		if err != nil || uri.Hostname() == "" || !uri.Query().Has("keyfile") {
			return errors.New("fence_virsh can replace it, but needs a host and a keyfile in its hypervisor_uri")
		}
		d.Agent = "fence_virsh"
		d.Params = map[string]string{"ip": uri.Hostname(), "username": cmp.Or(uri.User.Username(), "root"),
			"identity_file": uri.Query().Get("keyfile")}
	case "meatware":
		d.Agent = config.FenceManual
		d.Params = map[string]string{}
	default:
		return errors.New("it is not an agent of the fence-agents package")
	}
	for entry := range strings.FieldsSeq(strings.ReplaceAll(old["hostname"]+" "+old["hostlist"], ",", " ")) {
		host, port, _ := strings.Cut(entry, ":")
		host = strings.ToLower(host)
		d.Ports[host] = cmp.Or(port, d.Ports[host])
	}
	for name, value := range old {
		if strings.HasPrefix(name, "pcmk_") {
			d.Params[name] = value
		}
	}
	maps.DeleteFunc(d.Params, func(_, value string) bool { return value == "" })
	c.warn(d.primitive.element, fmt.Sprintf("%s becomes %s, because Haven does not run %s", d.Name, d.Agent, d.primitive.unit()),
		"check its params and ports, and test it after the migration (/usr/share/doc/haven/how-to/fencing.md)")
	return nil
}

// setTargets sets the nodes that a device fences, and its ports for them. As in Pacemaker, a device fences a node that
// either the list or the map names. A wrong target would power off the wrong machine, so every inference is reported.
func (c *converter) setTargets(d *device, listed []string) error {
	p := d.primitive
	mapped := d.Ports
	listed = append(listed, slices.Collect(maps.Keys(mapped))...)
	d.Targets = slices.DeleteFunc(c.resourceNodes(), func(node string) bool {
		return len(listed) > 0 && !slices.Contains(listed, strings.ToLower(node))
	})
	if len(d.Targets) == 0 {
		return errors.New("none of its hosts is a node")
	}

	c.warnUnknownHosts(p, listed, mapped)

	maps.DeleteFunc(d.Params, func(_, value string) bool { return value == "dynamic" }) // Pacemaker fills in the target
	fixedPort := d.take("port", "plug")
	switch argument := d.take("pcmk_host_argument"); {
	case argument == "none":
		mapped = nil
	case d.Params[argument] != "":
		fixedPort = d.Params[argument]
	case !slices.Contains([]string{"port", "plug", "nodename"}, argument):
		d.argument = argument
	}

	hasTwin := slices.ContainsFunc(c.primitivesUsedAs(asFenceDevice), func(q *primitive) bool { return q != p && q.agent == p.agent })
	fixedController := d.UsesBMC() && !d.usesPortAsAddress() && d.argument == ""
	switch controlsOne := fixedPort != "" || fixedController || (len(listed) == 0 && hasTwin); {
	case controlsOne && len(d.Targets) > 1:
		node := c.inferTarget(d, mapped, fixedPort)
		if node == "" {
			return fmt.Errorf("it controls one machine, and pcmk_host_list does not say which of %s", phrase.And(d.Targets))
		}
		d.Targets = []string{node}
		c.warn(p.element, fmt.Sprintf("%s controls one machine, but does not name a single target; "+
			"its port, fencing level or location suggests %s", p.id, node),
			"check that it controls this node's power")
	case len(listed) == 0:
		c.warn(p.element, fmt.Sprintf("%s has no host list, so it is assumed to fence all nodes by name", p.id),
			"check that its targets and ports are right")
	}

	d.Ports = map[string]string{}
	for _, node := range d.Targets {
		d.Ports[node] = cmp.Or(fixedPort, mapped[strings.ToLower(node)])
	}
	return nil
}

// warnUnknownHosts warns about the hosts of a device that are neither nodes nor their ports. A misspelled node
// would lose its device.
func (c *converter) warnUnknownHosts(p *primitive, hosts []string, ports map[string]string) {
	isPort := func(host string) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(ports)), func(port string) bool { return strings.EqualFold(port, host) })
	}
	for _, host := range slices.Sorted(slices.Values(hosts)) {
		if c.nodeNamed(host) == "" && !isPort(host) {
			c.warn(p.element, fmt.Sprintf("%s names the host %s, which is not a node: it is omitted", p.id, host), "check the device's targets")
		}
	}
}

// inferTarget returns the target of a device that controls one machine, or "" unless all hints name the same node.
func (c *converter) inferTarget(d *device, mapped map[string]string, port string) string {
	hinted := slices.DeleteFunc(slices.Clone(d.Targets), func(node string) bool {
		isPort := port != "" && (strings.EqualFold(port, node) || port == mapped[strings.ToLower(node)])
		inLevel := slices.Contains(slices.Concat(c.fencingLevels(node)...), d.Name)
		// With two nodes, only the peer may use the device, and the peer has no other node to fence.
		onlyPeerUses := len(c.resourceNodes()) == 2 && d.primitive.isBannedFrom(node)
		return !isPort && !inLevel && !onlyPeerUses
	})
	if len(hinted) != 1 {
		return ""
	}
	return hinted[0]
}

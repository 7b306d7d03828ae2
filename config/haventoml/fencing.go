package haventoml

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/tomltext"
)

// Limits of fence devices and the watchdog.
const (
	minFenceTimeout = time.Second
	maxFenceTimeout = time.Hour
	maxFenceRetries = 10

	minWatchdogTimeout = 2 * time.Second
	maxWatchdogTimeout = time.Hour
	maxStopTime        = time.Hour

	fenceAgents = `use the name of a fence agent without a path, such as fence_ipmilan, or "manual" or "watchdog"`
)

// deviceTables are the keys of a fence device that can be tables of their own.
var deviceTables = []string{"ports", "params", "monitor"}

// pingHosts reads a list of addresses and normalizes them.
func (t table) pingHosts(key string) []string {
	const example = `use ping = ["10.0.0.1", "10.0.0.254"]`
	hosts := t.texts(key, t.values[key], example)
	if list, ok := t.values[key].([]any); ok && len(list) == 0 {
		t.fail(t.at(key), "ping is empty", example+", or remove it")
	}
	for i, h := range hosts {
		if a, err := netip.ParseAddr(h); err == nil {
			hosts[i] = a.String()
		}
	}
	return hosts
}

// readWatchdog reads [watchdog]. The table's presence alone means that a watchdog is required.
func (f *fileReader) readWatchdog() config.Watchdog {
	t, ok := f.subtable("watchdog", "add [watchdog] with device, mode, timeout or stop_time below it")
	if !ok {
		return config.Watchdog{}
	}
	var w config.Watchdog
	watchdogKeys.read(t, &w)
	if w.StopTime == config.MinStopTime {
		w.StopTime = 0 // writing the default changes no digest
	}
	return w
}

// readFencing reads all [fencing.NAME].
func (f *fileReader) readFencing() []config.FenceDevice {
	t, ok := f.subtable("fencing", "add [fencing.NAME] with agent = \"…\" and targets = […] below it")
	if !ok {
		return nil
	}
	var devices []config.FenceDevice
	for _, name := range t.keys() {
		example := fmt.Sprintf("add [fencing.%s] with agent = \"…\" and targets = […] below it", tomltext.QuoteKey(name))
		if nested, ok := t.subtable(name, example); ok {
			devices = append(devices, f.readDevice(name, nested))
		}
	}
	return devices
}

func (f *fileReader) readDevice(name string, t table) config.FenceDevice {
	d := config.FenceDevice{Name: name, Line: f.doc.keyAt(t.path...).Line}
	deviceKeys.read(t, &d)
	if _, ok := t.values["agent"].(string); !ok && t.has("agent") {
		f.suppressed[noFenceAgentMessage(name)] = true
	}
	return d
}

func (t table) targets(key string) []string {
	before := len(t.errs)
	targets := t.texts(key, t.values[key], `use targets = ["n1"]`)
	t.suppressed[noTargetsMessage(t.path[1])] = len(t.errs) > before
	return targets
}

func (t table) deviceMonitor(key string) time.Duration {
	monitor, _ := t.subtable(key, `use monitor = { interval = "60s" }`)
	monitor.allowKeys("interval")
	return monitor.duration("interval", config.DefaultFenceInterval)
}

func noFenceAgentMessage(device string) string {
	return fmt.Sprintf("fence device %q has no agent", device)
}

func noTargetsMessage(device string) string {
	return fmt.Sprintf("fence device %q has no targets", device)
}

func (v *validator) validateFencing() {
	if d := v.cluster.FenceDelay; len(v.cluster.Fencing) > 0 && d < v.cluster.Deadtime {
		v.fail(v.at("quorum", "fence_delay"),
			fmt.Sprintf("fence_delay %s is shorter than deadtime %s: in a fence race the second node would start too early, and both could be fenced",
				config.FormatDuration(d), config.FormatDuration(v.cluster.Deadtime)),
			fmt.Sprintf("use fence_delay = %q (deadtime plus 10s, the default)",
				config.FormatDuration(v.cluster.Deadtime+config.FenceDelayMargin)))
	}
	names := map[string]string{}
	for i := range v.cluster.Fencing {
		d := &v.cluster.Fencing[i]
		v.validateSectionName(v.at("fencing", d.Name), "a fence device", d.Name, names)
		v.validateFenceAgent(d)
		v.validateFenceTargets(d)
		v.add(deviceKeys.check(d, fmt.Sprintf("fence device %q", d.Name), v.below("fencing", d.Name)))
		if d.MonitorInterval < time.Second || d.MonitorInterval > config.MaxDuration {
			v.fail(v.at("fencing", d.Name, "monitor", "interval"),
				fmt.Sprintf("monitor interval %s of fence device %q is out of range",
					config.FormatDuration(d.MonitorInterval), d.Name),
				`use a value from "1s" to one year; the default is 60s`)
		}
	}
}

// foreignAgents maps other programs' names of fence agents to Haven's.
var foreignAgents = map[string]string{
	"meatware": config.FenceManual, "fence_ack_manual": config.FenceManual, "external/ipmi": "fence_ipmilan",
	"ipmilan": "fence_ipmilan", "ipmi": "fence_ipmilan",
	"external/sbd": config.FenceWatchdog, "fence_sbd": config.FenceWatchdog, "sbd": config.FenceWatchdog,
	"apcmaster": "fence_apc", "apcmastersnmp": "fence_apc_snmp",
}

func (v *validator) validateFenceAgent(d *config.FenceDevice) {
	where := v.at("fencing", d.Name, "agent")
	native := d.Agent == config.FenceManual || d.Agent == config.FenceWatchdog
	bare := strings.TrimPrefix(d.Agent, "stonith:")
	other, known := foreignAgents[bare]
	switch {
	case d.Agent == "":
		v.fail(v.at("fencing", d.Name), noFenceAgentMessage(d.Name), "add agent = \"…\"; "+fenceAgents)
	case known:
		v.fail(where, fmt.Sprintf("%q is not a supported fence agent", d.Agent), fmt.Sprintf("use agent = %q", other))
	case bare != d.Agent && isName(bare, 64):
		v.fail(where, fmt.Sprintf("%q is not a valid fence agent name", d.Agent), fmt.Sprintf("use agent = %q", bare))
	case !isName(d.Agent, 64):
		v.fail(where, fmt.Sprintf("%q is not a valid fence agent name", d.Agent), fenceAgents)
	case native && len(d.Params)+len(d.Ports) > 0:
		v.fail(v.at("fencing", d.Name),
			fmt.Sprintf("fence device %q: %s takes neither params nor ports", d.Name, d.Agent), "remove them")
	}
	if !native {
		v.validateFenceParams(d)
	}
}

// validateFenceParams rejects parameters that Haven sets itself or has a key for.
func (v *validator) validateFenceParams(d *config.FenceDevice) {
	for _, key := range sortedKeys(d.Params) {
		fix := ""
		switch {
		case key == "action" || key == "option":
			fix = `use action = "reboot" or "off" in the device itself, not in params`
		case key == "nodename":
			fix = `use targets = ["NODE"]`
		case key == "port" || key == "plug":
			fix = fmt.Sprintf("use ports = { NODE = %s }", tomltext.Quote(d.Params[key]))
		case key == "pcmk_host_list":
			hosts := strings.FieldsFunc(d.Params[key], func(r rune) bool { return r == ' ' || r == ',' || r == ';' })
			fix = "use targets = " + quoteList(hosts)
		case key == "pcmk_host_map":
			fix = `use targets = ["NODE"] and ports = { NODE = "PORT" }`
		case key == "delay" || strings.HasPrefix(key, "pcmk_delay"):
			// An agent's own delay could move one node's turn in a fence race onto the other's.
			fix = "use fence_delay in [quorum]; the node with fewer groups waits longer automatically"
		case strings.HasPrefix(key, "pcmk_"):
			fix = "set action, timeout, retries or monitor = { interval } in the device itself"
		default:
			continue
		}
		v.fail(v.at("fencing", d.Name, "params", key),
			fmt.Sprintf("the parameter %q of fence device %q cannot be set in params", key, d.Name), fix)
	}
}

func (v *validator) validateFenceTargets(d *config.FenceDevice) {
	if len(d.Targets) == 0 {
		v.fail(v.at("fencing", d.Name), noTargetsMessage(d.Name), `add targets = ["NODE"], listing the nodes that it can fence`)
	}
	var names []string
	for _, n := range v.cluster.Nodes {
		names = append(names, n.Name)
	}
	for i, name := range d.Targets {
		where := v.at("fencing", d.Name, "targets", fmt.Sprintf("[%d]", i))
		if _, ok := v.cluster.Node(name); !ok {
			v.fail(where, fmt.Sprintf("fence device %q has the target %q, which is not a node", d.Name, name),
				config.Suggest(name, names, nil, "use one of these nodes:"))
		} else if slices.Contains(d.Targets[:i], name) {
			v.fail(where, fmt.Sprintf("fence device %q has the target %q twice", d.Name, name), "list each node once")
		}
	}
	for _, name := range sortedKeys(d.Ports) {
		if !slices.Contains(d.Targets, name) {
			v.fail(v.at("fencing", d.Name, "ports", name),
				fmt.Sprintf("fence device %q has a port for %q, which is not among its targets", d.Name, name),
				"use ports = { NODE = \"PORT\" } only with nodes listed in targets")
		}
	}
}

func (v *validator) validateWatchdog() {
	w := &v.cluster.Watchdog
	if *w == (config.Watchdog{}) {
		return
	}
	v.add(watchdogKeys.check(w, "the watchdog", v.below("watchdog")))
	if !strings.HasPrefix(w.Device, "/dev/") || strings.Contains(w.Device, "/../") {
		v.fail(v.at("watchdog", "device"), fmt.Sprintf("%q is not a device", w.Device),
			`use device = "/dev/watchdog", the default`)
	}
	if w.Timeout > minWatchdogTimeout && w.Timeout < maxWatchdogTimeout && w.Timeout%time.Second != 0 {
		v.fail(v.at("watchdog", "timeout"),
			fmt.Sprintf("timeout %s of the watchdog is not a whole number of seconds, which the driver requires",
				config.FormatDuration(w.Timeout)),
			fmt.Sprintf("use timeout = %q", config.FormatDuration((w.Timeout+time.Second).Truncate(time.Second))))
	}
}

func (v *validator) validatePing() {
	seen := map[netip.Addr]bool{}
	for i, text := range v.cluster.Ping {
		where := v.at("ping", fmt.Sprintf("[%d]", i))
		a, err := netip.ParseAddr(text)
		switch {
		case err != nil:
			v.fail(where, fmt.Sprintf("ping: %q is not an IP address", text),
				`use an IP address such as "10.0.0.1", typically the gateway; host names are not accepted`)
			continue
		case !isPlainAddress(a) || config.IsIPv6LinkLocal(a):
			v.fail(where, fmt.Sprintf("ping: %s does not refer to the same host on every node", text),
				`use an address such as "10.0.0.1" or "fd00::1"`)
			continue
		case !isUnicast(a) || a.IsLoopback():
			v.fail(where, fmt.Sprintf("ping: %s is not the unicast address of another host", text),
				`use an address such as "10.0.0.1", typically the gateway`)
			continue
		case seen[a]:
			v.fail(where, fmt.Sprintf("ping lists %s twice", a), "list each host once")
		}
		seen[a] = true
		for _, n := range v.cluster.Nodes {
			if !n.NAT && slices.Contains(n.Addresses, a.String()) { // behind NAT the address is the router's
				v.fail(where, fmt.Sprintf("ping: %s is node %q's own address, which that node always reaches", a, n.Name),
					"use a host outside the cluster, such as the router or an essential server")
			}
		}
		for i := range v.cluster.Groups {
			for j := range v.cluster.Groups[i].Resources {
				if s, ok := v.cluster.Groups[i].Resources[j].ServiceAddress(); ok && s == a {
					v.fail(where,
						fmt.Sprintf("ping: %s is a virtual IP of group %q, which its owner always reaches", a,
							v.cluster.Groups[i].Name),
						"use a host outside the cluster, such as the router or an essential server")
				}
			}
		}
	}
	if len(v.cluster.Ping) == 1 {
		v.warn(v.at("ping"), "ping has only one host: while that host is down, no group can fail over",
			"list two or more hosts that fail independently; a reply from one is enough")
	}
}

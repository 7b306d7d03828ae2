package pacemaker

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/config/heartbeat"
	"haven/internal/phrase"
)

// nonPowerAgents lists the fence agents that do not switch a node off, or cannot tell whether it is.
var nonPowerAgents = strings.Fields(`fence_scsi fence_mpath fence_brocade fence_cisco_mds fence_sanbox2 fence_ifmib fence_kdump fence_heuristics_ping
	fence_compute fence_evacuate fence_legacy`)

// pluginReplacements maps plugins of cluster-glue to the fence agents for the same devices. Their parameters differ.
var pluginReplacements = map[string]string{
	"external/libvirt": "fence_virsh",
	"external/ec2":     "fence_aws",
	"external/vcenter": "fence_vmware_rest",
	"external/riloe":   "fence_ilo",
	"apcmaster":        "fence_apc",
	"apcmastersnmp":    "fence_apc_snmp",
	"external/rackpdu": "fence_apc_snmp",
}

func (c *converter) fencingEnabled() bool {
	return parseBool(c.options.get("stonith-enabled", "fencing-enabled"), true)
}

// convertFencing converts the fence devices, and sets what each group requires.
func (c *converter) convertFencing() {
	action := c.options.get("stonith-action", "fencing-action")
	timeout := c.options.find("stonith-timeout", "fencing-timeout")
	watchdog := c.options.find("stonith-watchdog-timeout", "fencing-watchdog-timeout")
	c.sbd = parseBool(c.options.get("have-watchdog"), false) || strings.Trim(watchdog.get("value"), "0s") != ""

	var devices []config.FenceDevice
	for _, p := range c.primitivesUsedAs(asFenceDevice) {
		d := config.FenceDevice{Name: p.id, Action: action, Timeout: c.readDuration(timeout, "value"), Line: p.Line}
		if c.convertDevice(p, &d) {
			devices = append(devices, d)
		}
	}
	if c.fencingEnabled() {
		c.convertTopology(devices)
		c.addFallbackFencing(watchdog)
	} else {
		c.cib.first("fencing-topology").consume()
	}
	for i, l := range c.groups {
		c.setRequires(l, &c.Cluster.Groups[i])
	}
}

// convertDevice converts a fence device, except for its level. It reports false if there is none to add.
func (c *converter) convertDevice(p *primitive, d *config.FenceDevice) bool {
	d.Agent = p.unit()
	d.Params = p.params.toMap()
	p.consumeRuntimeSettings()
	take := func(names ...string) (value string) {
		for _, name := range names {
			value = cmp.Or(value, d.Params[name])
			delete(d.Params, name)
		}
		return value
	}

	switch {
	case !c.fencingEnabled():
		c.omit(p, "stonith-enabled is false", "to use it, write a [fencing.NAME] (/usr/share/doc/haven/how-to/fencing.md)")
		return false
	case slices.Contains([]string{"fence_sbd", "external/sbd", "fence_watchdog"}, d.Agent):
		c.sbd = true
		p.consumeAll()
		return false
	case d.Agent == "external/ipmi":
		ipmi, err := heartbeat.IPMI(d.Params)
		if err != nil {
			c.omit(p, err.Error(), "write a [fencing.NAME] with fence_ipmilan (/usr/share/doc/haven/how-to/fencing.md)")
			return false
		}
		take("ipaddr", "userid", "passwd", "passwd_method", "priv", "interface")
		d.Agent = ipmi.Agent
		ipmi.Params["pcmk_host_list"] = take("pcmk_host_list", "hostname")
		maps.Copy(d.Params, ipmi.Params)
		maps.DeleteFunc(d.Params, func(_, value string) bool { return value == "" })
	case !strings.HasPrefix(d.Agent, "fence_") || slices.Contains(nonPowerAgents, d.Agent):
		c.omit(p, "Haven supports only power fencing agents from the fence-agents package",
			"write a [fencing.NAME] with "+cmp.Or(pluginReplacements[d.Agent], "one of them")+" (/usr/share/doc/haven/how-to/fencing.md)")
		return false
	}

	c.setFenceTargets(p, d, take("pcmk_host_map"), take("pcmk_host_list"), take("plug", "port"))
	if len(d.Targets) == 0 {
		c.omit(p, "it does not say which nodes it can fence", "add a pcmk_host_list in a copy of the CIB, and convert that")
		return false
	}

	action := cmp.Or(take("pcmk_reboot_action"), take("action"), d.Action)
	if action == "off" || action == "poweroff" {
		d.Action = "off"
	} else {
		d.Action = config.FenceReboot
	}
	own, _ := parseDuration(take("pcmk_reboot_timeout", "pcmk_off_timeout"))
	d.Timeout = min(max(cmp.Or(own, d.Timeout, config.DefaultFenceTimeout), time.Second), time.Hour)
	retries := cmp.Or(take("pcmk_reboot_retries", "pcmk_off_retries"), strconv.Itoa(config.DefaultFenceRetries))
	d.Retries = min(max(parseScore(retries), 0), 10)
	interval := c.readDuration(c.findOperation(p, "monitor").element, "interval")
	d.MonitorInterval = max(cmp.Or(interval, config.DefaultFenceInterval), time.Second)

	delay := take("pcmk_delay_base", "pcmk_delay_max", "delay")
	if delay != "" {
		c.warn(p.element, fmt.Sprintf("the delay of %s is not kept: of two nodes, the one with more groups fences first", p.id),
			"see fence_delay in /usr/share/doc/haven/reference/fencing.md")
	}
	take("pcmk_host_check", "pcmk_action_limit", "pcmk_monitor_timeout", "pcmk_monitor_retries", "pcmk_status_timeout",
		"pcmk_list_timeout", "action")
	for _, name := range slices.Sorted(maps.Keys(d.Params)) {
		if strings.HasPrefix(name, "pcmk_") || name == "nodename" || name == "option" {
			take(name)
			c.dropElement(p.params.find(name), fmt.Sprintf("parameter %s of %s has no equivalent in Haven", name, p.id),
				"see [fencing.NAME] in /usr/share/doc/haven/reference/configuration.md")
		}
	}
	return true
}

// setFenceTargets finds the nodes that a device can fence, and its names for them.
func (c *converter) setFenceTargets(p *primitive, d *config.FenceDevice, hostMap, hostList, port string) {
	d.Ports = map[string]string{}
	listed := strings.FieldsFunc(hostList, func(r rune) bool { return strings.ContainsRune(" \t,;", r) })
	for _, entry := range strings.FieldsFunc(hostMap, func(r rune) bool { return strings.ContainsRune(" \t;", r) }) {
		node, name, _ := strings.Cut(strings.Replace(entry, "=", ":", 1), ":")
		d.Ports[node] = name
		if hostList == "" {
			listed = append(listed, node)
		}
	}
	d.Targets = slices.DeleteFunc(c.resourceNodes(), func(node string) bool {
		return !slices.ContainsFunc(listed, func(name string) bool { return strings.EqualFold(name, node) })
	})
	if len(listed) == 0 {
		// Pacemaker asks the device. One port, or one of several like devices, cannot be meant for all nodes.
		if slices.Contains(c.resourceNodes(), port) {
			d.Targets = []string{port}
		} else if port == "" && !slices.ContainsFunc(c.primitivesUsedAs(asFenceDevice), func(q *primitive) bool { return q != p && q.agent == p.agent }) {
			d.Targets = c.resourceNodes()
			c.warn(p.element, fmt.Sprintf("%s has no host list, so it is assumed to fence all nodes by name", p.id),
				"check that targets and ports are right")
		}
	}
	for _, node := range d.Targets {
		d.Ports[node] = cmp.Or(port, d.Ports[node])
	}
	maps.DeleteFunc(d.Ports, func(node, name string) bool { return name == "" || !slices.Contains(d.Targets, node) })
}

// convertTopology adds the devices at their levels. Without a topology Pacemaker tries one device after the other.
func (c *converter) convertTopology(devices []config.FenceDevice) {
	topology := c.cib.first("fencing-topology").peek("fencing-level")
	slices.SortStableFunc(topology, func(a, b *element) int {
		return parseScore(a.get("index")) - parseScore(b.get("index"))
	})
	for _, node := range c.resourceNodes() {
		var levels [][]string
		for _, e := range topology {
			if c.levelAppliesTo(e, node) {
				e.consume()
				levels = append(levels, strings.Split(e.get("devices"), ","))
			}
		}
		able := slices.DeleteFunc(slices.Clone(devices), func(d config.FenceDevice) bool {
			return !slices.Contains(d.Targets, node)
		})
		if levels == nil {
			for _, d := range able {
				levels = append(levels, []string{d.Name})
			}
		}

		level := 1
		for _, names := range levels {
			all := slices.DeleteFunc(slices.Clone(able), func(d config.FenceDevice) bool {
				return !slices.Contains(names, d.Name)
			})
			if len(all) < len(names) || level > 8 { // a part of a level, such as one of two power supplies, does not fence
				c.warn(c.cib.first("fencing-topology"),
					fmt.Sprintf("the level with %s does not fence %s in Haven", phrase.And(names), node),
					"check that [fencing] has another device for it")
				continue
			}
			for _, d := range all {
				c.addDevice(d, node, level)
			}
			level++
		}
	}
}

// levelAppliesTo reports whether a <fencing-level> is for a node.
func (c *converter) levelAppliesTo(e *element, node string) bool {
	if pattern := e.get("target-pattern"); pattern != "" {
		re, err := regexp.CompilePOSIX(pattern)
		return err == nil && re.MatchString(node)
	}
	if attr := e.get("target-attribute"); attr != "" {
		return c.attributes[node].get(attr) == e.get("target-value")
	}
	return e.get("target") == node
}

// addDevice lets a device fence a node. In Haven a device has one level, so a copy of it may be needed.
func (c *converter) addDevice(d config.FenceDevice, node string, level int) {
	all := &c.Cluster.Fencing
	d.Name = config.SanitizeName(d.Name)
	if slices.ContainsFunc(*all, func(o config.FenceDevice) bool { return o.Name == d.Name && o.Level != level }) {
		d.Name += "-" + strconv.Itoa(level)
	}
	port := d.Ports[node]
	i := slices.IndexFunc(*all, func(o config.FenceDevice) bool { return o.Name == d.Name })
	if i < 0 {
		d.Targets = nil
		d.Ports = map[string]string{}
		d.Level = level
		i = len(*all)
		*all = append(*all, d)
	}
	(*all)[i].Targets = append((*all)[i].Targets, node)
	if port != "" {
		(*all)[i].Ports[node] = port
	}
}

// addFallbackFencing replaces SBD by the watchdog, and adds manual fencing for nodes without a device.
func (c *converter) addFallbackFencing(wait *element) {
	k := &c.Cluster
	d := config.FenceDevice{
		Name:            config.FenceWatchdog,
		Agent:           config.FenceWatchdog,
		Targets:         c.resourceNodes(),
		Level:           9,
		Action:          config.FenceReboot,
		Timeout:         config.DefaultFenceTimeout,
		Retries:         config.DefaultFenceRetries,
		MonitorInterval: config.DefaultFenceInterval,
	}
	if c.sbd && len(k.Voters()) >= 3 {
		half, _ := parseDuration(wait.get("value")) // Pacemaker waits twice as long as the watchdog takes
		k.Watchdog = config.Watchdog{Device: config.DefaultWatchdog, Mode: config.WatchdogRequired,
			Timeout: min(max((half/2).Truncate(time.Second), 5*time.Second), time.Hour)}
		k.Fencing = append(k.Fencing, d)
		c.warn(wait, "Haven's watchdog replaces SBD and needs no disk; sbd must not run alongside it",
			"compare [watchdog] with SBD_WATCHDOG_DEV and SBD_WATCHDOG_TIMEOUT (/usr/share/doc/haven/how-to/watchdog.md)")
		return
	}

	d.Name = "operator"
	d.Agent = config.FenceManual
	d.Targets = slices.DeleteFunc(d.Targets, func(node string) bool { return len(k.Devices(node)) > 0 })
	if len(d.Targets) > 0 {
		k.Fencing = append(k.Fencing, d)
		c.warn(nil, fmt.Sprintf("fencing is enabled, but no device is left for %s: each failover from there waits for haven node confirm-fenced",
			phrase.And(d.Targets)),
			"write a [fencing.NAME] that controls the power, or add a witness and [watchdog] (/usr/share/doc/haven/how-to/fencing.md)")
	}
	if c.sbd {
		c.reportUnsupported(cmp.Or(wait, c.options.find("have-watchdog"), c.cib),
			"SBD: Haven uses no disk, and its watchdog needs a third vote",
			`add a witness to [nodes], [watchdog], and a [fencing.NAME] with agent = "watchdog" (/usr/share/doc/haven/how-to/watchdog.md)`)
	}
}

// setRequires sets what a group waits for before it fails over.
func (c *converter) setRequires(l *havenGroup, g *config.Group) {
	g.Requires = config.RequiresNothing
	for _, p := range l.members {
		requires := p.meta.get("requires")
		waivesFencing := requires == "nothing" || requires == "quorum"
		if c.fencingEnabled() && (g.HoldsData() || !waivesFencing) {
			g.Requires = config.RequiresFencing
		}
	}
}

package pacemaker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/convert/changeover"
	"haven/internal/phrase"
)

func (c *converter) fencingEnabled() bool {
	return c.options.flag(true, "stonith-enabled", "fencing-enabled")
}

// convertFencing converts the fence devices, and sets what each group requires.
func (c *converter) convertFencing() {
	action := c.options.get("stonith-action", "fencing-action")
	timeout := c.options.find("stonith-timeout", "fencing-timeout")
	watchdog := c.options.find("stonith-watchdog-timeout", "fencing-watchdog-timeout")
	c.sbd = c.options.flag(false, "have-watchdog") || strings.Trim(watchdog.get("value"), "0s") != ""

	var devices []device
	for _, p := range c.primitivesUsedAs(asFenceDevice) {
		d := device{FenceDevice: defaultDevice(p.id, p.unit()), primitive: p}
		d.Params = p.params.toMap()
		d.Action = action
		d.Timeout = c.readDuration(timeout, "value")
		p.consumeRuntimeSettings()
		switch {
		case !c.fencingEnabled():
			c.omit(p, "stonith-enabled is false", fixDevice)
		case slices.Contains(sbdAgents, d.Agent):
			c.sbd = true
			p.consumeAll()
		default:
			if err := c.convertDevice(&d); err != nil {
				c.omit(p, err.Error(), fixFor(err))
				continue
			}
			c.reportDeviceBans(d)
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

// fallbackDevice is the name of the manual fence device for the nodes that have no other.
const fallbackDevice = changeover.ManualDevice

const fixDevice = "write a [fencing.NAME] with its agent and targets (/usr/share/doc/haven/how-to/fencing.md)"

// fixFor returns the advice for a device that cannot be converted. It must not suggest an agent that verify refuses.
func fixFor(err error) string {
	if errors.Is(err, errNoPowerControl) {
		return "use a power fencing device; or, for a shared disk, a watchdog and reservation::DISK (/usr/share/doc/haven/how-to/shared-disk.md)"
	}
	return fixDevice
}

func defaultDevice(name, agent string) config.FenceDevice {
	return config.FenceDevice{
		Name:            name,
		Agent:           agent,
		Action:          config.FenceReboot,
		Timeout:         config.DefaultFenceTimeout,
		Retries:         config.DefaultFenceRetries,
		MonitorInterval: config.DefaultFenceInterval,
	}
}

// reportDeviceBans warns if Haven may use a device from a node where Pacemaker did not. No node fences itself.
func (c *converter) reportDeviceBans(d device) {
	for _, node := range c.resourceNodes() {
		if d.primitive.isBannedFrom(node) && !slices.Equal(d.Targets, []string{node}) {
			c.warn(d.primitive.element, fmt.Sprintf("Pacemaker does not use %s from %s; in Haven any node may fence another", d.Name, node),
				"check that this node can reach the device")
		}
	}
}

// fencingLevels returns the devices of each level that the topology has for a node, in the order in which they are tried.
func (c *converter) fencingLevels(node string) (levels [][]string) {
	topology := c.cib.first("fencing-topology").peek("fencing-level")
	slices.SortStableFunc(topology, func(a, b *element) int {
		return a.score("index", 0) - b.score("index", 0)
	})
	for _, e := range topology {
		if c.levelAppliesTo(e, node) {
			e.consume()
			levels = append(levels, strings.Fields(strings.ReplaceAll(e.get("devices"), ",", " ")))
		}
	}
	return levels
}

// convertTopology adds the devices at their levels. Without a topology Pacemaker tries one device after the other.
func (c *converter) convertTopology(devices []device) {
	for _, node := range c.resourceNodes() {
		able := slices.DeleteFunc(slices.Clone(devices), func(d device) bool { return !slices.Contains(d.Targets, node) })
		levels := c.fencingLevels(node)
		if levels == nil {
			for _, d := range able {
				levels = append(levels, []string{d.Name})
			}
		}

		level := 1
		for _, names := range levels {
			all := slices.DeleteFunc(slices.Clone(able), func(d device) bool { return !slices.Contains(names, d.Name) })
			if len(all) < len(names) || level >= config.MaxFenceLevel { // a part of a level, such as one of two power supplies, does not fence
				c.warn(c.cib.first("fencing-topology"),
					fmt.Sprintf("the fencing level with %s cannot be converted for %s, so it is left out", phrase.And(names), node),
					"check that [fencing] has another device for that node")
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
	return strings.EqualFold(e.get("target"), node)
}

// addDevice lets a device fence a node. In Haven a device has one level and fixed parameters, so a copy of the device
// may be needed.
func (c *converter) addDevice(d device, node string, level int) {
	all := &c.Cluster.Fencing
	port := d.Ports[node]
	if d.argument != "" {
		d.Name += "-" + node
		d.Params = maps.Clone(d.Params)
		d.Params[d.argument] = cmp.Or(port, node)
	}
	d.Name = config.SanitizeName(d.Name)
	if slices.ContainsFunc(*all, func(o config.FenceDevice) bool { return o.Name == d.Name && o.Level != level }) {
		d.Name += "-" + strconv.Itoa(level)
	}
	i := slices.IndexFunc(*all, func(o config.FenceDevice) bool { return o.Name == d.Name })
	if i < 0 {
		d.Targets = nil
		d.Ports = map[string]string{}
		d.Level = level
		i = len(*all)
		*all = append(*all, d.FenceDevice)
	}
	(*all)[i].Targets = append((*all)[i].Targets, node)
	if port != "" && !d.ignoresPort() {
		(*all)[i].Ports[node] = port
	}
}

// addFallbackFencing replaces SBD by the watchdog, and adds manual fencing for nodes without a device.
func (c *converter) addFallbackFencing(wait *element) {
	k := &c.Cluster
	d := defaultDevice(config.FenceWatchdog, config.FenceWatchdog)
	d.Targets = c.resourceNodes()
	d.Level = config.MaxFenceLevel
	if c.sbd && len(k.Voters()) >= 3 {
		// Pacemaker waits twice as long as the watchdog takes. A negative time lets it ask sbd.
		var half time.Duration
		if !strings.HasPrefix(wait.get("value"), "-") {
			half = c.readDuration(wait, "value")
		}
		k.Watchdog = config.Watchdog{Device: config.DefaultWatchdog, Mode: config.WatchdogRequired,
			Timeout: min(max((half/2).Truncate(time.Second), config.RecommendedWatchdogTimeout(k.Deadtime, true)), time.Hour)}
		k.Fencing = append(k.Fencing, d)
		c.warn(wait, "Haven's watchdog replaces SBD and needs no disk; sbd must not run alongside it",
			"compare [watchdog] with SBD_WATCHDOG_DEV and SBD_WATCHDOG_TIMEOUT (/usr/share/doc/haven/how-to/watchdog.md)")
		return
	}

	d.Name = fallbackDevice
	d.Agent = config.FenceManual
	d.Targets = slices.DeleteFunc(d.Targets, func(node string) bool { return len(k.Devices(node)) > 0 })
	if len(d.Targets) > 0 && len(k.Groups) > 0 {
		k.Fencing = append(k.Fencing, d)
		c.warn(nil, fmt.Sprintf("fencing is enabled, but no device is left for %s: a failover from such a node waits until you run haven node confirm-fenced",
			phrase.And(d.Targets)),
			"write a [fencing.NAME] that controls the power, or add a witness and [watchdog] (/usr/share/doc/haven/how-to/fencing.md)")
	}
	if c.sbd {
		c.reportUnsupported(cmp.Or(wait, c.options.find("have-watchdog"), c.cib),
			"SBD: Haven uses no SBD disk, and can fence by watchdog only in a cluster with a third vote",
			`add a witness to [nodes], [watchdog], and a [fencing.NAME] with agent = "watchdog" (/usr/share/doc/haven/how-to/watchdog.md)`)
	}
}

// setRequires sets what a group waits for before it fails over.
func (c *converter) setRequires(l *havenGroup, g *config.Group) {
	g.Requires = config.RequiresNothing
	for _, p := range l.members {
		requires := p.meta.find("requires").choice("value", "nothing", "quorum", "fencing", "unfencing")
		waivesFencing := requires == "nothing" || requires == "quorum"
		if c.fencingEnabled() && (g.HoldsData() || !waivesFencing) {
			g.Requires = config.RequiresFencing
		}
	}
}

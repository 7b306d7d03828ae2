package pacemaker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
)

// device returns the fence device of that name, or nil.
func (d *draft) device(name string) *config.FenceDevice {
	for i := range d.cluster.Fencing {
		if d.cluster.Fencing[i].Name == name {
			return &d.cluster.Fencing[i]
		}
	}
	return nil
}

// defineDevice adds or replaces a fence device. As in Pacemaker without a topology, a new one is tried after the others.
func defineDevice(d *draft, p *primitive, o options) error {
	if slices.Contains(sbdAgents, p.unit()) {
		return refusal("a watchdog takes the place of SBD", "see %swatchdog.md", howTo)
	}
	made := device{FenceDevice: defaultDevice(p.id, p.unit()), primitive: p}
	made.Level = 1
	old := d.device(p.id)
	if old != nil {
		made.FenceDevice = *old
		made.Agent = p.unit()
	}
	made.Params = p.params.toMap()
	c := d.converter()
	if err := c.convertDevice(&made); err != nil {
		return refusal(p.id+": "+err.Error(), "%s", fixFor(err))
	}
	if made.argument != "" || o.settings["target-role"] == "Stopped" {
		return refusal(p.id+": a fence device has no pcmk_host_argument, and cannot be disabled", fixDevice)
	}
	for _, difference := range slices.Concat(c.Warnings, c.unsupported) {
		d.note("%s; %s", difference.Headline, difference.Fix)
	}
	maps.DeleteFunc(made.Ports, func(_, port string) bool { return port == "" })
	if err := setDuration(&made.MonitorInterval, cmp.Or(o.settings["monitor interval"], made.MonitorInterval.String())); err != nil {
		return err
	}

	if old != nil {
		*old = made.FenceDevice
	} else {
		made.Level = nextLevel(&d.cluster, made.Targets)
		d.cluster.Fencing = append(d.cluster.Fencing, made.FenceDevice)
	}
	updateFallback(d)
	return nil
}

// nextLevel returns the level after those of the nodes' devices. The last level is for fallbacks, and stays the last.
func nextLevel(c *config.Cluster, nodes []string) int {
	level := 1
	for _, node := range nodes {
		for _, other := range c.Devices(node) {
			if other.Level < config.MaxFenceLevel {
				level = max(level, other.Level+1)
			}
		}
	}
	return level
}

// updateFallback gives manual fencing to the nodes that have no device yet. Tutorials add one device at a time, and
// Haven refuses a configuration in which only some nodes can be fenced.
func updateFallback(d *draft) {
	c := &d.cluster
	if old := d.device(fallbackDevice); old != nil && (old.Agent != config.FenceManual || old.Level != config.MaxFenceLevel) {
		return // the operator's own
	}
	c.Fencing = slices.DeleteFunc(c.Fencing, func(f config.FenceDevice) bool { return f.Name == fallbackDevice })
	manual := defaultDevice(fallbackDevice, config.FenceManual)
	manual.Level = config.MaxFenceLevel
	manual.Targets = c.Unfenceable(d.converter().resourceNodes())
	if len(c.Fencing) > 0 && len(manual.Targets) > 0 {
		c.Fencing = append(c.Fencing, manual)
		d.note("there is no fence device for %s yet: until you add one, fencing waits for haven node confirm-fenced", phrase.And(manual.Targets))
	}
}

// updateDevice defines a device again, with its present parameters and those of the options.
func updateDevice(d *draft, old config.FenceDevice, o options) error {
	params := map[string]string{}
	maps.Copy(params, old.Params)
	if o.params["pcmk_host_map"] == "" {
		params["pcmk_host_list"] = cmp.Or(o.params["pcmk_host_list"], strings.Join(old.Targets, " "))
	}
	for node, port := range old.Ports {
		if slices.Contains(splitHosts(params["pcmk_host_list"]), strings.ToLower(node)) {
			params["pcmk_host_map"] += node + ":" + hostMapSpecial.ReplaceAllString(port, `\$0`) + ";"
		}
	}
	maps.Copy(params, o.params)
	return defineDevice(d, typedPrimitive(old.Name, "stonith:"+old.Agent, params), o)
}

// updateDevices sets the action or the timeout of each device that has an agent.
func updateDevices(d *draft, param, value string) error {
	_, isDuration := parseDuration(value)
	if !isDuration && fenceActions[value] == "" {
		return fmt.Errorf("%q is neither a duration, nor reboot or off", value)
	}
	d.note("this applies only to the fence devices that exist now; when you create another one, give it %s=%s", param, value)
	for _, old := range slices.Clone(d.cluster.Fencing) {
		if !strings.HasPrefix(old.Agent, "fence_") {
			continue
		}
		if err := updateDevice(d, old, options{params: map[string]string{param: value}}); err != nil {
			return err
		}
	}
	return nil
}

func deleteDevice(d *draft, name string) {
	d.cluster.Fencing = slices.DeleteFunc(d.cluster.Fencing, func(f config.FenceDevice) bool { return f.Name == name })
	updateFallback(d)
	if len(d.cluster.Fencing) == 0 {
		d.note("%s was the last fence device: no node is fenced any more", name)
	}
}

func setFencingLevel(d *draft, operands []string) error {
	level, isNumber := readScore(operands[0])
	if !isNumber {
		return fmt.Errorf("the level %q is not a number", operands[0])
	}
	node := operands[1]
	for name := range strings.SplitSeq(strings.Join(operands[2:], ","), ",") {
		device := d.device(name)
		if device == nil || !slices.Contains(device.Targets, node) {
			return fmt.Errorf("%s has no fence device %s", node, name)
		}
		if len(device.Targets) > 1 {
			d.note("a fence device has one level for all its targets, so %s gets this level for %s", name, phrase.And(device.Targets))
		}
		device.Level = level
	}
	return nil
}

// checkFencingEnabled handles stonith-enabled. Haven has no such switch, so that fencing is never configured but off.
func checkFencingEnabled(d *draft, value string) error {
	if _, ok := readBool(value); !ok && value != "" {
		return fmt.Errorf("%q is neither true nor false", value)
	}
	var devices []string
	for _, device := range d.cluster.Fencing {
		devices = append(devices, device.Name)
	}
	switch {
	case len(devices) == 0:
		d.note("fencing is off until there is a fence device: haven stonith create NAME AGENT")
	case isOff(value):
		return refusal("fencing is on as long as there is a fence device", "haven stonith delete %s", phrase.Shell(without(devices, fallbackDevice)...))
	}
	return nil
}

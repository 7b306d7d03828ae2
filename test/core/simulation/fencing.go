package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/protocol"
	"haven/config"
)

// fenceDevice is the actual state of a fence device.
type fenceDevice struct {
	name    string
	power   string        // the node whose power supply the device shares
	latency time.Duration // of a call; with noise up to twice that
	modes   map[string]deviceMode
}

// deviceMode is how a device responds to a calling node.
type deviceMode struct {
	kind string // ok, fails, times-out, late, dead, lies, refused or unkillable
	late time.Duration
}

func (d *fenceDevice) mode(by *node) deviceMode {
	for _, name := range []string{by.name, ""} {
		if m, ok := d.modes[name]; ok {
			return m
		}
	}
	return deviceMode{kind: "ok"}
}

// unpowered reports whether the device itself has no power.
func (d *fenceDevice) unpowered(w *World) bool {
	n := w.byName[d.power]
	return n != nil && n.supplyCut
}

// fenceOp is a Fence in progress. Its agents run on the fencing node, but a
// device completes a command even if that node dies.
type fenceOp struct {
	w           *World
	by          *node
	boot        int
	generation  uint64
	effect      protocol.Fence
	target      *node
	levels      [][]config.FenceDevice
	level       int
	deviceIndex int // of the device within the level
	tries       int
	acted       int  // devices of this level that have cut their supply
	cancelled   bool // its agents are killed; a device still completes a command that it has accepted
	unkillable  bool // it cannot be cancelled
	reasons     []string
}

// fence executes a Fence effect.
func (n *node) fence(e protocol.Fence) {
	w := n.w
	op := &fenceOp{
		w:          w,
		by:         n,
		boot:       n.boots,
		generation: n.daemon.generation,
		effect:     e,
		target:     w.byName[e.Target],
	}
	w.tracef("%s fences %s", n.name, e.Target)
	w.rules.checkFence(op)
	if w.violation != nil {
		return
	}
	for _, d := range e.Devices {
		if l := len(op.levels) - 1; l >= 0 && op.levels[l][0].Level == d.Level {
			op.levels[l] = append(op.levels[l], d)
		} else {
			op.levels = append(op.levels, []config.FenceDevice{d})
		}
	}
	w.fences.pending = append(w.fences.pending, op)
	op.later(w.between(200*time.Microsecond, 5*time.Millisecond), func() {
		if n.clocks().Reached(e.Before) {
			op.answer(false, "the right to begin had ended")
			return
		}
		op.call()
	})
}

// cancelFence cancels the Fence with that ID, if there is one.
func (n *node) cancelFence(id uint64) {
	for _, op := range n.w.fences.pending {
		if op.by == n && n.runsDaemon(op.generation) && op.effect.ID == id && !op.cancelled && !op.unkillable {
			op.cancelled = true
			n.w.after(time.Millisecond, func() { op.answer(false, "cancelled") })
		}
	}
}

// later calls fn after d, unless the Fence is cancelled or the fencing node has lost power.
// It waits while that node is suspended.
func (f *fenceOp) later(d time.Duration, fn func()) {
	f.w.push(d, event{kind: evNodeFunc, node: f.by, fn: func() {
		if f.by.powered && f.by.boots == f.boot && !f.cancelled {
			fn()
		}
	}})
}

// call asks the next device.
func (f *fenceOp) call() {
	w := f.w
	if !f.by.runsDaemon(f.generation) {
		return // the daemon that would call the next one is gone
	}
	def := f.levels[f.level][f.deviceIndex]
	d := w.fences.device(def.Name)
	if def.Agent == config.FenceManual {
		f.later(time.Millisecond, func() { f.onFailure(def.Name + " waits for the operator") })
		return
	}
	if def.Agent == config.FenceWatchdog {
		f.later(time.Millisecond, func() { f.onFailure(def.Name + " is decided by the cluster") })
		return
	}
	m := d.mode(f.by)
	f.unkillable = m.kind == "unkillable"
	took := w.between(d.latency, 2*d.latency)
	if d.unpowered(w) {
		m.kind = "dead"
	}
	if took > def.Timeout {
		took = def.Timeout
		m.kind = "times-out"
	}
	switch m.kind {
	case "dead":
		f.later(def.Timeout, func() { f.onFailure(def.Name + " does not answer") })
	case "fails", "refused":
		f.later(took, func() { f.onFailure(def.Name + " refuses") })
	case "times-out":
		if w.opts.Noise && w.random.IntN(2) == 0 {
			turn := w.fences.generation
			w.after(w.between(0, 2*def.Timeout), func() {
				if turn == w.fences.generation { // otherwise the device has been repaired meanwhile
					f.cutSupply(def, false)
				}
			})
		}
		f.later(def.Timeout, func() { f.onFailure(def.Name + " timed out") })
	case "late":
		turn := w.fences.generation
		alone := len(f.levels[f.level]) == 1
		w.after(took+m.late, func() {
			switch {
			case turn != w.fences.generation: // the device has been repaired meanwhile
			case alone: // long after the attempt, perhaps in a later boot of the target
				w.switchOff(f, def, false)
			default:
				f.cutSupply(def, false)
			}
		})
		f.later(took, func() { f.onFailure(def.Name + " reports an error") })
	case "lies":
		f.target.falselyOffAt = w.now
		f.later(took, func() { f.onSuccess(true) })
	default:
		f.later(took/2, func() {
			// From here on the device does it by itself.
			w.after(took/4, func() { f.cutSupply(def, true) })
			f.later(took-took/2, func() {
				if f.acted == f.deviceIndex+1 && (f.deviceIndex+1 < len(f.levels[f.level]) || !f.target.powered) {
					f.onSuccess(false)
				} else {
					f.onFailure(def.Name + " still shows it on")
				}
			})
		})
	}
}

// cutSupply cuts one supply; with the last one of its level the target is off.
func (f *fenceOp) cutSupply(def config.FenceDevice, regular bool) {
	isDevice := func(d config.FenceDevice) bool { return d.Name == def.Name }
	if f.level >= len(f.levels) || !slices.ContainsFunc(f.levels[f.level], isDevice) {
		return // another level has been tried since
	}
	f.acted++
	if f.acted < len(f.levels[f.level]) {
		return
	}
	f.w.switchOff(f, def, regular)
}

// switchOff switches the target off, even if it has rebooted since the request.
func (w *World) switchOff(op *fenceOp, def config.FenceDevice, regular bool) {
	n := op.target
	n.powerGeneration++ // cancels a pending boot
	if n.powered {
		w.tracef("%s is switched off by %s", n.name, def.Name)
		w.rules.recordDisturbance()
		_ = n.powerOff()
		if !regular && def.Action != "off" {
			// No agent is waiting: the device power-cycles the node by itself.
			n.bootLater(w.between(3*time.Second, 20*time.Second))
		}
	}
}

func (f *fenceOp) onFailure(reason string) {
	def := f.levels[f.level][f.deviceIndex]
	f.tries++
	if f.tries <= def.Retries && def.Agent != config.FenceManual && def.Agent != config.FenceWatchdog {
		f.call()
		return
	}
	f.reasons = append(f.reasons, reason)
	f.tries = 0
	f.deviceIndex = 0
	f.acted = 0
	f.level++
	if f.level < len(f.levels) {
		f.call()
		return
	}
	f.answer(false, strings.Join(f.reasons, ", "))
}

// onSuccess continues with the next device of the level, or powers the target
// on.
func (f *fenceOp) onSuccess(lie bool) {
	level := f.levels[f.level]
	if lie {
		f.acted++
	}
	f.deviceIndex++
	f.tries = 0
	if f.deviceIndex < len(level) {
		f.call()
		return
	}
	def := level[0]
	if !lie && def.Action != "off" && !f.target.supplyCut {
		f.target.bootLater(f.w.between(3*time.Second, 20*time.Second))
	}
	f.later(f.w.between(time.Millisecond, f.w.fences.device(def.Name).latency/2), func() { f.answer(true, def.Name) })
}

func (f *fenceOp) answer(off bool, reason string) {
	w := f.w
	w.fences.pending = slices.DeleteFunc(w.fences.pending, func(o *fenceOp) bool { return o == f })
	if !f.by.runsDaemon(f.generation) {
		return
	}
	if off {
		w.tracef("%s has fenced %s", f.by.name, f.target.name)
	} else {
		w.tracef("%s could not fence %s: %s", f.by.name, f.target.name, reason)
	}
	f.by.deliver(protocol.FenceResult{ID: f.effect.ID, Off: off, Reason: reason, Output: outputWith(reason)})
}

// bootLater switches the machine on again, unless something else is done to
// its power meanwhile.
func (n *node) bootLater(after time.Duration) {
	n.powerGeneration++
	generation := n.powerGeneration
	n.w.after(after, func() {
		if n.powerGeneration == generation && !n.powered && n.w.violation == nil {
			n.w.rules.recordDisturbance()
			_ = n.powerOn()
		}
	})
}

// fences holds all devices and the fencing in progress.
type fences struct {
	devices    []*fenceDevice
	pending    []*fenceOp
	generation int // incremented when the operator repairs all devices
}

func (f *fences) device(name string) *fenceDevice {
	for _, d := range f.devices {
		if d.name == name {
			return d
		}
	}
	d := &fenceDevice{name: name, latency: time.Second, modes: map[string]deviceMode{}}
	f.devices = append(f.devices, d)
	return d
}

// repair ends the faults of all devices and cancels their late actions.
func (f *fences) repair() {
	f.generation++
	for _, d := range f.devices {
		clear(d.modes)
	}
}

// checkDevices has a daemon check its devices from time to time.
func (n *node) checkDevices() {
	generation := n.daemon.generation
	for _, def := range n.file.Fencing {
		noAgent := def.Agent == config.FenceManual || def.Agent == config.FenceWatchdog
		onlyFencesSelf := len(def.Targets) == 1 && def.Targets[0] == n.name
		if noAgent || def.MonitorInterval <= 0 || onlyFencesSelf {
			continue
		}
		d := n.w.fences.device(def.Name)
		var check func()
		again := func(after time.Duration) { n.w.push(after, event{kind: evNodeFunc, node: n, fn: check}) }
		check = func() {
			if !n.runsDaemon(generation) {
				return
			}
			m := d.mode(n)
			took := n.w.between(d.latency/2, d.latency)
			h := protocol.FenceHealth{Device: def.Name, OK: true, Took: took}
			if d.unpowered(n.w) || m.kind == "dead" || m.kind == "fails" || m.kind == "times-out" || m.kind == "refused" {
				h.OK = false
				h.Refused = m.kind == "refused"
				h.Reason = "it does not answer"
				h.Output = canary
			}
			for _, h.Target = range def.Targets {
				if h.Target != n.name {
					n.deliver(h)
				}
			}
			again(def.MonitorInterval + took)
		}
		again(n.w.between(500*time.Millisecond, 5*time.Second))
	}
}

// fence is the command that adds a device to the operator's file.
func (c *command) fence() error {
	w := c.w
	if len(w.nodes) == 0 {
		return fmt.Errorf("the cluster command must come first")
	}
	name := c.next()
	def := config.FenceDevice{
		Name:            name,
		Agent:           "fence_simulated",
		Level:           1,
		Action:          "reboot",
		Timeout:         10 * time.Second,
		MonitorInterval: time.Minute,
	}
	d := w.fences.device(name)
	err := c.options(func(key, value string) (err error) {
		switch key {
		case "targets":
			def.Targets = strings.Split(value, ",")
		case "agent":
			def.Agent = value
		case "level":
			_, err = fmt.Sscan(value, &def.Level)
		case "action":
			def.Action = value
		case "timeout":
			def.Timeout, err = time.ParseDuration(value)
		case "retries":
			_, err = fmt.Sscan(value, &def.Retries)
		case "monitor":
			def.MonitorInterval, err = time.ParseDuration(value)
		case "latency":
			d.latency, err = time.ParseDuration(value)
		case "power":
			d.power = value
		default:
			err = fmt.Errorf("unknown option")
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, target := range def.Targets {
		if _, err := w.find(target); err != nil {
			return err
		}
	}
	if len(def.Targets) == 0 {
		return fmt.Errorf("a fence device needs targets")
	}
	w.file.Fencing = append(slices.Clone(w.file.Fencing), def)
	if w.started() {
		w.onPolicyChanged()
		return nil
	}
	w.applyDefaults()
	w.distributeFile()
	return nil
}

// applyDefaults fills in the dependent defaults, as package config does.
func (w *World) applyDefaults() {
	f := &w.file
	w.applyTwoNodeDefault()
	if !w.explicit["fence_delay"] && len(f.Fencing) > 0 {
		f.FenceDelay = f.Deadtime + 10*time.Second
	}
}

// applyTwoNodeDefault fills in two_node, whose default depends on the voters and the fence devices.
func (w *World) applyTwoNodeDefault() {
	if !w.explicit["two_node"] {
		w.file.TwoNode = config.DefaultTwoNode(&w.file)
	}
}

// device is the command that sets how a device behaves from now on, towards all
// or some nodes.
func (c *command) device() error {
	w := c.w
	name := c.next()
	i := slices.IndexFunc(w.fences.devices, func(d *fenceDevice) bool { return d.name == name })
	if i < 0 {
		return fmt.Errorf("there is no device %q", name)
	}
	m := deviceMode{kind: c.next()}
	if late, ok := strings.CutPrefix(m.kind, "late="); ok {
		d, err := time.ParseDuration(late)
		if err != nil {
			return err
		}
		m = deviceMode{"late", d}
	}
	if !slices.Contains([]string{"ok", "fails", "times-out", "late", "dead", "lies", "refused", "unkillable"}, m.kind) {
		return fmt.Errorf("a device is ok, fails, times-out, late=D, dead, lies, refused or unkillable; not %q", m.kind)
	}
	if len(c.words) == 0 {
		clear(w.fences.devices[i].modes)
		w.fences.devices[i].modes[""] = m
		return nil
	}
	nodes, err := c.nodes()
	for _, n := range nodes {
		w.fences.devices[i].modes[n.name] = m
	}
	return err
}

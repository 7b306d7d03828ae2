package fencing

import (
	"context"
	"errors"
	"hash/fnv"
	"reflect"
	"slices"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// monitor is the health check state of one device.
type monitor struct {
	device    config.FenceDevice
	stop      context.CancelFunc
	interrupt context.CancelFunc // cancels the check in progress; nil between checks
	ended     chan struct{}      // closed at the end of that check

	// Only watch uses these.
	metadata *agentMetadata  // at the newest check; may be nil
	mistakes []mistake       // at the newest check
	working  map[string]bool // by target: the newest check has succeeded
	awaited  map[string]bool // by target: the newest check could not be judged, because the target was not online
}

// Configure sets the fence devices. Each device that has a fence agent and can fence another node is checked soon, and
// then at its interval. Unchanged devices keep their schedule.
func (f *Fencer) Configure(c config.Cluster) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}
	f.devices = slices.Clone(c.Fencing)
	wanted := map[string]config.FenceDevice{}
	for _, d := range c.Fencing {
		if hasAgent(d) && !f.targetsOnlySelf(d) {
			d.Line = 0
			wanted[d.Name] = d
		}
	}
	for name, m := range f.monitors {
		if d, ok := wanted[name]; !ok || !reflect.DeepEqual(d, m.device) {
			m.stop()
			delete(f.monitors, name)
		}
	}
	for name, d := range wanted {
		if f.monitors[name] == nil {
			ctx, stop := context.WithCancel(f.ctx)
			m := &monitor{device: d, stop: stop, working: map[string]bool{}, awaited: map[string]bool{}}
			f.monitors[name] = m
			f.work.Go(func() { f.watch(ctx, m) })
		}
	}
}

// watch checks a device until the context ends.
func (f *Fencer) watch(ctx context.Context, m *monitor) {
	interval := m.device.MonitorInterval
	if interval <= 0 {
		interval = time.Minute
	}
	// Jitter keeps nodes that start together from querying a device at the same time.
	h := fnv.New32a()
	h.Write([]byte(f.options.Node + "\x00" + m.device.Name))
	next := time.NewTimer(time.Duration(h.Sum32()%1000) * min(f.options.FirstCheck, interval) / 1000)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		case <-time.After(f.options.FirstCheck):
			if !f.isOutdated(ctx, m) {
				continue
			}
		}
		next.Reset(interval)
		if !f.check(ctx, m) {
			next.Reset(min(f.options.FirstCheck, interval))
		}
	}
}

// isOutdated reports whether a device should be checked before its interval ends: a target has come online, or another
// device has begun or ceased to conflict with this one.
func (f *Fencer) isOutdated(ctx context.Context, m *monitor) bool {
	for target, awaited := range m.awaited {
		if awaited && f.options.IsOnline(ctx, target) {
			return true
		}
	}
	return len(m.working) > 0 && !reflect.DeepEqual(m.mistakes, f.mistakesOf(m.device, m.metadata))
}

// check tests a device for each target other than this node, and delivers the results. It returns false if fencing
// needs the device, ctx has ended, or the fence agent cannot start for lack of system resources.
func (f *Fencer) check(ctx context.Context, m *monitor) bool {
	d := m.device
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	f.mu.Lock()
	if f.inUse[d.Name] > 0 {
		f.mu.Unlock()
		return false
	}
	ended := make(chan struct{})
	m.interrupt = interrupt
	m.ended = ended
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		m.interrupt = nil
		close(ended)
	}()

	m.metadata, _ = f.programs.metadata(ctx, d.Agent) // the call reports an agent that cannot run
	m.mistakes = f.mistakesOf(d, m.metadata)
	for _, target := range d.Targets {
		if target == f.options.Node {
			continue
		}
		health, err := f.checkTarget(ctx, m, target)
		if ctx.Err() != nil || process.IsShortage(err) {
			return false
		}
		if err != nil {
			failure := diag.Of(err).Or("its fence agent failed")
			health.Reason = failure.Cause
			health.Output = failure.Output
		}
		m.working[target] = health.OK
		f.options.Log.Debug("fence device checked", "device", d.Name, "target", target, "ok", health.OK, "reason", health.Reason, "took", health.Took)
		f.options.Deliver(health)
	}
	return true
}

// checkTarget tests whether a device knows a target. The error is that of the agent.
func (f *Fencer) checkTarget(ctx context.Context, m *monitor, target string) (protocol.FenceHealth, error) {
	d := m.device
	health := protocol.FenceHealth{Device: d.Name, Target: target}
	m.awaited[target] = false
	if found := unusableFor(m.mistakes, target); found != nil {
		health.Refused = true
		return withMistake(health, found), nil
	}

	power, err := f.readPower(ctx, d, target)
	health.Took = power.took
	if err == nil {
		err = f.compareWithTarget(ctx, m, target, power)
	}
	if err != nil && f.isInTransition(ctx, m, target, err) {
		m.awaited[target] = true
		err = nil
	}
	if f.distrust.has(d, target) {
		health.Refused = true
		return withMistake(health, wrongMachine(d, m.metadata, target)), nil
	}
	if err != nil {
		return health, err
	}
	health.OK = true
	if i := slices.IndexFunc(m.mistakes, func(found mistake) bool { return len(found.unusable) == 0 }); i >= 0 {
		health = withMistake(health, &m.mistakes[i])
	}
	return health, nil
}

func withMistake(health protocol.FenceHealth, found *mistake) protocol.FenceHealth {
	health.Reason = found.what
	health.Fix = found.fix
	return health
}

// powerReading is a device's answer about a target.
type powerReading struct {
	off  bool          // at least one of the target's plugs is off
	took time.Duration // the duration of the last call
}

// readPower asks a device for the power state of a target, with up to Retries retries.
func (f *Fencer) readPower(ctx context.Context, d config.FenceDevice, target string) (powerReading, error) {
	for retry := 0; ; retry++ {
		began := time.Now()
		answers, err := f.programs.callEachPlug(ctx, d, "status", target)
		power := powerReading{off: slices.ContainsFunc(answers, plugAnswer.isOff), took: time.Since(began)}
		if err != nil {
			err = diag.Errorf("status of %s: %w", diag.Own(target), err)
		} else if last := answers[len(answers)-1]; !last.isOK() && !last.isOff() {
			err = exitError("status of "+target, last.exit, last.reason)
		}
		isFinal := errors.Is(err, errTimeout) || errors.Is(err, errNotFound) || process.IsShortage(err)
		if err == nil || isFinal || retry >= d.Retries || process.Pause(ctx, f.options.RetryInterval) != nil {
			return power, err
		}
	}
}

// compareWithTarget begins or ends the distrust of a device, if the target is online.
//
// A single reading proves nothing: the target may have died just before it, or booted just after it. So the device is
// asked again, between two answers of the target.
func (f *Fencer) compareWithTarget(ctx context.Context, m *monitor, target string, first powerReading) error {
	d := m.device
	if first.off == f.distrust.has(d, target) {
		return nil // the reading agrees with what is known
	}
	m.awaited[target] = true
	if !f.options.IsOnline(ctx, target) {
		return nil
	}
	second, err := f.readPower(ctx, d, target)
	if err != nil {
		m.awaited[target] = false
		return err
	}
	if !f.options.IsOnline(ctx, target) {
		return nil
	}
	m.awaited[target] = false
	if second.off == first.off {
		f.distrust.set(d, target, first.off)
	}
	return nil
}

// isInTransition reports whether a failure of the action status is explained by a target that is starting or stopping.
// The agents for clouds know no power state during that time. The device must have known the target, and still answer.
func (f *Fencer) isInTransition(ctx context.Context, m *monitor, target string, err error) bool {
	hasMonitor := m.metadata != nil && m.metadata.hasAction("monitor")
	if !m.working[target] || !hasMonitor || errors.Is(err, errTimeout) || f.options.IsOnline(ctx, target) {
		return false
	}
	exit, _, err := f.programs.call(ctx, m.device, "monitor", target)
	return err == nil && (exit == exitOK || exit == exitOff)
}

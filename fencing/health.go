package fencing

import (
	"context"
	"errors"
	"hash/fnv"
	"reflect"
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
}

// Configure sets the fence devices. Each device that has a fence agent and can fence another node is checked soon, and
// then at its interval. Unchanged devices keep their schedule.
func (f *Fencer) Configure(c config.Cluster) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}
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
			m := &monitor{device: d, stop: stop}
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
		}
		next.Reset(interval)
		if health, ok := f.check(ctx, m); ok {
			f.options.Log.Debug("fence device checked", "device", health.Device, "ok", health.OK, "reason", health.Reason, "took", health.Took)
			f.options.Deliver(health)
		} else {
			next.Reset(min(f.options.FirstCheck, interval))
		}
	}
}

// check tests a device, with up to Retries retries. It returns false if fencing needs the device, ctx has ended, or the
// fence agent cannot start for lack of system resources.
func (f *Fencer) check(ctx context.Context, m *monitor) (protocol.FenceHealth, bool) {
	d := m.device
	health := protocol.FenceHealth{Device: d.Name}
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	f.mu.Lock()
	if f.inUse[d.Name] > 0 {
		f.mu.Unlock()
		return health, false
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
	for n := 0; n <= max(d.Retries, 0); n++ {
		if n > 0 && process.Pause(ctx, f.options.RetryInterval) != nil {
			return health, false
		}
		began := time.Now()
		err := f.monitorDevice(ctx, d)
		health.Took = time.Since(began)
		if ctx.Err() != nil || process.IsShortage(err) {
			return health, false
		}
		if err == nil {
			health.OK = true
			health.Reason = ""
			health.Output = ""
			return health, true
		}
		failure := diag.Of(err).Or("its fence agent failed")
		health.Reason = failure.Cause
		health.Output = failure.Output
		if errors.Is(err, errTimeout) || errors.Is(err, errNotFound) {
			break
		}
	}
	return health, true
}

// monitorDevice calls the agent's monitor action. If the agent lacks that action, monitorDevice calls status for the
// first target other than this node.
func (f *Fencer) monitorDevice(ctx context.Context, d config.FenceDevice) error {
	action := "monitor"
	target := ""
	if m, err := f.programs.metadata(ctx, d.Agent); err == nil {
		action = m.monitorAction()
	}
	if action == "status" {
		for _, target = range d.Targets {
			if target != f.options.Node {
				break
			}
		}
	}
	exit, reason, err := f.programs.call(ctx, d, action, target)
	switch {
	case err != nil:
		return diag.Errorf("%s: %w", action, err)
	case exit == exitOK || exit == exitOff:
		return nil
	}
	return exitError(action, exit, reason)
}

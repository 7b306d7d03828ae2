package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock/sysclock"
	"haven/membership"
	"haven/membership/rpc"
)

// received appends the queued messages to events.
func (d *daemon) received(events []protocol.Event) []protocol.Event {
	for range len(d.members.Messages()) {
		events = d.unpack(<-d.members.Messages(), events)
	}
	return events
}

func (d *daemon) unpack(packet membership.Message, events []protocol.Event) []protocol.Event {
	if rpc.IsPacket(packet.Payload) {
		if d.inForce.Load() != nil { // before that the daemon is not up, and the sender retries
			d.rpc.Receive(packet.From, packet.Trusted, packet.Payload)
		}
		return events
	}
	if len(packet.Payload) < longPacket {
		return d.decode(packet, events)
	}
	select {
	case d.longPackets <- packet:
	default: // as if the network had lost it
	}
	return events
}

// longPacket is the size in bytes from which decoding would hold up the loop, by about 10 ms.
const longPacket = 400 << 10

// decodeLongPackets decodes for the loop, until ctx ends.
func (d *daemon) decodeLongPackets(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case packet := <-d.longPackets:
			for _, ev := range d.decode(packet, nil) {
				d.inbox.put(ev)
			}
		}
	}
}

// decode appends the messages of a packet to events.
func (d *daemon) decode(packet membership.Message, events []protocol.Event) []protocol.Event {
	decode := protocol.DecodePacket
	if !packet.Trusted {
		decode = protocol.DecodeWitnessPacket
	}
	messages, err := decode(packet.Payload)
	if err != nil && (packet.Trusted || !d.witnessGarbled.Swap(true)) { // a witness could fill the journal
		d.log.Warn("dropping a message that cannot be decoded", "from", packet.From, "error", fmt.Sprintf("%.500v", err))
	}
	for _, m := range messages {
		// The core believes a message's From, so a witness may speak only for itself.
		if packet.Trusted || m.From == packet.From {
			events = append(events, protocol.Received{Message: m})
		}
	}
	return events
}

// roundEvents limits the local events handled in one round. Thousands of groups produce thousands of
// events at once, and heartbeats must not wait for them all.
const roundEvents = 1000

// loop steps the core until an error occurs or the core emits Exit.
func (d *daemon) loop(ctx context.Context, signals <-chan os.Signal) error {
	alive := watchdogNotifier{notify: func() { notify(sd.SdNotifyWatchdog) }}
	alive.limit, _ = sd.SdWatchdogEnabled(false)
	timer := time.NewTimer(0)
	defer timer.Stop()
	var events []protocol.Event
	for {
		clear(events) // a message may be large
		events = events[:0]
		select {
		case <-ctx.Done():
			return nil
		case err := <-d.failed:
			return err
		case sig := <-signals:
			d.signal(sig)
		case <-timer.C:
			events = append(events, protocol.Tick{})
		case <-d.inbox.ready:
		case packet := <-d.members.Messages():
			events = d.unpack(packet, events)
		}
		events = protocol.Combine(d.inbox.take(d.received(events), roundEvents))
		var after time.Duration
		for i := 0; i < len(events); i++ {
			o := d.step(events[i])
			if o.failed || o.exit {
				d.flush(true)
			}
			if o.failed {
				return errors.New(o.reason)
			}
			if o.removed {
				return d.endRemoved(o.reason)
			}
			if o.exit {
				return d.end(o.reason)
			}
			if o.drop {
				d.members.DropQueued()
				events = append(events[:i+1], withoutMessages(events[i+1:])...)
			}
			after = o.wake
		}
		after = min(after, d.flush(false))
		if next := alive.tick(after); len(events) > 0 {
			timer.Reset(next)
		}
	}
}

// answer is a Reply that waits until the status shows the effect of its order.
type answer struct {
	protocol.Reply
	latest time.Duration // on CLOCK_BOOTTIME
}

// showTimeout is how long an answer waits for the status.
const showTimeout = 2 * time.Second

// publishPause is the least time between two statuses, for each group. It keeps their share of the loop small.
const publishPause = 25 * time.Microsecond

// flush ends a round: it sends messages, logs, publishes the status, and only then answers orders,
// because their clients read the status next. It returns when to call it again. The last one holds nothing back.
func (d *daemon) flush(last bool) (again time.Duration) {
	d.outbox.flush()
	now := sysclock.Now().Boot
	pause := time.Duration(len(d.status.Load().Groups)) * publishPause
	again = d.flushNotes(now, 4*pause, last)
	var due []answer
	d.answers = slices.DeleteFunc(d.answers, func(a answer) bool {
		if !last && now < a.latest && !d.core.Shows(a.Result.Index) {
			again = min(again, a.latest-now)
			return false
		}
		due = append(due, a)
		return true
	})
	if d.unpublished {
		wait := d.published + pause - now
		if wait < time.Millisecond || last || len(due) > 0 || d.core.Digest() != d.inForce.Load().digest {
			d.unpublished = false
			d.published = now
			d.publish()
		} else {
			again = min(again, wait)
		}
	}
	for _, a := range due {
		d.reply(a.ID, a.Result)
	}
	return again
}

// flushNotes logs the notices of the core, and returns when to call it again. This node's observations
// of its groups gather for a pause, so that they can be summarized. Any other notice ends that.
func (d *daemon) flushNotes(now, pause time.Duration, last bool) (again time.Duration) {
	if len(d.notes) == 0 {
		return time.Hour
	}
	urgent := func(n api.Notice) bool { return n.Group == "" || n.Index > 0 }
	if wait := d.noted + pause - now; wait > 4*time.Millisecond && !last && !slices.ContainsFunc(d.notes, urgent) {
		return wait
	}
	for _, n := range api.Summarize(d.notes) {
		d.note(n)
	}
	d.notes = nil
	d.noted = now
	return time.Hour
}

// outcome holds the effects of one step that the loop itself must carry out.
type outcome struct {
	wake    time.Duration
	drop    bool
	exit    bool
	failed  bool
	removed bool
	reason  string
}

// step gives one event to the core and carries out its effects.
//
//nolint:gocyclo // one case for each effect
func (d *daemon) step(ev protocol.Event) (o outcome) {
	now := sysclock.Now()
	d.stepped.Store(int64(now.Boot))
	if late := now.Boot - d.due; d.due > 0 && late >= 0 {
		d.metrics.Late(late)
		d.noteLate(late)
	}
	if _, ok := ev.(protocol.Received); ok {
		d.loopHistory.heard.CompareAndSwap(0, int64(now.Boot))
	}
	for _, e := range d.core.Step(ev, now) {
		switch e := e.(type) {
		case protocol.Send:
			d.outbox.put(e.To, e.Message)
		case protocol.Store:
			d.stores.put(e)
		case protocol.Operate:
			d.metrics.Began(e.Operation)
			d.manager.Run(e.Operation)
		case protocol.Cancel:
			d.manager.Cancel(e.ID)
		case protocol.RunHook, protocol.KeepRole:
			d.hooks.put(e)
		case protocol.Replicate:
			d.replicate(e)
		case protocol.Fence:
			d.fencer.Fence(e)
		case protocol.NodeLease:
			d.setNodeLease(e.Until)
		case protocol.SetLifetime:
			d.manager.SetLifetime(e.Group, e.Kind)
		case protocol.Arm:
			d.guard.Arm(e.Watchdog)
		case protocol.Feed:
			d.guard.Feed(e.Until)
		case protocol.Disarm:
			d.guard.Disarm()
		case protocol.Members:
			d.members.SetFormerAddresses(e.Former)
			if err := d.members.SetNodes(e.Nodes); err != nil {
				d.log.Error("cannot use the new list of nodes; keeping the previous one. Check [nodes]", "error", err)
			}
		case protocol.Timing:
			d.setTiming(e)
		case protocol.Configured:
			d.file.follow(e)
		case protocol.SampleCopies:
			d.manager.SampleCopies(e.Number)
		case protocol.Announce:
			d.manager.Announce(e.Group)
		case protocol.Reply:
			d.answers = append(d.answers, answer{e, now.Boot + showTimeout})
		case protocol.Note:
			d.notes = append(d.notes, e.Note)
		case protocol.Changed:
			d.unpublished = true
		case protocol.Wake:
			o.wake = e.After
			d.due = now.Boot + e.After
		case protocol.DropInput:
			o.drop = true
		case protocol.Exit:
			o.exit = true
			o.failed = e.Failed
			o.removed = e.Removed
			o.reason = e.Reason
		}
	}
	return o
}

func (d *daemon) fail(err error) {
	select {
	case d.failed <- err:
	default:
	}
}

// end announces an orderly shutdown to systemd and the other nodes.
func (d *daemon) end(reason string) error {
	d.log.Info("havend is stopping", "reason", reason)
	notify(sd.SdNotifyStopping)
	// The binding goodbye is in the log. This one only keeps the other member lists from suspecting this node.
	ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
	defer cancel()
	if err := d.members.Goodbye(ctx); err != nil {
		d.log.Debug("goodbye", "error", err)
	}
	return nil
}

func (d *daemon) signal(sig os.Signal) {
	switch sig {
	case syscall.SIGHUP:
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
			defer cancel()
			notify(sd.SdNotifyReloading)
			r, err := d.Reload(ctx, "SIGHUP", false)
			switch {
			case err != nil:
				d.log.Error("reload: nothing has been changed", "error", err)
			case r.Code != api.CodeOK:
				d.log.Error("reload: nothing has been changed", "reason", r.Text)
			default:
				d.log.Info("reload: " + r.Text)
			}
			notify(sd.SdNotifyReady)
		}()
	default:
		d.log.Info("asked to leave", "signal", sig.String())
		d.inbox.put(protocol.Leave{})
	}
}

func (d *daemon) note(n api.Notice) {
	d.journal.Append(n)
	d.alertNotice(n)
	level := slog.LevelInfo
	switch n.Level {
	case api.LevelWarn:
		level = slog.LevelWarn
	case api.LevelError:
		level = slog.LevelError
	}
	var attrs []any
	for _, a := range [][2]string{{"kind", string(n.Kind)}, {"group", n.Group}, {"resource", n.Resource}, {"by", n.By}} {
		if a[1] != "" {
			attrs = append(attrs, a[0], a[1])
		}
	}
	d.log.Log(context.Background(), level, n.Text, attrs...)
}

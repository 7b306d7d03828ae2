package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/control/health"
	"haven/internal/clock/sysclock"
)

// eventLoop passes events to the core and executes its effects. Only one goroutine uses it.
// Its times are on CLOCK_BOOTTIME.
type eventLoop struct {
	daemon  *daemon
	outbox  *outbox
	outages health.Outages

	answers     []answer
	notes       []api.Notice  // not logged yet
	noted       time.Duration // when notices were last logged
	journaled   uint64        // log index up to which the journal is complete
	unpublished bool          // the status has changed since publish
	published   time.Duration
	due         time.Duration // when the core wants its next step
}

// longPacket is the size in bytes from which decoding would hold up the loop, by about 10 ms.
const longPacket = 400 << 10

// roundEvents limits the local events handled in one round. Thousands of groups produce thousands of
// events at once, and heartbeats must not wait for them all.
const roundEvents = 1000

// loop steps the core until an error occurs or the core emits Exit.
func (l *eventLoop) loop(ctx context.Context, signals <-chan os.Signal) error {
	d := l.daemon
	alive := NewWatchdog()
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
			events = d.receiver.unpack(packet, events)
		}

		events = d.receiver.received(events)
		events = d.inbox.take(events, roundEvents)
		events = protocol.Combine(events)

		var after time.Duration
		for i := 0; i < len(events); i++ {
			o := l.step(events[i])
			if o.failed || o.exit {
				l.flush(true)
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
		after = min(after, l.flush(false))
		next := alive.tick(after)
		if len(events) > 0 {
			timer.Reset(next)
		}
	}
}

// answer is a Reply that waits until the status shows the effect of its order.
type answer struct {
	protocol.Reply
	latest time.Duration // on CLOCK_BOOTTIME
}

// showTimeout is how long a reply waits for the status.
const showTimeout = 2 * time.Second

// publishPause is the minimum interval between two statuses, per group. It limits their share of the loop's time.
const publishPause = 25 * time.Microsecond

// flush ends a round: it sends messages, logs, publishes the status, and only then answers orders,
// because their clients read the status next. It returns when to call it again. If last is set, it defers nothing.
func (l *eventLoop) flush(last bool) (again time.Duration) {
	d := l.daemon
	l.outbox.flush()
	now := sysclock.Now().Boot
	pause := time.Duration(len(d.view.status.Load().Groups)) * publishPause
	again = l.flushNotes(now, 4*pause, last)
	var due, waiting []answer
	for _, a := range l.answers {
		if last || now >= a.latest || d.core.Shows(a.Result.Index) {
			due = append(due, a)
			continue
		}
		waiting = append(waiting, a)
		again = min(again, a.latest-now)
	}
	l.answers = waiting

	if l.unpublished {
		wait := l.published + pause - now
		urgent := last || len(due) > 0 || d.core.Digest() != d.view.inForce.Load().digest
		if urgent || wait < time.Millisecond {
			l.unpublished = false
			l.published = now
			l.publish()
		} else {
			again = min(again, wait)
		}
	}

	for _, a := range due {
		d.orders.reply(a.ID, a.Result)
	}
	return again
}

// flushNotes logs the notices of the core, and returns when to call it again. This node's observations
// of its groups are batched for pause, so that they can be summarized. Any other notice flushes the batch.
func (l *eventLoop) flushNotes(now, pause time.Duration, last bool) (again time.Duration) {
	d := l.daemon
	if len(l.notes) == 0 {
		return time.Hour
	}
	urgent := func(n api.Notice) bool { return n.Group == "" || n.Index > 0 }
	wait := l.noted + pause - now
	if wait > 4*time.Millisecond && !last && !slices.ContainsFunc(l.notes, urgent) {
		return wait
	}
	for _, n := range api.Summarize(l.notes) {
		d.reporter.note(n)
	}
	l.notes = nil
	l.noted = now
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
func (l *eventLoop) step(ev protocol.Event) (o outcome) {
	d := l.daemon
	now := sysclock.Now()
	d.loopHistory.stepped.Store(int64(now.Boot))
	if late := now.Boot - l.due; l.due > 0 && late >= 0 {
		d.reporter.metrics.Late(late)
		d.noteLate(late)
	}
	if _, ok := ev.(protocol.Received); ok {
		d.loopHistory.heard.CompareAndSwap(0, int64(now.Boot))
	}

	for _, e := range d.core.Step(ev, now) {
		switch e := e.(type) {
		case protocol.Send:
			l.outbox.put(e.To, e.Message)
		case protocol.Store:
			d.stores.put(e)
		case protocol.Operate:
			d.reporter.metrics.Began(e.Operation)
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
			l.answers = append(l.answers, answer{e, now.Boot + showTimeout})
		case protocol.Note:
			l.notes = append(l.notes, e.Note)
		case protocol.Changed:
			l.unpublished = true
		case protocol.Wake:
			o.wake = e.After
			l.due = now.Boot + e.After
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

// fail ends the loop with a fatal error. It does not block.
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
	// The departure that counts is in the log. This message only keeps memberlist from suspecting this node.
	ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
	defer cancel()
	if err := d.members.Goodbye(ctx); err != nil {
		d.log.Debug("goodbye", "error", err)
	}
	return nil
}

func (d *daemon) signal(sig os.Signal) {
	if sig == syscall.SIGHUP {
		go d.configurator.reloadOnSignal()
		return
	}
	d.log.Info("asked to leave", "signal", sig.String())
	d.inbox.put(protocol.Leave{})
}

// publish makes the newest status available to readers. Called by the loop.
func (l *eventLoop) publish() {
	d := l.daemon
	s := d.core.Status()
	d.view.status.Store(s)
	d.configure()
	l.backfillJournal(s.Index)
	d.exits.forgetExits(s)
	d.reporter.alertStatus(s)
	if !s.Quorum || s.Version > 0 { // the first view may be older than what this node knows by itself
		d.reporter.record(l.outages.Observe(s, time.Now(), d.view.deadtime()))
	}
	d.view.announceChange()
}

// backfillJournal adds the decisions made while this node was offline to the journal. Such decisions arrive
// without notices: in a snapshot, or from a returning node with orders of its own.
func (l *eventLoop) backfillJournal(index uint64) {
	d := l.daemon
	if index == l.journaled {
		return
	}
	l.journaled = index
	if all := d.core.History(); len(all) > 0 && !d.reporter.journal.Has(all[len(all)-1]) {
		for _, n := range all {
			d.reporter.journal.Append(n)
		}
	}
}

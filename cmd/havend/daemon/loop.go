package daemon

import (
	"context"
	"errors"
	"os"
	"reflect"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/sdnotify"
	"haven/control/health"
	"haven/internal/clock/sysclock"
)

// configure gives the parts the active configuration. None of these calls waits.
func (d *daemon) configure() {
	c := d.core.Config()
	digest := d.core.Digest()
	previous := d.published.Active()
	if previous != nil && previous.Digest == digest && reflect.DeepEqual(previous.Config, c) {
		return
	}

	d.published.SetActive(c, digest)
	d.agents.Databases.Configure(&c)
	if !d.self.witness { // a witness's connectivity decides nothing, and it may lack the privilege to ping
		d.pinger.Configure(c.Ping)
	}
	if d.fencer != nil {
		d.fencer.Configure(c)
		d.reporter.alerts.Configure(&c)
		d.metricsPort.Configure(d.settings.ServeAddress(c.Metrics))
		d.pagePort.Configure(d.settings.ServeAddress(c.Page))
	}
}

// setTiming passes the current keepalive, deadtime and grace to the parts. None of these calls blocks.
func (d *daemon) setTiming(t protocol.Timing) {
	d.published.SetDeadtime(t.Deadtime)
	d.members.SetKeepalive(t.Keepalive)
	d.manager.SetGrace(t.Grace)
}

// eventLoop passes events to the core and executes its effects. Only one goroutine uses it.
// Its times are on CLOCK_BOOTTIME.
type eventLoop struct {
	daemon  *daemon
	outbox  *outbox
	alive   *sdnotify.Watchdog
	outages health.Outages

	pendingReplies  []pendingReply
	notices         []api.Notice  // not logged yet
	noticesLoggedAt time.Duration // when notices were last logged
	journaled       uint64        // log index up to which the journal is complete
	unpublished     bool          // the status has changed since publish
	publishedAt     time.Duration
	nextStep        time.Duration // when the core wants its next step
}

// maxEventsPerRound limits the local events handled in one round. Thousands of groups produce thousands of
// events at once, and heartbeats must not wait for them all.
const maxEventsPerRound = 1000

// run steps the core until an error occurs or the core emits Exit.
func (l *eventLoop) run(ctx context.Context, signals <-chan os.Signal) error {
	d := l.daemon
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
			d.handleSignal(sig)
		case <-timer.C:
			events = append(events, protocol.Tick{})
		case <-d.inbox.ready:
		case packet := <-d.members.Messages():
			events = d.receiver.unpack(packet, events)
		}

		events = d.receiver.drain(events)
		events = d.inbox.take(events, maxEventsPerRound)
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
				return d.shutDownRemoved(o.reason)
			}
			if o.exit {
				return d.shutDown(o.reason)
			}
			if o.drop {
				d.members.DropQueued()
				events = append(events[:i+1], withoutMessages(events[i+1:])...)
			}
			after = o.wake
		}
		after = min(after, l.flush(false))
		next := l.alive.Tick(after)
		if len(events) > 0 {
			timer.Reset(next)
		}
	}
}

// pendingReply is a Reply that waits until the status shows the effect of its request.
type pendingReply struct {
	protocol.Reply
	deadline time.Duration // on CLOCK_BOOTTIME
}

// statusTimeout is how long a reply waits for the status.
const statusTimeout = 2 * time.Second

// publishIntervalPerGroup is the minimum interval between two statuses, per group. It limits the share of the loop's
// time that is spent on publishing.
const publishIntervalPerGroup = 25 * time.Microsecond

// flush ends a round: it sends messages, logs, publishes the status, and only then answers requests,
// because their clients read the status next. It returns when to call it again. If last is set, it defers nothing.
func (l *eventLoop) flush(last bool) (again time.Duration) {
	d := l.daemon
	l.outbox.flush()
	now := sysclock.Now().Boot
	pause := time.Duration(len(d.published.Status().Groups)) * publishIntervalPerGroup
	again = l.flushNotices(now, 4*pause, last)
	var due, waiting []pendingReply
	for _, a := range l.pendingReplies {
		if last || now >= a.deadline || d.core.Shows(a.Result.Index) {
			due = append(due, a)
			continue
		}
		waiting = append(waiting, a)
		again = min(again, a.deadline-now)
	}
	l.pendingReplies = waiting

	if l.unpublished {
		wait := l.publishedAt + pause - now
		urgent := last || len(due) > 0 || d.core.Digest() != d.published.Active().Digest
		if urgent || wait < time.Millisecond {
			l.unpublished = false
			l.publishedAt = now
			l.publish()
		} else {
			again = min(again, wait)
		}
	}

	for _, a := range due {
		d.requests.reply(a.ID, a.Result)
	}
	return again
}

// flushNotices logs the notices of the core, and returns when to call it again. This node's observations
// of its groups are batched for pause, so that they can be summarized. Any other notice flushes the batch.
func (l *eventLoop) flushNotices(now, pause time.Duration, last bool) (again time.Duration) {
	d := l.daemon
	if len(l.notices) == 0 {
		return time.Hour
	}
	urgent := func(n api.Notice) bool { return n.Group == "" || n.Index > 0 }
	wait := l.noticesLoggedAt + pause - now
	if wait > 4*time.Millisecond && !last && !slices.ContainsFunc(l.notices, urgent) {
		return wait
	}
	for _, n := range api.Summarize(l.notices) {
		d.reporter.note(n)
	}
	l.notices = nil
	l.noticesLoggedAt = now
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
	d.loopStats.lastStep.Store(int64(now.Boot))
	if late := now.Boot - l.nextStep; l.nextStep > 0 && late >= 0 {
		d.reporter.metrics.ObserveLateness(late)
		d.recordStall(late)
	}

	for _, e := range d.core.Step(ev, now) {
		switch e := e.(type) {
		case protocol.Send:
			l.outbox.put(e.To, e.Message)
		case protocol.Store:
			d.stores.put(e)
		case protocol.Operate:
			d.reporter.metrics.OperationStarted(e.Operation)
			d.gate.OperationStarted(e.Operation)
			d.manager.Run(e.Operation)
		case protocol.Cancel:
			d.manager.Cancel(e.ID)
			d.fencer.Cancel(e.ID)
		case protocol.Kill:
			d.manager.Kill(e.Group, e.Resources)
		case protocol.RunHook, protocol.KeepRole, protocol.KeepHolding:
			d.hooks.put(e)
		case protocol.Replicate:
			d.replicate(e)
		case protocol.Fence:
			d.fencer.Fence(e)
		case protocol.QueryPower:
			d.fencer.QueryPower(e)
		case protocol.NodeLease:
			d.setNodeLease(e.Until)
		case protocol.SetLifetime:
			d.manager.SetLifetime(e.Group, e.Kind)
		case protocol.Arm:
			d.guard.Arm(e.Watchdog)
		case protocol.Feed:
			d.guard.Feed(e.Until)
		case protocol.Reset:
			d.guard.Reset()
		case protocol.Starve:
			d.guard.Starve()
		case protocol.Disarm:
			d.guard.Disarm()
		case protocol.Members:
			d.members.SetFormerAddresses(e.Former)
			if err := d.members.SetNodes(e.Nodes); err != nil {
				d.log.Error("cannot use the new list of nodes; keeping the previous one. Check [nodes]", "error", err)
			}
		case protocol.Timing:
			d.setTiming(e)
			l.alive.SetDeadtime(e.Deadtime)
		case protocol.Configured:
			d.file.SetActive(e)
			d.hooks.put(e)
		case protocol.SampleCopies:
			d.manager.SampleCopies(e.Number)
		case protocol.WatchClaims:
			d.manager.WatchClaims(e)
		case protocol.Announce:
			d.manager.Announce(e.Group)
		case protocol.Reply:
			l.pendingReplies = append(l.pendingReplies, pendingReply{e, now.Boot + statusTimeout})
		case protocol.Note:
			l.notices = append(l.notices, e.Note)
		case protocol.Changed:
			l.unpublished = true
		case protocol.Wake:
			o.wake = e.After
			l.nextStep = now.Boot + e.After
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

// publish makes the newest status available to readers. Called by the loop.
func (l *eventLoop) publish() {
	d := l.daemon
	s := d.core.Status()
	d.published.SetStatus(s)
	d.configure()
	l.backfillJournal(s.Index)
	d.exits.clearOnline(s)
	d.reporter.alertStatus(s)
	if !s.Quorum || s.Version > 0 { // the coordinator's first view may be older than this node's own knowledge
		d.reporter.record(l.outages.Observe(s, time.Now(), d.published.Deadtime()))
	}
	d.published.NotifyChange()
}

// backfillJournal adds the decisions made while this node was offline to the journal. Such decisions arrive
// without notices: in a snapshot, or from a returning node with requests of its own.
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

// deliver passes an event to the loop, without secrets, and counts finished operations.
func (d *daemon) deliver(ev protocol.Event) {
	if r, ok := ev.(protocol.Result); ok {
		d.reporter.metrics.OperationFinished(r)
		ev = d.gate.OperationFinished(r)
	}
	d.inbox.put(d.censor.CleanEvent(ev))
}

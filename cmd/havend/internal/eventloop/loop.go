package eventloop

import (
	"context"
	"log/slog"
	"time"

	"haven/cluster"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/internal/queue"
	"haven/membership/published"
)

// Inbox holds the events that wait for the core. It exists before the Loop, because the watchdog starts before the
// store is opened.
type Inbox struct{ events *queue.Queue[protocol.Event] }

// NewInbox returns an empty Inbox.
func NewInbox() *Inbox { return &Inbox{events: queue.New[protocol.Event]()} }

// Put queues an event for the core. It never blocks.
func (in *Inbox) Put(ev protocol.Event) { in.events.Put(ev) }

// Options configures a Loop. All fields are required.
type Options struct {
	Inbox *Inbox
	Now   func() clock.Instant
	Log   *slog.Logger // must not block
}

// Loop passes events to the core, and has its effects carried out. Its times are on CLOCK_BOOTTIME.
type Loop struct {
	options   Options
	published published.Publisher
	requests  *Requests
	feed      *Feed

	// Only Run uses the other fields.
	core      *cluster.Core
	executors Executors
	outbox    *outbox
	nextStep  time.Duration // when the core wants its next step

	// These wait for the end of a round: see publish.go.
	replies     []pendingReply
	notices     []api.Notice
	lateness    []time.Duration
	unpublished bool          // the status has changed since it was published
	statusAt    time.Duration // when the status was last published
	noticesAt   time.Duration // when notices were last published
	updateAt    time.Duration // when the subscribers last got anything
}

// New takes over the core of initial, and publishes its first status and configuration.
func New(initial Initial, o Options) *Loop {
	l := &Loop{
		options:   o,
		published: published.New(initial.Node),
		feed:      newFeed(o.Log),
		core:      initial.core,
	}
	l.requests = newRequests(initial.Node+"-"+initial.runID, o.Inbox, l.feed)
	l.published.SetStatus(initial.Status)
	l.published.SetActive(initial.Config, initial.Digest)
	return l
}

// Published returns the place of the newest status and configuration.
func (l *Loop) Published() *published.State { return l.published.State }

// Requests returns the way for operators' requests. They are answered once Run has been called.
func (l *Loop) Requests() *Requests { return l.requests }

// Feed returns the source of the statuses and notices that follow the initial ones.
func (l *Loop) Feed() *Feed { return l.feed }

// maxEventsPerRound limits the local events handled in one round. Thousands of groups produce thousands of
// events at once, and heartbeats must not wait for them all.
const maxEventsPerRound = 1000

// Run steps the core until it emits Exit, and returns that effect. If ctx ends first, Run returns the cause. It may be
// called only once.
func (l *Loop) Run(ctx context.Context, executors Executors) (protocol.Exit, error) {
	l.executors = executors
	l.outbox = newOutbox(executors.Network.SendLatest, l.options.Log)
	inbox := l.options.Inbox.events
	receiver := newReceiver(executors.Network.Messages(), executors.Calls, l.options.Inbox, l.options.Log)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go receiver.decodeLongPackets(ctx)

	timer := time.NewTimer(0)
	defer timer.Stop()
	var events []protocol.Event
	for {
		clear(events) // a message may be large
		events = events[:0]
		select {
		case <-ctx.Done():
			return protocol.Exit{}, context.Cause(ctx)
		case <-timer.C:
			events = append(events, protocol.Tick{})
		case <-inbox.Ready():
		case packet := <-receiver.packets:
			events = receiver.unpack(packet, events)
		}

		events = receiver.drain(events)
		events = inbox.Take(events, maxEventsPerRound)
		events = protocol.Combine(events)

		var after time.Duration
		for i := 0; i < len(events); i++ {
			o := l.step(events[i])
			if o.exit != nil {
				l.flush(true)
				return *o.exit, nil
			}
			if o.dropInput {
				executors.Network.DropQueued()
				events = append(events[:i+1], withoutMessages(events[i+1:])...)
			}
			after = o.wake
		}
		after = min(after, l.flush(false))
		next := executors.Supervisor.Tick(after)
		if len(events) > 0 {
			timer.Reset(next)
		}
	}
}

// outcome holds the effects of one step that steer the loop itself.
type outcome struct {
	wake      time.Duration
	dropInput bool
	exit      *protocol.Exit
}

// step gives one event to the core, and has its effects carried out.
func (l *Loop) step(ev protocol.Event) (o outcome) {
	now := l.options.Now()
	l.recordStep(now.Boot)
	for _, effect := range l.core.Step(ev, now) {
		switch e := effect.(type) {
		case protocol.Send:
			l.outbox.put(e.To, e.Message)
		case protocol.Reply:
			l.replies = append(l.replies, pendingReply{e, now.Boot + statusTimeout})
		case protocol.Note:
			l.notices = append(l.notices, e.Note)
		case protocol.Changed:
			l.unpublished = true
		case protocol.Wake:
			o.wake = e.After
			l.nextStep = now.Boot + e.After
		case protocol.DropInput:
			o.dropInput = true
		case protocol.Exit:
			o.exit = new(e)
		default:
			l.execute(effect)
		}
	}
	return o
}

// recordStep publishes that the loop is alive, and how late it is.
func (l *Loop) recordStep(now time.Duration) {
	l.published.SetLastStep(now)
	late := now - l.nextStep
	if l.nextStep == 0 || late < 0 {
		return
	}
	l.lateness = append(l.lateness, late)
	if limit := l.published.Deadtime() / 2; limit > 0 && late >= limit {
		l.published.SetLastStall(published.Stall{Length: late, End: time.Now()})
	}
}

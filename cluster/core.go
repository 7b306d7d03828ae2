package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/config"
)

// Options is what a Core starts from.
type Options struct {
	Node   string         // this node's name
	Boot   string         // boot id
	Start  string         // unique to this start of the daemon; longer or greater than those before in this boot
	Config config.Cluster // this node's file, checked and completed; zero if it has not been read
	Digest string         // of the file as read
	Source string         // the text of that file; empty for heartbeat's files
	Stored Stored         // what the store holds
	// AwaitHardware means that an Identified event will follow. The node is not taken in before it.
	AwaitHardware bool
	// NodeLease is the last NodeLease effect of the previous daemon in this boot, or zero.
	NodeLease Instant
	// Roles has the last KeepRole effect for each group in this boot.
	Roles []Role
	// WatchdogOpen means that a previous daemon of this boot armed the watchdog, so it must
	// be fed at once.
	WatchdogOpen bool
	// StoreDelay is the measured 99th percentile of a commit of the store, in nanoseconds.
	StoreDelay int64
	// LastAlive is when the previous daemon was last known to run, in Unix milliseconds, or 0. It
	// is only shown.
	LastAlive int64
	// SnapshotEvery is the number of applied entries between two snapshots; 0 means 500. The
	// log keeps half as many after a snapshot. Only simulations need another value.
	SnapshotEvery uint64
	// Random returns n random bytes, for the names of lineages.
	Random func(n int) []byte
	// Sealer seals what a witness keeps of the log. A witness needs none.
	Sealer Sealer
}

// ErrNeedsFile is returned by New if neither the store nor Options.Config has a configuration with this node.
var ErrNeedsFile = errors.New("neither the store nor the file has a configuration with this node")

// Core decides for one node. It has no goroutines, clocks, sockets or files: Step takes an
// event and the time, and returns effects. See the package comment for the driver's duties.
// It is not safe for concurrent use.
//
// Core connects three machines: replica (the log and elections), coordinator (decisions) and
// localNode (this node's groups).
type Core struct {
	*step
	replica *replica
	local   *localNode
	lead    *coordinator // not nil while this node's raft leads

	stepped       bool    // Step has been called
	last          Instant // time of the previous Step
	nextReconcile Instant // next deadline of reconcile
	lastOutlook   string  // outlook at the end of the last Step
	pauses        int
	noted         Instant // when a pause was last logged

	contacts        []config.Node            // as in the last Members effect
	formerAddresses map[string][]string      // the same
	announced       Configured               // the last such effect
	timing          Timing                   // the same
	waiting         map[string]*waitingOrder // orders given here, not answered yet
	announcedOf     *state                   // on a witness: the state that announced was worked out from
}

// New creates the Core of a starting daemon, and replays the stored log: Status, Config, Members
// and History show every decision that the store knows of. It fails if the stored log is
// unreadable, or with ErrNeedsFile. The first effects come with the first Step.
func New(o Options, now Instant) (*Core, error) {
	s := &step{opts: o, node: o.Node, now: now, started: now, awake: now.Boot, changes: newChanges()}
	c := &Core{step: s, last: now, waiting: map[string]*waitingOrder{}}
	var err error
	if c.replica, err = newReplica(s, c); err != nil {
		return nil, err
	}
	s.changes.related = c.replica.related
	c.local = newLocalNode(s, c.replica)
	c.followNames()
	c.local.syncGroups()
	if err := c.replay(); err != nil {
		return nil, err
	}
	c.replica.renamer.begin()
	// A first state is no cluster yet: the formation starts over if the files have changed.
	formed := c.replica.log.hasState() && !c.replica.log.pristine()
	if _, listed := o.Config.Node(o.Node); !listed && !(formed && c.replica.roster.has(c.node)) {
		return nil, fmt.Errorf("start the core of %q: %w", o.Node, ErrNeedsFile)
	}
	return c, nil
}

// replay applies the committed entries after the snapshot. Their effects wait for the first Step,
// except for the notices: those were logged when they happened, and are in History.
func (c *Core) replay() error {
	c.replica.processReady()
	for _, e := range c.effects {
		if exit, ok := e.(Exit); ok {
			return errors.New(exit.Reason)
		}
	}
	c.effects = slices.DeleteFunc(c.effects, func(e Effect) bool { _, ok := e.(Note); return ok })
	return nil
}

// Step takes one event and returns the effects to carry out. The slice is valid until the
// next Step. now must never go back.
func (c *Core) Step(ev Event, now Instant) []Effect {
	if c.stepped {
		c.effects, c.changed = c.effects[:0], false
	} else {
		c.stepped = true
		c.replica.disk.handedOver(now)
	}
	if c.exited {
		return c.effects
	}
	c.now = now
	c.wake = c.replica.beatInterval()
	// A node that was paused beyond its lease must lapse before it does anything else.
	c.local.checkLapse()
	if now.Longest(c.last) > c.replica.gap() {
		c.pausedFor(now.Longest(c.last))
		if _, old := ev.(Received); old {
			ev = Tick{}
		}
	} else {
		c.awake += now.Boot - c.last.Boot
	}
	c.last = now

	c.dispatch(ev)
	if c.exited {
		return c.effects // the log is damaged: do nothing more
	}
	c.runMachines()
	c.wakeIn(c.replica.beatInterval()) // it may be shorter now
	if o := c.outlook(); o != c.lastOutlook {
		c.lastOutlook, c.changed = o, true
	}
	if c.changed {
		c.emit(Changed{})
	}
	c.emit(Wake{After: max(c.wake, time.Millisecond/4)})
	return c.effects
}

// dispatch hands an event to the machine that handles it.
//
//nolint:gocyclo // one case for each event
func (c *Core) dispatch(ev Event) {
	switch ev := ev.(type) {
	case Tick:
	case Received:
		c.received(&ev.Message)
	case Stranger:
		c.replica.removal.noteHeard(ev.Node)
	case Saved:
		c.replica.storeSaved(ev.Seq)
	default:
		c.stale = true
	}
	switch ev := ev.(type) {
	case Several:
		for _, one := range ev {
			c.dispatch(one)
		}
	case Result:
		c.local.result(ev)
	case HookEnded:
		c.local.hookEnded(ev)
	case Checked:
		c.local.checked(ev)
	case Inspected:
		c.local.inspected(ev)
	case Suspect:
		c.local.suspected(ev)
	case Ordered:
		c.ordered(ev.Order)
	case Reload:
		c.reload(ev.Order)
	case AddressState:
		c.local.noAddress = ev.Missing
		c.touch()
	case KeyChecked:
		c.local.key = ev.Key
		c.touch()
	case FileChecked:
		c.local.file = ev.File
		c.touch()
	case FileRead:
		c.replica.fileRead(ev)
		c.tryAddressesOf(&ev.Config)
	case CopyReported:
		c.local.copyReported(ev)
	case DatabaseReported:
		c.local.databaseReported(ev)
	case FenceResult:
		if ev.ID != 0 && ev.ID == c.replica.race.op {
			c.replica.race.fenceEnded(ev)
		} else {
			c.local.executor.fenceEnded(ev)
		}
	case FenceHealth:
		c.local.executor.fenceChecked(ev)
	case WatchdogArmed:
		c.local.watchdog.armed(ev)
	case DiskState:
		c.replica.diskChanged(ev)
	case ShortageChanged:
		c.local.shortage = Shortage(ev)
		c.touch()
	case Identified:
		c.local.hardware = &ev.Hardware
		c.touch()
	case Pinged:
		c.local.noPing = !ev.OK
		c.touch()
	case LifetimeSet:
		c.local.lifetimeIsSet(ev)
	case Leave:
		c.startLeaving(true)
	}
}

// runMachines gives each machine its turn after an event, always in this order.
func (c *Core) runMachines() {
	c.replica.twins.update()
	c.replica.watchDisk()
	c.replica.processReady()
	c.replica.elect.run()
	if c.lead != nil {
		c.lead.leaderLease.beat()
	}
	c.local.executor.stopIfFenced()
	c.replica.removal.update()
	c.followConfiguration()
	c.reconcile()
	c.orders()
	c.replica.goOnAlone()
	c.replica.discovery.sendHellos()
	c.local.watchdog.update()
	c.leaveStep()
	c.replica.processReady()
	c.replica.renamer.restartIfRenamed()
	c.announceConfiguration()
	c.announceTiming()
	c.refreshView()
	if c.lead != nil {
		c.lead.briefWitnesses()
	}
}

// reconcile makes decisions and starts operations. Most events are heartbeats that change
// nothing, so it runs only after a change or at a deadline.
func (c *Core) reconcile() {
	if !c.stale && !c.now.Reached(c.nextReconcile) {
		c.wakeIn(min(c.nextReconcile.Boot-c.now.Boot, c.nextReconcile.Raw-c.now.Raw))
		return
	}
	outer := c.wake
	c.wake = time.Minute
	for range 4 { // each round reacts to the previous one; four are plenty
		c.stale = false
		before := len(c.effects)
		if c.lead != nil {
			c.lead.updatePresence()
			c.lead.handOverIfDiskFails()
		}
		c.replica.processReady()
		if c.lead != nil {
			c.lead.decide()
		}
		c.local.executor.executeFencing()
		c.local.operate()
		c.local.lifetimes()
		c.reportChanges()
		c.replica.processReady()
		if len(c.effects) == before && !c.stale {
			break
		}
	}
	c.nextReconcile = c.now.Add(c.wake)
	c.wake = min(c.wake, outer)
}

// pausedFor handles a time in which this daemon was not scheduled, so its knowledge is out
// of date. The pause does not count as silence of other nodes. A coordinator whose leader lease
// expired meanwhile echoes again only after a majority has answered a new beat.
func (c *Core) pausedFor(d time.Duration) {
	c.pauses++
	c.local.paused = c.now
	if c.noted.IsZero() || c.now.Longest(c.noted) >= time.Minute {
		c.note(LevelWarn, NoticePaused, "", "",
			"this node was not scheduled for %v: queued messages are dropped (%d times since the start; logged once a minute)",
			d.Round(time.Millisecond), c.pauses)
		c.noted = c.now
	}
	c.emit(DropInput{})
	later := func(t Instant) Instant {
		if t.IsZero() {
			return t
		}
		return Instant{Boot: min(t.Boot+d, c.now.Boot), Raw: min(t.Raw+d, c.now.Raw), Wall: t.Wall}
	}
	c.replica.discountPause(later)
	if c.lead != nil {
		c.lead.discountPause(later)
	}
}

// received hands a message to the machine that handles it. Messages of another lineage never
// reach raft or the coordinator: two lineages can agree in term and index and still say
// different things.
func (c *Core) received(m *Message) {
	r := c.replica
	r.renamer.translate(m)
	if m.To != "" && !r.renamer.isThisNode(m.To) || r.removal.toldBy != "" || r.removal.answers(m) {
		return
	}
	if r.isWitness(m.From) {
		if m = r.fromWitness(m); m == nil {
			return
		}
	} else if m.untrusted {
		return // a node has had that witness's name since the message arrived
	}
	ok, late := r.admit(m)
	if !ok {
		return
	}
	handled := c.receivedFromAnyLineage(m)
	if !late {
		r.learnTiming(m)
	}
	if handled {
		return
	}
	if r.log == nil || m.Lineage != r.id.Lineage {
		if !late { // a recording, if replayed, would make a dead node seem about to join
			r.discovery.answerOutsider(m)
		}
		return
	}
	if !late {
		r.heardInLineage[m.From] = c.now
		r.servingTimes.noteTogether(m)
		r.discovery.forget(m.From)
	}
	c.receivedInLineage(m, late)
}

// receivedInLineage handles the kinds of messages that count only within a lineage.
func (c *Core) receivedInLineage(m *Message, late bool) {
	r := c.replica
	switch {
	case m.Handover != nil:
		r.takeHandover(m)
	case m.Brief != nil:
		r.briefed(m, late)
	case m.Raft != nil:
		r.elect.stepRaft(m, late)
	case m.Beat != nil:
		if r.beatFrom(m, late) {
			c.local.answer()
		}
	case m.Answer != nil:
		if c.lead != nil {
			c.lead.answered(m)
		}
	case m.Echo != nil:
		c.local.echoed(m)
	case m.Forward != nil:
		c.forwarded(m, late)
	case m.Bye != nil:
		r.elect.byeFrom(m)
	case m.View != nil:
		c.viewed(m)
	}
}

// receivedFromAnyLineage handles the kinds of messages that cross lineages, and reports whether m is one.
func (c *Core) receivedFromAnyLineage(m *Message) bool {
	r := c.replica
	switch {
	case m.Hello != nil:
		r.discovery.helloFrom(m)
	case m.Form != nil:
		r.formation.formFrom(m)
	case m.Welcome != nil:
		r.discovery.welcomeFrom(m)
	case m.Refusal != nil && (m.Lineage == r.id.Lineage || m.Refusal.Result.Recovered):
		c.refused(m)
	case m.Introduction != nil:
		r.roster.introducedBy(m)
	case m.Removal != nil:
		if r.removal.accept(m) {
			c.startLeaving(false)
		}
	default:
		return false
	}
	return true
}

package consensus

import (
	"cmp"
	"fmt"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

// Member is this node's copy of the log and its vote. It also creates, forks and heals
// logs. It does not know which groups run here, and decides nothing about them.
type Member struct {
	*step.Context
	Observer Observer
	Lead     *Leadership // not nil while this node's raft leads

	File   config.Cluster // this node's configuration file
	Digest string         // of file; empty if it has not been read
	Source string         // its text
	Former *state.State   // of the log that this daemon has given up last, or nil

	formerID uint64 // this node's raft id in former

	ID   protocol.Identity
	Log  *Log // nil until this node belongs to a lineage
	Disk disk

	count          uint64                   // of messages sent
	Heard          map[string]clock.Instant // when each node was last heard, in any lineage
	HeardInLineage map[string]clock.Instant // the same, of this node's own lineage only
	LastMessage    map[string]messageSeq    // sequence number of each node's newest message

	Follow     *Following // a new one for each coordinator
	WaitReason waitReason
	told       toldTiming
	announced  announcements

	// Each part has its own state, which only its own methods change.
	Roster       roster
	Removal      removal
	Elect        election
	Discovery    discovery
	Formation    formation
	Race         fenceRace // for two_node = "fence"
	Heal         healer
	Recovery     recovery
	ServingTimes servingTimes
	Twins        twins

	View    *api.Status // of the coordinator
	ViewSeq uint64
}

func New(s *step.Context, obs Observer) (*Member, error) {
	if format := s.Options.Stored.Identity.Format; format > protocol.StoreFormat { // it may come from the copy in /run, which the store does not check
		return nil, fmt.Errorf("the store was written by a newer Haven (format %d, known here: %d): install that version again", format, protocol.StoreFormat)
	}
	r := &Member{
		Context: s, Observer: obs, Follow: &Following{},
		File: s.Options.Config, Digest: s.Options.Digest, Source: s.Options.Source, ID: s.Options.Stored.Identity,
		Disk:  disk{Context: s, stores: map[uint64]func(){}},
		Heard: map[string]clock.Instant{}, HeardInLineage: map[string]clock.Instant{}, LastMessage: map[string]messageSeq{},
	}
	r.ID.Format = protocol.StoreFormat
	r.ID.Node = s.Self
	r.Roster, r.Heal = roster{replica: r}, healer{replica: r}
	r.Removal = removal{replica: r, heard: map[string]*series{}}
	r.Elect = election{replica: r, heard: s.Now, start: s.Now}
	r.Discovery = discovery{replica: r, Hellos: map[string]LastHello{}}
	r.Twins = twins{replica: r, Heard: map[string]heardBoot{}, refused: map[string]*series{}}
	r.Recovery = recovery{replica: r, hellos: map[string]LastHello{}, confirmed: map[string]confirmation{}}
	r.Race = fenceRace{replica: r, Intent: s.Options.Stored.Intent}
	r.Formation = formation{replica: r, confirmedOff: map[string]bool{}, stored: map[string]bool{}}
	if r.ID.Lineage != "" {
		var err error
		r.Log, err = openRaftLog(&s.Options.Stored)
		if err != nil {
			return nil, err
		}
	}
	s.Options.Stored = protocol.Stored{} // it may be large
	r.ServingTimes = newServingTimes(r)
	return r, nil
}

// Advance does the work that follows any event: it checks the disk, processes raft's output, and takes part in
// an election.
func (r *Member) Advance() {
	r.Twins.Update()
	r.WatchDisk()
	r.ProcessReady()
	r.Elect.Run()
}

// SeekQuorum does what an election cannot: it continues without the peer where that is allowed, and looks for
// nodes with which to form, join or heal a cluster.
func (r *Member) SeekQuorum() {
	r.ContinueWithoutPeer()
	r.Discovery.SendHellos()
}

// ContactNow asks for an exchange with the coordinator before the next heartbeat is due.
func (r *Member) ContactNow(urgent bool) { r.Observer.ContactNow(urgent) }

// Observer receives the replica's events. Core implements it.
type Observer interface {
	Won()  // this node leads now
	Lost() // it leads no longer

	Applied()                                   // the applied index has moved
	RecordApplied(record state.Record, ok bool) // ok is false if the record was void
	EntryApplied(entry state.Entry)             // after all its records, and their notices
	VotersChanged()

	Opened()                // this node has switched to another log
	LineageAbandoned()      // this node belongs to no lineage any more
	Removed()               // this node has learned that it was removed from the cluster
	ContactNow(urgent bool) // contact the coordinator now

	// FenceAttempt returns this node's attempt to fence a node for the log, or nil.
	FenceAttempt(node string) *FenceAttempt
}

// FenceAttempt is the progress of a fencing operation that the log has assigned to this node.
type FenceAttempt struct {
	Running   bool   // the fence agent has been called and has not returned
	Succeeded bool   // the target is off
	Reason    string // as the fence agent has reported it
}

// Known is the state of this node's log or, between two logs, of the former one. It is nil if
// this daemon has never had a cluster.
func (r *Member) Known() *state.State {
	if r.Log != nil && len(r.Log.State.Config.Nodes) > 0 {
		return r.Log.State
	}
	return r.Former
}

// Config is the configuration in force. The node's own file counts only until there is a cluster:
// later it may be old, broken or another cluster's.
func (r *Member) Config() *config.Cluster {
	if s := r.Known(); s != nil {
		return &s.Config
	}
	return &r.File
}

// ConfDigest is the digest of conf.
func (r *Member) ConfDigest() string {
	if s := r.Known(); s != nil {
		return s.Digest
	}
	return r.Digest
}

// foundingDigest is the digest of the configuration with which this node would form a cluster.
func (r *Member) foundingDigest() string {
	if r.Former != nil {
		return r.Former.Digest
	}
	return r.Digest
}

// digestFor is foundingDigest as it is compared with another node's. A witness knows only the public part.
func (r *Member) digestFor(node string) string {
	if r.IsWitness(node) || r.IsWitness(r.Self) {
		return r.Config().Public().Digest()
	}
	return r.foundingDigest()
}

// FileRead records the content of this node's configuration file. If the file has other addresses than the store,
// and quorate returns false, the driver is told to try those too.
func (r *Member) FileRead(ev protocol.FileRead, quorate func() bool) {
	r.File = ev.Config
	r.Digest = ev.Digest
	r.Invalidate()
	r.tryFileAddresses(quorate)
}

// Formed reports whether this node belongs to a cluster. A first state is not enough: the formation starts over
// if the files change.
func (r *Member) Formed() bool { return r.Log.HasState() && !r.Log.Pristine() }

// Reload takes the configuration in o as the one with which to form a cluster. It does nothing once that is Formed.
func (r *Member) Reload(o *api.Order) {
	if r.Formed() {
		return
	}
	r.File = *o.Config
	r.Digest = o.Digest
	r.Source = o.Source
	r.Former = nil
	r.Invalidate()
}

// Send addresses a message. It goes out with the other effects of this Step.
func (r *Member) Send(to string, m protocol.Message) {
	r.count++
	m.From = r.Self
	m.Boot = r.Options.Boot
	m.Start = r.Options.Start
	m.Count = r.count
	m.Lineage, m.Parent, m.ID, m.ToBoot = r.ID.Lineage, r.ID.Parent, r.ownID(), cmp.Or(m.ToBoot, r.Twins.currentBoot(to))
	if r.Log != nil {
		m.Applied = r.Log.AppliedPosition()
		r.tellTiming(&m)
	}
	if m.ToBoot == "" {
		m.To = to
	}
	r.Emit(protocol.Send{To: to, Message: m})
}

// Hears reports whether a node is this one, or has been heard within deadtime.
func (r *Member) Hears(node string) bool {
	at, ok := r.Heard[node]
	return node == r.Self || ok && r.Now.Longest(at) <= r.Deadtime()
}

// messageSeq orders the messages of one boot of a node.
type messageSeq struct {
	boot, start string
	count       uint64
}

// Admit records a message and reports whether to handle it: the sender must be known, and
// some kinds must not be late. A late or duplicate message is no heartbeat, because it may
// be a replay.
func (r *Member) Admit(m *protocol.Message) (ok, late bool) {
	if m.From == r.Self || !r.Roster.accepts(m.From) {
		return false, false
	}
	n := r.LastMessage[m.From]
	late = n.boot == m.Boot && (StartedBefore(m.Start, n.start) || n.start == m.Start && m.Count <= n.count)
	if !r.Twins.listensTo(m) || !r.Twins.isForThisBoot(m, late) {
		return false, false
	}
	if late {
		// These kinds describe a state, such as an empty store, that may have changed since.
		return m.Hello == nil && m.Form == nil && m.Welcome == nil && m.Leave == nil || r.Formation.stillOffered(m) || r.Elect.endsPromise(m), true
	}
	r.Heard[m.From] = r.Now
	r.Elect.observeApplied(m)
	r.LastMessage[m.From] = messageSeq{m.Boot, m.Start, m.Count}
	if r.Log != nil {
		r.Elect.restarted(m)
	}
	return true, false
}

// DiscountPause keeps a pause of this node from counting as silence of the others.
func (r *Member) DiscountPause(later func(clock.Instant) clock.Instant) {
	for n := range r.Heard {
		r.Heard[n] = later(r.Heard[n])
	}
	for n := range r.HeardInLineage {
		r.HeardInLineage[n] = later(r.HeardInLineage[n])
	}
	r.Elect.discountPause(later)
	r.Race.discountPause()
	r.Disk.begun = r.Now // the Saved event may already be queued
}

// StartedBefore compares two starts of a daemon in the same boot.
func StartedBefore(a, b string) bool {
	if len(a) != len(b) {
		return len(a) < len(b)
	}
	return a < b
}

package cluster

import (
	"cmp"
	"fmt"

	"haven/config"
)

// replica is this node's copy of the log and its vote. It also creates, forks and heals
// logs. It does not know which groups run here, and decides nothing about them.
type replica struct {
	*step
	observer observer
	lead     *leadership // not nil while this node's raft leads

	file   config.Cluster // this node's configuration file
	digest string         // of file; empty if it has not been read
	source string         // its text
	former *state         // of the log that this daemon has given up last, or nil

	formerID uint64 // this node's raft id in former

	id   Identity
	log  *raftLog // nil until this node belongs to a lineage
	disk disk

	count          uint64                // of messages sent
	heard          map[string]Instant    // when each node was last heard, in any lineage
	heardInLineage map[string]Instant    // the same, of this node's own lineage only
	lastMessage    map[string]messageSeq // sequence number of each node's newest message

	follow     *following // a new one for each coordinator
	waitReason waitReason
	told       toldTiming

	// Each part has its own state, which only its own methods change.
	roster       roster
	removal      removal
	elect        election
	discovery    discovery
	formation    formation
	race         fenceRace // for two_node = "fence"
	heal         healer
	recovery     recovery
	renamer      renamer
	servingTimes servingTimes
	twins        twins

	view    *Status // of the coordinator
	viewSeq uint64
}

func newReplica(s *step, obs observer) (*replica, error) {
	if format := s.opts.Stored.Identity.Format; format > StoreFormat { // it may come from the copy in /run, which the store does not check
		return nil, fmt.Errorf("the store was written by a newer Haven (format %d, known here: %d): install that version again", format, StoreFormat)
	}
	r := &replica{
		step: s, observer: obs, follow: &following{},
		file: s.opts.Config, digest: s.opts.Digest, source: s.opts.Source, id: s.opts.Stored.Identity,
		disk:  disk{step: s, stores: map[uint64]func(){}},
		heard: map[string]Instant{}, heardInLineage: map[string]Instant{}, lastMessage: map[string]messageSeq{},
	}
	r.id.Format, r.id.Node = StoreFormat, s.node
	r.roster, r.heal = roster{replica: r}, healer{replica: r}
	r.removal = removal{replica: r, heard: map[string]*series{}}
	r.elect = election{replica: r, heard: s.now, start: s.now}
	r.discovery = discovery{replica: r, hellos: map[string]lastHello{}}
	r.twins = twins{replica: r, heard: map[string]heardBoot{}, refused: map[string]*series{}}
	r.recovery = recovery{replica: r, hellos: map[string]lastHello{}, confirmed: map[string]confirmation{}}
	r.renamer = renamer{replica: r}
	r.race = fenceRace{replica: r, intent: s.opts.Stored.Intent}
	r.formation = formation{replica: r, confirmedOff: map[string]bool{}, stored: map[string]bool{}}
	if r.id.Lineage != "" {
		var err error
		if r.log, err = openRaftLog(&s.opts.Stored); err != nil {
			return nil, err
		}
	}
	s.opts.Stored = Stored{} // it may be large
	r.servingTimes = newServingTimes(r)
	return r, nil
}

// observer receives the replica's events. Core implements it.
type observer interface {
	won()  // this node leads now
	lost() // it leads no longer

	applied()                           // the applied index has moved
	recordApplied(rec *record, ok bool) // ok is false if the record was void
	entryApplied(rec *record)           // after all its records, and their notices
	votersChanged()

	opened()                // this node has switched to another log
	lineageAbandoned()      // this node belongs to no lineage any more
	contactNow(urgent bool) // contact the coordinator now

	// fenceCallFor returns this node's attempt to fence a node for the log, or nil.
	fenceCallFor(node string) *fenceAttempt
}

// fenceAttempt is the progress of a fencing operation that the log has assigned to this node.
type fenceAttempt struct {
	running   bool   // the fence agent has been called and has not returned
	succeeded bool   // the target is off
	reason    string // as the fence agent has reported it
}

// known is the state of this node's log or, between two logs, of the former one. It is nil if
// this daemon has never had a cluster.
func (r *replica) known() *state {
	if r.log != nil && len(r.log.state.Config.Nodes) > 0 {
		return r.log.state
	}
	return r.former
}

// conf is the configuration in force. The node's own file counts only until there is a cluster:
// later it may be old, broken or another cluster's.
func (r *replica) conf() *config.Cluster {
	if s := r.known(); s != nil {
		return &s.Config
	}
	return &r.file
}

// confDigest is the digest of conf.
func (r *replica) confDigest() string {
	if s := r.known(); s != nil {
		return s.Digest
	}
	return r.digest
}

// foundingDigest is the digest of the configuration with which this node would form a cluster.
func (r *replica) foundingDigest() string {
	if r.former != nil {
		return r.former.Digest
	}
	return r.digest
}

// digestFor is foundingDigest as it is compared with another node's. A witness knows only the public part.
func (r *replica) digestFor(node string) string {
	if r.isWitness(node) || r.isWitness(r.node) {
		return r.conf().Public().Digest()
	}
	return r.foundingDigest()
}

// fileRead notes this node's file.
func (r *replica) fileRead(ev FileRead) {
	r.file, r.digest = ev.Config, ev.Digest
	r.touch()
}

// send addresses a message. It goes out with the other effects of this Step.
func (r *replica) send(to string, m Message) {
	r.count++
	m.From, m.Boot, m.Start, m.Count = r.renamer.own, r.opts.Boot, r.opts.Start, r.count
	m.Lineage, m.Parent, m.ID, m.ToBoot = r.id.Lineage, r.id.Parent, r.ownID(), cmp.Or(m.ToBoot, r.twins.currentBoot(to))
	if r.log != nil {
		m.Applied = r.log.appliedPosition()
		r.tellTiming(&m)
	}
	if to = r.renamer.callsItself(to); m.ToBoot == "" {
		m.To = to
	}
	r.emit(Send{To: to, Message: m})
}

// hears reports whether a node is this one, or has been heard within deadtime.
func (r *replica) hears(node string) bool {
	at, ok := r.heard[node]
	return node == r.node || ok && r.now.Longest(at) <= r.deadtime()
}

// messageSeq orders the messages of one boot of a node.
type messageSeq struct {
	boot, start string
	count       uint64
}

// admit records a message and reports whether to handle it: the sender must be known, and
// some kinds must not be late. A late or duplicate message is no heartbeat, because it may
// be a replay.
func (r *replica) admit(m *Message) (ok, late bool) {
	if m.From == r.node || !r.roster.accepts(m.From) {
		return false, false
	}
	n := r.lastMessage[m.From]
	late = n.boot == m.Boot && (startedBefore(m.Start, n.start) || n.start == m.Start && m.Count <= n.count)
	if !r.twins.listensTo(m) || !r.twins.isForThisBoot(m, late) {
		return false, false
	}
	if late {
		// These kinds describe a state, such as an empty store, that may have changed since.
		return m.Hello == nil && m.Form == nil && m.Welcome == nil && m.Bye == nil || r.formation.stillOffered(m) || r.elect.endsPromise(m), true
	}
	r.heard[m.From] = r.now
	r.elect.observeApplied(m)
	r.lastMessage[m.From] = messageSeq{m.Boot, m.Start, m.Count}
	if r.log != nil {
		r.elect.restarted(m)
	}
	return true, false
}

// discountPause keeps a pause of this node from counting as silence of the others.
func (r *replica) discountPause(later func(Instant) Instant) {
	for n := range r.heard {
		r.heard[n] = later(r.heard[n])
	}
	for n := range r.heardInLineage {
		r.heardInLineage[n] = later(r.heardInLineage[n])
	}
	r.elect.discountPause(later)
	r.race.discountPause()
	r.disk.begun = r.now // the Saved event may already be queued
}

// startedBefore compares two starts of a daemon in the same boot.
func startedBefore(a, b string) bool {
	if len(a) != len(b) {
		return len(a) < len(b)
	}
	return a < b
}

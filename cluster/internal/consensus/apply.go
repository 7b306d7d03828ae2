package consensus

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// applyEntry applies one committed entry. An unreadable one is fatal.
func (m *Member) applyEntry(e *pb.Entry) {
	l := m.Log
	l.Applied = e.GetIndex()
	l.sinceSnapshot++
	switch e.GetType() {
	case pb.EntryConfChange:
		m.applyConfChange(e)
	case pb.EntryNormal:
		if err := m.applyRecords(e); err != nil {
			m.Fatal(err.Error())
			return
		}
	}
	m.appliedIndexMoved()
}

func (m *Member) applyConfChange(e *pb.Entry) {
	l := m.Log
	cc := new(pb.ConfChange)
	if err := proto.Unmarshal(e.GetData(), cc); err != nil {
		panic("cluster: committed change of voters cannot be read: " + err.Error())
	}
	l.raw.ApplyConfChange(cc)
	changeVoters(l.State, e.GetIndex(), cc)
	m.observer.VotersChanged()
	// A sole voter that restarted believing in two voters would wait for ever for its peer.
	m.storeCommitAndConfirm()
}

// applyRecords applies the records of an entry to the state. A witness cannot read them.
func (m *Member) applyRecords(e *pb.Entry) error {
	l := m.Log
	if len(e.GetData()) == 0 || l.OfWitness() {
		return nil
	}
	entry, err := state.UnmarshalEntry(e.GetIndex(), e.GetData())
	if err != nil {
		return err
	}
	if len(entry.Records) > 1 {
		l.sinceSnapshot += uint64(len(entry.Records)) // a batch takes as long to replay as that many entries
	}
	preparing := l.State.PreparingIndex()
	notices := l.State.Apply(l.Applied, entry, m.observer.RecordApplied)
	l.State.ReportDefects(m.Options.OnDefect)
	for _, n := range notices {
		m.Emit(protocol.Note{Note: n})
	}
	if l.State.PreparingIndex() != preparing {
		// The coordinator waits for this node to confirm a pending configuration. After its activation, a daemon that
		// restarts without contact must know its groups.
		m.storeCommitAndConfirm()
	}
	m.entryApplied(entry)
	return nil
}

// appliedIndexMoved is called after an entry or a snapshot has changed the state.
func (m *Member) appliedIndexMoved() {
	m.election.checkCaughtUp()
	m.observer.Applied()
}

// entryApplied does this package's part for a committed entry, and tells the observer of its requests.
func (m *Member) entryApplied(entry state.Entry) {
	if slices.ContainsFunc(entry.Records, isFailure) {
		m.Log.recordFailureTime(m.Now)
	}
	if slices.ContainsFunc(entry.Records, changesFailCount) {
		m.Log.updateFailureSeries(m.Now)
	}
	if slices.ContainsFunc(entry.Records, m.changesAdoptionHere) {
		// A daemon that restarts without contact must know whether it still leaves a group unmanaged.
		m.storeCommitAndConfirm()
	}
	for _, record := range entry.Records {
		switch record := record.(type) {
		case *state.RequestRecord:
			m.storeCommitFor(&record.Request)
			m.observer.RequestApplied(&record.Request)
		case *state.UpgradeRecord:
			m.storeCommitAndConfirm() // an older daemon must refuse this store before it replaces the running one
		case *state.JoinRecord:
			if record.Node == m.Self && record.RunID == m.Options.RunID {
				m.healer.finishRejoin()
			}
		}
	}
}

func isFailure(record state.Record) bool {
	_, ok := record.(*state.FailureRecord)
	return ok
}

// changesAdoptionHere reports whether a record of the entry just applied begins or ends an adoption on this node,
// or ends the waiver of its lease.
func (m *Member) changesAdoptionHere(record state.Record) bool {
	if found, ok := record.(*state.FoundRunningRecord); ok && found.Node == m.Self {
		return true
	}
	if request, ok := record.(*state.RequestRecord); ok && request.Request.Config == nil {
		return false // the request may end a maintenance, which storeCommitFor handles
	}
	l := m.Log
	self := l.State.Nodes[m.Self]
	return self != nil && self.AwaitedEntry() == l.Applied
}

// storeCommitFor stores the commit index after a request that freezes or thaws groups. Otherwise a daemon that
// restarts without contact would stop groups that are in maintenance, or whose lease is waived.
func (m *Member) storeCommitFor(req *api.Request) {
	switch req.Verb {
	case api.RequestMaintenance, api.RequestReady, api.RequestUnmanage, api.RequestManage, api.RequestRenew:
		m.disk.storeThen(protocol.Store{HardState: m.Log.takeHardState()}, func() {})
	}
}

// storeCommitAndConfirm stores the commit index, and then tells the coordinator, which waits for the confirmation.
func (m *Member) storeCommitAndConfirm() {
	m.disk.storeThen(protocol.Store{HardState: m.Log.takeHardState()}, func() { m.observer.ContactNow(true) })
}

// recordFailureTime records the time of the failure just applied, and drops the times of expired ones.
func (l *Log) recordFailureTime(now clock.Instant) {
	known := map[uint64]clock.Instant{l.Applied: now}
	for _, g := range l.State.Groups {
		for _, f := range g.Failures {
			if since, ok := l.failureTimes[f.Index]; ok {
				known[f.Index] = since
			}
		}
	}
	l.failureTimes = known
}

// FailureTime returns when the failure in an entry was applied on this node. The time is unknown if the failure came
// with a snapshot.
func (l *Log) FailureTime(index uint64) (at clock.Instant, known bool) {
	at, known = l.failureTimes[index]
	return at, known
}

// AssumeFailureTime sets the time of a failure whose FailureTime is unknown.
func (l *Log) AssumeFailureTime(index uint64, at clock.Instant) { l.failureTimes[index] = at }

// StoreCommitIndex stores the commit index if it has moved. Safety does not depend on this write, but a daemon that
// restarts without contact needs the index to know its grants, and which voters are absent.
func (m *Member) StoreCommitIndex() {
	l := m.Log
	if l.ready == nil && l.Committed() > l.commit {
		m.disk.store(protocol.Store{HardState: l.takeHardState()})
	}
}

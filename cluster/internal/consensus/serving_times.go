package consensus

import (
	"math"
	"slices"
	"time"

	"haven/cluster/protocol"
	"haven/config"
)

// This file measures how long a copy of a group's data has served clients since two nodes
// were split. That is not how long the group has run: a pulled cable cuts a node off from both its
// peer and its clients, and its idle copy must not win when the coordinator resolves the split brain.

// ServingTime is how long a copy has served, in milliseconds.
type ServingTime struct {
	Total    int64
	Unpinged int64 // the part of Total in which the node reached no ping host
}

// Against returns the time to compare with the other copy's. A node that reached no ping host
// probably had no clients. But the ping hosts may have been down themselves, so no more is
// deducted than the time in which the other node served and reached them.
func (s ServingTime) Against(other ServingTime) int64 {
	if s.Total == 0 {
		return 0
	}
	return max(s.Total-min(s.Unpinged, other.Total-other.Unpinged), 1)
}

// servingTimes records when each storage has served on this node. It does not go by group, because a group may be
// renamed during a partition, on either side. All its times are on the Awake clock.
type servingTimes struct {
	member       *Member
	spans        map[string][]span        // by the name of the storage, oldest first
	lastTogether map[string]time.Duration // when each node was last in the same lineage
	splitAt      time.Duration            // replaces lastTogether for nodes that were split before this daemon started
}

func newServingTimes(m *Member) servingTimes {
	st := servingTimes{member: m, spans: map[string][]span{}, lastTogether: map[string]time.Duration{}, splitAt: m.Awake}
	if m.Log.Alone() {
		st.splitAt -= time.Duration(max(m.Now.Wall-m.Log.State.ForkTimestamp(), 0)) * time.Millisecond
	}
	return st
}

// span is a time in which storage served on this node, on the Awake clock.
type span struct {
	from, to time.Duration
	unpinged bool
}

const (
	ongoing  = time.Duration(math.MaxInt64)
	maxSpans = 1000
)

// RecordServing records whether a group serves on this node from now on, and whether no ping host is reached.
func (m *Member) RecordServing(group *config.Group, serves, unpinged bool) {
	for _, storage := range storageNames(group) {
		m.servingTimes.record(storage, serves, unpinged)
	}
}

// storageNames returns the names of a group's storage and database.
func storageNames(group *config.Group) (names []string) {
	for i := range group.Resources {
		if r := &group.Resources[i]; r.Exclusive || r.Replicated {
			names = append(names, r.StorageName())
		}
	}
	return names
}

func (st *servingTimes) record(storage string, serves, unpinged bool) {
	m := st.member
	spans := st.spans[storage]
	if n := len(spans); n > 0 && spans[n-1].to == ongoing {
		if serves && unpinged == spans[n-1].unpinged {
			return
		}
		spans[n-1].to = m.Awake
	}
	if serves {
		kept := spans[max(len(spans)-maxSpans, 0):]
		st.spans[storage] = append(kept, span{from: m.Awake, to: ongoing, unpinged: unpinged})
	}
}

// noteTogether records until when this node and another one were in the same lineage.
func (st *servingTimes) noteTogether(msg *protocol.Message) {
	m := st.member
	nodes := m.Log.State.Nodes
	selfJoined := !m.healer.rejoining && nodes[m.Self].HasJoined(m.Options.Boot, m.Options.RunID)
	if selfJoined && nodes[msg.From].HasJoined(msg.Boot, msg.RunID) {
		st.lastTogether[msg.From] = m.Awake
	}
}

// ServedSinceSplit returns how long a group has served on a node since this node was split from the other
// one. It counts until now, or until this node gave up its lineage. Pauses do not count. For
// time that this daemon did not observe, on another node or before a restart, the whole run
// time counts. A group that has stopped since counts only between two nodes.
func (m *Member) ServedSinceSplit(on, other string, group *config.Group, report protocol.GroupReport) (s ServingTime) {
	st := &m.servingTimes
	splitAt, known := st.lastTogether[other]
	if !known { // the two nodes were split before this daemon started
		splitAt = st.splitAt
	}
	until := m.Awake
	wall := m.Now.Wall
	if m.healer.rejoining {
		until = m.healer.abandonedAt
		wall = m.healer.abandonedWall
	}
	if until-splitAt < time.Millisecond {
		return s
	}

	// Only two nodes know when they were split: followers do not talk to each other.
	runs := report.Since != 0
	ofTwo := m.Log.Alone() && m.isOneOfTwoVoters() && slices.Contains(m.Config().Voters(), other)
	if !runs && (!ofTwo || on != m.Self) {
		return s
	}
	if on != m.Self {
		return ServingTime{Total: max(min((until-splitAt).Milliseconds(), wall-report.Since), 0)}
	}

	for _, storage := range storageNames(group) {
		if served := st.servedBetween(storage, splitAt, until); served.Total > s.Total {
			s = served
		}
	}
	if report.Since == BeforeThisDaemon {
		s.Total += max(m.Started.Boot-splitAt, 0).Milliseconds()
	}
	if runs {
		s.Total = max(s.Total, 1) // even without clients the copy has changed
	}
	return s
}

// servedBetween returns how long some storage has served on this node between two times.
func (st *servingTimes) servedBetween(storage string, from, until time.Duration) (s ServingTime) {
	for _, x := range st.spans[storage] {
		ms := max(min(x.to, until)-max(x.from, from), 0).Milliseconds()
		s.Total += ms
		if x.unpinged {
			s.Unpinged += ms
		}
	}
	return s
}

// BeforeThisDaemon is the start time of a group that this daemon found running.
const BeforeThisDaemon = 1

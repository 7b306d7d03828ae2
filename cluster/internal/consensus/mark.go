package consensus

import "haven/cluster/protocol"

// markWrite is the write of this node's next mark; see state.MarkRecord. The zero value means that none is pending.
type markWrite struct {
	seq      uint64 // of the Store
	previous uint64 // the mark that the disk has until then
}

// StoreMark writes a mark to this node's store. Only call it while this node has joined, so that the store belongs to
// this node's lineage, and while no earlier mark is being written.
func (m *Member) StoreMark(mark uint64) {
	previous := m.identity.Mark
	m.identity.Mark = mark
	id := m.identity
	m.markWrite = markWrite{seq: m.disk.store(protocol.Store{Identity: &id}), previous: previous}
}

// NewestMark returns the mark that this node has stored, or is storing.
func (m *Member) NewestMark() uint64 { return m.identity.Mark }

// StoredMark returns the mark that a power cut would leave in this node's store, or an earlier one.
func (m *Member) StoredMark() uint64 {
	if m.disk.saved < m.markWrite.seq {
		return m.markWrite.previous
	}
	return m.identity.Mark
}

// BeganEmpty reports whether this daemon has found no store, and has stored no mark since.
func (m *Member) BeganEmpty() bool { return !m.hadStore && m.identity.Mark == 0 }

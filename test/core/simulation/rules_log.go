package simulation

import (
	"bytes"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/protocol"
)

// I4 to I6: the log and its coordinator.

// checkCommitted compares what is committed on a disk with what is committed elsewhere.
func (r *rules) checkCommitted(n *node, s *protocol.Store) {
	st := &n.disk.stored
	c := r.checked[n]
	if c == nil || c.lineage != st.Identity.Lineage || s.Reset {
		c = &checkedLog{lineage: st.Identity.Lineage}
		r.checked[n] = c
	}
	logUnchanged := len(s.HardState) == 0 && len(s.Entries) == 0
	if n.witness || c.lineage == "" || len(st.HardState) == 0 || logUnchanged {
		return
	}
	var hs raftpb.HardState
	if err := proto.Unmarshal(st.HardState, &hs); err != nil {
		r.w.violate("store", "%s stores an unreadable hard state: %v", n.name, err)
		return
	}
	commit := hs.GetCommit()
	if commit <= c.upto {
		return
	}
	table := r.log[c.lineage]
	if table == nil {
		table = map[uint64][]byte{}
		r.log[c.lineage] = table
	}
	for _, e := range st.Entries {
		if e.Index <= c.upto || e.Index > commit || r.mayBeLost(c.lineage, e) {
			continue
		}
		known, ok := table[e.Index]
		if !ok {
			table[e.Index] = e.Data
			continue
		}
		if !bytes.Equal(known, e.Data) && !sameEntry(known, e.Data) {
			r.w.violate("I4", "%s: committed entry %d of lineage %.8s differs from the one committed earlier",
				n.name, e.Index, c.lineage)
			return
		}
	}
	c.upto = commit
}

// isRequestStored reports whether some disk has the entry of a request. It may then be carried out, whatever the
// answer was.
func (w *World) isRequestStored(request string) bool {
	for _, n := range w.nodes {
		for _, e := range n.disk.stored.Entries {
			if bytes.Contains(e.Data, []byte(`"`+request+`"`)) {
				return true
			}
		}
	}
	return false
}

// allowLossAfter allows all entries after last to be lost.
func (r *rules) allowLossAfter(lineage string, last uint64) {
	for index := range r.log[lineage] {
		if index > last {
			delete(r.log[lineage], index)
		}
	}
	// A node stores its commit index late, so checkCommitted may not have seen all of these entries yet.
	for _, n := range r.w.nodes {
		for _, e := range n.disk.stored.Entries {
			if n.lineage() == lineage && e.Index > last {
				r.losable[lineage] = append(r.losable[lineage], e)
			}
		}
	}
	r.acked[lineage] = min(r.acked[lineage], last)
	for _, issued := range r.w.ops.requests {
		issued.forgotten = issued.forgotten || issued.result.Index > last
	}
}

// mayBeLost reports whether allowLossAfter has allowed the loss of an entry.
func (r *rules) mayBeLost(lineage string, e protocol.Entry) bool {
	return slices.ContainsFunc(r.losable[lineage], func(losable protocol.Entry) bool {
		return losable.Index == e.Index && sameEntry(losable.Data, e.Data)
	})
}

func sameEntry(a, b []byte) bool {
	var x, y raftpb.Entry
	if err := proto.Unmarshal(a, &x); err != nil {
		return false
	}
	if err := proto.Unmarshal(b, &y); err != nil {
		return false
	}
	return x.GetTerm() == y.GetTerm() && x.GetType() == y.GetType() && bytes.Equal(x.GetData(), y.GetData())
}

// checkSend checks the sender of an outgoing message, and I5 if it is an echo.
func (r *rules) checkSend(n *node, e *protocol.Send) {
	m := &e.Message
	if m.From != n.nodeName() || m.Boot != n.bootID() || m.RunID != n.daemon.start {
		r.w.violate("contract", "%s sends a message as %s, boot %s, start %s", n.name, m.From, m.Boot, m.RunID)
		return
	}
	if m.Echo == nil {
		return
	}
	term := m.Echo.Term
	newest := r.echoed[m.Lineage]
	if term < newest {
		r.w.violate("I5", "%s echoes in term %d of lineage %.8s, though term %d has been echoed",
			n.name, term, m.Lineage, newest)
		return
	}
	if who, ok := r.echoedBy[m.Lineage]; ok && term == newest && who != n.name {
		r.w.violate("I5", "%s and %s both echo in term %d of lineage %.8s", who, n.name, term, m.Lineage)
		return
	}
	if term > newest {
		r.echoed[m.Lineage] = term
		r.echoedBy[m.Lineage] = n.name
	}
}

// checkNewCoordinator checks that a new coordinator has all acknowledged requests when it begins to decide (I6).
func (r *rules) checkNewCoordinator(n *node, lineage string) {
	if r.w.opts.Trace != nil {
		n.traceCoordinator()
	}
	if acked := r.acked[lineage]; acked > 0 {
		// It may have switched to another lineage in the same step.
		if s := n.daemon.status(); s.Index < acked && strings.HasPrefix(lineage, s.LogID) && s.LogID != "" {
			r.w.violate("I6", "%s coordinates with %d entries applied, though an order in entry %d was acknowledged",
				n.name, s.Index, acked)
		}
	}
}

package consensus

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// renamer translates between the names in this node's state and those that the daemons send under.
type renamer struct {
	replica *Member
	own     string // what this daemon sends under: the node's name when it started
	other   string // the same of the node that is being renamed, as last heard
	asked   bool   // the new name of this node is being stored
}

// Begin fixes the name that this daemon sends under.
func (rm *renamer) Begin() { rm.own = rm.replica.Self }

// CallsItself returns the name under which a node's daemon runs.
func (rm *renamer) CallsItself(node string) string {
	if node == rm.replica.Self {
		return rm.own
	}
	if name, alias := rm.replica.Known().Names(); node == name && rm.other == alias {
		return alias
	}
	return node
}

// IsThisNode reports whether a message for that name is meant for this node.
func (rm *renamer) IsThisNode(to string) bool {
	name, alias := rm.replica.Known().Names()
	return to == rm.own || to == rm.replica.Self || to == alias && name == rm.replica.Self
}

// Translate gives a message the name that its sender has in this node's state.
func (rm *renamer) Translate(m *protocol.Message) {
	name, alias := rm.replica.Known().Names()
	if name == "" || m.From != name && m.From != alias {
		return
	}
	if last := rm.replica.LastMessage[name]; last.boot != m.Boot || !StartedBefore(m.Start, last.start) {
		rm.other = m.From
	}
	m.From = name
}

// Contacts returns the members under the names that their daemons may have.
func (rm *renamer) Contacts(members []config.Node) []config.Node {
	name, alias := rm.replica.Known().Names()
	i := slices.IndexFunc(members, func(n config.Node) bool { return n.Name == name })
	if i < 0 {
		return members
	}
	members = slices.Clone(members)
	if name == rm.replica.Self {
		members[i].Name = rm.own
		return members
	}
	second := members[i]
	second.Name = alias
	return append(members, second)
}

// RestartIfRenamed stores this node's new name, and then has the daemon start again.
func (rm *renamer) RestartIfRenamed() {
	r := rm.replica
	if rm.own == r.Self || rm.asked || r.Leaving || !r.Log.HasState() {
		return
	}
	rm.asked, r.ID.Node = true, r.Self
	id := r.ID
	r.Disk.After(protocol.Store{Identity: &id, HardState: r.Log.HardState()}, func() {
		if rm.asked = false; rm.own != r.Self && !r.Leaving {
			r.Emit(protocol.Exit{Reason: rm.own + " is called " + r.Self + " now: its daemon starts again, and keeps what runs", Renamed: true})
			r.Exited = true
		}
	})
}

func (e *election) Rename(rn api.Rename) { e.Leader, e.by = rn.Of(e.Leader), rn.Of(e.by) }

package consensus

import (
	"maps"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// A twin is a second machine with a node's name, key and store: a clone of a virtual machine, or
// a test of a backup. To the other nodes it looks like a reboot. Three rules tell the two apart:
//
//   - A node listens to one boot of each name, for as long as it hears that boot (listensTo).
//   - A message names the boot that it is for, and no other boot takes it (isForThisBoot).
//   - A boot on other hardware does not prove that the previous one has ended (replacedBlocks).
//
// The uptime is not used. Containers have that of their host, and a copy can boot at any time.

// twins is what this node knows of the boots of each name, its own included.
type twins struct {
	replica *Member
	Heard   map[string]heardBoot // by node: the boot that this node listens to
	refused map[string]*series   // by node: messages of another boot
	Known   []string             // nodes that have a twin, sorted

	misaddressed series // messages for another boot of this node's name
	by           string // sender of the newest of those
}

// heardBoot is a boot of another node, and when it was last heard.
type heardBoot struct {
	boot string
	at   clock.Instant
}

// series has the times of the first and the newest of some messages.
type series struct{ first, last clock.Instant }

// extend adds a message. After a pause of gap the series begins again.
func (s *series) extend(now clock.Instant, gap time.Duration) {
	if s.first.IsZero() || now.Longest(s.last) > gap {
		s.first = now
	}
	s.last = now
}

// hold is how long after its last message a boot counts as up. A daemon that gets no beats sends
// its first Hello after 1.5 keepalives. The hold ends before deadtime, so no reboot makes a node
// silent, and it ends long before a real machine has booted.
func (t *twins) hold() time.Duration { return min(3*t.replica.Keepalive(), 2*t.replica.Deadtime()/3) }

// proves reports whether a series is too long for a reboot, which is over after one hold.
func (t *twins) proves(s *series) bool {
	return !s.first.IsZero() && s.last.Shortest(s.first) > 2*t.hold()
}

// memory is how long a twin counts as present after its last message. The two machines share an
// address, so each of them gets only some of the packets.
func (t *twins) memory() time.Duration { return 10 * t.replica.Deadtime() }

// currentBoot returns the boot of a node that is known to be up, or "". A boot that has said
// goodbye or was fenced does not hold the next one up.
func (t *twins) currentBoot(node string) string {
	r, h := t.replica, t.Heard[node]
	if h.boot == "" || r.Now.Longest(h.at) >= t.hold() {
		return ""
	}
	if ns := t.logged(node); ns != nil && !ns.Joined && ns.Boot == h.boot {
		return ""
	}
	return h.boot
}

func (t *twins) logged(node string) *state.Node {
	if !t.replica.Log.HasState() {
		return nil
	}
	return t.replica.Log.State.Nodes[node]
}

// listensTo reports whether a message comes from the boot that stands for its sender's name. The
// boot that the log has taken in comes first, so that all nodes choose the same one.
func (t *twins) listensTo(m *protocol.Message) bool {
	r := t.replica
	current := t.currentBoot(m.From)
	ns := t.logged(m.From)
	if current == "" || current == m.Boot || ns != nil && ns.Joined && ns.Boot == m.Boot {
		t.Heard[m.From] = heardBoot{m.Boot, r.Now}
		return true
	}
	if t.refused[m.From] == nil {
		t.refused[m.From] = new(series)
	}
	gap := t.hold()
	if t.Has(m.From) {
		gap = t.memory()
	}
	t.refused[m.From].extend(r.Now, gap)
	return false
}

// isForThisBoot reports whether a message is meant for this boot. A twin that took its original's
// messages would count their sender as heard, and go on alone when they stop.
func (t *twins) isForThisBoot(m *protocol.Message, late bool) bool {
	r := t.replica
	mine := m.ToBoot == "" || m.ToBoot == r.Options.Boot
	switch {
	case late, m.ToBoot == "": // a recording says nothing about the present
	case !mine && r.Displaced():
		t.misaddressed.last = r.Now
		t.by = m.From
	case !mine:
		t.misaddressed.extend(r.Now, r.Deadtime())
		t.by = m.From
	case m.Echo != nil || m.From == t.by:
		t.misaddressed = series{}
	}
	return mine
}

// Displaced reports whether the other nodes listen to another machine of this node's name. This
// node then runs nothing, until they address it again.
func (r *Member) Displaced() bool { return r.Twins.proves(&r.Twins.misaddressed) }

// mayBeDisplaced reports whether this node is Displaced, or suspects it. It then decides nothing alone.
func (t *twins) mayBeDisplaced() bool {
	if t.replica.Displaced() {
		return true
	}
	return !t.misaddressed.first.IsZero() && !t.replica.SurelyElapsed(t.misaddressed.last, t.hold())
}

// DuplicateNodes returns the names that this node knows to be used by two machines, sorted. Callers must not
// modify the slice.
func (r *Member) DuplicateNodes() []string { return r.Twins.Known }

// Has reports whether a node is known to have a twin.
func (t *twins) Has(node string) bool { return slices.Contains(t.Known, node) }

// Update notes the twins that have appeared or gone.
func (t *twins) Update() {
	r := t.replica
	var now []string
	if r.Displaced() {
		now = append(now, r.Self)
	}
	maps.DeleteFunc(t.refused, func(_ string, s *series) bool { return r.Now.Longest(s.last) > t.memory() })
	for node, s := range t.refused {
		if t.proves(s) {
			now = append(now, node)
		}
	}
	slices.Sort(now)
	for _, node := range now {
		switch {
		case t.Has(node):
		case node == r.Self:
			r.NotePeer(api.LevelError, api.NoticeTwin, node,
				"two machines are called %s, and %s listens to the other one: this one runs nothing; switch one of them off", node, t.by)
		default:
			r.NotePeer(api.LevelError, api.NoticeTwin, node, "two machines are called %s: the one that came later is ignored; switch one of them off", node)
		}
	}
	if !slices.Equal(now, t.Known) {
		t.Known = now
		r.Invalidate()
	}
}

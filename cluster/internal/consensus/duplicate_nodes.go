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

// A duplicate is a second machine with a node's name, key and store: a clone of a virtual machine, or
// a test of a backup. To the other nodes a duplicate looks like a reboot. Three rules tell the two apart:
//
//   - A node listens to one boot of each name, for as long as it hears that boot (admitSender).
//   - A message names the boot that it is for, and no other boot accepts the message (admitRecipient).
//   - A boot on other hardware does not prove that the previous one has ended (see package coordinator).
//
// The uptime is not used. Containers have the uptime of their host, and a copy can boot at any time.

// duplicateNodes is what this node knows of the boots of each name, its own included.
type duplicateNodes struct {
	member  *Member
	heard   map[string]heardBoot     // by node: the boot that this node listens to
	refused map[string]*bootConflict // by node: messages of another boot
	known   []string                 // nodes that have a duplicate, sorted

	misaddressed bootConflict // messages for another boot of this node's name
	lastSender   string       // sender of the newest misaddressed message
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

// holdTime returns how long after its last message a boot counts as up. A daemon that gets no heartbeats sends
// its first Hello after 1.5 keepalives. The hold time ends before deadtime, so no reboot makes a node
// silent, and it ends long before a real machine has booted.
func (t *duplicateNodes) holdTime() time.Duration {
	return min(3*t.member.Keepalive(), 2*t.member.Deadtime()/3)
}

// bootConflict is a series of messages from or for an unexpected boot.
type bootConflict struct {
	series
	accepted string // the boot that stands for the node's name meanwhile

	// holdTime is the hold time that applied to the newest message. Measured against the faster timing of a later
	// configuration, an ordinary reboot would look like a duplicate.
	holdTime time.Duration
}

// outlastsReboot reports whether the conflict is too long for a reboot, which is over after one hold time.
func (c *bootConflict) outlastsReboot() bool {
	return !c.first.IsZero() && c.last.Shortest(c.first) > 2*c.holdTime
}

// extendConflict adds a message to a conflict. After a pause of gap the conflict begins again. An unproven conflict also
// begins again when another boot has been accepted, so that consecutive reboots do not add up to a duplicate.
func (t *duplicateNodes) extendConflict(c *bootConflict, accepted string, gap time.Duration) {
	if c.accepted != accepted && !c.outlastsReboot() {
		*c = bootConflict{accepted: accepted}
	}
	c.extend(t.member.Now, gap)
	c.holdTime = t.holdTime()
}

// retention returns how long a duplicate counts as present after its last message. The two machines share an
// address, so each of them gets only some of the packets.
func (t *duplicateNodes) retention() time.Duration { return 10 * t.member.Deadtime() }

// currentBoot returns the boot of a node that is known to be up, or "". A boot that has left the cluster
// or was fenced does not delay the next one.
func (t *duplicateNodes) currentBoot(node string) string {
	m := t.member
	h := t.heard[node]
	if h.boot == "" || m.Now.Longest(h.at) >= t.holdTime() {
		return ""
	}
	if ns := t.nodeState(node); ns != nil && !ns.Joined && ns.Boot == h.boot {
		return ""
	}
	return h.boot
}

func (t *duplicateNodes) nodeState(node string) *state.Node {
	if !t.member.Log.HasState() {
		return nil
	}
	return t.member.Log.State.Nodes[node]
}

// admitSender records a message as heard or refused, and reports whether it comes from the boot that stands for its
// sender's name. The boot that the log has admitted comes first, so that all nodes choose the same one.
// A late message is not recorded, because its boot may have ended long ago.
func (t *duplicateNodes) admitSender(msg *protocol.Message, late bool) bool {
	m := t.member
	current := t.currentBoot(msg.From)
	ns := t.nodeState(msg.From)
	admitted := ns != nil && ns.Joined && ns.Boot == msg.Boot
	accepted := current == "" || current == msg.Boot || admitted
	if late {
		return accepted
	}
	if accepted {
		t.heard[msg.From] = heardBoot{msg.Boot, m.Now}
		return true
	}

	if t.refused[msg.From] == nil {
		t.refused[msg.From] = new(bootConflict)
	}
	gap := t.holdTime()
	if t.has(msg.From) {
		gap = t.retention()
	}
	t.extendConflict(t.refused[msg.From], current, gap)
	return false
}

// admitRecipient keeps track of the messages for another boot, and reports whether a message is meant for this boot. A
// duplicate that took its original's messages would count their sender as heard, and continue alone when they stop.
func (t *duplicateNodes) admitRecipient(msg *protocol.Message, late bool) bool {
	m := t.member
	mine := msg.ToBoot == "" || msg.ToBoot == m.Options.Boot
	switch {
	case late: // a replayed message says nothing about the present
	case mine && msg.Answer != nil:
		// This boot has been elected. It gets no echo as the coordinator, and lastSender may never return.
		t.misaddressed = bootConflict{}
	case msg.ToBoot == "":
	case !mine && m.NameTaken():
		t.misaddressed.last = m.Now
		t.lastSender = msg.From
	case !mine:
		t.extendConflict(&t.misaddressed, msg.ToBoot, m.Deadtime())
		t.lastSender = msg.From
	case msg.Echo != nil || msg.From == t.lastSender:
		t.misaddressed = bootConflict{}
	}
	return mine
}

// NameTaken reports whether the other nodes listen to another machine of this node's name. This
// node then runs nothing, until the other nodes address this boot again.
func (m *Member) NameTaken() bool { return m.duplicates.misaddressed.outlastsReboot() }

// nameMayBeTaken reports whether this node knows or suspects that another machine has its name. This node then decides
// nothing alone.
func (t *duplicateNodes) nameMayBeTaken() bool {
	if t.member.NameTaken() {
		return true
	}
	return !t.misaddressed.first.IsZero() && !t.member.SurelyElapsed(t.misaddressed.last, t.holdTime())
}

// isOutdatedCopy reports whether the other nodes were last heard addressing another boot of this node's name, and have
// applied entries that this node lacks. A sole voter has every entry after a reboot, so for a sole voter this proves
// that its store is a copy. Unlike a suspicion, the proof does not expire when the other nodes fall silent.
func (t *duplicateNodes) isOutdatedCopy() bool {
	return !t.misaddressed.first.IsZero() && t.member.election.missesDecisions()
}

// DuplicateNodes returns the names that this node knows to be used by two machines, sorted. Callers must not
// modify the slice.
func (m *Member) DuplicateNodes() []string { return m.duplicates.known }

// has reports whether a node is known to have a duplicate.
func (t *duplicateNodes) has(node string) bool { return slices.Contains(t.known, node) }

// update notes the duplicates that have appeared or gone.
func (t *duplicateNodes) update() {
	m := t.member
	var now []string
	if m.NameTaken() {
		now = append(now, m.Self)
	}
	maps.DeleteFunc(t.refused, func(_ string, c *bootConflict) bool { return m.Now.Longest(c.last) > t.retention() })
	for node, c := range t.refused {
		if c.outlastsReboot() {
			now = append(now, node)
		}
	}
	slices.Sort(now)

	for _, node := range now {
		switch {
		case t.has(node):
		case node == m.Self:
			m.NotePeer(api.LevelError, api.NoticeDuplicateNode, node,
				"duplicate node name %s: %s accepts another host with this name, so this host runs no groups; power off one of them",
				node, t.lastSender)
		default:
			m.NotePeer(api.LevelError, api.NoticeDuplicateNode, node,
				"duplicate node name %s: ignoring the host that appeared later; power off one of them", node)
		}
	}
	if !slices.Equal(now, t.known) {
		t.known = now
		m.Invalidate()
	}
}

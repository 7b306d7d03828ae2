package simulation

import (
	"time"

	"haven/cluster/protocol"
)

// replays simulates a replay attack. The membership layer accepts a packet
// only once, and only from a daemon heard within replayWindow. So a replay gets
// in only if the original was lost, or went to the receiver's previous daemon.
type replays struct {
	probability float64 // for each packet that is sent, how likely an old one follows
	packets     []recordedPacket
	heard       map[[2]*node]lastHeard // by sender and receiver
}

// lastHeard records when the receiver last heard the sender, and which daemons
// they ran.
type lastHeard struct {
	boot, start string
	by          uint64
	at          time.Duration
}

type recordedPacket struct {
	from, to   *node
	msg        *protocol.Message
	receivedBy uint64 // the generation of the daemon that has received it; 0: none
}

const (
	replayWindow       = 3 * time.Second
	maxRecordedPackets = 8192 // packets; a receiver drops older ones too
)

// recordPacket saves a packet and may replay an old one.
func (w *World) recordPacket(from, to *node, m *protocol.Message, arrives bool) {
	r := &w.net.replays
	if r.probability == 0 {
		return
	}
	if r.heard == nil {
		r.heard = map[[2]*node]lastHeard{}
	}
	if arrives && to.daemon != nil {
		r.heard[[2]*node{from, to}] = lastHeard{m.Boot, m.RunID, to.daemon.generation, w.now}
	}
	fresh := recordedPacket{from: from, to: to, msg: w.copyMessage(m)}
	if arrives && to.daemon != nil {
		fresh.receivedBy = to.daemon.generation
	}
	if len(r.packets) < maxRecordedPackets {
		r.packets = append(r.packets, fresh)
	} else {
		r.packets[w.random.IntN(maxRecordedPackets)] = fresh
	}
	if w.random.Float64() >= r.probability {
		return
	}
	old := &r.packets[w.random.IntN(len(r.packets))]
	to = old.to
	if !to.powered || to.daemon == nil || to.daemon.generation == old.receivedBy {
		return
	}
	l := r.heard[[2]*node{old.from, to}]
	sameDaemons := l.by == to.daemon.generation && l.boot == old.msg.Boot && l.start == old.msg.RunID
	if sameDaemons && w.now-l.at < replayWindow {
		old.receivedBy = to.daemon.generation
		w.push(w.transit(old.from, to, 1), event{kind: evPacket, node: to, msg: w.copyMessage(old.msg)})
	}
}

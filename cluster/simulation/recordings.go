package simulation

import (
	"time"

	"haven/cluster"
)

// recordings simulates a replay attack. The membership layer accepts a packet
// only once, and only from a daemon heard within replayWindow. So a replay gets
// in only if the original was lost, or went to the receiver's previous daemon.
type recordings struct {
	again float64 // for each packet that is sent, how likely an old one follows
	tape  []recording
	heard map[[2]*node]hearing // by sender and receiver
}

// hearing records when the receiver last heard the sender, and which daemons
// they ran.
type hearing struct {
	boot, start string
	by          uint64
	at          time.Duration
}

type recording struct {
	from, to *node
	msg      *cluster.Message
	taken    uint64 // the life of the receiver's daemon that has it already; 0: none
}

const (
	replayWindow = 3 * time.Second
	tapeSize     = 8192 // packets; a receiver drops older ones too
)

// record saves a packet and may replay an old one.
func (w *World) record(from, to *node, m *cluster.Message, arrives bool) {
	r := &w.net.recordings
	if r.again == 0 {
		return
	}
	if r.heard == nil {
		r.heard = map[[2]*node]hearing{}
	}
	if arrives && to.daemon != nil {
		r.heard[[2]*node{from, to}] = hearing{m.Boot, m.Start, to.daemon.life, w.now}
	}
	fresh := recording{from: from, to: to, msg: w.copyMessage(m)}
	if arrives && to.daemon != nil {
		fresh.taken = to.daemon.life
	}
	if len(r.tape) < tapeSize {
		r.tape = append(r.tape, fresh)
	} else {
		r.tape[w.random.IntN(tapeSize)] = fresh
	}
	if w.random.Float64() >= r.again {
		return
	}
	old := &r.tape[w.random.IntN(len(r.tape))]
	to = old.to
	if !to.powered || to.daemon == nil || to.daemon.life == old.taken {
		return
	}
	l := r.heard[[2]*node{old.from, to}]
	if l.by == to.daemon.life && l.boot == old.msg.Boot && l.start == old.msg.Start && w.now-l.at < replayWindow {
		old.taken = to.daemon.life
		w.push(w.transit(old.from, to, 1), event{kind: evPacket, node: to, msg: w.copyMessage(old.msg)})
	}
}

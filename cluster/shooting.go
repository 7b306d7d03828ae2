package cluster

import (
	"slices"
	"time"

	"haven/config"
)

// shooting is this node's part in a shot: it waits for permission, calls the
// devices, and keeps the result until the log has it.
type shooting struct {
	index   uint64
	decided Instant
	op      uint64 // Fence under way; 0: not begun
	done    bool
	result  ShotResult
}

// shoot carries out the shots that the log orders this node to fire. Like a
// start each needs an echo of a question begun after the decision, naming the
// very entry: a node that was paused, or follows a deposed coordinator, does
// not shoot.
func (h *host) shoot() {
	if !h.replica.log.hasState() {
		return
	}
	s := h.replica.log.state
	h.dropOldAttempts(s)
	for _, target := range h.replica.members() {
		ns := s.Nodes[target]
		if ns == nil || ns.Shot == nil || ns.Shot.Executor != h.node {
			continue
		}
		sh := h.shots[target]
		if sh == nil {
			sh = &shooting{index: ns.Shot.Index, decided: h.now}
			h.shots[target] = sh
			h.replica.up.nudge(true)
		}
		if sh.op != 0 || sh.done || h.replica.duel.op != 0 || h.lapsed || h.leaving || !h.here() {
			continue
		}
		if p := h.permits[target]; p.index != sh.index || p.sent.Boot < sh.decided.Boot {
			h.replica.up.nudge(false)
			continue
		}
		if cfg := h.replica.ruling(); cfg.TwoFence() && slices.Contains(cfg.Voters(), target) && h.replica.duel.intent.Target != target {
			// One of two: if this daemon dies before the result is known, the next one
			// has nobody to ask.
			it := Intent{Target: target, TargetBoot: ns.Shot.Boot, Boot: h.opts.Boot}
			h.replica.duel.intend(it, func() {})
			return
		}
		h.opSeq++
		sh.op = h.opSeq
		h.emit(Fence{ID: sh.op, Target: target, Devices: slices.DeleteFunc(h.replica.log.state.devicesOf(target), func(d config.FenceDevice) bool { return !shootable(d) }), Before: h.hold, Why: ns.Shot.Why})
		h.note("warn", "fencing", "", "", "fencing %s: %s", target, ns.Shot.Why)
	}
}

// dropOldAttempts forgets the attempts that the log no longer asks for, unless they are running.
func (h *host) dropOldAttempts(s *state) {
	for target, sh := range h.shots {
		if ns := s.Nodes[target]; sh.op == 0 && (ns == nil || ns.Shot == nil || ns.Shot.Index != sh.index) || sh.done && (ns == nil || shotIndex(ns) != sh.index) {
			delete(h.shots, target)
			h.touch()
		}
	}
}

// permit is the newest index that a coordinator has named for a shot, and the
// send time of the question.
type permit struct {
	index uint64
	sent  Instant
}

// fenced takes the end of a Fence.
func (h *host) fenced(ev FenceResult) {
	for _, sh := range h.shots {
		if sh.op == ev.ID {
			sh.op, sh.done = 0, true
			sh.result = ShotResult{Index: sh.index, Off: ev.Off, Reason: ev.Reason}
			if h.replica.lead == nil {
				h.replica.up.nudge(true) // the coordinator is told at once
			}
			h.touch()
			return
		}
	}
}

// shotResults are what the coordinator has to hear of this node's shots.
func (h *host) shotResults() []ShotResult {
	var out []ShotResult
	for _, target := range sortedKeys(h.shots) {
		switch sh := h.shots[target]; {
		case sh.op != 0:
			out = append(out, ShotResult{Index: sh.index, Begun: true})
		case sh.done:
			out = append(out, sh.result)
		}
	}
	return out
}

// survived reports whether this very life of the node counts as fenced: it was
// not, and what others now run must stop here at once.
func (h *host) survived() bool {
	if h.replica.log == nil {
		return false
	}
	ns := h.replica.log.state.Nodes[h.node]
	return ns != nil && ns.Fenced != "" && ns.Fenced == h.opts.Boot
}

// heedFencing stops everything on a node that was told that it has been fenced
// and still lives.
func (h *host) heedFencing() {
	if !h.survived() {
		h.stunned = false
		return
	}
	if !h.stunned {
		h.stunned = true
		h.note("error", "fencing", "", "", "this node counts as fenced and still runs: it stops all its groups; check the fence devices of %s", h.node)
		h.touch()
	}
	for _, r := range h.sorted() {
		if !r.lapsed && !(r.allStopped() && r.op == 0) {
			r.lapsed = true
			h.touch()
		}
	}
}

// fenceChecked notes how a fence device is.
func (h *host) fenceChecked(ev FenceHealth) {
	old, known := h.devices[ev.Device]
	d := DeviceStatus{Name: ev.Device, State: CheckOK}
	if !ev.OK {
		d.State, d.Reason = CheckFailed, ev.Reason
	} else if cfg := h.replica.ruling(); cfg.TwoFence() && h.replica.deadtime()+ev.Took > duelUnit(h.replica.conf()) && !h.slowShot {
		h.slowShot = true
		h.note("warn", "fencing", "", "", "fence device %s takes %v: with fence_delay %v both nodes may be fenced; it should be at least deadtime and what the device takes", ev.Device, ev.Took.Round(time.Millisecond), duelUnit(h.replica.conf()))
	}
	h.devices[ev.Device] = d
	if !known || old.State != d.State {
		h.touch()
		if !ev.OK {
			h.note("error", "fencing", "", "", "fence device %s does not work from here: %s", ev.Device, ev.Reason)
		} else if known {
			h.note("info", "fencing", "", "", "fence device %s works again", ev.Device)
		}
	}
}

// deviceStatus is every configured fence device as this node sees it.
func (h *host) deviceStatus() []DeviceStatus {
	var out []DeviceStatus
	for _, d := range h.replica.conf().Fencing {
		st := DeviceStatus{State: CheckUnknown}
		if known, ok := h.devices[d.Name]; ok {
			st = known
		}
		st.Name, st.Agent, st.Targets = d.Name, d.Agent, d.Targets
		out = append(out, st)
	}
	return out
}

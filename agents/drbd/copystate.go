package drbd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"haven/agents"
	"haven/problem"
)

var _ agents.Replicated = (*Agent)(nil)

// CopyState reports whether the group could start on this node's copy, and whether another
// node could take over.
func (a *Agent) CopyState(ctx context.Context, c *agents.Call) agents.CopyState {
	d, err := parseDefinition(c.Resource)
	if err != nil {
		return agents.CopyState{Rank: agents.RankUnknown, Detail: err.Error()}
	}
	k := a.kernel(c)
	if _, err := k.findProgram("drbdadm"); err != nil {
		return agents.CopyState{Unfit: err.Error(), Blank: k.isBlank(ctx, c, nil)}
	}
	wasComingUp := a.comingUp.Load() > 0
	all, err := k.Status(ctx, d.names...)
	comingUp := wasComingUp || a.comingUp.Load() > 0
	if err != nil {
		a.keeper.samples.Delete(c.Resource.StorageName())
		obstacle := a.watchObstacle(ctx, k, Resource(c.Resource))
		// An unknown status does not make the node unfit. A start would report the same error.
		return agents.CopyState{Rank: agents.RankUnknown, NeedsPeer: obstacle, Detail: err.Error()}
	}

	a.rememberDevices(c, all)

	var out agents.CopyState
	var unfit, sole, detail []string
	out.PeerUpToDate = len(all) > 0
	allStale, allReachPeer := true, true
	for i := range all {
		if comingUp && all[i].isDisklessSecondary() {
			all[i].Configured = false // drbdadm up attaches the disk only in a later step
		}
		out.NeedsPeer = cmp.Or(out.NeedsPeer, a.watchObstacle(ctx, k, all[i].Resource))
		all[i].Uncompared = a.keeper.comparisons.isOverdue(k, all[i].Resource)
		contacted := a.contacts.observe(&all[i])
		s := all[i].CopyState(contacted)
		out.Rank = max(out.Rank, s.Rank)
		out.PeerUpToDate = out.PeerUpToDate && s.PeerUpToDate
		out.ServesPeer = out.ServesPeer || s.ServesPeer
		out.Suspended = out.Suspended || s.Suspended
		if load := a.loads.measure(k, &all[i]); load.Latency > out.Latency {
			out.Latency = load.Latency
			out.Disconnect = disconnectCommand(&all[i], load)
		}
		name := all[i].Resource + ": "
		if s.Unfit != "" {
			unfit = append(unfit, name+s.Unfit)
			allStale = allStale && s.Stale
		}
		allReachPeer = allReachPeer && (s.ThroughPeer || s.PeerUpToDate)
		if reason := a.keeper.whyUnprotected(all[i].Resource); reason != "" {
			out.Unprotected = name + reason
		}
		if s.Sole != "" {
			sole = append(sole, name+s.Sole)
		}
		detail = append(detail, name+s.Detail+splitBrainSuffix(k, &all[i]))
	}
	a.keeper.samples.Store(c.Resource.StorageName(), all)
	out.Blank = k.isBlank(ctx, c, all)
	out.Unfit = strings.Join(unfit, "; ")
	out.Stale = out.Unfit != "" && allStale
	out.ThroughPeer = out.Unfit != "" && allReachPeer
	out.Sole = strings.Join(sole, "; ")
	out.Detail = strings.Join(detail, "; ")
	return out
}

func (s *Status) isDisklessSecondary() bool { return s.diskState() == Diskless && !s.Primary() }

// CopyState rates one resource. A copy that has not contacted its peer since it came up may be
// older than its disk state suggests.
func (s *Status) CopyState(contacted bool) agents.CopyState {
	out := agents.CopyState{Detail: s.String()}
	if !s.Configured {
		out.Rank = 1 // the disk state is unknown until the resource is up
		return out
	}
	_, good := s.upToDatePeer()
	out.PeerUpToDate = good && s.diskState() == UpToDate
	out.ServesPeer = s.diskState() == UpToDate && slices.ContainsFunc(s.Peers, func(p Peer) bool {
		return p.Connected() && p.Role == primary && diskStateRank(p.diskState()) >= diskStateRank(Inconsistent)
	})
	if s.Primary() {
		out.Suspended = s.waitsForData()
		switch {
		case s.hasLostDisk():
			out.Unfit = fmt.Sprintf("this node has lost its disk (%s)", s.diskState())
			out.ThroughPeer = good
		case s.diskState() != UpToDate: // the newest data is on the peer, even if the peer is gone
		case s.Suspended != "" && !s.anyConnected():
			// A frozen Primary acknowledges nothing, so a failover loses no more than a power cut at the moment of the
			// freeze would have. The fence-peer handler outdates the peer before the writes resume.
		default:
			out.Sole = s.noFailoverReason()
		}
		return out
	}

	if p, decision := s.promotionObstacle(); decision != PromoteNow {
		out.Stale = decision == PromoteIfForced
		out.ThroughPeer = decision == PromoteThroughPeer
		if s.diskState() != Diskless {
			// Only the first fix is harmless. The history keeps this text, and a healthy resync begins in the same states.
			p.Fix, _, _ = strings.Cut(p.Fix, "\n")
		}
		out.Unfit = agents.Describe(p)
	}
	mayBeStale := !contacted && len(s.Peers) > 0
	if s.diskState() != UpToDate || mayBeStale {
		out.Rank = 1
	}
	return out
}

// promotionObstacle returns why an ordinary start would fail to promote this Secondary after all its waits. The decision is
// PromoteNow if there is no such obstacle.
func (s *Status) promotionObstacle() (problem.Problem, PromoteDecision) {
	decision, p := s.DecidePromotion(settleTimeout, 0, true, 0)
	p.Code = codeUnpromotable
	if decision == PromoteLater {
		return p, PromoteNow
	}
	return p, decision
}

// noFailoverReason explains why no other node could take over; empty if one could.
func (s *Status) noFailoverReason() string {
	if _, ok := s.upToDatePeer(); ok {
		return ""
	}
	var reasons []string
	for i := range s.Peers {
		p := &s.Peers[i]
		v, syncing := p.syncing()
		switch {
		case !p.Connected():
			text := "its data is falling behind"
			if w := p.diskState(); w == Outdated || w == Inconsistent {
				text = "its data is " + w
			}
			reasons = append(reasons, fmt.Sprintf("%s is not connected (%s), %s", p.name(), p.Connection, text))
		case syncing && !v.isSyncTarget():
			reasons = append(reasons, fmt.Sprintf("%s is still resyncing: %s", p.name(), progress(&v)))
		default:
			reasons = append(reasons, fmt.Sprintf("the data on %s is %s", p.name(), p.diskState()))
		}
	}
	if len(reasons) == 0 {
		reasons = append(reasons, "there is no other replica")
	}
	return "this node has the only up-to-date data: " + strings.Join(reasons, ", ")
}

// String summarises the resource in one line.
func (s *Status) String() string {
	switch {
	case s.Version == "":
		return "down, DRBD's kernel module is not loaded"
	case !s.Configured:
		return "down"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s, %s", s.Role, s.diskState())
	for i := range s.Peers {
		p := &s.Peers[i]
		switch v, syncing := p.syncing(); {
		case !p.Connected():
			fmt.Fprintf(&b, "; %s: %s", p.name(), p.Connection)
			if w := p.diskState(); w != "DUnknown" { // its last known disk state
				fmt.Fprintf(&b, ", %s", w)
			}
		case syncing && v.isSyncTarget():
			fmt.Fprintf(&b, "; %s: %s, %s, resyncing to this node: %s", p.name(), p.Role, p.diskState(), progress(&v))
		case syncing:
			fmt.Fprintf(&b, "; %s: %s, %s, resyncing to the peer: %s", p.name(), p.Role, p.diskState(), progress(&v))
		default:
			fmt.Fprintf(&b, "; %s: %s, %s%s", p.name(), p.Role, p.diskState(), p.verification())
		}
		if kib := s.mismatch(p); kib > 0 {
			fmt.Fprintf(&b, ", %d KiB out of sync", kib)
		}
	}
	if s.Suspended != "" {
		fmt.Fprintf(&b, "; writes are frozen: %s", s.Suspended)
	}
	return b.String()
}

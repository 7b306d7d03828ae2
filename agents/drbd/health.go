package drbd

import (
	"cmp"
	"fmt"
	"strings"

	"haven/agents"
)

// Health returns a monitor's outcome and reason.
func (s *Status) Health() (agents.Outcome, string) {
	switch {
	case !s.Configured:
		return agents.Stopped, "the resource is down"
	case !s.Primary():
		return agents.Stopped, ""
	}
	outcome, problems := s.primaryProblems()
	var reasons []string
	for _, p := range problems {
		reasons = append(reasons, p.String())
	}
	return outcome, strings.Join(reasons, "; ")
}

// primaryProblems returns the problems of a Primary, and the outcome of its monitor.
func (s *Status) primaryProblems() (agents.Outcome, []Problem) {
	for _, d := range s.Volumes {
		if d.Role != primary {
			return agents.Failed, []Problem{{Headline: fmt.Sprintf("volume %d (/dev/drbd%d) is %s while others are Primary", d.Volume, d.Minor, d.Role)}}
		}
	}

	good, reachable := s.upToDatePeer()
	var all []Problem
	switch disk := s.diskState(); {
	case disk == UpToDate:
	case !reachable:
		return agents.Failed, []Problem{{
			Headline: fmt.Sprintf("this node's disk is %s and no peer with good data is connected", disk),
			Impact:   "nothing can be read or written",
		}}
	case diskStateRank(disk) > diskStateRank(Inconsistent):
		all = append(all, Problem{
			Headline: fmt.Sprintf("LOCAL DISK LOST (%s)", disk),
			Impact:   fmt.Sprintf("all I/O goes to %s only", good.name()),
			Fix:      "move the group to " + good.name() + "\n" + s.replaceDiskFix(),
		})
	default:
		all = append(all, Problem{Headline: "this node's disk is " + disk, Impact: "missing blocks are read from " + good.name()})
	}
	if s.Suspended != "" {
		all = append(all, Problem{Headline: "writes are frozen", Cause: s.Suspended})
	}
	all = append(all, s.peerProblems()...)
	if len(all) > 0 {
		return agents.Soft, all
	}
	return agents.Running, nil
}

// peerProblems returns the problems with a Primary's peers.
func (s *Status) peerProblems() (all []Problem) {
	for i := range s.Peers {
		p := &s.Peers[i]
		v, syncing := p.syncing()
		switch {
		case !p.Connected() && s.Suspended != "":
			all = append(all, Problem{
				Headline: p.notConnected(),
				Fix: "after verifying that it is powered off, run: haven node confirm-fenced " + p.name() + "\n" +
					"if writes stay frozen, run: drbdadm resume-io " + s.Resource,
			})
		case !p.Connected():
			all = append(all, Problem{Headline: p.notConnected(), Impact: "new data is on this node only"})
		case syncing && v.isSyncTarget():
			all = append(all, Problem{Headline: fmt.Sprintf("resyncing from %s, %s", p.name(), coarseProgress(&v))})
		case syncing:
			all = append(all, Problem{
				Headline: fmt.Sprintf("%s is resyncing, %s", p.name(), coarseProgress(&v)),
				Impact:   "it cannot take over until the resync finishes",
			})
		case p.diskState() == Diskless:
			all = append(all, Problem{
				Headline: p.name() + " is Diskless and cannot take over",
				Fix:      "after fixing or replacing its disk, run: " + s.resyncCommand(p.Name),
			})
		case s.mismatch(p) > 0:
			all = append(all, s.mismatchProblem(p))
		case p.diskState() != UpToDate:
			all = append(all, Problem{Headline: fmt.Sprintf("the data on %s is %s", p.name(), p.diskState()), Impact: "that node cannot take over"})
		}
		if p.Role == primary {
			all = append(all, Problem{Headline: p.name() + " IS ALSO PRIMARY", Impact: "writes from two nodes destroy a file system"})
		}
	}
	return all
}

func (p *Peer) notConnected() string {
	return fmt.Sprintf("not connected to %s (%s)", p.name(), p.Connection)
}

// resyncCommand returns the command that overwrites a node's copy. If node is empty, the operator must choose one.
func (s *Status) resyncCommand(node string) string {
	return fmt.Sprintf("haven drbd resync %s %s", s.Resource, cmp.Or(node, "NODE"))
}

// replaceDiskFix is the fix for a failed disk of this node.
func (s *Status) replaceDiskFix() string {
	return "read the kernel log: journalctl -k\nafter fixing or replacing the disk, run: " + s.resyncCommand(s.host)
}

// mismatchProblem reports the blocks that drbdadm verify has found out of sync. DRBD cannot tell which copy is right.
func (s *Status) mismatchProblem(p *Peer) Problem {
	return Problem{
		Headline: fmt.Sprintf("drbdadm verify found %d KiB out of sync with %s", s.mismatch(p), p.name()),
		Fix:      "check both disks, then overwrite the bad replica: " + s.resyncCommand(""),
	}
}

// downProblem explains why a resource may be down.
func (k *Kernel) downProblem(s *Status) Problem {
	p := Problem{Headline: "the resource is down", Impact: "nothing is replicated to this node"}
	if k.history(s).diskFailed {
		p.Cause = "its disk has failed"
		p.Fix = s.replaceDiskFix()
		return p
	}
	p.Fix = "Haven brings it up if a group uses it, except in maintenance; look for errors: journalctl -u havend\n" +
		"if this node's disk is new, run: " + s.resyncCommand(s.host)
	return p
}

// coarseProgress describes resync progress in steps of 10 %, because every change of a monitor's
// reason adds a line to the history.
func coarseProgress(v *PeerVolume) string {
	if v.Sync == nil {
		return v.Replication
	}
	text := fmt.Sprintf("more than %d %% done", int(v.Sync.Percent/10)*10)
	if v.Sync.Percent < 10 {
		text = "less than 10 % done"
	}
	switch {
	case strings.HasPrefix(v.Replication, "Paused"):
		text += ", paused"
	case v.Sync.Stalled:
		text += ", stalled"
	}
	return text
}

// progress describes resync progress in detail.
func progress(v *PeerVolume) string {
	if v.Sync == nil {
		return v.Replication
	}
	text := v.Sync.String()
	if strings.HasPrefix(v.Replication, "Paused") {
		text += ", paused"
	}
	return text
}

// Problems returns the resource's problems on this node. A healthy Secondary has none.
func (k *Kernel) Problems(s *Status) (all []Problem) {
	switch {
	case !s.Configured:
		all = []Problem{k.downProblem(s)}
	case s.Primary():
		_, all = s.primaryProblems()
	default:
		all = s.secondaryProblems()
	}
	if p, found := k.splitBrainProblem(s); found {
		all = append(all, p)
	}
	return all
}

func (s *Status) secondaryProblems() (all []Problem) {
	if p, found := s.promotionObstacle(); found {
		return []Problem{p}
	}
	for i := range s.Peers {
		switch p := &s.Peers[i]; {
		case s.mismatch(p) > 0:
			all = append(all, s.mismatchProblem(p))
		case !p.Connected():
			all = append(all, Problem{Headline: p.notConnected(), Impact: "its writes are not replicated to this node"})
		}
	}
	return all
}

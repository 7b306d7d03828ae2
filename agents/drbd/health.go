package drbd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/agents"
	"haven/internal/phrase"
	"haven/problem"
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
		reasons = append(reasons, agents.Describe(p))
	}
	return outcome, strings.Join(reasons, "; ")
}

// primaryProblems returns the problems of a Primary, and the outcome of its monitor.
func (s *Status) primaryProblems() (agents.Outcome, []problem.Problem) {
	for _, d := range s.Volumes {
		if d.Role != primary {
			text := fmt.Sprintf("volume %d (/dev/drbd%d) is %s while others are Primary", d.Volume, d.Minor, d.Role)
			return agents.Failed, agents.Finding(codeDisk, text)
		}
	}

	good, reachable := s.upToDatePeer()
	var all []problem.Problem
	switch disk := s.diskState(); {
	case disk == UpToDate:
	case s.waitsForData():
		// The clients continue when a complete copy is back, whereas a stop would hang, and no node could be promoted.
		return agents.Soft, []problem.Problem{s.noDataProblem()}
	case !reachable:
		return agents.Failed, []problem.Problem{s.noDataProblem()}
	case s.hasLostDisk():
		all = append(all, problem.Problem{
			Code:     codeDisk,
			Headline: fmt.Sprintf("LOCAL DISK LOST (%s)", disk),
			Impact:   fmt.Sprintf("all I/O goes to %s only", good.name()),
			Fix: fmt.Sprintf("Haven moves the group to %s as soon as that node can take over; see: haven status --why\n", good.name()) +
				s.replaceDiskFix(),
		})
	default:
		all = append(all, problem.Problem{
			Code:     codeDisk,
			Headline: "this node's disk is " + disk,
			Impact:   "missing blocks are read from " + good.name(),
		})
	}
	if s.Suspended != "" {
		all = append(all, problem.Problem{Code: codeFrozen, Headline: "writes are frozen", Cause: s.Suspended})
	}
	for i := range s.Peers {
		p := &s.Peers[i]
		if fault := s.peerProblem(p); fault.Headline != "" {
			all = append(all, p.about(codePeer, fault))
		}
		if p.Role == primary {
			fault := problem.Problem{Headline: p.name() + " IS ALSO PRIMARY", Impact: "writes from two nodes destroy a file system"}
			all = append(all, p.about(codeSplitBrain, fault))
		}
	}
	if len(all) > 0 {
		return agents.Soft, all
	}
	return agents.Running, nil
}

// waitsForData reports whether DRBD has suspended the I/O of a Primary that can reach no complete copy.
func (s *Status) waitsForData() bool {
	_, reachable := s.upToDatePeer()
	return s.Primary() && s.diskState() != UpToDate && !reachable && s.Suspended != ""
}

// noDataProblem describes a Primary that can reach no complete copy. It never advises to resume the I/O, which would give
// the clients errors.
func (s *Status) noDataProblem() problem.Problem {
	p := problem.Problem{
		Code:     codeDisk,
		Headline: fmt.Sprintf("this node's disk is %s and no peer with good data is connected", s.diskState()),
		Impact:   "nothing can be read or written",
		Fix:      s.reattachFix(),
	}
	if s.Suspended == "" {
		return p
	}
	if slices.ContainsFunc(s.Peers, mayReturnWithData) {
		p.Impact = "all reads and writes wait for " + s.peerNames()
		p.Fix = "bring " + s.peerNames() + " and the replication link back"
	}
	const lastResort = "if the complete copy is lost for good, reset this node; haven status then shows what is left"
	p.Fix = strings.TrimSpace(p.Fix + "\n" + lastResort)
	return p
}

// mayReturnWithData reports whether a peer is away, and is not known to have outdated or incomplete data.
func mayReturnWithData(p Peer) bool {
	return !p.Connected() && p.diskState() != Outdated && p.diskState() != Inconsistent
}

// peerProblem returns the problem with one of a Primary's peers, without a code. The result is zero if the peer has no
// problem.
func (s *Status) peerProblem(p *Peer) problem.Problem {
	v, syncing := p.syncing()
	switch {
	case !p.Connected() && s.Suspended != "":
		return problem.Problem{
			Headline: p.notConnected(),
			Fix: "after verifying that the peer is powered off, run: haven node confirm-fenced " + p.name() + "\n" +
				"if writes stay frozen, run: drbdadm resume-io " + phrase.Shell(s.Resource),
		}
	case !p.Connected():
		return problem.Problem{Headline: p.notConnected(), Impact: "new data is on this node only"}
	case syncing && v.isSyncTarget():
		return problem.Problem{Headline: fmt.Sprintf("resyncing from %s, %s", p.name(), coarseProgress(&v))}
	case syncing:
		return problem.Problem{
			Headline: fmt.Sprintf("%s is resyncing, %s", p.name(), coarseProgress(&v)),
			Impact:   "it cannot take over until the resync finishes",
		}
	case p.diskState() == Diskless:
		return problem.Problem{
			Headline: p.name() + " is Diskless and cannot take over",
			Fix:      "after fixing or replacing its disk, run: " + s.resyncCommand(p.Name),
		}
	case s.mismatch(p) > 0:
		return s.mismatchProblem(p)
	case p.diskState() != UpToDate:
		return problem.Problem{Headline: fmt.Sprintf("the data on %s is %s", p.name(), p.diskState()), Impact: "that node cannot take over"}
	}
	return problem.Problem{}
}

// about returns a problem with a code, and with the peer as its subject.
func (p *Peer) about(code problem.Code, fault problem.Problem) problem.Problem {
	fault.Code = code
	fault.Peer = p.Name
	return fault
}

func (p *Peer) notConnected() string {
	return fmt.Sprintf("not connected to %s (%s)", p.name(), p.Connection)
}

// resyncCommand returns the command that overwrites a node's copy. If node is empty, the operator must choose one.
func (s *Status) resyncCommand(node string) string {
	return fmt.Sprintf("haven drbd resync %s %s", phrase.Shell(s.Resource), phrase.Shell(cmp.Or(node, "NODE")))
}

// failedDiskFix is the fix for a Secondary without a disk. A resync needs a complete copy on the peer.
func (s *Status) failedDiskFix() string {
	_, hasSource := s.upToDatePeer()
	if !s.Configured || hasSource || slices.ContainsFunc(s.Peers, mayReturnWithData) {
		return s.replaceDiskFix()
	}
	if slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.diskState() == Outdated }) {
		return s.reattachFix() + "\nif the disk is lost, replace it, and accept the peer's older data: " + s.resyncCommand(s.host)
	}
	return s.reattachFix()
}

// reattachFix brings back a failed disk that may have the only complete copy. Attaching a disk to a Primary has deadlocked
// DRBD 9.
func (s *Status) reattachFix() string {
	switch {
	case !s.hasLostDisk():
		return ""
	case s.Primary() && !IsVersion8(s.Version):
		return "when the disk works again, restart this node: systemctl reboot --force --force"
	}
	return "when the disk works again, run on this node: drbdadm attach " + phrase.Shell(s.Resource)
}

// replaceDiskFix is the fix for a failed disk of this node.
func (s *Status) replaceDiskFix() string {
	return "read the kernel log: journalctl -k\nafter fixing or replacing the disk, run: " + s.resyncCommand(s.host)
}

// mismatchProblem reports the blocks that drbdadm verify has found out of sync. DRBD cannot tell which copy is right.
func (s *Status) mismatchProblem(p *Peer) problem.Problem {
	return problem.Problem{
		Headline: fmt.Sprintf("drbdadm verify found %d KiB out of sync with %s", s.mismatch(p), p.name()),
		Fix:      "check both disks, then overwrite the bad replica: " + s.resyncCommand(""),
	}
}

// downProblem explains why a resource may be down.
func (k *Kernel) downProblem(s *Status) problem.Problem {
	p := problem.Problem{Code: codeDown, Headline: "the resource is down", Impact: "nothing is replicated to this node"}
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
func (k *Kernel) Problems(s *Status) (all []problem.Problem) {
	switch {
	case !s.Configured:
		all = []problem.Problem{k.downProblem(s)}
	case s.Primary():
		_, all = s.primaryProblems()
	default:
		all = s.secondaryProblems()
	}
	if p, found := k.splitBrainProblem(s); found {
		all = append(all, p)
	}
	for i := range all {
		all[i].Part = s.Resource
		all[i].Level = problem.Warn
	}
	return all
}

func (s *Status) secondaryProblems() (all []problem.Problem) {
	if p, decision := s.promotionObstacle(); decision != PromoteNow {
		return []problem.Problem{p}
	}
	for i := range s.Peers {
		switch p := &s.Peers[i]; {
		case s.mismatch(p) > 0:
			all = append(all, p.about(codePeer, s.mismatchProblem(p)))
		case !p.Connected():
			fault := problem.Problem{Headline: p.notConnected(), Impact: "the peer's writes are not replicated to this node"}
			all = append(all, p.about(codePeer, fault))
		}
	}
	return all
}

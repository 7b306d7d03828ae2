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
	for _, d := range s.Volumes {
		if d.Role != primary {
			return agents.Failed, fmt.Sprintf("volume %d (/dev/drbd%d) is %s while others are Primary", d.Volume, d.Minor, d.Role)
		}
	}

	good, reachable := s.upToDatePeer()
	state := agents.Running
	var warnings []string
	warn := func(format string, args ...any) {
		state = agents.Soft
		warnings = append(warnings, fmt.Sprintf(format, args...))
	}
	switch disk := s.diskState(); {
	case disk == UpToDate:
	case !reachable:
		return agents.Failed, fmt.Sprintf("this node's disk is %s and no peer with good data is connected: nothing can be read or written", disk)
	case diskStateRank(disk) > diskStateRank(Inconsistent):
		warn("LOCAL DISK LOST (%s): all I/O goes to %s only. Check journalctl -k, move the group to %s, "+
			"fix or replace the disk, then run: %s",
			disk, good.name(), good.name(), s.resyncCommand(s.host))
	default:
		warn("this node's disk is %s; missing blocks are read from %s", disk, good.name())
	}
	if s.Suspended != "" {
		warn("writes are frozen: %s", s.Suspended)
	}
	s.checkPeers(warn)
	return state, strings.Join(warnings, "; ")
}

// checkPeers calls warn for each problem with a Primary's peers.
func (s *Status) checkPeers(warn func(format string, args ...any)) {
	for i := range s.Peers {
		p := &s.Peers[i]
		v, syncing := p.syncing()
		switch {
		case !p.Connected() && s.Suspended != "":
			warn("not connected to %s (%s). After verifying that it is powered off, run: haven node confirm-fenced %[1]s; "+
				"if writes stay frozen, run: drbdadm resume-io %[3]s", p.name(), p.Connection, s.Resource)
		case !p.Connected():
			warn("not connected to %s (%s): new data is on this node only", p.name(), p.Connection)
		case syncing && v.isSyncTarget():
			warn("resyncing from %s, %s", p.name(), coarseProgress(&v))
		case syncing:
			warn("%s is resyncing, %s; it cannot take over until the resync finishes", p.name(), coarseProgress(&v))
		case p.diskState() == Diskless:
			warn("%s is Diskless and cannot take over. After fixing or replacing its disk, run: %s",
				p.name(), s.resyncCommand(p.Name))
		case s.mismatch(p) > 0:
			warn("%s", s.mismatchAdvice(p))
		case p.diskState() != UpToDate:
			warn("the data on %s is %s, so that node cannot take over", p.name(), p.diskState())
		}
		if p.Role == primary {
			warn("%s IS ALSO PRIMARY: writes from two nodes destroy a file system", p.name())
		}
	}
}

// resyncCommand returns the command that overwrites a node's copy. If node is empty, the operator must choose one.
func (s *Status) resyncCommand(node string) string {
	return fmt.Sprintf("haven drbd resync %s %s", s.Resource, cmp.Or(node, "NODE"))
}

// mismatchAdvice reports the blocks that drbdadm verify has found out of sync. DRBD cannot tell which copy is right.
func (s *Status) mismatchAdvice(p *Peer) string {
	return fmt.Sprintf("drbdadm verify found %d KiB out of sync with %s. Check both disks, then overwrite the bad replica: %s",
		s.mismatch(p), p.name(), s.resyncCommand(""))
}

// downAdvice explains why a resource may be down.
func (k *Kernel) downAdvice(s *Status) string {
	if k.history(s).diskFailed {
		return "the resource is down after a disk error: see journalctl -k; after fixing or replacing the disk, run: " + s.resyncCommand(s.host)
	}
	return "the resource is down, so nothing is replicated to this node. Haven brings it up if a group uses it, " +
		"except in maintenance; see journalctl -u havend for errors. If this node's disk is new, run: " +
		s.resyncCommand(s.host)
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

// Problems returns the resource's problems on this node, one sentence each, with their fixes.
// A healthy Secondary has none.
func (k *Kernel) Problems(s *Status) []string {
	var all []string
	state, text := s.Health()
	switch {
	case !s.Configured:
		all = append(all, k.downAdvice(s))
	case state == agents.Soft || state == agents.Failed:
		all = append(all, text)
	case !s.Primary():
		if st := s.CopyState(true); st.Unfit != "" {
			all = append(all, st.Unfit)
			break
		}
		for i := range s.Peers {
			switch p := &s.Peers[i]; {
			case s.mismatch(p) > 0:
				all = append(all, s.mismatchAdvice(p))
			case !p.Connected():
				all = append(all, fmt.Sprintf("not connected to %s (%s): its writes are not replicated to this node", p.name(), p.Connection))
			}
		}
	}
	if d := k.splitBrainAdvice(s); d != "" {
		all = append(all, d)
	}
	return all
}

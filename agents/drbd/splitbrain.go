package drbd

import (
	"fmt"

	"haven/agents"
	"haven/internal/phrase"
	"haven/problem"
)

// splitBrainProblem detects a split brain, in which both nodes were Primary while disconnected and DRBD refuses to
// reconnect them. The result is false if no split brain is visible on this node. Only the kernel log records a split
// brain; once the log is overwritten, StandAlone is the only sign.
func (k *Kernel) splitBrainProblem(s *Status) (problem.Problem, bool) {
	for i := range s.Peers {
		p := &s.Peers[i]
		disconnected := p.Connection == StandAlone || p.Connection == "WFConnection" || p.Connection == "Connecting"
		if !disconnected {
			continue
		}
		if s.Hold != NoHold {
			return s.holdProblem(), true
		}
		cause := k.history(s).cause
		if cause == causeSplitBrain {
			return problem.Problem{
				Code:     codeSplitBrain,
				Headline: "SPLIT BRAIN",
				Cause:    fmt.Sprintf("this node and %s have both written while disconnected, and DRBD refuses to reconnect them", p.name()),
				Fix:      s.splitBrainRecovery(p),
			}, true
		}
		if p.Connection == StandAlone && cause != causeUnknown {
			return problem.Problem{
				Code:     codeStandAlone,
				Headline: "DRBD is disconnected, and Haven is trying to reconnect it",
				Fix:      "if this persists, read the kernel log: journalctl -k",
			}, true
		}
		if p.Connection == StandAlone {
			return problem.Problem{
				Code:     codeStandAlone,
				Headline: "DRBD is not trying to reconnect to " + p.name(),
				Fix: "after a drbdadm disconnect, run: drbdadm connect " + phrase.Shell(s.Resource) + "\n" +
					"if the connection drops again, it is a split brain; " + s.splitBrainRecovery(p),
			}, true
		}
	}
	return problem.Problem{}, false
}

// holdProblem explains why Haven keeps a resource disconnected.
func (s *Status) holdProblem() problem.Problem {
	if s.Hold == HoldUntilJoin {
		return problem.Problem{
			Code:     codeStandAlone,
			Headline: "Haven connects DRBD as soon as this node has joined the cluster",
			Fix:      "if this persists, see: haven status",
		}
	}
	return problem.Problem{
		Code:     codeStandAlone,
		Headline: "Haven keeps DRBD disconnected, because a node was restored from a backup",
		Fix:      "unless haven status says that Haven does it, overwrite the replica that you do not need: " + s.resyncCommand(""),
	}
}

// splitBrainSuffix formats splitBrainProblem as a suffix for a reason.
func splitBrainSuffix(k *Kernel, s *Status) string {
	if p, found := k.splitBrainProblem(s); found {
		return "; " + agents.Describe(p)
	}
	return ""
}

// splitBrainRecovery tells how to resolve a split brain. Only a Primary knows which copy is in use.
func (s *Status) splitBrainRecovery(p *Peer) string {
	if s.Primary() {
		return fmt.Sprintf("to keep this node's data and discard the changes of %s: %s", p.name(), s.resyncCommand(p.Name))
	}
	return "to discard the changes of one node: " + s.resyncCommand("")
}

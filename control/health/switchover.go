package health

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/internal/phrase"
	"haven/problem"
)

// switchoverOf returns the planned move that a running group's database is preparing for, or nil.
func switchoverOf(g api.GroupStatus) *replication.Switchover {
	if g.Database == nil || g.State != api.GroupRunning {
		return nil
	}
	return g.Database.Switchover
}

// SwitchoverWait says what the planned move of a group's database is waiting for, or returns "" if it is not waiting.
func SwitchoverWait(g api.GroupStatus) string {
	s := switchoverOf(g)
	switch {
	case s == nil, s.Step == replication.SwitchoverReady:
		return ""
	case s.Step == replication.SwitchoverCheckpoint:
		return "the primary on " + g.Owner + " is taking a checkpoint"
	case s.Step == replication.SwitchoverStatement:
		return "a statement on " + g.Owner + " has changed many rows and must finish first, because its rollback would delay the move"
	}

	text := "the replica on " + s.Successor + " must catch up first"
	for _, x := range g.Database.Servers {
		switch {
		case x.Node != s.Successor:
		case !x.Connected:
			text += "; it is not connected to the primary"
		case x.Lag > 0:
			text += "; it is " + phrase.Duration(lagOf(x)) + " behind"
		}
	}
	return text
}

// DescribeSwitchover returns a sentence about a group whose SwitchoverWait is not empty.
func DescribeSwitchover(g api.GroupStatus) string {
	text := fmt.Sprintf("%s is still running on %s: %s", g.Name, g.Owner, SwitchoverWait(g))
	if cancel := cancelSwitchover(g); cancel != "" {
		text += " (to cancel: " + cancel + ")"
	}
	return text
}

// assessSwitchover reports a planned move that is waiting. The command that has caused the move may have ended long
// ago.
func (a *assessment) assessSwitchover(g api.GroupStatus) {
	cause := SwitchoverWait(g)
	if cause == "" {
		return
	}
	s := switchoverOf(g)
	fix := "none needed; the move continues automatically"
	if s.Stalled {
		fix = "look on " + s.Successor + " for a long statement, a lock held by a query, or paused replication; the move then continues automatically"
	}
	if cancel := cancelSwitchover(g); cancel != "" {
		fix = lines(fix, "to cancel the move: "+cancel)
	}
	a.report(problem.Problem{
		Code:     groupChanging,
		Level:    problem.Warn,
		Headline: headline("%s is waiting to move from %s to %s", g.Name, g.Owner, s.Successor),
		Plural:   "are waiting to move from " + g.Owner + " to " + s.Successor,
		Cause:    cause,
		Impact:   "none; " + g.Owner + " keeps serving until then",
		Fix:      fix,
	})
}

// cancelSwitchover returns the command that takes back the override behind a switchover, or "" if there is none.
func cancelSwitchover(g api.GroupStatus) string {
	overrides := []placement.ReasonCode{placement.ReasonStandby, placement.ReasonBanned}
	for _, w := range g.Why {
		if w.Node == g.Owner && slices.Contains(overrides, w.Code) {
			return w.Command
		}
	}
	if g.Moved != "" {
		return "haven resource clear " + phrase.Shell(g.Name)
	}
	return ""
}

// DatabaseBusy reports whether a group's database makes progress with a switchover or a recovery.
func DatabaseBusy(g api.GroupStatus) bool {
	if SwitchoverWait(g) != "" {
		return !switchoverOf(g).Stalled
	}
	return recoveryOf(g) != ""
}

// recoveryOf returns the progress of a server that a group may be waiting for before it can run, or "".
func recoveryOf(g api.GroupStatus) string {
	if g.Database == nil || g.State == api.GroupRunning {
		return ""
	}
	for _, x := range g.Database.Servers {
		isCandidate := x.Node == g.Owner || g.Owner == "" && (x.InSync || x.Node == g.Database.Primary)
		recovers := x.Role == replication.RoleStarting || x.Role == replication.RoleDetached
		if isCandidate && recovers && x.Progress != "" {
			return "the server on " + x.Node + " is " + x.Progress
		}
	}
	return ""
}

// recoveryFix returns the fix for a group that is down during a recovery, or "".
func recoveryFix(g api.GroupStatus) string {
	if recoveryOf(g) == "" {
		return ""
	}
	return "wait for the recovery to finish; Haven restarts the server if it makes no progress"
}

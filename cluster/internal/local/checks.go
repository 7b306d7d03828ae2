package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// handleCheck records the result of a check.
func (ln *Node) handleCheck(ev protocol.Checked) {
	r := ln.checkResult(ev.Check)
	switch {
	case r == nil:
		first := protocol.CheckReport{Check: ev.Check, OK: ev.OK, Reason: ev.Reason, Output: ev.Output, Since: ln.Now.Wall}
		ln.checks = append(ln.checks, first)
		if !ev.OK {
			ln.logCheck(ev)
		}
	case r.OK != ev.OK:
		r.OK = ev.OK
		r.Reason = ev.Reason
		r.Output = ev.Output
		r.Since = ln.Now.Wall
		ln.logCheck(ev)
	case r.Reason != ev.Reason || r.Output != ev.Output:
		r.Reason = ev.Reason
		r.Output = ev.Output
	default:
		return
	}
	ln.Invalidate()
}

func (ln *Node) logCheck(ev protocol.Checked) {
	if ev.OK {
		ln.Note(api.LevelInfo, api.NoticeCheck, "", "", "check %s is passing again", ev.Check)
	} else {
		n := api.Notice{Level: api.LevelWarn, Kind: api.NoticeCheck, Output: ev.Output}
		ln.Publish(n, "check %s is failing: %s", ev.Check, ev.Reason)
	}
}

// checkResult returns the newest result of a check, or nil.
func (ln *Node) checkResult(name string) *protocol.CheckReport {
	for i := range ln.checks {
		if ln.checks[i].Check == name {
			return &ln.checks[i]
		}
	}
	return nil
}

// runsCheck reports whether a check applies to this node.
func (ln *Node) runsCheck(name string) bool {
	check, _ := ln.consensus.Config().ServiceCheck(name)
	return check.AppliesTo(ln.Self)
}

// configuredChecks returns the results of the checks that are still configured.
func (ln *Node) configuredChecks() []protocol.CheckReport {
	cfg := ln.consensus.Config()
	configured := make(map[string]bool, len(cfg.Checks))
	for i := range cfg.Checks {
		configured[cfg.Checks[i].Name] = true
	}
	return slices.DeleteFunc(slices.Clone(ln.checks), func(r protocol.CheckReport) bool { return !configured[r.Check] })
}

// strictCheckUnmet reports whether a strict check of the group has not passed on this node. The node keeps its
// grant over a reboot, and would otherwise start the group before the coordinator has a result.
func (ln *Node) strictCheckUnmet(lg *localGroup) bool {
	def, _ := ln.consensus.Log.State.Configured(lg.name)
	return slices.ContainsFunc(def.Needs, func(need config.Need) bool {
		if !need.Strict || !ln.runsCheck(need.Check) {
			return false
		}
		result := ln.checkResult(need.Check)
		return result == nil || !result.OK
	})
}

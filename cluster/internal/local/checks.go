package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// handleCheck takes the result of a check. An instance reports its result when it knows why the check fails.
func (ln *Node) handleCheck(ev protocol.Checked) {
	ln.syncInstances()
	if x := ln.findInstance(func(x *instance) bool { return x.def.Name == ev.Check }); x != nil {
		x.handleCheck(ev)
		return
	}
	ln.recordCheck(reportOfCheck(ev))
}

func reportOfCheck(ev protocol.Checked) protocol.CheckReport {
	return protocol.CheckReport{Check: ev.Check, OK: ev.OK, Reason: ev.Reason, Output: ev.Output}
}

// recordCheck puts a result into this node's report, and sets its Since.
func (ln *Node) recordCheck(next protocol.CheckReport) {
	next.Since = ln.Now.Wall
	switch r := ln.checkResult(next.Check); {
	case r == nil:
		ln.checks = append(ln.checks, next)
		if !next.OK {
			ln.logCheck(next)
		}
	case r.OK != next.OK:
		*r = next
		ln.logCheck(next)
	default:
		next.Since = r.Since
		if *r == next {
			return
		}
		*r = next
	}
	ln.Invalidate()
}

func (ln *Node) logCheck(r protocol.CheckReport) {
	if r.OK {
		ln.Note(api.LevelInfo, api.NoticeCheck, "", "", "check %s is passing again", r.Check)
	} else if r.Instance == api.InstanceRestarting {
		ln.Note(api.LevelInfo, api.NoticeCheck, "", "", "check %s does not pass while its service starts", r.Check)
	} else {
		n := api.Notice{Level: api.LevelWarn, Kind: api.NoticeCheck, Output: r.Output}
		ln.Publish(n, "check %s is failing: %s", r.Check, r.Reason)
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

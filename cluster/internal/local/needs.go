package local

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// Checked records the result of a check.
func (ln *Node) Checked(ev protocol.Checked) {
	i := slices.IndexFunc(ln.checks, func(r protocol.CheckReport) bool { return r.Check == ev.Check })
	switch {
	case i < 0:
		ln.checks = append(ln.checks, protocol.CheckReport{Check: ev.Check, OK: ev.OK, Reason: ev.Reason, Since: ln.Now.Wall})
		if !ev.OK {
			ln.Note(api.LevelWarn, api.NoticeCheck, "", "", "check %s fails: %s", ev.Check, ev.Reason)
		}
	case ln.checks[i].OK == ev.OK && ln.checks[i].Reason == ev.Reason:
		return
	default:
		r := &ln.checks[i]
		if r.OK != ev.OK {
			r.OK, r.Since = ev.OK, ln.Now.Wall
			if ev.OK {
				ln.Note(api.LevelInfo, api.NoticeCheck, "", "", "check %s passes again", ev.Check)
			} else {
				ln.Note(api.LevelWarn, api.NoticeCheck, "", "", "check %s fails: %s", ev.Check, ev.Reason)
			}
		}
		r.Reason = ev.Reason
	}
	ln.Invalidate()
}

// checkReports returns the results of the checks that are still configured.
func (ln *Node) checkReports() []protocol.CheckReport {
	cfg := ln.consensus.Config()
	return slices.DeleteFunc(slices.Clone(ln.checks), func(r protocol.CheckReport) bool {
		_, configured := cfg.ServiceCheck(r.Check)
		return !configured
	})
}

// lacksStrictNeed reports whether a strict check of the group has not passed on this node. The node keeps its
// grant over a reboot, and would otherwise start the group before the coordinator has a result.
func (ln *Node) lacksStrictNeed(lg *localGroup) bool {
	def, _ := ln.consensus.Log.State.Configured(lg.name)
	return slices.ContainsFunc(def.Needs, func(need config.Need) bool {
		check, _ := ln.consensus.Config().ServiceCheck(need.Check)
		return need.Strict && check.AppliesTo(ln.Self) && !slices.ContainsFunc(ln.checks, func(r protocol.CheckReport) bool { return r.Check == need.Check && r.OK })
	})
}

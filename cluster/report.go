package cluster

import (
	"cmp"
	"slices"
)

// renewReport looks at what runs here and reports whether that has changed.
func (h *host) renewReport() bool {
	renewed := h.report == 0 || h.told != len(h.runners)
	for _, r := range h.looked {
		if rep := h.reportOf(r); !sameReport(&rep, &r.told) {
			r.told, renewed = rep, true
		}
	}
	proved := h.checkReports()
	if !renewed && slices.Equal(proved, h.proved) {
		return false
	}
	h.proved, h.told = proved, len(h.runners)
	h.report++
	h.changed, h.stale = true, true
	return true
}

// reports are those of all groups, as told last.
func (h *host) reports() []GroupReport {
	all := make([]GroupReport, 0, len(h.runners))
	for _, r := range h.sorted() {
		if r.told.Group != "" {
			all = append(all, r.told)
		}
	}
	return all
}

func (h *host) reportOf(r *runner) GroupReport {
	s := h.replica.log.state
	rep := GroupReport{Group: r.name, State: h.stateOf(r), Since: r.since, Failures: slices.Clone(r.failures),
		Permanent: r.lifetime == LifetimeForever && r.lifetimeSet && !h.replica.disk.busy()}
	if g := s.Groups[r.name]; g != nil {
		rep.Index = g.Index
	}
	if h.replica.heal.pending {
		rep.Served = h.replica.apart(h.replica.follow.from, r.since)
	}
	if look, ok := h.looks[r.name]; ok && look.Digest == s.Digest {
		rep.Look, rep.Looked = cmp.Or(look.Lacks, fitting), look.Digest
	}
	rep.Resources = make([]ResourceStatus, 0, len(r.members))
	for _, m := range r.members {
		why := m.reason
		if m.lacks != "" {
			why, rep.Lacks = m.lacks, cmp.Or(rep.Lacks, m.res.Name+": "+m.lacks)
		}
		if m.soft != "" {
			why, rep.Soft = m.soft, rep.Soft || m.res.Address
		}
		rep.weigh(m.res.Name, m.worth)
		if y, ok := m.copyOf(); ok {
			rep.Copies = append(rep.Copies, y)
		}
		rep.Resources = append(rep.Resources, ResourceStatus{Name: m.res.Name, Agent: m.res.Agent, Node: h.node, State: m.state, Reason: why, Detail: m.worth.Detail})
	}
	return rep
}

// stateOf is the state as reported. A runner that still holds an old definition
// knows nothing of the resources of the new one.
func (h *host) stateOf(r *runner) GroupState {
	state := r.state(h.keeps(r))
	if g := h.replica.log.state.Groups[r.name]; state == GroupStopped && g != nil && !sameResources(r.def.Resources, g.Group.Resources) {
		return GroupUnknown
	}
	return state
}

// state sums the group up for the report. "stopped" is a promise: everything
// is known to be stopped and nothing is under way.
func (r *runner) state(keeps bool) GroupState {
	switch {
	case r.any(ResourceStopFailed), r.any(ResourceBlocked):
		return GroupBlocked
	case r.any(ResourceUnknown):
		return GroupUnknown
	case r.op == 0 && r.allStopped() && !keeps:
		return GroupStopped
	case r.all(ResourceRunning):
		if keeps {
			return GroupRunning
		}
		return GroupStopping
	case r.any(ResourceFailed) && r.op == 0:
		return GroupFailed
	case r.allStopped() && r.op == 0:
		return GroupStopped
	case keeps:
		return GroupStarting
	}
	return GroupStopping
}

// inspected takes what this node lacks for a group.
func (h *host) inspected(ev Inspected) {
	if h.looks[ev.Group] != ev {
		h.looks[ev.Group] = ev
		h.touchGroup(ev.Group)
	}
}

func sameReport(x, y *GroupReport) bool {
	return x.Group == y.Group && x.State == y.State && x.Index == y.Index && x.Since == y.Since && x.Served == y.Served && x.Soft == y.Soft && x.Lacks == y.Lacks && x.Look == y.Look && x.Looked == y.Looked && x.Worth == y.Worth && x.Permanent == y.Permanent &&
		slices.Equal(x.Resources, y.Resources) && slices.Equal(x.Copies, y.Copies) && slices.Equal(x.Failures, y.Failures)
}

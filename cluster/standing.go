package cluster

// Standing is the state of one node's copy of a resource's data, as the storage reports it.
type Standing struct {
	// Rank orders the candidates for a failover: 0 is best.
	Rank int `json:"r,omitempty"`
	// Unfit says why the resource must not be started here now; empty: it may be.
	Unfit string `json:"u,omitempty"`
	// Sole says why no other node could take over now, or is empty. While it is set, an order
	// needs --force to move the group.
	Sole string `json:"s,omitempty"`
	// Whole means that another node is known to have a complete copy.
	Whole bool `json:"w,omitempty"`
	// Detail is one line for people.
	Detail string `json:"d,omitempty"`
}

// standing is what a node has reported of its copies of a group's data.
func (pl *placer) standing(group, node string) Standing {
	if p := pl.coordinator.peers[node]; p != nil {
		return p.report[group].Worth
	}
	return Standing{}
}

// judged records and logs the state of this node's copy of a resource's data.
func (h *host) judged(ev Judged) {
	lg := h.groups[ev.Group]
	if lg == nil {
		return
	}
	for _, lr := range lg.resources {
		if lr.def.Name != ev.Resource {
			continue
		}
		h.sawCopy(lr, ev.Standing.Whole)
		if lr.standing == ev.Standing {
			continue
		}
		say := func(kind, before, now, begins, ends string) {
			switch {
			case before == "" && now != "":
				h.note("warn", kind, lg.name, lr.def.Name, "%s/%s "+begins+": %s", lg.name, lr.def.Name, now)
			case before != "" && now == "":
				h.note("info", kind, lg.name, lr.def.Name, "%s/%s "+ends, lg.name, lr.def.Name)
			}
		}
		if lr.state == ResourceRunning {
			say("bound", lr.standing.Sole, ev.Standing.Sole, "must stay here", "may leave this node again")
		} else {
			say("unfit", lr.standing.Unfit, ev.Standing.Unfit, "cannot start here", "could start here again")
		}
		lr.standing = ev.Standing
		h.touchGroup(lg.name)
	}
}

// weigh merges a resource's Standing into the group's. The worst one counts.
func (rep *GroupReport) weigh(name string, s Standing) {
	rep.Worth.Rank = max(rep.Worth.Rank, s.Rank)
	if rep.Worth.Unfit == "" && s.Unfit != "" {
		rep.Worth.Unfit = name + ": " + s.Unfit
	}
	if rep.Worth.Sole == "" && s.Sole != "" {
		rep.Worth.Sole = name + ": " + s.Sole
	}
}

package cluster

// Standing is what one node's copy of a resource's data is worth. The storage
// itself knows it; the core only goes by it.
type Standing struct {
	// Rank orders the nodes that could start the resource when its owner cannot: 0
	// is as good as can be, larger ones come later.
	Rank int `json:"r,omitempty"`
	// Unfit says why the resource must not be started here now; empty: it may be.
	Unfit string `json:"u,omitempty"`
	// Sole says why no other node could take over from this one now, so that the
	// group must not leave it by choice; empty: one could.
	Sole string `json:"s,omitempty"`
	// Whole says that another node has been seen to have all that this one has.
	Whole bool `json:"w,omitempty"`
	// Detail is one line for people.
	Detail string `json:"d,omitempty"`
}

// standing is what a node has reported of its copies of a group's data.
func (c *coordinator) standing(group, node string) Standing {
	if p := c.peers[node]; p != nil {
		return p.report[group].Worth
	}
	return Standing{}
}

// judged takes what this node's copy of a resource is worth.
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

// weigh adds what a member's copy of its data is worth: the worst counts.
func (rep *GroupReport) weigh(name string, s Standing) {
	rep.Worth.Rank = max(rep.Worth.Rank, s.Rank)
	if rep.Worth.Unfit == "" && s.Unfit != "" {
		rep.Worth.Unfit = name + ": " + s.Unfit
	}
	if rep.Worth.Sole == "" && s.Sole != "" {
		rep.Worth.Sole = name + ": " + s.Sole
	}
}

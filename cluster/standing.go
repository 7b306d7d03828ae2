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

// worth is what a node has reported of its copies of a group's data.
func (c *coordinator) worth(group, node string) Standing {
	if p := c.peers[node]; p != nil {
		return p.report[group].Worth
	}
	return Standing{}
}

// judged takes what this node's copy of a resource is worth.
func (h *host) judged(ev Judged) {
	r := h.runners[ev.Group]
	if r == nil {
		return
	}
	for _, m := range r.members {
		if m.res.Name != ev.Resource {
			continue
		}
		h.sawCopy(m, ev.Standing.Whole)
		if m.worth == ev.Standing {
			continue
		}
		say := func(kind, before, now, begins, ends string) {
			switch {
			case before == "" && now != "":
				h.note("warn", kind, r.name, m.res.Name, "%s/%s "+begins+": %s", r.name, m.res.Name, now)
			case before != "" && now == "":
				h.note("info", kind, r.name, m.res.Name, "%s/%s "+ends, r.name, m.res.Name)
			}
		}
		if m.state == ResourceRunning {
			say("bound", m.worth.Sole, ev.Standing.Sole, "must stay here", "may leave this node again")
		} else {
			say("unfit", m.worth.Unfit, ev.Standing.Unfit, "cannot start here", "could start here again")
		}
		m.worth = ev.Standing
		h.touchGroup(r.name)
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

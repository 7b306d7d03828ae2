package health

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster"
	"haven/cluster/placement"
	"haven/internal/phrase"
)

// linked returns the groups that one of the given ones leads to, directly or through others.
func linked(s cluster.Status, from []cluster.GroupStatus, leads func(from, to *cluster.GroupStatus) bool) []cluster.GroupStatus {
	all := slices.Clone(from)
	seen := map[string]bool{}
	for _, g := range from {
		seen[g.Name] = true
	}
	for i := 0; i < len(all); i++ {
		for j := range s.Groups {
			if to := &s.Groups[j]; leads(&all[i], to) && !seen[to.Name] {
				all = append(all, *to)
				seen[to.Name] = true
			}
		}
	}
	return all[len(from):]
}

// dependents returns the groups that run after one of these.
func dependents(s cluster.Status, of ...cluster.GroupStatus) []cluster.GroupStatus {
	return linked(s, of, func(from, to *cluster.GroupStatus) bool { return slices.Contains(to.After, from.Name) })
}

// deadPrerequisite returns a group that x runs after, and that does not start without an operator; or nil.
func deadPrerequisite(s cluster.Status, x cluster.GroupStatus) *cluster.GroupStatus {
	if len(x.After) == 0 {
		return nil
	}
	for _, first := range linked(s, []cluster.GroupStatus{x}, func(from, to *cluster.GroupStatus) bool { return slices.Contains(from.After, to.Name) }) {
		if staysDown(first) {
			return &first
		}
	}
	return nil
}

// staysDown reports whether a group does not run, and needs an operator for a reason of its own.
func staysDown(x cluster.GroupStatus) bool {
	untouched := slices.ContainsFunc(x.Why, func(w cluster.Reason) bool {
		return w.Code == placement.ReasonFrozen || w.Code == placement.ReasonHalted
	})
	return !x.Wanted || excludedEverywhere(x) || x.State == cluster.GroupBlocked && !beingFenced(x) ||
		untouched && x.State != cluster.GroupRunning && x.State != cluster.GroupUnknown
}

// heldUp returns why a group cannot be stopped before an operator has seen to one that runs after it, or nil.
func heldUp(x cluster.GroupStatus) *cluster.Reason {
	if i := slices.IndexFunc(x.Why, func(w cluster.Reason) bool { return w.Code == placement.ReasonHeldUp }); i >= 0 {
		return &x.Why[i]
	}
	return nil
}

func (a *assessment) heldUp(g cluster.GroupStatus) {
	if w := heldUp(g); w != nil {
		a.add(Warn, fmt.Sprintf("group %s waits to be stopped%s: %s", g.Name, phrase.On(g.Owner), w.Brief()), cmp.Or(w.Command, "haven status --why"))
	}
}

func failedHeldUp(x cluster.GroupStatus) Progress {
	return failed(cluster.CodeUnsatisfied, "group %s still runs%s: %s; the order stands", x.Name, phrase.On(x.Owner), heldUp(x).Text)
}

// inOrder corrects own, the progress of a group by itself, by the groups that it runs after and that run after it.
// The order is done when those that it has interrupted run again.
func (g *Goal) inOrder(s cluster.Status, x cluster.GroupStatus, own Progress) Progress {
	if !own.Final {
		if heldUp(x) != nil {
			return failedHeldUp(x)
		}
		if first := deadPrerequisite(s, x); first != nil && x.Wanted && x.Owner == "" {
			return failed(cluster.CodeUnsatisfied, "group %s does not run: it runs after %s, which is %s%s",
				x.Name, first.Name, first.State, whyNotAsWanted(*first))
		}
		return own
	}
	if own.Code != cluster.CodeOK {
		return own
	}
	for _, d := range dependents(s, x) {
		switch {
		case !d.Wanted:
		case d.State == cluster.GroupRunning:
			v := g.runs(d)
			if !v.Final {
				return pending("%s; %s", own.Text, v.Text)
			}
			own.Text = own.Text + "; " + v.Text
			own.Fresh = own.Fresh || v.Fresh
		case x.State != cluster.GroupRunning:
			own.Text += fmt.Sprintf("; group %s is stopped with it", d.Name)
		case staysDown(d) || deadPrerequisite(s, d) != nil:
			own.Text += fmt.Sprintf("; group %s does not run%s", d.Name, whyNotAsWanted(d))
		default:
			return pending("%s, but group %s is %s%s", own.Text, d.Name, d.State, whyNotAsWanted(d))
		}
	}
	return own
}

// StopsToo returns a clause about the running groups that an order stops because they run after one that it stops or
// moves, or about the stopped group that a started one waits for; or "". s is from before the order, and r is its result.
func StopsToo(s cluster.Status, o cluster.Order, r cluster.OrderResult) string {
	node := cmp.Or(o.Node, r.Node)
	var stopped []cluster.GroupStatus
	for _, g := range s.Groups {
		if g.Name == o.Group && g.StoppedWith != "" && (o.Verb == cluster.OrderStart || o.Verb == cluster.OrderRestart) {
			return fmt.Sprintf("it runs after %s, which is stopped by order: haven resource start %[1]s", g.StoppedWith)
		}
		if g.Owner != "" && takesFromOwner(o.Verb, o.Group == g.Name, node == g.Owner) {
			stopped = append(stopped, g)
		}
	}
	var names []string
	for _, d := range dependents(s, stopped...) {
		if d.Owner != "" {
			names = append(names, d.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	text := "what runs after it stops first: "
	if o.Group == "" {
		text = "what runs after its groups stops first: "
	}
	text += phrase.And(names)
	if o.Verb != cluster.OrderStop {
		text += ", and starts again afterwards"
	}
	return text
}

// takesFromOwner reports whether an order stops a group on purpose. named and onOwner say whether it names the group and its owner.
func takesFromOwner(v cluster.Verb, named, onOwner bool) bool {
	switch v {
	case cluster.OrderStop, cluster.OrderRestart:
		return named
	case cluster.OrderMove:
		return named && !onOwner
	case cluster.OrderBan:
		return named && onOwner
	}
	return v == cluster.OrderStandby && onOwner
}

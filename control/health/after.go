package health

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/internal/phrase"
)

// linked returns the groups that one of the given ones leads to, directly or through others.
func linked(s api.Status, from []api.GroupStatus, leads func(from, to *api.GroupStatus) bool) []api.GroupStatus {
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
func dependents(s api.Status, of ...api.GroupStatus) []api.GroupStatus {
	return linked(s, of, func(from, to *api.GroupStatus) bool { return slices.Contains(to.After, from.Name) })
}

// deadPrerequisite returns a group that x runs after, and that does not start without an operator; or nil.
func deadPrerequisite(s api.Status, x api.GroupStatus) *api.GroupStatus {
	if len(x.After) == 0 {
		return nil
	}
	for _, first := range linked(s, []api.GroupStatus{x}, func(from, to *api.GroupStatus) bool { return slices.Contains(from.After, to.Name) }) {
		if staysDown(first) {
			return &first
		}
	}
	return nil
}

// staysDown reports whether a group does not run, and needs an operator for a reason of its own.
func staysDown(x api.GroupStatus) bool {
	untouched := slices.ContainsFunc(x.Why, func(w api.Reason) bool {
		return w.Code == placement.ReasonFrozen || w.Code == placement.ReasonHalted
	})
	return !x.Wanted || excludedEverywhere(x) || x.State == api.GroupBlocked && !beingFenced(x) ||
		untouched && x.State != api.GroupRunning && x.State != api.GroupUnknown
}

// heldUp returns why a group cannot be stopped before an operator has seen to one that runs after it, or nil.
func heldUp(x api.GroupStatus) *api.Reason {
	if i := slices.IndexFunc(x.Why, func(w api.Reason) bool { return w.Code == placement.ReasonHeldUp }); i >= 0 {
		return &x.Why[i]
	}
	return nil
}

func (a *assessment) heldUp(g api.GroupStatus) {
	if w := heldUp(g); w != nil {
		a.add(Warn, fmt.Sprintf("group %s waits to be stopped%s: %s", g.Name, phrase.On(g.Owner), w.Brief()), cmp.Or(w.Command, "haven status --why"))
	}
}

func failedHeldUp(x api.GroupStatus) Progress {
	return failed(api.CodeUnsatisfied, "group %s still runs%s: %s; the order stands", x.Name, phrase.On(x.Owner), heldUp(x).Text)
}

// inOrder corrects own, the progress of a group by itself, by the groups that it runs after and that run after it.
// The order is done when those that it has interrupted run again.
func (g *Goal) inOrder(s api.Status, x api.GroupStatus, own Progress) Progress {
	if !own.Final {
		if heldUp(x) != nil {
			return failedHeldUp(x)
		}
		if first := deadPrerequisite(s, x); first != nil && x.Wanted && x.Owner == "" {
			return failed(api.CodeUnsatisfied, "group %s does not run: it runs after %s, which is %s%s",
				x.Name, first.Name, first.State, whyNotAsWanted(*first))
		}
		return own
	}
	if own.Code != api.CodeOK {
		return own
	}
	for _, d := range dependents(s, x) {
		switch {
		case !d.Wanted:
		case d.State == api.GroupRunning:
			v := g.runs(d)
			if !v.Final {
				return pending("%s; %s", own.Text, v.Text)
			}
			own.Text = own.Text + "; " + v.Text
			own.Fresh = own.Fresh || v.Fresh
		case x.State != api.GroupRunning:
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
func StopsToo(s api.Status, o api.Order, r api.OrderResult) string {
	node := cmp.Or(o.Node, r.Node)
	var stopped []api.GroupStatus
	for _, g := range s.Groups {
		if g.Name == o.Group && g.StoppedWith != "" && (o.Verb == api.OrderStart || o.Verb == api.OrderRestart) {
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
	if o.Verb != api.OrderStop {
		text += ", and starts again afterwards"
	}
	return text
}

// takesFromOwner reports whether an order stops a group on purpose. named and onOwner say whether it names the group and its owner.
func takesFromOwner(v api.Verb, named, onOwner bool) bool {
	switch v {
	case api.OrderStop, api.OrderRestart:
		return named
	case api.OrderMove:
		return named && !onOwner
	case api.OrderBan:
		return named && onOwner
	}
	return v == api.OrderStandby && onOwner
}

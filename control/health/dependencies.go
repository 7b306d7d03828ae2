package health

import (
	"cmp"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/internal/phrase"
)

// reachable returns the groups that are transitively reachable from the given ones. leads defines the edges.
func reachable(s api.Status, from []api.GroupStatus, leads func(from, to *api.GroupStatus) bool) []api.GroupStatus {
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
	return reachable(s, of, func(from, to *api.GroupStatus) bool { return slices.Contains(to.After, from.Name) })
}

// deadPrerequisite returns a group that x runs after, and that does not start without an operator; or nil.
func deadPrerequisite(s api.Status, x api.GroupStatus) *api.GroupStatus {
	if len(x.After) == 0 {
		return nil
	}
	runsAfter := func(from, to *api.GroupStatus) bool { return slices.Contains(from.After, to.Name) }
	for _, first := range reachable(s, []api.GroupStatus{x}, runsAfter) {
		if staysDown(first) {
			return &first
		}
	}
	return nil
}

// staysDown reports whether a group does not run, and needs an operator for a reason of its own.
func staysDown(x api.GroupStatus) bool {
	if !x.Wanted || excludedEverywhere(x) {
		return true
	}
	if x.State == api.GroupBlocked && !beingFenced(x) {
		return true
	}
	unmanaged := hasReason(x, placement.ReasonFrozen) || hasReason(x, placement.ReasonHalted)
	return unmanaged && x.State != api.GroupRunning && x.State != api.GroupUnknown
}

// stopBlocker returns why a group cannot be stopped until an operator fixes one of its dependents, or nil.
func stopBlocker(x api.GroupStatus) *api.Reason {
	if i := slices.IndexFunc(x.Why, func(w api.Reason) bool { return w.Code == placement.ReasonHeldUp }); i >= 0 {
		return &x.Why[i]
	}
	return nil
}

func (a *assessment) assessBlockingDependent(g api.GroupStatus) {
	if w := stopBlocker(g); w != nil {
		a.report(Problem{
			Level:    Warn,
			Headline: headline("%s is waiting to be stopped%s", g.Name, phrase.On(g.Owner)),
			Plural:   "are waiting to be stopped",
			Cause:    w.ShortText(),
			Fix:      cmp.Or(w.Command, showReasons),
		})
	}
}

func failedByDependent(x api.GroupStatus) Progress {
	return failed(api.CodeUnsatisfied, "group %s still runs%s: %s; the order stands",
		x.Name, phrase.On(x.Owner), stopBlocker(x).Text)
}

// withDependencies adjusts a group's own progress for its prerequisites and dependents.
// The order is done when the dependents that it has interrupted run again.
func (g *Goal) withDependencies(s api.Status, x api.GroupStatus, own Progress) Progress {
	if !own.Final {
		if stopBlocker(x) != nil {
			return failedByDependent(x)
		}
		if first := deadPrerequisite(s, x); first != nil && x.Wanted && x.Owner == "" {
			return failed(api.CodeUnsatisfied, "group %s does not run: it runs after %s, which is %s%s",
				x.Name, first.Name, first.State, reasonSuffix(*first))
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
			v := g.runningProgress(d)
			if !v.Final {
				return pending("%s; %s", own.Text, v.Text)
			}
			own.Text = own.Text + "; " + v.Text
			own.Fresh = own.Fresh || v.Fresh
		case x.State != api.GroupRunning:
			own.Text += fmt.Sprintf("; group %s is stopped with it", d.Name)
		case staysDown(d) || deadPrerequisite(s, d) != nil:
			own.Text += fmt.Sprintf("; group %s does not run%s", d.Name, reasonSuffix(d))
		default:
			return pending("%s, but group %s is %s%s", own.Text, d.Name, d.State, reasonSuffix(d))
		}
	}
	return own
}

// DependencyNote returns a clause that names the running dependents that an order also stops, or the stopped
// prerequisite that a start waits for; or "". s is the status before the order, and r is the order's result.
func DependencyNote(s api.Status, o api.Order, r api.OrderResult) string {
	node := cmp.Or(o.Node, r.Node)
	starts := o.Verb == api.OrderStart || o.Verb == api.OrderRestart
	var stopped []api.GroupStatus
	for _, g := range s.Groups {
		if starts && g.Name == o.Group && g.StoppedWith != "" {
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

// takesFromOwner reports whether an order stops a group on purpose.
// named and onOwner say whether it names the group and its owner.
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

package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/problem"
)

const (
	// turnDelay is how much longer each node waits with an alert than the previous node. That leaves time to learn that
	// the previous node has sent the alert.
	turnDelay = 3 * time.Second
	// settleTime is how long a node that has just started or returned may need to find its problems again.
	settleTime = 30 * time.Second
	// maxResolved is how many resolved incidents are kept, for nodes that still have them as open.
	maxResolved = 64
)

// Tracker follows the verdicts of one node, and makes incidents of the problems that last. It is the only source of
// alerts about conditions. The zero value is ready for use. It is not safe for concurrent use.
//
// Every node has a Tracker, and passes its Incidents to the others' Merge. A node that sees a problem that no incident
// covers sends an alert, when its turn has come. The sender also resolves the incident; while the sender is absent, the
// coordinator does.
type Tracker struct {
	incidents []*Incident // oldest first
	started   time.Time
	seen      map[problem.Key]*sighting // the problems of the last verdict
	// clearsAt has, for each problem of an open incident or an acknowledgement, when the problem counts as cleared
	// unless seen again.
	clearsAt map[problem.Key]time.Time
	next     time.Time // see Next
}

// sighting is a problem that has been in each verdict since some time.
type sighting struct {
	since time.Time
	// waitsFrom is when the problem's delay has begun: initially the value of since, and later the time at which the
	// problem last became more severe.
	waitsFrom time.Time
	level     problem.Level
	covered   bool // an incident has covered the problem meanwhile
}

// Changes is what a Tracker has concluded from a verdict.
type Changes struct {
	// Incidents are to be alerted by this node: they are new, more severe than before, or resolved.
	Incidents []Incident
	// Expired lists the problems whose acknowledgement this node should end.
	Expired []problem.Key
}

// Observe takes the newest status and its verdict.
func (t *Tracker) Observe(s *api.Status, v Verdict, now time.Time) Changes {
	if t.started.IsZero() {
		t.started = now
	}
	t.next = time.Time{}
	t.see(v.All(), now)
	cleared := t.findCleared(s, now)

	var c Changes
	for _, x := range t.incidents {
		if x.Resolved != 0 || !isResponsible(s, x.Sender) {
			continue
		}
		x.remove(cleared, now)
		if x.Resolved != 0 {
			c.Incidents = append(c.Incidents, *x)
		}
	}
	c.Expired = expired(s, v, cleared)
	c.Incidents = append(c.Incidents, t.open(s, t.unalerted(s, v.Problems, now), now)...)
	t.prune()
	return c
}

// expired returns the problems whose acknowledgement is over, and is for this node to end.
func expired(s *api.Status, v Verdict, cleared map[problem.Key]bool) (keys []problem.Key) {
	for _, ack := range s.Acknowledgements {
		over := ack.Until <= s.Timestamp
		if ack.Until == 0 {
			countsAgain := slices.ContainsFunc(v.Problems, func(p problem.Problem) bool { return p.Key() == ack.Key })
			over = countsAgain || cleared[ack.Key]
		}
		if over && s.Quorum && isResponsible(s, ack.GivenOn) {
			keys = append(keys, ack.Key)
		}
	}
	return keys
}

// Next returns when Observe may have something new to say about the same verdict, or zero if there is no such time.
func (t *Tracker) Next() time.Time { return t.next }

func (t *Tracker) wakeAt(at time.Time) {
	if t.next.IsZero() || at.Before(t.next) {
		t.next = at
	}
}

// see records which problems there are.
func (t *Tracker) see(problems []problem.Problem, now time.Time) {
	seen := make(map[problem.Key]*sighting, len(problems))
	for _, p := range problems {
		x := t.seen[p.Key()]
		if x == nil {
			x = &sighting{since: now, waitsFrom: now, level: p.Level}
		}
		if p.Level > x.level {
			x.waitsFrom = now
		}
		x.level = p.Level
		seen[p.Key()] = x
	}
	t.seen = seen
}

// findCleared returns the problems of open incidents and of acknowledgements that have been gone for their Hold.
func (t *Tracker) findCleared(s *api.Status, now time.Time) map[problem.Key]bool {
	var watched []problem.Key
	for _, x := range t.incidents {
		watched = append(watched, x.Causes...)
	}
	for _, ack := range s.Acknowledgements {
		watched = append(watched, ack.Key)
		if left := ack.Until - s.Timestamp; left > 0 {
			t.wakeAt(now.Add(time.Duration(left) * time.Millisecond))
		}
	}

	cleared := map[problem.Key]bool{}
	clearsAt := make(map[problem.Key]time.Time, len(watched))
	for _, k := range watched {
		at, known := t.clearsAt[k]
		switch {
		case t.seen[k] != nil:
			at = time.Time{}
		case isConcealed(s, k):
			at = concealed
		case !known, at.Equal(concealed):
			at = now.Add(cmp.Or(holdOf(s, k), settleTime))
		case at.IsZero():
			at = now.Add(cmp.Or(holdOf(s, k), problem.DefaultHold))
		}
		clearsAt[k] = at
		if at.After(now) {
			t.wakeAt(at)
		} else if at.After(concealed) {
			cleared[k] = true
		}
	}
	t.clearsAt = clearsAt
	return cleared
}

// concealed is the value in Tracker.clearsAt of a problem that the status could not show. The value of a visible
// problem is zero.
var concealed = time.Unix(0, 0)

// isResponsible reports whether this node acts for what has begun on the named node. A witness acts only for itself.
func isResponsible(s *api.Status, node string) bool {
	return node == s.Node || s.Coordinator == s.Node && !s.IsPresent(node)
}

// unalerted returns the problems that no incident covers, and keeps the delay of the others from running.
func (t *Tracker) unalerted(s *api.Status, problems []problem.Problem, now time.Time) (waiting []problem.Problem) {
	alerted := map[problem.Key]problem.Level{}
	for _, x := range t.incidents {
		for _, k := range x.Causes {
			alerted[k] = x.Problem.Level
		}
	}
	for _, p := range problems {
		seen := t.seen[p.Key()]
		switch {
		case isExpected(s, p):
			seen.waitsFrom = time.Time{}
		case p.Level <= alerted[p.Key()], t.isConsequence(p):
			seen.waitsFrom = time.Time{}
			seen.covered = true
		default:
			if seen.waitsFrom.IsZero() {
				seen.waitsFrom = now
			}
			waiting = append(waiting, p)
		}
	}
	return waiting
}

// open returns the incidents for those of the waiting problems that are due.
func (t *Tracker) open(s *api.Status, waiting []problem.Problem, now time.Time) (opened []Incident) {
	for {
		i := slices.IndexFunc(waiting, func(p problem.Problem) bool { return t.isDue(s, p, now) && !awaitsCause(s, p, waiting) })
		if i < 0 {
			return opened
		}
		p := waiting[i]
		set := slices.DeleteFunc(slices.Clone(waiting), func(q problem.Problem) bool { return !belongTogether(p, q) })

		x := &Incident{ID: fmt.Sprintf("%s-%d-%d", s.Node, now.UnixMilli(), len(opened)), Sender: s.Node, Opened: now.UnixMilli()}
		if j := slices.IndexFunc(t.incidents, func(x *Incident) bool { return slices.Contains(x.Causes, p.Key()) }); j >= 0 {
			x = t.incidents[j] // the problem has become more severe
		} else {
			t.incidents = append(t.incidents, x)
		}
		x.add(s, set)
		opened = append(opened, *x)
		waiting = t.unalerted(s, waiting, now)
	}
}

// isDue reports whether a problem has waited long enough for this node to alert it.
func (t *Tracker) isDue(s *api.Status, p problem.Problem, now time.Time) bool {
	seen := t.seen[p.Key()]
	due := seen.waitsFrom.Add(delayOf(s, p, seen) + turnOf(s))
	if now.Before(due) {
		t.wakeAt(due)
	}
	return !now.Before(due)
}

// awaitsCause reports whether p may follow from another waiting problem. If so, p waits until the other problem has
// been alerted.
func awaitsCause(s *api.Status, p problem.Problem, waiting []problem.Problem) bool {
	return slices.ContainsFunc(waiting, func(cause problem.Problem) bool {
		if !mayCause(cause.Code, p.Code) || mayCause(p.Code, cause.Code) {
			return false
		}
		var x Incident
		x.add(s, []problem.Problem{cause})
		return x.explains(p, time.Time{})
	})
}

// isConsequence reports whether an open incident explains a problem.
func (t *Tracker) isConsequence(p problem.Problem) bool {
	began := t.seen[p.Key()].since
	if began.Before(t.started.Add(settleTime)) {
		began = time.Time{} // the problem may be older than this daemon
	}
	return slices.ContainsFunc(t.incidents, func(x *Incident) bool { return x.explains(p, began) })
}

// isExpected reports whether a problem is no reason for an alert from this node at present.
func isExpected(s *api.Status, p problem.Problem) bool {
	switch {
	case p.Level == problem.OK:
		return true
	case s.Stopped && (p.Code == noQuorum || p.Code == runningAlone || slices.Contains(absence, p.Code)):
		return true // the cluster was stopped so that its machines can be powered off
	}
	isOwn := p.Node == s.Node && p.Group == "" || p.Code == fencingFailed
	return !s.Quorum && !isOwn // the rest of its status may be stale
}

// delayOf returns how long a problem must last. A problem that has outlived an incident gets the operator's usual time.
func delayOf(s *api.Status, p problem.Problem, seen *sighting) time.Duration {
	usual := problem.WarnDelay
	if p.Level == problem.Crit {
		usual = problem.CritDelay
	}
	delay := cmp.Or(instanceDelay(s, p), p.Code.Kind().Delay, usual)
	if seen.covered {
		return max(delay, usual)
	}
	return delay
}

// turnOf returns how long this node leaves a problem to other nodes. The coordinator comes first. The rest follow,
// because they may see what the coordinator does not, such as their own links.
func turnOf(s *api.Status) time.Duration {
	var order []string
	add := func(name string) {
		n, _ := s.FindNode(name)
		if n.IsPresent() && !n.Witness && !slices.Contains(order, name) {
			order = append(order, name)
		}
	}
	add(s.Coordinator)
	for _, n := range s.Nodes {
		add(n.Name)
	}
	return time.Duration(max(slices.Index(order, s.Node), 0)) * turnDelay
}

// belongTogether reports whether two problems that are waiting for an alert share one. Parts of different resources,
// such as the servers of two directors, may have different recipients.
func belongTogether(p, q problem.Problem) bool {
	return p.Code == q.Code && p.Level == q.Level && (p.Part == "" || p.Resource == q.Resource)
}

// prune forgets the oldest resolved incidents, and the details of the others.
func (t *Tracker) prune() {
	var resolved []int64
	for _, x := range t.incidents {
		if x.Resolved != 0 {
			resolved = append(resolved, x.Resolved)
			x.Groups = nil
			x.More = nil
		}
	}
	if len(resolved) <= maxResolved {
		return
	}
	slices.Sort(resolved)
	oldestKept := resolved[len(resolved)-maxResolved]
	t.incidents = slices.DeleteFunc(t.incidents, func(x *Incident) bool { return x.Resolved != 0 && x.Resolved < oldestKept })
}

// Incidents returns the open incidents and the newest resolved ones, for Merge on other nodes or after a restart.
func (t *Tracker) Incidents() []Incident {
	var all []Incident
	for _, x := range t.incidents {
		all = append(all, *x)
	}
	return all
}

// Unresolved returns the open incidents that this node should remind of: the incidents that this node is responsible
// for, unless all their problems are acknowledged.
func Unresolved(s *api.Status, v Verdict, incidents []Incident) (open []Incident) {
	counts := map[problem.Key]bool{}
	for _, p := range v.Problems {
		counts[p.Key()] = true
	}
	for _, x := range incidents {
		if isResponsible(s, x.Sender) && slices.ContainsFunc(x.Causes, func(k problem.Key) bool { return counts[k] }) {
			open = append(open, x)
		}
	}
	return open
}

// Merge takes the incidents of another node. It returns the incidents that this node did not know to be alerted or
// resolved.
func (t *Tracker) Merge(incidents []Incident) (news []Incident) {
	for _, x := range incidents {
		i := slices.IndexFunc(t.incidents, func(own *Incident) bool { return own.ID == x.ID })
		if i < 0 {
			t.incidents = append(t.incidents, &x)
			news = append(news, x)
			continue
		}
		old := t.incidents[i]
		if !x.supersedes(old) {
			continue
		}
		t.incidents[i] = &x
		if x.Resolved != 0 || x.Problem.Level > old.Problem.Level {
			news = append(news, x)
		}
	}
	return news
}

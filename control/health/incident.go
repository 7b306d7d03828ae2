package health

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/problem"
)

// Incident is what one alert and one RESOLVED stand for: one or more problems with the same code that have begun
// together, and whatever follows from them. The nodes exchange their incidents, so that no node repeats the alert of
// another.
type Incident struct {
	ID      string `json:"id"`
	Version int    `json:"version"` // rises with each change; of two copies the higher one counts
	Sender  string `json:"sender"`  // the node that has sent the alert
	// Problem and More are what the alert has said: its causes, merged for display.
	Problem problem.Problem   `json:"problem"`
	More    []problem.Problem `json:"more,omitempty"`
	// Causes are the incident's problems that have not cleared.
	Causes []problem.Key `json:"causes,omitempty"`
	// Groups are all groups that the incident has affected.
	Groups []string `json:"groups,omitempty"`
	// Opened and Resolved are in Unix milliseconds. Resolved is 0 while the incident is open.
	Opened   int64 `json:"opened"`
	Resolved int64 `json:"resolved,omitempty"`
}

// maxMore limits Incident.More.
const maxMore = 10

// consequenceWindow is how long after an alert about a node a problem may begin and still count as its consequence. One that
// begins later has more likely a cause of its own.
const consequenceWindow = 2 * time.Minute

// explains reports whether p, which has begun at that time, is a consequence of the incident. A problem that is more
// severe than the incident is never a consequence, because its alert may have other recipients.
func (x *Incident) explains(p problem.Problem, began time.Time) bool {
	if x.Resolved != 0 || p.Level > x.Problem.Level || !mayCause(x.Problem.Code, p.Code) {
		return false
	}
	isAbout := func(node string) bool {
		return node != "" && slices.ContainsFunc(x.Causes, func(k problem.Key) bool { return k.Node == node || k.Peer == node })
	}
	if slices.Contains(absence, p.Code) && !slices.Contains(paralysis, x.Problem.Code) {
		return isAbout(p.Node) // the next stage of the same absence, however late
	}
	if x.Problem.Group != "" {
		return slices.ContainsFunc(x.Causes, func(k problem.Key) bool { return k.Group == p.Group })
	}
	if began.After(time.UnixMilli(x.Opened).Add(consequenceWindow)) {
		return false
	}
	switch {
	case x.Problem.Code == checkFailing && p.Code != noFailover: // the same check on another node, or its service's failure
		return slices.ContainsFunc(x.Causes, func(k problem.Key) bool { return k.Part == p.Part || k.Part == p.Resource })
	case p.Group != "":
		return slices.Contains(x.Groups, p.Group)
	case p.Code == x.Problem.Code && p.Part != x.Problem.Part:
		return false // another link
	case p.Node == "", slices.Contains(paralysis, x.Problem.Code):
		return true
	}
	return isAbout(p.Node) || isAbout(p.Peer)
}

// supersedes reports whether x is a newer copy of an incident than old.
func (x *Incident) supersedes(old *Incident) bool {
	if old.Resolved != 0 {
		return false
	}
	return x.Resolved != 0 || x.Version > old.Version
}

// add makes problems causes of the incident, or records that they have become more severe.
func (x *Incident) add(s *api.Status, problems []problem.Problem) {
	x.Version++
	merged := Merge(problems)
	x.Problem = merged[0]
	x.More = merged[1:min(len(merged), maxMore+1)]
	x.Causes = slices.Clone(x.Causes) // copies of the incident share the slices
	x.Groups = slices.Clone(x.Groups)
	for _, p := range problems {
		if !slices.Contains(x.Causes, p.Key()) {
			x.Causes = append(x.Causes, p.Key())
		}
		x.Groups = append(x.Groups, affectedGroups(s, p)...)
	}
	slices.Sort(x.Groups)
	x.Groups = slices.Compact(x.Groups)
}

// remove takes the cleared causes from the incident, so that a recurrence is alerted. Removing the last cause resolves
// the incident.
func (x *Incident) remove(cleared map[problem.Key]bool, now time.Time) {
	left := slices.DeleteFunc(slices.Clone(x.Causes), func(k problem.Key) bool { return cleared[k] })
	if len(left) == len(x.Causes) {
		return
	}
	x.Version++
	x.Causes = left
	if len(left) == 0 {
		x.Resolved = now.UnixMilli()
	}
}

// ResolvedPrefix begins the text of a notice about the end of an incident. A display with a label of its own leaves the
// prefix out.
const ResolvedPrefix = "resolved: "

// Notice returns the entry in the history for the beginning or, if it is resolved, the end of the incident.
func (x *Incident) Notice() api.Notice {
	p := x.Problem
	n := api.Notice{
		Timestamp: cmp.Or(x.Resolved, x.Opened), Level: api.LevelWarn, Kind: api.NoticeProblem, Code: p.Code,
		Node: x.Sender, Peer: p.Node, Group: p.Group, Text: p.Brief(),
	}
	switch {
	case x.Resolved != 0:
		n.Kind = api.NoticeResolved
		n.Text = ResolvedPrefix + p.Headline
		return n
	case p.Level == problem.Crit:
		n.Level = api.LevelError
	}
	if p.Fix != "" {
		n.Text += " (fix: " + oneLine(p.Fix) + ")"
	}
	return n
}

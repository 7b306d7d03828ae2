package health

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/problem"
)

// How long a problem must persist before it is reported. An ordinary failover is over within CritAfter,
// and a quick reboot within WarnAfter.
const (
	CritAfter = 10 * time.Second
	WarnAfter = time.Minute
)

// ProblemTracker follows the verdict and reports every persistent problem, and its resolution. So whatever
// keeps the status from OK reaches the history and the alerts. The zero value is ready for use. It
// is not safe for concurrent use.
type ProblemTracker struct {
	firstSeen map[problemKey]time.Time // zero once the problem has been reported
	reported  map[subject]bool
}

type subject problem.Subject

// hidden reports whether a problem of the subject may persist although the status does not show it.
func (x subject) hidden(s api.Status) bool {
	peer, known := s.FindNode(x.Peer)
	return !s.Quorum || known && !peer.IsPresent()
}

// problemKey identifies a problem over time, although its text changes: it is the nth of a subject's
// problems of at least that level.
type problemKey struct {
	subject
	level problem.Level
	nth   int
}

// Observe takes the newest status with its verdict, and returns the notices that are due. A notice
// names a Group or a Peer only if every node with quorum makes the same one.
func (l *ProblemTracker) Observe(s api.Status, v Verdict, now time.Time) []api.Notice {
	if l.reported == nil {
		l.reported = map[subject]bool{}
	}
	bySubject, due := l.age(s, v, now)
	var notices []api.Notice
	report := func(x subject, kind api.NoticeKind, level api.NoticeLevel, text string) {
		notices = append(notices, api.Notice{
			Timestamp: now.UnixMilli(), Level: level, Kind: kind,
			Node: s.Node, Group: x.Group, Peer: x.Node, Link: x.Part, Text: text,
		})
	}
	for _, x := range due {
		l.reported[x] = true
		level := api.LevelWarn
		if bySubject[x][0].Level == problem.Crit {
			level = api.LevelError
		}
		report(x, api.NoticeProblem, level, describe(bySubject[x]))
	}

	byName := func(a, b subject) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Part, b.Part))
	}
	for _, x := range slices.SortedFunc(maps.Keys(l.reported), byName) {
		if len(bySubject[x]) > 0 || x.hidden(s) {
			continue
		}
		delete(l.reported, x)
		text := "the cluster-wide and local problems reported by " + s.Node + " have cleared"
		switch {
		case x.Group != "":
			text = x.Group + " is healthy"
		case x.Node != "":
			text = "node " + x.Node + " is healthy"
		case x.Part != "":
			text = x.Part + " is up"
		case v.Level == problem.OK:
			text = "the cluster is healthy, as seen from " + s.Node
		}
		report(x, api.NoticeResolved, api.LevelWarn, text)
	}
	return notices
}

// Pending reports whether the last verdict had a problem that is too recent to be reported. If not,
// Observe returns nothing until the verdict changes.
func (l *ProblemTracker) Pending() bool {
	for _, since := range l.firstSeen {
		if !since.IsZero() {
			return true
		}
	}
	return false
}

// age returns the problems by subject, worst first, and the subjects with one that has just lasted long enough.
func (l *ProblemTracker) age(s api.Status, v Verdict, now time.Time) (bySubject map[subject][]problem.Problem, due []subject) {
	bySubject = map[subject][]problem.Problem{}
	seen := map[problemKey]time.Time{}
	for _, p := range v.Problems {
		bySubject[subject(p.Subject)] = append(bySubject[subject(p.Subject)], p)
		for level := problem.Warn; level <= p.Level; level++ {
			at := problemKey{subject(p.Subject), level, len(bySubject[subject(p.Subject)])}
			since, known := l.firstSeen[at]
			if !known {
				since = now
			}
			after := WarnAfter
			if level == problem.Crit && !NotFormed(s) { // machines are set up one after the other
				after = CritAfter
			}
			seen[at] = since
			if since.IsZero() || now.Sub(since) < after {
				continue
			}
			seen[at] = time.Time{}
			seen[problemKey{subject(p.Subject), problem.Warn, at.nth}] = time.Time{}
			if !slices.Contains(due, subject(p.Subject)) {
				due = append(due, subject(p.Subject))
			}
		}
	}
	l.firstSeen = seen
	return bySubject, due
}

// describe joins problems and their fixes.
func describe(problems []problem.Problem) string {
	var texts []string
	for _, p := range problems {
		text := p.Brief()
		if p.Fix != "" {
			text += " (fix: " + oneLine(p.Fix) + ")"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, "; also: ")
}

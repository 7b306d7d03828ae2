package health

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
)

// How long a problem must persist before it is reported. An ordinary failover is over within CritAfter,
// and a quick reboot within WarnAfter.
const (
	CritAfter = 10 * time.Second
	WarnAfter = time.Minute
)

// Lasting follows the verdict and reports every persistent problem, and its resolution. So whatever
// keeps the status from OK reaches the history and the alerts. The zero value is ready for use. It
// is not safe for concurrent use.
type Lasting struct {
	seen map[slot]time.Time // zero once the problem has been reported
	told map[subject]bool
}

// subject is the group or node that a problem is about, if every node with quorum sees that
// problem. The zero value stands for all other problems of this node's status.
type subject struct{ group, node string }

// slot identifies a problem over time, although its text changes: it is the nth of a subject's
// problems of at least that level.
type slot struct {
	subject
	level Level
	nth   int
}

// Observe takes the newest status with its verdict, and returns the notices that are due. A notice
// names a Group or a Peer only if every node with quorum makes the same one.
func (l *Lasting) Observe(s api.Status, v Verdict, now time.Time) []api.Notice {
	if l.told == nil {
		l.told = map[subject]bool{}
	}
	about, due := l.age(s, v, now)
	var notices []api.Notice
	tell := func(x subject, kind api.NoticeKind, level api.NoticeLevel, text string) {
		notices = append(notices, api.Notice{
			Timestamp: now.UnixMilli(), Level: level, Kind: kind,
			Node: s.Node, Group: x.group, Peer: x.node, Text: text,
		})
	}
	for _, x := range due {
		l.told[x] = true
		level := api.LevelWarn
		if about[x][0].Level == Crit {
			level = api.LevelError
		}
		tell(x, api.NoticeProblem, level, describe(about[x]))
	}

	byName := func(a, b subject) int { return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.node, b.node)) }
	for _, x := range slices.SortedFunc(maps.Keys(l.told), byName) {
		if len(about[x]) > 0 || !s.Quorum { // without quorum a problem may persist unseen
			continue
		}
		delete(l.told, x)
		text := "the other problems in the status of " + s.Node + " are over"
		switch {
		case x.group != "":
			text = "group " + x.group + " has no problem any more"
		case x.node != "":
			text = "node " + x.node + " has no problem any more"
		case v.Level == OK:
			text = "the status of " + s.Node + " is OK again"
		}
		tell(x, api.NoticeResolved, api.LevelWarn, text)
	}
	return notices
}

// Waits reports whether the last verdict had a problem that is too recent to be reported. If not,
// Observe returns nothing until the verdict changes.
func (l *Lasting) Waits() bool {
	for _, since := range l.seen {
		if !since.IsZero() {
			return true
		}
	}
	return false
}

// age returns the problems by subject, worst first, and the subjects with one that has just lasted long enough.
func (l *Lasting) age(s api.Status, v Verdict, now time.Time) (about map[subject][]Problem, due []subject) {
	about = map[subject][]Problem{}
	seen := map[slot]time.Time{}
	for _, p := range v.Problems {
		about[p.subject] = append(about[p.subject], p)
		for level := Warn; level <= p.Level; level++ {
			at := slot{p.subject, level, len(about[p.subject])}
			since, known := l.seen[at]
			if !known {
				since = now
			}
			after := WarnAfter
			if level == Crit && !NotFormed(s) { // machines are set up one after the other
				after = CritAfter
			}
			seen[at] = since
			if since.IsZero() || now.Sub(since) < after {
				continue
			}
			seen[at] = time.Time{}
			seen[slot{p.subject, Warn, at.nth}] = time.Time{}
			if !slices.Contains(due, p.subject) {
				due = append(due, p.subject)
			}
		}
	}
	l.seen = seen
	return about, due
}

// describe joins problems and their remedies.
func describe(problems []Problem) string {
	var texts []string
	for _, p := range problems {
		if p.Fix != "" {
			p.Text += " (do: " + p.Fix + ")"
		}
		texts = append(texts, p.Text)
	}
	return strings.Join(texts, "; also: ")
}

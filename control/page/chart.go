package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/control"
)

const (
	maxLanes  = 100 // even if the reader asks for all groups
	maxSpoken = 12  // periods of a lane that a screen reader gets
)

// Widths, in percent of the timeline. They suit a phone's screen.
const (
	minMarkWidth = 0.4 // of an outage: a thin line
	minBarWidth  = 0.2 // of any other period that is drawn
	letterWidth  = 2.2
	labelWidth   = 22.0 // of the length of an outage
	bannerWidth  = 42.0 // of the words for an outage of the whole cluster
)

// axis places times on the timeline. It is linear, so a width is proportional to a duration.
type axis struct {
	Span    span
	Ticks   []tick          // the first is at 0%, and the last is now
	Outages []label         // of the whole cluster
	Has     map[string]bool // the phases that are drawn, for the legend
}

// tick is a labelled time on the axis.
type tick struct {
	label
	at int64
}

// label is a text at a place. Anchor is its text-anchor in SVG.
type label struct {
	X            float64
	Text, Anchor string
}

// lane is the timeline of one group, ready to be drawn.
type lane struct {
	Bars   []bar
	Marks  []bar   // the outages, which are drawn over the rest
	Labels []label // their lengths
	Spoken string  // for a screen reader
}

// bar is a period as it is drawn. Text stands in it if there is room, and Title is its tooltip.
type bar struct {
	Phase             phase
	Node, Text, Title string
	X, Width          float64
}

// drawTimelines makes the axis, and the lanes of the rows that are shown.
func (v *view) drawTimelines(records []control.Record) {
	var groups []*api.GroupStatus
	for _, r := range v.Rows.Shown[:min(len(v.Rows.Shown), maxLanes)] {
		groups = append(groups, r.GroupStatus)
	}
	now := v.Now.UnixMilli()
	timelines := timelinesOf(&v.Status, groups, records, now)
	v.Axis.Has = map[string]bool{}
	v.Axis.Span = v.Choice.Span
	if v.Axis.Span.length == 0 {
		v.Axis.Span = autoSpan(timelines, now)
	}
	v.Axis.Ticks = v.ticks(v.Axis.Span.length)
	v.Axis.Ticks = append(v.Axis.Ticks, tick{label{100, "now", "end"}, now})
	var gaps []gap
	for _, r := range records {
		if r.Kind == api.NoticeOutage && r.Timestamp > v.Axis.Ticks[0].at {
			gaps = append(gaps, v.Axis.gap(cmp.Or(r.Since, r.Timestamp), r.Timestamp))
		}
	}
	v.Axis.Outages = labelsOf(gaps, "cluster down ", bannerWidth)
	for i, t := range timelines {
		v.Rows.Shown[i].Lane = v.draw(t.periods)
	}
}

// ticks divides the time before now into equal parts.
func (v *view) ticks(length time.Duration) (ticks []tick) {
	parts, format := 4, "15:04"
	switch {
	case length > day:
		parts = int(length / day)
		format = "Mon 2"
	case length < time.Hour:
		parts = 5
		format = "15:04:05"
	}
	for i := range parts {
		t := v.Now.Add(-length * time.Duration(parts-i) / time.Duration(parts))
		ticks = append(ticks, tick{label{100 * float64(i) / float64(parts), t.Format(format), "middle"}, t.UnixMilli()})
	}
	ticks[0].Anchor = "start"
	return ticks
}

// autoSpan returns the shortest span that shows the last change with some room before it.
func autoSpan(timelines []timeline, now int64) span {
	var changed int64
	for _, t := range timelines {
		changed = max(changed, t.last().from)
	}
	age := time.Duration(now-changed) * time.Millisecond
	for _, s := range spans {
		if s.length > 0 && age < s.length*9/10 {
			return s
		}
	}
	return spans[len(spans)-1]
}

// x returns the place of a time, in percent.
func (a *axis) x(at int64) float64 {
	share := float64(at-a.Ticks[0].at) / float64(a.Span.length.Milliseconds())
	return 100 * min(max(share, 0), 1)
}

// gap is one outage, or several that are too close for a label each.
type gap struct {
	left, right float64
	length      int64 // of all, in milliseconds
	count       int
}

func (a *axis) gap(from, to int64) gap {
	left := min(a.x(from), 100-minMarkWidth)
	return gap{left, max(a.x(to), left+minMarkWidth), to - from, 1}
}

// draw places the periods of one group on the axis.
func (v *view) draw(periods []period) *lane {
	var l lane
	var gaps []gap
	var spoken []string
	for i, p := range periods {
		to := max(v.Now.UnixMilli(), p.from)
		if i+1 < len(periods) {
			to = periods[i+1].from
		}
		if to <= v.Axis.Ticks[0].at {
			continue
		}
		b := bar{Phase: p.phase, Node: p.node, X: v.Axis.x(p.from), Title: v.describe(p, to)}
		spoken = append(spoken, b.Title)
		if p.phase == outage || p.phase == clusterDown {
			g := v.Axis.gap(p.from, to)
			gaps = append(gaps, g)
			l.mark(b, g)
		} else {
			drawn := l.fill(b, v.Axis.x(to))
			if !drawn {
				continue
			}
		}
		v.Axis.Has[string(p.phase)] = true
	}
	l.Labels = labelsOf(gaps, "down ", labelWidth)
	slices.Reverse(spoken)
	l.Spoken = cmp.Or(strings.Join(spoken[:min(len(spoken), maxSpoken)], "; "), "no history")
	return &l
}

// fill adds a bar that ends at right, and reports whether there is room for it beside the last outage.
func (l *lane) fill(b bar, right float64) bool {
	if n := len(l.Marks); n > 0 {
		b.X = max(b.X, l.Marks[n-1].X+l.Marks[n-1].Width)
	}
	b.Width = right - b.X
	if b.Width < minBarWidth {
		return false
	}
	if text := cmp.Or(b.Node, string(b.Phase)); b.Width > letterWidth*float64(min(len(text), 5)) {
		b.Text = text
	}
	l.Bars = append(l.Bars, b)
	return true
}

// mark adds an outage. It merges overlapping ones, so that a lane stays small however often a group fails.
func (l *lane) mark(b bar, g gap) {
	if n := len(l.Marks); n > 0 && g.left < l.Marks[n-1].X+l.Marks[n-1].Width {
		last := &l.Marks[n-1]
		last.Width = max(last.Width, g.right-last.X)
		last.Title = "several outages; latest: " + b.Title
		return
	}
	b.X = g.left
	b.Width = g.right - g.left
	l.Marks = append(l.Marks, b)
}

func (v *view) describe(p period, to int64) string {
	what := map[phase]string{
		running: "on " + p.node, outage: "down", clusterDown: "the whole cluster down", stopped: "stopped", unknown: "unknown",
	}[p.phase]
	switch {
	case to >= v.Now.UnixMilli():
		return what + " since " + v.Clock(p.from)
	case to == p.from:
		return fmt.Sprintf("%s at %s; duration unknown, because %s was offline", what, v.Clock(p.from), v.Node)
	}
	return fmt.Sprintf("%s from %s for %s", what, v.Clock(p.from), lengthText(to-p.from))
}

// labelsOf labels outages with their lengths. Those closer than width share a label with their count and sum.
func labelsOf(gaps []gap, prefix string, width float64) (labels []label) {
	middle := func(g gap) float64 { return min(max((g.left+g.right)/2, width/2), 100-width/2) }
	var merged []gap
	for _, g := range gaps {
		for len(merged) > 0 {
			last := merged[len(merged)-1]
			room := width
			if last.count+g.count > 2 {
				room += labelWidth / 2 // for the number
			}
			if middle(g)-middle(last) >= room {
				break
			}
			merged = merged[:len(merged)-1]
			g = gap{last.left, g.right, last.length + g.length, last.count + g.count}
		}
		merged = append(merged, g)
	}
	for _, g := range merged {
		l := label{(g.left + g.right) / 2, prefix + lengthText(g.length), "middle"}
		if g.count > 1 {
			l.Text = fmt.Sprintf("%s%d×, %s", prefix, g.count, lengthText(g.length))
		}
		if half := letterWidth * float64(len([]rune(l.Text))) / 2; l.X < half {
			l.X = g.left
			l.Anchor = "start"
		} else if l.X > 100-half {
			l.X = g.right
			l.Anchor = "end"
		}
		labels = append(labels, l)
	}
	return labels
}

// lengthText formats milliseconds with at most two units: 130 ms, 2.3 s, 13 min, 4 h 12 min, 3 days.
func lengthText(ms int64) string {
	d := time.Duration(ms) * time.Millisecond
	switch {
	case d == 0:
		return "?"
	case d < time.Second:
		return fmt.Sprintf("%d ms", ms)
	case d < time.Minute:
		return fmt.Sprintf("%.3g s", d.Round(100*time.Millisecond).Seconds())
	case d < 10*time.Minute:
		seconds := d.Round(time.Second) / time.Second
		return strings.TrimSuffix(fmt.Sprintf("%d min %d s", seconds/60, seconds%60), " 0 s")
	case d < time.Hour:
		return fmt.Sprintf("%d min", d.Round(time.Minute)/time.Minute)
	case d < 2*day:
		minutes := d.Round(time.Minute) / time.Minute
		return strings.TrimSuffix(fmt.Sprintf("%d h %d min", minutes/60, minutes%60), " 0 min")
	}
	return fmt.Sprintf("%d days", d.Round(day)/day)
}

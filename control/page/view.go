package page

import (
	"cmp"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/director/status"
	"haven/problem"
)

// How much the page shows, unless the reader asks for all.
const (
	maxProblems  = 3
	maxGroups    = 8
	maxResources = 6 // of one group on one node
	maxOrders    = 3
)

const colours = 6 // of nodes, in page.css

// view is the data for the page's template. Times are Unix milliseconds.
type view struct {
	control.Report
	Choice    options
	Now       time.Time
	Problems  excerpt[problem.Problem]
	Members   []member
	Columns   []column
	Rows      excerpt[row]
	Axis      axis
	Events    []event
	Orders    excerpt[health.ActiveOrder]
	Directors []status.Director
}

// excerpt is the part of a list that the page shows.
type excerpt[T any] struct {
	Shown []T
	More  int
}

func excerptOf[T any](list []T, limit int, c options) excerpt[T] {
	if c.All || len(list) <= limit {
		return excerpt[T]{Shown: list}
	}
	return excerpt[T]{list[:limit], len(list) - limit}
}

func newView(s Source, c options) *view {
	v := &view{Report: s.Report(), Choice: c, Directors: s.Directors()}
	records := s.History()
	v.Now = s.Now() // after the records, so that none is in the future
	v.Problems = v.problems()
	v.Orders = excerptOf(health.ActiveOrders(v.Status), maxOrders, c)
	v.Events = v.eventsOf(records, maxEvents)
	for _, n := range v.Nodes {
		v.Members = append(v.Members, v.member(n))
	}
	v.fillMatrix(records)
	v.drawTimelines(records)
	v.fillDetails(records)
	return v
}

func (v *view) problems() excerpt[problem.Problem] {
	all := health.Merge(v.Health.Problems)
	e := excerptOf(all, maxProblems, v.Choice)
	// Many groups in trouble must not hide the node that is the cause.
	if i := slices.IndexFunc(all, func(p problem.Problem) bool { return p.Group == "" }); i >= len(e.Shown) {
		e.Shown[len(e.Shown)-1] = all[i]
	}
	return e
}

// member is a node, with this node's links to it.
type member struct {
	api.NodeStatus
	Words string
	Tone  tone
	Links []health.Link
}

// tone is how good a state is. It names a class in page.css, which gives it a colour and a sign.
type tone string

const (
	good    tone = "ok"
	warning tone = "warn"
	bad     tone = "crit"
	neutral tone = "off"
)

// Tone returns the tone of a level.
func (*view) Tone(l problem.Level) tone { return [...]tone{good, warning, bad}[l] }

func (v *view) member(n api.NodeStatus) member {
	n.Silent = 0 // its problem says for how long
	m := member{NodeStatus: n, Words: cmp.Or(health.NodeState(n), "online"), Tone: warning}
	switch {
	case !v.Quorum && n.Name != v.Node && n.IsPresent():
		m.Words = "last seen " + m.Words
	case m.Words == "online":
		m.Tone = good
	case n.State == api.NodeOffline, n.State == api.NodeFenced:
		m.Tone = bad
	case n.State == api.NodeStandby, n.State == api.NodeMaintenance:
		m.Tone = neutral
	}
	for _, l := range v.Links {
		if l.Peer == n.Name {
			m.Links = append(m.Links, l)
		}
	}
	return m
}

// Colour returns the number of a node's colour in page.css, or -1 for a node that has been removed.
func (v *view) Colour(node string) int {
	return slices.IndexFunc(v.Columns, func(c column) bool { return c.Name == node }) % colours
}

func (v *view) time(wall int64) time.Time { return time.UnixMilli(wall).In(v.Now.Location()) }

// Clock formats a time, more exactly if it is recent.
func (v *view) Clock(wall int64) string {
	t := v.time(wall)
	switch ago := v.Now.Sub(t).Abs(); {
	case ago < day && t.Day() == v.Now.Day():
		return t.Format("15:04:05")
	case ago < 6*day:
		return t.Format("Mon 15:04")
	case ago < 300*day:
		return t.Format("2 Jan 15:04")
	}
	return t.Format("2 Jan 2006")
}

// moment is a time for the template "time".
type moment struct{ Stamp, Clock string }

// At returns a time for programs and for people.
func (v *view) At(wall int64) moment { return moment{v.time(wall).Format(time.RFC3339), v.Clock(wall)} }

package page

import (
	"cmp"
	"slices"
	"time"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/problem"
)

// How much the page shows, unless the reader asks for all.
const (
	maxProblems  = 3
	maxGroups    = 8
	maxResources = 6 // of one group on one node
	maxOverrides = 3
)

const colours = 6 // of nodes, in page.css

// view is what the page shows. Times are Unix milliseconds.
type view struct {
	control.Report
	Choice    options
	Now       time.Time
	Problems  excerpt[problem.Problem]
	Members   []member
	Columns   []column
	Rows      excerpt[row]
	Events    []event
	Overrides excerpt[health.ActiveOverride]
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
	v.Overrides = excerptOf(health.ActiveOverrides(v.Status), maxOverrides, c)
	v.Events = eventsOf(records, maxEvents)
	for _, n := range v.Nodes {
		v.Members = append(v.Members, v.member(n))
	}
	v.fillMatrix(records)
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

// member is a node, with this node's links to that node.
type member struct {
	api.NodeStatus
	Words string
	Tone  tone
	Links []health.Link
}

// tone is how good a state is. It names a class in page.css, which gives the state a colour and a sign.
type tone string

const (
	good    tone = "ok"
	warning tone = "warn"
	bad     tone = "crit"
	neutral tone = "off"
)

func toneOf(l problem.Level) tone { return [...]tone{good, warning, bad}[l] }

func (v *view) member(n api.NodeStatus) member {
	n.Silent = 0 // the node's problem shows the duration of the silence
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

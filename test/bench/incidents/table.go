package main

import (
	"fmt"
	"strings"
)

// Haven's targets: how much more it may lose in an incident.
const (
	marginOverSingle = 5 * second
	marginOverPeer   = 1 * second
)

// figures are the two ways to count the time without service. The targets apply to each.
var figures = []struct {
	name string
	of   func(outcome) ticks
}{
	{"requests", outcome.requests},
	{"overall", outcome.total},
}

// row has the outcomes of an incident, by the name of the setup.
type row map[string]outcome

// results has the rows, by the name of the incident.
type results map[string]row

func (r results) add(incident, setup string, o outcome) {
	if r[incident] == nil {
		r[incident] = row{}
	}
	r[incident][setup] = o
}

func (r row) isComplete() bool { return len(r) == len(setups) }

func (r row) betterPeer(figure func(outcome) ticks) ticks {
	return min(figure(r[keepalived.name]), figure(r[pacemaker.name]))
}

// verdict says whether Haven loses at most margin more than a rival, and otherwise by which figures it is behind.
func (r row) verdict(rival func(figure func(outcome) ticks) ticks, margin ticks) string {
	if !r.isComplete() {
		return ""
	}
	var misses []string
	for _, figure := range figures {
		if behind := figure.of(r[haven.name]) - rival(figure.of); behind > margin {
			misses = append(misses, fmt.Sprintf("%s +%s", figure.name, behind))
		}
	}
	if len(misses) == 0 {
		return "met"
	}
	return "**missed:** " + strings.Join(misses, ", ")
}

func (r row) singleServer(figure func(outcome) ticks) ticks { return figure(r[single.name]) }

// cells returns the outcomes in the order of the columns.
func (r row) cells() string {
	var cells []string
	for _, s := range setups {
		if o, measured := r[s.name]; measured {
			cells = append(cells, o.String())
		} else {
			cells = append(cells, "")
		}
	}
	return strings.Join(cells, " | ")
}

// total sums the complete rows.
func (r results) total() row {
	sum := row{}
	for _, outcomes := range r {
		if !outcomes.isComplete() {
			continue
		}
		for name, o := range outcomes {
			sum[name] = outcome{Requests: sum[name].Requests + o.Requests, Waiting: sum[name].Waiting + o.Waiting}
		}
	}
	return sum
}

// table returns the results in Markdown.
func (r results) table() string {
	var b strings.Builder
	b.WriteString("| seconds without service: requests / overall |")
	for _, s := range setups {
		fmt.Fprintf(&b, " %s |", s.title)
	}
	b.WriteString(" target: at most 5 s more than one server | target: at most 1 s more than the better peer |\n")
	b.WriteString("|---|" + strings.Repeat("--:|", len(setups)) + "---|---|\n")
	for _, i := range incidents {
		if outcomes := r[i.name]; outcomes != nil {
			fmt.Fprintf(&b, "| %s (`%s`) | %s | %s | %s |\n", i.title, i.name, outcomes.cells(),
				outcomes.verdict(outcomes.singleServer, marginOverSingle), outcomes.verdict(outcomes.betterPeer, marginOverPeer))
		}
	}

	sum := r.total()
	if !sum.isComplete() {
		return b.String()
	}
	fmt.Fprintf(&b, "| total | %s | | |\n\nA further target is that Haven's total is at most half of the better peer's total:\n\n", sum.cells())
	for _, figure := range figures {
		ours, theirs := figure.of(sum[haven.name]), sum.betterPeer(figure.of)
		verdict := "met"
		if 2*ours > theirs {
			verdict = "**missed**"
		}
		fmt.Fprintf(&b, "* %s: %s s against %s s, %s\n", figure.name, ours, theirs, verdict)
	}
	return b.String()
}

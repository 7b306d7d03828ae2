package main

import (
	"fmt"
	"slices"
	"strings"
)

// marginOverSingle is how much more than one server Haven may lose in an incident, if the service runs on all nodes.
const marginOverSingle = 5 * second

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

// betterPeer returns the least time that a peer of a comparison has lost.
func (r row) betterPeer(c comparison) ticks {
	var lost []ticks
	for _, peer := range c.peers {
		lost = append(lost, r[peer.name].Lost)
	}
	return slices.Min(lost)
}

// cells returns one cell of a table for each setup.
func (r row) cells(columns []setup, format func(outcome) string) string {
	var cells []string
	for _, s := range columns {
		if o, measured := r[s.name]; measured {
			cells = append(cells, format(o))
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
			sum[name] = outcome{Lost: sum[name].Lost + o.Lost, Worst: sum[name].Worst + o.Worst}
		}
	}
	return sum
}

// table returns the results of all comparisons in Markdown.
func (r results) table() string {
	return r.compare(onAllNodes) + "\n" + r.lossesAgainstSingle() + "\n" + r.compare(onOneNode)
}

// compare returns the table of one comparison.
func (r results) compare(c comparison) string {
	columns := append([]setup{single}, c.setups()...)
	var b strings.Builder
	fmt.Fprintf(&b, "| seconds without service, **%s** |", c.title)
	for _, s := range columns {
		fmt.Fprintf(&b, " %s |", s.title)
	}
	b.WriteString("\n|---|" + strings.Repeat("--:|", len(columns)) + "\n")
	for _, i := range incidents {
		if outcomes := r[i.name]; outcomes != nil {
			fmt.Fprintf(&b, "| %s (`%s`) | %s |\n", i.title, i.name, outcomes.cells(columns, outcome.String))
		}
	}

	sum := r.total()
	if !sum.isComplete() {
		return b.String()
	}
	peer := sum.betterPeer(c)
	ratio := func(o outcome) string { return fmt.Sprintf("%.2f", float64(o.Lost)/float64(peer)) }
	worst := func(o outcome) string { return o.Worst.String() }
	fmt.Fprintf(&b, "| **total** | %s |\n", sum.cells(columns, outcome.String))
	fmt.Fprintf(&b, "| ratio to the lowest total of a peer | %s |\n", sum.cells(columns, ratio))
	fmt.Fprintf(&b, "| total of each incident's worst run | %s |\n", sum.cells(columns, worst))
	return b.String()
}

// lossesAgainstSingle says in which incidents Haven misses marginOverSingle.
func (r results) lossesAgainstSingle() string {
	var misses strings.Builder
	for _, i := range incidents {
		outcomes := r[i.name]
		behind := outcomes[onAllNodes.haven.name].Lost - outcomes[single.name].Lost
		if outcomes.isComplete() && behind > marginOverSingle {
			fmt.Fprintf(&misses, "* `%s`: %s s more\n", i.name, behind)
		}
	}
	target := fmt.Sprintf("The target is that Haven loses at most %d s more than one server in each incident.", marginOverSingle/second)
	if misses.Len() == 0 {
		return target + " Haven meets it.\n"
	}
	return target + " **Haven misses it** in these:\n\n" + misses.String()
}

package main

import (
	"fmt"
	"strings"

	"haven/test/bench/published"
)

// stillDownMark follows the figure of a service that had not recovered when the window ended.
const stillDownMark = " †"

// tableRow returns a line of a table in Markdown.
func tableRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// tableHeader begins a table that has figures in all columns but the first.
func tableHeader(titles ...string) string {
	return tableRow(titles...) + "|---|" + strings.Repeat("--:|", len(titles)-1) + "\n"
}

// tables returns the figures of each incident in Markdown.
func (r results) tables() string {
	requests := func(o outcome) string {
		if o.IsStillDown {
			return o.Requests.String() + stillDownMark
		}
		return o.Requests.String()
	}
	connection := func(o outcome) string { return o.Connection.String() }
	return r.table("seconds in which **new requests fail**", requests) + "\n" +
		r.table("seconds in which **the open connection is silent**", connection)
}

// table returns a table with a row for each incident, and a column for each setup.
func (r results) table(title string, format func(outcome) string) string {
	header := []string{title, single.title}
	for _, c := range comparisons {
		for _, s := range c.setups() {
			header = append(header, s.title+", "+c.place)
		}
	}
	table := tableHeader(header...)
	for _, i := range r.incidents() {
		cells := []string{fmt.Sprintf("%s (`%s`)", i.title, i.name)}
		for _, s := range setups {
			cell := published.NotMeasured
			if runs := r[i.name][s.name]; len(runs) > 0 {
				cell = format(median(runs))
			}
			cells = append(cells, cell)
		}
		table += tableRow(cells...)
	}
	return table
}

// unavoidableTable lists the seconds that the incidents declare as unavoidable.
func unavoidableTable() string {
	table := tableRow("seconds that nobody can avoid", "new requests", "open connection", "with nginx", "reason") + "|---|--:|--:|---|---|\n"
	for _, i := range incidents {
		u := i.unavoidable
		if u.downtime == (downtime{}) {
			continue
		}
		place := "on one node or both"
		if u.onlyOnOneNode {
			place = onOneNode.place
		}
		table += tableRow("`"+i.name+"`", u.Requests.wholeSeconds(), u.Connection.wholeSeconds(), place, u.reason)
	}
	return table
}

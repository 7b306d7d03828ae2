package main

import (
	"fmt"
	"strings"
)

// margin is the difference between two cells that the moment of a fault can cause: the interval of the health check.
const margin = 2 * second

// summary returns in Markdown the totals, the ratios, and where Haven loses. The rows must be complete.
func (r results) summary() string { return r.totalsTable() + "\n" + r.lossesTable() }

func (r results) totalsTable() string {
	totalRow := func(title string, d downtime) string {
		return tableRow(title, d.Requests.wholeSeconds(), "", d.Connection.wholeSeconds(), "")
	}
	table := tableHeader(fmt.Sprintf("seconds in %d incidents", len(r)),
		"new requests fail", "of which avoidable", "the open connection is silent", "of which avoidable")
	table += totalRow(single.title, r.total(single))
	for _, c := range comparisons {
		table += tableRow("**nginx "+c.place+"**", "", "", "", "")
		table += totalRow("nobody can avoid", r.unavoidable(c))
		for _, s := range c.setups() {
			total, avoidable := r.total(s), r.avoidable(c, s)
			table += tableRow(s.title, total.Requests.wholeSeconds(), avoidable.Requests.wholeSeconds(),
				total.Connection.wholeSeconds(), avoidable.Connection.wholeSeconds())
		}
		table += r.ratioRow("ratio of Haven to the better peer", c)
		table += r.withoutFalseAlarms().ratioRow("the same without the false alarms", c)
	}
	return table
}

func (r results) ratioRow(title string, c comparison) string {
	cell := func(of figure) string {
		ratio, exists := r.ratio(c, of)
		if !exists {
			return "none"
		}
		return fmt.Sprintf("**%.2f**", ratio)
	}
	return tableRow(title, "", cell(failedRequests), "", cell(silentConnection))
}

// lossesTable lists the incidents in which another setup does better than Haven.
func (r results) lossesTable() string {
	var rows string
	for _, c := range comparisons {
		for _, i := range r.incidents() {
			requests, connection := r.aheadOfHaven(c, i, failedRequests), r.aheadOfHaven(c, i, silentConnection)
			if requests != "" || connection != "" {
				rows += tableRow(i.title, c.place, requests, connection)
			}
		}
	}
	if rows == "" {
		return fmt.Sprintf("In no incident is another setup more than %s s ahead of Haven.\n", margin.wholeSeconds())
	}
	title := fmt.Sprintf("who is more than %s s ahead of Haven", margin.wholeSeconds())
	return tableRow(title, "with nginx", "for new requests", "for the open connection") + "|---|---|---|---|\n" + rows
}

// aheadOfHaven names the setups that Haven is behind by more than the margin.
func (r results) aheadOfHaven(c comparison, i incident, of figure) string {
	var titles []string
	for _, s := range append([]setup{single}, c.peers...) {
		if of(r.median(i, c.haven))-of(r.median(i, s)) > margin {
			titles = append(titles, s.title)
		}
	}
	return strings.Join(titles, ", ")
}

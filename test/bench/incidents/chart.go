package main

import (
	"fmt"
	"strings"
)

// charted are the incidents that the chart shows, with titles that fit into titleWidth. They were chosen before they
// were measured, as one of each kind.
var charted = []struct{ name, title string }{
	{"power-cut", "Power cut"},
	{"reboot", "Reboot"},
	{"service-crash", "Service crashes"},
	{"service-hang", "Service hangs"},
	{"slow-start", "Power cut, start of 75 s"},
	{"check-fails-everywhere-20s", "False alarm, start of 20 s"},
	{"packet-loss", "20 % of packets are lost"},
	{"heartbeats-lost", "Heartbeats are lost"},
}

// The layout of the chart, in the units of its view box. It is narrow, so that it can be read on a phone.
const (
	chartWidth  = 580
	titleWidth  = 176 // of the column with the incidents' titles, including the margin
	columnWidth = 62
	barWidth    = columnWidth - 6
	groupGap    = 14 // between the columns of two comparisons

	tallestTotal = 96  // the height of the bar of the highest total
	totalsBottom = 180 // where the bars of the totals stand
	rowsTop      = totalsBottom + 26
	rowHeight    = 20
	footerHeight = 48
)

// chartHeader takes the chart's width and height.
const chartHeader = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %[1]d %[2]d" width="660" role="img">
<title>Seconds without service</title>
<style>
svg { --paper: #fff; --ink: #1f2933; --cell: #f3f5f7; --other: #b9c2cc; --haven: #f0904d; }
@media (prefers-color-scheme: dark) {
  svg { --paper: #1c2128; --ink: #e6ebf0; --cell: #2a313b; --other: #566270; --haven: #b4500f; }
}
text { font: 12px system-ui, sans-serif; fill: var(--ink); }
.heading { font-size: 14px; font-weight: 600; }
.bold { font-weight: 600; }
.centered { text-anchor: middle; }
.small { font-size: 10.5px; }
.paper { fill: var(--paper); }
.cell { fill: var(--cell); }
.other { fill: var(--other); }
.haven { fill: var(--haven); }
</style>
<rect width="%[1]d" height="%[2]d" rx="8" class="paper"/>
<text x="8" y="22" class="heading">Seconds without service (less is better)</text>
`

// chartFooter takes the vertical positions of its two lines.
const chartFooter = `<text x="8" y="%d" class="small">Medians of three runs of 90 or 180 s, in containers on one host. All clusters have the same</text>
<text x="8" y="%d" class="small">checks, their default timing, and no fencing. A false alarm is a check that fails by mistake.</text>
</svg>
`

// column is the place of a setup in the chart.
type column struct {
	setup setup
	left  int
	class string // of its bars
}

func (c column) center() int { return c.left + barWidth/2 }

// chart draws the results as an SVG image: a bar for each setup's total, and below it the charted incidents.
func (r results) chart() string {
	var b strings.Builder
	columns := drawColumns(&b)
	r.total().drawTotals(&b, columns)

	top := rowsTop
	for _, i := range charted {
		r[i.name].draw(&b, columns, top, i.title)
		top += rowHeight
	}
	height := top + footerHeight
	return fmt.Sprintf(chartHeader, chartWidth, height) + b.String() + fmt.Sprintf(chartFooter, height-26, height-11)
}

// drawColumns writes the titles of the comparisons and of their setups, and returns where the setups are.
func drawColumns(b *strings.Builder) []column {
	columns := []column{{setup: single, left: titleWidth, class: "other"}}
	left := titleWidth + columnWidth
	for _, c := range comparisons {
		left += groupGap
		width := len(c.setups())*columnWidth - (columnWidth - barWidth)
		fmt.Fprintf(b, `<text x="%d" y="50" class="centered bold">%s</text>`+"\n", left+width/2, c.title)
		fmt.Fprintf(b, `<rect x="%d" y="56" width="%d" height="1" class="other"/>`+"\n", left, width)
		for _, peer := range c.peers {
			columns = append(columns, column{setup: peer, left: left, class: "other"})
			left += columnWidth
		}
		columns = append(columns, column{setup: c.haven, left: left, class: "haven"})
		left += columnWidth
	}
	for _, c := range columns {
		fmt.Fprintf(b, `<text x="%d" y="%d" class="centered small">%s</text>`+"\n", c.center(), totalsBottom+15, c.setup.title)
	}
	return columns
}

func (r row) drawTotals(b *strings.Builder, columns []column) {
	highest := second
	for _, o := range r {
		highest = max(highest, o.Lost)
	}
	fmt.Fprintf(b, `<text x="8" y="%d" class="bold">Total of all %d incidents</text>`+"\n", totalsBottom-4, len(incidents))
	for _, c := range columns {
		lost := r[c.setup.name].Lost
		height := int(tallestTotal * lost / highest)
		fmt.Fprintf(b, `<rect x="%d" y="%d" width="%d" height="%d" class="%s"/>`, c.left, totalsBottom-height, barWidth, height, c.class)
		fmt.Fprintf(b, `<text x="%d" y="%d" class="centered bold">%d</text>`+"\n", c.center(), totalsBottom-height-5, lost.wholeSeconds())
	}
}

// draw writes the title of a row, and a bar with a figure for each setup. A full bar lasts for shortWindow or longer.
func (r row) draw(b *strings.Builder, columns []column, top int, title string) {
	const fullBar = ticks(shortWindow / tick)
	baseline := top + rowHeight - 7
	fmt.Fprintf(b, `<text x="8" y="%d">%s</text>`+"\n", baseline, title)
	for _, c := range columns {
		lost := r[c.setup.name].Lost
		length := barWidth * float64(min(lost, fullBar)) / float64(fullBar)
		fmt.Fprintf(b, `<rect x="%d" y="%d" width="%d" height="%d" class="cell"/>`, c.left, top, barWidth, rowHeight-2)
		fmt.Fprintf(b, `<rect x="%d" y="%d" width="%.1f" height="%d" class="%s"/>`, c.left, top, length, rowHeight-2, c.class)
		fmt.Fprintf(b, `<text x="%d" y="%d" class="centered">%d</text>`+"\n", c.center(), baseline, lost.wholeSeconds())
	}
}

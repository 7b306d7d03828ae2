package main

import (
	"fmt"
	"strings"
)

// The layout of the chart, in the units of its view box. It is narrow, so that it can be read on a phone.
const (
	chartWidth   = 500
	titleWidth   = 186 // of the column with the incidents' titles, including the margin
	columnWidth  = 78
	barWidth     = columnWidth - 4 // of a bar that lasts for longWindow
	headerHeight = 112
	rowHeight    = 17
	footerHeight = 48
)

// chartHeader takes the chart's width and height. The chart is also shown in the README, so it must explain itself.
const chartHeader = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %[1]d %[2]d" width="600" role="img">
<title>Seconds without service in each incident</title>
<style>
svg { --paper: #fff; --ink: #1f2933; --cell: #f3f5f7; --requests: #f0904d; --waiting: #fbdcc0; }
@media (prefers-color-scheme: dark) {
  svg { --paper: #1c2128; --ink: #e6ebf0; --cell: #2a313b; --requests: #b4500f; --waiting: #5c4030; }
}
text { font: 12px system-ui, sans-serif; fill: var(--ink); }
.heading { font-size: 14px; font-weight: 600; }
.bold, .total text { font-weight: 600; }
.figure { text-anchor: end; font-size: 11px; }
.paper { fill: var(--paper); }
.cell { fill: var(--cell); }
.requests { fill: var(--requests); }
.waiting { fill: var(--waiting); }
</style>
<rect width="%[1]d" height="%[2]d" rx="8" class="paper"/>
<text x="8" y="22" class="heading">Seconds without service in each incident (less is better)</text>
<text x="8" y="42">The service is nginx. A "false alarm" is a health check that fails by mistake.</text>
<rect x="8" y="51" width="18" height="12" class="requests"/>
<text x="32" y="61">First figure: the time during which new requests fail.</text>
<rect x="8" y="69" width="18" height="12" class="waiting"/>
<text x="32" y="79">Second figure: also counts the time that an open connection hangs.</text>
`

// chartFooter takes the vertical positions of its two lines.
const chartFooter = `<text x="8" y="%d">Measured in containers on one host, not on real servers. Each cell is one run</text>
<text x="8" y="%d">of 90 or 180 s. All cluster managers have their default timing, and no fencing.</text>
</svg>
`

// chart draws the results as an SVG image: a table with a row for each incident, and a bar in each cell.
func (r results) chart() string {
	var b strings.Builder
	for i, s := range setups {
		fmt.Fprintf(&b, `<text x="%d" y="%d" class="figure bold">%s</text>`+"\n", columnLeft(i)+barWidth-2, headerHeight-6, s.title)
	}

	top := headerHeight
	for _, i := range incidents {
		if outcomes := r[i.name]; outcomes != nil {
			outcomes.drawBars(&b, top)
			outcomes.drawText(&b, top, i.title)
			top += rowHeight
		}
	}
	b.WriteString(`<g class="total">` + "\n")
	r.total().drawText(&b, top+2, "Total")
	b.WriteString("</g>\n")

	height := top + rowHeight + footerHeight
	return fmt.Sprintf(chartHeader, chartWidth, height) + b.String() + fmt.Sprintf(chartFooter, height-26, height-10)
}

func columnLeft(column int) int { return titleWidth + column*columnWidth }

func (r row) drawBars(b *strings.Builder, top int) {
	const fullBar = ticks(longWindow / tick)
	for i, s := range setups {
		bar := func(class string, length ticks) {
			fmt.Fprintf(b, `<rect x="%d" y="%d" width="%.1f" height="%d" class="%s"/>`,
				columnLeft(i), top, barWidth*float64(length)/float64(fullBar), rowHeight-2, class)
		}
		bar("cell", fullBar)
		bar("waiting", r[s.name].total())
		bar("requests", r[s.name].requests())
		b.WriteString("\n")
	}
}

// drawText writes the title of a row, and its figures in whole seconds.
func (r row) drawText(b *strings.Builder, top int, title string) {
	seconds := func(t ticks) int { return int((t + second/2) / second) }
	baseline := top + rowHeight - 5
	fmt.Fprintf(b, `<text x="8" y="%d">%s</text>`+"\n", baseline, title)
	for i, s := range setups {
		fmt.Fprintf(b, `<text x="%d" y="%d" class="figure">%d / %d</text>`+"\n",
			columnLeft(i)+barWidth-2, baseline, seconds(r[s.name].requests()), seconds(r[s.name].total()))
	}
}

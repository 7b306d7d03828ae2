package main

import (
	"fmt"
	"strings"
)

// The layout of the chart, in pixels.
const (
	chartWidth      = 920
	labelWidth      = 170
	headerHeight    = 76
	barHeight       = 6
	rowHeight       = 32
	pixelsPerSecond = 4
	gridStep        = 30 * second
)

func pixels(t ticks) float64 { return float64(t) * pixelsPerSecond / float64(second) }

// chart draws the results as an SVG image, with one bar for each setup in each incident.
func (r results) chart() string {
	var b strings.Builder
	height := headerHeight + len(incidents)*rowHeight
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12">`+"\n", chartWidth, height)
	b.WriteString(`<rect width="100%" height="100%" fill="white"/>` + "\n")
	fmt.Fprintf(&b, `<text x="%d" y="18">Seconds without service. Solid: short requests fail. Pale: only the waiting connection is dead.</text>`+"\n",
		labelWidth)
	for i, s := range setups {
		x := labelWidth + 120*i
		fmt.Fprintf(&b, `<rect x="%d" y="30" width="12" height="12" fill="%s"/><text x="%d" y="40">%s</text>`+"\n", x, s.color, x+18, s.title)
	}
	for t := ticks(0); t <= ticks(longWindow/tick); t += gridStep {
		fmt.Fprintf(&b, `<path d="M%.0f %dV%d" stroke="#ddd"/><text x="%.0[1]f" y="%[4]d" text-anchor="middle">%d</text>`+"\n",
			labelWidth+pixels(t), headerHeight-6, height, headerHeight-10, t/second)
	}

	top := headerHeight
	for _, i := range incidents {
		if r[i.name] != nil {
			r[i.name].draw(&b, i.name, top)
			top += rowHeight
		}
	}
	b.WriteString("</svg>\n")
	return b.String()
}

func (r row) draw(b *strings.Builder, label string, top int) {
	fmt.Fprintf(b, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", labelWidth-8, top+rowHeight/2, label)
	for i, s := range setups {
		const bar = `<rect x="%d" y="%d" width="%.1f" height="%d" fill="%s" opacity="%.1f"/>` + "\n"
		fmt.Fprintf(b, bar, labelWidth, top+i*barHeight, pixels(r[s.name].total()), barHeight-1, s.color, 0.3)
		fmt.Fprintf(b, bar, labelWidth, top+i*barHeight, pixels(r[s.name].requests()), barHeight-1, s.color, 1.0)
	}
}

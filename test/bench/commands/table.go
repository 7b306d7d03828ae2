package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// maxGrowth is by how much time and memory may grow when the input is ten times as large.
const maxGrowth = 12

// A quantity is what a table shows of the results.
type quantity struct {
	unit   string
	value  func(result) float64
	target func(c call, groups int) float64 // 0: there is none
}

var (
	milliseconds = quantity{
		unit:   "milliseconds",
		value:  func(r result) float64 { return float64(r.Time) / float64(time.Millisecond) },
		target: func(c call, groups int) float64 { return float64(c.kind.target(groups).Milliseconds()) },
	}
	mebibytes = quantity{
		unit:   "peak memory in MiB",
		value:  func(r result) float64 { return float64(r.Memory) / (1 << 20) },
		target: func(call, int) float64 { return 0 },
	}
)

// printTables prints the results as Markdown. The last version is the current one.
func printTables(out io.Writer, versions []version, sizes []int) {
	var dirs []string
	for _, v := range versions {
		dirs = append(dirs, v.dir)
	}
	fmt.Fprintf(out, "Each cell has %s. A figure in bold misses its target, or is over %d times that for a tenth of the groups.\n",
		strings.Join(dirs, " → "), maxGrowth)
	milliseconds.print(out, calls, versions, sizes)
	mebibytes.print(out, slices.Concat(calls, []call{{name: daemonRow}}), versions, sizes)
}

func (q quantity) print(out io.Writer, rows []call, versions []version, sizes []int) {
	fmt.Fprintf(out, "\n| %s, by the number of groups |", q.unit)
	for _, size := range sizes {
		fmt.Fprintf(out, " %d |", size)
	}
	fmt.Fprintf(out, "\n|---|%s\n", strings.Repeat("--:|", len(sizes)))
	for _, c := range rows {
		var cells []string
		for _, size := range sizes {
			cells = append(cells, q.cell(c, versions, size))
		}
		if strings.Join(cells, "") != "" {
			fmt.Fprintf(out, "| %s | %s |\n", c.name, strings.Join(cells, " | "))
		}
	}
}

// notMeasured stands for a figure that is missing.
const notMeasured = "–"

// cell returns the figures of all versions, or "" if none has been measured.
func (q quantity) cell(c call, versions []version, size int) string {
	var figures []string
	for _, v := range versions {
		figures = append(figures, q.figure(c, v, size))
	}
	if !slices.ContainsFunc(figures, func(f string) bool { return f != notMeasured }) {
		return ""
	}
	return strings.Join(figures, " → ")
}

func (q quantity) figure(c call, v version, size int) string {
	r := v.results[size][c.name]
	value := q.value(r)
	if value == 0 {
		return notMeasured
	}
	if r.TimedOut {
		return fmt.Sprintf("**over %.0f**", value)
	}
	target := q.target(c, size)
	ofATenth := q.value(v.results[size/10][c.name])
	if target > 0 && value > target || ofATenth > 0 && value > maxGrowth*ofATenth {
		return fmt.Sprintf("**%.0f**", value)
	}
	return fmt.Sprintf("%.0f", value)
}

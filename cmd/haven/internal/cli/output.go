package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// Printf writes to standard output.
func (env *Env) Printf(format string, a ...any) { fmt.Fprintf(env.Out, format, a...) }

// PrintJSON writes v to standard output as one line of JSON.
func (env *Env) PrintJSON(v any) {
	e := json.NewEncoder(env.Out)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		fmt.Fprintf(env.Err, "haven: print JSON: %v\n", err)
	}
}

// PrintText is Printf for what only people read, such as progress: with --json it prints nothing.
func (env *Env) PrintText(format string, a ...any) {
	if !env.JSON {
		env.Printf(format, a...)
	}
}

// PrintResult prints v with --json, and otherwise the text.
func (env *Env) PrintResult(v any, format string, a ...any) {
	if env.JSON {
		env.PrintJSON(v)
	}
	env.PrintText(format, a...)
}

// PrintTable prints rows in columns. Cells may be colored, which text/tabwriter would count as width.
func (env *Env) PrintTable(rows ...[]string) {
	widths := map[int]int{}
	for _, row := range rows {
		for i := range len(row) - 1 {
			widths[i] = max(widths[i], Width(row[i]))
		}
	}
	for _, row := range rows {
		var b strings.Builder
		for i, cell := range row {
			b.WriteString(cell + strings.Repeat(" ", max(widths[i]-Width(cell), 0)+2))
		}
		env.Printf("%s\n", strings.TrimRight(b.String(), " "))
	}
}

// FormatTimeMillis formats Unix milliseconds as local time with milliseconds: a failover can take less than a second.
func (env *Env) FormatTimeMillis(wall int64) string {
	return time.UnixMilli(wall).In(env.Zone).Format("2006-01-02 15:04:05.000")
}

// FormatTime formats Unix milliseconds as local time, and 0 as "never".
func (env *Env) FormatTime(wall int64) string {
	if wall == 0 {
		return "never"
	}
	return time.UnixMilli(wall).In(env.Zone).Format("2006-01-02 15:04:05")
}

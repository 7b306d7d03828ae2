package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"text/tabwriter"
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

// PrintTable prints rows in columns.
func (env *Env) PrintTable(rows ...[]string) {
	var b strings.Builder
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	t.Flush()
	for line := range strings.Lines(b.String()) {
		env.Printf("%s\n", strings.TrimRight(line, " \n"))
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

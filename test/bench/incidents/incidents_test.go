package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/test/bench/nfsincident"
	"haven/test/bench/published"
	"haven/test/lab/scenario"
)

// root is the top of the repository.
const root = "../../../"

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(root + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestDocsListEveryIncident(t *testing.T) {
	var listed, played []string
	rows := regexp.MustCompile("(?m)^\\| `(.*?)` \\|.*\\| (\\d+) s \\|")
	for _, match := range rows.FindAllStringSubmatch(read(t, "docs/internals/incidents.md"), -1) {
		listed = append(listed, match[1]+" "+match[2])
	}
	for _, i := range incidents {
		played = append(played, fmt.Sprintf("%s %.0f", i.name, i.window.Seconds()))
	}
	for _, name := range nfsIncidents {
		played = append(played, fmt.Sprintf("%s %.0f", name, nfsincident.Window.Seconds()))
	}
	if !slices.Equal(listed, played) {
		t.Errorf("the page lists these incidents and windows:\n%q\nbut the benchmark plays:\n%q", listed, played)
	}
}

func TestDocsShowAllResults(t *testing.T) {
	all, err := published.Read[results](root + resultsFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range incidents {
		if !all[i.name].isComplete() {
			t.Errorf("%s is not published: make -C test bench-incidents WRITE=1 ONLY='^%[1]s$'", i.name)
		}
	}
	page := read(t, published.Page)
	if want, err := all.tables().Insert(page); err != nil || page != want {
		t.Errorf("the table of %s differs from %s (%v)", published.Page, resultsFile, err)
	}
	if read(t, chartFile) != all.chart() {
		t.Errorf("%s differs from %s", chartFile, resultsFile)
	}
}

func TestEverySetUpParses(t *testing.T) {
	for _, i := range incidents {
		for _, s := range setups {
			if _, err := scenario.Parse(i.name+" with "+s.title, s.scenario(i)); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestOutcome(t *testing.T) {
	const window = 20 * second
	type period struct{ from, to ticks }
	for name, c := range map[string]struct {
		refused, silent period
		want            outcome
	}{
		"no fault":                             {},
		"the connection is reset at once":      {period{10, 40}, period{10, 40}, outcome{Requests: 30}},
		"the connection is reset late":         {period{10, 40}, period{10, 90}, outcome{Requests: 30, Waiting: 50}},
		"the connection is never reset":        {period{10, 40}, period{10, 2 * window}, outcome{Requests: 30, Waiting: 160}},
		"events are less than a second late":   {period{}, period{10, 18}, outcome{}},
		"the service returns just in time":     {period{10, window - 1}, period{}, outcome{Requests: 189}},
		"the service is still down at the end": {period{10, 2 * window}, period{}, outcome{Requests: 190, NeedsOperator: true}},
	} {
		begin := time.Now()
		var seen observations
		for i := -second; i < window+second; i++ {
			at := begin.Add(time.Duration(i)*tick - time.Millisecond)
			seen.requests = append(seen.requests, request{sent: at, answered: i < c.refused.from || i >= c.refused.to})
			if i <= c.silent.from || i >= c.silent.to {
				seen.events = append(seen.events, at)
			}
		}
		if got := seen.timeline(begin, time.Duration(window)*tick).outcome(); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestTargetsApplyToBothFigures(t *testing.T) {
	measured := results{"power-cut": row{
		single.name:     {Requests: 10, Waiting: 20},
		keepalived.name: {Requests: 30, Waiting: 500},
		pacemaker.name:  {Requests: 90, Waiting: 100},
		haven.name:      {Requests: 50, Waiting: 150},
	}}
	table := measured.table()
	for _, want := range []string{"| 5.0 / 20.0 | **missed:** overall +17.0 | **missed:** requests +2.0 |", "requests: 5.0 s against 3.0 s, **missed**"} {
		if !strings.Contains(table, want) {
			t.Errorf("the table lacks %q:\n%s", want, table)
		}
	}
}

package main

import (
	"fmt"
	"maps"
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
			if _, err := scenario.Parse(i.name+" with "+s.name, s.scenario(i)); err != nil {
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
		"the connection is reset at once":      {period{10, 40}, period{10, 40}, outcome{Lost: 30}},
		"the connection is reset late":         {period{10, 40}, period{10, 90}, outcome{Lost: 80}},
		"the connection is never reset":        {period{10, 40}, period{10, 2 * window}, outcome{Lost: 190}},
		"events are less than a second late":   {period{}, period{10, 18}, outcome{}},
		"the service returns just in time":     {period{10, window - 1}, period{}, outcome{Lost: 189}},
		"the service is still down at the end": {period{10, 2 * window}, period{}, outcome{Lost: 190, NeedsOperator: true}},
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

func TestACellIsTheMedianOfAllItsRuns(t *testing.T) {
	measured := measurements{
		{"power-cut", haven.name}:  {{Lost: 900, NeedsOperator: true}, {Lost: 20}, {Lost: 30}},
		{"power-cut", single.name}: {{Lost: 300}, {Lost: 310}},
	}.medians(3)
	want := row{haven.name: {Lost: 30, Worst: 900}}
	if got := measured["power-cut"]; !maps.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestEachTableComparesItsOwnSetups(t *testing.T) {
	table := results{"power-cut": row{
		single.name:          {Lost: 10},
		keepalived.name:      {Lost: 200},
		pacemakerClone.name:  {Lost: 100},
		havenEverywhere.name: {Lost: 70},
		pacemaker.name:       {Lost: 400},
		haven.name:           {Lost: 80},
	}}.table()
	for _, want := range []string{
		"| 1.0 | 20.0 | 10.0 | 7.0 |\n", "| 0.10 | 2.00 | 1.00 | 0.70 |\n", "* `power-cut`: 6.0 s more",
		"| 1.0 | 40.0 | 8.0 |\n", "| 1.00 | 0.20 |\n",
	} {
		if !strings.Contains(table, want) {
			t.Errorf("the table lacks %q:\n%s", want, table)
		}
	}
}

func TestChartedIncidentsExist(t *testing.T) {
	for _, c := range charted {
		if !slices.ContainsFunc(incidents, func(i incident) bool { return i.name == c.name }) {
			t.Errorf("the chart shows %s, which is not an incident", c.name)
		}
	}
}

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

// checkPage fails unless a page has these tables.
func checkPage(t *testing.T, file string, tables published.Tables) {
	t.Helper()
	page := read(t, file)
	if want, err := tables.Insert(page); err != nil || page != want {
		t.Errorf("%s differs from the results (%v); it should have:\n%s", file, err, strings.Join(slices.Collect(maps.Values(tables)), "\n"))
	}
}

func readReport(t *testing.T) report {
	t.Helper()
	all, err := published.Read[report](root + resultsFile)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestDocsShowAllResults(t *testing.T) {
	all := readReport(t)
	// The pages may lack all results, as after a change of the method, but never just some.
	if missing := all.Results.missing(incidents, setups, all.Runs); len(all.Results) > 0 && len(missing) > 0 {
		t.Errorf("incidents are not published: %s RUNS=%d ONLY='^(%s)$'", writeCommand, all.Runs, strings.Join(missing, "|"))
	}
	checkPage(t, published.Page, all.details())
	checkPage(t, summaryPage, all.summary())
}

func TestDocsCallNothingUnavoidableThatASetupHasAvoided(t *testing.T) {
	measured := readReport(t).Results
	for _, c := range comparisons {
		for _, i := range measured.incidents() {
			for _, s := range c.setups() {
				// Its steps take time themselves, so a fault can be a little shorter than declared.
				if rest := measured.median(i, s).minus(c.unavoidable(i)); min(rest.Requests, rest.Connection) < -second {
					t.Errorf("in %s, %s has lost less than the %+v that are declared as unavoidable", i.name, s.name, c.unavoidable(i))
				}
			}
		}
	}
}

func TestUnavoidableSecondsHaveAReason(t *testing.T) {
	for _, i := range incidents {
		isDeclared := i.unavoidable.downtime != downtime{}
		if isDeclared != (i.unavoidable.reason != "") {
			t.Errorf("%s needs both the seconds and their reason, or neither", i.name)
		}
		if isDeclared && i.sparesSingle {
			t.Errorf("%s has unavoidable seconds, but a lone server is said to lose none", i.name)
		}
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
		"the connection is reset at once":      {period{10, 40}, period{10, 40}, lost(30, 30)},
		"the connection is reset late":         {period{10, 40}, period{10, 90}, lost(30, 80)},
		"the connection is never reset":        {period{10, 40}, period{10, 2 * window}, lost(30, 190)},
		"only the connection is silent":        {period{}, period{10, 110}, lost(0, 100)},
		"events are less than a second late":   {period{}, period{10, 18}, lost(0, 0)},
		"the service returns just in time":     {period{10, window - 1}, period{}, lost(189, 0)},
		"the service is still down at the end": {period{10, 2 * window}, period{}, stillDown(190, 0)},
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
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func lost(requests, connection ticks) outcome {
	return outcome{Requests: requests, Connection: connection}
}

func stillDown(requests, connection ticks) outcome {
	o := lost(requests, connection)
	o.IsStillDown = true
	return o
}

func TestEachFigureHasItsOwnMedian(t *testing.T) {
	if got, want := median([]outcome{stillDown(900, 50), lost(20, 100), lost(30, 10)}), stillDown(30, 50); got != want {
		t.Errorf("of three runs: got %+v, want %+v", got, want)
	}
	if got, want := median([]outcome{lost(20, 100), lost(30, 10)}), lost(30, 100); got != want {
		t.Errorf("of two runs: got %+v, want %+v", got, want)
	}
}

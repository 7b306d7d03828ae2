package main

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/test/bench/published"
)

// rowOf returns a row with one run for each setup: single, keepalived, pacemaker-clone, haven-everywhere, pacemaker
// and haven.
func rowOf(outcomes ...outcome) row {
	r := row{}
	for n, s := range setups {
		r[s.name] = []outcome{outcomes[n]}
	}
	return r
}

// example has an incident with 74 and 75 unavoidable seconds on one node, and two false alarms, one with 120
// unavoidable seconds of new requests. keepalived is the better peer for new requests, and Pacemaker for the open
// connection.
var example = results{
	"slow-start":               rowOf(lost(1070, 1070), lost(40, 100), lost(100, 20), lost(20, 50), lost(840, 850), lost(760, 800)),
	"check-fails-on-owner-20s": rowOf(lost(0, 0), lost(10, 100), stillDown(300, 60), lost(20, 10), lost(300, 150), lost(460, 400)),
	"backend-away-for-all":     rowOf(lost(1200, 0), lost(1200, 0), lost(1300, 20), lost(1200, 0), lost(1400, 50), lost(1200, 0)),
}

func TestSummary(t *testing.T) {
	const want = `| seconds in 3 incidents | new requests fail | of which avoidable | the open connection is silent | of which avoidable |
|---|--:|--:|--:|--:|
| one server | 227 |  | 107 |  |
| **nginx on both nodes** |  |  |  |  |
| nobody can avoid | 120 |  | 0 |  |
| keepalived | 125 | 5 | 20 | 20 |
| Pacemaker | 170 | 50 | 10 | 10 |
| Haven | 124 | 4 | 6 | 6 |
| ratio of Haven to the better peer |  | **0.80** |  | **0.60** |
| the same without the false alarms |  | **0.50** |  | **2.50** |
| **nginx on one node** |  |  |  |  |
| nobody can avoid | 194 |  | 75 |  |
| Pacemaker | 254 | 60 | 105 | 30 |
| Haven | 242 | 48 | 120 | 45 |
| ratio of Haven to the better peer |  | **0.80** |  | **1.50** |
| the same without the false alarms |  | **0.20** |  | **0.50** |

| who is more than 2 s ahead of Haven | with nginx | for new requests | for the open connection |
|---|---|---|---|
| Power cut, and a slow start | on both nodes |  | Pacemaker |
| False alarm on one node, start of 20 s | on one node | one server, Pacemaker | one server, Pacemaker |
`
	if got := example.summary(); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestAPeerWithoutAvoidableSecondsGivesNoRatio(t *testing.T) {
	outage := lost(190, 200)
	summary := results{"network-freeze": rowOf(outage, outage, outage, outage, outage, outage)}.summary()
	for _, want := range []string{"| ratio of Haven to the better peer |  | none |  | none |", "In no incident is another setup"} {
		if !strings.Contains(summary, want) {
			t.Errorf("the summary lacks %q:\n%s", want, summary)
		}
	}
}

func TestEachFigureHasItsOwnTable(t *testing.T) {
	measured := maps.Clone(example)
	measured["reboot"] = row{single.name: {lost(365, 310)}}
	requests, connection, _ := strings.Cut(measured.tables(), "\n\n")
	for _, c := range []struct{ table, want string }{
		{requests, "**new requests fail** | one server | keepalived, on both nodes | Pacemaker, on both nodes | Haven, on both nodes | Pacemaker, on one"},
		{requests, "(`check-fails-on-owner-20s`) | 0.0 | 1.0 | 30.0 † | 2.0 | 30.0 | 46.0 |"},
		{connection, "(`check-fails-on-owner-20s`) | 0.0 | 10.0 | 6.0 | 1.0 | 15.0 | 40.0 |"},
		{connection, "(`reboot`) | 31.0 | not measured |"},
	} {
		if !strings.Contains(c.table, c.want) {
			t.Errorf("the table lacks %q:\n%s", c.want, c.table)
		}
	}
}

func TestARowNeedsAllRunsOfAllSetups(t *testing.T) {
	measured := maps.Clone(example)
	measured["reboot"] = row{haven.name: {{}}}
	if got := measured.complete(1); len(got) != len(example) || got["reboot"] != nil {
		t.Errorf("the rows with one run are %v", got)
	}
	if got := measured.complete(3); len(got) > 0 {
		t.Errorf("the rows with three runs are %v", got)
	}
	got := measured.missing(named("slow-start", "power-cut", "reboot"), setups, 1)
	if want := []string{"power-cut", "reboot"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRowsOfOtherConditionsAreNotMixed(t *testing.T) {
	old := report{conditions{Version: "1.0.0", Machine: "small", Runs: 1}, example}
	newer := results{"reboot": example["slow-start"]}
	for c, want := range map[conditions]int{
		old.conditions: len(example) + 1,
		{Version: "1.1.0", Machine: "small", Runs: 1}: 1,
		{Version: "1.0.0", Machine: "large", Runs: 1}: 1,
	} {
		if got := old.updated(report{c, newer}); len(got.Results) != want || got.conditions != c {
			t.Errorf("%+v: got %d rows for %+v, want %d", c, len(got.Results), got.conditions, want)
		}
	}
}

func TestTotalsArePublishedWithTheLastIncident(t *testing.T) {
	files := map[string]string{resultsFile: "{}", published.Page: read(t, published.Page), summaryPage: read(t, summaryPage)}
	t.Chdir(t.TempDir())
	for file, text := range files {
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	for _, c := range []struct {
		incidents []incident
		want      map[string]string // a part of each page
	}{
		{incidents[1:], map[string]string{published.Page: "(`reboot`) | 107.0 | 4.0 |", summaryPage: "have not all been measured"}},
		{incidents[:1], map[string]string{published.Page: "(`reboot`) | 107.0 | 4.0 |", summaryPage: "RUNS=1` measured Haven"}},
	} {
		measured := results{}
		for _, i := range c.incidents {
			measured[i.name] = example["slow-start"]
		}
		if err := publish(measured, 1); err != nil {
			t.Fatal(err)
		}
		for file, want := range c.want {
			if page, err := os.ReadFile(file); err != nil || !strings.Contains(string(page), want) {
				t.Errorf("after %d incidents, %s lacks %q (%v)", len(c.incidents), file, want, err)
			}
		}
	}
}

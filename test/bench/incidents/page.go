package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"runtime"
	"strings"

	"haven/internal/phrase"
	"haven/internal/version"
	"haven/test/bench/published"
)

const (
	// resultsFile has the report from which the tables of both pages are made.
	resultsFile = "test/bench/incidents/results.json"
	// summaryPage has the totals, and published.Page has the figures of each incident.
	summaryPage = "docs/reference/performance.md"
	// writeCommand marks the generated parts of the pages.
	writeCommand = "make -C test bench-incidents WRITE=1"
)

// conditions must be the same for all rows of a total.
type conditions struct {
	Version string `json:"version"` // of Haven; it includes its development builds
	Machine string `json:"machine"`
	Runs    int    `json:"runs"`
}

func currentConditions(runs int) (conditions, error) {
	processors, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return conditions{}, err
	}
	model := runtime.GOARCH
	if match := regexp.MustCompile(`(?m)^model name\s*: (.+)`).FindSubmatch(processors); match != nil {
		model = string(match[1])
	}
	number, _, _ := strings.Cut(version.Number(), "-")
	machine := fmt.Sprintf("%s (%s)", phrase.Count(runtime.NumCPU(), "processor"), model)
	return conditions{Version: number, Machine: machine, Runs: runs}, nil
}

// report is what is published about the incidents of nginx. All its rows are complete.
type report struct {
	conditions
	Results results `json:"results"`
}

// updated returns the report with newer rows. It keeps the other rows only if their conditions are the same.
func (r report) updated(newer report) report {
	rows := results{}
	if r.conditions == newer.conditions {
		rows = r.Results.complete(r.Runs)
	}
	maps.Copy(rows, newer.Results)
	return report{conditions: newer.conditions, Results: rows}
}

// details returns the generated part of published.Page.
func (r report) details() published.Tables {
	text := unavoidableTable()
	if len(r.Results) > 0 {
		text += "\n" + r.Results.tables()
	}
	return published.Tables{writeCommand: text}
}

// summary returns the generated part of summaryPage. It has no totals while an incident is missing, because they would
// depend on which one that is.
func (r report) summary() published.Tables {
	if len(r.Results) < len(incidents) {
		return published.Tables{writeCommand: "The incidents have not all been measured with this version.\n"}
	}
	cell := "a single run"
	if r.Runs > 1 {
		cell = fmt.Sprintf("the median of %d runs", r.Runs)
	}
	origin := fmt.Sprintf("`make -C test bench-incidents RUNS=%d` measured Haven %s, with %s of each incident.\nThe host had %s.\n",
		r.Runs, r.Version, cell, r.Machine)
	return published.Tables{writeCommand: origin + "\n" + r.Results.summary()}
}

// publish adds complete rows to the report, and writes both pages.
func publish(measured results, runs int) error {
	if len(measured) == 0 {
		return nil
	}
	current, err := currentConditions(runs)
	if err != nil {
		return err
	}
	old, err := published.Read[report](resultsFile)
	if err != nil {
		return err
	}
	all := old.updated(report{conditions: current, Results: measured})
	fmt.Printf("\n%s has %d of the %d incidents for this version, machine and number of runs.\n", resultsFile, len(all.Results), len(incidents))
	return errors.Join(published.Write(resultsFile, all, all.details()), all.summary().Update(summaryPage))
}

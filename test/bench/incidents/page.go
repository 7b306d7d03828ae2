package main

import (
	"errors"
	"os"

	"haven/test/bench/published"
)

// The published results, from the top of the repository. The tables and the chart are made from resultsFile.
const (
	resultsFile = "test/bench/incidents/results.json"
	chartFile   = "docs/reference/incidents.svg"
)

// publish replaces the published cells with those that were measured, and writes the tables and the chart.
func publish(measured results) error {
	all, err := published.Read[results](resultsFile)
	if err != nil {
		return err
	}
	for incident, outcomes := range measured {
		for setup, o := range outcomes {
			all.add(incident, setup, o)
		}
	}
	return errors.Join(published.Write(resultsFile, all, all.tables()), os.WriteFile(chartFile, []byte(all.chart()), 0o644))
}

func (r results) tables() published.Tables {
	return published.Tables{
		"make -C test bench-incidents WRITE=1":          r.table(),
		"make -C test bench-incidents WRITE=1 ONLY=nfs": r.nfsTable(),
	}
}

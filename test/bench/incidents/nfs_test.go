package main

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/test/bench/nfsincident"
	"haven/test/bench/published"
)

func TestCellsForNFSCanBeChosen(t *testing.T) {
	var want []string
	for _, setup := range []string{nfsincident.Single, nfsincident.Pacemaker, nfsincident.Haven} {
		want = append(want, nfsincident.Key(setup, nfsincident.LostPath))
	}
	if got := chooseNFS(regexp.MustCompile("lost-path"), regexp.MustCompile("")); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := chooseNFS(regexp.MustCompile(""), regexp.MustCompile("")); len(got) > 0 {
		t.Errorf("without a pattern, got %q", got)
	}
}

func TestTheTableForNFSShowsErrorsAndMissingCells(t *testing.T) {
	var pipe bytes.Buffer
	for _, result := range []nfsincident.Result{
		{Setup: nfsincident.Single, Incident: nfsincident.LostPath, Lost: nfsincident.Window, SawErrors: true, NeedsOperator: true},
		{Setup: nfsincident.Haven, Incident: nfsincident.LostPath, Lost: 41260 * time.Millisecond, Deadtime: "10s"},
	} {
		if err := json.NewEncoder(&pipe).Encode(result); err != nil {
			t.Fatal(err)
		}
	}
	measured := nfsResults{}
	if err := measured.receive(&pipe); err != nil {
		t.Fatal(err)
	}
	const want = "| `nfs-lost-path` | 180.0 †, **errors** | not measured | 41.3, no error (`deadtime = \"10s\"`) |"
	if table := measured.table(); !strings.Contains(table, want) {
		t.Errorf("the table lacks %q:\n%s", want, table)
	}
}

func TestDocsShowTheResultsForNFS(t *testing.T) {
	all, err := published.Read[nfsResults](root + nfsResultsFile)
	if err != nil {
		t.Fatal(err)
	}
	checkPage(t, published.Page, all.tables())
}

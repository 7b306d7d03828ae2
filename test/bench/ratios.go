package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
)

// ratio is Haven's median divided by keepalived's. Less is better in every row.
type ratio struct {
	Ratio float64 `json:"ratio"`
	Runs  int     `json:"runs"`
}

// tolerance is the factor by which a ratio may grow before it counts as worse.
const tolerance = 1.05

// updateRatios replaces the measured rows in a file, which may be missing, and keeps its other rows. It returns a line
// for each row that has become worse.
func updateRatios(file string, measured map[string]ratio) (worse []string, err error) {
	kept := map[string]ratio{}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &kept)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the last ratios from %s: %w", file, err)
	}

	for _, name := range slices.Sorted(maps.Keys(measured)) {
		now := measured[name]
		last, known := kept[name]
		if known && now.Ratio > last.Ratio*tolerance {
			worse = append(worse, fmt.Sprintf("%s: %.2f in %d runs, was %.2f in %d", name, now.Ratio, now.Runs, last.Ratio, last.Runs))
		}
		kept[name] = now
	}

	text, err = json.MarshalIndent(kept, "", "  ")
	if err != nil {
		return nil, err
	}
	return worse, os.WriteFile(file, append(text, '\n'), 0o644)
}

// reportRatios updates the file, and prints what has become worse.
func reportRatios(file string, measured map[string]ratio) error {
	if file == "" || len(measured) == 0 {
		return nil
	}
	worse, err := updateRatios(file, measured)
	if err != nil {
		return err
	}
	fmt.Printf("%s is updated; %d of %d ratios have become worse\n", file, len(worse), len(measured))
	for _, line := range worse {
		fmt.Println("WORSE", line)
	}
	return nil
}

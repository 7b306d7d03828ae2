// Command bench-commands times what users call, on clusters and files of several sizes: each family of haven's
// commands, the status page and the metrics. It can measure an earlier version in the same run.
// test/bench/README.md explains the rows.
//
//	bench-commands [-programs bin] [-earlier DIR] [-groups 3,30,300,3000,3999] [-limit 5s]
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"haven/test/lab"
	"haven/test/lab/testcluster"
)

const (
	// minGroups is the number of groups that the commands name.
	minGroups = 3
	// maxGroups leaves room for one more group in the largest cluster that Haven accepts. At this size, only the
	// commands that add a group are measured.
	maxGroups = 3999
)

func main() {
	if isStopwatch() {
		os.Exit(runStopwatch(os.Args[2:]))
	}
	lab.Program("bench-commands", run)
}

func run() error {
	current := flag.String("programs", "bin", "the directory with havend and haven")
	earlier := flag.String("earlier", "", "a directory with the programs of an earlier version, which are measured too")
	groups := flag.String("groups", "3,30,300,3000,3999", "the numbers of groups, or of entries in a file")
	limit := flag.Duration("limit", 5*time.Second, "a command is ended after this time")
	flag.Parse()

	if err := lab.Available(); err != nil {
		return err
	}
	sizes, err := parseSizes(*groups)
	if err != nil {
		return err
	}
	var versions []version
	for dir := range strings.FieldsSeq(*earlier + " " + *current) {
		programs, err := testcluster.Find(filepath.Join(dir, "havend"), filepath.Join(dir, "haven"))
		if err != nil {
			return err
		}
		versions = append(versions, version{dir: dir, programs: programs, results: map[int]results{}})
	}

	// The versions take turns, so that a slow phase of the machine affects them alike.
	begin := time.Now()
	var failures []error
	for _, size := range sizes {
		for _, v := range versions {
			fmt.Fprintf(os.Stderr, "measuring %s with %d groups\n", v.dir, size)
			v.results[size], err = measure(v.programs, size, *limit)
			if err != nil {
				failures = append(failures, fmt.Errorf("%s with %d groups: %w", v.dir, size, err))
			}
		}
	}
	printTables(os.Stdout, versions, sizes)
	fmt.Printf("\n%d cores, %s, %.0f s\n", runtime.NumCPU(), runtime.Version(), time.Since(begin).Seconds())
	return errors.Join(failures...)
}

// version is a build of Haven, with its results by the number of groups.
type version struct {
	dir      string
	programs testcluster.Programs
	results  map[int]results
}

func parseSizes(list string) (sizes []int, err error) {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < minGroups || n > maxGroups {
			return nil, fmt.Errorf("-groups: %q is no number from %d to %d", text, minGroups, maxGroups)
		}
		sizes = append(sizes, n)
	}
	return sizes, nil
}

// Command bench measures real daemons in network namespaces on this machine: failovers, as seen by a
// client that probes every millisecond, and the cost of many addresses. Where keepalived is installed
// it is measured in the same way in the same run. test/bench/README.md explains the rows.
//
//	bench [-runs 20] [-only REGEXP] [-groups 1,30,250,1000] [-keepalived FILE] [-ratios FILE] [-earlier DIR]
//	bench -busy 10m [-starts 20] [-loops 20] [-groups 1000]
//	bench -late 20s [-groups 1,300]
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/test/lab"
	"haven/test/lab/testcluster"
)

var (
	keepalivedProgram = flag.String("keepalived", "/usr/sbin/keepalived", "the program to compare with")
	ratiosFile        = flag.String("ratios", "", "the file that keeps the last ratios")
	earlierVersions   = flag.String("earlier", "", "directories with another version's programs, whose idle cost is measured too; separated by blanks")
	busyLoops         = flag.Int("loops", 20, "busy loops for -busy and -late")
	sizes             []int // from -groups
)

func main() {
	if len(os.Args) == 2 && os.Args[1] == busyLoop {
		//nolint:staticcheck // burning a core is what this process is for
		for {
		}
	}
	lab.Program("bench", run)
}

func run() error {
	havend := flag.String("havend", "bin/havend", "the daemon")
	command := flag.String("haven", "bin/haven", "the command line")
	runs := flag.Int("runs", 20, "runs of each measurement")
	only := flag.String("only", "", "measure only what matches this regular expression")
	busy := flag.Duration("busy", 0, "instead: keep the machine busy for this long and check for failovers")
	late := flag.Duration("late", 0, "instead: measure, for this long each, how late heartbeats are, by scheduling and number of groups")
	groups := flag.String("groups", "1,30,250,1000", "numbers of groups: each is measured idle, the least and the most in a takeover, the most with -busy")
	starts := flag.Int("starts", 20, "starts of the cluster for -busy")
	flag.Parse()

	if err := lab.Available(); err != nil {
		return err
	}
	programs, err := testcluster.Find(*havend, *command)
	if err != nil {
		return err
	}
	chosen, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	fmt.Printf("%d cores, %s, root of the machine: %v\n", runtime.NumCPU(), runtime.Version(), os.Getuid() == 0)
	for text := range strings.SplitSeq(*groups, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > maxAddresses {
			return fmt.Errorf("-groups: %q is no number from 1 to %d", text, maxAddresses)
		}
		sizes = append(sizes, n)
	}

	switch {
	case *runs < 1 || *starts < 1:
		return errors.New("-runs and -starts must be at least 1")
	case *busy > 0:
		return checkUnderLoad(programs, slices.Max(sizes), *starts, *busy)
	case *late > 0:
		return measureLateness(programs, sizes, *late, chosen)
	}
	return measure(programs, *runs, chosen)
}

// measure prints the table. A measurement that fails does not keep the others from running.
func measure(p testcluster.Programs, runs int, chosen *regexp.Regexp) error {
	var names []string
	for _, m := range measurements {
		names = append(names, m.name)
	}
	if !slices.ContainsFunc(names, chosen.MatchString) {
		return fmt.Errorf("-only matches none of: %s", strings.Join(names, ", "))
	}
	if !hasKeepalived() {
		fmt.Printf("%s is missing, so its columns stay empty (on Debian: apt-get install keepalived)\n",
			*keepalivedProgram)
	}
	fmt.Print("all daemons on this one machine; the ratio is Haven's median to keepalived's\n\n")

	t := newTable()
	begin := time.Now()
	var failures []error
	for _, m := range measurements {
		if !chosen.MatchString(m.name) {
			continue
		}
		if err := m.take(t, p, runs); err != nil {
			t.note("%s: FAILED", m.name)
			failures = append(failures, fmt.Errorf("%s: %w", m.name, err))
		}
	}
	fmt.Printf("\n%.0f s; \"wanted\" is what the project promises on an otherwise idle machine\n",
		time.Since(begin).Seconds())
	failures = append(failures, reportRatios(*ratiosFile, t.ratios))
	return errors.Join(failures...)
}

// reducedRuns is the number of runs of a measurement that takes long.
func reducedRuns(runs int) int { return min(runs, max(3, runs/4)) }

// measurements in the order of the table.
var measurements = []struct {
	name string
	take func(*table, testcluster.Programs, int) error
}{
	{"nothing", baseline},
	{"power cut", powerCut},
	{"graceful stop", gracefulStop},
	{"reboot", reboot},
	{"planned move", plannedMove},
	{"killed and restarted", killAndRestartDaemon},
	{"killed", killDaemon},
	{"cable pulled", pulledCable.measure},
	{"partition", partition.measure},
	{"busy disk", busyDisk},
	{"pauses", pauses},
	{"idle", idle},
	{"start and takeover", startAndFailover},
	{"one line", moveLargeGroup},
	{"router", moveOnRouter},
	{"watchdog, frozen owner", frozenOwner},
}

// nodes are the benchmark's nodes; w1 is the witness.
var nodes = []string{"n1", "n2", "w1"}

// configuration is the benchmark's haven.toml.
func configuration(timing string) string {
	return "cluster = \"bench\"\n" + timing + testcluster.NodesSection(nodes, "w1", 1) + oneGroup
}

const oneGroup = `
[groups]
address = { line = "n1 10.77.1.100/24", requires = "nothing" }
`

const fastTiming = "keepalive = \"50ms\"\ndeadtime = \"150ms\"\n"

const (
	fastKeepalive    = 50 * time.Millisecond
	defaultKeepalive = 500 * time.Millisecond
)

func indent(text string) string {
	return "    " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n    ")
}

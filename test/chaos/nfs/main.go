// Command nfs injects faults into an NFS server while two clients write and compete for locks. With -bench it
// compares a client's stall with that under Pacemaker. With -incidents it plays the NFS rows of make -C test bench-incidents.
// It uses the kernel lab, so it needs root.
//
// docs/internals/labs.md describes the audit, and test/bench/README.md the benchmark.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/lab/scenario"
	"haven/test/lab/vm"
)

// defaultFaults is enough to play each kind of fault once.
const defaultFaults = 29

type options struct {
	campaign.Options
	programs scenario.Programs
	runs     int
	longRuns int
	lease    time.Duration
	storage  storage
	modules  string // see vm.Options

	// These are only for the benchmarks.
	write            bool
	deadtime         string
	instructionClock bool // see vm.Options
}

func main() {
	vm.Main()
	if os.Args[0] == clientProgram {
		if err := serveFiles(); err != nil {
			fmt.Fprintln(os.Stderr, "nfs:", err)
			os.Exit(1)
		}
		return
	}
	os.Exit(campaign.Main("nfs", run))
}

func run(ctx context.Context) (err error) {
	var o options
	flag.IntVar(&o.runs, "bench", 0, "measure each stall this often, under Haven and under Pacemaker; -only chooses managers or rows")
	flag.IntVar(&o.longRuns, "long", 0, "measure this often under Pacemaker, and with a locked file; 0: as -bench")
	flag.BoolVar(&o.write, "write", false, "with -bench: put each result into test/bench/README.md")
	incidents := flag.String("incidents", "", "play the incidents, and append their results to this file; -only chooses cells")
	flag.StringVar(&o.deadtime, "deadtime", "", "with -incidents: Haven's deadtime, if the emulator is too slow for the default")
	flag.DurationVar(&waitTimeout, "limit", waitTimeout, "how long to wait for anything")
	flag.DurationVar(&o.lease, "lease", defaultLease, "the NFS server's lease time")
	flag.StringVar(&o.modules, "modules", "", "a directory of extra kernel modules, such as those of DRBD 9")
	other := flag.String("compare", "", "afterwards play the same faults with the havend and haven in this directory, and compare the stalls")
	storageName := flag.String("storage", "drbd", "what the faults' file system lies on")
	o.Options, err = campaign.ParseFlags(campaign.Options{Steps: defaultFaults, Logs: "bin/nfs-logs", Keep: true})
	if err != nil {
		return err
	}
	o.storage, err = findStorage(*storageName)
	if err != nil {
		return err
	}
	o.programs, err = readPrograms(o.Bin)
	if err != nil {
		return err
	}
	if *incidents != "" {
		return playIncidents(ctx, o, *incidents)
	}
	if o.runs > 0 {
		o.storage = drbdStorage
		return bench(ctx, o)
	}
	if *other != "" {
		return compare(ctx, o, *other)
	}
	return chaos(ctx, o, stalls{})
}

func readPrograms(dir string) (scenario.Programs, error) {
	return scenario.ReadPrograms(filepath.Join(dir, "havend"), filepath.Join(dir, "haven"), "etc/systemd/havend.service")
}

// Command nfs injects faults into an NFS server on DRBD while two clients write and compete for locks. With -bench it
// compares a client's stall with that under Pacemaker. It uses the kernel lab, so it needs root.
//
// docs/internals/labs.md describes the audit, and docs/reference/performance.md the benchmark.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"regexp"
	"syscall"

	"haven/test/lab/vm"
	"haven/test/scenario"
)

type options struct {
	programs scenario.Programs
	only     *regexp.Regexp
	seed     uint64
	faults   int
	runs     int
	logs     string
}

func main() {
	vm.Main()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "nfs:", err)
		os.Exit(1)
	}
}

func run() (err error) {
	if os.Args[0] == clientProgram {
		return serveFiles()
	}

	var o options
	only := flag.String("only", "", "a regular expression for whole names: only these faults; with -bench, Haven or Pacemaker")
	flag.Uint64Var(&o.seed, "seed", 0, "of the faults; 0: random")
	flag.IntVar(&o.faults, "faults", 2*len(faults), "how many")
	flag.IntVar(&o.runs, "bench", 0, "measure each stall this often, under Haven and under Pacemaker")
	flag.StringVar(&o.logs, "logs", "bin/nfs-logs", "the directory for the steps and the hosts' logs")
	flag.DurationVar(&waitTimeout, "limit", waitTimeout, "how long to wait for anything")
	flag.Parse()

	o.only, err = regexp.Compile("^(" + cmp.Or(*only, ".*") + ")$")
	if err != nil {
		return err
	}
	o.programs, err = scenario.ReadPrograms("bin/havend", "bin/haven", "etc/systemd/havend.service")
	if err != nil {
		return err
	}
	if o.seed == 0 {
		o.seed = 1 + rand.Uint64N(1_000_000)
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if o.runs > 0 {
		return bench(ctx, o)
	}
	return chaos(ctx, o)
}

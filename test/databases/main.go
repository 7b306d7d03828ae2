// Command databases injects faults into a replicated database while a client writes numbered rows, and
// audits the rows after each. With -bench it compares the write outage with Patroni's. It runs Debian's
// servers in the systemd lab, so it needs root. docs/internals/labs.md describes the audit, and faults.go lists the faults.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"syscall"
	"time"

	"haven/config"
	"haven/test/scenario"
)

type options struct {
	programs    scenario.Programs
	engine      *engine
	replication config.Replication
	only        *regexp.Regexp
	seed        uint64
	faults      int
	nodes       int
	runs        int
	slow        time.Duration
	verbose     bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "databases:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	var o options
	havend := flag.String("havend", "bin/havend", "the daemon")
	haven := flag.String("haven", "bin/haven", "the command line")
	unit := flag.String("unit", "etc/systemd/havend.service", "the daemon's unit")
	database := flag.String("database", "postgresql", "postgresql, mariadb or redis")
	only := flag.String("only", "", "a regular expression for whole names: only these kinds of faults")
	flag.StringVar((*string)(&o.replication), "replication", "", "that parameter of the database; with asynchronous the audit must complain")
	flag.Uint64Var(&o.seed, "seed", 0, "of the faults; 0: random")
	flag.IntVar(&o.faults, "faults", len(faults), "how many")
	flag.IntVar(&o.nodes, "nodes", 0, "2 and a witness, or 3; 0: half of the faults for each")
	flag.IntVar(&o.runs, "bench", 0, "measure each outage this often, for all databases and for Patroni")
	flag.DurationVar(&waitTimeout, "limit", waitTimeout, "how long to wait for anything")
	flag.DurationVar(&o.slow, "slow", time.Hour, "also print the logs of a fault whose outage is longer")
	flag.BoolVar(&o.verbose, "v", false, "print each step")
	flag.Parse()

	i := slices.IndexFunc(engines, func(e *engine) bool { return e.name == *database })
	if i < 0 || o.faults < 1 || !slices.Contains([]int{0, 2, 3}, o.nodes) {
		return errors.New("wrong -database, -faults or -nodes: see -help")
	}
	o.engine = engines[i]
	o.only, err = regexp.Compile("^(" + cmp.Or(*only, ".*") + ")$")
	if err != nil {
		return err
	}
	o.programs, err = scenario.ReadPrograms(*havend, *haven, *unit)
	if err != nil {
		return err
	}
	if o.seed == 0 {
		o.seed = 1 + rand.Uint64N(1_000_000)
	}
	if o.runs > 0 {
		return bench(ctx, o)
	}
	return chaos(ctx, o)
}

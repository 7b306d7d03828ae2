// Command databases injects faults into a replicated database while a client writes numbered rows, and
// audits the rows after each. With -bench it compares the write outage with Patroni's. It runs real
// servers in the systemd lab, so it needs root. docs/internals/labs.md describes the audit, faults.go lists the faults,
// and production.go describes the servers.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/test/chaos/campaign"
	"haven/test/lab/image"
	"haven/test/lab/scenario"
)

type options struct {
	campaign.Options
	debian      int // the release
	programs    scenario.Programs
	from        string // the released version that sets the sites up; empty: the programs under test
	engines     []*engine
	replication config.Replication
	nodes       []int // of each site
	size        int   // in MB
	runs        int
	loads       []string
	rate        int
	slow        time.Duration
}

func main() { os.Exit(campaign.Main("databases", run)) }

func run(ctx context.Context) (err error) {
	var o options
	databases := flag.String("database", "postgresql", "postgresql, mariadb or mysql; with -bench also several, separated by spaces")
	nodes := flag.String("nodes", "2", `2 and a witness, or 3; "2 3": half of the faults for each`)
	load := flag.String("load", "idle pgbench", "with -bench: idle, pgbench (only PostgreSQL), or both")
	flag.StringVar((*string)(&o.replication), "replication", "", "that parameter of the database; with asynchronous the audit must complain")
	flag.IntVar(&o.size, "size", 500, "of the data, in MB")
	flag.IntVar(&o.debian, "debian", image.DefaultRelease, "the hosts' release; 13 has PostgreSQL 17 and MariaDB 11.8")
	flag.IntVar(&o.runs, "bench", 0, "measure each outage this often, and compare PostgreSQL's with Patroni's")
	flag.StringVar(&o.from, "from", "", "a released version, such as 0.6.0: upgrade from it before the first fault; with -bench, compare with it")
	flag.IntVar(&o.rate, "rate", 300, "pgbench's transactions per second")
	limit := flag.Duration("limit", 0, "how long to wait for anything; 0: two minutes, and as much again for 500 MB")
	flag.DurationVar(&o.slow, "slow", time.Hour, "also print the logs of a fault whose outage is longer")
	o.Options, err = campaign.ParseFlags(campaign.Options{Steps: len(chaosFaults), Tail: 400})
	if err != nil {
		return err
	}

	waitTimeout = cmp.Or(*limit, waitTimeout+waitTimeout*time.Duration(o.size)/500)
	o.engines, err = choose("database", *databases, engines, func(e *engine) string { return e.name })
	if err != nil {
		return err
	}
	o.nodes, err = choose("nodes", *nodes, []int{2, 3}, strconv.Itoa)
	if err != nil {
		return err
	}
	o.loads, err = choose("load", *load, loads, func(load string) string { return load })
	if err != nil {
		return err
	}
	if min(o.Steps, o.size, o.rate) < 1 {
		return errors.New("-steps, -size and -rate must be positive")
	}
	o.programs, err = scenario.ReadPrograms(filepath.Join(o.Bin, "havend"), filepath.Join(o.Bin, "haven"), "etc/systemd/havend.service")
	if err != nil {
		return err
	}
	if o.runs > 0 && o.from != "" {
		return compareVersions(ctx, o)
	}
	if o.runs > 0 {
		return bench(ctx, o)
	}
	if len(o.engines) > 1 {
		return errors.New("-database takes several names only with -bench")
	}
	return chaos(ctx, o, o.engines[0])
}

// choose returns the values that a flag's words name. There must be at least one.
func choose[T any](flagName, words string, values []T, name func(T) string) (chosen []T, err error) {
	for word := range strings.FieldsSeq(words) {
		i := slices.IndexFunc(values, func(v T) bool { return name(v) == word })
		if i < 0 {
			return nil, fmt.Errorf("invalid -%s %q: see -help", flagName, word)
		}
		chosen = append(chosen, values[i])
	}
	if len(chosen) == 0 {
		return nil, fmt.Errorf("-%s is empty: see -help", flagName)
	}
	return chosen, nil
}

// Command pacemaker measures Haven beside Debian's Pacemaker with Corosync, one after the other, in the lab
// with a real systemd. Each keeps an address and a systemd service up, with three votes, its default timing and
// no fencing. It needs root.
//
//	pacemaker [-runs 5]
//
// An outage is the longest time without an answer for a client that tries to connect every 5 ms. Memory is the
// proportional set size of all of a manager's processes on the owner. The lab's nodes share Pacemaker's programs
// and libraries, but not Haven's, so that figure flatters Pacemaker.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"

	"haven/test/bench/sample"
	"haven/test/chaos/campaign"
	"haven/test/lab/nspawn"
	"haven/test/lab/scenario"
)

// hosts has the packages of the scenario from-pacemaker, so that both use the same Debian tree.
const hosts = `lab systemd
nodes n1 n2
witness w1
client c1
packages pacemaker pacemaker-cli-utils corosync resource-agents openssh-server
`

// installService gives the nodes a service. It is independent of the address, so that an outage is that
// of the address alone, and each manager is told to keep it on n1, where the address starts too.
const installService = `file n1,n2 /etc/systemd/system/app.service
    [Service]
    ExecStart=/bin/sleep infinity
run n1,n2: systemctl daemon-reload
`

// awaitService ends a set-up. Memory is measured first, while n1 has both resources.
const awaitService = "expect within 2m n1: systemctl is-active app && " + hasAddress + "\n"

var measurements = []struct {
	name, unit string
	take       func(*site, context.Context) (float64, error)
}{
	{"memory at rest", "MiB", (*site).memory},
	{"planned move: outage", "ms", (*site).plannedMove},
	{"power cut of the owner: outage", "ms", (*site).powerCut},
}

func main() {
	runs := flag.Int("runs", 5, "of each measurement")
	flag.Parse()
	os.Exit(campaign.Main("pacemaker", func(ctx context.Context) error { return compare(ctx, max(*runs, 1)) }))
}

func compare(ctx context.Context, runs int) error {
	ours, err := measure(ctx, haven, runs)
	if err != nil {
		return err
	}
	theirs, err := measure(ctx, pacemaker, runs)
	if err != nil {
		return err
	}
	table := sample.NewTable(os.Stdout)
	fmt.Fprint(table, "\n\t\tHaven\t\tPacemaker\t\t\n\truns\tmedian\tworst\tmedian\tworst\tratio\n")
	for _, m := range measurements {
		a, b := ours[m.name], theirs[m.name]
		fmt.Fprintf(table, "%s, %s\t%d\t%.1f\t%.1f\t%.1f\t%.1f\t%.2f\n", m.name, m.unit, runs,
			sample.Median(a), slices.Max(a), sample.Median(b), slices.Max(b), sample.Median(a)/sample.Median(b))
	}
	return table.Flush()
}

// measure takes all measurements of a manager, in a new lab.
func measure(ctx context.Context, m manager, runs int) (values map[string][]float64, err error) {
	programs, err := scenario.ReadPrograms("bin/havend", "bin/haven", "etc/systemd/havend.service")
	if err != nil {
		return nil, err
	}
	setUp, err := scenario.Parse("the set-up of "+m.name, hosts+installService+m.setUp+awaitService)
	if err != nil {
		return nil, err
	}
	l, err := nspawn.Open(ctx, setUp.Topology)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	var out bytes.Buffer
	player := &scenario.Player{Programs: programs, Out: &out}
	if err := player.Play(ctx, setUp, l); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, &out)
	}

	s := &site{Lab: l, manager: m}
	values = map[string][]float64{}
	for _, what := range measurements {
		for range runs {
			if err := s.settle(ctx); err != nil {
				return nil, fmt.Errorf("%s is not ready: %w", m.name, err)
			}
			v, err := what.take(s, ctx)
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", m.name, what.name, err)
			}
			fmt.Printf("%-10s %-31s %7.1f %s\n", m.name, what.name, v, what.unit)
			values[what.name] = append(values[what.name], v)
		}
	}
	return values, nil
}

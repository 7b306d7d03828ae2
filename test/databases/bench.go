package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"text/tabwriter"
	"time"

	"haven/internal/process"
	"haven/test/sample"
)

// measurement is a row of the benchmark.
type measurement struct {
	fault
	target time.Duration // 0: only less than Patroni's
}

var measurements = []measurement{
	{fault{"planned move", planned, (*faultRun).moveOnce}, time.Second},
	{fault{"server killed", unplanned, (*faultRun).killPrimary}, 3 * time.Second},
	{fault{"power cut", unplanned, (*faultRun).powerOffPrimary}, 5 * time.Second},
	{fault{"server hung", unplanned, (*faultRun).hangUntilReboot}, 0},
}

// hangUntilReboot freezes the primary, and restarts its machine after the failover instead of resuming it.
// A Patroni that has waited for its server would take the lead back when that resumes.
func (t *faultRun) hangUntilReboot() {
	t.signal(t.oldPrimary, "STOP", t.serverPIDs())
	t.expectFailover()
	t.powerOffUntilRepair(t.oldPrimary)
}

// outages are those of one site, by fault.
type outages struct{ group, direct map[string][]time.Duration }

// bench measures one site after the other, each with two nodes and a witness.
func bench(ctx context.Context, o options) error {
	s, err := openPatroni(ctx, o)
	if err != nil {
		return err
	}
	theirs, err := measure(ctx, o, "Patroni", s)
	if err != nil {
		return err
	}

	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "\nwrite outage\t\tgroup's address\t\tall nodes\t\tPatroni\t\t\t")
	fmt.Fprintln(table, "\t\tmedian\tworst\tmedian\tworst\tmedian\tworst\tratio\twanted")
	for _, e := range engines {
		h, err := openHaven(ctx, o, e, 2)
		if err != nil {
			return err
		}
		ours, err := measure(ctx, o, e.name, h.site)
		if err != nil {
			return err
		}
		for _, m := range measurements {
			if len(ours.group[m.name]) > 0 {
				fmt.Fprintf(table, "%s\t%s\n", e.name, m.row(ours, theirs))
			}
		}
		theirs = outages{} // Patroni has only PostgreSQL
	}
	return nil
}

func (m measurement) row(ours, theirs outages) string {
	group := ours.group[m.name]
	direct := ours.direct[m.name]
	patroni := theirs.direct[m.name]
	ratio := "-"
	wanted := ""
	missed := false
	if m.target > 0 {
		wanted = fmt.Sprintf("at most %v", m.target)
		missed = sample.Median(group) > m.target
	}
	if len(patroni) > 0 {
		ratio = fmt.Sprintf("%.2f", float64(sample.Median(direct))/float64(sample.Median(patroni)))
		missed = missed || sample.Median(direct) >= sample.Median(patroni)
	}
	if missed {
		wanted += " MISSED"
	}
	return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s",
		m.name, sample.MedianAndWorst(group), sample.MedianAndWorst(direct), sample.MedianAndWorst(patroni), ratio, wanted)
}

// measure plays the faults on a site, and closes it.
func measure(ctx context.Context, o options, name string, s *site) (outages, error) {
	all := outages{map[string][]time.Duration{}, map[string][]time.Duration{}}
	random := rand.New(rand.NewPCG(o.seed, 0))
	return all, s.withWriters(ctx, 10*time.Millisecond, func() error {
		for _, m := range measurements {
			if !o.only.MatchString(m.name) {
				continue
			}
			for range o.runs {
				// A fault must not always come at the same point of a manager's cycle.
				if err := process.Pause(ctx, time.Duration(random.Int64N(int64(time.Second)))); err != nil {
					return err
				}
				r, err := s.play(ctx, m.fault, random)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", name, m.name, err)
				}
				fmt.Printf("%-10s %-13s %5.2f s\n", name, m.name, r.direct.Seconds())
				all.group[m.name] = append(all.group[m.name], r.outage)
				all.direct[m.name] = append(all.direct[m.name], r.direct)
			}
		}
		return nil
	})
}

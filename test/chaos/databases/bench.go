package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"haven/internal/process"
	"haven/test/bench/sample"
	"haven/test/chaos/campaign"
)

// measurement is a fault of the benchmark, with the targets for its median outage. Patroni's must always be longer.
type measurement struct {
	fault
	idleTarget time.Duration // 0: none
	maxRatio   float64       // of Patroni's outage; 0: none
}

var measurements = []measurement{
	{fault{"planned move", planned, (*faultRun).moveOnce}, time.Second, 0.5},
	{fault{"server killed", unplanned, (*faultRun).killPrimary}, 3 * time.Second, 0.6},
	{fault{"power cut", unplanned, (*faultRun).powerOffPrimary}, 5 * time.Second, 0},
	{fault{"server hung", unplanned, (*faultRun).hangUntilReboot}, 0, 0},
}

// hangUntilReboot freezes the primary, and restarts its machine after the failover instead of resuming it.
// A Patroni that has waited for its server would take the lead back when that resumes.
func (t *faultRun) hangUntilReboot() {
	t.signal(t.oldPrimary, "STOP", t.serverPIDs())
	t.expectFailover()
	t.powerOffUntilRepair(t.oldPrimary)
}

// The loads on a server, besides the writers that measure the outage. Only PostgreSQL has pgbench.
const (
	idle    = "idle"
	pgbench = "pgbench"
)

// loads is in the order of the measurements: pgbench runs until the site is closed.
var loads = []string{idle, pgbench}

// row is a row of the benchmark's table.
type row struct{ load, fault string }

// outages are those of one site.
type outages struct {
	group, direct map[row][]time.Duration
	size          int       // of the data, in MB
	rates         []float64 // pgbench's transactions per second before each fault
	copies        []time.Duration
}

// bench measures one site after the other, each with two nodes and a witness.
func bench(ctx context.Context, o options) error {
	var notes strings.Builder
	table := sample.NewTable(os.Stdout)
	defer func() {
		table.Flush()
		fmt.Print(&notes)
	}()
	fmt.Fprintln(table, "\nwrite outage\t\t\tvirtual IP\t\tall nodes\t\tPatroni\t\t\t")
	fmt.Fprintln(table, "\t\t\tmedian\tworst\tmedian\tworst\tmedian\tworst\tratio\ttarget")

	for _, e := range o.engines {
		if len(o.loadsFor(e)) == 0 {
			continue
		}
		var theirs outages
		if e == &postgresql {
			s, err := openPatroni(ctx, o, campaign.NewLog("patroni", o.Verbose))
			if err != nil {
				return err
			}
			theirs, err = measure(ctx, o, "Patroni", s)
			if err != nil {
				return err
			}
			notes.WriteString(theirs.describe("Patroni"))
		}

		ours, err := measureHaven(ctx, o, e.name, e)
		if err != nil {
			return err
		}
		notes.WriteString(ours.describe(e.name))
		if len(ours.copies) > 0 {
			fmt.Fprintf(&notes, "%s: a copy is in sync after %.1f s (median; at most %.1f s)\n",
				e.name, sample.Median(ours.copies).Seconds(), slices.Max(ours.copies).Seconds())
		}
		for _, load := range loads {
			for _, m := range measurements {
				if len(ours.group[row{load, m.name}]) > 0 {
					fmt.Fprintf(table, "%s\t%s\n", e.name, m.format(load, ours, theirs))
				}
			}
		}
	}
	return nil
}

// loadsFor returns the chosen loads that an engine has.
func (o options) loadsFor(e *engine) []string {
	return slices.DeleteFunc(slices.Clone(loads), func(load string) bool {
		return !slices.Contains(o.loads, load) || load == pgbench && e != &postgresql
	})
}

// describe returns a line on the site's data and load, or "" if it has had neither.
func (all outages) describe(name string) string {
	switch {
	case all.size == 0:
		return ""
	case len(all.rates) == 0:
		return fmt.Sprintf("%s: %d MB\n", name, all.size)
	}
	return fmt.Sprintf("%s: %d MB; before each fault pgbench ran %.0f transactions per second (median; at least %.0f)\n",
		name, all.size, sample.Median(all.rates), slices.Min(all.rates))
}

// format returns the measurement's row of the table.
func (m measurement) format(load string, ours, theirs outages) string {
	group := ours.group[row{load, m.name}]
	direct := ours.direct[row{load, m.name}]
	patroni := theirs.direct[row{load, m.name}]

	var targets []string
	expect := func(met bool, target string) {
		if !met {
			target += " MISSED"
		}
		targets = append(targets, target)
	}
	if m.idleTarget > 0 && load == idle {
		expect(sample.Median(group) <= m.idleTarget, fmt.Sprint("at most ", m.idleTarget))
	}
	ratioText := "-"
	if len(patroni) > 0 {
		ratio := float64(sample.Median(direct)) / float64(sample.Median(patroni))
		ratioText = fmt.Sprintf("%.2f", ratio)
		if m.maxRatio > 0 {
			expect(ratio <= m.maxRatio, fmt.Sprint("ratio at most ", m.maxRatio))
		} else {
			expect(ratio < 1, "ratio below 1")
		}
	}
	return strings.Join([]string{load, m.name, sample.MedianAndWorst(group), sample.MedianAndWorst(direct),
		sample.MedianAndWorst(patroni), ratioText, strings.Join(targets, ", ")}, "\t")
}

// benchRun is the benchmark on one site.
type benchRun struct {
	options
	site    *site
	name    string
	random  *rand.Rand
	outages outages
}

// measure plays the faults on a site, and closes it.
func measure(ctx context.Context, o options, name string, s *site) (outages, error) {
	b := benchRun{options: o, site: s, name: name, random: rand.New(rand.NewPCG(o.Seed, 0))}
	b.outages = outages{group: map[row][]time.Duration{}, direct: map[row][]time.Duration{}}
	err := o.Report(ctx, s.log, s.Logs, b.measureAll(ctx))
	return b.outages, errors.Join(err, s.Close())
}

func (b *benchRun) measureAll(ctx context.Context) error {
	err := b.site.start(ctx, 10*time.Millisecond)
	if err != nil {
		return fmt.Errorf("%s, before the first fault: %w", b.name, err)
	}
	b.outages.size, err = b.site.measureSize(ctx)
	if err != nil {
		return err
	}
	if _, isHaven := b.site.manager.(*haven); isHaven && b.Only.MatchString("copy") {
		if err := b.measureCopies(ctx); err != nil {
			return fmt.Errorf("%s, copy: %w", b.name, err)
		}
	}
	for _, load := range b.loadsFor(b.site.engine) {
		if err := b.measureUnder(ctx, load); err != nil {
			return fmt.Errorf("%s, %s: %w", b.name, load, err)
		}
	}
	return nil
}

// measureCopies times haven database copy until the status is OK: earlier versions return before that.
func (b *benchRun) measureCopies(ctx context.Context) error {
	s := b.site
	for range b.runs {
		if err := s.manager.removeOldData(ctx); err != nil {
			return err
		}
		begin := time.Now()
		if err := s.run(ctx, without(s.Nodes, s.primary.node)[0], "haven database copy"); err != nil {
			return err
		}
		err := s.await(ctx, func() error {
			_, err := s.manager.healthyPrimary(ctx)
			return err
		})
		if err != nil {
			return err
		}
		b.outages.copies = append(b.outages.copies, time.Since(begin))
		if err := s.awaitHealthy(ctx); err != nil {
			return err
		}
	}
	return s.manager.removeOldData(ctx)
}

func (b *benchRun) measureUnder(ctx context.Context, load string) error {
	if load == pgbench {
		if err := b.site.startPgbench(ctx, b.rate); err != nil {
			return err
		}
	}
	for _, m := range measurements {
		if !b.Only.MatchString(m.name) {
			continue
		}
		for range b.runs {
			if err := b.measureOnce(ctx, load, m.fault); err != nil {
				return fmt.Errorf("%s: %w", m.name, err)
			}
		}
	}
	return nil
}

func (b *benchRun) measureOnce(ctx context.Context, load string, f fault) error {
	if load == pgbench {
		rate, err := b.site.awaitPgbench(ctx, b.rate)
		if err != nil {
			return err
		}
		b.outages.rates = append(b.outages.rates, rate)
	}
	// A fault must not always come at the same point of a manager's cycle.
	if err := process.Pause(ctx, time.Duration(b.random.Int64N(int64(time.Second)))); err != nil {
		return err
	}

	begin := time.Now()
	r := b.site.newFaultRun(f, b.random)
	if err := campaign.Play(ctx, r); err != nil {
		return err
	}
	if r.direct > b.slow {
		b.PrintLogs(b.site.Logs(ctx))
	}
	fmt.Printf("%-10s %-7s %-13s %4.1f s, outage %5.2f s\n", b.name, load, f.name, time.Since(begin).Seconds(), r.direct.Seconds())
	at := row{load, f.name}
	b.outages.group[at] = append(b.outages.group[at], r.outage)
	b.outages.direct[at] = append(b.outages.direct[at], r.direct)
	return nil
}

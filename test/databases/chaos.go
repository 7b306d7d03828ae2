package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"haven/test/sample"
)

// tally accumulates the results of one kind of fault.
type tally struct {
	outages  []time.Duration
	lost     int
	remedies map[string]int
}

// chaos injects the faults, and prints their statistics even after a violation.
func chaos(ctx context.Context, o options) error {
	kinds := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !o.only.MatchString(f.name) })
	if len(kinds) == 0 {
		return errors.New("-only matches no kind of fault")
	}

	// Every kind is played once before any is played again.
	var queue []fault
	random := rand.New(rand.NewPCG(o.seed, 0))
	for len(queue) < o.faults {
		for _, i := range random.Perm(len(kinds)) {
			queue = append(queue, kinds[i])
		}
	}
	half := (o.faults + 1) / 2
	parts := map[int][]fault{2: queue[:half], 3: queue[half:o.faults]}
	if o.nodes != 0 {
		parts = map[int][]fault{o.nodes: queue[:o.faults]}
	}

	fmt.Printf("%s: %d faults from seed %d\n", o.engine.name, o.faults, o.seed)
	c := campaign{options: o, tallies: map[string]*tally{}}
	defer printTallies(o.engine.name, c.tallies)
	for _, nodes := range slices.Sorted(maps.Keys(parts)) {
		c.nodes = nodes
		c.queue = parts[nodes]
		for len(c.queue) > 0 && len(c.violations) < maxViolations {
			if err := c.playCluster(ctx); err != nil {
				return errors.Join(append(c.violations, fmt.Errorf("%s on %d nodes: %w", o.engine.name, nodes, err))...)
			}
		}
	}
	return errors.Join(c.violations...)
}

// maxViolations is the number of violations that ends a run. After fewer, it continues with a new cluster.
const maxViolations = 5

// campaign is the state of a run.
type campaign struct {
	options
	queue      []fault // remaining for the current number of nodes
	played     uint64
	tallies    map[string]*tally
	violations []error
}

// playCluster injects faults into a new cluster, up to the first violation.
func (c *campaign) playCluster(ctx context.Context) error {
	h, err := openHaven(ctx, c.options, c.engine, c.nodes)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%-10s %d nodes", c.engine.name, c.nodes)
	return h.withWriters(ctx, 50*time.Millisecond, func() error {
		for len(c.queue) > 0 {
			f := c.queue[0]
			c.queue = c.queue[1:]
			c.played++
			h.remedies = nil

			begin := time.Now()
			r, err := h.play(ctx, f, rand.New(rand.NewPCG(c.seed, c.played)))
			if err != nil && ctx.Err() == nil {
				err = fmt.Errorf("%s, seed %d, fault %d, %s: %w\nthis kind alone: bin/databases -database %s -nodes %d -only %s",
					name, c.seed, c.played, f.name, err, c.engine.name, c.nodes, f.name)
				fmt.Println("COMPLAINT:", err)
				c.violations = append(c.violations, err)
			}
			if err != nil {
				return ctx.Err()
			}

			if r.outage > c.slow {
				h.dumpLogs(ctx, begin)
			}
			fmt.Printf("%s %3d  %-18s %4.1f s, outage %5.2f s  %s\n",
				name, c.played, f.name, time.Since(begin).Seconds(), r.outage.Seconds(), strings.Join(h.remedies, ", "))
			if c.tallies[f.name] == nil {
				c.tallies[f.name] = &tally{remedies: map[string]int{}}
			}
			c.tallies[f.name].add(r, h.remedies)
		}
		fmt.Printf("%s: %d rows were acknowledged, %d are lost\n",
			name, len(h.client.ledger.since(time.Time{})), len(h.lost))
		return nil
	})
}

// withWriters starts the writers, waits until the database is healthy, runs f, and closes the site. pause is the
// interval between two rows of a writer.
func (s *site) withWriters(ctx context.Context, pause time.Duration, f func() error) (err error) {
	writing, stop := context.WithCancel(ctx)
	defer func() {
		stop()
		s.client.writers.Wait()
		err = errors.Join(err, s.Close())
	}()

	for _, node := range s.Nodes {
		s.client.startWriter(writing, node, pause, shortTimeout)
		s.client.startWriter(writing, node, 200*time.Millisecond, longTimeout)
	}
	if _, ok := s.client.addresses[virtualIP]; ok {
		s.client.startWriter(writing, virtualIP, pause, shortTimeout)
		s.client.startWriter(writing, virtualIP, 2*pause, shortTimeout)
	}

	begin := time.Now()
	if _, err := s.awaitHealthy(ctx, false); err != nil {
		s.dumpLogs(ctx, begin.Add(-waitTimeout))
		return fmt.Errorf("before the first fault: %w", err)
	}
	return f()
}

func (t *tally) add(r result, remedies []string) {
	t.outages = append(t.outages, r.outage)
	t.lost += r.lost
	for _, command := range remedies {
		t.remedies[command]++
	}
}

func printTallies(database string, tallies map[string]*tally) {
	var text strings.Builder // printed at once: other runs may share the output
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\n"+database+"\tcount\tmedian outage\tworst\trows lost\tremedies run")
	for _, f := range faults {
		if t := tallies[f.name]; t != nil {
			var remedies []string
			for _, command := range slices.Sorted(maps.Keys(t.remedies)) {
				remedies = append(remedies, fmt.Sprintf("%d × %s", t.remedies[command], command))
			}
			fmt.Fprintf(table, "%s\t%d\t%s\t%d\t%s\n",
				f.name, len(t.outages), sample.MedianAndWorst(t.outages), t.lost, strings.Join(remedies, ", "))
		}
	}
	table.Flush()
	fmt.Print(&text)
}

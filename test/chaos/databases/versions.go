package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"haven/test/bench/sample"
	"haven/test/chaos/campaign"
)

// upgrade gives one member after the other the programs under test, while the client writes. The database must be
// healthy after each member, and keep its primary.
func (c *cluster) upgrade(ctx context.Context) error {
	before := c.primary
	programs := map[string][]byte{
		"/usr/local/sbin/havend": c.options.programs.Havend,
		"/usr/local/bin/haven":   c.options.programs.Haven,
	}
	for _, host := range c.Members() {
		for path, program := range programs {
			if err := c.Container(host).Put(ctx, path, program, 0o755); err != nil {
				return err
			}
		}
		if err := c.run(ctx, host, "haven node renew"); err != nil {
			return err
		}
		c.acknowledged = false // a newer version may ask again
		if err := c.awaitHealthy(ctx); err != nil {
			return fmt.Errorf("after the upgrade of %s: %w", host, err)
		}
		if c.primary != before {
			return fmt.Errorf("the upgrade of %s has caused a promotion on %s", host, c.primary.node)
		}
	}
	c.log.Announcef("all members were upgraded from %s", c.options.from)
	return nil
}

// compareVersions measures each engine under the released version, and then under the programs under test.
func compareVersions(ctx context.Context, o options) error {
	table := sample.NewTable(os.Stdout)
	defer table.Flush()
	fmt.Fprintf(table, "\nwrite outage, or time of a copy\t\t\t%s\t\tthis version\t\t\n", o.from)
	fmt.Fprintln(table, "\t\t\tmedian\tworst\tmedian\tworst\tratio")

	current := o
	current.from = ""
	for _, e := range o.engines {
		theirs, err := measureHaven(ctx, o, e.name+"-"+o.from, e)
		if err != nil {
			return err
		}
		ours, err := measureHaven(ctx, current, e.name, e)
		if err != nil {
			return err
		}
		addRow := func(at row, before, after []time.Duration) {
			if len(after) > 0 {
				fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%.2f\n", e.name, at.load, at.fault, sample.MedianAndWorst(before),
					sample.MedianAndWorst(after), float64(sample.Median(after))/float64(sample.Median(before)))
			}
		}
		addRow(row{idle, "copy"}, theirs.copies, ours.copies)
		for _, load := range loads {
			for _, m := range measurements {
				at := row{load, m.name}
				addRow(at, theirs.group[at], ours.group[at])
			}
		}
	}
	return nil
}

// measureHaven plays the faults of the benchmark on two nodes and a witness.
func measureHaven(ctx context.Context, o options, name string, e *engine) (outages, error) {
	h, err := openHaven(ctx, o, campaign.NewLog(name, o.Verbose), e, 2)
	if err != nil {
		return outages{}, err
	}
	return measure(ctx, o, name, h.site)
}

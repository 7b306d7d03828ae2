package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/test/chaos/campaign"
)

var chaosFaults = slices.Concat(faults, dataFaults, promotionFaults, restoreFaults)

// chaos divides the faults among one cluster for each number of nodes.
func chaos(ctx context.Context, o options, e *engine) error {
	deck, err := campaign.NewDeck(chaosFaults, func(f fault) string { return f.name }, o.Only)
	if err != nil {
		return err
	}
	var failures []error
	for i, nodes := range o.nodes {
		share := o.Options
		before := o.Steps * i / len(o.nodes)
		share.Skip += before
		share.Steps = o.Steps*(i+1)/len(o.nodes) - before
		if share.Steps == 0 || ctx.Err() != nil {
			continue
		}

		open := func(ctx context.Context, t *campaign.Trial) (campaign.Cluster, error) {
			h, err := openHaven(ctx, o, t.Log, e, nodes)
			return &cluster{haven: h, options: o, trial: t, deck: deck}, err
		}
		program := campaign.Program{Name: fmt.Sprintf("%s-%dnodes", e.name, nodes), Open: open, ReplayFlags: []string{"-nodes", strconv.Itoa(nodes)}}
		failures = append(failures, campaign.Run(ctx, share, program))
	}
	return errors.Join(failures...)
}

// cluster is a site under Haven that gets faults from a deck.
type cluster struct {
	*haven
	options options
	trial   *campaign.Trial
	deck    campaign.Deck[fault]
}

func (c *cluster) Start(ctx context.Context) error {
	if err := c.start(ctx, 50*time.Millisecond); err != nil {
		return err
	}
	if c.options.from != "" {
		if err := c.upgrade(ctx); err != nil {
			return err
		}
	}
	size, err := c.measureSize(ctx)
	if err != nil {
		return err
	}
	c.trial.Stats.Add("MB of data", size)
	return c.backUp(ctx)
}

func (c *cluster) Next(step int) campaign.Fault {
	c.remedies = nil
	f := c.deck.At(c.trial.Seed, step)
	return recordedRun{c.newFaultRun(f, rand.New(rand.NewPCG(c.trial.Seed, uint64(step)))), c}
}

func (c *cluster) Finish(ctx context.Context) error {
	verified, err := c.finalAudit(ctx)
	if err == nil {
		c.log.Announcef("%s", verified)
	}
	return err
}

func (c *cluster) Close() error {
	c.trial.Stats.Add("rows acknowledged", len(c.client.ledger.since(time.Time{})))
	return c.site.Close()
}

// recordedRun is a faultRun that adds its cost to the statistics.
type recordedRun struct {
	*faultRun
	cluster *cluster
}

func (r recordedRun) Audit(ctx context.Context) error {
	if err := r.faultRun.Audit(ctx); err != nil {
		return err
	}
	c := r.cluster
	if r.outage > c.options.slow {
		c.options.PrintLogs(c.Logs(ctx))
	}
	c.log.Announcef("%-18s %4.1f s, outage %5.2f s  %s", r.Name(), time.Since(c.since).Seconds(), r.outage.Seconds(), strings.Join(c.remedies, ", "))

	stats := c.trial.Stats
	stats.Time("outage: "+r.Name(), r.outage)
	stats.Time("outage, all kinds", r.outage)
	for _, command := range c.remedies {
		stats.Count(fmt.Sprintf("fix after %s: %s", r.Name(), command))
	}
	return nil
}

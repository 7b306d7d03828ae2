package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"haven/test/chaos/campaign"
)

// comparison is a site whose cluster and single server get the steps of a deck.
type comparison struct {
	*site
	options options
	trial   *campaign.Trial
	deck    campaign.Deck[step]

	startTimes map[string]time.Duration // by unit
	breaches   []error                  // after which the run has continued
}

func (c *comparison) Start(ctx context.Context) (err error) {
	c.startTimes, err = c.startSingleServer(ctx)
	return err
}

func (c *comparison) Next(number int) campaign.Fault {
	return &round{
		comparison: c,
		step:       c.deck.At(c.trial.Seed, number),
		number:     number,
		random:     rand.New(rand.NewPCG(c.trial.Seed, uint64(number))),
	}
}

func (c *comparison) Finish(context.Context) error { return errors.Join(c.breaches...) }

// continueAfter saves the logs of a step that has broken the promise, and keeps the breach for the end of the run.
func (c *comparison) continueAfter(ctx context.Context, r *round, breach error) {
	log := campaign.NewLog(fmt.Sprintf("one-server-%d-step-%d", c.trial.Seed, r.number), false)
	log.Printf("\n%s", c.log)
	breach = fmt.Errorf("step %d, %s: %w", r.number, r.Name(), breach)
	c.breaches = append(c.breaches, c.options.Report(ctx, log, c.Logs, breach))
}

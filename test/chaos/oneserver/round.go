package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"haven/test/chaos/campaign"
)

const (
	// quietTime is how long everything must work before a step counts as over. Haven may take deadtime to react at all.
	quietTime = deadtime + time.Second
	// recoveryTimeout is how long a step waits for that after its last action. It is longer than any allowance, so a
	// service that is still down then has broken the promise.
	recoveryTimeout = 40 * time.Second
)

// round is one step being played.
type round struct {
	*comparison
	step   step
	number int
	random *rand.Rand

	owner, standby string // when the step began
	before         map[string]invocations
	client         *client
	overlap        time.Duration
	unrest         error // why the step has not come to an end
}

func (r *round) Name() string { return r.step.name }

// services returns those that are judged.
func (r *round) services() []service {
	return slices.DeleteFunc(slices.Clone(services), func(svc service) bool { return svc == indexer && r.step.stopsIndexer })
}

func (r *round) addresses() (list []string) {
	for _, svc := range r.services() {
		list = append(list, r.addressInCluster(r.owner, svc), r.addressOn(singleServer, svc))
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// Inject plays the step while the client watches, until both sides have recovered or the time is up.
func (r *round) Inject(ctx context.Context) error {
	if err := r.prepare(ctx); err != nil {
		return fmt.Errorf("prepare the step: %w", err)
	}
	r.since = time.Now()
	r.log.Printf("%s begins, and %s is the owner", r.Name(), r.owner)
	r.client = startClient(ctx, r.Container(clientHost), r.addresses())
	defer r.client.stop()

	watching, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	overlap := make(chan time.Duration, 1)
	go func() { overlap <- r.measureOverlap(watching) }()

	if err := r.step.play(ctx, r); err != nil {
		return err
	}
	r.unrest = r.awaitQuiet(ctx)
	stopWatching()
	r.overlap = <-overlap
	return nil
}

// prepare returns when both sides serve, and notes the state that the audit compares with.
func (r *round) prepare(ctx context.Context) (err error) {
	r.owner, r.standby, err = r.settle(ctx)
	if err != nil {
		return err
	}
	err = r.await(ctx, func() error {
		return inParallel(r.addresses(), func(address string) error {
			_, err := fetch(ctx, r.Container(clientHost), address)
			return err
		})
	})
	if err != nil {
		return err
	}
	r.before = map[string]invocations{}
	for _, host := range []string{r.owner, singleServer} {
		r.before[host], err = r.readInvocations(ctx, host)
		if err != nil {
			return err
		}
	}
	if err := sequence(r.step.prepare)(ctx, r); err != nil {
		return err
	}
	_, err = r.countEndedJobs(ctx, r.owner, r.standby, singleServer) // a forced move may have ended one
	return err
}

// awaitQuiet waits until the cluster has been calm, and all requests have been answered, for quietTime.
func (r *round) awaitQuiet(ctx context.Context) error {
	quietSince := time.Now()
	lastCause := errors.New("the step has just ended")
	return campaign.Await(ctx, r.log, recoveryTimeout, func() error {
		_, err := r.checkCalm(ctx)
		if err == nil {
			err = r.client.checkServedSince(quietSince)
		}
		if err != nil {
			quietSince, lastCause = time.Now(), err
		}
		if time.Since(quietSince) < quietTime {
			return lastCause
		}
		return nil
	})
}

// Converge repairs what the step has left broken on purpose. The next step begins by waiting for the cluster.
func (r *round) Converge(ctx context.Context) error { return sequence(r.step.repair)(ctx, r) }

// Audit compares the cluster with the single server.
func (r *round) Audit(ctx context.Context) error {
	e, err := r.collectEvidence(ctx)
	if err != nil {
		return err
	}
	r.record(e)
	breach := campaign.NoWorseThanOneServer.BrokenBy(r.step.judge(e))
	if r.unrest != nil {
		breach = errors.Join(breach, fmt.Errorf("the step has not come to rest: %w", r.unrest))
	}
	if breach != nil && r.options.continues {
		r.continueAfter(ctx, r, breach)
		return nil
	}
	return breach
}

func (r *round) collectEvidence(ctx context.Context) (e evidence, err error) {
	e.overlap = r.overlap
	e.endedInCluster, err = r.countEndedJobs(ctx, r.Nodes...)
	if err != nil {
		return e, err
	}
	e.endedOnSingle, err = r.countEndedJobs(ctx, singleServer)
	if err != nil {
		return e, err
	}
	onOwner, err := r.readInvocations(ctx, r.owner)
	if err != nil {
		return e, err
	}
	onSingle, err := r.readInvocations(ctx, singleServer)
	if err != nil {
		return e, err
	}

	for _, svc := range r.services() {
		e.outcomes = append(e.outcomes, outcome{
			service:     svc,
			start:       r.startTimes[svc.unit],
			cluster:     r.client.answers[r.addressInCluster(r.owner, svc)],
			single:      r.client.answers[r.addressOn(singleServer, svc)],
			isRestarted: onOwner.hasRestarted(svc, r.before[r.owner]) && !onSingle.hasRestarted(svc, r.before[singleServer]),
		})
	}
	return e, nil
}

// record prints the downtimes in the cluster and on the single server, and adds them to the statistics.
func (r *round) record(e evidence) {
	line := fmt.Sprintf("%-36s %3.0f s", r.Name(), time.Since(r.since).Seconds())
	var worst time.Duration
	for _, o := range e.outcomes {
		r.log.Printf("%s in the cluster:%s; on the single server:%s", o.service.name, o.cluster, o.single)
		line += fmt.Sprintf("  %s %4.1f/%4.1f", o.service.name, o.cluster.downtime().Seconds(), o.single.downtime().Seconds())
		worst = max(worst, o.cluster.downtime()-o.single.downtime())
	}
	if r.step.limitsOverlap {
		line += fmt.Sprintf("  overlap %.1f", e.overlap.Seconds())
	}
	r.log.Announcef("%s", line)
	r.trial.Stats.Time("downtime beyond the single server's: "+r.Name(), worst)
}

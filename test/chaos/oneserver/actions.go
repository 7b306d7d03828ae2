package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"haven/internal/process"
	"haven/test/chaos/campaign"
	"haven/test/lab/nspawn"
	"haven/test/lab/scenario"
)

// action is a part of a step. nil does nothing in a sequence.
type action func(context.Context, *round) error

// target selects the hosts that an action hits at the same time. The single server shares the fate of the owner.
type target func(*round) []string

func ownerAndSingle(r *round) []string   { return []string{r.owner, singleServer} }
func standbyAndSingle(r *round) []string { return []string{r.standby, singleServer} }
func nodesAndSingle(r *round) []string   { return []string{r.owner, r.standby, singleServer} }
func owner(r *round) []string            { return []string{r.owner} }
func standby(r *round) []string          { return []string{r.standby} }
func single(*round) []string             { return []string{singleServer} }
func clients(*round) []string            { return []string{clientHost} }
func witness(r *round) []string          { return r.Witnesses }
func members(r *round) []string          { return r.Members() }
func allHosts(r *round) []string         { return r.Hosts() }

func sequence(actions ...action) action {
	actions = slices.DeleteFunc(actions, func(a action) bool { return a == nil })
	return func(ctx context.Context, r *round) error {
		for _, next := range actions {
			if err := next(ctx, r); err != nil {
				return err
			}
		}
		return nil
	}
}

func together(actions ...action) action {
	return func(ctx context.Context, r *round) error {
		return inParallel(actions, func(a action) error { return a(ctx, r) })
	}
}

// hold lets a fault last for a time.
func hold(d time.Duration) action {
	return func(ctx context.Context, _ *round) error { return process.Pause(ctx, d) }
}

// holdBetween waits for a time that the seed chooses.
func holdBetween(least, most time.Duration) action {
	return func(ctx context.Context, r *round) error {
		return process.Pause(ctx, least+time.Duration(r.random.Int64N(int64(most-least))))
	}
}

// on runs a script, which must succeed.
func on(hosts target, script string) action {
	return func(ctx context.Context, r *round) error {
		return inParallel(hosts(r), func(host string) error { return r.run(ctx, host, script) })
	}
}

// until repeats a script until it succeeds.
func until(hosts target, script string) action {
	return func(ctx context.Context, r *round) error {
		return r.await(ctx, func() error { return on(hosts, script)(ctx, r) })
	}
}

// mayFail is for scripts that a fault can interrupt, or whose host may be off.
func mayFail(a action) action {
	return func(ctx context.Context, r *round) error {
		err := a(ctx, r)
		if _, hasFailed := errors.AsType[campaign.ExitError](err); hasFailed || errors.Is(err, scenario.ErrOff) {
			r.log.Printf("%v", err)
			return nil
		}
		return err
	}
}

// operate calls a method of the lab's hosts.
func operate(hosts target, verb string, method func(*nspawn.Host) error) action {
	return func(_ context.Context, r *round) error {
		r.log.Printf("%s %v", verb, hosts(r))
		return inParallel(hosts(r), func(host string) error { return method(r.Container(host)) })
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
)

// changesTiming reports whether a dry run has found a change of keepalive or deadtime.
func changesTiming(a control.Applied) bool {
	return slices.ContainsFunc(a.Changes, func(x api.Transition) bool { return x.What == api.TransitionTiming })
}

// awaitTimingChange waits until the timing of a configuration in force is effective on all nodes, and prints
// what it is waiting for. r is the result so far.
func awaitTimingChange(ctx context.Context, env *Env, client *control.Client, r api.OrderResult) api.OrderResult {
	waitingFor := "its timing is not known to be"
	printed := ""
	for report, err := range client.Watch(ctx) {
		switch {
		case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return r.Then(api.CodeTimeout, fmt.Sprintf("%s, but %s; the change goes on by itself: see haven status", r.Text, waitingFor))
		case err != nil:
			return r.Then(asError(err).Code, fmt.Sprintf("%s: %s, but %s; the change goes on by itself: see haven status", asError(err).Text, r.Text, waitingFor))
		case !report.Quorum || report.Version == 0:
			continue // only a coordinator's view knows of the change
		case report.Timing == nil:
			return r
		}
		var offline []string
		waitingFor, offline = health.TimingChange(report.Status)
		if len(offline) > 0 && waitingFor != printed && !env.JSON {
			printed = waitingFor
			env.Printf("pending: %s\n", waitingFor)
		}
	}
	return r.Then(api.CodeDisconnected, "the daemon's stream ended; "+r.Text)
}

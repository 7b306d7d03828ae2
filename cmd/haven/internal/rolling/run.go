package rolling

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
	"haven/internal/process"
)

// recoveryTimeout is how long the cluster may take to count a check as passed that the node has seen pass. A check
// with a long interval and a high rise takes that long.
const recoveryTimeout = 2 * time.Minute

// Run carries the plan out, and returns the results of the nodes that it has reached. It stops at the first error.
func (p *Plan) Run(ctx context.Context, env *cli.Env) ([]control.InstanceResult, error) {
	results := []control.InstanceResult{}
	for len(p.Nodes) > 0 {
		report, err := env.Dial().Status(ctx)
		if err != nil {
			return results, p.stopped(ctx, err)
		}
		if !report.Quorum {
			return results, p.stopped(ctx, cli.Errorf(api.CodeNoQuorum, "%s has lost quorum", report.Node))
		}
		p.sort(report.Status) // a group may have moved meanwhile
		request := p.Nodes[0]
		p.Nodes = p.Nodes[1:]
		request.ID = rand.Text()
		request.Timeout = p.CheckTimeout

		result := control.InstanceResult{Node: request.Node, Steps: request.Steps}
		err = withoutClients(ctx, env, report.Status, request, func() error { return change(ctx, env, request) })
		if err != nil {
			result.Error = err.Error()
			return append(results, result), p.stopped(ctx, err)
		}
		results = append(results, result)
	}
	return results, nil
}

// stopped adds to an error which nodes the plan has not reached.
func (p *Plan) stopped(ctx context.Context, err error) error {
	code := cli.AsError(err).Code
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		code = api.CodeTimeout
	}
	text := err.Error()
	var nodes []string
	for _, r := range p.Nodes {
		nodes = append(nodes, r.Node)
	}
	if len(nodes) > 0 {
		text += "\nnothing was reloaded or restarted on " + phrase.And(nodes)
	}
	return cli.Errorf(code, "%s\n    fix: correct the cause, and repeat the reload or the restart", text)
}

// change has a node take its steps, and waits until the node could take over groups again.
func change(ctx context.Context, env *cli.Env, request control.InstanceRequest) error {
	progress := func(text string) { env.PrintStep(request.Node + " is waiting for " + text) }
	result, err := env.Dial().ChangeInstances(ctx, request, progress)
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("stopped waiting for %s, which finishes its part by itself", request.Node)
	case err != nil:
		return err
	case result.Error != "":
		return fmt.Errorf("on %s, %s", request.Node, result.Error)
	}

	isFailing := func(c api.CheckStatus) bool {
		isChanged := func(step control.InstanceStep) bool { return step.Service == c.Name }
		return c.Node == request.Node && c.State != api.CheckOK && slices.ContainsFunc(request.Steps, isChanged)
	}
	recovered, err := process.Await(ctx, recoveryTimeout, func() (bool, error) {
		report, err := env.Dial().Status(ctx)
		return !slices.ContainsFunc(report.Checks, isFailing), err
	})
	if err != nil {
		return err
	}
	if !recovered {
		return fmt.Errorf("on %s, the checks have passed, but their regular probes do not: see haven check", request.Node)
	}
	env.PrintText("%s on %s; the checks pass\n", describeSteps(request.Steps, "ed"), request.Node)
	return nil
}

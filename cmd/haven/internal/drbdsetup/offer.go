// Package drbdsetup offers to correct how DRBD is set up on the nodes. haven configure and haven doctor share it.
package drbdsetup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"haven/agents/drbd"
	"haven/agents/drbd/volume"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/control"
	"haven/problem"
)

const question = "Correct the setup of DRBD on the nodes now, as described above? Nothing is restarted. [y/N] "

// IsCorrectable reports whether Offer can correct a problem.
func IsCorrectable(p problem.Problem) bool { return p.Code == drbd.CodeUnsafeSetup }

// Offer offers to correct the problems for which IsCorrectable is true. The caller must have printed them. Unless the offer
// is accepted in advance, Offer asks at a terminal, and otherwise does nothing. It reports whether all nodes of the
// problems' groups are corrected.
func Offer(ctx context.Context, env *cli.Env, client *control.Client, found []problem.Problem, accepted bool) (corrected bool, err error) {
	var groups []string
	for _, p := range found {
		if IsCorrectable(p) && !slices.Contains(groups, p.Group) {
			groups = append(groups, p.Group)
		}
	}
	if len(groups) == 0 || !accepted && !ask(ctx, env) {
		return false, nil
	}

	if err := correct(ctx, env, client, groups); err != nil {
		return false, cli.Errorf(api.CodeError, "the setup of DRBD is not corrected on all nodes: %v\n"+
			"  fix: correct the cause, then: haven doctor --yes", err)
	}
	return true, nil
}

// correct asks each node of the groups, and prints what it has changed.
func correct(ctx context.Context, env *cli.Env, client *control.Client, groups []string) error {
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}
	if report.ClusterVersion < api.NewestVersion {
		return errors.New("an upgrade of the cluster is unfinished")
	}
	current, err := client.Configuration(ctx)
	if err != nil {
		return err
	}

	var errs []error
	changes := 0
	for _, node := range nodesOf(&current.Active, groups) {
		reply, err := Call(ctx, client, node, volume.Request{Correct: &volume.Correction{Node: node, Groups: groups}})
		errs = append(errs, err)
		for _, change := range reply.Corrected {
			env.PrintText("%s: %s\n", node, change)
			changes++
		}
	}
	if err := errors.Join(errs...); err != nil || changes > 0 {
		return err
	}
	return errors.New("no node has found anything to change in the groups of the active configuration")
}

// ask returns the operator's answer. An interrupt or the lack of a terminal means no.
func ask(ctx context.Context, env *cli.Env) bool {
	if !env.Interactive || env.JSON {
		return false
	}
	answer, err := env.Ask(ctx, question)
	return err == nil && slices.Contains([]string{"y", "yes"}, strings.ToLower(answer))
}

// nodesOf returns the nodes that may run one of the groups, sorted.
func nodesOf(c *config.Cluster, groups []string) (nodes []string) {
	for _, name := range groups {
		g, _ := c.Group(name)
		nodes = append(nodes, g.Nodes...)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Call passes a request to the volume.Server of a node.
func Call(ctx context.Context, client *control.Client, node string, r volume.Request) (reply volume.Reply, err error) {
	request, err := json.Marshal(r)
	if err != nil {
		return reply, err
	}
	answer, err := client.Volume(ctx, control.VolumeRequest{Node: node, Request: request})
	if err != nil {
		return reply, err
	}
	if err := json.Unmarshal(answer, &reply); err != nil {
		return reply, fmt.Errorf("read the reply of %s: %w", node, err)
	}
	return reply, nil
}

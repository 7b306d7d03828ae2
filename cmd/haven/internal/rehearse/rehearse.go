// Package rehearse implements haven rehearse.
package rehearse

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/diag"
	"haven/internal/phrase"
)

// Command returns the command "haven rehearse".
func Command(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "rehearse [GROUP…]",
		Short:             "Test in a sandbox whether groups would start on their standby nodes",
		Long:              rehearseHelp,
		Example:           "  haven rehearse web",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: env.CompleteGroups(false),
		RunE: env.WithStatus(func(cmd *cobra.Command, words []string, report control.Report) error {
			requests, err := plan(cmd.Context(), env, report.Status, words)
			if err != nil {
				return err
			}
			return run(cmd.Context(), env, requests)
		}),
	}
}

// plan returns a request for each standby of the named groups, or of all that have services.
func plan(ctx context.Context, env *cli.Env, s api.Status, words []string) ([]control.RehearsalRequest, error) {
	if s.OnWitness() {
		return nil, cli.Usagef("a witness cannot issue commands: run this on another node")
	}
	var groups []api.GroupStatus
	for _, word := range words {
		g, resource, err := cli.FindGroup(s, word)
		if err != nil {
			return nil, err
		}
		if resource != "" {
			return nil, cli.Usagef("a rehearsal applies to a whole group: haven rehearse %s", phrase.Shell(g.Name))
		}
		groups = append(groups, g)
	}
	if len(words) == 0 {
		groups = slices.DeleteFunc(s.Groups, func(g api.GroupStatus) bool { return !g.HasServices })
	}
	c, err := env.Dial().Configuration(ctx)
	if err != nil {
		return nil, err
	}

	var requests []control.RehearsalRequest
	for _, g := range groups {
		definition, _ := c.Active.Group(g.Name)
		for _, node := range definition.Nodes {
			if node != g.Owner {
				requests = append(requests, control.RehearsalRequest{Group: g.Name, Node: node, ID: rand.Text()})
			}
		}
	}
	if len(requests) == 0 {
		return nil, cli.Errorf(api.CodeUnsatisfied, "nothing to rehearse: a rehearsal needs a group that has a service and a standby node")
	}
	return requests, nil
}

func run(ctx context.Context, env *cli.Env, requests []control.RehearsalRequest) error {
	var all []control.Rehearsal
	code := api.CodeOK
	for _, r := range requests {
		env.PrintText("rehearsing %s on %s\n", r.Group, r.Node)
		outcome, err := env.Dial().Rehearse(ctx, r)
		if err != nil {
			return err
		}
		all = append(all, outcome)
		env.PrintText("%s", describe(env, outcome))
		if len(outcome.Problems) > 0 {
			code = api.CodeError
		} else if outcome.Verdict != control.RehearsalPassed && code == api.CodeOK {
			code = api.CodeUnsatisfied
		}
	}
	if env.JSON {
		env.PrintJSON(all)
	}
	if code != api.CodeOK {
		return cli.ExitCode(code)
	}
	return nil
}

// describe lays out an outcome for people.
func describe(env *cli.Env, r control.Rehearsal) (text string) {
	switch r.Verdict {
	case control.RehearsalFailed: // the rehearsal's problem describes the failure
	case control.RehearsalPassed:
		took := phrase.Duration(time.Duration(r.Took) * time.Millisecond)
		text = fmt.Sprintf("passed on %s: %s started in %s in the sandbox\n", r.Node, r.Group, took)
	case control.RehearsalPostponed:
		text = fmt.Sprintf("%s: the rehearsal of %s was postponed: %s; try again later\n", r.Node, r.Group, r.Reason)
	default:
		text = describeUnproven(r)
	}
	for _, p := range r.Problems {
		text += env.FormatProblem(p)
	}
	for _, o := range r.Omitted {
		text += fmt.Sprintf("  not rehearsed: %s: %s\n", o.Resource, o.Reason)
	}
	return text
}

// describeUnproven lays out a rehearsal that has neither passed nor failed.
func describeUnproven(r control.Rehearsal) string {
	text := fmt.Sprintf("%s: %s cannot be rehearsed: %s\n", r.Node, r.Group, r.Reason)
	if r.Partial {
		text = fmt.Sprintf("%s: %s cannot be rehearsed completely: %s\n", r.Node, r.Group, r.Reason)
	}
	for _, f := range r.Failures {
		text += fmt.Sprintf("  %s: %s\n", f.Resource, diag.Join(f.Cause, f.Output))
	}
	return text
}

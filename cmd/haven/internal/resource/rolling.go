package resource

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/rolling"
	"haven/control"
	"haven/internal/phrase"
)

// rollingRestart is the part of haven resource restart that handles the services that run on all nodes.
type rollingRestart struct {
	env    *cli.Env
	wait   *cli.WaitFlags
	force  *cli.ForceFlags
	reload bool
}

// addTo adds --reload to the command restart.
func (r *rollingRestart) addTo(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&r.reload, "reload", false, "for a service that runs on all nodes: reload its unit instead, if the unit can do that")
	cmd.SuggestFor = []string{"reload"}
}

// isMeant reports whether a command line is about services that run on all nodes.
func (r *rollingRestart) isMeant(s api.Status, words []string) bool {
	return r.reload || slices.ContainsFunc(words, func(word string) bool {
		_, isGroup := s.FindGroup(word)
		_, isClone := cli.FindClone(s, word)
		return isClone && !isGroup
	})
}

// findServices resolves the words. With --reload, a group stands for its services that run on all nodes.
func (r *rollingRestart) findServices(s api.Status, words []string) (services []cli.Clone, err error) {
	for _, word := range words {
		var named []cli.Clone
		if clone, ok := cli.FindClone(s, word); ok {
			named = append(named, clone)
		} else if g, resource, err := cli.FindGroup(s, word); err != nil {
			return nil, err
		} else if r.reload && resource == "" {
			named = slices.DeleteFunc(cli.Clones(s), func(c cli.Clone) bool { return !c.IsPartOf(g) })
		}

		if len(named) == 0 && r.reload {
			return nil, cli.Usagef("--reload is for services that run on all nodes, and %s is not one, nor a group that has one\n"+
				"    fix: on the node that runs it, use systemctl reload; or restart it: haven resource restart %[1]s", phrase.Shell(word))
		}
		if len(named) == 0 {
			return nil, cli.Usagef("%s does not run on all nodes: restart it with a command of its own; nothing was changed", word)
		}
		for _, clone := range named {
			if !slices.ContainsFunc(services, func(c cli.Clone) bool { return c.Name == clone.Name }) {
				services = append(services, clone)
			}
		}
	}
	return services, nil
}

func (r *rollingRestart) run(ctx context.Context, s api.Status, words []string) error {
	services, err := r.findServices(s, words)
	if err != nil {
		return err
	}
	if !r.wait.Wait && !r.wait.DryRun {
		return cli.Usagef("this command has to wait for each node's check, so it works neither with --no-wait nor in a hook")
	}
	action := control.InstanceRestart
	if r.reload {
		action = control.InstanceReload
	}
	plan, err := rolling.NewPlan(ctx, r.env, s, services, action)
	if err != nil {
		return err
	}
	leftOut := strings.Join(plan.LeftOut, "\n")
	if len(plan.Nodes) == 0 {
		return cli.Errorf(api.CodeError, "%s", strings.TrimSpace(leftOut+"\nnothing was changed: no node can "+string(action)+" an instance now"))
	}
	if r.wait.DryRun {
		r.env.PrintResult(plan.Nodes, "%s\n%s\n", strings.TrimSpace("would "+plan.String()+"\n"+leftOut), cli.DryRunText)
		return nil
	}

	if warning := plan.Warning(s); warning != "" {
		if err := r.env.Confirm(ctx, r.force.AsConfirmFlags(), "yes", strings.TrimSpace(leftOut+"\n"+warning)); err != nil {
			return err
		}
	}
	ctx, cancel, err := r.wait.Limit(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	plan.CheckTimeout = r.wait.Timeout
	results, err := plan.Run(ctx, r.env)
	if err != nil {
		return err
	}
	if leftOut != "" {
		return cli.Errorf(api.CodeError, "%s\n    fix: repeat the command when that has changed", leftOut)
	}
	r.env.PrintResult(results, "")
	return nil
}

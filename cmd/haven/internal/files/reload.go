package files

import (
	"context"
	"slices"
	"strings"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/rolling"
	"haven/control"
	"haven/internal/phrase"
)

// offerReload offers a rolling reload of the services that keep running with the files that a copy has replaced.
func (c *copier) offerReload(ctx context.Context, copies []control.FilesCopy) error {
	var names []string
	byNode := map[string]control.FilesCopy{}
	for _, done := range copies {
		names = append(names, done.Outdated...)
		byNode[done.Node] = done
	}
	if len(names) == 0 {
		return nil
	}
	report, err := c.env.Dial().Status(ctx)
	if err != nil {
		return err
	}
	services := slices.DeleteFunc(cli.Clones(report.Status), func(x cli.Clone) bool { return !slices.Contains(names, x.Name) })
	plan, err := rolling.NewPlan(ctx, c.env, report.Status, services, control.InstanceReload)
	if err != nil {
		return cli.Errorf(cli.AsError(err).Code, "the files are copied, but no service is reloaded: %v", err)
	}

	// The source is reloaded too, because its files are often new as well. But a copy must not restart a service whose
	// files it has not changed.
	isComplete := len(plan.LeftOut) == 0
	plan.Omit(func(node string, step control.InstanceStep) bool {
		isNeedless := step.Action == control.InstanceRestart && !slices.Contains(byNode[node].Outdated, step.Service)
		if isNeedless {
			c.env.PrintText("%s on %s cannot be reloaded, and is not restarted, because this command has not changed its files\n", step.Service, node)
		}
		return isNeedless || byNode[node].Error != ""
	})
	for _, line := range plan.LeftOut {
		c.env.PrintText("%s\n", line)
	}

	if len(plan.Nodes) > 0 && c.wantsReload(ctx, plan, plan.Warning(report.Status)) {
		if _, err := plan.Run(ctx, c.env); err != nil || isComplete {
			return err
		}
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	c.env.PrintText("still to do: haven resource restart --reload %s\n", phrase.Shell(names...))
	return nil
}

// wantsReload asks the operator, unless --yes has answered.
func (c *copier) wantsReload(ctx context.Context, plan *rolling.Plan, warning string) bool {
	question := "The services keep running with the old files. Haven can " + plan.String() + ".\n" + warning
	return c.env.Confirm(ctx, &c.confirm, "yes", strings.TrimSpace(question)) == nil
}

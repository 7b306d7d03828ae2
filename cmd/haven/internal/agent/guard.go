package agent

import (
	"context"
	"slices"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
)

// checkHarmless refuses a manual start or stop that would interfere with a group. name is the NAME of haven agent test.
func checkHarmless(ctx context.Context, client *control.Client, name string, action api.Action) error {
	if action != api.Start && action != api.Stop {
		return nil
	}
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}
	for _, g := range report.Groups {
		isNamed := func(r api.ResourceStatus) bool { return r.Name == name || g.Name+"/"+r.Name == name }
		if !slices.ContainsFunc(g.Resources, isNamed) {
			continue
		}
		if err := checkGroup(report.Status, g, action); err != nil {
			return err
		}
	}
	return nil
}

// checkGroup is checkHarmless for one group that has the resource. A second copy is dangerous in maintenance too.
// A stop on another node is allowed, because that is how a second copy is removed.
func checkGroup(s api.Status, g api.GroupStatus, action api.Action) error {
	isActive := g.Owner != "" && g.State != api.GroupStopped && g.State != api.GroupWaiting
	isUp := g.State == api.GroupRunning || g.State == api.GroupStarting
	switch {
	case isActive && g.Owner != s.Node && action == api.Start:
		return cli.Errorf(api.CodeUnsafe, "%s is %s on %s; this would start a second copy\n"+
			"    fix: stop the group first: haven resource stop %[1]s; or use --force", phrase.Shell(g.Name), g.State, g.Owner)
	case isUp && g.Owner == s.Node && s.IsManaged(g, g.Owner):
		return cli.Errorf(api.CodeUnsafe, "%s is %s on this node; this would %s a live service outside the cluster's control\n"+
			"    fix: put the group in maintenance first: haven resource maintenance %[1]s; or use --force", phrase.Shell(g.Name), g.State, action)
	}
	return nil
}

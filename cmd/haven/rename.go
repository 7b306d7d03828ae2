package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/control/health"
	"haven/internal/process"
)

func (c *cli) renameCommand() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use: "rename OLD NEW", Short: "Give a node another name; services keep running",
		Long: `Renames a node in the cluster and in every node's file. Its groups, its vote and the orders about
it stay. All nodes must be online. The host name is not changed, and need not be. A fence device
that knew the node by its name keeps the old one, as its port.`,
		Example: "  haven node rename n2 web2",
		Args:    between(2, 2, "which node, and what is its new name?"), ValidArgsFunction: c.completeNode,
		RunE: func(cmd *cobra.Command, names []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			return c.rename(ctx, api.Rename{Old: names[0], New: names[1]})
		},
	}
	cmd.Flags().DurationVar(&timeout, "timeout", time.Minute, "how long to wait; then exit code 124")
	return cmd
}

func (c *cli) rename(ctx context.Context, rn api.Rename) error {
	client := c.client()
	defer client.Close()
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}
	// After a cut, the same command waits for the end.
	if !isRenamed(report.Status, rn) && (report.Renaming == nil || *report.Renaming != rn) {
		if err := findNode(report.Status, rn.Old); err != nil {
			return err
		}
		if err := c.orderRename(ctx, client, rn); err != nil {
			return err
		}
	}
	for process.Pause(ctx, 50*time.Millisecond) == nil {
		r, err := client.Status(ctx)
		switch {
		case err != nil || !r.Quorum || r.Renaming != nil: // this node's daemon may be starting again
		case !isRenamed(r.Status, rn):
			if r.Index > report.Index {
				return fail(api.CodeAgain, "%s is not renamed: see haven history, and try again when all nodes are online", rn.Old)
			}
		case slices.ContainsFunc(r.Nodes, func(n api.NodeStatus) bool { return n.Name == rn.New && health.Present(n) }):
			c.printResult(api.Order{}, api.OrderResult{Text: rn.Old + " is called " + rn.New + " now; its host name has not been changed"})
			return nil
		}
	}
	return fail(api.CodeTimeout, "the rename is not over yet; it ends by itself when all nodes are online: haven status")
}

func isRenamed(s api.Status, rn api.Rename) bool {
	return findNode(s, rn.Old) != nil &&
		slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == rn.New && slices.Contains(n.FormerNames, rn.Old) })
}

// orderRename applies the configuration in force with the new name.
func (c *cli) orderRename(ctx context.Context, client *control.Client, rn api.Rename) error {
	now, err := client.Configuration(ctx)
	if err != nil {
		return err
	}
	if now.Text == "" {
		return fail(api.CodeUnsatisfied, "the cluster has no haven.toml in force: it is not formed yet, or runs from heartbeat's files")
	}
	if file, err := config.Load(now.Source); err == nil && file.Digest == now.Digest {
		now.Text = file.Source.Text // it may have newer comments
	}
	text, err := config.RenameNode(now.Text, rn.Old, rn.New)
	if err != nil {
		return fail(api.CodeBadConfig, "%s cannot be renamed to %s: %v", rn.Old, rn.New, err)
	}
	if !c.json {
		c.describeRename(&now.InForce, rn)
	}
	a, err := client.Apply(ctx, control.ApplyRequest{File: now.Source, Text: text, Base: now.Digest, Rename: &rn})
	switch {
	case err != nil && asError(err).Code != api.CodeDisconnected: // else the status tells
		return err
	case len(a.Mistakes) > 0:
		return fail(a.Code, "%s\n%v", a.Text, a.Mistakes)
	case a.Code != api.CodeOK:
		return fail(a.Code, "%s", a.Text)
	}
	return nil
}

// describeRename says what knows the node by its name outside Haven.
func (c *cli) describeRename(inForce *config.Cluster, rn api.Rename) {
	for _, d := range inForce.Devices(rn.Old) {
		if d.UsesNodeName(rn.Old) {
			c.printf("fence device %s keeps %s as its port for this node: change that in the file if you rename it there too\n", d.Name, rn.Old)
		}
	}
	for _, g := range inForce.Groups {
		if slices.Contains(g.Nodes, rn.Old) && slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Replicated && r.Replication == "" }) {
			c.printf("DRBD goes on with \"on %s\" in drbd.conf: change that and the host name together, or neither\n", rn.Old)
			return
		}
	}
}

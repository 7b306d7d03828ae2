// Package files implements haven files copy.
package files

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
)

// Command returns the command "haven files".
func Command(env *cli.Env) *cobra.Command {
	c := copier{env: env}
	cmd := &cobra.Command{
		Use:               "copy GROUP --from NODE",
		Short:             "Show how a group's files differ, and copy them from one node to the others",
		Long:              copyHelp,
		Example:           "  haven files copy web --from n1 --dry-run\n  haven files copy web --from n1",
		Args:              cli.RangeArgs(1, 1, "which group?"),
		ValidArgsFunction: env.CompleteGroup,
		RunE: env.WithStatus(func(cmd *cobra.Command, args []string, r control.Report) error {
			return c.run(cmd.Context(), r.Status, args[0])
		}),
	}
	cmd.Flags().StringVar(&c.from, "from", "", "the `node` that has the correct files")
	cmd.Flags().BoolVarP(&c.dryRun, "dry-run", "n", false, "show the differences, and change nothing")
	return env.ParentCommand(&cobra.Command{Use: "files", Short: "Compare and copy a group's files between nodes"}, c.confirm.AddTo(cmd))
}

type copier struct {
	env     *cli.Env
	from    string
	dryRun  bool
	confirm cli.ConfirmFlags
}

func (c *copier) run(ctx context.Context, status api.Status, word string) error {
	g, _, err := cli.FindGroup(status, word)
	if err != nil {
		return err
	}
	if c.from == "" {
		return cli.Usagef("which node has the right files? use --from NODE")
	}
	request := control.FilesRequest{Group: g.Name, From: c.from}
	copies, err := c.env.Dial().CopyFiles(ctx, request)
	if err != nil {
		return err
	}
	if len(copies) == 0 {
		c.env.PrintText("nothing to copy: %s has no other node than %s\n", g.Name, c.from)
	}
	request.Plans = map[string]string{}
	for _, planned := range copies {
		if planned.Diff != "" {
			request.Plans[planned.Node] = planned.Plan
			c.env.PrintText("%s", planned.Diff)
		} else if planned.Error == "" && len(planned.Steps) == 0 {
			c.env.PrintText("%s has the same files as %s\n", planned.Node, c.from)
		}
	}

	if c.dryRun {
		c.env.PrintText("%s\n", cli.DryRunText)
	} else if len(request.Plans) > 0 {
		if err := c.apply(ctx, request, g, copies); err != nil {
			return err
		}
	}
	var failures []string
	for _, result := range copies {
		for _, step := range result.Steps {
			c.env.PrintText("still to do: %s\n", step)
		}
		if result.Error != "" {
			failures = append(failures, "cannot copy to "+result.Node+": "+result.Error)
		}
	}
	if err := c.offerReload(ctx, copies); err != nil {
		failures = append(failures, err.Error())
	}
	if len(failures) > 0 {
		return cli.Errorf(api.CodeError, "%s", strings.Join(failures, "\n"))
	}
	c.env.PrintResult(copies, "")
	return nil
}

// apply asks for confirmation, has the plans carried out, and updates copies with the results.
func (c *copier) apply(ctx context.Context, request control.FilesRequest, g api.GroupStatus, copies []control.FilesCopy) error {
	nodes := phrase.And(slices.Sorted(maps.Keys(request.Plans)))
	if err := c.env.Confirm(ctx, &c.confirm, "yes", "This makes these files on "+nodes+" the same as on "+c.from+"."); err != nil {
		return err
	}
	results, err := c.env.Dial().CopyFiles(ctx, request)
	for _, done := range results {
		i := slices.IndexFunc(copies, func(planned control.FilesCopy) bool { return planned.Node == done.Node })
		copies[i].Backup = done.Backup
		copies[i].Outdated = done.Outdated
		copies[i].Error = done.Error
		if done.Error != "" {
			continue
		}
		c.env.PrintText("copied to %s; to get the previous files back, run there: tar xpf %s -C /\n", done.Node, done.Backup)
		if !g.HasServices {
			continue
		}
		next := "to test the new files: haven rehearse " + phrase.Shell(request.Group)
		if done.Node == g.Owner {
			next = request.Group + " is running on that node, so reload its services"
		}
		c.env.PrintText("%s (if a unit has changed, first run systemctl daemon-reload on %s)\n", next, done.Node)
	}
	return err
}

package drbd

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/agents/drbd"
	"haven/agents/drbd/volume"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
)

// recordTimeout limits the wait for the cluster to record a finished resync, which requires quorum.
const recordTimeout = 15 * time.Second

func resyncCommand(env *cli.Env) *cobra.Command {
	var flags sessionFlags
	cmd := &cobra.Command{
		Use:   "resync RESOURCE NODE[:DEVICE]",
		Short: "Overwrite a node's data from its peer, after a new disk or a split brain",
		Example: `  haven drbd resync r0 n2
  haven drbd resync r0 n2:/dev/vg1/r0
  haven drbd resync r0 n2 --overwrite n2:/dev/vg0/r0`,
		Long: resyncHelp,
		Args: cli.RangeArgs(2, 2, "which resource, and which node's data should be overwritten?"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return nil, cli.NoFiles
			}
			return env.CompleteNode(cmd, args[1:], word)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return withSession(cmd.Context(), env, args[0], flags, func(s *session) error {
				return s.resync(cmd.Context(), args[1])
			})
		},
	}
	addOverwriteFlag(cmd, &flags.confirmed)
	return flags.addTo(cmd)
}

func (s *session) resync(ctx context.Context, word string) error {
	byHost, err := s.locate(ctx)
	if err != nil {
		return err
	}
	nodes := slices.Sorted(maps.Values(byHost))
	target, disk, _ := strings.Cut(word, ":")
	if !slices.Contains(nodes, target) {
		target = cmp.Or(byHost[target], target) // haven drbd status shows host names
	}
	if !slices.Contains(nodes, target) {
		return cli.Errorf(api.CodeNoSuch, "%s is not on %s, but on %s",
			s.command.Resource, target, strings.Join(nodes, " and "))
	}
	s.command.Disks[target] = disk
	result, err := s.run(ctx, nodes, s.resyncGoal(target))
	if err != nil {
		return err
	}
	if !result.Changed {
		s.printf("No new resync was needed.\n")
	}
	group, resource, isManaged := drbd.GroupOf(&s.cluster, s.command.Resource)
	if !isManaged {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	if !awaitMovable(ctx, s.client, group.Name, resource.Name) {
		s.printf("%s cannot fail over yet; see: haven status\n", group.Name)
	}
	return nil
}

// awaitMovable waits until the cluster has recorded that both replicas are up to date. The record lags a few seconds
// behind DRBD, and the cluster refuses a move until then. The result is false if ctx ends first, or the daemon is
// unreachable.
func awaitMovable(ctx context.Context, client *control.Client, group, resource string) bool {
	err := client.Await(ctx, func(report control.Report) bool {
		g, found := report.FindGroup(group)
		return found && g.Newest[resource] == "" && g.Pinned == ""
	})
	return err == nil
}

// resyncGoal returns the goal of overwriting a node's copy, with what the cluster has recorded about the resource.
func (s *session) resyncGoal(target string) volume.Resync {
	group, resource, _ := drbd.GroupOf(&s.cluster, s.command.Resource)
	g, _ := s.status.FindGroup(group.Name)
	return volume.Resync{
		Cluster: &s.cluster, Target: target, Newest: g.Newest[resource.Name],
		Mismatch: slices.ContainsFunc(g.Mismatches, func(m api.Mismatch) bool { return m.Resource == resource.Name }),
	}
}

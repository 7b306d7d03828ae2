package drbd

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"haven/agents/drbd/volume"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/internal/phrase"
)

func deleteCommand(env *cli.Env) *cobra.Command {
	var flags sessionFlags
	var confirm cli.ConfirmFlags
	return flags.addTo(confirm.AddTo(&cobra.Command{
		Use:               "delete RESOURCE",
		Short:             "Remove a volume from both nodes, and keep the data on its disks",
		Example:           "  haven drbd delete r0",
		Long:              deleteHelp,
		Args:              cli.RangeArgs(1, 1, "which resource?"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return withSession(cmd.Context(), env, args[0], flags, func(s *session) error {
				return s.delete(cmd.Context(), &confirm)
			})
		},
	}))
}

func (s *session) delete(ctx context.Context, confirm *cli.ConfirmFlags) error {
	name := s.command.Resource
	byHost, err := s.locate(ctx)
	nodes := slices.Sorted(maps.Values(byHost))
	switch {
	case err == nil:
		err = s.deleteOn(ctx, nodes, confirm)
	case cli.AsError(err).Code == api.CodeNoSuch:
		s.printf("No online node has %s; nothing was changed.\n", name)
		nodes = s.storageNodes()
		err = nil
	}
	offline := slices.DeleteFunc(nodes, func(node string) bool { return !s.isDown(node) })
	if err == nil && len(offline) > 0 {
		return cli.Errorf(api.CodeError, "%s may still exist on %s (offline): repeat the command later", name, phrase.And(offline))
	}
	return err
}

// deleteOn deletes the resource on those of its nodes that are online. An offline node may have left the cluster.
func (s *session) deleteOn(ctx context.Context, nodes []string, confirm *cli.ConfirmFlags) error {
	name := s.command.Resource
	copy(s.command.Nodes[:], nodes)
	s.command.Call = func(ctx context.Context, node string, r volume.Request) (volume.Reply, error) {
		if node == "" || s.isDown(node) {
			return volume.Reply{}, nil // as if the node did not have the resource
		}
		return s.call(ctx, node, r)
	}
	s.command.Confirm = func(ctx context.Context, questions []volume.Overwrite) error {
		for _, q := range questions {
			s.printf("%s\n", q.Reason)
		}
		return s.env.Confirm(ctx, confirm, name, "This ends the replication of "+name+".")
	}
	if _, err := s.command.Run(ctx, volume.Delete{Cluster: &s.cluster}); err != nil {
		return err
	}
	s.printf("%s is deleted; its data is still on the disks.\n", name)
	return nil
}

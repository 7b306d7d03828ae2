package drbd

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"haven/agents/drbd/volume"
	"haven/cmd/haven/internal/cli"
)

func growCommand(env *cli.Env) *cobra.Command {
	var flags sessionFlags
	return flags.addTo(&cobra.Command{
		Use:     "grow RESOURCE",
		Short:   "Grow a volume and its file system after enlarging both disks",
		Example: "  haven drbd grow r0",
		Long: `Run it on any node, while the volume's group is running. It grows the DRBD device to the smaller
of the two disks, grows a mounted ext4 or xfs, and waits for the resync of the new space.
Until then, the standby cannot take over. After an interruption, repeat the command.`,
		Args:              cli.RangeArgs(1, 1, "which resource?"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return withSession(cmd.Context(), env, args[0], flags, func(s *session) error {
				return s.grow(cmd.Context())
			})
		},
	})
}

func (s *session) grow(ctx context.Context) error {
	byHost, err := s.locate(ctx)
	if err != nil {
		return err
	}
	result, err := s.run(ctx, slices.Collect(maps.Values(byHost)), volume.Grow{})
	if err != nil {
		return err
	}
	if !result.Resized {
		s.printf("The volume already fills its disks. For more space, first enlarge the disk on both nodes.\n")
	}
	if !slices.ContainsFunc(result.Copies[:], (*volume.Copy).CanGrowFilesystem) {
		s.printf("No ext4 or xfs is mounted from the volume: resize its contents manually on the Primary.\n")
	}
	return nil
}

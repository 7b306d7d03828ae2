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
		Use:               "grow RESOURCE",
		Short:             "Grow a volume and its file system after enlarging both disks",
		Example:           "  haven drbd grow r0",
		Long:              growHelp,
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

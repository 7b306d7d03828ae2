package drbd

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/agents/drbd"
	"haven/agents/drbd/volume"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/configure"
)

func createCommand(env *cli.Env) *cobra.Command {
	var filesystem string
	var link []string
	var watchdog bool
	var flags sessionFlags
	cmd := &cobra.Command{
		Use:   "create RESOURCE [NODE:]DEVICE...",
		Short: "Create a replicated volume from a blank disk on each of two nodes",
		Example: `  haven drbd create r0 /dev/vg0/r0 --fs ext4
  haven drbd create r1 n1:/dev/vg0/r1 n3:/dev/vg1/r1 --fs xfs --link 192.168.7.0/24`,
		Long:              createHelp,
		Args:              cli.RangeArgs(2, 3, "which resource, on which device?"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains(volume.Filesystems, filesystem) {
				return cli.Usagef("--fs must be one of %s", strings.Join(volume.Filesystems, ", "))
			}
			networks, err := parseLink(link)
			if err != nil {
				return err
			}
			return withSession(cmd.Context(), env, args[0], flags, func(s *session) error {
				goal := volume.Create{Cluster: &s.cluster, Filesystem: filesystem, Link: networks, Secret: rand.Text()}
				return s.create(cmd.Context(), args[1:], goal, watchdog)
			})
		},
	}
	cmd.Flags().StringVar(&filesystem, "fs", "ext4", "the file system's `TYPE`: ext4, xfs or none")
	_ = cmd.RegisterFlagCompletionFunc("fs", cobra.FixedCompletions(volume.Filesystems, cli.NoFiles)) // the flag exists
	cmd.Flags().StringSliceVar(&link, "link", nil, "replicate over this `NETWORK`, or between these two addresses")
	_ = cmd.RegisterFlagCompletionFunc("link", cobra.NoFileCompletions) // the flag exists
	configure.AddWatchdogFlag(cmd, &watchdog)
	addOverwriteFlag(cmd, &flags.confirmed)
	return flags.addTo(cmd)
}

// parseLink reads the values of --link.
func parseLink(words []string) (networks []netip.Prefix, err error) {
	for _, word := range words {
		if address, err := netip.ParseAddr(word); err == nil {
			word = netip.PrefixFrom(address, address.BitLen()).String()
		}
		network, err := netip.ParsePrefix(word)
		if err != nil {
			return nil, cli.Usagef("--link %q: expected a network, such as 192.168.7.0/24, or two addresses with a comma", word)
		}
		networks = append(networks, network)
	}
	return networks, nil
}

func (s *session) create(ctx context.Context, devices []string, goal volume.Create, watchdog bool) error {
	nodes, err := s.assignDisks(devices)
	if err != nil {
		return err
	}
	result, err := s.run(ctx, nodes, goal)
	if err != nil {
		return err
	}
	first := result.Copies[0]
	if !result.Changed {
		s.printf("The volume already exists (file system: %s); nothing was changed.\n",
			cmp.Or(strings.Join(first.Disk.Signatures, ", "), volume.NoFilesystem))
	}
	if err := configure.OfferWatchdog(ctx, s.env, s.client, watchdog); err != nil {
		return err
	}
	s.printNextCommand(nodes, first)
	return nil
}

// assignDisks reads the arguments DEVICE, or NODE:DEVICE twice, and returns the nodes.
func (s *session) assignDisks(devices []string) ([]string, error) {
	all := s.storageNodes()
	if len(devices) == 1 && len(all) == 2 && strings.HasPrefix(devices[0], "/") {
		devices = []string{all[0] + ":" + devices[0], all[1] + ":" + devices[0]}
	}
	var nodes []string
	for _, word := range devices {
		node, disk, _ := strings.Cut(word, ":")
		if slices.Contains(all, node) && disk != "" {
			nodes = append(nodes, node)
			s.command.Disks[node] = disk
		}
	}
	if len(s.command.Disks) != 2 {
		return nil, cli.Usagef("name two nodes and their disks, each as NODE:/dev/DEVICE; the nodes are %s",
			strings.Join(all, ", "))
	}
	return nodes, nil
}

// printNextCommand shows how to give the volume to a group, unless a group has the volume already.
func (s *session) printNextCommand(nodes []string, c *volume.Copy) {
	name := s.command.Resource
	if _, _, ok := drbd.GroupOf(&s.cluster, name); ok {
		return
	}
	line := nodes[0] + " drbddisk::" + name
	if slices.Contains(c.Disk.Signatures, "ext4") || slices.Contains(c.Disk.Signatures, "xfs") {
		line += " Filesystem::" + c.DevicePath() + "::/srv/" + name
	}
	s.printf("Next, add the volume to a group, with your service and a virtual IP at the end of the line:\n  %s %q\n",
		s.env.CommandLine("configure group "+name), line)
	if len(s.storageNodes()) > 2 {
		s.printf("Then limit the group to the nodes that have a replica: nodes = [%q, %q]\n", nodes[0], nodes[1])
	}
}

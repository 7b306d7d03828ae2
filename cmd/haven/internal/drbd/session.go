package drbd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/agents/drbd"
	"haven/agents/drbd/volume"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/drbdsetup"
	"haven/config"
	"haven/control"
	"haven/internal/phrase"
)

// session connects a run of create, resync, grow or delete to the daemon and the terminal.
type session struct {
	env     *cli.Env
	client  *control.Client
	cluster config.Cluster
	status  api.Status
	command volume.Command
}

// sessionFlags are the options that the commands share.
type sessionFlags struct {
	confirmed []string // the values of --overwrite
	dryRun    bool
}

// addTo adds --dry-run to cmd, and returns cmd.
func (f *sessionFlags) addTo(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&f.dryRun, "dry-run", "n", false, "show which data would be lost and the first step, and change nothing")
	return cmd
}

// withSession calls run with a session for a resource.
func withSession(ctx context.Context, env *cli.Env, resource string, flags sessionFlags, run func(*session) error) error {
	if err := volume.CheckNames(resource, ""); err != nil {
		return cli.Usagef("%v", err)
	}
	client := env.Dial()
	report, err := client.Status(ctx)
	if err != nil {
		return err
	}
	if report.OnWitness() {
		return cli.Errorf(api.CodeNoPermission, "a witness cannot manage DRBD volumes: run this on another node")
	}
	configuration, err := client.Configuration(ctx)
	if err != nil {
		return err
	}

	s := &session{env: env, client: client, cluster: configuration.Active, status: report.Status}
	s.command = volume.Command{
		Resource:   resource,
		Disks:      map[string]string{},
		Confirmed:  flags.confirmed,
		Unattended: !env.Interactive,
		DryRun:     flags.dryRun,
		Call:       s.call,
		Confirm:    s.confirm,
		Progress:   func(text string) { s.printf("%s\n", text) },
	}
	if flags.dryRun {
		s.command.Confirmed = nil // so that the dry run names what is on the disks
	}
	err = run(s)
	if errors.Is(err, volume.ErrDryRun) {
		s.printf("%s\n", cli.DryRunText)
		return nil
	}
	return err
}

func addOverwriteFlag(cmd *cobra.Command, confirmed *[]string) {
	cmd.Flags().StringArrayVar(confirmed, "overwrite", nil, "confirm that the data on `NODE:DEVICE` may be destroyed; repeat for each disk")
	_ = cmd.RegisterFlagCompletionFunc("overwrite", cobra.NoFileCompletions) // the flag exists
}

// printf prints text for people; with --json to standard error.
func (s *session) printf(format string, a ...any) {
	if s.env.JSON {
		fmt.Fprintf(s.env.Err, format, a...)
		return
	}
	s.env.Printf(format, a...)
}

func (s *session) call(ctx context.Context, node string, r volume.Request) (volume.Reply, error) {
	return drbdsetup.Call(ctx, s.client, node, r)
}

func (s *session) confirm(ctx context.Context, questions []volume.Overwrite) error {
	var reasons, targets []string
	for _, q := range questions {
		reasons = append(reasons, q.Reason)
		targets = append(targets, q.Target)
	}
	text := strings.Join(reasons, "\n")
	if !s.env.Interactive {
		return cli.Errorf(api.CodeUnsafe, "%s\nNothing has been overwritten. If that data is not needed, add: --overwrite %s",
			text, strings.Join(targets, " --overwrite "))
	}
	return s.env.Confirm(ctx, &cli.ConfirmFlags{}, strings.Join(targets, " "), text)
}

// storageNodes returns the nodes that are not witnesses.
func (s *session) storageNodes() []string {
	var names []string
	for _, n := range s.cluster.Nodes {
		if !n.Witness {
			names = append(names, n.Name)
		}
	}
	return names
}

// isDown reports whether a call to the node would only time out.
func (s *session) isDown(node string) bool {
	return slices.ContainsFunc(s.status.Nodes, func(n api.NodeStatus) bool {
		down := n.State == api.NodeOffline || n.State == api.NodeLeft || n.State == api.NodeFenced
		return n.Name == node && down
	})
}

// locate returns the two nodes of an existing resource, by their host names in its file.
func (s *session) locate(ctx context.Context) (map[string]string, error) {
	name := s.command.Resource
	failure := cli.Errorf(api.CodeNoSuch, "no online node has the DRBD resource %s", name)
	for _, node := range slices.DeleteFunc(s.storageNodes(), s.isDown) {
		file, err := s.command.FileOn(ctx, node)
		if err != nil {
			failure = err // a third node need not have DRBD
			continue
		}
		r, ok := drbd.FindResource(file.Text, name)
		if !ok {
			continue
		}
		nodes := map[string]string{}
		for _, h := range r.Hosts {
			for _, host := range h.Names {
				if n, ok := s.cluster.Node(r.NodeOf(&s.cluster, host)); ok {
					nodes[host] = n.Name
				}
			}
		}
		return nodes, nil
	}
	return nil, failure
}

// run pursues a goal on two nodes, and prints the result.
func (s *session) run(ctx context.Context, nodes []string, goal volume.Goal) (volume.Result, error) {
	nodes = slices.Compact(slices.Sorted(slices.Values(nodes)))
	if len(nodes) != 2 {
		return volume.Result{}, cli.Errorf(api.CodeError, "the DRBD resource %s must be on exactly two nodes of the cluster, but is on these: %s",
			s.command.Resource, strings.Join(nodes, ", "))
	}
	for _, node := range nodes {
		if err := volume.CheckNames(s.command.Resource, s.command.Disks[node]); err != nil {
			return volume.Result{}, cli.Usagef("%v", err)
		}
		if s.isDown(node) {
			s.printf("waiting for %s, which is offline\n", node)
		}
	}
	s.command.Nodes = [2]string(nodes)
	result, err := s.command.Run(ctx, goal)
	if err != nil && ctx.Err() != nil {
		return result, cli.Errorf(api.CodeError, "interrupted: repeat the command to continue")
	}
	if err != nil {
		return result, err
	}

	first := result.Copies[0]
	s.printf("%s is UpToDate on %s and %s: %s, %s\n",
		s.command.Resource, nodes[0], nodes[1], first.DevicePath(), phrase.Size(first.Device.Size))
	if s.command.DryRun {
		return result, volume.ErrDryRun
	}
	return result, nil
}

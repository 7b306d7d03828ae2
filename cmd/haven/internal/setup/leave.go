package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/phrase"
)

// LeaveCommand returns the command "haven leave".
func LeaveCommand(env *cli.Env) *cobra.Command {
	var f cli.ConfirmFlags
	w := cli.WaitFlags{Wait: true, Preparatory: true}
	cmd := f.AddTo(&cobra.Command{
		Use:     "leave",
		Short:   "Remove this node from its cluster permanently",
		Long:    leaveHelp,
		Example: "  haven leave",
		RunE:    func(cmd *cobra.Command, _ []string) error { return leave(cmd.Context(), env, &f, &w) },
	})
	cmd.Flags().DurationVar(&w.Timeout, "timeout", 0,
		"if the groups have not moved by then, exit with 124 and keep the node (default: after one minute without progress)")
	w.AddDryRunTo(cmd)
	return cmd
}

func leave(ctx context.Context, env *cli.Env, f *cli.ConfirmFlags, w *cli.WaitFlags) error {
	client := env.Dial()
	report, err := client.Status(ctx)
	if w.DryRun && (env.RemovalMessage() != "" || err == nil && report.OnWitness()) {
		env.PrintRequestResult(api.Request{}, api.RequestResult{Text: "dry run: this machine runs no groups; nothing was changed"})
		return nil
	}
	if env.RemovalMessage() != "" {
		return cleanUp(ctx, env, "its cluster", "this machine")
	}
	if err != nil {
		return err
	}
	if report.OnWitness() {
		return leaveAsWitness(ctx, env, f, &report.Status)
	}

	if err := evacuate(ctx, env, client, f, w, &report.Status); err != nil || w.DryRun {
		return err
	}
	if len(report.Nodes) > 1 {
		ctx = context.WithoutCancel(ctx) // once the node is removed, the cleanup must run
		r, err := client.Leave(ctx)
		switch {
		case env.RemovalMessage() != "": // the daemon may have ended before its answer
		case err != nil:
			return cli.Errorf(api.CodeAgain,
				"%v\nthe cluster may still need the vote of %s: keep havend running, and run haven leave again",
				err, report.Node)
		case r.Code != api.CodeOK:
			return cli.Errorf(r.Code, "%s\n%s is still a node of the cluster, and is in standby; to end the standby: haven node online", r.Text, report.Node)
		}
	}
	return cleanUp(ctx, env, report.Cluster, report.Node)
}

// evacuate asks for confirmation, and stops or moves the groups of a node that leaves. The only node needs that too:
// the end of its daemon would not stop a group that is in maintenance, and would not report a failed stop.
func evacuate(ctx context.Context, env *cli.Env, client *control.Client, f *cli.ConfirmFlags, w *cli.WaitFlags,
	s *api.Status) error {
	onlyNode := len(s.Nodes) == 1
	text := fmt.Sprintf("%s will leave the cluster %s permanently.", s.Node, s.Cluster)
	if onlyNode {
		text = fmt.Sprintf("%s is the only node of cluster %s: its groups will stop, and the cluster will be deleted.", s.Node, s.Cluster)
	}
	if onlyNode && !s.Quorum && !w.DryRun && !hasUnmanagedGroup(s) { // a broken cluster must still be deletable
		return env.Confirm(ctx, f, "yes", text)
	}

	standby := api.Request{Verb: api.RequestStandby, Node: s.Node, Force: onlyNode}
	changes, err := cli.Predict(ctx, client, standby)
	if err != nil {
		return err
	}
	for _, x := range changes {
		if x.Deferred && x.From == s.Node {
			return cli.Errorf(api.CodeUnsafe, "%s cannot leave, because %s would keep running on it; nothing was changed\ncause: %s",
				s.Node, x.Group, x.Text)
		}
	}
	if !w.DryRun {
		if err := env.Confirm(ctx, f, "yes", cli.EvacuationWarning(*s, s.Node, changes)+text); err != nil {
			return err
		}
		signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) // finish even if the terminal goes away
	}
	if !onlyNode {
		if err := checkCanLeave(env, s); err != nil {
			return err
		}
	}
	return env.SendRequests(ctx, client, w, *s, standby)
}

// hasUnmanagedGroup reports whether the daemon would leave a group running on exit.
func hasUnmanagedGroup(s *api.Status) bool {
	return slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return g.HasReason(placement.ReasonFrozen) })
}

// cleanUp stops the daemon of a node that is out of its cluster, and removes its files.
func cleanUp(ctx context.Context, env *cli.Env, name, node string) error {
	if err := disableDaemon(ctx, env); err != nil {
		return cli.Errorf(api.CodeError, "%v; this node is no longer in the cluster: stop the daemon, then remove %s",
			err, env.Instance.Key())
	}
	renameErr := os.Rename(env.Instance.Config(), env.Instance.Config()+".left")
	if errors.Is(renameErr, os.ErrNotExist) {
		renameErr = nil
	}
	if err := errors.Join(renameErr, removeNodeFiles(env)); err != nil {
		return cli.Errorf(api.CodeError, "this node is no longer in the cluster, but the local cleanup failed: %v", err)
	}
	printLeft(env, name, node)
	return nil
}

// leaveAsWitness only cleans up, and only if the witness has no cluster: its nodes may be gone permanently, or may have
// removed the witness in its absence. To a cluster that still counts on the witness, the cleanup looks like a lost
// disk.
func leaveAsWitness(ctx context.Context, env *cli.Env, f *cli.ConfirmFlags, s *api.Status) error {
	if s.Quorum {
		return cli.Errorf(api.CodeNoPermission,
			"a witness cannot change the configuration: on a node, run haven configure unset nodes.%s; "+
				"then run haven leave here to clean up", phrase.Shell(s.Node))
	}
	text := fmt.Sprintf("%s cannot reach the cluster %s to notify it. This deletes the witness's key and cluster state.\n"+
		"A surviving node may need this witness for quorum: check haven status there first.", s.Node, s.Cluster)
	if err := env.Confirm(ctx, f, "yes", text); err != nil {
		return err
	}
	return cleanUp(ctx, env, s.Cluster, s.Node)
}

// checkCanLeave checks that the node can leave, before any group is moved. The other nodes repeat these checks.
func checkCanLeave(env *cli.Env, s *api.Status) error {
	text, err := config.ReadLimited(env.Instance.Config())
	var file *haventoml.Loaded
	if err == nil {
		file, err = haventoml.Parse(env.Instance.Config(), text)
	}
	if err == nil {
		_, err = haventoml.RemoveNode(string(text), s.Node)
	}
	if err != nil {
		return cli.Errorf(api.CodeBadConfig,
			"%s would be invalid without %s: nothing has been changed; fix this first with haven configure apply:\n%v",
			env.Instance.Config(), s.Node, err)
	}
	return control.CheckLeave(s, file.Cluster.Voters(), s.Node)
}

// LeaveResult is what leave prints as JSON.
type LeaveResult struct {
	// Left is the name of the cluster. On a node that had already been removed, it is the text "its cluster".
	Left string `json:"left"`
}

func printLeft(env *cli.Env, name, node string) {
	env.PrintResult(LeaveResult{name}, "%s has left %s; its configuration is kept as %s.left\n", node, name, env.Instance.Config())
}

package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/control"
	"haven/internal/phrase"
)

// explainFunc describes the consequences of a request for a node, or returns an error if the request must be refused.
type explainFunc func(context.Context, *control.Client, control.Report, api.NodeStatus) (string, error)

// irreversibleRequestCommand returns the command for a node request that cannot be undone. It explains the
// consequences and has the operator type the node's name.
func irreversibleRequestCommand(env *cli.Env, verb api.Verb, use, short string, explain explainFunc,
	aliases ...string) *cobra.Command {
	var w cli.WaitFlags
	var f cli.ConfirmFlags
	return f.AddTo(w.AddTo(&cobra.Command{
		Use:               use,
		Short:             short,
		Long:              requestHelp[verb],
		Example:           nodeExamples[verb],
		Aliases:           aliases,
		Args:              cli.RangeArgs(1, 1, "which node?"),
		ValidArgsFunction: env.CompleteNode,
		RunE: env.WithStatus(func(cmd *cobra.Command, names []string, report control.Report) error {
			if err := cli.CheckNode(report.Status, names[0]); err != nil {
				return err
			}

			node, _ := report.FindNode(names[0])
			text, err := explain(cmd.Context(), env.Dial(), report, node)
			if err != nil {
				return err
			}
			req := api.Request{Verb: verb, Node: node.Name}
			if err := env.ConfirmRequest(cmd.Context(), env.Dial(), &w, &f, report.Status, req, text); err != nil {
				return err
			}
			return env.SendRequests(cmd.Context(), env.Dial(), &w, report.Status, req)
		}),
	}))
}

func fenceCommand(env *cli.Env) *cobra.Command {
	return irreversibleRequestCommand(env, api.RequestFence, "fence NODE", "Power a node off with its fence devices",
		func(ctx context.Context, client *control.Client, r control.Report, n api.NodeStatus) (string, error) {
			configuration, err := client.Configuration(ctx)
			if err != nil {
				return "", err
			}
			devices := configuration.Active.Devices(n.Name)
			if len(devices) == 0 {
				return "", cli.Errorf(api.CodeUnsatisfied,
					"there is no fence device for %s: no [fencing.NAME] lists it in targets; "+
						"power it off manually, then run: haven node confirm-fenced %s",
					n.Name, n.Name)
			}
			text := fmt.Sprintf("node %s is %s%s.\n", n.Name, n.State, localNodeSuffix(r, n)) + describeGroupsOn(r, n)
			if n.Voter && n.IsPresent() && r.FailureTolerance == 0 {
				text += "Without this node the cluster loses quorum: haven what-if " + phrase.Shell(n.Name) + " down shows which groups stop.\n"
			}
			return text + fmt.Sprintf("Fencing powers it off at once and without warning, "+
				"%s.\nIts groups fail over to other nodes that can run them.",
				describeDevices(devices)), nil
		})
}

// describeDevices lists a node's fence devices, level by level.
func describeDevices(devices []config.FenceDevice) string {
	var levels []string
	last := 0
	for _, d := range devices {
		name := fmt.Sprintf("%s (%s, %s)", d.Name, d.Agent, d.Action)
		if d.Level == last {
			levels[len(levels)-1] += " and " + name
			continue
		}
		levels = append(levels, "by "+name)
		last = d.Level
	}
	return strings.Join(levels, ", or if that fails ")
}

func localNodeSuffix(r control.Report, n api.NodeStatus) string {
	if n.Name == r.Node {
		return ", and the node you are on"
	}
	return ""
}

// describeGroupsOn returns a sentence about a node's groups, or "".
func describeGroupsOn(r control.Report, n api.NodeStatus) string {
	names := cli.GroupsOn(r.Status, n.Name)
	if len(names) == 0 {
		return ""
	}
	if n.IsPresent() {
		return fmt.Sprintf("It runs %s.\n", strings.Join(names, ", "))
	}
	return fmt.Sprintf("It was last known to run %s.\n", strings.Join(names, ", "))
}

func forgetCommand(env *cli.Env) *cobra.Command {
	return irreversibleRequestCommand(env, api.RequestForget, "forget NODE",
		"Declare a node permanently lost, and remove its vote",
		func(_ context.Context, _ *control.Client, r control.Report, n api.NodeStatus) (string, error) {
			if n.IsPresent() {
				return "", cli.Errorf(api.CodeUnsafe,
					"node %s is not lost: it is reachable (%s); to remove it, run haven leave on that node",
					n.Name, n.State)
			}
			return fmt.Sprintf(`node %s %s.
%sYou are about to confirm that %s is powered off and permanently lost.
It loses its vote, and changes that only this node has stored are lost.
Its groups fail over at once. If %s is still running, two nodes will use the
same virtual IPs and write to the same storage, which destroys the data.
If it is only temporarily offline, use this instead: haven node confirm-fenced %s`,
				n.Name, describeLastContact(n), describeGroupsOn(r, n), n.Name, n.Name, n.Name), nil
		}, "delete")
}

// describeLastContact completes the sentence "node NAME ..." for a node that is not in contact.
func describeLastContact(n api.NodeStatus) string {
	switch {
	case n.Forgotten:
		return "was declared lost"
	case n.Fenced:
		return "has been fenced"
	case n.State == api.NodeLeft:
		return "has left the cluster, but its machine may still be on"
	case n.Silent > 0:
		return "has sent no heartbeat for " + phrase.Duration(time.Duration(n.Silent)*time.Millisecond)
	}
	return "is " + string(n.State)
}

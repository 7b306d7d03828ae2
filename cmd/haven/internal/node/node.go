// Package node implements haven node: listing nodes, standby, maintenance, fencing, reboots, and restarting the daemon.
package node

import (
	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/bystander"
)

// Command returns the command "haven node".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "node",
		Short: "List and manage nodes: standby, maintenance, fencing",
		Long:  nodeHelp,
	},
		addOrFlag(env, nodeRequestCommand(env, api.RequestStandby, "standby [NODE…] [reboot|forever]",
			"Move all groups off a node (default: this one), and keep them off")),
		nodeRequestCommand(env, api.RequestOnline, "online [NODE…]", "End the standby of a node (default: this one)"),
		nodeMaintenanceCommand(env, api.RequestMaintenance, "maintenance [NODE…|--all]",
			"Put a node (default: this one) or the whole cluster in maintenance"),
		nodeMaintenanceCommand(env, api.RequestReady, "ready [NODE…|--all]", "End the maintenance of a node or of the whole cluster"),
		rebootCommand(env),
		renewCommand(env),
		fenceCommand(env),
		confirmFencedCommand(env),
		testWatchdogCommand(env),
		forgetCommand(env),
		nodeListCommand(env),
	)
}

func nodeRequestCommand(env *cli.Env, verb api.Verb, use, short string) *cobra.Command {
	var w cli.WaitFlags
	var force cli.ForceFlags
	var all bool
	cmd := force.AddTo(verb, w.AddTo(&cobra.Command{
		Use:               use,
		Short:             short,
		Long:              requestHelp[verb],
		Example:           nodeExamples[verb],
		ValidArgsFunction: env.CompleteNodes,
		RunE: env.WithStatus(func(cmd *cobra.Command, names []string, report control.Report) error {
			names, lifetime := cutLifetime(report.Status, names)
			if all && len(names) > 0 {
				return allWithNameError(cmd, names[0])
			}
			if all {
				names = idleNodesFirst(report.Status)
			}
			requests, err := nodeRequests(report, verb, names)
			if err != nil {
				return err
			}
			for i := range requests {
				requests[i].Force = force.Force
				requests[i].UntilReboot = verb == api.RequestStandby && lifetime == "reboot"
			}
			if err := env.ConfirmEffects(cmd.Context(), &w, force, report.Status, bystander.NodesOf(requests), requests...); err != nil {
				return err
			}
			return env.SendRequests(cmd.Context(), env.Dial(), &w, report.Status, requests...)
		}),
	}))
	cmd.Flags().BoolVar(&all, "all", false, "act on all nodes")
	return cmd
}

func allWithNameError(cmd *cobra.Command, name string) error {
	return cli.Usagef("%s: --all means the whole cluster, and cannot be combined with %s", cli.Name(cmd), name)
}

// cutLifetime removes the last word if it is one of crmsh's lifetimes, and not the name of a node.
func cutLifetime(s api.Status, words []string) (names []string, lifetime string) {
	if len(words) == 0 {
		return nil, ""
	}
	last := words[len(words)-1]
	if (last == "reboot" || last == "forever") && cli.CheckNode(s, last) != nil {
		return words[:len(words)-1], last
	}
	return words, ""
}

// idleNodesFirst lists all nodes but the witnesses. Nodes without groups come first, so that a standby of all nodes
// moves no group to an idle node.
func idleNodesFirst(s api.Status) []string {
	var idle, owners []string
	for _, n := range s.Nodes {
		switch {
		case n.Witness:
		case len(cli.GroupsOn(s, n.Name)) == 0:
			idle = append(idle, n.Name)
		default:
			owners = append(owners, n.Name)
		}
	}
	return append(idle, owners...)
}

// nodeRequests returns a request for each named node, or for this node if none is named.
func nodeRequests(report control.Report, verb api.Verb, names []string) ([]api.Request, error) {
	if len(names) == 0 {
		names = []string{report.Node}
	}
	var requests []api.Request
	for _, name := range names {
		if err := cli.CheckNode(report.Status, name); err != nil {
			return nil, err
		}
		requests = append(requests, api.Request{Verb: verb, Node: name})
	}
	return requests, nil
}

var requestHelp = map[api.Verb]string{
	api.RequestStandby:     standbyHelp,
	api.RequestOnline:      onlineHelp,
	api.RequestMaintenance: maintenanceHelp + "\n\n" + cli.MaintenanceText,
	api.RequestReady:       readyHelp,
	api.RequestFence:       fenceHelp,
	api.RequestForget:      forgetHelp,

	api.RequestTestWatchdog: testWatchdogHelp,
}

var nodeExamples = map[api.Verb]string{
	api.RequestStandby: "  haven node standby             # undo: haven node online\n" +
		"  haven node standby n2 reboot   # until n2 has rebooted",
	api.RequestOnline:      "  haven node online n2",
	api.RequestMaintenance: "  haven node maintenance --all   # undo: haven node ready --all",
	api.RequestReady:       "  haven node ready",
	api.RequestFence:       "  haven node fence n2",
	api.RequestConfirm:     "  haven node confirm-fenced n2\n  haven node confirm-fenced n1 w1",
	api.RequestForget:      "  haven node forget n2",

	api.RequestTestWatchdog: "  haven node test-watchdog n2",
}

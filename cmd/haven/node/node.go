// Package node implements haven node: listing nodes, standby, maintenance, fencing, and restarting the daemon.
package node

import (
	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/control"
)

// Command returns the command "haven node".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "node",
		Short: "List and manage nodes: standby, maintenance, fencing",
	},
		nodeOrderCommand(env, api.OrderStandby, "standby [NODE…]",
			"Move all groups off a node (default: this one) and keep them off"),
		nodeOrderCommand(env, api.OrderOnline, "online [NODE…]", "Let a node (default: this one) run groups again"),
		nodeMaintenanceCommand(env, api.OrderMaintenance, "maintenance [NODE…|--all]",
			"Put a node (default: this one) or the whole cluster in maintenance"),
		nodeMaintenanceCommand(env, api.OrderReady, "ready [NODE…|--all]", "End maintenance"),
		renewCommand(env),
		fenceCommand(env),
		confirmFencedCommand(env),
		forgetCommand(env),
		nodeListCommand(env),
	)
}

func nodeOrderCommand(env *cli.Env, verb api.Verb, use, short string) *cobra.Command {
	var w cli.WaitFlags
	var force cli.ForceFlags
	return force.AddTo(verb, w.AddTo(&cobra.Command{
		Use:               use,
		Short:             short,
		Example:           nodeExamples[verb],
		ValidArgsFunction: env.CompleteNodes,
		RunE: func(cmd *cobra.Command, names []string) error {
			client := env.Dial()
			defer client.Close()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}

			orders, err := nodeOrders(report, verb, names)
			if err != nil {
				return err
			}
			for i := range orders {
				orders[i].Force = force.Force
			}
			if err := env.ConfirmOutage(cmd.Context(), client, &w, force, orders...); err != nil {
				return err
			}
			return env.SendOrders(cmd.Context(), client, &w, report.Status, orders...)
		},
	}))
}

// nodeOrders returns an order for each named node, or for this node if none is named.
func nodeOrders(report control.Report, verb api.Verb, names []string) ([]api.Order, error) {
	if len(names) == 0 {
		names = []string{report.Node}
	}
	var orders []api.Order
	for _, name := range names {
		if err := cli.CheckNode(report.Status, name); err != nil {
			return nil, err
		}
		orders = append(orders, api.Order{Verb: verb, Node: name})
	}
	return orders, nil
}

var nodeExamples = map[api.Verb]string{
	api.OrderStandby:     "  haven node standby                before work on this node; undo: haven node online",
	api.OrderOnline:      "  haven node online n2",
	api.OrderMaintenance: "  haven node maintenance            before work on Haven itself; undo: haven node ready",
	api.OrderReady:       "  haven node ready",
	api.OrderFence:       "  haven node fence n2",
	api.OrderConfirm:     "  haven node confirm-fenced n2\n  haven node confirm-fenced n1 w1",
	api.OrderForget:      "  haven node forget n2",
}

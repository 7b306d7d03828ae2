package main

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/internal/phrase"
)

func nodeCommand(env *Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "node",
		Short: "List and manage nodes: standby, maintenance, fencing",
	},
		nodeOrderCommand(env, api.OrderStandby, "standby [NODE…]", "Move all groups off a node (default: this one) and keep them off"),
		nodeOrderCommand(env, api.OrderOnline, "online [NODE…]", "Let a node (default: this one) run groups again"),
		nodeMaintenanceCommand(env, api.OrderMaintenance, "maintenance [NODE…|--all]", "Put a node (default: this one) or the whole cluster in maintenance"),
		nodeMaintenanceCommand(env, api.OrderReady, "ready [NODE…|--all]", "End maintenance"),
		renewCommand(env),
		fenceCommand(env),
		confirmFencedCommand(env),
		forgetCommand(env),
		nodeListCommand(env),
	)
}

func nodeOrderCommand(env *Env, verb api.Verb, use, short string) *cobra.Command {
	var w waitFlags
	var force forceFlags
	return force.AddTo(verb, w.AddTo(&cobra.Command{
		Use: use, Short: short, Example: nodeExamples[verb],
		ValidArgsFunction: env.completeNodes,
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
				orders[i].Force = force.force
			}
			if err := env.ConfirmOutage(cmd.Context(), force, report.Status, orders...); err != nil {
				return err
			}
			return env.sendOrders(cmd.Context(), client, &w, report.Status, orders...)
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
		if err := CheckNode(report.Status, name); err != nil {
			return nil, err
		}
		orders = append(orders, api.Order{Verb: verb, Node: name})
	}
	return orders, nil
}

func nodeListCommand(env *Env) *cobra.Command {
	return &cobra.Command{
		Use: "list [NODE…]", Short: "List the nodes and their states", Example: "  haven node list", Aliases: []string{"show", "status"},
		ValidArgsFunction: env.completeNodes,
		RunE: func(cmd *cobra.Command, names []string) error {
			client := env.Dial()
			defer client.Close()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			for _, name := range names {
				if err := CheckNode(report.Status, name); err != nil {
					return err
				}
			}
			nodes := slices.DeleteFunc(slices.Clone(report.Nodes), func(n api.NodeStatus) bool {
				return len(names) > 0 && !slices.Contains(names, n.Name)
			})
			if env.JSON {
				env.PrintJSON(nodes)
				return nil
			}
			var rows [][]string
			for _, n := range nodes {
				rows = append(rows, []string{n.Name, string(n.State), strings.Join(nodeRemarks(report.Status, n), ", ")})
			}
			env.PrintTable(rows...)
			return nil
		},
	}
}

func nodeRemarks(s api.Status, n api.NodeStatus) []string {
	var remarks []string
	if n.Name == s.Coordinator {
		remarks = append(remarks, "coordinator")
	}
	if n.Witness {
		remarks = append(remarks, "witness")
	}
	switch {
	case n.Learner:
		remarks = append(remarks, "catching up")
	case !n.Voter && n.State != api.NodeLeft:
		remarks = append(remarks, "no vote")
	}
	if n.Fencing != nil {
		remarks = append(remarks, health.FencingSummary(n.Fencing))
	}
	if n.Fenced && n.State != api.NodeFenced && !health.Present(n) {
		remarks = append(remarks, "off")
	}
	if n.Maintenance && n.State != api.NodeMaintenance {
		remarks = append(remarks, "maintenance")
	}
	if n.Standby && n.State != api.NodeStandby {
		remarks = append(remarks, "standby by order")
	}
	if n.NoPing {
		remarks = append(remarks, "reaches no ping host")
	}
	if n.Watchdog > 0 {
		remarks = append(remarks, "watchdog "+phrase.Duration(time.Duration(n.Watchdog)*time.Millisecond))
	}
	if n.Silent > 0 && n.State == api.NodeOffline {
		remarks = append(remarks, "silent for "+phrase.Duration(time.Duration(n.Silent)*time.Millisecond))
	}
	if n.Late > 0 {
		remarks = append(remarks, "late "+phrase.Times(n.Late)+" since "+cmp.Or(s.Coordinator, "its coordinator")+" decides")
	}
	if n.Name == s.Node {
		remarks = append(remarks, "this node")
	}
	return remarks
}

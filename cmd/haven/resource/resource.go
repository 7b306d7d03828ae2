// Package resource implements haven resource, which starts, stops, moves and locates groups.
package resource

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/cmd/haven/status"
	"haven/internal/phrase"
)

// findWholeGroup resolves the name of a group, and rejects GROUP/RESOURCE.
func findWholeGroup(s api.Status, verb api.Verb, word string) (api.GroupStatus, error) {
	g, resource, err := cli.FindGroup(s, word)
	if err == nil && resource != "" {
		err = cli.Usagef("this order applies only to a whole group: haven resource %s %s", verb, g.Name)
	}
	return g, err
}

// Command returns the command "haven resource".
func Command(env *cli.Env) *cobra.Command {
	status := status.Command(env) // operators may expect it here too
	status.Hidden = true
	status.Aliases = []string{"list", "show"}
	return env.ParentCommand(&cobra.Command{
		Use:   "resource",
		Short: "Start, stop and move groups of resources",
	},
		groupOrderCommand(env, api.OrderStart, "start GROUP…", "Let a group run: undoes stop"),
		groupOrderCommand(env, api.OrderStop, "stop GROUP…", "Stop a group, and keep it stopped until start"),
		groupOrderCommand(env, api.OrderRestart, "restart GROUP…", "Stop a group and start it again on the same node"),
		placementCommand(env, api.OrderMove, "move GROUP [NODE]",
			"Run a group on another node until clear, or until its preferred node joins", "migrate"),
		placementCommand(env, api.OrderBan, "ban GROUP [NODE]", "Keep a group off a node (default: its owner) until clear"),
		placementCommand(env, api.OrderClear, "clear GROUP [NODE]", "Remove a group's moves and bans", "unmove",
			"unmigrate", "unban"),
		cleanupCommand(env),
		groupMaintenanceCommand(env),
		groupOrderCommand(env, api.OrderUnmanage, "unmanage GROUP…",
			"Keep monitoring a group, but do not start or stop it"),
		groupOrderCommand(env, api.OrderManage, "manage GROUP…", "Undo unmanage"),
		locateCommand(env),
		status,
	)
}

var examples = map[api.Verb]string{
	api.OrderStart:   "  haven resource start web",
	api.OrderStop:    "  haven resource stop web            it stays stopped: haven resource start web",
	api.OrderRestart: "  haven resource restart web",
	api.OrderMove: "  haven resource move web n2         it stays there: haven resource clear web\n" +
		"  haven resource move web           to the best other node",
	api.OrderBan:      "  haven resource ban web n2         undo: haven resource clear web n2",
	api.OrderClear:    "  haven resource clear web",
	api.OrderUnmanage: "  haven resource unmanage web       undo: haven resource manage web",
	api.OrderManage:   "  haven resource manage web",
	api.OrderCleanup:  "  haven resource cleanup web",
}

// groupOrderCommand returns the command for an order about whole groups.
func groupOrderCommand(env *cli.Env, verb api.Verb, use, short string) *cobra.Command {
	var w cli.WaitFlags
	return w.AddTo(&cobra.Command{
		Use:               use,
		Short:             short,
		Example:           examples[verb],
		Args:              cli.MinArgs(1, "which group?"),
		ValidArgsFunction: env.CompleteGroups(false),
		RunE: func(cmd *cobra.Command, words []string) error {
			client := env.Dial()
			defer client.Close()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}

			var orders []api.Order
			for _, word := range words {
				g, err := findWholeGroup(report.Status, verb, word)
				if err != nil {
					return err
				}
				orders = append(orders, api.Order{Verb: verb, Group: g.Name})
			}
			return env.SendOrders(cmd.Context(), client, &w, report.Status, orders...)
		},
	})
}

// placementCommand returns the command for an order about a group and an optional node.
func placementCommand(env *cli.Env, verb api.Verb, use, short string, aliases ...string) *cobra.Command {
	var w cli.WaitFlags
	var force cli.ForceFlags
	var duration time.Duration
	cmd := force.AddTo(verb, w.AddTo(&cobra.Command{
		Use:     use,
		Short:   short,
		Aliases: aliases, Example: examples[verb],
		Args:              cli.RangeArgs(1, 2, "which group, and which node?"),
		ValidArgsFunction: env.CompleteGroupNode,
		RunE: func(cmd *cobra.Command, words []string) error {
			client := env.Dial()
			defer client.Close()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}

			g, err := findWholeGroup(report.Status, verb, words[0])
			if err != nil {
				return err
			}
			if duration < 0 || duration == 0 && cmd.Flags().Changed("for") {
				return cli.Usagef("--for %v: expected a duration above 0, such as 10m", duration)
			}

			o := api.Order{Verb: verb, Group: g.Name, Force: force.Force, For: duration}
			if len(words) == 2 {
				if err := cli.CheckNode(report.Status, words[1]); err != nil {
					return err
				}
				o.Node = words[1]
			}
			if verb == api.OrderClear && report.Quorum && nothingToClear(g, o.Node) {
				env.PrintOrderResult(o, api.OrderResult{
					Text: fmt.Sprintf("nothing to clear: group %s has neither been moved nor banned%s",
						g.Name, phrase.On(o.Node)),
					Unchanged: true,
				})
				return nil
			}
			if err := env.ConfirmOutage(cmd.Context(), client, &w, force, o); err != nil {
				return err
			}
			return env.SendOrders(cmd.Context(), client, &w, report.Status, o)
		},
	}))
	if verb == api.OrderMove {
		cmd.Flags().DurationVar(&duration, "for", 0, "move the group back automatically after this time")
	}
	return cmd
}

// nothingToClear reports whether a group has no move or ban for the node. An empty node
// matches all.
func nothingToClear(g api.GroupStatus, node string) bool {
	if g.Moved != "" && (node == "" || g.Moved == node) {
		return false
	}
	return !slices.ContainsFunc(g.Bans, func(b api.Ban) bool { return node == "" || b.Node == node })
}

func cleanupCommand(env *cli.Env) *cobra.Command {
	var w cli.WaitFlags
	return w.AddTo(&cobra.Command{
		Use:               "cleanup GROUP[/RESOURCE]…",
		Short:             "Clear failures, probe the resources again, and unblock the group",
		Example:           examples[api.OrderCleanup],
		Args:              cli.MinArgs(1, "which group?"),
		ValidArgsFunction: env.CompleteGroups(true),
		RunE: func(cmd *cobra.Command, words []string) error {
			client := env.Dial()
			defer client.Close()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}

			var orders []api.Order
			for _, word := range words {
				g, resource, err := cli.FindGroup(report.Status, word)
				if err != nil {
					return err
				}
				orders = append(orders, api.Order{Verb: api.OrderCleanup, Group: g.Name, Resource: resource})
			}
			return env.SendOrders(cmd.Context(), client, &w, report.Status, orders...)
		},
	})
}

package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/internal/phrase"
)

func resourceCommand(env *Env) *cobra.Command {
	status := statusCommand(env) // operators may expect it here too
	status.Hidden = true
	status.Aliases = []string{"list", "show"}
	return env.ParentCommand(&cobra.Command{
		Use:   "resource",
		Short: "Start, stop and move groups of resources",
	},
		groupOrderCommand(env, api.OrderStart, "start GROUP…", "Let a group run: undoes stop"),
		groupOrderCommand(env, api.OrderStop, "stop GROUP…", "Stop a group, and keep it stopped until start"),
		groupOrderCommand(env, api.OrderRestart, "restart GROUP…", "Stop a group and start it again on the same node"),
		placementCommand(env, api.OrderMove, "move GROUP [NODE]", "Run a group on another node until clear, or until its preferred node joins", "migrate"),
		placementCommand(env, api.OrderBan, "ban GROUP [NODE]", "Keep a group off a node (default: its owner) until clear"),
		placementCommand(env, api.OrderClear, "clear GROUP [NODE]", "Remove a group's moves and bans", "unmove", "unmigrate", "unban"),
		cleanupCommand(env),
		groupMaintenanceCommand(env),
		groupOrderCommand(env, api.OrderUnmanage, "unmanage GROUP…", "Keep monitoring a group, but do not start or stop it"),
		groupOrderCommand(env, api.OrderManage, "manage GROUP…", "Undo unmanage"),
		locateCommand(env),
		status,
	)
}

var examples = map[api.Verb]string{
	api.OrderStart:   "  haven resource start web --wait",
	api.OrderStop:    "  haven resource stop web --wait     it stays stopped: haven resource start web",
	api.OrderRestart: "  haven resource restart web --wait",
	api.OrderMove: "  haven resource move web n2 --wait  it stays there: haven resource clear web\n" +
		"  haven resource move web           to the best other node",
	api.OrderBan:      "  haven resource ban web n2         undo: haven resource clear web n2",
	api.OrderClear:    "  haven resource clear web",
	api.OrderUnmanage: "  haven resource unmanage web       undo: haven resource manage web",
	api.OrderManage:   "  haven resource manage web",
	api.OrderCleanup:  "  haven resource cleanup web",
}

var nodeExamples = map[api.Verb]string{
	api.OrderStandby:     "  haven node standby --wait         before work on this node; undo: haven node online",
	api.OrderOnline:      "  haven node online n2",
	api.OrderMaintenance: "  haven node maintenance --wait     before work on Haven itself; undo: haven node ready",
	api.OrderReady:       "  haven node ready --wait",
	api.OrderFence:       "  haven node fence n2 --wait",
	api.OrderConfirm:     "  haven node confirm-fenced n2\n  haven node confirm-fenced n1 w1",
	api.OrderForget:      "  haven node forget n2",
}

// groupOrderCommand returns the command for an order about whole groups.
func groupOrderCommand(env *Env, verb api.Verb, use, short string) *cobra.Command {
	var w waitFlags
	return w.AddTo(&cobra.Command{
		Use: use, Short: short, Example: examples[verb],
		Args:              MinArgs(1, "which group?"),
		ValidArgsFunction: env.completeGroups(false),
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
			return env.sendOrders(cmd.Context(), client, &w, report.Status, orders...)
		},
	})
}

// placementCommand returns the command for an order about a group and an optional node.
func placementCommand(env *Env, verb api.Verb, use, short string, aliases ...string) *cobra.Command {
	var w waitFlags
	var force forceFlags
	var duration time.Duration
	cmd := force.AddTo(verb, w.AddTo(&cobra.Command{
		Use: use, Short: short, Aliases: aliases, Example: examples[verb],
		Args:              RangeArgs(1, 2, "which group, and which node?"),
		ValidArgsFunction: env.completeGroupNode,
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
				return Usagef("--for %v: expected a duration above 0, such as 10m", duration)
			}
			o := api.Order{Verb: verb, Group: g.Name, Force: force.force, For: duration}
			if len(words) == 2 {
				if err := CheckNode(report.Status, words[1]); err != nil {
					return err
				}
				o.Node = words[1]
			}
			if verb == api.OrderClear && report.Quorum && nothingToClear(g, o.Node) {
				env.PrintOrderResult(o, api.OrderResult{
					Text:      fmt.Sprintf("nothing to clear: group %s has neither been moved nor banned%s", g.Name, phrase.On(o.Node)),
					Unchanged: true,
				})
				return nil
			}
			if err := env.ConfirmOutage(cmd.Context(), force, report.Status, o); err != nil {
				return err
			}
			return env.sendOrders(cmd.Context(), client, &w, report.Status, o)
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

func cleanupCommand(env *Env) *cobra.Command {
	var w waitFlags
	return w.AddTo(&cobra.Command{
		Use:               "cleanup GROUP[/RESOURCE]…",
		Short:             "Clear failures, probe the resources again, and unblock the group",
		Example:           examples[api.OrderCleanup],
		Args:              MinArgs(1, "which group?"),
		ValidArgsFunction: env.completeGroups(true),
		RunE: func(cmd *cobra.Command, words []string) error {
			client := env.Dial()
			defer client.Close()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			var orders []api.Order
			for _, word := range words {
				g, resource, err := findGroup(report.Status, word)
				if err != nil {
					return err
				}
				orders = append(orders, api.Order{Verb: api.OrderCleanup, Group: g.Name, Resource: resource})
			}
			return env.sendOrders(cmd.Context(), client, &w, report.Status, orders...)
		},
	})
}

// location is one line of locate.
type location struct {
	Group    string `json:"group"`
	Resource string `json:"resource,omitempty"`
	Node     string `json:"node,omitempty"` // empty: it runs nowhere, or that is not known
	State    string `json:"state"`
}

func locateCommand(env *Env) *cobra.Command {
	return &cobra.Command{
		Use:               "locate GROUP[/RESOURCE]…",
		Short:             "Show where a group or resource runs; exit code 7: not running, 106: unknown",
		Example:           "  haven resource locate web",
		Args:              MinArgs(1, "which group?"),
		ValidArgsFunction: env.completeGroups(true),
		RunE: func(cmd *cobra.Command, words []string) error {
			client := env.Dial()
			defer client.Close()
			report, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			code := api.CodeOK
			for _, word := range words {
				g, resource, err := findGroup(report.Status, word)
				if err != nil {
					return err
				}
				l := locate(g, resource)
				text := fmt.Sprintf("%s is running on: %s", word, l.Node)
				switch {
				case l.State == string(api.GroupUnknown):
					code = cmp.Or(code, api.CodeNoQuorum)
					text = fmt.Sprintf("whether %s is running is not known on %s: %s", word, report.Node, explainUnknownState(report.Status))
				case l.Node == "":
					code = cmp.Or(code, api.CodeNotRunning)
					text = fmt.Sprintf("%s is not running (%s)", word, l.State)
				}
				if env.JSON {
					env.PrintJSON(l)
				} else {
					env.Printf("%s\n", text)
				}
			}
			if code != api.CodeOK {
				return ExitCode(code)
			}
			return nil
		},
	}
}

// explainUnknownState explains why this node does not know a group's state.
func explainUnknownState(s api.Status) string {
	if s.Quorum {
		return "no node has reported it yet; haven status --why"
	}
	return "it is without quorum; ask on another node"
}

func locate(g api.GroupStatus, resource string) location {
	l := location{Group: g.Name, Resource: resource, State: string(g.State)}
	if resource == "" {
		if g.State == api.GroupRunning {
			l.Node = g.Owner
		}
		return l
	}
	for _, r := range g.Resources {
		if r.Name == resource && g.State != api.GroupUnknown { // otherwise it may run on another node
			l.State = string(r.State)
			if r.State == api.ResourceRunning {
				l.Node = r.Node
			}
		}
	}
	return l
}

// MinArgs requires at least n arguments. question asks for the missing ones in the error.
func MinArgs(n int, question string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < n {
			return Usagef("%s: %s (%s)", cmd.CommandPath(), question, cmd.UseLine())
		}
		return nil
	}
}

// RangeArgs requires low to high arguments. question asks for the missing ones in the error.
func RangeArgs(low, high int, question string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < low {
			return Usagef("%s: %s (%s)", cmd.CommandPath(), question, cmd.UseLine())
		}
		if len(args) > high {
			return Usagef("%s: unexpected argument %q (%s)", cmd.CommandPath(), args[high], cmd.UseLine())
		}
		return nil
	}
}

// NoArgs rejects any argument.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return Usagef("%s takes no argument, but got %q", cmd.CommandPath(), args[0])
	}
	return nil
}

// Package resource implements haven resource, which starts, stops, moves and locates groups.
package resource

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/status"
	"haven/control"
	"haven/internal/phrase"
)

// findWholeGroup resolves a name to a group. crmsh users often name a resource, and findWholeGroup then points out
// that the command applies to the whole group.
func findWholeGroup(env *cli.Env, s api.Status, word string) (api.GroupStatus, error) {
	g, resource, err := cli.FindGroup(s, word)
	if resource != "" && len(g.Resources) > 1 && !env.JSON {
		fmt.Fprintf(env.Err, "note: %s is part of group %s; the command applies to the whole group\n", resource, g.Name)
	}
	return g, err
}

// Command returns the command "haven resource".
func Command(env *cli.Env) *cobra.Command {
	list := status.ListCommand(env)
	// crmsh has these commands too. The documented ways are haven status and haven resource maintenance.
	status := status.Command(env)
	status.Aliases = []string{"show"}
	unmanage := groupRequestCommand(env, api.RequestUnmanage, "unmanage GROUP…", "Keep monitoring a group, but do not start or stop it")
	manage := groupRequestCommand(env, api.RequestManage, "manage GROUP…", "Undo unmanage")
	for _, cmd := range []*cobra.Command{status, unmanage, manage} {
		cmd.Hidden = true
	}
	parent := &cobra.Command{
		Use:   "resource",
		Short: "Start, stop and move resource groups",
		Long:  resourceHelp,
	}
	parent.AddGroup(&cobra.Group{ID: "crm", Title: "For users of crmsh and pcs (haven status shows most of this too):"})
	crmQueries := []*cobra.Command{failcountCommand(env), constraintsCommand(env), locateCommand(env)}
	for _, cmd := range crmQueries {
		cmd.GroupID = "crm"
	}
	env.ParentCommand(parent, crmQueries...)
	return env.ParentCommand(parent,
		groupRequestCommand(env, api.RequestStart, "start GROUP[/RESOURCE]…", "Start a stopped group or resource"),
		groupRequestCommand(env, api.RequestStop, "stop GROUP[/RESOURCE]…", "Stop a group or resource, and keep it stopped across reboots"),
		groupRequestCommand(env, api.RequestRestart, "restart GROUP[/RESOURCE]…", "Restart a group or resource on the same node"),
		placementCommand(env, api.RequestMove, "move GROUP [NODE] [LIFETIME]", "Move a group to another node", "migrate"),
		placementCommand(env, api.RequestBan, "ban GROUP [NODE]", "Keep a group off a node (default: the node that runs it)"),
		placementCommand(env, api.RequestClear, "clear GROUP [NODE]", "Undo the moves and bans of a group", "unmove",
			"unmigrate", "unban"),
		cleanupCommand(env),
		groupMaintenanceCommand(env),
		list,
		status, unmanage, manage,
	)
}

var requestHelp = map[api.Verb]string{
	api.RequestStart:    startHelp,
	api.RequestStop:     stopHelp,
	api.RequestRestart:  restartHelp,
	api.RequestMove:     moveHelp,
	api.RequestBan:      banHelp,
	api.RequestClear:    clearHelp,
	api.RequestUnmanage: unmanageHelp,
}

var examples = map[api.Verb]string{
	api.RequestStart: "  haven resource start web",
	api.RequestStop: "  haven resource stop web          # undo: haven resource start web\n" +
		"  haven resource stop web/worker   # undo: haven resource start web/worker",
	api.RequestRestart: "  haven resource restart web\n  haven resource restart web/worker\n" +
		"  haven resource restart --reload nginx    # a service that runs on all nodes",
	api.RequestMove: "  haven resource move web n2       # undo: haven resource clear web\n" +
		"  haven resource move web          # to the best other node\n" +
		"  haven resource move web n2 10m   # and back after 10 minutes; also PT10M",
	api.RequestBan:      "  haven resource ban web n2        # undo: haven resource clear web n2",
	api.RequestClear:    "  haven resource clear web",
	api.RequestUnmanage: "  haven resource unmanage web      # undo: haven resource manage web",
	api.RequestManage:   "  haven resource manage web",
}

// groupRequestCommand returns the command for a request about groups or, if the verb allows that, their resources.
func groupRequestCommand(env *cli.Env, verb api.Verb, use, short string) *cobra.Command {
	var w cli.WaitFlags
	var force cli.ForceFlags
	rolling := rollingRestart{env: env, wait: &w, force: &force}
	cmd := force.AddTo(verb, w.AddTo(&cobra.Command{
		Use:               use,
		Short:             short,
		Long:              requestHelp[verb],
		Example:           examples[verb],
		Args:              cli.MinArgs(1, "which group?"),
		ValidArgsFunction: env.CompleteGroups(resourceVerbs[verb] != ""),
		RunE: env.WithStatus(func(cmd *cobra.Command, words []string, report control.Report) error {
			if verb == api.RequestRestart && rolling.isMeant(report.Status, words) {
				return rolling.run(cmd.Context(), report.Status, words)
			}
			requests, err := requestsFor(env, report.Status, verb, words)
			if err != nil {
				return err
			}
			if err := env.ConfirmEffects(cmd.Context(), &w, force, report.Status, cli.NamedBy(report.Status, words...), requests...); err != nil {
				return err
			}
			return env.SendRequests(cmd.Context(), env.Dial(), &w, report.Status, requests...)
		}),
	}))
	if verb == api.RequestRestart {
		rolling.addTo(cmd)
	}
	return cmd
}

// placementCommand returns the command for a request about a group and an optional node.
func placementCommand(env *cli.Env, verb api.Verb, use, short string, aliases ...string) *cobra.Command {
	var w cli.WaitFlags
	var force cli.ForceFlags
	var duration time.Duration
	cmd := force.AddTo(verb, w.AddTo(&cobra.Command{
		Use:               use,
		Short:             short,
		Long:              requestHelp[verb],
		Aliases:           aliases,
		Example:           examples[verb],
		Args:              cli.MinArgs(1, "which group?"),
		ValidArgsFunction: env.CompleteGroupNode,
		RunE: env.WithStatus(func(cmd *cobra.Command, words []string, report control.Report) error {
			g, err := findWholeGroup(env, report.Status, words[0])
			if err != nil {
				return err
			}
			if duration < 0 || duration == 0 && cmd.Flags().Changed("for") {
				return cli.Usagef("--for %v: expected a duration above 0, such as 10m", duration)
			}

			req := api.Request{Verb: verb, Group: g.Name, Force: force.Force, For: duration}
			if err := parsePlacement(report.Status, &req, words[1:]); err != nil {
				return err
			}
			if verb == api.RequestClear && report.Quorum && nothingToClear(g, req.Node) {
				env.PrintRequestResult(req, api.RequestResult{
					Text: fmt.Sprintf("nothing to clear: %s has no move or ban%s",
						g.Name, phrase.On(req.Node)),
					Unchanged: true,
				})
				return nil
			}
			if err := env.ConfirmEffects(cmd.Context(), &w, force, report.Status, cli.NamedBy(report.Status, words[0]), req); err != nil {
				return err
			}
			if err := env.ConfirmLoss(cmd.Context(), env.Dial(), &w, force, req, g); err != nil {
				return err
			}
			return env.SendRequests(cmd.Context(), env.Dial(), &w, report.Status, req)
		}),
	}))
	if verb == api.RequestMove {
		cmd.Flags().DurationVar(&duration, "for", 0, "the same as LIFETIME")
		cmd.Flags().Lookup("for").Hidden = true
	}
	return cmd
}

// parsePlacement fills in a request from the words after the group: [NODE] [LIFETIME] [force].
//
// crmsh demands "force" for a move without a node, so its users type the word by habit. The word is ignored: Haven's
// --force can accept the loss of data.
func parsePlacement(s api.Status, req *api.Request, words []string) (err error) {
	for _, word := range words {
		switch {
		case cli.CheckNode(s, word) == nil && req.Node == "":
			req.Node = word
		case word == "force":
		case lifetimeStart.MatchString(word) && req.Verb == api.RequestBan:
			return cli.Usagef("only a move can have a lifetime; a ban lasts until it is cleared\n"+
				"    fix: omit %s; or name the node that should run the group: haven resource move %s NODE %[1]s", phrase.Shell(word), phrase.Shell(req.Group))
		case lifetimeStart.MatchString(word) && req.Verb == api.RequestMove:
			req.For, err = parseLifetime(word)
			if err != nil {
				return err
			}
		case req.Node == "":
			s.Nodes = slices.DeleteFunc(slices.Clone(s.Nodes), func(n api.NodeStatus) bool { return n.Witness })
			return cli.CheckNode(s, word) // the error offers only nodes that can run groups
		default:
			return cli.Usagef("resource %s: unexpected argument %q", req.Verb, word)
		}
	}
	return nil
}

// nothingToClear reports whether a group has no move or ban for the node. An empty node
// matches all.
func nothingToClear(g api.GroupStatus, node string) bool {
	if g.Moved != "" && (node == "" || g.Moved == node) {
		return false
	}
	return !slices.ContainsFunc(g.Bans, func(b api.Ban) bool { return node == "" || b.Node == node })
}

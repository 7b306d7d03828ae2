// Package root assembles the commands of haven into one tree, runs a command line, and reports its error.
package root

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"haven/cmd/haven/agent"
	"haven/cmd/haven/cli"
	"haven/cmd/haven/configure"
	"haven/cmd/haven/convert"
	"haven/cmd/haven/database"
	"haven/cmd/haven/doctor"
	"haven/cmd/haven/drbd"
	"haven/cmd/haven/drill"
	"haven/cmd/haven/history"
	"haven/cmd/haven/ipvs"
	"haven/cmd/haven/key"
	"haven/cmd/haven/monitoring"
	"haven/cmd/haven/node"
	"haven/cmd/haven/resource"
	"haven/cmd/haven/setup"
	"haven/cmd/haven/status"
	"haven/cmd/haven/supervisor"
	"haven/control"
	"haven/internal/instance"
	"haven/internal/version"
)

// addInstanceFlags lets every command address one of the daemons of this machine.
func addInstanceFlags(env *cli.Env, root *cobra.Command) {
	var name, dir string
	root.PersistentFlags().StringVar(&name, "instance", "", "the witness havend@`NAME` of this machine")
	root.PersistentFlags().StringVar(&dir, "dir", "",
		"the daemon that has all its files in this `directory` (default: $HAVEN_DIR)")
	root.PersistentPreRunE = func(*cobra.Command, []string) error {
		chosen, err := instance.Choose(name, dir)
		if err != nil {
			return cli.Usagef("%v", err)
		}
		env.SelectInstance(chosen)
		return nil
	}
}

const rootText = `haven shows and controls a Haven cluster.

  haven status             is everything fine? what runs where? what to do about it?
  haven status web         and why there?
  haven resource move web n2
  haven node standby       before work on this node
  haven init --help        the first node of a new cluster; others join

Exit codes: 0 done, 1 error, 64 usage, 66 no such file, 75 try again elsewhere,
77 no permission, 78 bad configuration, 102 no daemon answers, 105 no such group,
node, resource, check, agent, director or server, 106 no quorum, 107 unsafe
without --force, 113 no node can run it, 114 no coordinator, 124 timed out.`

// helpGroups are the parts of haven --help.
var helpGroups = []struct{ title, commands string }{
	{"Status and diagnosis:", "status history events check link doctor report"},
	{"Groups and nodes:", "resource node database what-if drill"},
	{"Membership:", "init invite join leave key"},
	{"Configuration:", "configure agent convert alerts"},
	{"More:", "run ipvs drbd metrics profile completion help"},
}

// flagError replaces a parse error by a description of the expected value.
func flagError(err error) error {
	var invalid *pflag.InvalidValueError
	if !errors.As(err, &invalid) {
		return err
	}
	var expected string
	switch invalid.GetFlag().Value.Type() {
	case "bool":
		expected = "nothing, or =true or =false"
	case "duration":
		expected = "a time, such as 30s or 2m"
	case "int":
		expected = "a whole number"
	default:
		return err
	}
	return cli.Usagef("--%s %q: expected %s", invalid.GetFlag().Name, invalid.GetValue(), expected)
}

// addShortcuts makes the noun optional for verbs that only groups or only nodes have: haven move web n2.
func addShortcuts(env *cli.Env, root *cobra.Command) {
	groups := resource.Command(env).Commands()
	nodes := node.Command(env).Commands()
	addUniqueVerbs(root, groups, nodes)
	addUniqueVerbs(root, nodes, groups)
}

// addUniqueVerbs adds verbs to root as hidden commands, unless root or others have a command of the same name.
func addUniqueVerbs(root *cobra.Command, verbs, others []*cobra.Command) {
	for _, verb := range verbs {
		sameName := func(x *cobra.Command) bool { return x.Name() == verb.Name() || x.HasAlias(verb.Name()) }
		if slices.ContainsFunc(others, sameName) || slices.ContainsFunc(root.Commands(), sameName) {
			continue
		}
		verb.Hidden = true
		root.AddCommand(verb)
	}
}

// Command returns the whole tree of commands.
func Command(env *cli.Env) *cobra.Command {
	root := &cobra.Command{
		Use:               "haven",
		Short:             "Show and control a Haven cluster",
		Long:              rootText,
		Version:           version.Full(),
		SilenceErrors:     true,
		SilenceUsage:      true,
		DisableAutoGenTag: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	root.SetVersionTemplate("haven {{.Version}}\n")
	root.PersistentFlags().StringVar(&env.Socket, "socket", control.DefaultSocket, "the daemon's socket")
	root.PersistentFlags().BoolVar(&env.JSON, "json", false, "print JSON as the API gives it")
	addInstanceFlags(env, root)
	env.ParentCommand(root,
		status.Command(env),
		resource.Command(env),
		node.Command(env),
		status.CheckCommand(env),
		status.WhatIfCommand(env),
		drill.Command(env),
		configure.Command(env),
		agent.Command(env),
		history.Command(env),
		history.EventsCommand(env),
		status.LinkCommand(env),
		doctor.Command(env),
		doctor.ReportCommand(env, Run),
		monitoring.AlertsCommand(env),
		monitoring.MetricsCommand(env),
		doctor.ProfileCommand(env),
		database.Command(env),
		drbd.Command(env),
		ipvs.Command(env),
		convert.Command(env),
		key.Command(env),
		setup.InitCommand(env),
		setup.InviteCommand(env),
		setup.JoinCommand(env),
		setup.LeaveCommand(env),
		supervisor.RunCommand(env),
		completionCommand(env),
	)
	for _, chapter := range helpGroups {
		root.AddGroup(&cobra.Group{ID: chapter.title, Title: chapter.title})
		for _, cmd := range root.Commands() {
			if slices.Contains(strings.Fields(chapter.commands), cmd.Name()) {
				cmd.GroupID = chapter.title
			}
		}
	}
	addShortcuts(env, root)
	root.FParseErrWhitelist.UnknownFlags = false
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return flagError(err) })
	// A noun is runnable only to report the missing verb.
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), "{{if .Runnable}}",
		"{{if and .Runnable (not .HasAvailableSubCommands)}}", 1))
	root.SetHelpCommand(&cobra.Command{
		Use:     "help [COMMAND…]",
		Short:   "Help for a command",
		GroupID: helpGroups[len(helpGroups)-1].title,
		RunE: func(_ *cobra.Command, args []string) error {
			cmd, rest, err := root.Find(args)
			if err != nil || cmd == nil {
				return cli.UnknownCommandError(root, args)
			}
			if cmd.HasSubCommands() && len(rest) > 0 {
				return cli.UnknownCommandError(cmd, rest)
			}
			cli.ShowHelp(cmd)
			return nil
		},
	})
	return root
}

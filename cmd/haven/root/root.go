// Package root assembles the commands of haven into one tree, runs a command line, and reports its error.
package root

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"haven/cmd/haven/internal/agent"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/cluster"
	"haven/cmd/haven/internal/configure"
	"haven/cmd/haven/internal/convert"
	"haven/cmd/haven/internal/crm"
	"haven/cmd/haven/internal/database"
	"haven/cmd/haven/internal/doctor"
	"haven/cmd/haven/internal/drbd"
	"haven/cmd/haven/internal/drill"
	"haven/cmd/haven/internal/files"
	"haven/cmd/haven/internal/history"
	"haven/cmd/haven/internal/ipvs"
	"haven/cmd/haven/internal/key"
	"haven/cmd/haven/internal/monitoring"
	"haven/cmd/haven/internal/nfs"
	"haven/cmd/haven/internal/node"
	"haven/cmd/haven/internal/rehearse"
	"haven/cmd/haven/internal/resource"
	"haven/cmd/haven/internal/setup"
	"haven/cmd/haven/internal/status"
	"haven/cmd/haven/internal/supervisor"
	"haven/control"
	"haven/internal/instance"
	"haven/internal/version"
)

// addInstanceFlags lets every command address one of the daemons of this machine.
func addInstanceFlags(env *cli.Env, root *cobra.Command) {
	var name, dir string
	root.PersistentFlags().StringVar(&name, "instance", "", "connect to the witness that runs on this host as havend@`NAME`")
	root.PersistentFlags().StringVar(&dir, "dir", "",
		"connect to the daemon that has all its files in this `directory` (default $HAVEN_DIR)")
	root.PersistentPreRunE = func(*cobra.Command, []string) error {
		chosen, err := instance.Choose(name, dir)
		if err != nil {
			return cli.Usagef("%v", err)
		}
		env.SelectInstance(chosen)
		return nil
	}
}

const rootText = `haven shows and controls a Haven high-availability cluster.
Most commands of crmsh and pcs work too, such as "haven resource create".
For exit codes and the commands that are not listed here, see "man haven".`

const rootExample = `  haven status                  # is everything OK, and what runs where?
  haven resource move web n2    # move the group web to the node n2
  haven node standby            # move all groups off this node
  haven init 10.0.0.100/24      # create a cluster with a virtual IP`

// helpGroups are the parts of haven --help.
var helpGroups = []struct{ title, commands string }{
	{"Status and diagnosis:", "status problem history check link doctor report"},
	{"Operation:", "resource node cluster what-if rehearse drill"},
	{"Membership:", "init invite join leave key"},
	{"Configuration:", "configure files agent convert alerts"},
	{"Databases, storage and load balancing:", "database drbd nfs ipvs"},
}

// hidden keeps a command out of the help and out of the reference, because it has another documented name.
func hidden(cmd *cobra.Command) *cobra.Command {
	cmd.Hidden = true
	return cmd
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
		expected = "no value"
	case "duration":
		expected = "a duration, such as 30s or 2m"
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
		verb.GroupID = "" // the part of its parent's help
		root.AddCommand(hidden(verb))
	}
}

// Command returns the whole tree of commands.
func Command(env *cli.Env) *cobra.Command {
	root := &cobra.Command{
		Use:               "haven",
		Short:             "Show and control a Haven cluster",
		Long:              rootText,
		Example:           rootExample,
		Version:           version.Full(),
		SilenceErrors:     true,
		SilenceUsage:      true,
		DisableAutoGenTag: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	root.SetVersionTemplate("haven {{.Version}}\n")
	root.PersistentFlags().StringVar(&env.Socket, "socket", control.DefaultSocket, "the `path` of the daemon's socket")
	root.PersistentFlags().BoolVar(&env.JSON, "json", false, "print JSON instead of text, also for errors")
	addInstanceFlags(env, root)
	env.ParentCommand(root,
		status.Command(env),
		resource.Command(env),
		node.Command(env),
		cluster.Command(env),
		status.CheckCommand(env),
		status.WhatIfCommand(env),
		rehearse.Command(env),
		drill.Command(env),
		configure.Command(env),
		crm.DefineCommand(env),
		files.Command(env),
		agent.Command(env),
		history.Command(env),
		status.LinkCommand(env),
		doctor.Command(env),
		doctor.ReportCommand(env, Run),
		monitoring.ProblemCommand(env),
		monitoring.AlertsCommand(env),
		cli.Unlisted(monitoring.MetricsCommand(env)),
		cli.Unlisted(doctor.ProfileCommand(env)),
		database.Command(env),
		drbd.Command(env),
		nfs.Command(env),
		ipvs.Command(env),
		convert.Command(env),
		key.Command(env),
		setup.InitCommand(env),
		setup.InviteCommand(env),
		setup.JoinCommand(env),
		setup.LeaveCommand(env),
		cli.Unlisted(supervisor.RunCommand(env)),
		cli.Unlisted(completionCommand(env)),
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
	root.SetHelpCommand(hidden(&cobra.Command{
		Use: "help [COMMAND…]", // with arguments, crm.Translate turns this command into --help
		Run: func(*cobra.Command, []string) { cli.ShowHelp(root) },
	}))
	return root
}

package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"haven/control"
	"haven/internal/version"
)

const rootText = `haven shows and controls a Haven cluster.

  haven status             is everything fine? what runs where? what to do about it?
  haven status web         and why there?
  haven resource move web n2 --wait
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
	return Usagef("--%s %q: expected %s", invalid.GetFlag().Name, invalid.GetValue(), expected)
}

// addShortcuts makes the noun optional for verbs that only groups or only nodes have: haven move web n2.
func addShortcuts(env *Env, root *cobra.Command) {
	groups := resourceCommand(env).Commands()
	nodes := nodeCommand(env).Commands()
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

// newRoot returns the whole tree of commands.
func newRoot(env *Env) *cobra.Command {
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
	root.PersistentFlags().StringVar(&env.socket, "socket", control.DefaultSocket, "the daemon's socket")
	root.PersistentFlags().BoolVar(&env.JSON, "json", false, "print JSON as the API gives it")
	addInstanceFlags(env, root)
	env.ParentCommand(root,
		statusCommand(env),
		resourceCommand(env),
		nodeCommand(env),
		checkCommand(env),
		whatIfCommand(env),
		drillCommand(env),
		configureCommand(env),
		agentCommand(env),
		historyCommand(env),
		eventsCommand(env),
		linkCommand(env),
		doctorCommand(env),
		reportCommand(env, Run),
		alertsCommand(env),
		metricsCommand(env),
		profileCommand(env),
		databaseCommand(env),
		drbdCommand(env),
		ipvsCommand(env),
		convertCommand(env),
		keyCommand(env),
		initCommand(env),
		inviteCommand(env),
		joinCommand(env),
		leaveCommand(env),
		runCommand(env),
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
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), "{{if .Runnable}}", "{{if and .Runnable (not .HasAvailableSubCommands)}}", 1))
	root.SetHelpCommand(&cobra.Command{
		Use:     "help [COMMAND…]",
		Short:   "Help for a command",
		GroupID: helpGroups[len(helpGroups)-1].title,
		RunE: func(_ *cobra.Command, args []string) error {
			cmd, rest, err := root.Find(args)
			if err != nil || cmd == nil {
				return UnknownCommandError(root, args)
			}
			if cmd.HasSubCommands() && len(rest) > 0 {
				return UnknownCommandError(cmd, rest)
			}
			showHelp(cmd)
			return nil
		},
	})
	return root
}

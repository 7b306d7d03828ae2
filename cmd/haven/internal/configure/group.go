package configure

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/editor"
	"haven/internal/phrase"
)

func groupCommand(env *cli.Env) *cobra.Command {
	var flags applyFlags
	var watchdog bool
	cmd := flags.addTo(&cobra.Command{
		Use:   `group NAME "LINE"`,
		Short: "Add a group, or change its line",
		Long:  groupHelp,
		Example: `  haven configure group web "n1 10.0.0.100/24 nginx"
  haven configure group --dry-run web "n1 10.0.0.100/24 10.0.0.101/24 nginx"`,
		Args:              groupArgs,
		ValidArgsFunction: env.CompleteGroup,
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			ap := applier{applyFlags: flags, env: env, client: client, verb: "configure group", args: args}
			return ap.setGroup(cmd.Context(), args[0], args[1], watchdog)
		},
	})
	AddWatchdogFlag(cmd, &watchdog)
	return cmd
}

// groupArgs requires a name and a line. More words are most likely a line without quotes.
func groupArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 2 {
		return cli.Usagef(`%s: quote the line, with the preferred node first: haven %[1]s %s "NODE RESOURCE…"`, cli.Name(cmd), phrase.Shell(args[0]))
	}
	return cli.MinArgs(2, "which group, and which line?")(cmd, args)
}

func deleteCommand(env *cli.Env) *cobra.Command {
	var flags applyFlags
	return flags.addTo(&cobra.Command{
		Use:               "delete NAME",
		Short:             "Stop a group and remove it from the configuration",
		Long:              deleteHelp,
		Example:           "  haven configure delete web",
		Args:              cli.RangeArgs(1, 1, "which group?"),
		ValidArgsFunction: env.CompleteGroup,
		RunE: func(cmd *cobra.Command, args []string) error {
			ap := applier{applyFlags: flags, env: env, client: env.Dial(), verb: "configure delete", args: args}
			return ap.deleteGroup(cmd.Context(), args[0])
		},
	})
}

func (ap *applier) setGroup(ctx context.Context, name, line string, watchdog bool) error {
	ap.change.Named.Groups = []string{name}
	setLine := func(text string, _ *config.Cluster) (string, error) {
		return editor.SetGroup(text, name, line)
	}
	change, err := ap.protect(ctx, setLine, watchdog)
	if err != nil {
		return err
	}
	return ap.editAndFinish(ctx, change, name)
}

func (ap *applier) deleteGroup(ctx context.Context, name string) error {
	ap.change.Named.Groups = []string{name}
	return ap.editAndFinish(ctx, func(text string, c *config.Cluster) (string, error) {
		if err := checkDeletable(c, name); err != nil {
			return "", err
		}
		text, resources, err := editor.RemoveGroup(text, name)
		for _, resource := range resources {
			ap.progress("[resources.%s] is removed too: no other group uses it", resource)
		}
		return text, err
	}, name)
}

// checkDeletable returns an error if there is no such group, or another one refers to it.
func checkDeletable(c *config.Cluster, name string) error {
	var names []string
	for _, g := range c.Groups {
		names = append(names, g.Name)
		apart := slices.ContainsFunc(g.Apart, func(a config.Apart) bool { return a.Group == name })
		if apart || slices.Contains(g.After, name) {
			return cli.Errorf(api.CodeBadConfig, "group %s names %s in after or apart: nothing was changed; "+
				"remove it there first, or delete %[1]s", g.Name, name)
		}
	}
	if slices.Contains(names, name) {
		return nil
	}
	for _, g := range c.Groups {
		if slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Name == name }) {
			return cli.Errorf(api.CodeNoSuch, "%s is a resource in group %s, not a group\n"+
				"    fix: haven configure remove %[2]s %[1]s", phrase.Shell(name), phrase.Shell(g.Name))
		}
	}
	return cli.Errorf(api.CodeNoSuch, "there is no group %s: the configuration has %s",
		name, cmp.Or(strings.Join(names, ", "), "none"))
}

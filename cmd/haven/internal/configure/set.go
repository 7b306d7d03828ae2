package configure

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/editor"
	"haven/config/haventoml"
	"haven/control"
	"haven/control/bystander"
)

func getCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "get [KEY]",
		Short:             "Print a setting, or all settings of a table, with their defaults",
		Long:              getHelp,
		Example:           "  haven configure get deadtime\n  haven configure get resources.nginx",
		Args:              cli.RangeArgs(0, 1, "which key?"),
		ValidArgsFunction: completeKeys(env, ""),
		RunE: func(cmd *cobra.Command, args []string) error {
			ap := applier{client: env.Dial()}
			current, err := ap.configuration(cmd.Context())
			if err != nil {
				return err
			}
			key, err := findKey(textOf(&current), &current.Active, strings.Join(args, ""))
			if err != nil {
				return err
			}
			values, err := key.Values()
			if err != nil {
				return cli.Errorf(api.CodeNoSuch, "%v", err)
			}
			printValues(env, key.String(), values)
			return nil
		},
	}
}

func printValues(env *cli.Env, key string, values []editor.Value) {
	if len(values) == 0 {
		env.PrintResult(editor.Value{Key: key, Default: true}, "")
	}
	for _, v := range values {
		switch {
		case len(values) == 1 && v.Key == key:
			env.PrintResult(v, "%s\n", v.Text)
		case v.Default:
			env.PrintResult(v, "%s=%s  # default\n", v.Key, v.Text)
		default:
			env.PrintResult(v, "%s=%s\n", v.Key, v.Text)
		}
	}
}

func setCommand(env *cli.Env) *cobra.Command {
	return Changes(env, &cobra.Command{
		Use:   "set KEY=VALUE…",
		Short: "Change settings, and apply them to every node",
		Long:  setHelp,
		Example: `  haven configure set deadtime=3s groups.web.auto_failback=true
  haven configure set groups.web.nodes=n1,n2
  haven configure set resources.nginx.check.type=http resources.nginx.check.path=/alive
  haven configure set groups.web.hooks.start="/etc/haven/role.sh up"
  haven configure set 'groups."web.2"=n1 10.0.0.102'
  haven configure set ipvs.web.servers+=10.0.0.23:80
  haven configure set ipvs.web.servers.10.0.0.21:80.weight=2`,
		Args:              cli.MinArgs(1, "which KEY=VALUE?"),
		ValidArgsFunction: completeKeys(env, "="),
	}, func(text string, c *config.Cluster, args []string) (Change, error) {
		if len(args) == 2 && !strings.Contains(args[0], "=") { // as in git config and crm configure set
			args = []string{args[0] + "=" + args[1]}
		}
		return forEachArg(assign)(text, c, args)
	})
}

// assign applies one argument of haven configure set.
func assign(text string, c *config.Cluster, arg string) (string, error) {
	name, value, ok := strings.Cut(arg, "=")
	if !ok {
		return "", cli.Usagef("configure set: %s has no value: write KEY=VALUE, and quote a value with spaces", arg)
	}
	key, err := findKey(text, c, strings.TrimRight(name, "+-"))
	if err != nil {
		return "", err
	}
	edit := editor.Add
	switch {
	case strings.HasSuffix(name, "-"):
		edit = editor.Remove
	case !strings.HasSuffix(name, "+"):
		return editor.Set(text, value, key.Path...)
	}

	// Otherwise nodes+=n1 would shrink "all nodes" to one, and nodes-=n1 would do nothing.
	base := text
	if all := key.DefaultMembers(); all != "" {
		base, _ = editor.Set(text, all, key.Path...) // the key has been found
	}
	edited, err := edit(base, value, key.Path...)
	if edited == base {
		return text, err
	}
	return edited, err
}

func unsetCommand(env *cli.Env) *cobra.Command {
	return Changes(env, &cobra.Command{
		Use:               "unset KEY…",
		Short:             "Return settings to their defaults, or remove tables",
		Long:              unsetHelp,
		Example:           "  haven configure unset deadtime\n  haven configure unset resources.nginx.check alerts.ops",
		Args:              cli.MinArgs(1, "which key?"),
		ValidArgsFunction: completeKeys(env, ""),
	}, forEachArg(func(text string, c *config.Cluster, name string) (string, error) {
		key, err := findKey(text, c, name)
		if err != nil {
			return "", err
		}
		return editor.Unset(text, key.Path...)
	}))
}

// forEachArg returns the change for arguments that each begin with a key. A key of [groups] names its group.
func forEachArg(edit func(text string, c *config.Cluster, arg string) (string, error)) changeFunc {
	return func(text string, c *config.Cluster, args []string) (change Change, err error) {
		change.Text = text
		for _, arg := range args {
			name, _, _ := strings.Cut(arg, "=")
			key, _ := editor.FindKey(change.Text, c, strings.TrimRight(name, "+-")) // edit reports a bad key
			if len(key.Path) > 1 && key.Path[0] == "groups" {
				change.Named.Groups = append(change.Named.Groups, key.Path[1])
			}
			change.Text, err = edit(change.Text, c, arg)
			if err != nil {
				break
			}
		}
		return change, err
	}
}

func addCommand(env *cli.Env) *cobra.Command {
	var at editor.Position
	cmd := &cobra.Command{
		Use:               "add GROUP RESOURCE",
		Short:             "Add a resource to a group",
		Long:              addHelp,
		Example:           "  haven configure add web php-fpm --before nginx\n  haven configure add web 10.0.0.101/24",
		Args:              cli.RangeArgs(2, 2, "which group, and which resource?"),
		ValidArgsFunction: env.CompleteGroup,
	}
	cmd.Flags().StringVar(&at.Before, "before", "", "start it before this `resource`")
	cmd.Flags().StringVar(&at.After, "after", "", "start it after this `resource`")
	cmd.MarkFlagsMutuallyExclusive("before", "after")
	return Changes(env, cmd, func(text string, _ *config.Cluster, args []string) (Change, error) {
		edited, err := editor.AddResource(text, args[0], args[1], at)
		r, _ := config.ParseWord(args[1]) // the daemon reports a bad word
		return Change{Text: edited, Named: bystander.Named{Resources: []string{bystander.ID(args[0], r.Name)}}, OnlyEffects: true}, err
	})
}

func removeCommand(env *cli.Env) *cobra.Command {
	return Changes(env, &cobra.Command{
		Use:     "remove GROUP RESOURCE",
		Short:   "Stop a resource and remove it from its group",
		Long:    removeHelp,
		Example: "  haven configure remove web php-fpm",
		Args:    cli.RangeArgs(2, 2, "which group, and which resource?"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) != 1 {
				return env.CompleteGroup(cmd, args, word)
			}
			current := cli.QueryForCompletion(env, cmd, (*control.Client).Configuration)
			g, _ := current.Active.Group(args[0])
			return cli.Completions(g.ResourceWords(), nil, word)
		},
	}, func(text string, _ *config.Cluster, args []string) (Change, error) {
		edited, err := editor.RemoveResource(text, args[0], args[1])
		if err == nil && edited == text {
			fmt.Fprintf(env.Err, "note: the line of group %s does not have %s\n", args[0], args[1])
		}
		return Change{Text: edited, OnlyEffects: true}, err
	})
}

// textOf returns the active configuration as a haven.toml, also if it came from Heartbeat's files.
func textOf(c *control.Configuration) string {
	if text := cmp.Or(c.Text, c.FileText); text != "" {
		return text
	}
	return haventoml.Format(&c.Active)
}

func findKey(text string, c *config.Cluster, name string) (editor.Key, error) {
	key, err := editor.FindKey(text, c, name)
	if err != nil {
		return key, cli.Errorf(api.CodeNoSuch, "%v", err)
	}
	return key, nil
}

// completeKeys offers the next part of a key, with suffix after a complete one. After "=" it offers the key's values.
func completeKeys(env *cli.Env, suffix string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		current := cli.QueryForCompletion(env, cmd, (*control.Client).Configuration)
		offers, directive := cli.Completions(editor.Complete(current.Text, &current.Active, word, suffix), nil, word)
		if len(offers) == 1 && strings.TrimRight(offers[0], ".=") != offers[0] {
			directive |= cobra.ShellCompDirectiveNoSpace
		}
		return offers, directive
	}
}

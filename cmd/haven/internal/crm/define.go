package crm

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/configure"
	"haven/config"
	"haven/config/editor"
	"haven/config/haventoml"
	"haven/control"
	"haven/control/bystander"
	"haven/convert/pacemaker"
	"haven/internal/nodefile"
	"haven/internal/phrase"
	"haven/resources"
)

// DefineCommand returns the hidden command that the defining commands of crmsh and pcs are translated to.
func DefineCommand(env *cli.Env) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:    "define VERB OPERAND…",
		Short:  "Change the configuration with a command of crmsh or pcs",
		Hidden: true,
		Long: `The commands of crmsh and pcs that define resources and constraints change haven.toml as
"haven configure set" does, and print the changed lines. Type them as usual: /usr/share/doc/haven/reference/compatibility.md lists them.`,
		Example: `  haven resource create vip IPaddr2 ip=10.0.0.100 cidr_netmask=24 --group web
  haven configure location prefer-n1 web 50: n1`,
		Args: cli.MinArgs(1, "which verb?"),
	}
	configure.Changes(env, cmd, func(text string, _ *config.Cluster, args []string) (configure.Change, error) {
		report, err := env.Dial().Status(cmd.Context())
		if err != nil {
			return configure.Change{}, err
		}
		return defineInCluster(env, &report.Status, text, args)
	})
	editCluster := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if file != "" {
			return editFile(cmd, env, file, args)
		}
		return editCluster(cmd, args)
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "change this `file` from haven cluster cib FILE instead of the cluster")
	cmd.Flags().SetInterspersed(false) // a score may begin with a dash
	return cmd
}

// defineInCluster returns the change that a command makes to a running cluster, whose configuration is text.
func defineInCluster(env *cli.Env, s *api.Status, text string, args []string) (configure.Change, error) {
	owners := map[string]string{}
	for _, g := range s.Groups {
		owners[g.Name] = g.Owner
	}
	made, err := define(env, text, args, owners)
	if err != nil {
		return configure.Change{}, err
	}
	if made.Unprotected != nil {
		return configure.Change{}, cli.Errorf(api.CodeBadConfig, "%v\nnothing was changed", made.Unprotected)
	}
	stopped, err := staysStopped(s, made)
	return configure.Change{
		Text: made.Text, Final: made.Final, Stopped: stopped, Clone: made.Clone,
		Named: bystander.Named{Resources: made.Subjects},
		Check: func(before api.Status, predicted []api.Transition) error { return checkAnchor(before, predicted, made) },
	}, err
}

// checkAnchor refuses a colocation that would take its anchor, the resource that the other one follows, off its node.
// The converter avoids that where a file can, but a ban, a move or a failing check may leave the cluster no other
// choice.
func checkAnchor(before api.Status, predicted []api.Transition, made pacemaker.Definition) error {
	holders := bystander.NewHolders(&before)
	for _, x := range predicted {
		for _, resource := range x.Stops {
			g := holders.Of(x, resource)
			restartsInPlace := func(y api.Transition) bool { return y.To == g.Owner && slices.Contains(y.Starts, resource) }
			if g.Name == made.Anchor && !slices.ContainsFunc(predicted, restartsInPlace) {
				return cli.Errorf(api.CodeUnsafe, "a colocation should move only the dependent resource, but this one would take %s off %s: "+
					"nothing was changed\n    cause: %s\n    fix: see why the groups run where they do: haven status --why %s %s; then move one of them first",
					resource, g.Owner, x.Text, phrase.Shell(made.Anchor), phrase.Shell(made.Follower))
			}
		}
	}
	return nil
}

// define applies a command to a text, and prints its notes. owners is as for pacemaker.Define.
func define(env *cli.Env, text string, args []string, owners map[string]string) (pacemaker.Definition, error) {
	registry := standard.New(standard.Options{Programs: resources.Programs{Purpose: "meta-data"}})
	made, err := pacemaker.Define(text, args[0], args[1:], registry, owners)
	if errors.Is(err, pacemaker.ErrNoResource) {
		return made, cli.Errorf(api.CodeNoSuch, "%v", err)
	}
	if err != nil {
		return made, cli.Usagef("%v", err)
	}
	for _, note := range made.Notes {
		fmt.Fprintf(env.Err, "note: %s\n", note)
	}
	return made, nil
}

func isStopped(g api.GroupStatus) bool { return !g.Wanted && !g.Suspended }

// staysStopped reports whether the new groups of a definition must not start, because their resources are disabled or
// stopped. It fails if the definition would start those resources anyway.
func staysStopped(s *api.Status, made pacemaker.Definition) (bool, error) {
	isWanted := func(name string) bool {
		g, exists := s.FindGroup(name)
		return exists && !isStopped(g)
	}
	if isWanted(made.Disabled) {
		return false, cli.Usagef("a disabled resource cannot be added to the running group %s: nothing was changed\n"+
			"    fix: stop the group first: haven resource stop %[1]s", phrase.Shell(made.Disabled))
	}
	concerned := slices.Concat(made.Regrouped, made.Heirs)
	isConcerned := func(g api.GroupStatus) bool { return slices.Contains(concerned, g.Name) }
	allStopped := slices.ContainsFunc(s.Groups, isConcerned) && !slices.ContainsFunc(concerned, isWanted)
	stopped := made.Disabled != "" || allStopped && len(made.Heirs) > 0
	if onlyRenamesOrSplits(s, made) {
		return stopped, nil
	}
	return stopped, checkOverrides(s, made.Regrouped, stopped)
}

// onlyRenamesOrSplits reports whether all resources that change their group go from one group to new ones. The cluster
// gives those new groups the overrides of the old one.
func onlyRenamesOrSplits(s *api.Status, made pacemaker.Definition) bool {
	exists := func(name string) bool {
		_, found := s.FindGroup(name)
		return found
	}
	return len(made.Regrouped) == 1 && len(made.Heirs) > 0 && !slices.ContainsFunc(made.Heirs, exists)
}

// checkOverrides refuses to merge a group that has an override, or to make a clone of its resource. A merged group has only
// one set of overrides, so a stop or a move would be lost, and a maintenance would spread to the other group's resources.
func checkOverrides(s *api.Status, regrouped []string, stopped bool) error {
	for _, name := range regrouped {
		undo := ""
		switch g, exists := s.FindGroup(name); {
		case exists && isStopped(g) && !stopped:
			undo = phrase.Shell("start", name)
		case g.Unmanaged:
			undo = phrase.Shell("manage", name)
		case g.Maintenance && !s.Maintenance:
			undo = phrase.Shell("maintenance", name, "off")
		case len(g.Bans) > 0:
			undo = phrase.Shell("clear", name)
		default:
			continue
		}
		return cli.Errorf(api.CodeUnsafe, "group %s is stopped, banned, unmanaged or in maintenance, "+
			"and this change would drop that override or extend it to other resources: "+
			"nothing was changed\n    fix: end the override first: haven resource %s", name, undo)
	}
	return nil
}

// editFile works on a copy of the configuration, as pcs -f does. The verb "save" creates the copy, and "show" prints
// the copy.
func editFile(cmd *cobra.Command, env *cli.Env, file string, args []string) error {
	write := func(text string) error {
		if cmd.Flags().Changed("dry-run") {
			return nil
		}
		if err := nodefile.Volatile(file).Write([]byte(text)); err != nil { // the file may have passwords
			return cli.FileError(err)
		}
		return nil
	}
	if slices.Equal(args, []string{"save"}) {
		current, err := env.Dial().Configuration(cmd.Context())
		if err != nil {
			return err
		}
		return write(cmp.Or(current.Text, haventoml.Format(&current.Active)))
	}

	old, err := config.ReadLimited(file)
	if err != nil {
		return cli.FileError(fmt.Errorf("%w\n    fix: create it with haven cluster cib %s", err, phrase.Shell(file)))
	}
	if args[0] == "show" {
		env.Printf("%s", old)
		return nil
	}
	made, err := define(env, string(old), args, nil)
	if err != nil {
		return err
	}
	if made.Unprotected != nil {
		fmt.Fprintf(env.Err, "warning: %v\n", made.Unprotected)
	}
	if made.Disabled != "" {
		return cli.Usagef("a configuration file cannot mark %s as stopped\n"+
			"    fix: leave that option out; nothing starts until you run haven cluster cib-push %s", made.Disabled, phrase.Shell(file))
	}
	loaded, err := haventoml.Parse(file, []byte(made.Text))
	if err != nil {
		return cli.Errorf(api.CodeBadConfig, "%v\nnothing was changed", err)
	}
	if err := write(made.Text); err != nil {
		return err
	}
	lines := editor.ChangedLines(string(old), made.Text, &loaded.Cluster)
	if env.JSON {
		env.PrintJSON(control.Applied{Changed: len(lines) > 0, Lines: lines})
	}
	for _, line := range lines {
		env.PrintText("%s\n", line)
	}
	return nil
}

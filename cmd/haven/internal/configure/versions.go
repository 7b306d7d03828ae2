package configure

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
)

// activeVersion is the argument that names the active version.
const activeVersion = "current"

// HistoryResult is what history prints as JSON: the versions without their text, oldest first.
type HistoryResult struct {
	Versions []api.ConfigVersion `json:"versions"`
}

func historyCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "history",
		Short: "List who changed the configuration, when and how",
		Long:  historyHelp,
		Example: `  haven configure history
  haven configure show 3      # print version 3
  haven configure diff 3 4    # compare two versions`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			versions, err := env.Dial().ConfigVersions(cmd.Context())
			if err != nil {
				return err
			}
			if !env.JSON {
				printHistory(env, versions)
				return nil
			}
			for i := range versions {
				versions[i].Text = ""
			}
			env.PrintJSON(HistoryResult{Versions: versions})
			return nil
		},
	}
}

func printHistory(env *cli.Env, versions []api.ConfigVersion) {
	rows := [][]string{{"VERSION", "TIME", "USER", "NODE", "CHANGES"}}
	for i, v := range versions {
		number := strconv.Itoa(v.Number)
		if i == len(versions)-1 {
			number += " (" + activeVersion + ")"
		}
		when := "-"
		if v.Timestamp != 0 {
			when = env.FormatTime(v.Timestamp)
		}
		changes := changesOf(v)
		rows = append(rows, []string{number, when, cmp.Or(v.By, "-"), cmp.Or(v.Node, "-"), changes[0]})
		for _, change := range changes[1:] {
			rows = append(rows, []string{"", "", "", "", change})
		}
	}
	env.PrintTable(rows...)
}

// changesOf returns at least one line about what a version has changed.
func changesOf(v api.ConfigVersion) []string {
	switch {
	case len(v.Changes) > 0:
		return v.Changes
	case v.Number == 1:
		return []string{"initial configuration"}
	}
	return []string{"only comments, layout or defaults"}
}

// isVersion reports whether an argument names a version, and not a file.
func isVersion(arg string) bool {
	_, err := strconv.Atoi(arg)
	return err == nil || arg == activeVersion
}

// findVersion returns the version that an argument names. The result always includes the file's text.
func findVersion(versions []api.ConfigVersion, arg string) (api.ConfigVersion, error) {
	if !isVersion(arg) {
		return api.ConfigVersion{}, cli.Usagef("%q is not a version: expected a number from haven configure history, or %s", arg, activeVersion)
	}
	active := versions[len(versions)-1]
	number, err := strconv.Atoi(arg)
	if err != nil {
		number = active.Number
	}
	i := slices.IndexFunc(versions, func(v api.ConfigVersion) bool { return v.Number == number })
	switch {
	case i < 0:
		return api.ConfigVersion{}, cli.Errorf(api.CodeNoSuch, "there is no version %d: the history has versions %d to %d",
			number, versions[0].Number, active.Number)
	case versions[i].Text == "":
		return api.ConfigVersion{}, cli.Errorf(api.CodeNoSuch, "version %d came from Heartbeat's files, which the cluster does not store", number)
	}
	return versions[i], nil
}

func versionName(v api.ConfigVersion) string { return fmt.Sprintf("version %d", v.Number) }

func showVersion(ctx context.Context, env *cli.Env, client *control.Client, arg string) error {
	versions, err := client.ConfigVersions(ctx)
	if err != nil {
		return err
	}
	v, err := findVersion(versions, arg)
	if err != nil {
		return err
	}
	env.PrintResult(v, "%s", v.Text)
	return nil
}

// diffVersions prints the changes from the version args[0] to the version args[1].
func diffVersions(ctx context.Context, env *cli.Env, client *control.Client, args []string) error {
	versions, err := client.ConfigVersions(ctx)
	if err != nil {
		return err
	}
	var names [2]string
	var configs [2]*config.Cluster
	for i := range configs {
		v, err := findVersion(versions, args[i])
		if err != nil {
			return err
		}
		names[i] = versionName(v)
		loaded, err := haventoml.Parse(names[i], []byte(v.Text))
		if err != nil {
			return cli.Errorf(api.CodeBadConfig, "%s cannot be compared, it has errors:\n%v", names[i], err)
		}
		configs[i] = &loaded.Cluster
	}
	d := DiffResult{File: names[1], Changes: haventoml.Diff(configs[0], configs[1])}
	return printChanges(env, d, names[0]+" matches "+names[1], "from "+names[0]+" to "+names[1]+":")
}

func rollbackCommand(env *cli.Env) *cobra.Command {
	var flags applyFlags
	return flags.addTo(&cobra.Command{
		Use:               "rollback [VERSION]",
		Short:             "Return to an earlier version of the configuration",
		Long:              rollbackHelp,
		Example:           "  haven configure rollback\n  haven configure rollback --dry-run 3\n  haven configure rollback current",
		Args:              cli.RangeArgs(0, 1, "which version?"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			ap := applier{applyFlags: flags, env: env, client: client, verb: "configure rollback", args: args, review: membershipRisks, isRollback: true}
			if slices.Contains(args, activeVersion) {
				return ap.discardEdits(cmd.Context())
			}
			return ap.rollBack(cmd.Context())
		},
	})
}

func (ap *applier) discardEdits(ctx context.Context) error {
	if ap.dryRun {
		return cli.Usagef("rollback %s has no --dry-run; haven configure diff shows the edits that it would discard", activeVersion)
	}
	result, err := ap.client.DiscardEdits(ctx)
	return printAnswer(ap.env, result, err)
}

// rollBack applies the version in ap.args, or the previous one.
func (ap *applier) rollBack(ctx context.Context) error {
	report, err := ap.client.Status(ctx)
	if err != nil {
		return err
	}
	current, err := ap.configuration(ctx)
	if err != nil {
		return err
	}
	pending := report.Pending
	report.Pending = "" // a pending change is no obstacle, because this command cancels that change
	// An operator who has unapplied edits, as after a refused reload, probably means to undo those edits, and not the
	// last good change.
	if err := checkEditable(&report.Status, &current); err != nil {
		return err
	}
	versions, err := ap.client.ConfigVersions(ctx)
	if err != nil {
		return err
	}
	active := versions[len(versions)-1]
	if pending != "" && len(ap.args) == 0 {
		return ap.cancelPending(ctx, pending, active, &current)
	}
	if len(ap.args) == 0 && active.Number == 1 {
		return cli.Errorf(api.CodeNoSuch, "there is no previous version: the configuration has never been changed")
	}
	if len(ap.args) == 0 {
		ap.args = []string{strconv.Itoa(active.Number - 1)}
	}
	v, err := findVersion(versions, ap.args[0])
	if err != nil {
		return err
	}
	if pending != "" {
		ap.progress("this cancels the pending configuration %s", pending)
	}
	return ap.applyAndFinish(ctx, ap.requestFor(v, active))
}

// requestFor returns the request that replaces the active version by v.
func (ap *applier) requestFor(v, active api.ConfigVersion) control.ApplyRequest {
	return control.ApplyRequest{File: versionName(v), Text: v.Text, Base: cmp.Or(ap.from, active.Digest), Verbatim: true}
}

// cancelPending takes back the configuration with the digest pending, by applying the active version again.
func (ap *applier) cancelPending(ctx context.Context, pending string, active api.ConfigVersion, current *control.Configuration) error {
	defer ap.stopWatching()
	ap.cancels = pending
	ap.progress("this cancels the pending configuration %s", pending)
	result, err := ap.apply(ctx, ap.requestFor(active, active))
	if err != nil {
		return err
	}
	// If the change came from this node's file, the next reload would make the change pending again.
	fileIsPending := current.FileState == "" && current.File != nil && len(haventoml.Diff(&current.Active, current.File)) > 0
	if result.Code == api.CodeOK && !result.DryRun && fileIsPending {
		discarded, err := ap.client.DiscardEdits(ctx)
		if err != nil {
			return err
		}
		result.Text += "\n" + discarded.Text
	}
	return ap.finish(ctx, result)
}

// membershipRisks names the nodes that a rollback adds or removes. A join or a leave makes a version too, which is easily overlooked.
func membershipRisks(preview control.Applied) (texts []string) {
	for _, x := range preview.Changes {
		switch x.What {
		case api.TransitionJoin:
			texts = append(texts, fmt.Sprintf("This adds node %s to the cluster again.", x.To))
		case api.TransitionLeave:
			texts = append(texts, fmt.Sprintf("This removes node %s from the cluster.", x.From))
		}
	}
	return texts
}

package configure

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/config"
	"haven/control"
	"haven/internal/phrase"
	"haven/internal/process"
)

// applyFlags are the options of the commands that apply a configuration.
type applyFlags struct {
	confirm          cli.ConfirmFlags
	dryRun, exitCode bool
	from, to         string // digests; empty: any
	timeout          time.Duration
}

// defaultTimeout is the default of --timeout.
const defaultTimeout = time.Minute

// addTo adds the flags to cmd, and returns cmd.
func (f *applyFlags) addTo(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&f.dryRun, "dry-run", "n", false, "only show what would happen")
	cmd.Flags().StringVar(&f.from, "from", "", "only if this configuration is in force")
	cmd.Flags().StringVar(&f.to, "to", "", "only if the result is this configuration")
	cmd.Flags().BoolVar(&f.exitCode, "exit-code", false, "exit with 2 if something changed, otherwise with 0")
	cmd.Flags().DurationVar(&f.timeout, "timeout", defaultTimeout, "how long to wait; then exit code 124")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if f.timeout <= 0 {
			return cli.Usagef("--timeout %v: expected a duration above 0, such as 30s", f.timeout)
		}
		return nil
	}
	return f.confirm.AddTo(cmd)
}

// An applier applies configurations for one command.
type applier struct {
	applyFlags
	env    *cli.Env
	client *control.Client
	verb   string   // of haven configure
	args   []string // as typed
	line   string   // the line that haven configure group sets; empty for other commands
	// interim hides the warnings, such as that there are no groups: the step that adds the group shows those that remain.
	interim bool
}

func applyCommand(env *cli.Env) *cobra.Command {
	var flags applyFlags
	return flags.addTo(&cobra.Command{
		Use:   "apply FILE",
		Short: "Apply a configuration file to every node",
		Long: `Checks a file (- is standard input), shows the changes and their effect on the groups, and
applies it to the whole cluster. Each node's file is replaced; the old one is kept as FILE.old.
The command waits until a majority has stored it, and every voter that it adds.

It asks for confirmation, unless --force, if a running group would stop for good or could no
longer run on this node. Afterwards it lists the nodes that lack something for the changed groups.

An unchanged file is not an error: exit code 0, "nothing has changed", and with --json
"changed": false. Files that are missing or an earlier configuration are still replaced.
With --exit-code a change gives exit code 2, also with --dry-run.

--dry-run prints a command that applies exactly what was shown. That command does nothing
(exit code 75) if the file or the configuration in force has changed since.

  haven configure apply --dry-run haven.toml     preview the changes
  haven configure apply haven.toml`,
		Args: cli.RangeArgs(1, 1, "which file?"),
		RunE: func(cmd *cobra.Command, args []string) error {
			file, text, err := readFile(env, args[0])
			if err != nil {
				return err
			}

			client := env.Dial()
			defer client.Close()
			ap := applier{applyFlags: flags, env: env, client: client, verb: "apply", args: args}
			result, err := ap.apply(cmd.Context(), control.ApplyRequest{File: file, Text: text, Base: flags.from})
			if err != nil {
				return err
			}
			return ap.finish(result)
		},
	})
}

// codeChanged is the exit code of `configure apply --exit-code` after a change.
const codeChanged = 2

// readFile reads the file to apply. The daemon may see another file system, so it gets the text,
// and uses the name only in messages.
func readFile(env *cli.Env, name string) (file, text string, err error) {
	var b []byte
	if name == "-" {
		name = "standard input"
		env.Interactive = false // stdin cannot also answer a prompt
		b, err = io.ReadAll(io.LimitReader(env.In, config.MaxFileSize+1))
		if err == nil && len(b) > config.MaxFileSize {
			err = fmt.Errorf("%s has more than %d bytes", name, config.MaxFileSize)
		}
	} else {
		b, err = config.ReadLimited(name)
	}
	if err != nil {
		return "", "", cli.FileError(fmt.Errorf("read the configuration: %w", err))
	}
	return name, string(b), nil
}

// apply shows a dry run, then applies the file and waits until it is in force. A refusal by the cluster is
// a result, which finish prints.
func (ap *applier) apply(ctx context.Context, request control.ApplyRequest) (control.Applied, error) {
	env, client := ap.env, ap.client
	request.DryRun = true
	preview, err := client.Apply(ctx, request)
	if err != nil {
		return preview, err
	}
	if preview.Code == api.CodeOK && ap.to != "" && preview.Digest != ap.to {
		return preview, cli.Errorf(api.CodeAgain, "%s has changed: it is configuration %s now, not %s; review it again: %s",
			request.File, preview.Digest, ap.to, ap.commandLine("--dry-run"))
	}
	if ap.interim {
		preview.Warnings = nil
	}
	if !env.JSON {
		printPreview(env, request.File, preview, ap.dryRun)
	}
	if preview.Code != api.CodeOK || ap.dryRun {
		preview.DryRun = ap.dryRun
		return preview, nil
	}
	if texts := append(risks(request.File, preview), lineRisks(ap.line, preview)...); len(texts) > 0 {
		if err := env.Confirm(ctx, &ap.confirm, "yes", strings.Join(texts, "\n")); err != nil {
			return preview, err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, ap.timeout)
	defer cancel()
	request.DryRun = false
	request.Base = preview.Base
	result, err := client.Apply(ctx, request)
	if err != nil || result.Code != api.CodeOK || result.Unchanged {
		return result, err
	}
	result.OrderResult = awaitInForce(ctx, env, client, result, ap.timeout)
	if result.Code == api.CodeOK {
		result.MissingDependencies = awaitPrerequisites(ctx, env, client, result.Diff)
	}
	if result.Code == api.CodeOK && changesTiming(preview) {
		result.OrderResult = awaitTimingChange(ctx, env, client, result.OrderResult)
	}
	return result, nil
}

// finish prints the final result, and returns the command's exit code.
func (ap *applier) finish(result control.Applied) error {
	if err := printApplyResult(ap.env, result); err != nil || !result.Changed {
		return err
	}
	if result.DryRun {
		ap.progress("to apply exactly this: %s", ap.commandLine("--from", result.Base, "--to", result.Digest))
	}
	if ap.exitCode {
		return cli.ExitCode(codeChanged)
	}
	return nil
}

// commandLine returns this command with other options, quoted for a shell.
func (ap *applier) commandLine(options ...string) string {
	words := append([]string{"haven", "configure", ap.verb}, options...)
	for _, arg := range ap.args {
		words = append(words, process.Quote(arg))
	}
	return strings.Join(words, " ")
}

// progress prints a line, unless the output is JSON.
func (ap *applier) progress(format string, args ...any) {
	if !ap.env.JSON {
		ap.env.Printf(format+"\n", args...)
	}
}

// risks lists the effects that need confirmation: running groups that would stop, or that could
// not run on the node that checked the file.
func risks(file string, a control.Applied) (texts []string) {
	var stopped, stranded []string
	for _, x := range a.Changes {
		if x.What == api.TransitionStop {
			removesGroup := func(d config.Change) bool { return d.Group == x.Group && d.Kind == config.ChangeRemoved }
			if slices.ContainsFunc(a.Diff, removesGroup) {
				stopped = append(stopped, x.Group)
			} else {
				stranded = append(stranded, x.Group)
			}
			continue
		}
		i := slices.IndexFunc(a.MissingDependencies, func(l api.MissingDependency) bool { return l.Group == x.Group })
		if i >= 0 && x.From != "" {
			texts = append(texts, fmt.Sprintf("Group %s is running, but as defined in %s it could not run on %s: %s",
				x.Group, file, a.MissingDependencies[i].Node, a.MissingDependencies[i].Text))
		}
	}
	if len(stopped) > 0 {
		texts = append(texts, fmt.Sprintf("This stops %s for good.", strings.Join(stopped, ", ")))
	}
	if len(stranded) > 0 {
		texts = append(texts, api.StrandedText(stranded))
	}
	return texts
}

// lineRisks lists the stops that need confirmation because a group's new line has a warning. Otherwise a typo
// such as /dev/drbd1 for /dev/drbd0 would stop a healthy service before the warning can be read.
func lineRisks(line string, a control.Applied) (texts []string) {
	isAboutLine := func(p config.Problem) bool { return strings.Contains(p.Excerpt, line) }
	if line == "" || !slices.ContainsFunc(a.Warnings, isAboutLine) {
		return nil
	}
	for _, x := range a.Changes {
		if len(x.Stops) > 0 {
			texts = append(texts, fmt.Sprintf("The new line has a warning, and this stops %s of group %s.",
				phrase.And(x.Stops), x.Group))
		}
	}
	return texts
}

// printPreview prints the result of the dry run.
func printPreview(env *cli.Env, file string, a control.Applied, dryRun bool) {
	for _, p := range a.Mistakes {
		fmt.Fprintf(env.Err, "%s\n", p)
	}
	printWarnings(env, a.Warnings)
	if a.Code != api.CodeOK || a.Unchanged {
		return
	}

	verb := "changes"
	if dryRun {
		verb = "would change"
	}
	env.Printf("%s %s:\n", file, verb)
	printDiff(env, a.Diff)
	if len(a.Diff) == 0 {
		env.Printf("  no visible change in the configuration\n")
	}
	if len(a.Changes) == 0 {
		env.Printf("Nothing is stopped or started.\n")
		return
	}
	env.Printf("Effects:\n")
	for _, x := range a.Changes {
		if x.Within > 0 {
			x.Text += fmt.Sprintf("; the stop and the start take at most %s by their timeouts",
				config.FormatDuration(x.Within))
		}
		env.Printf("  %s\n", x.Text)
		for _, step := range x.Steps() {
			env.Printf("    %s\n", step)
		}
	}
}

// printApplyResult prints the final result and returns its exit code.
func printApplyResult(env *cli.Env, a control.Applied) error {
	switch {
	case env.JSON:
		if a.Diff == nil {
			a.Diff = []config.Change{}
		}
		env.PrintJSON(a)
	case a.Code != api.CodeOK:
		fmt.Fprintf(env.Err, "haven: %s\n", a.Text)
	case a.Unchanged:
		env.Printf("nothing has changed: configuration %s is in force already\n", a.Digest)
	case a.DryRun:
		env.Printf("nothing has been done: --dry-run\n")
	default:
		env.Printf("%s\n", a.Text)
	}
	if a.Changed && !a.DryRun && !env.JSON {
		for _, l := range a.MissingDependencies {
			fmt.Fprintf(env.Err, "warning: %s: %s\n", l.Group, l.Text)
		}
	}
	if a.Code != api.CodeOK {
		return cli.ExitCode(a.Code)
	}
	return nil
}

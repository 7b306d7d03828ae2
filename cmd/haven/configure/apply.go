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
	"haven/internal/process"
)

func applyCommand(env *cli.Env) *cobra.Command {
	var f cli.ConfirmFlags
	var dryRun, exitCode bool
	var from, to string
	var timeout time.Duration
	cmd := f.AddTo(&cobra.Command{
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
			if timeout <= 0 {
				return cli.Usagef("--timeout %v: expected a duration above 0, such as 30s", timeout)
			}
			file, text, err := readFile(env, args[0])
			if err != nil {
				return err
			}

			client := env.Dial()
			defer client.Close()
			a := control.ApplyRequest{File: file, Text: text, DryRun: dryRun, Base: from}
			changed, err := apply(cmd.Context(), env, client, a, args[0], to, &f, timeout)
			if err == nil && changed && exitCode {
				return cli.ExitCode(codeChanged)
			}
			return err
		},
	})
	cmd.Flags().BoolVarP(&dryRun, "dry-run", "n", false, "only show what would happen")
	cmd.Flags().StringVar(&from, "from", "", "only if this configuration is in force")
	cmd.Flags().StringVar(&to, "to", "", "only if FILE is this configuration")
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with 2 if something changed, otherwise with 0")
	cmd.Flags().DurationVar(&timeout, "timeout", time.Minute, "how long to wait until it is in force; then exit code 124")
	return cmd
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

// apply shows a dry run, then applies the file. It reports whether anything changed, or would
// change. If to is not empty, the file must have that digest. arg is the file as it was typed.
func apply(ctx context.Context, env *cli.Env, client *control.Client, a control.ApplyRequest, arg, to string,
	f *cli.ConfirmFlags,
	timeout time.Duration) (changed bool, err error) {
	request := a
	a.DryRun = true
	preview, err := client.Apply(ctx, a)
	if err != nil {
		return false, err
	}
	if preview.Code == api.CodeOK && to != "" && preview.Digest != to {
		return false, cli.Errorf(api.CodeAgain,
			"%s has changed: it is configuration %s now, not %s; review it again: haven configure apply --dry-run %[1]s",
			a.File, preview.Digest, to)
	}
	if !env.JSON {
		printPreview(env, a.File, preview, request.DryRun)
	}
	if preview.Code != api.CodeOK || request.DryRun {
		preview.DryRun = request.DryRun
		err := printApplyResult(env, preview)
		if err == nil && preview.Changed && !env.JSON {
			env.Printf("to apply exactly this: haven configure apply --from %s --to %s %s\n",
				preview.Base, preview.Digest, process.Quote(arg))
		}
		return preview.Changed, err
	}
	if texts := risks(a.File, preview); len(texts) > 0 {
		if err := env.Confirm(ctx, f, "yes", strings.Join(texts, "\n")); err != nil {
			return false, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request.Base = preview.Base
	result, err := client.Apply(ctx, request)
	if err != nil {
		return false, err
	}
	if result.Code == api.CodeOK && !result.Unchanged {
		result.OrderResult = awaitInForce(ctx, env, client, result, timeout)
		if result.Code == api.CodeOK {
			result.MissingDependencies = awaitPrerequisites(ctx, env, client, result.Diff)
		}
		if result.Code == api.CodeOK && changesTiming(preview) {
			result.OrderResult = awaitTimingChange(ctx, env, client, result.OrderResult)
		}
	}
	return result.Changed, printApplyResult(env, result)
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
		env.Printf("No group is affected.\n")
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
		for _, l := range a.MissingDependencies {
			fmt.Fprintf(env.Err, "warning: %s: %s\n", l.Group, l.Text)
		}
	}
	if a.Code != api.CodeOK {
		return cli.ExitCode(a.Code)
	}
	return nil
}

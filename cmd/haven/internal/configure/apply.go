package configure

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/haventoml"
	"haven/config/redact"
	"haven/control"
	"haven/control/bystander"
	"haven/internal/phrase"
	"haven/internal/usertext"
	"haven/problem"
)

// applyFlags are the options of the commands that apply a configuration.
type applyFlags struct {
	confirm          cli.ConfirmFlags
	dryRun, exitCode bool
	wait             cli.WaitFlags
	from, to         string // digests; empty: any
}

// addTo adds the flags to cmd, and returns cmd.
func (f *applyFlags) addTo(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&f.dryRun, "dry-run", "n", false, "show what would change, and change nothing")
	cmd.Flags().StringVar(&f.from, "from", "", "apply the change only if the active configuration has this `digest`, which --dry-run prints")
	cmd.Flags().StringVar(&f.to, "to", "", "apply the change only if the new configuration has this `digest`, which --dry-run prints")
	cmd.Flags().BoolVar(&f.exitCode, "exit-code", false, "exit with 2 if something has changed, or would change with --dry-run")
	f.wait.AddWaitTo(cmd)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { // so that nobody edits in vain
		_, cancel, err := f.wait.Limit(cmd.Context())
		if err == nil {
			cancel()
		}
		return err
	}
	f.confirm.AddTo(cmd)
	cmd.Flags().Lookup("force").Hidden = false
	return cmd
}

// stepTimeout bounds the steps that show no progress: storing a configuration, and waiting for nodes to confirm it.
func (f *applyFlags) stepTimeout() time.Duration { return cmp.Or(f.wait.Timeout, control.IdleTimeout) }

// An applier applies configurations for one command.
type applier struct {
	applyFlags
	env    *cli.Env
	client *control.Client
	verb   string   // such as "configure apply"
	args   []string // as typed
	lines  []string // the lines that the command changes; nil if the command applies a whole file
	// redefined names the groups whose line the command changes.
	redefined []string
	// change is what the command has made of the file. It is empty if the command applies a whole file.
	change Change
	// previewed is a dry run that has been made of the change already, or nil. A second one would cost as much as the
	// change itself.
	previewed *dryRun
	// isRollback means that the operator has not written the file, and may not know which resources the file redefines.
	isRollback bool
	// asks is set once the preview has shown that the change needs confirmation.
	asks bool
	// interim hides the warnings, such as that there are no groups: the step that adds the group shows the remaining
	// warnings.
	interim bool
	// review, if set, returns further reasons to ask for confirmation.
	review func(preview control.Applied) []string
	// alwaysAsk asks at a terminal even if the change has no risk.
	alwaysAsk bool
	// cancels is the digest of the pending configuration, if the command only cancels that configuration.
	cancels string
	// submitted is when the change was sent to the cluster. --timeout counts from then.
	submitted time.Time
	// waiter watches the groups from before the change, or is nil. stopWatching ends the watch.
	waiter *control.Waiter
}

func applyCommand(env *cli.Env) *cobra.Command {
	var flags applyFlags
	return flags.addTo(&cobra.Command{
		Use:     "apply [FILE]",
		Short:   "Apply a configuration file to every node",
		Long:    applyHelp,
		Example: "  haven configure apply\n  haven configure apply --dry-run new.toml",
		Args:    cli.RangeArgs(0, 1, "which file?"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ap := applier{applyFlags: flags, env: env, client: env.Dial(), verb: "configure apply", args: args}
			if len(args) == 0 {
				return ap.applyOwnFile(cmd.Context())
			}

			file, text, err := readFile(env, args[0])
			if err != nil {
				return err
			}
			return ap.applyAndFinish(cmd.Context(), control.ApplyRequest{File: file, Text: text, Base: flags.from})
		},
	})
}

// applyOwnFile applies the file that this node's daemon reads. The base of the change is the configuration that the
// file had before being edited.
func (ap *applier) applyOwnFile(ctx context.Context) error {
	report, err := ap.client.Status(ctx)
	if err != nil {
		return err
	}
	current, err := ap.client.Configuration(ctx)
	if err != nil {
		return err
	}
	// The daemon must read the files itself if they are not a cluster's haven.toml. With nothing to apply, the daemon
	// still reads its key file and the directors' files again.
	isPreviewable := !current.Heartbeat && !report.OnWitness() && report.Index > 0
	needsPreview := ap.dryRun || ap.from != "" || ap.to != ""
	switch {
	case !isPreviewable && needsPreview:
		return cli.Usagef("--dry-run, --from and --to are not available with Heartbeat's files, on a witness, or before the cluster has formed: " +
			"nothing was changed\n  fix: review the changes with haven configure diff, then apply them without these options")
	case !isPreviewable, current.FileState == "" && !needsPreview:
		return ap.reloadOwnFile(ctx, report.Index == 0 && current.FileState == "")
	case !ap.confirm.Force && (report.Pending != "" || current.FileBase != current.Digest):
		return cli.Errorf(api.CodeAgain, "the configuration has changed since %s was edited, and applying it would undo that\n"+
			"  fix: review it with haven configure diff, then use --force; or discard the edits: haven configure rollback current", current.Source)
	}

	file, text, err := readFile(ap.env, current.Source)
	if err != nil {
		return err
	}
	return ap.applyAndFinish(ctx, control.ApplyRequest{File: file, Text: text, Base: cmp.Or(ap.from, current.Digest)})
}

// reloadOwnFile has the daemon read and apply its files, and reports that as any other apply. unedited means
// that the files are known to be unchanged: before the cluster has formed, the daemon's answer does not say.
func (ap *applier) reloadOwnFile(ctx context.Context, unedited bool) error {
	r, err := ap.client.Reload(ctx, ap.confirm.Force)
	if err != nil {
		return err
	}
	r.Unchanged = r.Unchanged || unedited && r.Code == api.CodeOK
	result := control.Applied{RequestResult: r.RequestResult, Changed: r.Code == api.CodeOK && !r.Unchanged, Warnings: r.Warnings}
	if !ap.env.JSON {
		printWarnings(ap.env, r.Warnings)
	}
	return ap.finish(ctx, result)
}

// applyAndFinish applies a request, waits for its effect on the groups, and prints the result.
func (ap *applier) applyAndFinish(ctx context.Context, request control.ApplyRequest) error {
	defer ap.stopWatching()
	result, err := ap.apply(ctx, request)
	if err != nil {
		return err
	}
	return ap.finish(ctx, ap.awaitEffects(ctx, result, affectedGroups(result)))
}

// codeChanged is the exit code of `configure apply --exit-code` after a change.
const codeChanged = 2

// readFile reads the file to apply. The daemon may see another file system, so the daemon gets the text, and uses the
// name only in messages.
func readFile(env *cli.Env, name string) (file, text string, err error) {
	var b []byte
	if name == "-" {
		name = "standard input"
		env.Interactive = false // stdin cannot also answer a prompt
		b, err = io.ReadAll(io.LimitReader(env.In, config.MaxFileSize+1))
		if err == nil && len(b) > config.MaxFileSize {
			err = fmt.Errorf("%s has more than %d bytes", name, config.MaxFileSize)
		}
		b = usertext.Decode(b)
	} else {
		b, err = config.ReadLimited(name)
	}
	if err == nil {
		err = haventoml.CheckEncoding(name, b) // the request would replace other bytes silently
	}
	if err != nil {
		return "", "", cli.FileError(fmt.Errorf("read the configuration: %w", err))
	}
	return name, string(b), nil
}

// apply shows a dry run, then applies the file and waits until the configuration is active. A refusal by the cluster is
// a result, which finish prints.
func (ap *applier) apply(ctx context.Context, request control.ApplyRequest) (control.Applied, error) {
	tried, err := ap.try(ctx, request)
	if err != nil {
		return tried.result, err
	}
	return ap.applyPreviewed(ctx, tried)
}

// dryRun is a request, and what the cluster expects of it.
type dryRun struct {
	request control.ApplyRequest
	result  control.Applied
}

// try makes the dry run of a request.
func (ap *applier) try(ctx context.Context, request control.ApplyRequest) (dryRun, error) {
	request.Force = ap.confirm.Force
	request.DryRun = true
	result, err := ap.client.Apply(ctx, request)
	return dryRun{request: request, result: result}, err
}

// applyPreviewed is apply for a request whose dry run has been made.
func (ap *applier) applyPreviewed(ctx context.Context, tried dryRun) (control.Applied, error) {
	env, request, preview := ap.env, tried.request, tried.result
	if preview.Code == api.CodeOK && ap.to != "" && preview.Digest != ap.to {
		return preview, cli.Errorf(api.CodeAgain, "%s has changed since the dry run: its digest is now %s, not %s; review it again: %s",
			request.File, preview.Digest, ap.to, ap.commandLine("--dry-run"))
	}
	preview.Lines = ap.lines
	if ap.interim {
		preview.Warnings = nil
	}
	questions, err := ap.questions(ctx, request.File, preview)
	if err != nil {
		return preview, err
	}
	ap.asks = len(questions) > 0
	if !env.JSON && (ap.cancels == "" || preview.Code != api.CodeOK) {
		ap.printPreview(request.File, preview)
	}
	if preview.Code != api.CodeOK || ap.dryRun {
		preview.DryRun = ap.dryRun
		return preview, nil
	}
	if err := ap.confirmChange(ctx, questions, preview); err != nil {
		return preview, err
	}

	if err := ap.watchEffects(ctx, preview); err != nil {
		return preview, err
	}
	return ap.submit(ctx, request, preview)
}

// submit applies a request whose preview is accepted, and waits until the configuration is active.
func (ap *applier) submit(ctx context.Context, request control.ApplyRequest, preview control.Applied) (control.Applied, error) {
	env, client := ap.env, ap.client
	ap.submitted = time.Now()
	ctx, cancel := context.WithTimeout(ctx, ap.stepTimeout())
	defer cancel()
	request.DryRun = false
	request.Base = preview.Base
	result, err := client.Apply(ctx, request)
	if err != nil || result.Code != api.CodeOK || result.Unchanged {
		return result, err
	}
	result.Changes = preview.Changes
	if !ap.wait.Wait {
		result.Text = result.Name() + " is stored" + singleCopySuffix(result.RequestResult)
		return result, nil
	}
	var status api.Status
	result.RequestResult, status = awaitActive(ctx, env, client, result, ap.stepTimeout())
	if result.Code == api.CodeOK {
		result.Version = awaitVersion(ctx, client, result)
		result.RequestResult = result.WithOutcome(api.CodeOK, result.Name()+" is active"+singleCopySuffix(result.RequestResult))
		result.MissingDependencies = awaitPrerequisites(ctx, env, client, status, result.Diff)
	}
	return result, nil
}

// questions returns the effects of a previewed change that need confirmation. It fails if the command must not have
// those effects at all.
func (ap *applier) questions(ctx context.Context, file string, preview control.Applied) ([]string, error) {
	if preview.Code != api.CodeOK {
		return nil, nil
	}
	report, err := ap.client.Status(ctx)
	if err != nil {
		return nil, err
	}
	if ap.change.Check != nil {
		if err := ap.change.Check(report.Status, preview.Changes); err != nil {
			return nil, err
		}
	}

	if report.Pending != "" && report.Pending != preview.Digest && !ap.isRollback {
		ap.progress("this cancels the pending configuration %s", report.Pending)
	}

	texts := append(risks(file, preview), lineRisks(preview)...)
	if names := stoppedPermanently(preview); len(names) > 0 && ap.change.Clone == "" {
		texts = append(texts, fmt.Sprintf("This stops %s permanently.", strings.Join(names, ", ")))
	}
	named := ap.change.Named
	if !ap.isRollback {
		named.Resources = slices.Concat(named.Resources, preview.Redefined)
	}
	if stops := bystander.Find(report.Status, preview.Changes, named); len(stops) > 0 {
		texts = append(texts, bystander.Warning(stops))
	}
	if ap.dryRun {
		ap.env.WarnOfEmptiedTables(report.Status, preview.Changes)
	}
	if stops := bystander.FindEmptied(report.Status, preview.Changes); len(stops) > 0 {
		texts = append(texts, strings.TrimSpace(bystander.EmptiedWarning(stops)))
	}
	if ap.review != nil && !preview.Unchanged {
		texts = append(texts, ap.review(preview)...)
	}
	return texts, nil
}

// confirmChange returns an error unless the operator agrees to a change, or need not be asked.
func (ap *applier) confirmChange(ctx context.Context, questions []string, preview control.Applied) error {
	if len(questions) > 0 {
		return ap.env.Confirm(ctx, &ap.confirm, "yes", strings.Join(questions, "\n"))
	}
	if !ap.alwaysAsk || !ap.env.Interactive || ap.confirm.Confirmed() || preview.Unchanged {
		return nil
	}
	agreed, err := ap.askYesNo(ctx, "Apply these changes?")
	if err == nil && !agreed {
		return cli.Errorf(api.CodeError, "canceled: nothing was changed")
	}
	return err
}

// askYesNo asks a question at the terminal. The default is no.
func (ap *applier) askYesNo(ctx context.Context, question string) (bool, error) {
	answer, err := ap.env.Ask(ctx, question+" [y/N] ")
	return strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes"), err
}

// finish prints the final result, and returns the command's exit code.
func (ap *applier) finish(ctx context.Context, result control.Applied) error {
	if err := printApplyResult(ap.env, result); err != nil || !result.Changed {
		return err
	}
	if result.DryRun {
		options := []string{"--from", result.Base, "--to", result.Digest}
		if ap.asks {
			options = append(options, "--yes") // the digests limit the confirmation to what was shown
		}
		ap.progress("to apply exactly this: %s", ap.commandLine(options...))
	} else {
		ap.offerDRBDSetup(ctx, result)
	}
	if ap.exitCode {
		return cli.ExitCode(codeChanged)
	}
	return nil
}

// commandLine returns this command with other options, quoted for a shell.
func (ap *applier) commandLine(options ...string) string {
	words := append([]string{"haven", ap.verb}, options...)
	for _, arg := range ap.args {
		words = append(words, phrase.Shell(arg))
	}
	return strings.Join(words, " ")
}

// progress prints a line, unless the output is JSON.
func (ap *applier) progress(format string, args ...any) {
	ap.env.PrintText(format+"\n", args...)
}

// risks lists what clients would lose, the nodes that would be fenced, and the running groups that would stay down, or
// could not run on the node that checked the file.
func risks(file string, a control.Applied) (texts []string) {
	for _, what := range a.Withdrawn {
		texts = append(texts, "This withdraws "+what+".")
	}
	var stranded []string
	for _, x := range a.Changes {
		if x.What == api.TransitionStop {
			if !removesGroup(a, x.Group) {
				stranded = append(stranded, x.Group)
			}
			continue
		}
		i := slices.IndexFunc(a.MissingDependencies, func(l problem.Problem) bool { return l.Group == x.Group })
		if i >= 0 && x.From != "" {
			texts = append(texts, fmt.Sprintf("Group %s is running, but as defined in %s it could not run on %s: %s",
				x.Group, file, a.MissingDependencies[i].Node, a.MissingDependencies[i].Headline))
		}
	}
	if len(stranded) > 0 {
		texts = append(texts, api.StrandedText(stranded))
	}
	if warning := cli.FencingWarning(a.Changes); warning != "" {
		texts = append(texts, strings.TrimSpace(warning))
	}
	return texts
}

// stoppedPermanently returns the running groups that a change removes. For a group that is merged or renamed, it
// returns the resources that no other group takes.
func stoppedPermanently(a control.Applied) (names []string) {
	for _, x := range a.Changes {
		if x.What != api.TransitionStop || !removesGroup(a, x.Group) {
			continue
		}
		if !hasSuccessor(a, x) {
			names = append(names, x.Group)
			continue
		}
		for _, resource := range leftOut(a, x) {
			names = append(names, bystander.ID(x.Group, resource))
		}
	}
	return names
}

// hasSuccessor reports whether the group of a transition is removed, and other groups take over its running resources,
// or start all resources that the transition stops.
func hasSuccessor(a control.Applied, x api.Transition) bool {
	isMerged := len(x.Stops) > 0 && len(leftOut(a, x)) == 0
	return removesGroup(a, x.Group) && (isMerged || len(x.Keeps) > 0)
}

// leftOut returns the resources that a transition stops, and no group starts.
func leftOut(a control.Applied, x api.Transition) []string {
	return slices.DeleteFunc(slices.Clone(x.Stops), func(resource string) bool {
		return slices.ContainsFunc(a.Changes, func(heir api.Transition) bool { return slices.Contains(heir.Starts, resource) })
	})
}

// lineRisks lists the stops that need confirmation because a group's new line has a warning. Otherwise a typo
// such as /dev/drbd1 for /dev/drbd0 would stop a healthy service before the warning can be read.
func lineRisks(a control.Applied) (texts []string) {
	isAboutLine := func(p problem.Problem) bool {
		return slices.Contains(a.Lines, "+ "+redact.MaskLine(redact.HidePasswords(p.Excerpt)))
	}
	if !slices.ContainsFunc(a.Warnings, isAboutLine) {
		return nil
	}
	for _, x := range a.Changes {
		if len(x.Stops) > 0 {
			texts = append(texts, fmt.Sprintf("The new line has a warning, and this change stops %s of group %s.",
				phrase.And(x.Stops), x.Group))
		}
	}
	return texts
}

// printPreview prints the result of the dry run.
func (ap *applier) printPreview(file string, a control.Applied) {
	for _, p := range a.Errors {
		fmt.Fprintf(ap.env.Err, "%s\n", p)
	}
	printWarnings(ap.env, a.Warnings)
	if a.Code != api.CodeOK || a.Unchanged {
		return
	}
	isShownByEffects := ap.change.OnlyEffects && len(a.Changes) > 0 && !ap.dryRun
	if !isShownByEffects {
		ap.printEdit(file, a)
	}
	printEffects(ap.env, a, !ap.dryRun && !ap.confirm.Confirmed())
}

// printEdit describes the change to the file once: as changed lines if the command has made the edit, and otherwise as
// changed settings.
func (ap *applier) printEdit(file string, a control.Applied) {
	env := ap.env
	verb := "changes"
	if ap.dryRun {
		verb = "would change"
	}
	env.Printf("%s %s:\n", file, verb)
	switch {
	case len(a.Lines) > 0:
		for _, line := range a.Lines {
			env.Printf("  %s\n", line)
		}
	case len(a.Diff) > 0:
		printDiff(env, a.Diff)
	default:
		env.Printf("  only comments, layout or defaults\n")
	}
}

// printEffects prints what a change does to the groups and their clients. If mayAsk is set, it leaves what clients
// would lose to the question that follows.
func printEffects(env *cli.Env, a control.Applied, mayAsk bool) {
	if len(a.Changes) == 0 && len(a.Withdrawn) == 0 {
		env.Printf("Nothing is stopped or started.\n")
		return
	}
	if mayAsk {
		a.Withdrawn = nil
	}
	if len(a.Changes) == 0 && len(a.Withdrawn) == 0 {
		return
	}
	env.Printf("Effects:\n")
	for _, what := range a.Withdrawn {
		env.Printf("  withdraws %s\n", what)
	}
	for _, x := range a.Changes {
		if x.Within > 0 {
			x.Text += fmt.Sprintf("; the stop and the start take at most %s, according to their timeouts",
				config.FormatDuration(x.Within))
		}
		env.Printf("  %s\n", x.Text)
		for _, step := range x.Steps() {
			env.Printf("    %s\n", step)
		}
		if x.What == api.TransitionChange && len(x.Starts) > 0 {
			env.Printf("    if a start fails, the whole group is restarted or moved\n")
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
	case a.Unchanged && a.Digest != "": // a reload has no digest, and its text tells of the key file too
		env.Printf("nothing has changed: %s is already active\n", a.Name())
	case a.DryRun:
		env.Printf("dry run: nothing was changed\n")
	default:
		env.Printf("%s\n", a.Text)
	}
	if a.Changed && !a.DryRun && !env.JSON {
		for _, l := range a.MissingDependencies {
			fmt.Fprintf(env.Err, "warning: %s: %s\n", l.Group, l.Headline)
		}
	}
	if a.Code != api.CodeOK {
		return cli.ExitCode(a.Code)
	}
	return nil
}

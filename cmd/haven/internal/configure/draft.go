package configure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/control"
	"haven/internal/instance"
	"haven/internal/phrase"
)

func editCommand(env *cli.Env) *cobra.Command {
	var flags applyFlags
	var resume string
	cmd := flags.addTo(&cobra.Command{
		Use:     "edit",
		Short:   "Edit the configuration, and apply it to every node",
		Long:    editHelp,
		Example: "  haven configure edit\n  EDITOR=nano haven configure edit",
		RunE: func(cmd *cobra.Command, _ []string) error {
			ap := applier{applyFlags: flags, env: env, client: env.Dial(), verb: "configure edit", alwaysAsk: true}
			return ap.editInteractively(cmd.Context(), resume)
		},
	})
	cmd.Flags().StringVar(&resume, "resume", "", "continue with the edit that is saved in this `file`")
	return cmd
}

// A draft is the file that the editor works on. The file is all that has to survive a crash, so its name has the digest
// of the configuration from which the draft was copied.
type draft struct {
	path   string
	base   string // the digest in the file's name
	copied string // the text that this command has written to the file; empty for a resumed draft
}

var draftName = regexp.MustCompile(`^haven-([0-9a-f]+)-\d+\.toml$`)

// draftDir returns the directory for drafts, which survives a reboot. Without a home directory it returns the temporary
// directory.
func draftDir() string {
	own, err := instance.ForUser()
	dir := own.Dir + "-edits"
	if err != nil || os.MkdirAll(dir, 0o700) != nil || unix.Access(dir, unix.W_OK) != nil {
		return os.TempDir()
	}
	return dir
}

// newDraft copies the active configuration into a file that only this user can read.
func newDraft(dir string, current *control.Configuration) (draft, error) {
	d := draft{base: current.Digest, copied: cmp.Or(current.FileText, current.Text)}
	f, err := os.CreateTemp(dir, "haven-"+d.base+"-*.toml")
	if err != nil {
		return d, fmt.Errorf("create a copy of the configuration: %w", err)
	}
	d.path = f.Name()
	_, err = f.WriteString(d.copied)
	if err := errors.Join(err, f.Close()); err != nil {
		_ = os.Remove(d.path) // the draft has no edits yet
		return d, fmt.Errorf("create a copy of the configuration: %w", err)
	}
	return d, nil
}

// openDraft returns the draft at path, or a new one if path is empty.
func (ap *applier) openDraft(path string, current *control.Configuration) (draft, error) {
	if path == "" {
		dir := draftDir()
		ap.mentionDrafts(dir)
		return newDraft(dir, current)
	}
	if _, err := config.ReadLimited(path); err != nil {
		return draft{}, cli.FileError(fmt.Errorf("resume the edit: %w", err))
	}
	name := draftName.FindStringSubmatch(filepath.Base(path))
	if name == nil { // a draft is deleted once it is applied
		return draft{}, cli.Usagef("%s was not saved by haven configure edit; to apply it: haven configure apply %[1]s", phrase.Shell(path))
	}
	return draft{path: path, base: name[1]}, nil
}

// mentionDrafts mentions this user's unfinished edits. A command that was killed had no chance to mention its draft.
func (ap *applier) mentionDrafts(dir string) {
	entries, _ := os.ReadDir(dir) // newDraft reports a bad directory
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		var st syscall.Stat_t
		if draftName.MatchString(e.Name()) && syscall.Lstat(path, &st) == nil && int(st.Uid) == os.Geteuid() {
			fmt.Fprintf(ap.env.Err, "note: there is an unfinished edit; delete it, or continue with: haven configure edit --resume %s\n", phrase.Shell(path))
		}
	}
}

// editInteractively runs haven configure edit. It deletes the draft only if no edit can be lost.
func (ap *applier) editInteractively(ctx context.Context, resume string) error {
	current, err := ap.editable(ctx)
	if err != nil {
		return err
	}
	d, err := ap.openDraft(resume, &current)
	if err != nil {
		return err
	}
	ap.args = []string{"--resume", d.path}

	defer ap.stopWatching()
	result, err := ap.editUntilAccepted(ctx, d)
	accepted := err == nil && result.Code == api.CodeOK && (!result.DryRun || result.Unchanged)
	isSaved := !accepted && !d.isUnedited()
	if !isSaved {
		_ = os.Remove(d.path) // at worst the next edit mentions the draft
	}
	if err == nil {
		err = ap.finish(ctx, ap.awaitEffects(ctx, result, affectedGroups(result)))
	}
	if !isSaved {
		return err
	}

	reminder := "Your edit is saved. To continue: " + ap.commandLine()
	if _, isPrinted := errors.AsType[cli.ExitCode](err); err != nil && !isPrinted {
		return cli.Errorf(cli.AsError(err).Code, "%s\n%s", cli.AsError(err).Text, reminder)
	}
	fmt.Fprintln(ap.env.Err, reminder)
	return err
}

func (d draft) isUnedited() bool {
	text, err := config.ReadLimited(d.path)
	return err == nil && string(text) == d.copied
}

// editUntilAccepted runs the editor and applies the draft. At a terminal it offers another round if the cluster refuses.
func (ap *applier) editUntilAccepted(ctx context.Context, d draft) (control.Applied, error) {
	for {
		if err := runEditor(ctx, ap.env, d.path); err != nil {
			return control.Applied{}, err
		}
		if d.isUnedited() {
			versions, _ := ap.client.ConfigVersions(ctx) // the message can use the digest instead
			return control.Applied{
				Unchanged: true,
				Digest:    d.base,
				Base:      d.base,
				Version:   api.VersionOf(versions, d.base),
			}, nil
		}
		result, err := ap.applyDraft(ctx, d)
		if err != nil || result.Code != api.CodeBadConfig || !ap.env.Interactive || ap.env.JSON {
			return result, err
		}

		fmt.Fprintf(ap.env.Err, "haven: %s\n", result.Text)
		again, err := ap.askYesNo(ctx, "Edit it again?")
		if err != nil {
			return result, err
		}
		if !again {
			return result, cli.ExitCode(result.Code)
		}
	}
}

// applyDraft applies a draft, unless that would undo a change that the operator has not been told of.
func (ap *applier) applyDraft(ctx context.Context, d draft) (control.Applied, error) {
	_, text, err := readFile(ap.env, d.path)
	if err != nil {
		return control.Applied{}, err
	}
	current, err := ap.editable(ctx)
	if err != nil {
		return control.Applied{}, err
	}
	isTextChanged := d.copied != "" && cmp.Or(current.FileText, current.Text) != d.copied
	if current.Digest == d.base && isTextChanged { // the digest ignores comments and layout
		return control.Applied{}, cli.Errorf(api.CodeAgain, "comments or layout have changed since you began this edit: see haven configure show\n"+
			"nothing was changed; add these changes to your edit, because it would undo them otherwise")
	}
	if current.Digest != d.base {
		meanwhile := "the configuration has changed since you began this edit:" + ap.changesSince(ctx, d.base)
		if d.copied != "" {
			return control.Applied{}, cli.Errorf(api.CodeAgain,
				"%s\nnothing was changed; add these changes to your edit, because it would undo them otherwise", meanwhile)
		}
		ap.review = func(control.Applied) []string {
			return []string{"Note that " + meanwhile + "\nCheck in the list of changes above that your edit does not undo them."}
		}
	}
	return ap.apply(ctx, control.ApplyRequest{File: d.path, Text: text, Base: cmp.Or(ap.from, current.Digest), BaseVersion: current.Version, Verbatim: true})
}

// changesSince describes the versions after the newest one with that digest, each change on a new line.
func (ap *applier) changesSince(ctx context.Context, digest string) (text string) {
	versions, _ := ap.client.ConfigVersions(ctx) // the versions are only details
	for _, v := range slices.Backward(versions) {
		if v.Digest == digest {
			break
		}
		for _, change := range slices.Backward(changesOf(v)) {
			text = fmt.Sprintf("\n  %s, by %s on %s: %s%s", versionName(v), cmp.Or(v.By, "-"), cmp.Or(v.Node, "-"), change, text)
		}
	}
	return text
}

// editorExitTimeout is how long an editor may take to save its state after the command was interrupted.
const editorExitTimeout = 3 * time.Second

// runEditor lets the operator edit a file. As in git, the editor is a shell command and may have arguments.
func runEditor(ctx context.Context, env *cli.Env, path string) error {
	name := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"))
	if name == "" && !env.Interactive {
		return cli.Usagef("standard input is not a terminal, and $EDITOR is not set; in a script, use haven configure set, or haven configure apply FILE")
	}
	name = cmp.Or(name, defaultEditor())

	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", name+` "$@"`, "sh", path)
	if terminal, ok := env.In.(*os.File); ok {
		cmd.Stdin = terminal
	}
	cmd.Stdout = env.Out
	if env.JSON {
		cmd.Stdout = env.Err
	}
	cmd.Stderr = env.Err
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = editorExitTimeout
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return cli.Errorf(api.CodeError, "interrupted: nothing was changed")
	case err != nil:
		return cli.Errorf(api.CodeError, "the editor %q failed (%v): nothing was changed", name, err)
	}
	return nil
}

// defaultEditor returns the system's editor: Debian's alternative, or else one that is installed.
func defaultEditor() string {
	for _, name := range []string{"editor", "nano"} {
		if _, err := exec.LookPath(name); err == nil {
			return name
		}
	}
	return "vi"
}

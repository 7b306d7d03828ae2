package configure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/editor"
	"haven/config/haventoml"
	"haven/control"
	"haven/control/bystander"
	"haven/internal/process"
)

// An editFunc returns a changed copy of text, the haven.toml of c.
type editFunc func(text string, c *config.Cluster) (string, error)

// An Editor returns a changed copy of text, the haven.toml of c, for a command's arguments. An error is a mistake in
// the arguments. The Editor is called again if another change comes first.
type Editor func(text string, c *config.Cluster, args []string) (string, error)

// Edits makes cmd apply a change as haven configure apply does, with the same flags, and print the lines that it changes.
// It returns cmd.
func Edits(env *cli.Env, cmd *cobra.Command, edit Editor) *cobra.Command {
	return Changes(env, cmd, func(text string, c *config.Cluster, args []string) (Change, error) {
		edited, err := edit(text, c, args)
		return Change{Text: edited}, err
	})
}

// A Change is a new haven.toml, and what the command knows about the change.
type Change struct {
	Text    string
	Stopped bool // the groups that the change adds do not start
	// Named is what may stop or move without confirmation, besides the resources that Text redefines.
	Named bystander.Named
	// Check returns an error if the command must not have the predicted effects, even with --yes. It may be nil.
	Check func(before api.Status, predicted []api.Transition) error
	// Clone is the check that keeps a unit running on every node from now on, in place of a resource; empty: none.
	Clone string
	// OnlyEffects leaves out the changed lines if there are effects, because the effects say the same.
	OnlyEffects bool
	// Final, if set, replaces Text as soon as the groups have reached the state that Text asks for. Text then only
	// takes resources to the nodes that they need, and Final stops nothing.
	Final string
}

// A changeFunc is an Editor that returns a whole Change.
type changeFunc = func(text string, c *config.Cluster, args []string) (Change, error)

// Changes is Edits for a command that has more to say about its change than the text.
func Changes(env *cli.Env, cmd *cobra.Command, edit changeFunc) *cobra.Command {
	var flags applyFlags
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	own.AddFlagSet(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ap := applier{applyFlags: flags, env: env, client: env.Dial(), verb: cli.Name(cmd), args: slices.Clone(args)}
		own.VisitAll(func(f *pflag.Flag) {
			if f.Changed {
				ap.args = append(ap.args, "--"+f.Name+"="+f.Value.String())
			}
		})
		return ap.editAndFinish(cmd.Context(), func(text string, c *config.Cluster) (string, error) {
			change, err := edit(text, c, args)
			if _, hasCode := errors.AsType[*control.Error](err); err != nil && !hasCode {
				err = cli.Errorf(api.CodeBadConfig, "%v; nothing was changed", err)
			}
			ap.change = change
			return change.Text, err
		})
	}
	return flags.addTo(cmd)
}

// editAndFinish applies a change, waits for its effect on these groups and on any others, and prints the result.
func (ap *applier) editAndFinish(ctx context.Context, change editFunc, groups ...string) error {
	defer ap.stopWatching()
	result, err := ap.edit(ctx, change)
	if err != nil {
		return err
	}
	if len(result.Errors) > 0 {
		result.Text = "the configuration would have errors: nothing was changed" // the file has none
	}
	if result.Changed {
		result.Lines = ap.lines
	}
	for _, name := range append(affectedGroups(result), ap.redefined...) {
		if !slices.Contains(groups, name) {
			groups = append(groups, name)
		}
	}
	if ap.change.Final != "" && result.Code == api.CodeOK && !ap.dryRun {
		return ap.applyFinal(ctx, result, groups)
	}
	if ap.change.Clone != "" {
		groups = slices.DeleteFunc(groups, func(name string) bool { return removesGroup(result, name) })
		return ap.finish(ctx, ap.awaitClone(ctx, ap.awaitEffects(ctx, result, groups)))
	}
	return ap.finish(ctx, ap.awaitEffects(ctx, result, groups))
}

// applyFinal waits until the groups have followed the first step of a change, whose result is first, and then applies
// Change.Final. It does that after a failed start too, because the first step is not meant to last.
func (ap *applier) applyFinal(ctx context.Context, first control.Applied, groups []string) error {
	second := applier{applyFlags: ap.applyFlags, env: ap.env, client: ap.client, verb: ap.verb, args: ap.args}
	second.from, second.to = "", "" // these digests apply only to the first step
	second.change.Check = ap.change.Check
	ap.wait.Wait = true
	first = ap.awaitEffects(ctx, first, groups)
	if first.Code == api.CodeOK {
		ap.progress("%s", first.Text)
	}

	err := second.editAndFinish(ctx, func(text string, _ *config.Cluster) (string, error) {
		if text != ap.change.Text {
			return "", cli.Errorf(api.CodeAgain, "another change was applied meanwhile")
		}
		return ap.change.Final, nil
	})
	if err != nil {
		fmt.Fprintln(ap.env.Err, "warning: only the first of two steps was applied; see haven configure history")
		return err
	}
	if first.Code != api.CodeOK {
		return ap.finish(ctx, first)
	}
	return nil
}

// redefinedGroups returns the groups of c that have another line in text. A new NFS export starts and stops nothing, so
// affectedGroups misses the group, but a script may mount the export next.
func redefinedGroups(c *config.Cluster, text string) (names []string) {
	next, err := haventoml.Parse("", []byte(text))
	if err != nil {
		return nil // the daemon reports the error
	}
	active := c.Indexed()
	for _, g := range next.Cluster.Groups {
		if old, ok := active.Group(g.Name); ok && old.Text != g.Text {
			names = append(names, g.Name)
		}
	}
	return names
}

// catchUpTimeout bounds the wait for this node to learn of a configuration that the coordinator has activated.
const catchUpTimeout = 2 * time.Second

// edit applies a change to the active configuration. If another change comes first, the cluster refuses the edit, which
// is then repeated on top of the other change. So neither change is lost.
func (ap *applier) edit(ctx context.Context, change editFunc) (control.Applied, error) {
	deadline := time.Now().Add(ap.stepTimeout())
	for {
		preview, err := ap.preview(ctx, change)
		if err != nil {
			return control.Applied{}, err
		}
		result, err := ap.applyPreviewed(ctx, preview)
		mayRetry := err == nil && result.Code == api.CodeAgain && ap.from == "" && time.Now().Before(deadline)
		if !mayRetry || !ap.isSuperseded(ctx, preview.request) {
			return result, err
		}
		ap.progress("another change was applied meanwhile; repeating this edit on the new configuration")
	}
}

// isSuperseded reports whether a configuration other than the request's base is active on this node within catchUpTimeout.
func (ap *applier) isSuperseded(ctx context.Context, request control.ApplyRequest) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	hasChanged := func(r control.Report) bool {
		return r.Digest != request.Base || r.LastChange.Number > request.BaseVersion
	}
	return ap.client.Await(ctx, hasChanged) == nil
}

// preview returns the dry run of a change. It uses up applier.previewed, if that is set.
func (ap *applier) preview(ctx context.Context, change editFunc) (dryRun, error) {
	if made := ap.previewed; made != nil {
		ap.previewed = nil
		return *made, nil
	}
	request, err := ap.prepare(ctx, change)
	if err != nil {
		return dryRun{}, err
	}
	return ap.try(ctx, request)
}

// prepare returns the request that applies a change to the active configuration, and to no other.
func (ap *applier) prepare(ctx context.Context, change editFunc) (control.ApplyRequest, error) {
	current, err := ap.editable(ctx)
	if err != nil {
		return control.ApplyRequest{}, err
	}
	// A new comment is no change to the cluster, so only this node's file has the comment.
	before := cmp.Or(current.FileText, current.Text)
	text, err := change(before, &current.Active)
	if err != nil {
		return control.ApplyRequest{}, err
	}
	ap.lines = editor.ChangedLines(before, text, &current.Active)
	ap.redefined = redefinedGroups(&current.Active, text)
	return control.ApplyRequest{
		File: current.Source, Text: text, Base: cmp.Or(ap.from, current.Digest), BaseVersion: current.Version,
		Verbatim: text != before, // a key that has no effect yet must be stored too
		Stopped:  ap.change.Stopped,
	}, nil
}

// editable returns the active configuration, or an error if it cannot be edited on this node now.
func (ap *applier) editable(ctx context.Context) (control.Configuration, error) {
	report, err := ap.client.Status(ctx)
	if err != nil {
		return control.Configuration{}, err
	}
	current, err := ap.configuration(ctx)
	if err != nil {
		return current, err
	}
	return current, checkEditable(&report.Status, &current)
}

// configuration returns the active configuration. Its text is missing for a moment while a new one is activated.
func (ap *applier) configuration(ctx context.Context) (current control.Configuration, err error) {
	_, err = process.Await(ctx, catchUpTimeout, func() (bool, error) {
		current, err = ap.client.Configuration(ctx)
		return current.Heartbeat || current.Text != "" || current.FileText != "", err
	})
	return current, err
}

// checkEditable returns an error if this node has no text to edit, or an edit would bypass someone's work.
func checkEditable(s *api.Status, c *control.Configuration) error {
	switch {
	case s.OnWitness():
		return cli.Errorf(api.CodeNoPermission, "a witness cannot change the configuration: run this on another node")
	case c.Heartbeat:
		return cli.Errorf(api.CodeError, "this cluster runs from Heartbeat's files in %s: "+
			"edit them on every node, then run haven configure apply", c.Source)
	case s.Pending != "":
		return cli.Errorf(api.CodeAgain,
			"configuration %s is pending, and this would cancel it: nothing was changed\n"+
				"  fix: see what it waits for with haven status, or cancel it: haven configure rollback", s.Pending)
	case c.FileState == api.FileEdited, c.FileState == api.FileBroken:
		return cli.Errorf(api.CodeUnsafe, "%s has edits that are not applied: nothing was changed\n"+
			"  fix: review them with haven configure diff; then apply them with haven configure apply, "+
			"or discard them with haven configure rollback current", c.Source)
	case c.Text == "" && c.FileText == "":
		return cli.Errorf(api.CodeAgain,
			"this node does not have a copy of the active haven.toml to edit: nothing was changed; see haven status")
	}
	return nil
}

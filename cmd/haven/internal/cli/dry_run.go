package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/control"
	"haven/control/bystander"
)

// DryRunText ends the output of a dry run.
const DryRunText = "dry run: nothing was changed"

// Predict asks the coordinator what the requests would do together. If the coordinator would refuse a request, Predict
// returns the refusal as an error.
func Predict(ctx context.Context, client *control.Client, requests ...api.Request) ([]api.Transition, error) {
	r, err := client.Request(ctx, api.DryRunOf(requests...))
	if err != nil {
		return nil, err
	}
	if r.Code != api.CodeOK {
		return nil, Errorf(r.Code, "%s", r.Text)
	}
	return r.Changes, nil
}

// printDryRun prints what the requests would do.
func (env *Env) printDryRun(ctx context.Context, client *control.Client, before api.Status, requests []api.Request) error {
	changes, err := Predict(ctx, client, requests...)
	if err != nil {
		return err
	}
	for _, x := range changes {
		env.warnOfRisks(before, x.Group, x.To)
	}
	env.WarnOfEmptiedTables(before, changes)
	env.PrintPrediction(changes)
	return nil
}

// WarnOfEmptiedTables shows in a dry run which tables the predicted changes can empty.
func (env *Env) WarnOfEmptiedTables(before api.Status, changes []api.Transition) {
	if text := emptiedWarning(before, changes); text != "" {
		env.PrintStep(strings.TrimSpace(text))
	}
}

func emptiedWarning(before api.Status, changes []api.Transition) string {
	return bystander.EmptiedWarning(bystander.FindEmptied(before, changes))
}

// warnOfRisks shows what a node has found that may keep a group from working there, such as a failed rehearsal.
func (env *Env) warnOfRisks(s api.Status, group, node string) {
	n, _ := s.FindNode(node)
	for _, p := range n.Problems {
		if p.Group == group && p.Code.Kind().EndangersFailover {
			env.PrintStep("warning: " + group + " may not work on " + node + ": " + p.Headline)
		}
	}
}

// PrintPrediction prints the result of a dry run.
func (env *Env) PrintPrediction(changes []api.Transition) {
	result := api.RequestResult{Text: DryRunText, Changes: changes}
	switch {
	case env.JSON:
		env.PrintJSON(result)
	case len(changes) == 0:
		env.Printf("no group would start, stop or move\n%s\n", result.Text)
	default:
		env.Printf("%s%s\n", describeChanges(changes), result.Text)
	}
}

// describeChanges returns a line for each predicted change.
func describeChanges(changes []api.Transition) string {
	var b strings.Builder
	for _, x := range changes {
		b.WriteString(x.Text + "\n")
	}
	return b.String()
}

// outageWarning names the groups that would stop, and lists all changes below that. It returns "" if no group would stop.
func outageWarning(changes []api.Transition) string {
	var groups []string
	for _, x := range changes {
		if x.CausesOutage() {
			groups = append(groups, x.Group)
		}
	}
	if len(groups) == 0 {
		return ""
	}
	slices.Sort(groups)
	text := api.StrandedText(groups)
	for _, x := range changes {
		text += "\n  " + x.Text
	}
	return text
}

// EvacuationWarning returns what must be confirmed before a node gives up its groups, ending with a newline: that a group
// would stay down, that resources on other nodes would stop, that tables would be emptied, or that a node would be fenced.
// It returns "" if the node's groups only move.
func EvacuationWarning(before api.Status, node string, changes []api.Transition) string {
	stops := bystander.Find(before, changes, bystander.Named{Nodes: []string{node}})
	warning := FencingWarning(changes) + emptiedWarning(before, changes)
	if text := cmp.Or(outageWarning(changes), bystander.Warning(stops)); text != "" {
		warning += text + "\n"
	}
	return warning
}

// ConfirmEffects asks for confirmation if the requests would stop or move a running resource that the command does not
// name, if a group that is meant to run would stop and stay down, if tables would be emptied, if a silent node would be
// fenced, or if a standby would move a group to a node with a known risk. It fails if the cluster would refuse one of the requests.
func (env *Env) ConfirmEffects(ctx context.Context, w *WaitFlags, f ForceFlags, before api.Status, named bystander.Named,
	requests ...api.Request) error {
	evicts := slices.ContainsFunc(requests, func(req api.Request) bool { return req.Verb == api.RequestBan || req.Verb == api.RequestStandby })
	mayStop := slices.ContainsFunc(requests, func(req api.Request) bool { return mayStopGroups(req.Verb) })
	if w.DryRun || f.yes || f.Force && evicts || !mayStop {
		return nil
	}
	changes, err := Predict(ctx, env.Dial(), requests...)
	if err != nil {
		return err
	}
	text := bystander.Warning(bystander.Find(before, changes, named))
	if evicts {
		text = standbyRisks(before, changes, requests) + cmp.Or(outageWarning(changes), text)
	} else {
		text = keptDownWarning(changes, requests) + text
	}
	text = strings.TrimSpace(FencingWarning(changes) + emptiedWarning(before, changes) + text)
	if text == "" {
		return nil
	}
	return env.Confirm(ctx, &ConfirmFlags{}, "yes", text)
}

// ConfirmEmptiedTables asks for confirmation if a request would empty tables. It is for a command that names everything
// that it stops.
func (env *Env) ConfirmEmptiedTables(ctx context.Context, f *ConfirmFlags, before api.Status, req api.Request) error {
	hasDatabase := func(g api.GroupStatus) bool { return g.Database != nil }
	if f.Confirmed() || !slices.ContainsFunc(before.Groups, hasDatabase) {
		return nil
	}
	changes, err := Predict(ctx, env.Dial(), req)
	if err != nil {
		return err
	}
	if text := emptiedWarning(before, changes); text != "" {
		return env.Confirm(ctx, f, "yes", strings.TrimSpace(text))
	}
	return nil
}

// FencingWarning describes the nodes that would be fenced, in whole lines. It returns "" if there are none.
func FencingWarning(changes []api.Transition) (text string) {
	for _, x := range changes {
		if x.What == api.TransitionFence {
			text += x.Text + ".\nTo prevent that, start havend on " + x.From + " first, and wait until haven status shows that it responds.\n"
		}
	}
	return text
}

// keptDownWarning describes the groups that would only stop instead of moving or restarting, in whole lines. It returns
// "" if there are none.
func keptDownWarning(changes []api.Transition, requests []api.Request) (text string) {
	for _, x := range changes {
		isToStartAgain := func(req api.Request) bool {
			return req.Group == x.Group && (req.Verb == api.RequestMove || req.Verb == api.RequestRestart)
		}
		if x.What == api.TransitionStop && x.CausesOutage() && (x.KeptDown || slices.ContainsFunc(requests, isToStartAgain)) {
			text += "This would leave " + x.Group + " DOWN:\n  " + x.Text + "\n"
		}
		if x.What == api.TransitionChange && x.KeptDown {
			text += "This would leave " + x.Group + " partly DOWN:\n  " + x.Text + "\n"
		}
	}
	return text
}

// mayStopGroups is false for the requests that keep Haven from starting and stopping anything.
func mayStopGroups(verb api.Verb) bool {
	return verb != api.RequestMaintenance && verb != api.RequestUnmanage
}

// ConfirmLoss says what a forced move would lose, before the request is sent. At a terminal it also asks. g is the
// group in the last status that the command has read.
func (env *Env) ConfirmLoss(ctx context.Context, client *control.Client, w *WaitFlags, f ForceFlags, req api.Request, g api.GroupStatus) error {
	if w.DryRun || !req.Force || req.Verb != api.RequestMove {
		return nil
	}
	changes, err := Predict(ctx, client, req)
	if err != nil {
		return err // the request might be accepted a moment later, with a loss that nobody has seen
	}
	for _, x := range changes {
		if x.Loses == "" {
			continue
		}
		text := "Moving " + x.Group + " to " + x.To + " loses " + x.Loses + "."
		if env.Interactive && !f.yes {
			return env.confirmWhileUnchanged(ctx, client, g, text)
		}
		env.PrintStep(text)
	}
	return nil
}

// confirmWhileUnchanged asks about a loss of data, and fails if the group has been started or stopped before the
// answer. The group may then have data that the question did not cover.
func (env *Env) confirmWhileUnchanged(ctx context.Context, client *control.Client, g api.GroupStatus, text string) error {
	if err := env.Confirm(ctx, &ConfirmFlags{}, "yes", text); err != nil {
		return err
	}
	after, err := client.Status(ctx)
	if err != nil {
		return err
	}
	if now, _ := after.FindGroup(g.Name); now.Grant != g.Grant {
		return Errorf(api.CodeAgain, "%s was started or stopped after the question was asked, so it was not moved: "+
			"see haven status, then run the command again", g.Name)
	}
	return nil
}

// ConfirmRequest is Confirm for a request that cannot be undone. It also names the groups that would stop, and
// does not ask before a dry run.
func (env *Env) ConfirmRequest(ctx context.Context, client *control.Client, w *WaitFlags, f *ConfirmFlags, before api.Status,
	req api.Request, text string) error {
	if w.DryRun || f.Confirmed() {
		return nil
	}
	changes, err := Predict(ctx, client, req)
	if err != nil {
		return err
	}
	return env.Confirm(ctx, f, req.Node, EvacuationWarning(before, req.Node, changes)+text)
}

package configure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/control"
	"haven/control/health"
	"haven/internal/process"
	"haven/problem"
)

// prerequisitesTimeout bounds the wait for the nodes to report missing prerequisites of a new configuration.
const prerequisitesTimeout = 5 * time.Second

// awaitPrerequisites waits until every node has checked the changed groups. It returns what is missing where. status is
// the first one that has shown the new configuration.
func awaitPrerequisites(ctx context.Context, env *cli.Env, client *control.Client, status api.Status,
	diff []config.Change) problem.List {
	missing, pendingNodes := prerequisitesOf(status, diff)
	if len(pendingNodes) == 0 {
		return missing
	}

	ctx, cancel := context.WithTimeout(ctx, prerequisitesTimeout)
	defer cancel()
	announced := false
	_ = client.Await(ctx, func(report control.Report) bool { // after an error, the results so far are returned
		missing, pendingNodes = prerequisitesOf(report.Status, diff)
		if len(pendingNodes) > 0 && !announced && !env.JSON {
			announced = true
			env.Printf("waiting for %s to check the groups' requirements\n", strings.Join(pendingNodes, ", "))
		}
		return len(pendingNodes) == 0
	})
	return missing
}

// prerequisitesOf returns what is missing for the groups that diff defines, and the nodes that have yet to check one.
func prerequisitesOf(status api.Status, diff []config.Change) (missing problem.List, pendingNodes []string) {
	defined := map[string]bool{}
	for _, d := range diff {
		if d.Kind != config.ChangeRemoved {
			defined[d.Group] = true
		}
	}
	for _, g := range status.Groups {
		if !defined[g.Name] {
			continue
		}
		for _, w := range g.Why {
			if w.Code == placement.ReasonMissingDependency {
				missing = append(missing, agents.Lack(g.Name, w.Node, w.Text))
			}
		}
		pendingNodes = append(pendingNodes, g.Uninspected...)
	}
	slices.Sort(pendingNodes)
	return missing, slices.Compact(pendingNodes)
}

// awaitActive waits until the configuration is active, and prints what it is waiting for. It returns a's result and
// the status that shows the configuration, or the failure.
func awaitActive(ctx context.Context, env *cli.Env, client *control.Client, a control.Applied,
	timeout time.Duration) (api.RequestResult, api.Status) {
	r := a.RequestResult
	end := func(code api.Code, format string, args ...any) (api.RequestResult, api.Status) {
		return r.WithOutcome(code, fmt.Sprintf(format, args...)), api.Status{}
	}
	printed := ""
	waitingFor := "no status received yet"
	for report, err := range client.Watch(ctx) {
		switch {
		case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return end(api.CodeTimeout,
				"configuration %s is not active after %v: %s; it stays pending and is activated automatically; to cancel it: haven configure rollback",
				a.Digest, timeout, waitingFor)
		case err != nil:
			return end(cli.AsError(err).Code, "%s (configuration %s is stored: %s)",
				cli.AsError(err).Text, a.Digest, r.Text)
		case report.Index < a.Index:
			continue
		case report.Pending == "" && report.Digest == a.Digest,
			a.Active && report.Digest != a.Base: // a later change has been built on this change
			return r, report.Status
		case a.Active:
			continue
		case report.Pending == "":
			if text := findCancellation(ctx, client, a); text != "" {
				return end(api.CodeUnsatisfied, "%s", text)
			}
			return end(api.CodeError, "configuration %s was not activated; the active one is %s", a.Digest, report.Digest)
		case report.Pending != a.Digest:
			return end(api.CodeError, "configuration %s has been replaced by %s, which is pending",
				a.Digest, report.Pending)
		}
		waitingFor = strings.Join(health.PendingCause(report.Status), "; ")
		if printed != waitingFor {
			printed = waitingFor
			env.PrintText("pending: %s\n", waitingFor)
		}
	}
	return end(api.CodeDisconnected, "the connection to havend has ended, but configuration %s is stored; see haven status", a.Digest)
}

// findCancellation returns what the history says about the cancellation of a pending configuration, or "".
func findCancellation(ctx context.Context, client *control.Client, a control.Applied) string {
	records, _ := client.History(ctx, "", 0) // without the records, the caller reports the failure without its reason
	for _, r := range records {
		if r.Kind == api.NoticeCanceled && r.Digest == a.Digest && r.Index > a.Index {
			return r.Text
		}
	}
	return ""
}

// awaitVersion returns the version of a configuration that has become active, or 0 if that is not known. A
// configuration that was pending has got its number only now.
func awaitVersion(ctx context.Context, client *control.Client, a control.Applied) int {
	number := a.Version
	if number > 0 || a.Active {
		return number
	}
	_, _ = process.Await(ctx, catchUpTimeout, func() (bool, error) { // messages can use the digest instead
		versions, err := client.ConfigVersions(ctx)
		number = api.VersionOf(versions, a.Digest)
		return number > 0, err
	})
	return number
}

func singleCopySuffix(r api.RequestResult) string {
	if r.Alone {
		return "; stored on this node only, because the other node is offline"
	}
	return ""
}

// watchEffects begins to watch the groups before a change is applied, so that awaitEffects sees all of their steps and
// downtime. A change that adds a node may stay pending for longer than the daemon keeps a stream that nobody reads.
func (ap *applier) watchEffects(ctx context.Context, preview control.Applied) (err error) {
	addsNode := slices.ContainsFunc(preview.Changes, func(x api.Transition) bool { return x.What == api.TransitionJoin })
	if ap.waiter == nil && ap.wait.Wait && !addsNode && len(affectedGroups(preview)) > 0 {
		ap.waiter, err = ap.client.NewWaiter(ctx)
	}
	return err
}

func (ap *applier) stopWatching() {
	if ap.waiter != nil {
		ap.waiter.Close()
	}
}

// awaitEffects waits until groups have followed a configuration that is active, and adds the outcomes to the result.
func (ap *applier) awaitEffects(ctx context.Context, a control.Applied, groups []string) control.Applied {
	if a.Code != api.CodeOK || a.DryRun || !ap.wait.Wait || len(groups) == 0 {
		return a
	}
	outcomes, err := ap.awaitGroups(ctx, a, groups)
	if err != nil {
		outcomes = []api.RequestResult{{Code: cli.AsError(err).Code, Text: cli.AsError(err).Text}}
	}
	lines := []string{a.Text}
	code := api.CodeOK
	for _, outcome := range outcomes {
		if outcome.Code == api.CodeTimeout {
			outcome.Text = ap.wait.TimeoutText(outcome.Text)
		}
		lines = append(lines, outcome.Text)
		code = cmp.Or(code, outcome.Code)
		a.Groups = outcome.Groups // the last outcome lists the changed groups
	}
	if code != api.CodeOK && a.Changed {
		lines = append(lines, "  fix: see haven status; to undo the change: haven configure rollback")
	}
	a.RequestResult = a.WithOutcome(code, strings.Join(lines, "\n"))
	return a
}

// awaitClone waits until the unit of Change.Clone runs on every online node, and adds that outcome to the result.
func (ap *applier) awaitClone(ctx context.Context, a control.Applied) control.Applied {
	if a.Code != api.CodeOK || !a.Changed || a.DryRun || !ap.wait.Wait {
		return a
	}
	ctx, cancel := context.WithTimeout(ctx, ap.stepTimeout())
	defer cancel()
	code, text := api.CodeOK, ap.change.Clone+" has not been checked yet"
	err := ap.client.Await(ctx, func(report control.Report) bool {
		clone, exists := cli.FindClone(report.Status, ap.change.Clone)
		if !exists {
			return false
		}
		text = clone.String()
		isStoppingResource := slices.ContainsFunc(report.Groups, func(g api.GroupStatus) bool {
			return g.Removed && g.Owner != "" && removesGroup(a, g.Name)
		})
		return report.Maintenance || clone.IsComplete(report.Status) && !isStoppingResource
	})
	if err != nil {
		code, text = api.CodeTimeout, ap.wait.TimeoutText(text)
	}
	a.RequestResult = a.WithOutcome(code, a.Text+"\n"+text)
	return a
}

// awaitGroups returns the outcome of an accepted configuration for each group, and shows any slow steps.
func (ap *applier) awaitGroups(ctx context.Context, a control.Applied, groups []string) (outcomes []api.RequestResult, err error) {
	if ap.waiter == nil {
		ap.waiter, err = ap.client.NewWaiter(ctx)
		if err != nil {
			return nil, err
		}
	}
	if ap.wait.Timeout > 0 { // otherwise the waiter continues as long as there is progress
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, ap.submitted.Add(ap.wait.Timeout))
		defer cancel()
	}
	replaced := a.Base
	if a.Digest == a.Base {
		replaced = "" // the digest does not show when the status has followed
	}
	var requests []api.Request
	for _, name := range groups {
		requests = append(requests, api.Request{Verb: api.RequestConfig, Group: name, Base: replaced})
	}
	return ap.waiter.Wait(ctx, requests, slices.Repeat([]api.RequestResult{a.RequestResult}, len(requests)), func(step string) { ap.progress("%s", step) })
}

// affectedGroups returns the groups that a configuration is predicted to start, change or stop. The groups that
// cannot start count too, except for one whose missing prerequisites the operator has accepted, unless that group may
// replace a stopped one.
func affectedGroups(a control.Applied) (names []string) {
	stopsGroup := slices.ContainsFunc(a.Changes, func(x api.Transition) bool { return x.What == api.TransitionStop })
	for _, x := range a.Changes {
		switch x.What {
		case api.TransitionStart, api.TransitionRestart, api.TransitionMove, api.TransitionChange:
			names = append(names, x.Group)
		case api.TransitionStop:
			if !hasSuccessor(a, x) { // otherwise the successor's outcome counts
				names = append(names, x.Group)
			}
		case api.TransitionNowhere, api.TransitionWait:
			isAccepted := slices.ContainsFunc(a.MissingDependencies, func(p problem.Problem) bool { return p.Group == x.Group })
			if x.From == "" && (stopsGroup || !isAccepted) {
				names = append(names, x.Group)
			}
		}
	}
	return names
}

func removesGroup(a control.Applied, group string) bool {
	return slices.ContainsFunc(a.Diff, func(d config.Change) bool { return d.Group == group && d.Kind == config.ChangeRemoved })
}

package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/control"
	"haven/control/goal"
	"haven/control/health"
	"haven/internal/phrase"
)

// endDaemon stops or restarts this node's daemon, and shows what happens to the groups meanwhile.
func (in *invocation) endDaemon(ctx context.Context, action, text string) error {
	report, err := in.client.Status(ctx)
	switch {
	case err != nil && in.wait.DryRun:
		return err
	case err != nil: // a daemon that does not answer must still be stoppable
		return in.endUnresponsiveDaemon(ctx, action, text, err)
	case in.wait.DryRun:
		return in.printDryRun(ctx, report.Status)
	}
	if err := in.confirmShutdown(ctx, report.Status); err != nil {
		return err
	}

	finish := in.follow(ctx, report)
	err = in.controlDaemon(ctx, action)
	result := api.RequestResult{Text: text}
	if err == nil && action == "restart" {
		result, err = in.awaitGroups(ctx, report.Status, result)
	}
	result.Groups = finish()
	if err != nil {
		return err
	}
	for _, g := range result.Groups {
		if g.Node == "" {
			g.Text = "last seen: " + g.Text + "; check haven status on another node"
		}
		in.env.PrintText("%s\n", g.Text)
	}
	in.env.PrintRequestResult(api.Request{}, result)
	if result.Code != api.CodeOK {
		return cli.ExitCode(result.Code)
	}
	return nil
}

func (in *invocation) endUnresponsiveDaemon(ctx context.Context, action, text string, cause error) error {
	if cli.AsError(cause).Code != api.CodeDisconnected {
		if err := in.env.Confirm(ctx, &in.confirm, "yes", unknownEffect(cause)); err != nil {
			return err
		}
	}
	if err := in.controlDaemon(ctx, action); err != nil {
		return err
	}
	in.env.PrintRequestResult(api.Request{}, api.RequestResult{Text: text})
	return nil
}

func unknownEffect(cause error) string {
	return fmt.Sprintf("The effect on the groups cannot be predicted: %v", cause)
}

func (in *invocation) printDryRun(ctx context.Context, s api.Status) error {
	changes, warnings, err := in.predictShutdown(ctx, s)
	if err != nil {
		return err
	}
	for _, warning := range warnings {
		fmt.Fprintln(in.env.Err, warning)
	}
	in.env.WarnOfEmptiedTables(s, changes)
	in.env.PrintPrediction(changes)
	return nil
}

// confirmShutdown asks for confirmation if the end of this node's daemon may leave a group DOWN, or stop one on another node.
func (in *invocation) confirmShutdown(ctx context.Context, s api.Status) error {
	nothingToLose := !s.Quorum && len(cli.GroupsOn(s, s.Node)) == 0
	if in.confirm.Confirmed() || nothingToLose {
		return nil
	}
	changes, warnings, err := in.predictShutdown(ctx, s)
	if err != nil {
		warnings = append(warnings, unknownEffect(err))
	}
	text := strings.TrimSpace(cli.EvacuationWarning(s, s.Node, changes) + strings.Join(warnings, "\n"))
	if text == "" {
		return nil
	}
	return in.env.Confirm(ctx, &in.confirm, "yes", text)
}

// predictShutdown asks the coordinator what the end of this node's daemon would do. For the groups that is the same as
// a standby. warnings has what the changes do not show.
func (in *invocation) predictShutdown(ctx context.Context, s api.Status) (changes []api.Transition, warnings []string, err error) {
	if voteIsNeeded(s) {
		warnings = append(warnings, quorumWarning(s))
	}
	if s.OnWitness() {
		return nil, warnings, nil
	}

	// A shutdown is never refused, hence Force. But unlike a forced standby, a shutdown does not move a pinned group.
	changes, err = cli.Predict(ctx, in.client, api.Request{Verb: api.RequestStandby, Node: s.Node, Force: true, Shutdown: true})
	for i, x := range changes {
		g, _, _ := cli.FindGroup(s, x.Group) // an unknown group is not pinned
		if g.Pinned != "" && x.From == s.Node && x.What == api.TransitionMove && !x.Deferred {
			text := fmt.Sprintf("%s would be DOWN until %s is back: %s", g.Name, s.Node, g.Pinned)
			changes[i] = api.Transition{Group: g.Name, What: api.TransitionStop, From: s.Node, Text: text}
		}
	}
	return changes, warnings, err
}

// quorumWarning describes the quorum loss that the shutdown of this node would cause.
func quorumWarning(s api.Status) string {
	text := "Without the vote of " + s.Node + " the cluster would lose quorum, and no group could fail over."
	var atRisk []string
	for _, g := range s.Groups {
		mayStop := g.Requires != string(config.RequiresNothing) || g.Database != nil || g.RunsOnce
		if g.State == api.GroupRunning && mayStop {
			atRisk = append(atRisk, g.Name)
		}
	}
	if len(atRisk) > 0 {
		text += " " + phrase.And(atRisk) + " may stop."
	}
	return text
}

// voteIsNeeded reports whether the other voters would be left without a majority by a clean shutdown of this node.
func voteIsNeeded(s api.Status) bool {
	var voters, othersOnline int
	var votes bool
	for _, n := range s.Nodes {
		if !n.Voter {
			continue
		}
		voters++
		if n.Name == s.Node {
			votes = true
		} else if n.IsPresent() {
			othersOnline++
		}
	}
	if !s.Quorum || !votes {
		return false
	}
	isLastVoter := othersOnline == 0 // no node is left to lose the quorum
	othersHaveMajority := othersOnline > voters/2
	givesUpVote := voters == 2
	return !isLastVoter && !othersHaveMajority && !givesUpVote
}

// follow shows each stop and start of a group for as long as the daemon reports them. The function finish ends the
// display, and returns the last known state of the groups that have changed.
func (in *invocation) follow(ctx context.Context, before control.Report) (finish func() []api.GroupOutcome) {
	var activity goal.Activity
	waits := map[string]string{} // by group: the last line about its switchover
	observe := func(report control.Report) {
		for _, g := range report.Groups {
			if wait := health.SwitchoverWait(g); wait != "" && wait != waits[g.Name] && g.Database.Switchover.Overdue {
				waits[g.Name] = wait
				in.env.PrintStep("waiting to move " + g.Name + ": " + wait)
			}
		}
		steps, resets := activity.Observe(report.Status, time.UnixMilli(report.Timestamp))
		for _, step := range append(resets, steps...) {
			in.env.PrintStep(step)
		}
	}
	observe(before)

	watching, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for report, err := range in.client.Watch(watching) {
			if err != nil {
				return
			}
			observe(report)
		}
	}()
	return func() []api.GroupOutcome {
		stop()
		<-done
		// A restarted daemon knows the remaining changes, once it has rejoined.
		if report, err := in.client.Status(ctx); err == nil && report.Quorum {
			observe(report)
		}
		return activity.Outcomes()
	}
}

// controlDaemon runs an action of Host.ControlDaemon within --timeout.
func (in *invocation) controlDaemon(ctx context.Context, action string) error {
	ctx, cancel, err := in.wait.Limit(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	hostAction := action
	if action == "restart" {
		hostAction = cli.HandOver
	}
	err = in.env.Host.ControlDaemon(ctx, hostAction)
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return cli.Errorf(api.CodeTimeout, "timed out after %s: the %s of havend may still be in progress", phrase.Duration(in.wait.Timeout), action)
	case ctx.Err() != nil:
		return cli.Errorf(api.CodeError, "interrupted: the %s of havend may still be in progress", action)
	}
	return cli.Errorf(api.CodeError, "failed to %s havend: %v", action, err)
}

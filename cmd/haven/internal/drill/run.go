package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/internal/diag"
	"haven/internal/phrase"
)

// run is a drill in progress.
type run struct {
	*drill
	onStage  func(Stage)
	statuses <-chan api.Status
	latest   *api.GroupStatus // from the last of statuses; nil before the first
	began    time.Time
	stage    string  // the last one reported
	held     *holder // the connections of the present move
	result   Result
}

// progressInterval is the time between lines that say what a drill waits for.
const progressInterval = 10 * time.Second

// execute causes the failure, waits for the failover and the failback, and measures their outages. It calls onStage for
// each step that it observes, and now and then while it waits. Call execute once. If ctx ends, the cluster still takes
// the group back.
func (d *drill) execute(ctx context.Context, onStage func(Stage)) (Result, error) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	go d.prober.run(ctx)
	r := run{drill: d, onStage: onStage, began: time.Now(), statuses: d.watch(ctx), result: d.initialResult()}
	r.held = r.holdConnections(ctx, d.opts.How == byMove)
	defer func() { r.held.release() }()
	for _, step := range []func(context.Context) error{r.injectFault, r.awaitRecovery, r.awaitFailback} {
		if err := step(ctx); err != nil {
			return r.result, err
		}
	}
	// The temporary move would expire anyway; clearing it allows the next drill at once.
	return r.result, r.request(ctx, api.Request{Verb: api.RequestClear, Group: d.group.Name, Node: d.group.Owner})
}

// holdConnections opens connections before a planned move, if the probe has a port.
func (r *run) holdConnections(ctx context.Context, isPlanned bool) *holder {
	if !isPlanned || !hasPort(r.opts.Address) {
		return nil
	}
	return hold(ctx, r.opts.Address)
}

// endMove closes the connections after a move, and returns what had become of them.
func (r *run) endMove(ctx context.Context, from, to string) (*Connections, error) {
	connections := r.held.release()
	switch r.report.Node {
	case to:
		return nil, nil // a new owner's own connections cannot be forwarded, which says nothing about those of the clients
	case from:
		if r.latest.Forwarding.InProgress() { // until its end, the probes reach this node itself
			isOver := func(g api.GroupStatus) bool { return g.Owner != to || !g.Forwarding.InProgress() }
			return connections, r.await(ctx, "the old connections have ended", isOver)
		}
	}
	return connections, nil
}

// recordStage records a stage.
func (r *run) recordStage(text string) {
	stage := Stage{After: time.Since(r.began), Text: text}
	r.result.Stages = append(r.result.Stages, stage)
	r.onStage(stage)
}

// request sends a request, and treats a refusal as an error.
func (r *run) request(ctx context.Context, req api.Request) error {
	result, err := r.client.Request(ctx, req)
	if err == nil && result.Code != api.CodeOK {
		err = control.Errorf(result.Code, "%s", result.Text)
	}
	return err
}

// injectFault first stores the failback in the cluster's log, then causes the failure.
func (r *run) injectFault(ctx context.Context) error {
	name := r.group.Name
	home := r.group.Owner
	move := api.Request{Verb: api.RequestMove, Group: name, For: r.opts.Stay}
	if r.opts.How == byPower {
		move.Node = home // moves nothing now, but brings the group back later
	}
	if err := r.request(ctx, move); err != nil {
		return err
	}

	if r.opts.How == byPower {
		return r.request(ctx, api.Request{Verb: api.RequestFence, Node: home})
	}
	return nil
}

// awaitRecovery waits until the group runs again after the fault.
func (r *run) awaitRecovery(ctx context.Context) error {
	name := r.group.Name
	home := r.group.Owner
	var last api.GroupStatus
	recovered := func(g api.GroupStatus) bool {
		last = g
		released := g.Owner == "" // a released group may still be shown as running
		if released || g.State != api.GroupRunning {
			return false
		}
		if g.Owner != home {
			r.result.To = g.Owner
		}
		return r.result.To != "" || g.Grant > r.group.Grant
	}
	if err := r.await(ctx, name+" is running again", recovered); err != nil {
		return err
	}
	connections, err := r.endMove(ctx, home, last.Owner)
	if err != nil {
		return err
	}
	r.result.Failover = r.prober.outageSince(r.began)
	r.result.Failover.Connections = connections
	if r.result.To == "" {
		return control.Errorf(api.CodeUnsatisfied, "%s failed to start elsewhere, and is back on %s: %s; %s",
			name, home, describeFailures(last, home), r.result.Failover)
	}
	return nil
}

// awaitFailback waits until the group is back on its original node.
func (r *run) awaitFailback(ctx context.Context) error {
	home := r.group.Owner
	left := time.Now()
	r.held = r.holdConnections(ctx, r.latest.Owner != home)
	isHome := func(g api.GroupStatus) bool { return g.State == api.GroupRunning && g.Owner == home }
	if err := r.await(ctx, r.group.Name+" is back on "+home, isHome); err != nil {
		return err
	}
	connections, err := r.endMove(ctx, r.result.To, home)
	if err != nil {
		return err
	}
	back := r.prober.outageSince(left)
	back.Connections = connections
	r.result.Failback = &back
	return nil
}

// await records the stages until done is true and the service answers again.
func (r *run) await(ctx context.Context, what string, done func(api.GroupStatus) bool) error {
	name := r.group.Name
	home := r.group.Owner
	tick := time.NewTicker(Interval)
	defer tick.Stop()
	progress := time.NewTicker(progressInterval)
	defer progress.Stop()

	var since time.Time // when done became true
	if r.latest != nil && done(*r.latest) {
		since = time.Now() // the awaited change happened during the previous wait, and the status may not change again
	}
	for {
		select {
		case <-ctx.Done():
			return r.abortError(ctx, what)
		case s, ok := <-r.statuses:
			if !ok {
				return r.abortError(ctx, what)
			}
			g, exists := s.FindGroup(name)
			if !exists {
				return control.Errorf(api.CodeNoSuch, "group %s no longer exists", name)
			}
			r.latest = &g
			if !done(*r.latest) {
				since = time.Time{}
			} else if since.IsZero() {
				since = time.Now()
			}
			if text := stageText(s, g, home); text != r.stage && text != "" {
				r.stage = text
				r.recordStage(text)
				progress.Reset(progressInterval)
			}
		case <-progress.C:
			r.onStage(Stage{After: time.Since(r.began),
				Text: "waiting until " + what + ", and " + r.prober.target + " responds"})
		case <-tick.C: // there is a new probe
		}
		if !since.IsZero() && r.prober.outageSince(since).ended {
			return nil
		}
	}
}

// abortError returns the error for a drill that was interrupted, timed out or lost its daemon.
func (r *run) abortError(ctx context.Context, what string) error {
	code := api.CodeError
	reason := "interrupted"
	switch {
	case ctx.Err() == nil:
		code = api.CodeDisconnected
		reason = "havend exited"
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		code = api.CodeTimeout
		reason = fmt.Sprintf("timed out after %v", r.opts.Timeout)
	}
	return control.Errorf(code, "%s while waiting until %s; %s will fail back to %s automatically (see haven status)",
		reason, what, r.group.Name, r.group.Owner)
}

// describeFailures explains why a group did not run on the other nodes.
func describeFailures(g api.GroupStatus, home string) string {
	var all []string
	for _, f := range g.Failures {
		if f.Node != home {
			all = append(all, fmt.Sprintf("%s of %s failed on %s: %s", f.Action, f.Resource, f.Node, diag.Join(f.Reason, f.Output)))
		}
	}
	return cmp.Or(strings.Join(all, "; "), "haven history "+phrase.Shell(g.Name))
}

// watch sends the status after each change. The channel is closed when the stream ends.
func (d *drill) watch(ctx context.Context) <-chan api.Status {
	all := make(chan api.Status)
	go func() {
		defer close(all)
		for report, err := range d.client.Watch(ctx) {
			if err != nil {
				return
			}
			select {
			case all <- report.Status:
			case <-ctx.Done():
				return
			}
		}
	}()
	return all
}

// stageText describes the current stage of a drill, or returns "" between stages.
func stageText(s api.Status, g api.GroupStatus, home string) string {
	var parts []string
	switch g.State {
	case api.GroupStopping, api.GroupStarting, api.GroupRunning, api.GroupFailed, api.GroupBlocked:
		if g.State != api.GroupRunning || g.Owner != "" { // otherwise the group is released, and about to stop
			parts = append(parts, g.Name+" is "+string(g.State)+phrase.On(g.Owner))
		}
	}
	if wait := health.SwitchoverWait(g); wait != "" {
		parts = append(parts, wait)
	}
	if r, ok := g.Recovery(); ok { // the prober does not notice a recovery
		parts = append(parts, r.Recovering)
	}
	for _, n := range s.Nodes {
		if n.Name == home && !n.IsPresent() {
			parts = append(parts, home+" is "+string(n.State))
		}
	}
	return strings.Join(parts, ", ")
}

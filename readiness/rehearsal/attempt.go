package rehearsal

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/readiness/internal/sandbox"
)

// waits are the times for which a rehearsal watches a service, on the idleClock.
type waits struct {
	// A service must keep running for this long, since many report success before they read their configuration.
	settleChecked, settleUnchecked time.Duration
	// patience ends the wait for a service that waits for something outside the sandbox.
	patience time.Duration
}

// The owner is held to a stricter standard. So a service that exits or becomes ready at about one of these times does
// not pass on the owner and fail on the standby by chance.
var (
	standbyWaits = waits{settleChecked: 2 * time.Second, settleUnchecked: 6 * time.Second, patience: 30 * time.Second}
	controlWaits = waits{settleChecked: 5 * time.Second, settleUnchecked: 10 * time.Second, patience: 20 * time.Second}
)

const (
	// maxSettleTime limits the settling of a service that never stops working, in real time.
	maxSettleTime = 45 * time.Second
	pollInterval  = time.Second
	// startupTime is the part of the settling that still counts as the start, on the idleClock.
	startupTime = 1500 * time.Millisecond
)

// attempt is the rehearsal of one resource. Its steps return nil if they succeed.
type attempt struct {
	group    *groupRun
	index    int
	resource config.Resource
	waits    waits

	// These describe the sandbox before the start.
	began         time.Time
	idleBefore    time.Duration
	networkBefore uint64
	portsBefore   int

	startupAttempts uint64 // to reach the network, until the service first came to rest

	hasNoStatus bool // the agent cannot tell whether the resource runs
	probes      int  // how often the resource's check has run
}

func (g *groupRun) newAttempt(index int) *attempt {
	a := &attempt{
		group: g, index: index, resource: g.plan.Resources[index], waits: standbyWaits,
		began: time.Now(), idleBefore: g.idle.now(), networkBefore: g.networkAttempts(), portsBefore: len(openPorts()),
	}
	if g.plan.Control {
		a.waits = controlWaits
	}
	return a
}

func (a *attempt) waited() time.Duration { return a.group.idle.now() - a.idleBefore }

func (a *attempt) hasTriedNetwork() bool { return a.group.networkAttempts() > a.networkBefore }

// keepsTryingNetwork reports whether the service has tried the network other than during a successful start, when many
// services look up a name once.
func (a *attempt) keepsTryingNetwork() bool {
	return a.group.networkAttempts() > a.networkBefore+a.startupAttempts
}

// waitsInVain reports whether a service that is not ready has been idle for long, and there is a sign that it does not
// merely pause: it has tried the network, it listens already, or it follows a resource that has failed.
func (a *attempt) waitsInVain() bool {
	if a.group.hasFailed() {
		return a.waited() >= a.waits.patience/2
	}
	return a.waited() >= a.waits.patience && (a.hasTriedNetwork() || len(openPorts()) > a.portsBefore)
}

// run starts the resource, and watches it until it has passed its check and has settled.
func (a *attempt) run() *api.RehearsalFailure {
	failure := a.start()
	if failure == nil {
		timeout := a.resource.StartTimeout
		if !a.resource.OwnStartTimeout {
			timeout -= time.Since(a.began)
		}
		failure = a.awaitCheck(timeout)
	}
	a.group.report.Took += time.Since(a.began)
	if a.resource.Provides == config.ProvidesNothing {
		return failure
	}

	if failure == nil {
		failure = a.settle()
	}
	if failure != nil && failure.Progress != api.ProgressRunning {
		a.inspectPrograms(failure)
	} else if a.keepsTryingNetwork() {
		a.group.isNetworkBusy = true
	}
	return failure
}

func (a *attempt) start() *api.RehearsalFailure {
	id := a.begin(api.Start, a.resource.StartTimeout)
	for !a.waitsInVain() {
		select {
		case result := <-a.group.results:
			a.hasNoStatus = result.Outcome == api.Unmonitored && !slices.Contains(a.group.plan.Monitored, a.resource.Name)
			return a.expectRunning(result)
		case <-time.After(pollInterval):
		}
	}
	failure := a.fail(api.Start, api.ProgressStarting, diag.Message{Cause: "its start does not complete, and makes no progress"})
	a.group.manager.Cancel(id)
	<-a.group.results
	return failure
}

// awaitCheck waits until the resource's check passes, if it has one.
func (a *attempt) awaitCheck(timeout time.Duration) *api.RehearsalFailure {
	deadline := time.Now().Add(timeout)
	for pause := 25 * time.Millisecond; ; pause = min(2*pause, pollInterval) {
		err := a.probe()
		if err == nil {
			return nil
		}
		isOver := time.Now().After(deadline) || a.waitsInVain()
		if isOver || pause == pollInterval {
			if failure := a.monitor(); failure != nil {
				return failure
			}
		}
		if isOver {
			return a.failCheck(err)
		}
		time.Sleep(pause)
	}
}

func (a *attempt) failCheck(err error) *api.RehearsalFailure {
	if !a.hasNoStatus || len(openPorts()) > a.portsBefore {
		return a.fail(api.Start, api.ProgressRunning, diag.Of(err))
	}
	// This is how an init script looks whose daemon has exited at once.
	failure := a.fail(api.Start, api.ProgressExited, diag.Of(err))
	failure.Waited = 0
	return failure
}

// probe runs the resource's check once, if it has one.
func (a *attempt) probe() error {
	if a.resource.Check == nil {
		return nil
	}
	a.probes++
	return a.group.manager.TestCheck(context.Background(), a.operation(api.Monitor)) // the check has its own timeout
}

// settle watches a service that has started, to see whether it exits.
func (a *attempt) settle() *api.RehearsalFailure {
	until := a.waited() + a.waits.settleUnchecked
	if a.resource.Check != nil {
		until = a.waited() + a.waits.settleChecked
	}
	deadline := time.Now().Add(maxSettleTime)
	atRest := a.waited() + startupTime
	time.Sleep(pollInterval) // the status of a script may lag behind its start
	for a.waited() < until && time.Now().Before(deadline) {
		if a.waited() < atRest {
			a.startupAttempts = a.group.networkAttempts() - a.networkBefore
		}
		time.Sleep(pollInterval)
		if failure := a.monitor(); failure != nil {
			return failure
		}
	}
	return nil
}

// verify checks a resource once more, when the whole group runs.
func (a *attempt) verify() *api.RehearsalFailure {
	if failure := a.monitor(); failure != nil {
		return failure
	}
	return a.awaitCheck(a.resource.MonitorTimeout)
}

func (a *attempt) monitor() *api.RehearsalFailure {
	if a.hasNoStatus {
		return nil
	}
	a.begin(api.Monitor, a.resource.MonitorTimeout)
	return a.expectRunning(<-a.group.results)
}

func (a *attempt) stop() *api.RehearsalFailure {
	a.begin(api.Stop, a.resource.StopTimeout)
	result := <-a.group.results
	if result.Outcome == api.Stopped {
		return nil
	}
	return a.fail(api.Stop, "", messageOf(result))
}

func (a *attempt) operation(action api.Action) protocol.Operation {
	all := a.group.plan.Resources
	return protocol.Operation{
		Action: action, Group: a.group.plan.Group, Resource: a.resource, Earlier: all[:a.index], Later: all[a.index+1:], Uncontested: true,
	}
}

// begin has the agent run an action, and returns the operation's ID. The operation leaves the check out, so that its
// result is about the service's process alone.
func (a *attempt) begin(action api.Action, timeout time.Duration) uint64 {
	a.group.lastID++
	a.group.lastFailure = agents.NotInstalled // unless the agent is found
	op := a.operation(action)
	op.ID = a.group.lastID
	op.Timeout = timeout
	op.Resource.Check = nil
	a.group.manager.Run(op)
	return op.ID
}

// expectRunning returns the failure that the result of a start or a monitor shows, if any.
func (a *attempt) expectRunning(result protocol.Result) *api.RehearsalFailure {
	if result.Outcome.CountsAsRunning() {
		return nil
	}
	return a.fail(result.Action, progressOf(result.Outcome, a.group.lastFailure), messageOf(result))
}

func messageOf(result protocol.Result) diag.Message {
	return diag.Message{Cause: cmp.Or(result.Reason, "it is "+string(result.Outcome)), Output: result.Output}
}

func progressOf(outcome api.Outcome, kind agents.FailureKind) api.Progress {
	switch {
	case kind == agents.TimedOut:
		return api.ProgressStarting
	case kind == agents.NotExecuted:
		return api.ProgressNotExecuted
	case kind == agents.NotInstalled, outcome == api.Unable:
		return api.ProgressNotInstalled
	}
	return api.ProgressExited
}

// fail describes a failure that has just happened.
func (a *attempt) fail(action api.Action, progress api.Progress, m diag.Message) *api.RehearsalFailure {
	failure := &api.RehearsalFailure{
		Resource: a.resource.Name, Action: action, Cause: m.Cause, Output: m.Output, Progress: progress, Waited: a.waited().Milliseconds(),
	}
	switch {
	case !a.hasTriedNetwork():
		failure.Network = api.NetworkUntried
	case a.group.isNetworkBusy, progress == api.ProgressExited && a.probes > 0 && a.checkTriesNetwork():
		failure.Network = api.NetworkUnclear
	default:
		failure.Network = api.NetworkTried
	}
	if progress == api.ProgressExited || progress == api.ProgressNotExecuted {
		failure.Output = withJournal(failure.Output, sandbox.LastMessages(a.began))
	}
	return failure
}

// withJournal adds the last lines of the journal to an agent's output, unless the agent has quoted those lines. An
// agent does not wait for journald, which would delay a failover, and does not read the messages of a unit's
// dependencies.
func withJournal(output diag.Output, lines []string) diag.Output {
	isQuoted := func(line string) bool {
		return strings.Contains(string(output), string(process.Output{All: line}.Tail()))
	}
	if len(lines) == 0 || isQuoted(lines[len(lines)-1]) {
		return output
	}
	tail := process.Output{All: strings.Join(lines, "\n")}.Tail()
	return diag.Combine("journal: "+tail, output)
}

// checkTriesNetwork reports whether the check of a service that has exited counts as an attempt to reach the network,
// as a check over UDP does. Whether the check ran before that exit is a matter of chance.
func (a *attempt) checkTriesNetwork() bool {
	before := a.group.networkAttempts()
	_ = a.probe() // only the probe's packets matter
	return a.group.networkAttempts() > before
}

// inspectPrograms looks at the programs that a failed start may not have come to, as behind a command that waits for a
// database. If such a program cannot be executed, that becomes the failure.
func (a *attempt) inspectPrograms(failure *api.RehearsalFailure) {
	found, _ := a.group.registry.Find(a.resource.Agent) // the failure names a missing agent already
	lister, ok := found.Agent.(agents.ProgramLister)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), a.resource.MonitorTimeout)
	defer cancel()
	for _, path := range lister.Programs(ctx) {
		if isBelow(agents.ResolveLinks(path), slices.Concat(a.group.plan.MountPoints, volatileDirs)) {
			continue
		}
		a.group.report.Programs = append(a.group.report.Programs, path)
		file, reason := whyNotExecutable(path)
		if reason == "" {
			continue
		}
		if failure.Progress != api.ProgressNotInstalled {
			failure.Output = "" // the output is about another command
		}
		failure.Progress = api.ProgressNotInstalled
		failure.Program = file
		failure.Cause = reason
		return
	}
}

// whyNotExecutable is process.WhyNotRunnable without Haven's rule on who may own a program, which systemd does not have.
func whyNotExecutable(path string) (file, reason string) {
	return process.WhyNotRunnableAs(path, "nobody")
}

// confirmPrograms runs outside the sandbox. It clears each Program that the node can execute, such as one on a network
// file system, because only the sandbox lacks that program.
func confirmPrograms(failures []api.RehearsalFailure) {
	for i, failure := range failures {
		if !filepath.IsAbs(failure.Program) {
			failures[i].Program = "" // the unit may have its own PATH
		} else if _, reason := whyNotExecutable(failure.Program); reason == "" {
			failures[i].Program = ""
		}
	}
}

package local

import "haven/cluster/internal/lifecycle"

// monitorPhase is the phase of the monitoring of a resource.
type monitorPhase int

const (
	monitorUnsettled    monitorPhase = iota // No monitor is in progress, and the last operation has not confirmed the phase of the resource.
	monitorInProgress                       // A monitor is in progress.
	monitorSeekingStray                     // A monitor of a stopped service is in progress. Only the answer "running" counts.
	monitorSettled                          // The last monitor has confirmed the phase of the resource.
)

// monitorEvent is a step in the monitoring of a resource.
type monitorEvent int

const (
	monitorBegan      monitorEvent = iota // The interval has passed, or a change is suspected.
	strayMonitorBegan                     // A node that is not the owner checks whether something else has started the service.
	monitorReturned                       // The monitor has ended or was canceled.
	monitorConfirmed                      // The answer of that monitor was clear, and as expected.
	monitorOutdated                       // A probe, start or stop has ended.
)

// monitorTransitions is the cycle of the monitors of a resource. At most one monitor is in progress, and a start or stop
// cancels that monitor and waits for its end. An address without a monitor interval is monitored only until the answer
// has settled, because the kernel announces any later change.
var monitorTransitions = lifecycle.Table[monitorPhase, monitorEvent]{
	{From: []monitorPhase{monitorUnsettled, monitorSettled}, On: monitorBegan, To: monitorInProgress},
	{From: []monitorPhase{monitorUnsettled, monitorSettled}, On: strayMonitorBegan, To: monitorSeekingStray},
	{From: []monitorPhase{monitorInProgress, monitorSeekingStray}, On: monitorReturned, To: monitorUnsettled},
	{From: []monitorPhase{monitorUnsettled}, On: monitorConfirmed, To: monitorSettled},
	{From: []monitorPhase{monitorSettled}, On: monitorOutdated, To: monitorUnsettled},

	{From: []monitorPhase{monitorUnsettled}, On: monitorOutdated, Ignore: true},
}

// onMonitor moves the monitoring to the phase that follows an event, and forgets a monitor that has ended.
func (lr *localResource) onMonitor(event monitorEvent) {
	lr.monitoring = monitorTransitions.Next(lr.monitoring, event, lr.onDefect)
	if lr.monitoring == monitorUnsettled {
		lr.monitor = 0
	}
}

package health

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/problem"
)

var watchdogTimeout = problem.Declare("watchdog-timeout", problem.Kind{
	Meaning: "The timeout of a node's watchdog does not suit the cluster. Either it is shorter than twice `deadtime`, so that a " +
		"short stall can reset a healthy node, or it is 30 s or longer, and a group's failover would wait for it.",
	Advice: "Set `watchdog.timeout` as `haven status` says, and then restart havend on one node after the other. See [the " +
		"watchdog guide](../how-to/watchdog.md#choose-the-timeouts).",
})

// assessWatchdogTimeout reports a node that would be reset by a stall which causes no failover.
func (a *assessment) assessWatchdogTimeout(n api.NodeStatus) {
	deadtime := time.Duration(a.status.Deadtime) * time.Millisecond
	if n.Watchdog == 0 || !n.IsPresent() || n.Watchdog >= config.MinWatchdogTimeout(deadtime).Milliseconds() {
		return
	}
	a.report(problem.Problem{
		Code:     watchdogTimeout,
		Level:    problem.Warn,
		Headline: headline("node %s has a watchdog timeout that is too short", n.Name),
		Plural:   "have a watchdog timeout that is too short",
		Cause:    fmt.Sprintf("%s is less than twice the deadtime of %s", milliseconds(n.Watchdog), milliseconds(a.status.Deadtime)),
		Impact:   "a stall that is shorter than deadtime can reset a healthy node",
		Fix:      a.watchdogTimeoutFix(),
	})
}

// assessWatchdogDelay reports a running group whose failover would wait for a long timeout. A timeout below
// config.LongWatchdogTimeout is not reported: either Haven has offered it for such a group, or an operator has chosen it.
func (a *assessment) assessWatchdogDelay(g api.GroupStatus) {
	owner, _ := a.status.FindNode(g.Owner)
	isLong := owner.Watchdog >= config.LongWatchdogTimeout.Milliseconds()
	if !g.WaitsForWatchdog || !isLong || owner.Watchdog <= a.recommendedWatchdogTimeout().Milliseconds() {
		return
	}
	cause := "it has no storage that fences itself"
	if g.WhyNotSelfFencing != "" {
		cause = g.WhyNotSelfFencing
	}
	a.report(problem.Problem{
		Code:     watchdogTimeout,
		Level:    problem.Warn,
		Headline: headline("%s would wait %s for the watchdog in a failover", g.Name, milliseconds(owner.Watchdog)),
		Plural:   fmt.Sprintf("would wait %s for the watchdog in a failover", milliseconds(owner.Watchdog)),
		Cause:    cause,
		Fix:      a.watchdogTimeoutFix(),
	})
}

func (a *assessment) recommendedWatchdogTimeout() time.Duration {
	waits := slices.ContainsFunc(a.status.Groups, func(g api.GroupStatus) bool { return g.WaitsForWatchdog })
	return config.RecommendedWatchdogTimeout(time.Duration(a.status.Deadtime)*time.Millisecond, waits)
}

// watchdogTimeoutFix includes a restart, because other nodes rely on the timeout of a watchdog for as long as it is armed.
func (a *assessment) watchdogTimeoutFix() string {
	return lines("haven configure set watchdog.timeout="+config.FormatDuration(a.recommendedWatchdogTimeout()),
		"then, on one node after the other, which moves its groups: systemctl restart havend")
}

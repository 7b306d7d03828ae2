package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

var watchdogTimeout = problem.Declare("watchdog-timeout", problem.Kind{
	Meaning: "The timeout of a node's watchdog does not suit the cluster. Either it is shorter than twice `deadtime`, so that a " +
		"short stall can reset a healthy node, or it is 30 s or longer, and a group's failover would wait for it.",
	Advice: "Set `watchdog.timeout` as `haven status` says, and then restart havend on one node after the other. See [the " +
		"watchdog guide](../how-to/watchdog.md#choose-the-timeouts).",
})

var watchdogFailed = problem.Declare("watchdog-failed", problem.Kind{
	Meaning: "In `haven node test-watchdog`, the watchdog of a node has reset it too late, or not at all. After a late reset, a " +
		"failover from that node waits longer. After a missing one, it waits for fencing or for `haven node confirm-fenced`.",
	Advice: "Give the node a watchdog that works, and repeat the test. See [the watchdog guide](../how-to/watchdog.md#test-the-watchdog).",
})

// assessWatchdogTest reports a node whose watchdog has failed a test, and has passed none since.
func (a *assessment) assessWatchdogTest(n api.NodeStatus) {
	test := n.FailedWatchdogTest
	if test == nil || n.Watchdog == 0 {
		return
	}
	impact := "a failover that relies on this watchdog waits longer"
	if test.Outcome == api.WatchdogMissing {
		impact = "no failover relies on this watchdog, and a node that cannot stop its storage is not reset"
	}
	a.report(problem.Problem{
		Code:     watchdogFailed,
		Level:    problem.Warn,
		Headline: headline("node %s has a watchdog that failed its test", n.Name),
		Plural:   "have a watchdog that failed its test",
		Cause:    test.Describe(n.Name),
		Impact:   impact,
		Fix: lines("correct the watchdog's action in the firmware or the hypervisor, or blacklist its driver and reboot",
			"then: haven node test-watchdog "+n.Name),
	})
}

// explainManualFailover returns why the failover of a group would wait for an operator, and how to get an automatic one.
func (a *assessment) explainManualFailover(g api.GroupStatus) (cause, fix string) {
	owner, _ := a.status.FindNode(g.Owner)
	switch {
	case g.ExposedStorage != "":
		cause = fmt.Sprintf("%s is a virtual machine, whose watchdog stands still while it is paused, "+
			"so it could write to %s again after a failover", g.Owner, g.ExposedStorage)
		return cause, lines("put a SCSI reservation first in the group (reservation::DISK), or add a [fencing] device with a fence agent",
			"see /usr/share/doc/haven/how-to/shared-disk.md")
	case owner.Watchdog > 0 && owner.FailedWatchdogTest != nil:
		return "the watchdog of " + g.Owner + " has failed its test", "repair that watchdog, or add a [fencing] device to the configuration"
	}
	cause = fmt.Sprintf("if %s fails, Haven has no way to confirm that its resources have stopped", g.Owner)
	return cause, "add a [watchdog] or a [fencing] device to the configuration"
}

// watchdogTimeoutOf returns the timeout of a node's device in milliseconds, which is what watchdog.timeout sets.
func watchdogTimeoutOf(n api.NodeStatus) int64 {
	if n.Watchdog == 0 {
		return 0
	}
	return cmp.Or(n.EarliestReset, n.Watchdog)
}

// assessWatchdogTimeout reports a node that would be reset by a stall which causes no failover.
func (a *assessment) assessWatchdogTimeout(n api.NodeStatus) {
	deadtime := time.Duration(a.status.Deadtime) * time.Millisecond
	timeout := watchdogTimeoutOf(n)
	if timeout == 0 || !n.IsPresent() || timeout >= config.MinWatchdogTimeout(deadtime).Milliseconds() {
		return
	}
	a.report(problem.Problem{
		Code:     watchdogTimeout,
		Level:    problem.Warn,
		Headline: headline("node %s has a watchdog timeout that is too short", n.Name),
		Plural:   "have a watchdog timeout that is too short",
		Cause:    fmt.Sprintf("%s is less than twice the deadtime of %s", milliseconds(timeout), milliseconds(a.status.Deadtime)),
		Impact:   "a stall that is shorter than deadtime can reset a healthy node",
		Fix:      a.watchdogTimeoutFix(),
	})
}

// assessWatchdogDelay reports a running group whose failover would wait for a long timeout. A timeout below
// config.LongWatchdogTimeout is not reported: either Haven has offered it for such a group, or an operator has chosen it.
func (a *assessment) assessWatchdogDelay(g api.GroupStatus) {
	owner, _ := a.status.FindNode(g.Owner)
	isLong := watchdogTimeoutOf(owner) >= config.LongWatchdogTimeout.Milliseconds()
	if !g.WaitsForWatchdog || !isLong || watchdogTimeoutOf(owner) <= a.recommendedWatchdogTimeout().Milliseconds() {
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
	return lines("haven configure set watchdog.timeout="+phrase.Shell(config.FormatDuration(a.recommendedWatchdogTimeout())),
		"then, on one node after the other: systemctl restart havend")
}

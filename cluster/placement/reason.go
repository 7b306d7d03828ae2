package placement

import (
	"fmt"
	"strings"

	"haven/internal/diag"
)

// Reason explains why a group runs, or does not run, on a node. Text is the whole sentence, for
// people. Programs go by the other fields.
type Reason struct {
	Node string     `json:"node,omitempty"` // empty: it is about the whole group
	Code ReasonCode `json:"code"`
	Text string     `json:"text"`
	// What and Cause are the parts of a Text of the form "WHAT on NODE: CAUSE", which may be the
	// same on several nodes.
	What  string `json:"what,omitempty"`
	Cause string `json:"cause,omitempty"`
	// Part identifies what is missing, for ReasonMissingDependency.
	Part string `json:"part,omitempty"`
	// Output is what the program that failed has printed. Text never contains it.
	Output diag.Output `json:"output,omitempty"`
	// Command removes the reason. If it is set, Text ends with it, in brackets.
	Command string `json:"command,omitempty"`
}

// ReasonOn makes a reason of the form "WHAT on NODE: CAUSE".
func ReasonOn(node string, code ReasonCode, what, cause string) Reason {
	return Reason{Node: node, Code: code, What: what, Cause: cause, Text: what + " on " + node + ": " + cause}
}

// ReasonPending says that a check has no result on a node yet.
func ReasonPending(node, check string) Reason {
	return Reason{Node: node, Code: ReasonCheckPending, Text: fmt.Sprintf("check %s has no result on %s yet", check, node)}
}

// Quoting adds the output of the program that failed.
func (r Reason) Quoting(output diag.Output) Reason {
	r.Output = output
	return r
}

// Until adds the command that removes the reason.
func (r Reason) Until(format string, a ...any) Reason {
	r.Command = fmt.Sprintf(format, a...)
	r.Text += r.hint()
	return r
}

func (r Reason) hint() string { return " (`" + r.Command + "`)" }

// ShortText returns Text without Command.
func (r Reason) ShortText() string { return strings.TrimSuffix(r.Text, r.hint()) }

// Brief returns Text without the error of a failed resource, which has a record of its own in the history.
func (r Reason) Brief() string {
	if r.Code != ReasonFailed || r.Cause == "" {
		return r.Text
	}
	return strings.Replace(r.Text, ": "+r.Cause, "", 1)
}

// ReasonCode is the kind of a Reason.
type ReasonCode string

// Reasons against a node. Excludes lists each of them.
const (
	ReasonSilent            ReasonCode = "silent"
	ReasonNotIn             ReasonCode = "not-in" // it left, was fenced, or never joined
	ReasonStandby           ReasonCode = "standby"
	ReasonBanned            ReasonCode = "banned"
	ReasonFailed            ReasonCode = "failed" // the group failed there too often
	ReasonMaintenance       ReasonCode = "maintenance"
	ReasonNoPing            ReasonCode = "no-ping"
	ReasonNoWatchdog        ReasonCode = "no-watchdog"
	ReasonUnfit             ReasonCode = "unfit"     // its copy of the data is unusable
	ReasonOlder             ReasonCode = "older"     // another node has newer data
	ReasonPromotionRank     ReasonCode = "standing"  // another node's server of the database ranks higher
	ReasonMissingDependency ReasonCode = "lacks"     // a program, interface or device is missing
	ReasonNeeds             ReasonCode = "needs"     // a check that the group needs fails
	ReasonStrict            ReasonCode = "strict"    // the same for a strict need: the node is not even a last resort
	ReasonApart             ReasonCode = "apart"     // a group that must be apart from it has the node
	ReasonDisk              ReasonCode = "disk"      // it cannot write the cluster's log
	ReasonShortage          ReasonCode = "shortage"  // it may be unable to run its agents
	ReasonBehind            ReasonCode = "behind"    // it does not keep up with the cluster's log
	ReasonResetting         ReasonCode = "resetting" // its watchdog is about to reset it
	ReasonUnplugged         ReasonCode = "unplugged" // it has lost the link of the virtual IPs, and its peer

	ReasonStorageHung ReasonCode = "storage-hung" // a disk of the group does not respond there
)

// Excludes reports whether the reason keeps the group off its node until something
// changes there. Waiting for an answer does not count.
func (r Reason) Excludes() bool {
	switch r.Code {
	case ReasonSilent, ReasonNotIn, ReasonStandby, ReasonBanned, ReasonFailed, ReasonMaintenance, ReasonNoPing,
		ReasonNoWatchdog, ReasonUnfit, ReasonOlder, ReasonMissingDependency, ReasonNeeds, ReasonDisk, ReasonShortage,
		ReasonBehind, ReasonResetting, ReasonStrict, ReasonApart, ReasonPromotionRank, ReasonUnplugged, ReasonStorageHung:
		return true
	}
	return false
}

// Reasons for a node.
const (
	ReasonReady      ReasonCode = "ready"   // it could run the group, and is not chosen
	ReasonNoLink     ReasonCode = "no-link" // like ReasonReady, but an address would not work there
	ReasonOwner      ReasonCode = "owner"
	ReasonMoved      ReasonCode = "moved"
	ReasonPinned     ReasonCode = "pinned" // it has the only complete copy of the data
	ReasonLink       ReasonCode = "link"   // its interface is up, and the owner's is down
	ReasonFailback   ReasonCode = "failback"
	ReasonBest       ReasonCode = "best"        // it has the best copy of the data
	ReasonChecksPass ReasonCode = "checks-pass" // the checks pass there, and fail on the owner
	ReasonFirst      ReasonCode = "first"       // it is the first eligible node of the group
)

// Reasons to wait for a node.
const (
	ReasonAwaited        ReasonCode = "awaited"         // it has not answered yet
	ReasonFound          ReasonCode = "found"           // another manager has started the group there, and it is not adopted yet
	ReasonCheckPending   ReasonCode = "check-pending"   // a check has no result there yet
	ReasonWaitingStop    ReasonCode = "waiting-stop"    // it may still run the group
	ReasonBootedAlone    ReasonCode = "booted-alone"    // the sole voter has not heard it since its own boot
	ReasonWaitingApart   ReasonCode = "waiting-apart"   // a group that must be apart from it has yet to stop there, or to get a node
	ReasonSwitchover     ReasonCode = "switchover"      // the primary of the database is preparing for a planned move to it
	ReasonWaitingFencing ReasonCode = "waiting-fencing" // it must be fenced first
	ReasonFencing        ReasonCode = "fencing"         // it is being fenced for a failure of the group
	ReasonBlocked        ReasonCode = "blocked"         // a failure there needs a cleanup
	ReasonNotFenced      ReasonCode = "not-fenced"      // why it is not fenced for that failure
)

// Reasons that are about the whole group.
const (
	ReasonStopped          ReasonCode = "stopped"           // by request
	ReasonHalted           ReasonCode = "halted"            // by on_failure = "stop"
	ReasonRemoved          ReasonCode = "removed"           // from the configuration
	ReasonFrozen           ReasonCode = "frozen"            // in maintenance, or unmanaged
	ReasonOldLine          ReasonCode = "old-line"          // its owner is about to get its new list of resources
	ReasonOldRequires      ReasonCode = "old-requires"      // only up to 0.3.0: a stricter requires is not in force yet
	ReasonAfterStopped     ReasonCode = "after-stopped"     // it runs after a group that is stopped by request
	ReasonWaitingAfter     ReasonCode = "waiting-after"     // it starts when a group that it runs after runs
	ReasonInterrupted      ReasonCode = "interrupted"       // it is to stop, because a group that it runs after stops or has failed
	ReasonWaitingDependent ReasonCode = "waiting-dependent" // it stops when a group that runs after it has stopped
	ReasonHeldUp           ReasonCode = "held-up"           // the same, and that needs an operator
	ReasonNoCluster        ReasonCode = "no-cluster"
	ReasonNoCoordinator    ReasonCode = "no-coordinator"
)

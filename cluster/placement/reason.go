package placement

import (
	"fmt"
	"slices"
	"strings"

	"haven/internal/diag"
)

// Reason explains why a group runs, or does not run, on a node. Text is the whole sentence, for
// people. Programs go by the other fields.
type Reason struct {
	Node string     `json:"node,omitempty"` // empty for a reason about the whole group
	Code ReasonCode `json:"code"`
	Text string     `json:"text"`
	// What and Cause are the parts of a Text of the form "WHAT on NODE: CAUSE", which may be the
	// same on several nodes.
	What  string `json:"what,omitempty"`
	Cause string `json:"cause,omitempty"`
	// Part identifies what is missing, for ReasonMissingDependency.
	Part string `json:"part,omitempty"`
	// Output is what the failed program has printed. Text never contains the output.
	Output diag.Output `json:"output,omitempty"`
	// Command is a command that removes the reason, or empty. Text ends with the command, in parentheses.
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

// Reasons against a node. Excludes must list every code of this block.
const (
	ReasonSilent            ReasonCode = "silent"
	ReasonNotIn             ReasonCode = "not-in" // the node left, was fenced, or never joined
	ReasonStandby           ReasonCode = "standby"
	ReasonBanned            ReasonCode = "banned"
	ReasonFailed            ReasonCode = "failed" // the group failed on the node too often
	ReasonMaintenance       ReasonCode = "maintenance"
	ReasonNoPing            ReasonCode = "no-ping"
	ReasonNoWatchdog        ReasonCode = "no-watchdog"
	ReasonUnfit             ReasonCode = "unfit"     // the node's copy of the data is unusable
	ReasonOlder             ReasonCode = "older"     // another node has newer data
	ReasonPromotionRank     ReasonCode = "standing"  // another node's server of the database ranks higher
	ReasonMissingDependency ReasonCode = "lacks"     // a program, interface or device is missing
	ReasonNeeds             ReasonCode = "needs"     // a check that the group needs fails
	ReasonStrict            ReasonCode = "strict"    // a strict check fails, so the node is not even a last resort
	ReasonApart             ReasonCode = "apart"     // the node is taken by a group that must be apart from this group
	ReasonDisk              ReasonCode = "disk"      // the node cannot write the cluster's log
	ReasonShortage          ReasonCode = "shortage"  // the node may lack the system resources to run agents
	ReasonBehind            ReasonCode = "behind"    // the node does not keep up with the cluster's log
	ReasonResetting         ReasonCode = "resetting" // the watchdog is about to reset the node
	ReasonUnplugged         ReasonCode = "unplugged" // the node has lost both the link of the virtual IPs and contact with the peer

	ReasonStorageHung ReasonCode = "storage-hung" // a disk of the group does not respond on the node
	ReasonInstalling  ReasonCode = "installing"   // a package manager is changing packages on the node
	ReasonLocalData   ReasonCode = "local-data"   // a database or mail server has its data on the local disk of another node
)

// Excludes reports whether the reason keeps the group off r.Node until something changes on that node. Waiting for an
// answer does not count.
func (r Reason) Excludes() bool {
	switch r.Code {
	case ReasonSilent, ReasonNotIn, ReasonStandby, ReasonBanned, ReasonFailed, ReasonMaintenance, ReasonNoPing,
		ReasonNoWatchdog, ReasonUnfit, ReasonOlder, ReasonMissingDependency, ReasonNeeds, ReasonDisk, ReasonShortage,
		ReasonBehind, ReasonResetting, ReasonStrict, ReasonApart, ReasonPromotionRank, ReasonUnplugged, ReasonStorageHung,
		ReasonLocalData, ReasonInstalling:
		return true
	}
	return false
}

// Ineligible returns api.GroupStatus.Ineligible for the reasons of a Decision. Only a node's first reason counts, because
// the status appends others.
func Ineligible(reasons []Reason) (nodes []string) {
	d := Decision{Reasons: reasons}
	for _, r := range reasons {
		first := d.On(r.Node)
		if first.Excludes() && first.Code != ReasonNeeds && !slices.Contains(nodes, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// Reasons for a node.
const (
	ReasonReady      ReasonCode = "ready"   // the node could run the group, but is not chosen
	ReasonNoLink     ReasonCode = "no-link" // like ReasonReady, but a virtual IP would not work on the node
	ReasonOwner      ReasonCode = "owner"
	ReasonMoved      ReasonCode = "moved"
	ReasonPinned     ReasonCode = "pinned" // the node has the only complete copy of the data
	ReasonLink       ReasonCode = "link"   // the node's interface is up, and the owner's is down
	ReasonFailback   ReasonCode = "failback"
	ReasonBest       ReasonCode = "best"        // the node has the best copy of the data
	ReasonChecksPass ReasonCode = "checks-pass" // the checks pass on the node, and fail on the owner
	ReasonFirst      ReasonCode = "first"       // the node is the group's first eligible node
)

// Reasons to wait for a node.
const (
	ReasonAwaited        ReasonCode = "awaited"         // the node has not answered yet
	ReasonFound          ReasonCode = "found"           // the group was found running on the node, and is not adopted yet
	ReasonCheckPending   ReasonCode = "check-pending"   // a check has no result on the node yet
	ReasonWaitingStop    ReasonCode = "waiting-stop"    // the node may still run the group
	ReasonWaitingTarget  ReasonCode = "waiting-target"  // the node is chosen, but is not ready for the grant
	ReasonBootedAlone    ReasonCode = "booted-alone"    // the sole voter has not heard from the node since booting
	ReasonWaitingApart   ReasonCode = "waiting-apart"   // a group that must be apart has yet to stop on the node, or to be placed
	ReasonSwitchover     ReasonCode = "switchover"      // the primary of the database is preparing for a planned move to the node
	ReasonWaitingFencing ReasonCode = "waiting-fencing" // the node must be fenced first
	ReasonFencing        ReasonCode = "fencing"         // the node is being fenced for a failure of the group
	ReasonBlocked        ReasonCode = "blocked"         // a failure on the node needs a cleanup
	ReasonNotFenced      ReasonCode = "not-fenced"      // says why the node is not fenced for a blocking failure
)

// Reasons that are about the whole group.
const (
	ReasonStopped          ReasonCode = "stopped"           // by request
	ReasonHalted           ReasonCode = "halted"            // by on_failure = "stop"
	ReasonRemoved          ReasonCode = "removed"           // from the configuration
	ReasonFrozen           ReasonCode = "frozen"            // in maintenance, or unmanaged
	ReasonOldLine          ReasonCode = "old-line"          // the owner is about to get the new list of resources
	ReasonAfterStopped     ReasonCode = "after-stopped"     // an operator has stopped a prerequisite
	ReasonWaitingAfter     ReasonCode = "waiting-after"     // the group starts once a prerequisite runs
	ReasonInterrupted      ReasonCode = "interrupted"       // the group must stop, because a prerequisite stops or has failed
	ReasonWaitingDependent ReasonCode = "waiting-dependent" // the group stops once a dependent has stopped
	ReasonHeldUp           ReasonCode = "held-up"           // like ReasonWaitingDependent, but an operator must intervene
	ReasonWaitingLog       ReasonCode = "waiting-log"       // the next step of a start has yet to be committed
	ReasonNoCluster        ReasonCode = "no-cluster"
	ReasonNoCoordinator    ReasonCode = "no-coordinator"
)

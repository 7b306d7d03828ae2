package api

import "haven/problem"

// Notice is one event for the log and the history. Text is human-readable; programs use the other fields.
type Notice struct {
	// Timestamp is the time of the event, in Unix milliseconds.
	Timestamp int64 `json:"timestamp"`
	// Level is "info", "warn" or "error".
	Level NoticeLevel `json:"level"`
	Kind  NoticeKind  `json:"kind"`
	Index uint64      `json:"index,omitempty"` // the log entry; 0 for a local event
	// Node is the node that the event concerns.
	Node string       `json:"node,omitempty"`
	Peer string       `json:"peer,omitempty"` // the node that Node has found late, silent, back or in a crash loop
	Code problem.Code `json:"code,omitempty"` // the problem that the notice is about
	// Group is the group that the event concerns.
	Group string `json:"group,omitempty"`
	// Resource is the resource that the event concerns.
	Resource string `json:"resource,omitempty"`
	// Others lists the further subjects of an event that concerns more than 16 groups, as GROUP or GROUP/RESOURCE,
	// separated by spaces.
	//
	// See Summarize.
	Others string     `json:"others,omitempty"`
	Fence  FenceStage `json:"fence,omitempty"` // of a NoticeFencing from the log
	Cause  string     `json:"cause,omitempty"` // why Resource has failed
	Verb   Verb       `json:"order,omitempty"` // of a NoticeRequest
	// By is the user who ran the command.
	By     string `json:"by,omitempty"`
	Digest string `json:"digest,omitempty"` // of the configuration that was requested
	Since  int64  `json:"since,omitempty"`  // start of the outage that has ended, in Unix milliseconds
	// Text says in a sentence what has happened.
	Text   string `json:"text"`
	Output Output `json:"output,omitempty"`
	// Replayed means that the entry was already in the store when the daemon started.
	Replayed bool `json:"-"`
}

// NoticeLevel is the severity of a Notice.
type NoticeLevel string

// The levels, from the lowest.
const (
	LevelInfo  NoticeLevel = "info"
	LevelWarn  NoticeLevel = "warn"
	LevelError NoticeLevel = "error"
)

// NoticeKind is what a Notice is about. A daemon adds kinds of its own, such as those of a director.
type NoticeKind string

// These kinds describe entries of the cluster's log. Most are named after their record.
const (
	NoticeRequest      NoticeKind = "order"
	NoticeAcknowledged NoticeKind = "acknowledged"  // an acknowledgement of a problem was given, or has ended
	NoticeGrant        NoticeKind = "grant"         // Node owns Group
	NoticeRelease      NoticeKind = "release"       // Node no longer owns Group
	NoticeFoundRunning NoticeKind = "found-running" // Node has found Group running, and leaves it unmanaged
	NoticeUnadopted    NoticeKind = "unadopted"     // Group was found running, and is stopped on all nodes but Node
	NoticeRegained     NoticeKind = "regained"      // Group has stopped on the other side of a healed partition
	NoticeTrim         NoticeKind = "trim"          // Node stops a part of Group, on request or for a new resource list
	NoticeAmend        NoticeKind = "amend"         // Node has the new resource list of Group
	NoticeIn           NoticeKind = "in"            // Node has joined
	NoticeOut          NoticeKind = "out"           // Node has left
	NoticeFailure      NoticeKind = "failure"       // a failure of Resource is counted
	NoticeExpire       NoticeKind = "expire"        // failures have expired
	NoticeForget       NoticeKind = "forget"        // Group is no longer configured, and has stopped
	NoticeNewest       NoticeKind = "newest"        // which node has the newest data of Resource
	NoticeSynchronous  NoticeKind = "synchronous"   // the primary of Group on Node is alone, or has replicas in sync
	NoticeDetach       NoticeKind = "detach"        // Group is taken from an offline node, to elect a new primary
	NoticeArmed        NoticeKind = "armed"         // Node has a watchdog
	NoticeThawed       NoticeKind = "thawed"        // Node knows that its maintenance has ended
	NoticeNoDaemon     NoticeKind = "no-daemon"     // Node's daemon has not completed its restart
	NoticeActivate     NoticeKind = "activate"      // a configuration is in force
	NoticeCanceled     NoticeKind = "canceled"      // the pending configuration Digest cannot become active
	NoticeRemove       NoticeKind = "remove"        // Node is no longer part of the cluster
	NoticeOutage       NoticeKind = "outage"        // the whole cluster was down
	NoticeBlocked      NoticeKind = "blocked"       // Resource cannot be stopped on Node
	NoticeUnblocked    NoticeKind = "unblocked"     // a failed stop no longer blocks Group
	NoticeDropped      NoticeKind = "dropped"       // a request was lost when a partition healed
	NoticeForked       NoticeKind = "forked"        // Node has continued without its peer
)

// These kinds describe what a node observes of its resources.
const (
	NoticeStarted           NoticeKind = "started"
	NoticeStopped           NoticeKind = "stopped" // from the log: all of Group has stopped
	NoticeProbeFailed       NoticeKind = "probe"
	NoticeStartFailed       NoticeKind = "start"
	NoticeStopFailed        NoticeKind = "stop"
	NoticeFailed            NoticeKind = "failed"    // found by a monitor
	NoticeSoft              NoticeKind = "soft"      // a failure that causes no restart
	NoticeFound             NoticeKind = "found"     // Resource runs, although this daemon has not started it
	NoticeAddressInUse      NoticeKind = "contested" // another machine answers for the address
	NoticeMissingDependency NoticeKind = "lacks"     // a program, interface or device is missing, or back
	NoticePinned            NoticeKind = "pinned"    // Node has, or no longer has, the only complete copy of the data
	NoticeUnfit             NoticeKind = "unfit"     // Node's copy of the data has become unusable, or usable again
	NoticeHook              NoticeKind = "hook"      // a hook of Group has run, or too many hooks are waiting
	NoticeHookFailed        NoticeKind = "hook-failed"
)

// These kinds describe what a node observes of a Peer.
const (
	NoticeLate          NoticeKind = "late"       // Peer has been silent for warntime
	NoticeSilent        NoticeKind = "silent"     // Peer has been silent for deadtime
	NoticeReturned      NoticeKind = "returned"   // Peer answers again
	NoticeCrashLoop     NoticeKind = "crash-loop" // Peer's daemon keeps restarting
	NoticeDuplicateNode NoticeKind = "twin"       // two machines use the name of Peer, which may be this node
	NoticeBehind        NoticeKind = "behind"     // Peer answers, but does not keep up with the log
	NoticeCaughtUp      NoticeKind = "caught-up"  // Peer keeps up with the log again
)

// These kinds describe what the gossip tells a node about a Peer.
const (
	NoticeMemberFailed NoticeKind = "member-failed" // memberlist has declared Peer failed
	NoticeMemberAlive  NoticeKind = "member-alive"  // Peer is alive again
	NoticePathDown     NoticeKind = "path-down"     // Peer has no direct path to another member
	NoticePathUp       NoticeKind = "path-up"       // the direct path works again
	NoticeVersion      NoticeKind = "version"       // Peer has changed to another version of Haven
)

// These kinds describe what a node observes of itself and the cluster.
const (
	NoticeContact       NoticeKind = "contact"     // Node has contact with a coordinator
	NoticeLeaseExpired  NoticeKind = "lapse"       // Node's lease has expired
	NoticeCoordinator   NoticeKind = "coordinator" // Node becomes the coordinator, or steps down
	NoticeWaiting       NoticeKind = "waiting"     // something keeps Node from forming or joining a cluster
	NoticeAlone         NoticeKind = "alone"       // Node continues without its peer
	NoticeHeal          NoticeKind = "heal"        // Node abandons its log after a partition, or returns to that log
	NoticeRejoin        NoticeKind = "rejoin"      // Node discards its store
	NoticeFencing       NoticeKind = "fencing"     // also from the log, with Fence
	NoticeWatchdog      NoticeKind = "watchdog"
	NoticeCheck         NoticeKind = "check"
	NoticeConfiguration NoticeKind = "configuration"
	NoticeDisk          NoticeKind = "disk"    // the disk of the cluster's log
	NoticeStalled       NoticeKind = "stalled" // an entry is not committed, or the log moves again
	NoticePaused        NoticeKind = "paused"  // the daemon was not scheduled
	NoticeLeaving       NoticeKind = "leaving"
	NoticeLeft          NoticeKind = "left"
	NoticeFatal         NoticeKind = "fatal" // the core cannot continue
	NoticeEnded         NoticeKind = "ended" // the daemon has ended with an error
)

// These kinds describe what a daemon concludes from its status (control/health).
const (
	NoticeUp         NoticeKind = "up"       // all of Group runs on Node
	NoticeDown       NoticeKind = "down"     // Group no longer runs completely
	NoticeNoNodeLeft NoticeKind = "deserted" // no node is left to run groups
	NoticeProblem    NoticeKind = "problem"  // Node has alerted an incident
	NoticeResolved   NoticeKind = "resolved" // the incident is over

	NoticePromoted  NoticeKind = "promoted"   // Node has the primary of Group's database now
	NoticeKeptAside NoticeKind = "kept-aside" // Node keeps data that the primary may lack
)

// FenceStage is how far the fencing of a node has come.
type FenceStage string

// The stages of an attempt to fence.
const (
	FenceDecided   FenceStage = "decided"
	FenceSucceeded FenceStage = "fenced"
	FenceFailed    FenceStage = "failed"
	FenceCancelled FenceStage = "cancelled" // the fencing is no longer needed
)

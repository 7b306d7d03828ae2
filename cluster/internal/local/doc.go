// Package local runs the groups of this node, like Pacemaker's local executor.
//
// A Node owns the node lease, the state of each resource on this machine, the hooks, the fencing attempts that the log
// assigns to this node, the watchdog and the shutdown. It decides nothing about other nodes and proposes no entries: it
// follows the log, and tells the coordinator what it sees in its answers to heartbeats.
//
// # One step
//
// The core calls CheckLease, then passes the event to Handle, Answer or HandleEcho. If anything has changed or a timer
// has fired, Reconcile emits the next probes, starts, stops and monitors, and UpdateReport collects the new states.
// UpdateWatchdog and AdvanceLeave come last. Only the groups that an event concerns are visited (groupIndex). To follow
// one group, begin with groupTransitions and Node.advance.
//
// # Safety rules
//
//   - The lease expires one grace after the newest send time that a coordinator has echoed (renewLease). The groups
//     then stop, except those that no other node may take without fencing or an order (survivesLeaseExpiry), and
//     those without data whose virtual IP shows that no other node has taken them (claimWatch).
//   - A start needs a fresh echo that names the current grant (acquireStartPermit). Fencing needs one too
//     (fencer.run).
//   - A group is reported as stopped only when every resource is known to be stopped (localGroup.state).
//   - A failed stop blocks the group (stopEnded).
//   - A group does not start beside one that it must be apart from (conflictingGroupActive).
//   - A database starts once for each election (needsElection).
//   - A frozen group is neither started nor stopped (isFrozen).
//   - While other nodes rely on the watchdog, it is fed only until the lease expires, plus stop_time
//     (watchdog.feedUntil).
package local

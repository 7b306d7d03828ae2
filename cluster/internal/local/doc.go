// Package local runs the groups of this node, like Pacemaker's local executor.
//
// A Node owns the node lease, the state of each resource on this machine, its instances of the services that run on all
// nodes, the hooks, the fencing attempts that the log assigns to this node, the watchdog and the shutdown. A Node decides
// nothing about other nodes and proposes no entries. The Node follows the log, and reports to the coordinator in the
// answers to heartbeats. The driver is the program that carries out the effects: havend, or the simulator.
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
//   - The lease expires one grace period after the newest send time that a coordinator has echoed (renewLease). The
//     groups then stop, with two exceptions: groups that no other node may take without fencing or an operator's
//     request (survivesLeaseExpiry), and groups without data for which ARP shows no takeover (claimWatch).
//   - A start needs a fresh echo that names the current grant (acquireStartPermit). Fencing needs a fresh echo too
//     (fencer.run).
//   - A group is reported as stopped only when every resource is known to be stopped (localGroup.state).
//   - A failed stop blocks the group (stopEnded).
//   - A group does not start while a group that must be kept apart is active (conflictingGroupActive).
//   - A database starts once for each election (needsElection).
//   - A frozen group is neither started nor stopped (isFrozen).
//   - A unit is not kept running while a group may be stopping it (mayStopUnit), and is not restarted for its check while
//     another node may take its group (instance.awaitsMove).
//   - While other nodes rely on the watchdog, the driver feeds the device only until the lease expires, plus stop_time
//     (watchdog.feedUntil).
package local

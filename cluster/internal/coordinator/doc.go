// Package coordinator decides which node runs which group.
//
// A [Coordinator] exists while this node is raft's leader, for one log and one term. The coordinator sends heartbeats,
// collects the reports in the nodes' answers, compares the reports with the replicated state, and proposes log records
// ([Coordinator.Decide]). It also validates operators' requests ([Coordinator.Accept]). The coordinator never changes
// the state directly, and starts or stops nothing: each node acts on the committed records. A Coordinator is not safe
// for concurrent use.
//
// Four parts keep state of their own: leaderLease (heartbeats and echoes), admission (joins, leaves
// and votes), placer (the inputs and delays of package placement) and fencer. Package prediction
// answers what-if and dry runs, by applying the [Rules] to a [Sandbox].
//
// # Safety rules
//
//   - A group is granted only when it is known to be stopped on all other nodes (obstaclesToStart, knownStopped).
//   - Groups that must be apart never share a node (conflictingGroup).
//   - A coordinator that may have been deposed renews no lease ([Coordinator.LeaseExpired]).
//   - No start is permitted while a newer decision about the group is pending (leaderLease.confirm).
//   - A boot on another machine does not prove that the previous boot has ended (replacedBlocks).
//
// Packages database and splitbrain have the rules for replicated databases, and for joins after a partition.
//
// # Timers and caching
//
// Predicates only answer, so the status and the predictions can ask them too. A group is examined again only as the rule
// of [step.Cache] demands.
package coordinator

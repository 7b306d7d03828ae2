// Package consensus keeps this node's copy of the cluster's log, and its vote. It wraps etcd's raft, and adds what
// raft leaves open: forming a cluster, continuing with one of two nodes, and merging the two sides after a partition.
// It decides nothing about groups.
//
// A [Member] does no I/O and is not safe for concurrent use. Its owner passes it events, such as [Member.Receive]
// and [Member.StoreSaved], and then calls [Member.Advance] and [Member.SeekQuorum]. It emits messages and writes
// through the step.Context, and reports elections and applied entries to an [Observer].
//
// # Lineages
//
// A lineage is one raft log with a random id. It begins when a cluster is formed (formation), or when a node
// forks: it makes itself the only voter, because its one peer is gone (continueWithoutPeer, fenceRace) or an
// operator has confirmed that the majority is lost (recovery). Nodes without a common coordinator exchange Hellos
// (discovery). When two lineages meet, one side gives up its log and joins the other (healer).
//
// # Safety rules
//
//   - A voter that has answered a heartbeat refuses to vote for a while, because the coordinator's leader lease
//     rests on that answer (election.mayVote).
//   - Without a coordinator, a lease is extended only by a majority whose promises have ended (leaseExtension).
//   - A node acknowledges no entry and grants no vote that it could not store (sendRaft).
//   - A log that was rolled back is not elected while a node with the missing entries is heard (election.unelectable).
//   - Every fork starts a new lineage (beginAlone), and messages of another lineage never reach raft
//     (receiveInLineage).
//   - Under two_node = "fence", a node continues without a silent peer only once the peer is off (fenceRace).
//   - A late or duplicate message is no sign of life (admit).
//   - Of two machines with one name, only one is listened to (duplicateNodes).
//   - A witness gets the log only sealed (sealRaft), and only listed parts of its messages count
//     (filterWitnessMessage).
//
// docs/internals/log.md explains the rules and their timing.
package consensus

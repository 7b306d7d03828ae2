// Package protocol defines the input and output of the cluster's core.
//
// The driver, which is the daemon or the simulator, creates a core from [Options], passes it each [Event], and
// carries out each [Effect] that it returns. Package cluster lists the driver's duties.
//
// The cores of different nodes exchange a [Message], encoded as JSON. Besides raft's own messages, three go back
// and forth every keepalive: the coordinator sends a [Heartbeat], the node replies with an [Answer] that reports
// what it runs, and the coordinator's [Echo] renews the node's lease.
//
// # Rules
//
//   - Messages may be lost, duplicated, delayed or reordered.
//   - A clock.Instant in a message has a meaning only on the node that has read it from its clocks. The other node
//     just sends it back, so leases do not depend on synchronized clocks.
//   - Unknown JSON fields are ignored. A change that must not be ignored waits for the cluster version.
//   - A witness is not trusted. Its packets are bounded ([DecodeWitnessPacket]), its answers are filtered
//     ([Answer.SanitizeWitness]), and it gets the log only in sealed form ([Sealer]).
package protocol

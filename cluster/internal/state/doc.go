// Package state is the replicated state machine: what the cluster has decided, and the log records that change it.
//
// The coordinator proposes a [Record]. Once raft has committed its [Entry], every node calls [State.Apply]. Each
// kind of record is a type with its own apply method, in the file of its subject.
//
// # Rules
//
//   - Applying is deterministic. It reads no clock, and its result does not depend on the iteration order of a map.
//     Nodes with different versions of Haven must reach the same state (TestPinnedEntries).
//   - A record checks its preconditions again when it is applied, because other entries may have been committed
//     since it was proposed. A stale record is a no-op. That is why two competing grants cannot both succeed.
//   - The fields are exported for reading and for JSON. A state that is in use changes only through [State.Apply]
//     and [State.ApplyVoterChange]. The other methods that modify a state, such as [State.Fork] and
//     [State.Recover], prepare a private copy.
//   - Reading never changes what [State.Marshal] returns. It may fill private caches, so a State is not safe for
//     concurrent use, even by readers.
//   - Knowledge of where the newest data is ([NewestCopy], [Database]) survives a new configuration, a fork and
//     the replacement of a machine.
package state

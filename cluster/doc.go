// Package cluster decides which node runs which group, and when that is safe.
//
// A Core is driven through one method, like the raft RawNode that it contains:
//
//	Step(event, now) → effects
//
// It has no goroutine, clock, socket or file. Its input is a protocol.Event and a reading of the
// node's clocks; its output is a list of Effects. It is deterministic, so package simulation
// can run whole clusters in one process from a seed, and check invariants after every step.
//
// # The driver's duties
//
//  1. Call Step from one goroutine, with clocks that never go back, and at the
//     latest after the time of the newest Wake (with a Tick).
//  2. Carry out the effects of a Step in their order, without blocking the next
//     Step: operations, writes and sends run elsewhere.
//  3. Carry out Stores one after the other, each as one transaction, and answer
//     Saved only when it would survive a power cut. If a Store fails, report it with
//     DiskState, keep it and those after it, and try again.
//  4. Answer every Operate with one Result, also when it was cancelled.
//  5. Remember the newest NodeLease for a daemon started again in the same boot, and
//     arm the kernel lifetime of addresses by it.
//  6. Before the first Step of a new daemon, end the operations that the previous
//     daemon has left running.
//
// This package only connects the state machines in cluster/internal. ARCHITECTURE.md describes them,
// and the invariants that they keep.
package cluster

// Package cluster decides which node runs which group, and when that is safe.
//
// A Core is driven through one method, like the raft RawNode that it contains:
//
//	Step(event, now) → effects
//
// It has no goroutine, clock, socket or file. Its input is an Event and a reading of the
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
// # How it is put together
//
// Core passes events to three machines, each of which can be read by itself. They share
// the time and effects of the current Step (step.go) and a record of which groups have
// changed (changes.go). All other state has one owner: a machine, or one of its parts,
// which are named on the right.
//
// The replica is this node's copy of the log and its vote:
//
//	replica.go         its state, sending
//	timing.go          keepalive and deadtime, and how they change
//	raft.go            raft itself, with raft_receive.go, raft_ready.go, raft_snapshot.go
//	                   and raft_voters.go; only seal.go imports it too
//	log.go             opening the log and giving it up, proposals
//	disk.go            writes, and a disk that fails
//	leadership.go      this node's own lead
//	following.go       contact with the coordinator
//	alone.go           two nodes: going on without the peer
//	recovery.go        going on after a majority is lost for good    recovery
//	roster.go          the list of nodes                             roster
//	elections.go       when to campaign, and when to refuse a vote   election
//	rollback.go        a store that was rolled back                  election
//	discovery.go       nodes without a common coordinator            discovery
//	formation.go       the first log of a cluster                    formation
//	fence_race.go      two nodes: fencing the peer first             fenceRace
//	heal.go            two lineages meet                             healer
//	lineage.go         how lineages are related                      healer
//	removal.go         nodes that have been removed                  removal
//	replacement.go     a new machine under a dead one's name         removal
//	twins.go           two machines with one name                    twins
//	serving_times.go   how long each copy of the data has served     ServingTimes
//
// The coordinator exists while this node leads, for one log and one term. It watches
// nodes and groups, and proposes entries:
//
//	coordinator.go     its state and pending proposals
//	lag.go             a log that does not move, and nodes that are behind
//	peers.go           answers and reports
//	presence.go        which nodes are present, silent or out
//	decide.go          the order of decisions; releases
//	placement.go       asks package placement where a group should run
//	related.go         groups that wake each other
//	apart.go           groups that must not share a node
//	shortage.go        a node that cannot run its agents
//	grant.go           the rule of one owner
//	promotion.go       which server of a database is promoted
//	adoption.go        a group that another manager has started
//	split_brain.go     which side keeps a group after a partition
//	accept.go          checks of orders
//	timed_move.go      timed moves
//	whatif.go          predictions
//	after.go           groups that run after others; after_explain.go says it
//	line.go            a new line for a running group
//	preview.go         what a new configuration would change
//	loss.go            the prediction for the loss of a node
//	beats.go           beats and echoes                              LeaderLease
//	admission.go       joins, goodbyes, votes                        admission
//	dynamic_quorum.go  lost nodes lose their votes                   admission
//	outage.go          the whole cluster was down                    admission
//	facts.go           inputs of placement; more are in needs.go,    placer
//	                   copy_state.go and inspection.go
//	retry.go           groups that have failed on every node         placer
//	fencing.go         which node is fenced, and by which            fencer
//
// The LocalNode runs this node's groups:
//
//	local_node.go      its state
//	contact.go         answers, the node lease, the lapse
//	local_group.go     the local state of groups and resources
//	operate.go         the next probe, start or stop
//	results.go         their results
//	batch.go           neighbouring addresses go together
//	local_index.go     finds the groups that a step concerns
//	monitor.go         monitors and their results
//	local_database.go  the tasks of a database's server
//	interference.go    another manager that keeps undoing its work
//	report.go          the report for the coordinator
//	lifetime.go        groups that survive the lapse
//	after_leave.go     a shutdown waits for the groups that run after others
//	executor.go        fencing that the log assigns to this node     executor
//	watchdog.go        how long the watchdog may be fed              watchdog
//
// A witness has no power (witness.go). It keeps a sealed log (seal.go), and is told the public
// part of the state (brief.go).
//
// The replicated state (state.go, group.go) changes only by log entries (record.go,
// verbs.go). Larger subjects have their own files: configuration.go, failures.go,
// fencing_state.go, maintenance.go, newest_data.go, database.go, servers.go.
//
// Core itself has Step (core.go), the replica's events (observer.go), orders (orders.go),
// the shutdown (leave.go) and Status (view.go, view_nodes.go, view_groups.go, view_sending.go).
//
// The values that a driver sees are in event.go, effect.go, operation.go, permission.go,
// message.go, order.go, notice.go, summary.go, status.go, keys.go, states.go and clock.go.
//
// The replica reports to Core through observer. A coordinator treats its own node like any
// other node: it reads its Condition and gives it an echo (contacted). The LocalNode and the
// coordinator read the replica and call its methods, but do not assign to its fields, and only
// a part's own methods change its fields. TestEncapsulation checks that.
//
// # What keeps the data safe
//
//   - A group is granted only when it is known not to run elsewhere (notElsewhere).
//   - Groups that must be apart never share a node (inTheWay, ownsApart, besideApart).
//   - A start needs a fresh echo that names the newest grant (mayStart).
//   - A node lease ends one grace after the newest send time that was echoed (CheckLapse).
//   - A coordinator that may have been deposed does not echo (LeaderLease.expired).
//   - A voter keeps its promise not to vote (mayVote).
//   - A new boot does not prove that the previous one has ended (listensTo, replacedBlocks).
//   - A failed stop blocks the group (stopEnded).
//   - The log says that a primary is alone before its commits are released (decideSynchronous).
//   - A database starts once for each election, where every acknowledged write is (elect, spent).
//   - A timing changes one use at a time (timing.toward).
//   - Of a witness's messages, only what is listed counts (FromWitness).
//   - A fork starts a new lineage (fork), and messages of another lineage never
//     reach raft (received).
//
// The pages of docs/internals explain these rules; design.md is their index.
package cluster

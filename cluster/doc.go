// Package cluster is the deciding core: who runs what, and when that is safe.
//
// A Core is a value with one method, in the spirit of raft's RawNode, which it
// contains:
//
//	Step(event, now) → effects
//
// It has no goroutine, clock, socket or file. What happens comes in as an
// Event together with a reading of the node's clocks; what is to be done goes
// out as Effects. Given the same events at the same times it does the same, so
// whole clusters of cores run in one process, from a seed, under rules that are
// checked after every step (package simulation).
//
// # The driver's duties
//
//  1. Call Step from one goroutine, with clocks that never go back, and at the
//     latest after the time of the newest Wake (with a Tick).
//  2. Carry out the effects of a Step in their order, without blocking the next
//     Step: operations, writes and sends run elsewhere.
//  3. Carry out Stores one after the other, each as one transaction, and answer
//     Saved only when it would survive a power cut. If a Store fails, say so with
//     DiskState, keep it and those after it, and try again.
//  4. Answer every Operate with one Result, also when it was cancelled.
//  5. Remember the newest Hold for a daemon started again in the same boot, and
//     arm the kernel lifetime of addresses by it.
//  6. Before the first Step of a new daemon, end the operations that the daemon
//     before has left running.
//
// # How it is put together
//
// Core passes events on to three parts, each of which can be read by itself.
// Facts about the present Step are shared (step.go), and which groups they concern
// (changes.go); everything else has one owner.
//
// replica: who decides. This node's copy of the log, its vote, and how a log begins,
// forks and heals. It knows nothing of what runs here and decides nothing about groups.
//
//	replica.go      what it holds, timing, sending
//	raft.go         the log as raft keeps it; the only file that knows raft
//	log.go          nothing leaves before it is stored
//	disk.go         a disk that takes nothing: no vote, and everything runs on
//	elections.go    who campaigns when, and when a vote is refused
//	recall.go       a store that has gone back in time
//	following.go    the coordinator that is heard
//	members.go      who the nodes are
//	formation.go    first formation, and how a node without a store joins
//	alone.go        two nodes: going on without the other
//	losses.go       voters shrink with the losses, down to the last two
//	fence_race.go         two nodes: shooting the other first
//	heal.go         two histories meet
//
// coordinator: what is decided. It exists while this node leads, for one log and one
// term. It looks at nodes and groups, and proposes entries.
//
//	coordinator.go  beats, echoes, silence
//	joining.go      who is in: joins, goodbyes, votes
//	parted.go       of two copies that were both written, one is kept
//	decide.go       releases, failures, failback
//	grant.go        the rule of one owner: what must be known before a group starts elsewhere
//	fencing.go      who is to be fenced, by whom, and what came of it
//	accept.go       which orders can be carried out
//	visit.go        moves that end by themselves
//	whatif.go       what would become of the groups without a node
//
// host: what may run here. This node's right to run anything, its groups, the shots it
// carries out, its watchdog.
//
//	host.go         what it holds
//	contact.go      answers, the right to run, its lapse
//	local.go       one group: what to probe, start, stop, monitor next
//	lifetime.go     what is not touched, and what outlives the hold
//	executor.go     shots that the log orders this node to fire
//	watchdog.go     until when the watchdog may be fed
//
// What the log says is the replicated state, changed by entries alone: state.go, and
// for one subject each configuration.go, maintenance.go, newest.go, servers.go.
// placement.go says where a group ought to run, and why.
//
// Core itself has what concerns all three: Step (core.go), news of the log (news.go),
// operators' orders (orders.go), the goodbye (leave.go), and Status (view.go).
//
// The parts meet in few places. The replica tells Core what became of the log
// (observer). A coordinator speaks with its own node as with every other: the host
// says its Condition and takes the echo (contacted). Host and coordinator read the
// replica and change nothing in it; walls_test.go guards that.
//
// # What keeps the data safe
//
// Each rule stands in one place: a grant is proposed only when the group is
// known not to run elsewhere (grant.go, notElsewhere); a start needs an echo
// begun after its decision and naming the newest grant (local.go, mayStart);
// a right to run lapses G after the newest own send time that was echoed
// (contact.go, checkLapse); a coordinator that may have been deposed is mute
// (coordinator.go, mute); a voter keeps its promise (elections.go, mayVote); a
// failed stop blocks the group (local.go, ended); a fork makes its node the
// only voter of a new lineage (alone.go, fork), and another lineage's messages
// never reach raft (core.go, received). docs/design.md tells the whole story.
package cluster

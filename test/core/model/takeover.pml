// The commits between a fault and the grant, in discrete time. docs/internals/simulator.md says how to read this.
//
// The coordinator owns one group that requires nothing. It dies, or is paused for less than deadtime. The model follows
// its successor, which is the other node of a pair or has a witness. No message is lost. That an election is safe as
// soon as the promises have ended is shown by lease.pml.

#include "rules.h"

// The rules, each with the property that fails without it, and its function.
mtype = {
	ElectEarly,      // FailsOver    consensus/timing.go:CampaignDelay
	SinceLastHeard,  // FailsOver    coordinator/presence.go:silentSince
	AwaitDeadtime,   // Undisturbed  coordinator/presence.go:isSilent
	HeardAgain,      // Undisturbed  coordinator/presence.go:silentSince
	ForkAtDeadtime,  // Undisturbed  consensus/two_node.go:takeoverIsDue
	ForkElects,      // FailsOver    consensus/raft_ready.go:electAlone
	ForkHasTerm,     // Stored       consensus/lineage.go:beginAlone
	ForkIsStored,    // Stored       consensus/lineage.go:storeLineage
	VoteIsStored,    // Stored       consensus/raft_ready.go:ProcessReady
	CommitIndexLast  // FailsOver    coordinator/heartbeat.go:Heartbeat
}

bit Undisturbed = 1 // a pause that is shorter than deadtime causes neither a fork nor a grant
bit FailsOver = 1   // the grant for a dead owner's group is stored two commits after deadtime at the latest
bit Stored = 1      // no message has a term that its sender would forget in a power cut

// Durations in ticks. A commit takes at most one tick, and a keepalive two.
#define DEADTIME 6
#define PROMISE  4
#define LEARN    2 // a deposed coordinator answers the new one after this long at the latest
#define LIMIT    (DEADTIME + 2)

bit isPair

// The owner. It has one fault in a run.
mtype = { healthy, paused, resumed, dead }
mtype owner = healthy
byte silence // the age of its last message
byte unaware // ticks for which it has been up without answering the new coordinator

// What the successor waits for. In each phase but the first and the last two, that is one commit.
mtype = { following, forking, voting, awaitingVote, firstEntry, commitIndex, granting, deciding, granted }
mtype phase = following
bit overdue // a tick has passed during that commit

// The successor's term: in memory, in the write that is under way, on its disk, and the newest one in its messages.
byte term = 1, writtenTerm = 1, storedTerm = 1, sentTerm = 1

// What it knows as the coordinator.
bit leads
byte sinceElection
byte counted // the owner's silence, as it counts for the grant

#define isUp      (owner == healthy || owner == resumed)
#define isWriting (phase != following && phase != deciding && phase != granted)

// ---- The owner

// Until it has learned of the election, the owner sends messages of its old term. They are no answers.
inline hearOwner() {
	silence = 0
	counted = (RULE(HeardAgain) -> min(counted, sinceElection) : counted)
}

#define owesAnswer (leads && isUp && counted > 0)
inline answer() {
	counted = 0; unaware = LEARN
}

// ---- The successor

inline win() {
	leads = 1; sentTerm = term
	counted = (RULE(SinceLastHeard) -> silence : 0)
}

// With a witness, it asks for a vote once its own is stored.
#define mayCampaign (phase == following && !isPair && silence >= (RULE(ElectEarly) -> PROMISE : DEADTIME))
inline campaign() {
	term++; writtenTerm = term; phase = voting
	sentTerm = (RULE(VoteIsStored) -> sentTerm : term)
}

// In a pair it forks, which takes one term. It runs its election in memory, in the next, and stores both at once.
#define mayFork (phase == following && isPair && silence >= (RULE(ForkAtDeadtime) -> DEADTIME : PROMISE))
inline fork() {
	term++; writtenTerm = term; phase = forking
	term = term + RULE(ForkElects)
	writtenTerm = (RULE(ForkHasTerm) -> term : writtenTerm)
	sentTerm = (RULE(ForkIsStored) -> sentTerm : term)
}

inline activate() {
	phase = (RULE(CommitIndexLast) -> deciding : commitIndex)
}

inline finishCommit() {
	storedTerm = writtenTerm; overdue = 0
	if
	:: phase == forking && RULE(ForkElects)  -> win(); activate()
	:: phase == forking && !RULE(ForkElects) -> campaign()
	:: phase == voting && isPair             -> win(); phase = firstEntry
	:: phase == voting && !isPair            -> sentTerm = term; phase = awaitingVote
	:: phase == awaitingVote                 -> win(); phase = firstEntry
	:: phase == firstEntry                   -> activate()
	:: phase == commitIndex                  -> phase = deciding
	:: phase == granting                     -> phase = granted
	fi
}

#define mayGrant (phase == deciding && (counted >= DEADTIME || !RULE(AwaitDeadtime)))

// ---- Time

// A tick ends only when the successor has done what is due, and the pause has not reached deadtime.
#define isDue   (mayCampaign || mayFork || mayGrant || overdue || owesAnswer && unaware == LEARN)
#define mayTick (!isDue && !(owner == paused && silence == DEADTIME - 1))

#define grow(age, limit) age = min(age + 1, limit)
inline tick() {
	overdue = isWriting
	grow(silence, LIMIT + 1)
	if
	:: leads -> grow(sinceElection, DEADTIME); grow(counted, DEADTIME); unaware = min(unaware + isUp, LEARN)
	:: else
	fi
	if
	:: isUp -> hearOwner()
	:: else
	fi
}

// ---- The steps

proctype member(byte m) {
	do
	:: atomic {
		if
		:: step(owner == healthy, owner = dead)
		:: step(owner == healthy, owner = paused)
		:: step(owner == paused, owner = resumed; hearOwner())
		:: step(owesAnswer, answer())

		:: step(mayCampaign, campaign())
		:: step(mayFork, fork())
		:: step(isWriting, finishCommit())
		:: step(mayGrant, phase = granting)
		:: step(mayTick, tick())
		fi
		d_step {
			check(Undisturbed, owner == dead || phase != forking && phase != granting)
			check(FailsOver, silence <= LIMIT || phase == granted)
			check(Stored, sentTerm <= storedTerm)
		}
	}
	od
}

init {
	atomic {
		removeRule()
		if :: isPair = 0 :: isPair = 1 fi
		run member(0)
	}
}

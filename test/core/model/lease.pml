// Promise, echo, lease, extension and watchdog, in discrete time. docs/internals/simulator.md says how to read this.
//
// There are three voters, and one group that requires quorum. The model follows its owner through one failover.
// Any message may be lost, any daemon may restart, and the owner may be unable to stop the group.

#include "rules.h"

// The rules, each with the property that fails without it, and its function.
mtype = {
	Promise,          // OneOwner     consensus/elections.go:mayVote
	PromiseAtStart,   // OneOwner     consensus/elections.go:promiseIsOver
	LeaderLease,      // OneOwner     coordinator/heartbeat.go:LeaseExpired
	HeartbeatTime,    // OneOwner     coordinator/peers.go:recordContact
	EchoTime,         // OneOwner     local/heartbeat.go:HandleEcho
	Confirm,          // OneOwner     coordinator/heartbeat.go:confirm
	FreshPermit,      // OneOwner     local/heartbeat.go:acquireStartPermit
	Extend,           // Undisturbed  local/lease.go:ExtendLease
	ExtendIfFree,     // OneOwner     consensus/lease_extension.go:mayGrant
	ExtendIfNoLead,   // OneOwner     consensus/lease_extension.go:mayGrant
	ExtendByMajority, // OneOwner     consensus/lease_extension.go:returnedByMajority
	HelloTime,        // OneOwner     consensus/lease_extension.go:handleHello
	CountExtensions,  // OneOwner     consensus/lease_extension.go:grant
	NewDaemon,        // OneOwner     coordinator/peers.go:recordContact
	SameCount,        // FailsOver    coordinator/peers.go:recordContact
	EndedPromise,     // OneOwner     coordinator/heartbeat.go:lastExtension
	SinceElection,    // OneOwner     coordinator/grant.go:lastRenewal
	SinceAnswer,      // OneOwner     coordinator/grant.go:lastRenewal
	StopFeeding,      // OneOwner     local/watchdog.go:feedUntil
	AwaitReset        // OneOwner     coordinator/fencing.go:surelyReset
}

bit OneOwner = 1    // once the group is granted to another node, the owner does not run it
bit Undisturbed = 1 // on a good network the owner keeps its lease, however long an election takes
bit FailsOver = 1   // on a good network a coordinator takes the group from a dead owner within RESET

// Durations in ticks. A tick is one keepalive.
#define PROMISE  2
#define GRACE    4
#define WATCHDOG 1 // stop_time and the watchdog's timeout together
#define RESET    (GRACE + WATCHDOG)

#define LEARNER 3 // the members 0 to 2 vote
#define NOBODY  4

// The setup.
byte owner         // voter 0, or the learner, which can follow a deposed coordinator as one of five voters can
bit goodNetwork    // no message is lost or late, no daemon restarts, and at most one member fails
byte dead = NOBODY // that member

// The log. raft is taken as given: an election and a commit are one step each.
byte leader = NOBODY  // the coordinator of the newest term
byte deposed = NOBODY // an earlier one that has not noticed; both other voters ignore it
bit granted           // the group has been granted to another node
bit deposedKnows      // the deposed coordinator has that entry

// Each voter. Here and below a time is kept as its age in ticks.
byte promise[3]             // ticks for which it still refuses to vote
byte promisedTo[3] = NOBODY
byte heard[3] = PROMISE     // as a coordinator: its newest heartbeat that a majority has answered

// What the leader knows. A grant will rest on the answers of one other voter. The search guesses that one at the
// election, which saves keeping the times of both.
byte partner = NOBODY
bit newCount            // the partner's next answer has a count of extensions that the leader has not seen
byte answered = PROMISE // the newest heartbeat that the partner has answered
byte lastRenewal        // the latest time at which the owner's lease can have been renewed or extended
byte waited             // ticks for which the leader has left the group with a dead owner

// The owner.
bit running
byte lease = RESET // the send time from which its lease counts

// One message at a time may be late, for however long: an answer, an echo, or a Hello that a voter returns.
mtype = { answer, echo, hello }
mtype late
byte lateFrom, lateTo, lateAge
bit lateCount, latePermit

// The message that a step handles, and the index of its loops. They are zero between steps.
byte from, to, sent, count, permit, i

#define leads(v)     (v == leader || v == deposed)
#define hasLease     (lease < GRACE)
#define wantsToStart (hasLease && !running)
#define mayBeLate    (!goodNetwork && !late)

inline delay(kind) {
	late = kind; lateFrom = from; lateTo = to; lateAge = sent; lateCount = count; latePermit = permit
}

inline takeLate() {
	from = lateFrom; to = lateTo; sent = lateAge; count = lateCount; permit = latePermit
	late = 0; lateFrom = 0; lateTo = 0; lateAge = 0; lateCount = 0; latePermit = 0
}

// ---- Heartbeat, answer, echo

// A voter answers the leader's heartbeat, and so promises not to vote. The learner answers any coordinator. A late
// heartbeat needs no step: c would only rely on less than v promises. Nor does an overtaken answer, which c ignores.
#define isAnswering(c, v) (late == answer && lateTo == c && lateFrom == v)
#define mayAnswer(c, v)   (c != NOBODY && !leads(v) && v != dead && !isAnswering(c, v))
inline sendAnswer(c, v) {
	from = v; to = c; count = v == partner && newCount; permit = v == owner && wantsToStart
	newCount = newCount && !count
	if
	:: v != LEARNER -> promise[v] = PROMISE; promisedTo[v] = c
	:: else
	fi
}

// A coordinator echoes only while no other can have been elected, and permits a start only to the owner in its log.
#define mayEcho(c)  (heard[c] < PROMISE || !RULE(LeaderLease))
#define confirms(c) (!granted || c == deposed && !deposedKnows || !RULE(Confirm))

// A permit counts only for the request that is still open.
inline closeRequest() {
	latePermit = latePermit && !RULE(FreshPermit)
}

// The lease counts from the send time that the echo returns, not from its arrival.
inline handleEcho() {
	lease = min(lease, (RULE(EchoTime) -> sent : 0))
	if
	:: permit && wantsToStart -> running = 1; closeRequest()
	:: else
	fi
}

// A coordinator counts a promise from the send time of its heartbeat. So does the lease of its own node.
#define heartbeatSent (RULE(HeartbeatTime) -> sent : 0)
inline handleAnswer(echoIsLate) {
	if
	:: from != LEARNER -> heard[to] = min(heard[to], heartbeatSent)
	:: else
	fi
	if
	:: to == leader && from == partner ->
		answered = min(answered, heartbeatSent)
		lastRenewal = (count || !RULE(SameCount) -> 0 : lastRenewal)
	:: to == leader && from == owner && RULE(SinceAnswer) -> lastRenewal = 0
	:: else
	fi

	permit = (permit || to == owner) && confirms(to)
	if
	:: mayEcho(to) && to == owner -> sent = heard[to]; handleEcho()
	:: mayEcho(to) && from == owner && !echoIsLate -> handleEcho()
	:: mayEcho(to) && from == owner && echoIsLate -> from = 0; to = 0; count = 0; delay(echo)
	:: else
	fi
}

// ---- Elections

// Two voters elect one of them. A coordinator does not vote.
#define mayVote(v) (v != LEARNER && !leads(v) && v != dead && (promise[v] == 0 || !RULE(Promise)))
#define electable  (mayVote(m) && (mayVote(NEXT) || mayVote(LAST)) && (leader == NOBODY || !goodNetwork))
inline elect(c, other) {
	if
	:: leader != NOBODY -> deposed = leader; deposedKnows = granted
	:: else
	fi
	leader = c; partner = other; answered = PROMISE
	// An earlier coordinator may have renewed the lease until now. The wait begins with the partner's first answer.
	newCount = RULE(SinceElection)
	lastRenewal = (RULE(SinceElection) -> 0 : RESET)
}

// A coordinator steps down. If it says so, or its next daemon does, the promises to it end early.
inline stepDown(c) {
	for (i : 0 .. 2) {
		promise[i] = (promisedTo[i] == c && c != dead -> 0 : promise[i])
		promisedTo[i] = (promisedTo[i] == c -> NOBODY : promisedTo[i])
	}
	if
	:: c == leader -> leader = NOBODY
	:: else -> deposed = NOBODY; deposedKnows = 0
	fi
	heard[c] = PROMISE
}

// A new daemon knows neither the promises nor the extensions of the previous one. It assumes a promise, and its first
// answer counts as an extension. It inherits the lease.
inline restart(v) {
	promise[v] = (RULE(PromiseAtStart) -> PROMISE : 0)
	promisedTo[v] = NOBODY
	newCount = (v == partner -> RULE(NewDaemon) : newCount)
}

// ---- Extension

// A voter returns the owner's Hello only if it does not lead, and no coordinator relies on its promise.
#define isFree(v)    ((!leads(v) || !RULE(ExtendIfNoLead)) && (promise[v] == 0 || !RULE(ExtendIfFree)))
#define mayExtend(v) (RULE(Extend) && v != LEARNER && v != dead && owner != dead && isFree(v))
inline returnHello(v) {
	newCount = newCount || v == partner && RULE(CountExtensions)
	from = v
}

// A second voter completes the majority; the owner's own vote counts too. The lease counts from the Hello's send time.
#define completes(v, first) (mayExtend(v) && (v != first || !RULE(ExtendByMajority)))
inline extend(v) {
	lease = min(lease, (RULE(HelloTime) -> sent : 0))
	returnHello(v)
}

// ---- Failover

// The leader waits until the watchdog must have reset the owner. A partner whose promise has ended may be extending
// the lease right now.
#define mayBeExtending (answered == PROMISE && RULE(EndedPromise))
#define surelyReset    (lastRenewal >= (RULE(AwaitReset) -> RESET : GRACE) && !mayBeExtending)
#define mayGrant       (partner != NOBODY && surelyReset)

// ---- Time

// An age stops growing when nothing depends on it any more. So a search covers runs of any length.
#define grow(age, limit) age = min(age + 1, limit)
inline tick() {
	for (i : 0 .. 2) {
		promise[i] = max(promise[i] - 1, 0)
		promisedTo[i] = (promise[i] == 0 -> NOBODY : promisedTo[i])
		grow(heard[i], PROMISE)
	}
	grow(answered, PROMISE); grow(lastRenewal, RESET); grow(lease, RESET)
	grow(lateAge, (late == answer && lateFrom != owner -> PROMISE : (late -> RESET : 0)))
	waited = (dead == owner && leader != NOBODY && !granted -> waited + 1 : 0)
	if
	:: !hasLease -> closeRequest()
	:: else
	fi
	// The watchdog is fed only until stop_time after the lease, and then resets the node.
	running = running && !(RULE(StopFeeding) && lease == RESET)
}

// On a good network a tick ends only when its messages have arrived, and the leader has decided.
#define answerIsDue(v) (mayAnswer(leader, v) && promise[v] < PROMISE)
#define helloIsDue(v)  (mayExtend(v) && completes((v + 1) % 3, v) && lease > 0)
#define echoIsDue      (leader != NOBODY && owner != dead && lease > 0 && mayEcho(leader))
#define isDue(v)       (answerIsDue(v) || helloIsDue(v))
#define mayTick        (!goodNetwork || !(isDue(0) || isDue(1) || isDue(2) || echoIsDue || mayGrant))

// ---- The steps

inline die(v) {
	dead = v
	running = running && v != owner
	if
	:: leads(v) -> stepDown(v)
	:: else
	fi
}

// After each step: check the properties. Then drop what can no longer matter, so that fewer states differ.
#define renewsNothing (lateAge >= lease && !latePermit && RULE(EchoTime) && RULE(HelloTime))
inline finish() {
	check(OneOwner, !(granted && running))
	check(Undisturbed, !(goodNetwork && running && !hasLease))
	check(FailsOver, waited <= RESET)
	if
	:: late == answer && !leads(lateTo) || (late == echo || late == hello) && renewsNothing -> takeLate()
	:: else
	fi
	if
	:: granted || leader == owner || leader == NOBODY -> partner = NOBODY; newCount = 0; answered = PROMISE; lastRenewal = 0
	:: else
	fi
	from = 0; to = 0; sent = 0; count = 0; permit = 0; i = 0
}

proctype member(byte m) {
	do
	:: atomic {
		if
		:: step(mayAnswer(leader, m), sendAnswer(leader, m); handleAnswer(false))
		:: step(mayAnswer(leader, m) && mayBeLate, sendAnswer(leader, m); delay(answer))
		:: step(mayAnswer(leader, m) && mayBeLate && m == owner, sendAnswer(leader, m); handleAnswer(true))
		:: m == LEARNER && mayAnswer(deposed, m) ->
			if
			:: step(true, sendAnswer(deposed, m); handleAnswer(false))
			:: step(mayBeLate, sendAnswer(deposed, m); delay(answer))
			:: step(mayBeLate, sendAnswer(deposed, m); handleAnswer(true))
			fi
		:: step(late == answer && m == owner, takeLate(); handleAnswer(false))
		:: step(late == echo && m == owner, takeLate(); handleEcho())

		:: step(electable && NEXT != owner, elect(m, NEXT))
		:: step(electable && LAST != owner, elect(m, LAST))
		:: step(leads(m) && !goodNetwork, stepDown(m))
		:: step(m != LEARNER && !leads(m) && !goodNetwork, restart(m))

		:: step(mayExtend(m) && completes(NEXT, m), returnHello(m); extend(NEXT))
		:: step(mayExtend(m) && m != owner && mayBeLate, returnHello(m); delay(hello))
		:: step(late == hello && completes(m, lateFrom), takeLate(); extend(m))

		:: step(m == owner && running && !goodNetwork, running = 0) // it stops the group, or loses power
		:: step(goodNetwork && dead == NOBODY, die(m))
		:: step(m == leader && mayGrant, granted = 1)
		:: step(m == owner && mayTick, tick())
		fi
		d_step { finish() }
	}
	od
}

init {
	atomic {
		removeRule()
		if :: goodNetwork = 0 :: goodNetwork = 1 fi
		if :: owner = 0 :: owner = LEARNER; run member(LEARNER) fi
		run member(0); run member(1); run member(2)
	}
}

// Fork, heal, confirmation and reboot, without time. docs/internals/simulator.md says how to read this.
//
// There are two or three members, and one group. Members lose power, shut down and boot, and the network splits in any
// way. What lease.pml shows is taken as given: an owner without quorum has stopped before the wait for it ends.

#include "rules.h"

// The rules, each with the property that fails without it, and its function.
mtype = {
	KnownStopped,    // OneOwner     coordinator/grant.go:knownStopped
	JoinFirst,       // OneOwner     local/operate.go:start
	StopWithout,     // OneOwner     state/group.go:SurvivesLeaseExpiry
	KeepIfAbsent,    // Undisturbed  state/voters.go:AbsentVoters
	Goodbye,         // CleanLeave   coordinator/admission.go:decideLeave
	NotToWitness,    // Progress     coordinator/admission.go:decideLeave
	TakeOver,        // Progress     consensus/two_node.go:takeOver
	WaitAfterBoot,   // OneOwner     consensus/two_node.go:takeoverIsDue
	FenceFirst,      // OneOwner     consensus/fence_race.go:handleResult
	BootedAlone,     // OneOwner     state/voters.go:AwaitedAfterBoot
	NothingStarts,   // Progress     state/voters.go:AwaitedAfterBoot
	JoinEndsWait,    // Progress     state/voters.go:updateUnconfirmed
	ConfirmPeer,     // Progress     consensus/confirm_fenced.go:forkOnConfirmation
	Recover,         // Progress     consensus/recovery.go:ConfirmLost
	ConfirmAll,      // OneOwner     consensus/recovery.go:lostVoters
	SameLineage,     // Progress     consensus/recovery.go:isEmpty
	ConfirmRecovers, // Progress     state/fencing.go:recoverIfLastUnconfirmed
	LaterRecovery,   // OneOwner     consensus/recovery.go:resolveMeeting
	Heal,            // Progress     consensus/heal.go:meet
	KeepOne          // Progress     splitbrain/split_brain.go:prefers
}

bit OneOwner = 1    // the group runs at most once, unless one of the exceptions has occurred
bit Undisturbed = 1 // a group that requires nothing outlasts a loss of quorum while another voter is known to be absent
bit CleanLeave = 1  // one of a pair that shuts down cleanly causes neither a takeover nor a fence race
bit Progress = 1    // once the faults end, the members that are up run the group once; see isSettled

// The setup. A set of members has one bit for each.
mtype = { majority, takeover, fence, wait, nothing, quorum, fencing }
mtype policy // two_node, or majority for three members
mtype bootAlone = wait
mtype requires
byte members, nodes // the members that are not nodes are witnesses

// The world, and each member.
byte up
byte linked     // these members reach each other, and the rest reach nobody
byte running    // the group
byte lineage[3] // of its store; a later fork has a higher number
byte joined     // the log has admitted it in this boot and lineage
byte heard      // it is one of a pair, and this daemon has heard the other in its lineage
byte bootedSole // it has booted as the only voter, and has not joined since
byte absentSeen // it runs the group, and its log says that another voter is absent

// Each lineage. raft is taken as given, so a lineage has one log.
#define NEWEST 3 // the number of a fork, until the end of its step
#define NONE   4
byte voters[4]
byte out[4]         // shut down, fenced or confirmed, and not admitted since
byte unconfirmed[4] // awaited, because the sole voter has booted alone

// For the properties only.
byte chosen // the lineage that the operator's newest confirmation has let continue
bit hasLeft // one of two voters has shut down cleanly, and no member has booted since
bit excused // one of the exceptions has occurred
bit calm    // the faults have ended
byte steps  // since then

// What follows from the above; see look.
byte reach[3]  // the members that it reaches, itself included
byte allies[3] // those of them that are in its lineage
byte decides   // the members that are in contact with a coordinator
byte overruled // those that hear a node of a later recovery

byte i, j, gone // used within a step, and zero between steps

// m is the member that takes a step, and ME the set of only that one.
#define ME           (1 << m)
#define mine         lineage[m]
#define is(set)      ((set) & ME)
#define size(set)    (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2 & 1))
#define inLineage(l) (((lineage[0] == l) | (lineage[1] == l) << 1 | (lineage[2] == l) << 2) & members)
#define unheard      (members & ~reach[m])
#define isPair       (policy != majority)
#define isSole       (voters[mine] == ME)

inline add(set, some)    { set = set | some }
inline remove(set, some) { set = set & ~some }

// look works out who reaches whom, and who has quorum. Members that reach each other exchange Hellos at once.
inline look() {
	linked = (size(linked & up) > 1 -> linked & up : 0)
	overruled = 0; decides = 0
	for (i : 0 .. 2) {
		reach[i] = (linked >> i & 1 -> linked : up & 1 << i)
		allies[i] = 0
		for (j : 0 .. 2) {
			allies[i] = allies[i] | (reach[i] >> j & 1 && lineage[j] == lineage[i]) << j
			// The later recovery wins, whatever majority the other lineage has. A witness is not believed in this.
			overruled = overruled | (!isPair && (reach[i] & nodes) >> j & 1 && lineage[j] > lineage[i] && RULE(LaterRecovery)) << i
		}
		gone = allies[i] & voters[lineage[i]]
		decides = decides | (2 * size(gone) > size(voters[lineage[i]]) && gone & nodes && !(overruled >> i & 1)) << i
	}
	heard = (isPair && allies[0] == members -> members : heard)
	// Exception: after a confirmation, two members that have not joined the survivors reach each other, but none of those.
	gone = ~inLineage(chosen) & members
	excused = excused || !isPair && size(linked & gone) > 1 && !(linked & nodes & ~gone)
}

inline powerOff(some) {
	remove(up, some); remove(running, some); remove(joined, some); remove(heard, some); remove(bootedSole, some)
	remove(absentSeen, some)
}

inline boot()  { add(up, ME); bootedSole = bootedSole | isSole << m; hasLeft = 0 }
inline link(n) { add(linked, ME); linked = linked | 1 << n }

// ---- The group

#define needsFencing (requires == fencing || policy == fence)

// Without quorum a node stops the group, unless the others must fence it first. It also keeps one that requires
// nothing while a voter is absent: the third has no majority then.
#define keepers   (needsFencing || !RULE(StopWithout) -> members : (RULE(KeepIfAbsent) -> absentSeen : 0))
#define expiring  (running & ~decides & ~keepers)
#define isAbsent  (policy == majority && requires == nothing && unheard != 0)

// A sole voter that has booted alone starts only what requires nothing.
#define acceptsRisk (requires == nothing && bootAlone != fence && RULE(NothingStarts))
#define awaited     (acceptsRisk || !RULE(BootedAlone) -> 0 : unconfirmed[mine])

// Every other node must report a stop, be out, or be silent until its lease has expired.
#define doubtful     (nodes & ~allies[m] & ~out[mine])
#define silenceHelps (!needsFencing && !(doubtful & (reach[m] | expiring)))
#define knownStopped (!(running & allies[m]) && (!doubtful || silenceHelps || !RULE(KnownStopped)))
#define mayStart     (is(nodes & decides) && (is(joined) || !RULE(JoinFirst)) && !awaited && knownStopped)
inline start() {
	// Exceptions for a group that requires nothing: an absent voter has returned unseen by the owner, or a sole voter
	// has booted alone.
	excused = excused || absentSeen || requires == nothing && bootAlone != fence && unconfirmed[mine]
	add(running, ME)
}

inline stopGroup() {
	remove(running, ME); remove(absentSeen, ME)
}

inline markOff(some) {
	out[mine] = out[mine] | some & nodes; remove(unconfirmed[mine], some)
}

// A silent node is fenced when a group that requires fencing waits for it.
#define mayFence (is(nodes & decides) && needsFencing && !awaited && doubtful & unheard)
inline fenceSilent() {
	gone = doubtful & unheard
	powerOff(gone); markOff(gone)
}

// After a heal, or the return of an absent voter, two nodes may run the group. One instance is kept.
#define isSecond (is(running & decides & joined) && running & allies[m] & ~ME && RULE(KeepOne))

// ---- Joining and leaving

// A sole voter that has booted waits for the other nodes, until any member has joined it.
#define endsWait (is(decides & joined) && !isSole && unconfirmed[mine] && RULE(JoinEndsWait))
inline join() {
	add(joined, ME); remove(out[mine], ME)
	if
	:: isSole && is(bootedSole) -> unconfirmed[mine] = nodes & ~ME
	:: else
	fi
	remove(bootedSole, ME)
}

// One of two voters gives up its vote, so that the other keeps quorum. But a witness cannot coordinate.
#define hasSuccessor (voters[mine] & nodes & ~ME || !RULE(NotToWitness))
inline leave() {
	hasLeft = isPair && voters[mine] == members && joined == members
	if
	:: size(voters[mine]) == 2 && hasSuccessor && RULE(Goodbye) -> remove(voters[mine], ME)
	:: else
	fi
	markOff(ME); powerOff(ME)
}

// ---- Fork and heal

// m becomes the only voter of a new lineage, in which the members off count as out.
inline fork(off) {
	voters[NEWEST] = ME; out[NEWEST] = 0; unconfirmed[NEWEST] = unconfirmed[mine] & ~ME
	mine = NEWEST; remove(bootedSole, ME); remove(heard, ME)
	markOff(off)
}

// One of a pair continues alone if it has known its peer since its boot, or if boot_alone allows it.
#define missesPeer    (isPair && is(up) && unheard)
#define takeoverIsDue (is(heard) || bootAlone == takeover || !RULE(WaitAfterBoot))
#define mayTakeOver   (missesPeer && policy == takeover && !isSole && takeoverIsDue && RULE(TakeOver))
inline takeOver() {
	check(CleanLeave, !hasLeft)
	// Exception: two_node = "takeover" in a partition, and boot_alone = "takeover".
	excused = excused || up == members && (is(heard) || bootAlone == takeover)
	fork(0)
}

// Under two_node = "fence" it powers the peer off first.
#define fencesAtBoot (bootAlone == fence && (isSole -> unconfirmed[mine] : !is(heard)))
#define mayRace      (missesPeer && policy == fence && (is(heard & voters[mine]) && !isSole || fencesAtBoot))
inline winRace() {
	check(CleanLeave, !hasLeft || isSole) // a sole voter fences only because of a boot
	gone = unheard
	if
	:: RULE(FenceFirst) -> powerOff(gone)
	:: else
	fi
	fork(gone)
}

// m gives up its lineage for that of the coordinator c, and keeps the group until it joins. If both of a pair
// coordinate, either may lose.
#define loses(c)    (isPair || lineage[c] > mine || !RULE(LaterRecovery))
#define yieldsTo(c) ((reach[m] & decides & ~allies[m]) >> c & 1 && loses(c) && RULE(Heal))
inline yield(c) {
	mine = lineage[c]
	remove(joined, ME); remove(bootedSole, ME); remove(voters[mine], ME)
}

// ---- haven node confirm-fenced. The operator is right: the members that it names are off.

#define areOff(some)   ((some) != 0 && !((some) & up))
#define mayConfirmPeer (missesPeer && !is(decides) && areOff(unheard) && RULE(ConfirmPeer))

// Of three, every member that is not heard has to be confirmed, with or without a vote: it may have continued since.
// One that is overruled, or of another lineage, has no vote here either.
#define survivors    (reach[m] & ~overruled & (RULE(SameLineage) -> allies[m] : members))
#define majorityLost (2 * size(survivors & voters[mine]) <= size(voters[mine]))
#define toConfirm    (RULE(ConfirmAll) -> unheard : unheard & voters[mine])
#define isLeaderless (is(nodes & up & ~overruled) && !(reach[m] & decides))
#define mayRecover   (!isPair && isLeaderless && majorityLost && areOff(toConfirm) && RULE(Recover))

// A sole voter that has booted alone coordinates, so there the confirmation is an entry. Of three it counts as the
// latest recovery, which the model writes as a fork.
#define mayConfirmAwaited (is(nodes & decides) && areOff(unconfirmed[mine]))

#define mayConfirm (mayConfirmPeer || mayRecover || mayConfirmAwaited)
inline confirm() {
	if
	:: !is(decides) -> gone = toConfirm; fork(gone)
	:: is(decides) && !isPair && RULE(ConfirmRecovers) -> gone = unconfirmed[mine] | out[mine]; fork(gone)
	:: else -> gone = unconfirmed[mine]; markOff(gone)
	fi
	chosen = mine
}

// ---- Progress

// The members that are up stay up, and reach each other. OneOwner is checked in the runs whose faults go on.
inline endFaults() {
	calm = 1; linked = up; excused = 1
}

// Without these two rules Progress fails too, which would hide the worse counterexample.
#define checksProgress (RULE(ConfirmAll) && RULE(LaterRecovery))

// At rest the group runs once, and every member that is up has joined one lineage and votes there.
#define isSettled (size(running) == 1 && (allies[m] & joined & decides & voters[mine]) == up)

// Where no operator may be needed for that. Elsewhere confirm-fenced has to be accepted, and to help.
#define allAreUp      (up == members)
#define hasMajority   (!isPair && voters[mine] == members && size(allies[m]) == 2)
#define outlivesPeer  (is(heard & voters[mine]) && !isSole && (policy == takeover || policy == fence))
#define bringsUpIPs   (isSole && requires == nothing)
#define bootsAlone    (bootAlone != wait && !is(heard))
#define needsNoHelp   (allAreUp || hasMajority || isPair && (outlivesPeer || hasLeft || bringsUpIPs || bootsAlone))

// ---- The steps

// A pair meets a fault between any two steps. Three members have many more states. They meet one only when Haven has
// no step left, which is what Promela's timeout means, and none after an exception.
#define isExposed (isPair || timeout)
#define mayFail   (isPair || !excused)

// After each step the lineages that a member still has are numbered from 0 again. So forks need no bound.
#define renumber(number) number = (number == i -> j : number)
inline finish() {
	j = 0
	for (i : 0 .. NEWEST) {
		if
		:: inLineage(i) ->
			voters[j] = voters[i]; out[j] = out[i]; unconfirmed[j] = unconfirmed[i]
			renumber(lineage[0]); renumber(lineage[1]); renumber(lineage[2]); renumber(chosen)
			j++
		:: else -> chosen = (chosen == i -> NONE : chosen)
		fi
	}
	for (i : j .. NEWEST) { voters[i] = 0; out[i] = 0; unconfirmed[i] = 0 }
	steps = steps + calm
	look()
	i = 0; j = 0; gone = 0
	chosen = (excused || isPair -> NONE : chosen)
	check(OneOwner, size(running) <= 1 || excused)
	check(Progress, steps < 20) // the members do not go round in circles
}

proctype member(byte m) {
end:	do
	:: atomic {
		if
		// Faults, and the operator.
		:: !calm && is(members) && isExposed ->
			if
			:: step(mayFail && is(up), powerOff(ME))
			:: step(mayFail && is(joined & decides), leave())
			:: step(mayFail && !is(up), boot())
			:: step(mayFail && is(linked), remove(linked, ME))
			:: step(mayFail && is(up) && up >> NEXT & 1, link(NEXT))
			:: step(mayFail && mayConfirm, confirm())
			:: step(m == 0 && checksProgress, endFaults())
			:: else
			fi

		// Haven.
		:: step(is(decides & ~joined), join())
		:: step(endsWait, unconfirmed[mine] = 0)
		:: step(is(decides & joined & ~voters[mine]) && !unconfirmed[mine], add(voters[mine], ME))
		:: step(mayStart, start())
		:: step(isSecond, stopGroup())
		:: step(is(expiring), check(Undisturbed, !is(absentSeen)); stopGroup())
		:: step(is(running & decides & joined) && isAbsent == !is(absentSeen), absentSeen = absentSeen ^ ME)
		:: step(mayFence, fenceSilent())
		:: step(mayTakeOver, takeOver())
		:: step(mayRace, winRace())
		:: step(yieldsTo(NEXT), yield(NEXT))
		:: step(yieldsTo(LAST), yield(LAST))

		// The faults have ended, and nothing happens by itself any more. The operator turns to any node with a store.
		:: calm && timeout && is(nodes & up & ~overruled) && !isSettled ->
			check(Progress, !needsNoHelp && mayConfirm)
			step(true, confirm())
		fi
		d_step { finish() }
	}
	od
}

init {
	atomic {
		removeRule()
		if
		:: policy = majority; members = 7; if :: nodes = 3 :: nodes = 7 fi
		:: policy = takeover; members = 3; nodes = 3; if :: skip :: bootAlone = takeover fi
		:: policy = fence; members = 3; nodes = 3; if :: skip :: bootAlone = fence fi
		fi
		if
		:: requires = nothing
		:: policy != takeover -> requires = quorum
		:: policy != takeover -> requires = fencing
		fi
		voters[0] = members
		run member(0); run member(1); run member(2)
	}
}

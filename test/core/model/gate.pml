// The gate for starts, with maintenance and starts by hand, without time. docs/internals/simulator.md says how to read this.
//
// The owner keeps its grant throughout. An administrator stops the group there, and starts it on the standby. The lease
// is that of lease.pml. Here a silent standby only comes to count as stopped at some point.

#include "rules.h"

// The rules, each with the property that fails without it, and its function.
mtype = {
	FreshProbe,     // RunsOnce  coordinator/gate.go:foundStopped
	BegunAfter,     // RunsOnce  local/gate.go:recordProbe
	NoDoubt,        // RunsOnce  local/gate.go:recordProbe
	StillActive,    // RunsOnce  coordinator/gate.go:reportsActive
	ProofOfSilence, // RunsOnce  coordinator/gate.go:stoppedWhileAbsent
	Unattended,     // RunsOnce  coordinator/grant.go:mayBeInMaintenance
	Thaw,           // RunsOnce  state/maintenance.go:awaitThaw
	ProbeForLeave,  // RunsOnce  coordinator/gate.go:hasProbedForLeave
	LeaveIsNoProof  // RunsOnce  state/maintenance.go:recordLeaveInMaintenance
}

bit RunsOnce = 1 // the owner does not start the group while it runs on the standby

// The log.
bit maintenance       // of the standby
bit thawing           // the standby has not confirmed the end of the maintenance
bit leftInMaintenance

// The owner.
bit ownerRuns = 1
bit starting // a start waits for its permit

// The standby.
mtype = { answering, silent, left, off }
mtype standby = answering
bit standbyRuns
bit knowsMaintenance
bit reported  // it reports the group as active or unknown
bit probing   // a probe is in progress,
bit forStart  // it has begun after the request for the present start,
bit saw       // and this is what it has seen
bit probedFor // it reports that it has probed for the present start
bit expired   // it has been silent for as long as its watchdog needs

// The assumptions. The administrator starts nothing while Haven is starting the group, and nothing on a node that has
// shut down outside a maintenance. Outside a maintenance, the standby gets to see what was started: it stays in contact
// until then, and its probe works.
#define mayStartByHand (!starting && !standbyRuns && (standby == answering || knowsMaintenance && maintenance))
#define isUnnoticed    (standbyRuns && !reported && !knowsMaintenance)

#define inMaintenance ((maintenance || thawing) && RULE(Unattended))
#define foundStopped  (standby == answering && (probedFor || !RULE(FreshProbe)) && (!reported || !RULE(StillActive)))
#define provenSilent  (standby == silent && (expired || !RULE(ProofOfSilence)) && !inMaintenance)
#define probedForLeave (maintenance || !knowsMaintenance && !standbyRuns || !RULE(ProbeForLeave))
#define isOut         (standby == off || standby == left && !leftInMaintenance)

proctype member(byte m) {
	do
	:: atomic {
		if
		// The administrator.
		:: step(ownerRuns, ownerRuns = 0)
		:: step(mayStartByHand, standbyRuns = 1)
		:: step(standbyRuns, standbyRuns = 0)
		:: step(!maintenance, maintenance = 1)
		:: step(maintenance, maintenance = 0; thawing = RULE(Thaw))

		// The standby learns of a maintenance, and of its end.
		:: step(standby == answering && maintenance && !knowsMaintenance && !isUnnoticed, knowsMaintenance = 1)
		:: step(standby == answering && !maintenance && knowsMaintenance, knowsMaintenance = 0; probing = 0; reported = 1)
		:: step(standby == answering && thawing && !knowsMaintenance, thawing = 0)

		// It probes, and stops what it finds unless it is in maintenance.
		:: step(standby == answering && !probing, probing = 1; forStart = starting; saw = standbyRuns)
		:: step(probing, probing = 0; reported = reported || saw; probedFor = starting && (forStart || !RULE(BegunAfter)))
		:: step(probing && knowsMaintenance, probing = 0; probedFor = starting && forStart && !RULE(NoDoubt))
		:: step(reported && (!knowsMaintenance || !standbyRuns) && !probing, standbyRuns = 0; reported = 0)

		// It falls silent, shuts down, is fenced, and returns.
		:: step(standby == answering && !isUnnoticed, standby = silent)
		:: step(standby == silent && !expired, expired = 1; standbyRuns = standbyRuns && (knowsMaintenance || !reported))
		:: step(standby == answering && !reported && probedForLeave, standby = left; leftInMaintenance = maintenance && RULE(LeaveIsNoProof))
		:: step(standby != off, standby = off; standbyRuns = 0; knowsMaintenance = 0; leftInMaintenance = 0)
		:: step(standby == silent, standby = answering; expired = 0)
		:: step(standby == left || standby == off, standby = answering; reported = 1; probing = 0; probedFor = 0; expired = 0; leftInMaintenance = 0)

		// The owner.
		:: step(!ownerRuns && !starting, starting = 1; forStart = 0; probedFor = 0)
		:: step(starting && (foundStopped || provenSilent || isOut), starting = 0; ownerRuns = 1; check(RunsOnce, !standbyRuns))
		fi
	}
	od
}

init {
	atomic {
		removeRule()
		run member(0)
	}
}

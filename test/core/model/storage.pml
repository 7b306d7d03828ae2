// A failover of storage that fences itself, without time. docs/internals/simulator.md says how to read this.
//
// The old owner falls silent, and may run on for any time: its watchdog may be paused with it. The lease is that of
// lease.pml. Here it only ends at some point, and the old owner's address expires after that.

#include "rules.h"

// The rules, each with the property that fails without it, and its function.
mtype = {
	Inspected,   // OneWriter  coordinator/self_fencing.go:decideSelfFencing
	SameLine,    // OneWriter  state/self_fencing.go:FencesItself
	NotAlone,    // OneWriter  state/self_fencing.go:FencesItself
	LatestOwner, // OneWriter  state/newest_copy.go:RejectNewest
	HoldAddress, // OneServer  local/self_fencing.go:awaitsPreviousOwner
	AwaitExpiry, // OneServer  coordinator/self_fencing.go:isVacated
	AwaitReport  // OneServer  coordinator/self_fencing.go:isVacated
}

bit OneWriter = 1 // once the new owner has started the storage, the old one acknowledges no write
bit OneServer = 1 // once the new owner has the address, no client reaches the old one, which could grant a lock

// The log.
bit found   // the owner has found that the group fences itself
bit changed // the configuration has changed since
bit alone   // only the old owner has the newest data
bit granted, held

// The old owner.
bit unfenced // it runs something that no storage fences: a service, or DRBD with another protocol
bit oldRuns = 1, oldAddress = 1, hasLease = 1, silent
bit connected = 1 // its storage reaches that of the new owner

// The new owner.
bit newStorage, newAddress

#define fencesItself (found && (!changed || !RULE(SameLine)) && (!alone || !RULE(NotAlone)))

// A Primary that has lost its peer is frozen until the log has recorded that it may write alone.
#define oldWrites (oldRuns && (unfenced || connected || alone))

// The grant may also be an operator's forced move, so it does not depend on who has the newest data.
#define mayGrant   (!granted && silent && (fencesItself || !oldRuns))
#define mayPromote (granted && !newStorage && !(connected && oldRuns))
#define hasExpired (silent && (!hasLease && !oldAddress || !RULE(AwaitExpiry)))
#define isReported (!silent && (!oldAddress || !RULE(AwaitReport)))

proctype member(byte m) {
	do
	:: atomic {
		if
		:: step(!silent && !granted && oldRuns, found = !unfenced || !RULE(Inspected); changed = 0)
		:: step(!silent && !granted, unfenced = 1; changed = 1) // a new line
		:: step(!silent && !connected && (!granted || !RULE(LatestOwner)), alone = 1)

		:: step(true, silent = !silent; hasLease = hasLease || !silent)
		:: step(connected, connected = 0)
		:: step(silent && hasLease, hasLease = 0)
		:: step(oldAddress && (!hasLease || granted), oldAddress = 0) // it expires, or is stopped
		:: step(oldRuns && !oldAddress, oldRuns = 0)                  // it stops the rest, or is reset

		:: step(mayGrant, granted = 1; held = oldRuns)
		:: step(mayPromote, newStorage = 1)
		:: step(held && (hasExpired || isReported), held = 0)
		:: step(newStorage && (!held || !RULE(HoldAddress)), newAddress = 1)
		fi
		d_step {
			check(OneWriter, !(newStorage && oldWrites))
			check(OneServer, !(newAddress && oldAddress))
		}
	}
	od
}

init {
	atomic {
		removeRule()
		run member(0)
	}
}

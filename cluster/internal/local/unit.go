package local

import (
	"time"

	"haven/cluster/protocol"
	"haven/cluster/unitstate"
	"haven/internal/clock"
)

// A kept unit always has one WatchUnit or StartUnit in progress, whose answer leads to the next. So each start follows
// directly on a state in which the unit was down. The first start is immediate, and later ones back off. Haven yields to
// systemd's own actions, such as Restart=, to a package manager that has stopped the unit, and to a shutdown.

const (
	minUnitBackoff = time.Second     // before a unit is started again; doubled each time
	maxUnitBackoff = 4 * time.Second // the clients may be waiting for this unit on all nodes
	stableUptime   = time.Minute     // resets the back-off

	activeUnitInterval   = 5 * time.Second // finds the end of a unit that has no main process
	inactiveUnitInterval = time.Second

	// plannedWorkLimit is how long a package's upgrade may keep a unit stopped, and how long a start or stop by somebody
	// else counts as a restart.
	plannedWorkLimit = 10 * time.Minute
)

// setKept begins or ends keeping the unit running.
func (x *instance) setKept(keep bool) {
	if keep == x.isKept() {
		return
	}
	x.local.Emit(protocol.KeepUnit{Unit: x.def.Everywhere, Keep: keep})
	if !keep {
		x.onUnit(keepingEnded)
		x.awaited = 0
		return
	}
	x.onUnit(keepingBegan)
	x.backoff = 0
	x.upSince = clock.Instant{}
	x.downSince = clock.Instant{}
	x.watchUnit(0)
}

// watchUnit asks for the unit's next state.
func (x *instance) watchUnit(after time.Duration) {
	ln := x.local
	ln.OpSeq++
	x.awaited = ln.OpSeq
	ln.Emit(protocol.WatchUnit{ID: x.awaited, Unit: x.def.Everywhere, After: after, UntilEnd: !x.upSince.IsZero()})
}

// unitWatched decides what follows from the unit's newest state.
func (x *instance) unitWatched(status unitstate.Status) {
	if status.State == unitstate.Active {
		x.noteActive()
		x.watchUnit(activeUnitInterval)
		return
	}

	x.upSince = clock.Instant{}
	x.noteCrash(status)
	if status.State.IsDown() {
		x.startWhenDue(status)
		return
	}
	x.downSince = clock.Instant{}
	x.watchUnit(inactiveUnitInterval)
}

func (x *instance) noteActive() {
	now := x.local.Now
	x.onUnit(unitFoundActive)
	x.downSince = clock.Instant{}
	if x.upSince.IsZero() {
		x.upSince = now
	}
	if x.backoff == 0 || now.Shortest(x.upSince) >= stableUptime {
		x.backoff = minUnitBackoff
	}
}

// noteCrash counts a crash at once, because the unit's own Restart= may soon cover it up.
func (x *instance) noteCrash(status unitstate.Status) {
	switch status.State {
	case unitstate.Looping:
		x.noteEnd(status.Reason, status.Output)
	case unitstate.Failed, unitstate.Recovering:
		if x.hasRun() {
			x.noteEnd(status.Reason, status.Output)
		}
		x.onUnit(unitFoundCrashed)
	}
}

// startWhenDue starts a unit that is down, or else keeps watching it.
func (x *instance) startWhenDue(status unitstate.Status) {
	ln := x.local
	if x.downSince.IsZero() {
		x.downSince = ln.Now
	}
	if wait := x.backoff - ln.Now.Longest(x.downSince); wait > 0 {
		x.watchUnit(min(wait, inactiveUnitInterval))
		return
	}
	if status.ShuttingDown || x.awaitsPackageManager(status) {
		x.watchUnit(inactiveUnitInterval)
		return
	}

	// Until now, the stop could have been the first half of a restart by hand.
	if x.unit == unitRunning && status.State == unitstate.Stopped {
		x.noteEnd(status.Name+" has stopped unexpectedly", status.Output)
	}
	x.onUnit(unitStartOrdered)
	x.backoff = min(max(2*x.backoff, minUnitBackoff), maxUnitBackoff)
	x.downSince = clock.Instant{}
	ln.OpSeq++
	x.awaited = ln.OpSeq
	ln.Emit(protocol.StartUnit{ID: x.awaited, Unit: x.def.Everywhere})
}

// awaitsPackageManager reports whether a package manager has stopped the unit, and still has time to start it. If Haven
// started the unit in between, the old program or settings would stay in use.
func (x *instance) awaitsPackageManager(status unitstate.Status) bool {
	if !status.Installing || status.State != unitstate.Stopped {
		return false
	}
	if x.unit == unitRunning {
		x.upgradeAt = x.local.Now
	}
	x.onUnit(unitFoundInUpgrade)
	return x.unit == unitUpgrading && x.local.Now.Shortest(x.upgradeAt) < plannedWorkLimit
}

func (x *instance) startEnded(ev protocol.UnitStarted) {
	if ev.OK {
		x.onUnit(unitFoundActive)
	} else {
		x.noteEnd(ev.Reason, ev.Output)
		x.onUnit(unitStartFailed)
	}
	x.watchUnit(0)
}

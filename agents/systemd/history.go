package systemd

import (
	"sync"
	"time"

	"haven/internal/clock/sysclock"
)

// history is what this daemon remembers of units, because systemd does not. The zero value is ready for use. It is safe
// for concurrent use.
type history struct {
	mu        sync.Mutex
	shortRuns map[string]shortRuns // by unit
	upgrades  map[string]upgrade   // by unit
	queued    map[string]queuedJob // by unit
}

// queuedJob is a job that waits for other units.
type queuedJob struct {
	id   uint32
	seen time.Duration // when it was first found, on CLOCK_MONOTONIC
}

// shortRuns is a series of runs of one service, each of which has ended within shortRun.
type shortRuns struct {
	count   int
	started time.Duration // state.Started of the last one
}

// countShortRuns takes note of a unit's state. If the unit has just exited cleanly after a short run, countShortRuns
// returns the length of the series, and otherwise 0. A series begins anew after maxShortRuns.
func (h *history) countShortRuns(s state) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !s.hasEndedAsPlanned() {
		if s.isDown() || s.isUp() && !isWithin(s.Started, shortRun) {
			delete(h.shortRuns, s.ID)
		}
		return 0
	}
	if s.lastRun() >= shortRun || s.hasOutlivedLimit() {
		delete(h.shortRuns, s.ID)
		return 0
	}

	series := h.shortRuns[s.ID]
	if series.started != s.Started {
		series = shortRuns{count: series.count%maxShortRuns + 1, started: s.Started}
	}
	if h.shortRuns == nil {
		h.shortRuns = map[string]shortRuns{}
	}
	h.shortRuns[s.ID] = series
	return series.count
}

// lastChange returns when a unit has last changed, on CLOCK_MONOTONIC. A job that waits in the queue is a change too, for
// which systemd has no timestamp. Otherwise a unit that was stopped long ago would count as stalled while it waits for
// another one, as Debian's postfix.service does for postfix@-.service.
func (h *history) lastChange(s state) time.Duration {
	if !s.isIdle() || s.Job == 0 {
		return s.Changed
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.queued == nil {
		h.queued = map[string]queuedJob{}
	}
	if h.queued[s.ID].id != s.Job {
		h.queued[s.ID] = queuedJob{id: s.Job, seen: sysclock.Monotonic()}
	}
	return max(s.Changed, h.queued[s.ID].seen)
}

// upgrade is a stop of a unit by a package manager.
type upgrade struct {
	stop  time.Duration // the unit's state.Ended, which tells this stop from the next
	since time.Time     // when it was first found
}

// beginUpgrade notes that a package manager has stopped a unit, and returns for how long that has been known.
func (h *history) beginUpgrade(unit string, stop time.Duration) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.upgrades == nil {
		h.upgrades = map[string]upgrade{}
	}
	if known, ok := h.upgrades[unit]; !ok || known.stop != stop {
		h.upgrades[unit] = upgrade{stop: stop, since: time.Now()}
	}
	return time.Since(h.upgrades[unit].since)
}

// isInUpgrade reports whether beginUpgrade has been called for a unit, and endUpgrade has not.
func (h *history) isInUpgrade(unit string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, ok := h.upgrades[unit]
	return ok
}

func (h *history) endUpgrade(unit string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.upgrades, unit)
}

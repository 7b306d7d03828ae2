package systemd

import (
	"sync"
	"time"
)

// history is what this daemon remembers of units, because systemd does not. The zero value is ready for use. It is safe
// for concurrent use.
type history struct {
	mu        sync.Mutex
	shortRuns map[string]shortRuns // by unit
	upgrades  map[string]time.Time // by unit: since when it has been found stopped beside a package manager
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

// beginUpgrade notes that a package manager has stopped a unit, and returns for how long that has been known.
func (h *history) beginUpgrade(unit string) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.upgrades == nil {
		h.upgrades = map[string]time.Time{}
	}
	if h.upgrades[unit].IsZero() {
		h.upgrades[unit] = time.Now()
	}
	return time.Since(h.upgrades[unit])
}

// isInUpgrade reports whether beginUpgrade has been called for a unit, and endUpgrade has not.
func (h *history) isInUpgrade(unit string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.upgrades[unit].IsZero()
}

func (h *history) endUpgrade(unit string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.upgrades, unit)
}

package checks

import (
	"time"

	"haven/config"
)

// state counts a target's probe results.
type state struct {
	health    Health
	successes int // consecutive successful probes
	failures  int // consecutive failed probes, not counting retries
	retries   int // retries of the current failed probe
}

// record records a result. It reports whether the health has changed, and whether a
// failed probe must be retried before it counts.
func (s *state) record(result Result, c config.HealthCheck, now time.Time, took time.Duration) (changed, retry bool) {
	h := &s.health
	if result.Unable {
		h.Unable = result.Reason
		return false, false
	}
	h.Unable = ""
	h.Probes++

	if !result.OK {
		h.Reason = result.Reason
		h.Cause = result.Cause
		s.successes = 0
		if h.Up && s.retries < c.Retry {
			s.retries++
			return false, true
		}
		s.retries = 0
		s.failures++
		alreadyDown := h.Known && !h.Up
		if s.failures < c.Fall || alreadyDown {
			return false, false
		}
		h.Up = false
		h.Known = true
		h.Since = now
		return true, false
	}

	s.failures = 0
	s.retries = 0
	s.successes++
	h.Passed = now.Add(-took)
	weight := h.Weight
	h.Weight = result.Weight
	h.Detail = result.Reason
	if h.Up {
		h.Reason = ""
		h.Cause = ""
		return h.Weight != weight, false
	}
	if s.successes < c.Rise {
		return false, false
	}
	h.Up = true
	h.Known = true
	h.Since = now
	h.Reason = ""
	h.Cause = ""
	return true, false
}

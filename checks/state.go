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
	connects  int // connect-only probes since the last full one
}

// nextIsConnectOnly reports whether the next probe only connects. That requires a server
// that is up and passed its last probe: a connection alone must not bring a
// server back or clear a failure.
func (s *state) nextIsConnectOnly(c config.HealthCheck) bool {
	lastProbePassed := s.failures == 0 && s.retries == 0 && s.successes > 0
	return s.health.Up && lastProbePassed && s.connects < c.Connects
}

// record records a result. It reports whether the health has changed, and whether a
// failed probe must be retried before it counts.
func (s *state) record(result Result, connectOnly bool, c config.HealthCheck, now time.Time, took time.Duration) (changed, retry bool) {
	h := &s.health
	if result.Unable {
		h.Unable = result.Reason
		return false, false
	}
	h.Unable = ""
	h.Probes++
	if connectOnly {
		s.connects++
	} else {
		s.connects = 0
	}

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
	if !connectOnly {
		h.Weight = result.Weight
		h.Detail = result.Reason
	}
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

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

// depth is how much of a check one probe performs.
type depth int

const (
	fullProbe   depth = iota
	connectOnly       // see config.HealthCheck.Connects
)

// nextDepth returns the depth of the next probe. The probe only connects if the server is up and has passed its last
// probe: a connection alone must not bring a server back or clear a failure.
func (s *state) nextDepth(c config.HealthCheck) depth {
	// A ping in place of a connection would pass for a dead daemon, and fail for a healthy daemon behind a firewall.
	canConnect := c.Protocol() == "tcp" && c.Proxy == ""
	lastProbePassed := s.failures == 0 && s.retries == 0 && s.successes > 0
	if canConnect && s.health.Up && lastProbePassed && s.connects < c.Connects {
		return connectOnly
	}
	return fullProbe
}

// record records a result. It reports whether the health has changed, and whether a
// failed probe must be retried before it counts.
func (s *state) record(result Result, d depth, c config.HealthCheck, now time.Time, took time.Duration) (changed, retry bool) {
	h := &s.health
	if result.Unable {
		h.Unable = result.Reason
		return false, false
	}
	h.Unable = ""
	h.Probes++
	if d == connectOnly {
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
	if d == fullProbe {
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

package uplink

import (
	"fmt"
	"net/netip"
	"strings"
	"time"
)

// state is the dampened state of the uplink, for one set of hosts.
type state struct {
	hosts   []*host
	newest  *host // sent the newest reply; nil: none yet
	started time.Time

	known        bool // up is valid
	up           bool
	differsSince time.Time // since when the replies contradict up; zero while the replies agree
}

type host struct {
	addr      netip.Addr
	lastReply time.Time
	err       error // why the newest request could not be sent
}

// update accepts the first result, and any change that has lasted long enough. It reports whether the state has
// changed.
func (s *state) update(now time.Time) bool {
	up := s.newest != nil && now.Sub(s.newest.lastReply) < maxReplyAge
	changed := false
	switch {
	case !s.known:
		changed = up || now.Sub(s.started) >= firstReplyTimeout
	case up == s.up:
		s.differsSince = time.Time{}
	case s.differsSince.IsZero():
		s.differsSince = now
	default:
		changed = now.Sub(s.differsSince) >= dampening
	}
	if changed {
		s.known = true
		s.up = up
		s.differsSince = time.Time{}
	}
	return changed
}

// reason explains the state to the operator.
func (s *state) reason(now time.Time) string {
	if s.up {
		return fmt.Sprintf("ping host %s is reachable", s.newest.addr)
	}
	var parts []string
	for _, h := range s.hosts {
		reason := "no answer"
		switch {
		case h.err != nil:
			reason = h.err.Error()
		case !h.lastReply.IsZero():
			reason = fmt.Sprintf("no answer for %s", now.Sub(h.lastReply).Round(time.Second))
		}
		parts = append(parts, fmt.Sprintf("%s (%s)", h.addr, reason))
	}
	return "no ping host is reachable: " + strings.Join(parts, ", ")
}

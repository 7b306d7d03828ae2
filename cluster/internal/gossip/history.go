package gossip

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/internal/clock"
)

// settleTime is how long a finding must last to be recorded in the history. A false rumor is refuted sooner, and the
// delay limits how fast a hostile witness can fill the history.
const settleTime = 2 * time.Second

// History turns lasting changes of the View into notices. The zero value is ready for use.
type History struct {
	findings []finding
	versions map[string]string // by member: the version in the last notice, or else the first version seen
}

// finding is something that a View shows, and that is worth a notice if it lasts.
type finding struct {
	kind  api.NoticeKind
	peer  string
	value string // the other end of a path, or a version

	since    clock.Instant
	reported bool
}

func (f finding) same(o finding) bool {
	return f.kind == o.kind && f.peer == o.peer && f.value == o.value
}

// Update takes a new View, and returns a notice for each reported finding that has ended. The notices of Update and Due
// have no Timestamp and no Node.
func (h *History) Update(v View, now clock.Instant) (notices []api.Notice) {
	current := h.find(v, now)
	for _, old := range h.findings {
		if i := slices.IndexFunc(current, old.same); i >= 0 {
			current[i] = old
		} else if old.reported {
			notices = append(notices, old.ended(v)...)
		}
	}
	h.findings = current
	return notices
}

// Due returns the notices for the findings that have lasted long enough by now. hasLeft reports whether a member has shut
// down cleanly, which is not a failure.
func (h *History) Due(now clock.Instant, hasLeft func(member string) bool) (notices []api.Notice) {
	for i := range h.findings {
		f := &h.findings[i]
		if f.reported || now.Shortest(f.since) < settleTime || f.kind == api.NoticeMemberFailed && hasLeft(f.peer) {
			continue
		}
		f.reported = true
		notices = append(notices, h.report(*f))
	}
	return notices
}

// find returns the findings of a View, as if they were all new.
func (h *History) find(v View, now clock.Instant) (found []finding) {
	if h.versions == nil {
		h.versions = map[string]string{}
	}
	for _, m := range v.Members {
		if !m.Alive {
			found = append(found, finding{kind: api.NoticeMemberFailed, peer: m.Name, since: now})
		}
		if h.versions[m.Name] == "" {
			h.versions[m.Name] = versionOf(m)
		}
		if version := versionOf(m); version != "" && version != h.versions[m.Name] {
			found = append(found, finding{kind: api.NoticeVersion, peer: m.Name, value: version, since: now})
		}
		for _, other := range v.unreached(m) {
			// A path is reported only if a relay still connects its ends. A member that nobody reaches is about to be declared
			// failed instead.
			if m.Name < other && v.Connected(m.Name, other, "") {
				found = append(found, finding{kind: api.NoticePathDown, peer: m.Name, value: other, since: now})
			}
		}
	}
	return found
}

func (h *History) report(f finding) api.Notice {
	switch f.kind {
	case api.NoticeMemberFailed:
		return f.notice(api.LevelWarn, f.kind, "member %s has failed: no response to pings", f.peer)
	case api.NoticePathDown:
		return f.notice(api.LevelWarn, f.kind, "%s and %s cannot reach each other directly", f.peer, f.value)
	}
	before := h.versions[f.peer]
	h.versions[f.peer] = f.value
	return f.notice(api.LevelInfo, f.kind, "%s now runs version %s (previously %s)", f.peer, f.value, before)
}

// ended returns the notice that a member or a path works again. There is none if the finding has ended for another
// reason, such as the failure of a member whose path was down.
func (f finding) ended(v View) []api.Notice {
	switch {
	case f.kind == api.NoticeMemberFailed && v.Alive(f.peer):
		return []api.Notice{f.notice(api.LevelInfo, api.NoticeMemberAlive, "member %s is reachable again", f.peer)}
	case f.kind == api.NoticePathDown && v.direct(f.peer, f.value):
		const format = "%s and %s can reach each other directly again"
		return []api.Notice{f.notice(api.LevelInfo, api.NoticePathUp, format, f.peer, f.value)}
	}
	return nil
}

func (f finding) notice(level api.NoticeLevel, kind api.NoticeKind, format string, a ...any) api.Notice {
	return api.Notice{Level: level, Kind: kind, Peer: f.peer, Text: fmt.Sprintf(format, a...)}
}

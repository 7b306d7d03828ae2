package page

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/internal/phrase"
)

const (
	maxEvents  = 30
	moveWindow = 60_000 // a grant within so many milliseconds of a release belongs to the same move
	clockSkew  = 3000   // tolerated between the timestamps of observations and decisions, in milliseconds
)

// event is a record in an operator's words. haven history has all records as they are.
type event struct {
	api.Notice
	Outage string // the length of the outage that the event has ended, if any
}

// internalKinds are the kinds of records that tell how Haven works inside, or repeat what another record says.
var internalKinds = []api.NoticeKind{
	api.NoticeContact, api.NoticeCoordinator, api.NoticeWaiting, api.NoticeHeal, api.NoticeAlone, api.NoticeThawed,
	api.NoticeStarted, api.NoticeStopped, api.NoticeDown, api.NoticeLeft, api.NoticeLate, api.NoticeDetach,
	api.NoticeSynchronous, api.NoticeArmed, api.NoticeTrim, control.KindMissed,
}

// routineKinds are the kinds that matter only as a warning.
var routineKinds = []api.NoticeKind{api.NoticeHook, api.NoticeWatchdog, api.NoticeNewest, api.NoticeLeaving,
	api.NoticeFound}

// advice matches a command in brackets. It is of no use once the event is past.
var advice = regexp.MustCompile(" \\(`[^`]*`\\)")

// eventsOf returns the last limit events, newest first. The records of a switchover or a failover become one event.
func eventsOf(records []control.Record, limit int) []event {
	var recent []control.Record
	for i := len(records) - 1; i >= 0 && len(recent) < 4*limit; i-- {
		if r := records[i]; isRelevant(r.Notice) {
			recent = append(recent, r)
		}
	}
	slices.Reverse(recent)
	var events []event
	for _, r := range control.Deduplicate(recent) {
		e := event{Notice: r.Notice}
		e.Text = eventText(r)
		i := lastAbout(events, r.Group)
		switch {
		case i < 0 || events[i].Others != r.Others:
		case r.Kind == api.NoticeUp && startedBy(r.Notice, events[i].Notice):
			events[i].Outage = phrase.Duration(time.Duration(r.Timestamp-r.Since) * time.Millisecond)
			continue
		case r.Kind == api.NoticeGrant && events[i].Kind == api.NoticeRelease && r.Timestamp-events[i].Timestamp < moveWindow:
			events = slices.Delete(events, i, i+1)
		}
		events = append(events, e)
	}
	slices.Reverse(events)
	return events[:min(len(events), limit)]
}

// startedBy reports whether earlier is the grant that has ended the outage in up.
func startedBy(up, earlier api.Notice) bool {
	return earlier.Kind == api.NoticeGrant && earlier.Node == up.Node && earlier.Timestamp > up.Since-clockSkew
}

// isRelevant reports whether the page lists a notice.
func isRelevant(n api.Notice) bool {
	if slices.Contains(internalKinds, n.Kind) {
		return false
	}
	if n.Level == api.LevelInfo && slices.Contains(routineKinds, n.Kind) {
		return false
	}
	return n.Kind != api.NoticeUp || n.Since > 0
}

// lastAbout returns the index of the last event about a group, or -1.
func lastAbout(events []event, group string) int {
	for i, e := range slices.Backward(events) {
		if e.Group == group && group != "" {
			return i
		}
	}
	return -1
}

// eventText returns the record's own text, unless that explains how Haven works inside.
func eventText(r control.Record) string {
	switch r.Kind {
	case api.NoticeLeaseExpired:
		return r.Node + " lost quorum"
	case api.NoticeOut:
		return r.Node + " shut down cleanly"
	case api.NoticeResolved:
		return strings.TrimPrefix(r.Describe(), health.ResolvedPrefix)
	case api.NoticeRejoin:
		return r.Node + " discarded its copy of the cluster state and is rejoining"
	}
	return advice.ReplaceAllString(r.Describe(), "")
}

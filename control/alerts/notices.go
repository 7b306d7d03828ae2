package alerts

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control/health"
)

// Notices turns the core's notices about one-off events into alerts, so that only one node reports each. A node reports
// its own observations; the coordinator reports the entries of the cluster's log. Without a coordinator, entries wait
// for the next coordinator. So an event can be sent twice when the coordinator changes, and is lost only if the machine
// about to send the event fails. Notices is safe for concurrent use.
type Notices struct {
	node string

	mu          sync.Mutex
	owners      health.Owners
	pending     []Event // log events, kept until the coordinator is known
	coordinator string  // as last seen
}

// maxPending is how many events are kept until the coordinator is known.
const maxPending = 4096

// NewNotices makes Notices for a node.
func NewNotices(node string) *Notices { return &Notices{node: node} }

// FromStatus takes the newest status. Once the coordinator is known, it returns the log events that this node must send.
func (s *Notices) FromStatus(st *api.Status) []Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owners.ObserveStatus(st)
	return s.flushPending(st.Coordinator)
}

// flushPending returns the waiting log events if this node must send them. A coordinator that has just stepped down
// still sends the events of its own term.
func (s *Notices) flushPending(coordinator string) []Event {
	was := s.coordinator
	s.coordinator = coordinator
	if coordinator == "" && was != s.node {
		return nil
	}
	events := s.pending
	s.pending = nil
	if coordinator != s.node && was != s.node {
		return nil
	}
	return events
}

// FromNotice returns the event for a notice about this node's own observations, or none.
// Notices from the log are queued for FromStatus, which is called after every change.
func (s *Notices) FromNotice(n api.Notice) []Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := eventOf(n)
	for _, move := range s.owners.ObserveNotice(n) {
		e.What = "moved"
		e.Fields["from"] = move.From
	}

	responsible := s.coordinator == s.node || s.coordinator == ""
	switch {
	case n.Replayed, isCondition(n):
		return nil
	case slices.Contains(fromStatus, n.Kind) && !responsible:
		return nil
	case n.Index == 0:
		return []Event{e}
	}
	s.pending = append(s.pending, e)
	if len(s.pending) > maxPending {
		s.pending = s.pending[1:]
	}
	return nil
}

// fromStatus lists the notices that every node derives from its status. The coordinator reports them.
var fromStatus = []api.NoticeKind{api.NoticeUp, api.NoticeDown, api.NoticeNoNodeLeft, api.NoticePromoted, api.NoticeKeptAside}

// conditions lists the notices about the beginning or the end of a problem. They are for the history: the
// tracker alerts the problem if it lasts.
var conditions = []api.NoticeKind{
	api.NoticeProblem, api.NoticeResolved,
	api.NoticeStartFailed, api.NoticeStopFailed, api.NoticeFailed, api.NoticeSoft, api.NoticeBlocked, api.NoticeUnblocked,
	api.NoticeMissingDependency, api.NoticePinned, api.NoticeUnfit, api.NoticeHookFailed, api.NoticeCheck,
	api.NoticeSilent, api.NoticeReturned, api.NoticeCrashLoop, api.NoticeDuplicateNode, api.NoticeBehind, api.NoticeCaughtUp,
	api.NoticeMemberFailed, api.NoticeMemberAlive, api.NoticePathDown, api.NoticePathUp, api.NoticeVersion,
	api.NoticeLeaseExpired, api.NoticeWaiting, api.NoticeAlone, api.NoticeForked, api.NoticeStalled,
	api.NoticeDisk,
}

func isCondition(n api.Notice) bool {
	if n.Kind == api.NoticeFencing {
		// The log has each stage. A node's own notices are about its attempts and its devices.
		return n.Index == 0 || n.Fence == api.FenceFailed
	}
	return slices.Contains(conditions, n.Kind)
}

// alarming lists the events that keep the level of their notice, because they leave no problem behind that would be
// alerted. All others are info: an operator has requested them, or they are steps of an incident.
var alarming = []api.NoticeKind{
	api.NoticeOutage, api.NoticeNoNodeLeft, api.NoticeFatal, api.NoticeEnded, api.NoticePaused, api.NoticeWatchdog,
	api.NoticeRejoin, api.NoticeDropped, api.NoticeKeptAside, api.NoticeNewest, api.NoticeUnadopted, api.NoticeIn,
}

// name is the kind and the keyword of an event. An empty field stands for the default.
type name struct {
	kind config.AlertKind
	what string
}

// eventNames has the events that are not named after their notice, or are not of the kind group or node.
var eventNames = map[api.NoticeKind]name{
	api.NoticeGrant:         {what: "starts"},
	api.NoticeRelease:       {what: "released"},
	api.NoticeFailure:       {what: "failed"},
	api.NoticeForget:        {what: "removed"},
	api.NoticeIn:            {what: "joined"},
	api.NoticeOut:           {what: "left"},
	api.NoticeRemove:        {what: "removed"},
	api.NoticeOutage:        {kind: config.AlertGroup},
	api.NoticeNoNodeLeft:    {kind: config.AlertGroup},
	api.NoticeContact:       {kind: config.AlertQuorum},
	api.NoticeCoordinator:   {kind: config.AlertQuorum},
	api.NoticeHeal:          {kind: config.AlertQuorum},
	api.NoticeRejoin:        {kind: config.AlertQuorum},
	api.NoticeFencing:       {kind: config.AlertFencing},
	api.NoticeConfiguration: {kind: config.AlertConfiguration},
	api.NoticeActivate:      {kind: config.AlertConfiguration},
	api.NoticeCanceled:      {kind: config.AlertConfiguration},
	api.NoticeRequest:       {kind: config.AlertRequest},
	api.NoticeDropped:       {kind: config.AlertRequest},
	api.NoticeAcknowledged:  {kind: config.AlertRequest},
}

// defaultKind returns the kind of an event that has none of its own.
func defaultKind(group string) config.AlertKind {
	if group != "" {
		return config.AlertGroup
	}
	return config.AlertNode
}

func eventOf(n api.Notice) Event {
	own := eventNames[n.Kind]
	e := Event{
		Kind:     cmp.Or(own.kind, defaultKind(n.Group)),
		What:     cmp.Or(own.what, string(n.Fence), string(n.Kind)),
		Level:    config.AlertInfo,
		Code:     n.Code,
		Group:    n.Group,
		Resource: n.Resource,
		Node:     cmp.Or(n.Peer, n.Node),
		By:       n.By,
		Text:     n.Text,
		Output:   n.Output,
		At:       time.UnixMilli(n.Timestamp),
		Fields:   map[string]string{"notice": string(n.Kind)},
	}
	if slices.Contains(alarming, n.Kind) {
		e.Level = config.AlertLevel(n.Level)
	}
	if n.Others != "" {
		e.Fields["others"] = n.Others
		e.Fields["count"] = strconv.Itoa(strings.Count(n.Others, " ") + 2)
	}
	if n.Index > 0 {
		e.Fields["index"] = strconv.FormatUint(n.Index, 10)
	}
	return e
}

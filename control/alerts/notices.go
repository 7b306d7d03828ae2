package alerts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/problem"
)

// Notices turns the core's notices into events, so that only one node reports
// each. A node reports its own observations; the coordinator reports the
// entries of the cluster's log. Without a coordinator, entries wait for the
// next one. So an event can be sent twice when the coordinator changes, and
// is lost only if the machine about to send it fails. It is safe for
// concurrent use.
type Notices struct {
	node  string
	moved func(group, from, to string)

	mu         sync.Mutex
	owner      map[string]string            // group → the newest owner
	lost       map[string]bool              // nodes that were seen to be lost
	quorumLost bool                         // this node has reported the loss of quorum
	failing    map[string]config.AlertLevel // this node's checks that fail, as reported
	reported   map[string]bool              // the conditions of the problems that this node has reported
	shared     map[string]map[string]bool   // those that are summaries, with the groups that still have a problem
	faults     faults
	pending    []Event // log events, kept until the coordinator is known

	coordinator string // as last seen
}

// maxPending is how many events are kept until the coordinator is known.
const maxPending = 4096

// NewNotices makes Notices for a node. moved is called, on every node, when a
// group has gone from one node to another; to is empty if it was only
// released.
func NewNotices(node string, moved func(group, from, to string)) *Notices {
	return &Notices{
		node:     node,
		moved:    moved,
		owner:    map[string]string{},
		lost:     map[string]bool{},
		failing:  map[string]config.AlertLevel{},
		reported: map[string]bool{},
		shared:   map[string]map[string]bool{},
		faults:   faults{},
	}
}

// FromStatus takes the newest status. It returns the events of this node's checks
// and, once the coordinator is known, the log events that this node must
// send.
func (s *Notices) FromStatus(st *api.Status) []Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range st.Nodes {
		// A node that has never been heard is not lost: the cluster is still forming.
		switch n.State {
		case api.NodeOffline, api.NodeFenced:
			if n.Boot != "" && st.Quorum {
				s.lost[n.Name] = true
			}
		case api.NodeOnline, api.NodeStandby, api.NodeMaintenance:
			delete(s.lost, n.Name) // its return was already reported
		}
	}
	for _, g := range st.Groups {
		if g.Owner != "" && s.owner[g.Name] == "" {
			s.owner[g.Name] = g.Owner
		}
	}
	return append(s.checkEvents(st), s.flushPending(st.Coordinator)...)
}

// flushPending returns the waiting log events if this node must send them. A
// coordinator that has just stepped down still sends those of its own term.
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

// FromNotice returns the events for a notice about this node's own observations.
// A NoticeProblem comes with its problems, worst first. A NoticeResolved must not be a summary.
// Notices from the log are queued for FromStatus, which is called after every change.
func (s *Notices) FromNotice(n api.Notice, problems ...problem.Problem) []Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n.Kind == api.NoticeResolved {
		if events, ok := s.resolveShared(n); ok {
			return events
		}
	}
	e, ok := s.event(n)
	if n.Replayed || !ok {
		return nil
	}
	if len(problems) > 0 {
		e.describe(problems)
	}
	if n.Index == 0 {
		return []Event{e}
	}
	s.pending = append(s.pending, e)
	if len(s.pending) > maxPending {
		s.pending = s.pending[1:]
	}
	return nil
}

// describe replaces a notice's single line with the parts of its problems.
func (e *Event) describe(problems []problem.Problem) {
	worst := problems[0]
	e.Text = worst.Headline
	if count := e.Fields["count"]; count != "" {
		e.Text += fmt.Sprintf(" (%s groups are affected)", count)
	}
	e.Cause = worst.Cause
	e.Output = worst.Output
	e.Impact = worst.Impact
	e.Fix = worst.Fix
	e.More = problems[1:]
}

// event converts a notice. ok is false if another source reports it better.
//
//nolint:gocyclo // one case for each kind of notice
func (s *Notices) event(n api.Notice) (e Event, ok bool) {
	e = Event{
		Kind:     config.AlertNode,
		What:     string(n.Kind),
		Level:    config.AlertLevel(n.Level),
		Group:    n.Group,
		Resource: n.Resource,
		Node:     n.Node,
		By:       n.By,
		Text:     n.Text,
		Output:   n.Output,
		At:       time.UnixMilli(n.Timestamp),
		Fields:   map[string]string{"notice": string(n.Kind)},
	}
	if n.Others != "" {
		e.Fields["others"] = n.Others
		e.Fields["count"] = strconv.Itoa(strings.Count(n.Others, " ") + 2)
	}
	if problem, ok := recoveries[recovery{n.Kind, n.Level}]; ok {
		e.resolve(problem)
	}
	if n.Index > 0 {
		e.Fields["index"] = strconv.FormatUint(n.Index, 10)
		return s.fromLogEntry(n, e)
	}
	if n.Group != "" {
		e.Kind = config.AlertGroup
	}
	if isDirectorNotice(n.Kind) {
		return e, false
	}
	switch n.Kind {
	case api.NoticeUp, api.NoticeDown, api.NoticeNoNodeLeft, api.NoticeProblem, api.NoticeResolved:
		return s.fromHealth(n, e)
	case api.NoticePromoted, api.NoticePrimaryAlone, api.NoticeInSync, api.NoticeKeptAside:
		return e, s.coordinator == s.node || s.coordinator == "" // every node concludes the same
	case api.NoticeStartFailed, api.NoticeStopFailed, api.NoticeFailed:
		// Reported from the log, which has the count and the consequence.
		return e, false
	case api.NoticeCheck:
		// Reported from the status, which shows whether it lasts.
		return e, false
	case api.NoticeMemberFailed, api.NoticeMemberAlive, api.NoticePathDown, api.NoticePathUp, api.NoticeVersion:
		// Every node notes these. The coordinator reports a lost node, and the status a path that stays down.
		return e, false
	case api.NoticeSilent:
		e.What = "lost"
		e.Node = n.Peer
		e.Fix = "check that " + n.Peer + " is powered on and running havend; haven link shows the network paths"
		s.lost[e.Node] = true
	case api.NoticeReturned:
		e.Node = n.Peer
		s.resolveLoss(&e)
	case api.NoticeDuplicateNode, api.NoticeBehind, api.NoticeCaughtUp:
		e.Node = n.Peer
	case api.NoticeLate:
		// Either it is harmless, or a "lost" event follows.
		e.Level = config.AlertInfo
		e.Node = n.Peer
	case api.NoticeLeaseExpired:
		e.Kind = config.AlertQuorum
		e.What = "lost"
		e.Fix = "run haven status on " + s.node + " to see which nodes it cannot reach"
		s.quorumLost = true
	case api.NoticeContact:
		e.Kind = config.AlertQuorum
		if s.quorumLost {
			s.quorumLost = false
			e.What = "regained"
			e.resolve(config.AlertError)
		}
	case api.NoticeCoordinator:
		// The loss or departure of the previous coordinator has its own event.
		e.Kind = config.AlertQuorum
		e.Level = config.AlertInfo
	case api.NoticeForked:
		e.Kind = config.AlertQuorum
		e.What = string(api.NoticeAlone)
	case api.NoticeAlone, api.NoticeWaiting, api.NoticeHeal, api.NoticeRejoin, api.NoticeStalled:
		e.Kind = config.AlertQuorum
	case api.NoticeFencing:
		e.Kind = config.AlertFencing
		switch n.Level {
		case api.LevelError:
			e.What = "failed"
		case api.LevelInfo: // a fence device works again
			e.resolve(config.AlertError)
		}
	case api.NoticeConfiguration:
		e.Kind = config.AlertConfiguration
	}
	return e, true
}

// fromHealth converts a notice that package health has derived from the status. If all nodes derive
// the same one, only the coordinator reports it.
func (s *Notices) fromHealth(n api.Notice, e Event) (Event, bool) {
	responsible := s.coordinator == s.node || s.coordinator == ""
	switch n.Kind {
	case api.NoticeDown:
		return e, s.coordinator == s.node
	case api.NoticeUp:
		if n.Level != api.LevelInfo {
			e.What = "outage"
			e.Resolved = true
		}
		for group := range n.Groups() {
			s.faults.end(groupFault(group), &e)
		}
		return e, s.coordinator == s.node
	case api.NoticeNoNodeLeft:
		for group := range s.owner {
			s.faults.begin(groupFault(group), e.Level)
		}
		e.Kind = config.AlertGroup
		return e, responsible
	}
	return s.fromProblem(n, e, responsible)
}

// fromProblem converts a NoticeProblem or a NoticeResolved. responsible means that this node reports what all
// nodes see.
func (s *Notices) fromProblem(n api.Notice, e Event, responsible bool) (Event, bool) {
	e.Node = cmp.Or(n.Peer, n.Node)
	e.Condition = problemCondition(n)
	e.Resolved = n.Kind == api.NoticeResolved
	if e.Resolved {
		s.faults.end(e.Condition, &e)
	} else {
		s.beginProblem(n)
	}
	if n.Others != "" && responsible {
		e.Condition += "\nand others"
		if s.shared[e.Condition] == nil {
			s.shared[e.Condition] = map[string]bool{}
		}
		for group := range n.Groups() {
			s.shared[e.Condition][group] = true
		}
		return e, true
	}

	local := n.Group == "" && n.Peer == ""
	// The node that has reported a problem also reports its end, which stops its reminders.
	responsible = responsible || local || s.reported[e.Condition]
	if responsible && !e.Resolved {
		s.reported[e.Condition] = true
	} else {
		delete(s.reported, e.Condition)
	}
	return e, responsible
}

// beginProblem records the level of a problem for each of its subjects.
func (s *Notices) beginProblem(n api.Notice) {
	level := config.AlertLevel(n.Level)
	s.faults.begin(problemCondition(n), level)
	for group := range n.Groups() {
		s.faults.begin(problemCondition(api.Notice{Group: group}), level)
	}
}

func problemCondition(n api.Notice) string {
	return "problem\n" + n.Group + "\n" + n.Peer + "\n" + n.Link
}

// resolveShared handles the end of a group's problems if they were reported in a summary, and reports
// whether they were. A summary is resolved together with the last of its groups.
func (s *Notices) resolveShared(n api.Notice) (events []Event, ok bool) {
	for _, condition := range slices.Sorted(maps.Keys(s.shared)) {
		groups := s.shared[condition]
		ok = ok || groups[n.Group]
		delete(groups, n.Group)
		if len(groups) == 0 {
			delete(s.shared, condition)
			events = append(events, Event{
				Kind:      config.AlertGroup,
				What:      string(n.Kind),
				Level:     config.AlertLevel(n.Level),
				Group:     n.Group,
				Node:      n.Node,
				Text:      n.Group + " and the groups that were reported with it are healthy",
				At:        time.UnixMilli(n.Timestamp),
				Condition: condition,
				Resolved:  true,
			})
		}
	}
	if ok && s.reported[problemCondition(n)] {
		e, _ := s.event(n)
		events = append(events, e)
	}
	if ok {
		delete(s.faults, problemCondition(n))
	}
	return events, ok
}

// fromLogEntry converts a notice about a log entry.
//
//nolint:gocyclo // one case for each kind
func (s *Notices) fromLogEntry(n api.Notice, e Event) (Event, bool) {
	if n.Group != "" {
		e.Kind = config.AlertGroup
	}
	switch n.Kind {
	case api.NoticeGrant:
		e.What = "starts"
		for group := range n.Groups() {
			from := s.owner[group]
			s.owner[group] = n.Node
			if from != "" && from != n.Node {
				e.What = "moved"
				e.Level = config.AlertWarn
				e.Fields["from"] = from
				if !n.Replayed {
					s.moved(group, from, n.Node)
				}
			}
		}
	case api.NoticeRelease:
		e.What = "released"
		for group := range n.Groups() {
			if !n.Replayed {
				s.moved(group, n.Node, "")
			}
		}
	case api.NoticeFailure:
		e.What = "failed"
		e.Fix = "check the resource's log on " + n.Node + "; haven status shows whether " + n.Group + " has recovered"
		for group := range n.Groups() {
			if !n.Replayed && s.owner[group] == n.Node {
				s.faults.begin(groupFault(group), e.Level)
			}
		}
	case api.NoticeForget:
		e.What = "removed"
		for group := range n.Groups() {
			delete(s.owner, group)
			delete(s.faults, groupFault(group))
		}
	case api.NoticeIn:
		s.resolveLoss(&e)
		if e.What != "back" {
			e.What = "joined"
		}
	case api.NoticeOut:
		e.What = "left"
	case api.NoticeRemove:
		e.What = "removed"
	case api.NoticeFencing:
		e.Kind = config.AlertFencing
		switch n.Fence {
		case api.FenceFailed:
			e.What = "failed"
			s.faults.begin(fencingFault(n.Node), e.Level)
		case api.FenceDecided:
			// The node that does the fencing reports it.
			e.What = "decided"
			e.Level = config.AlertInfo
		case api.FenceSucceeded:
			e.What = "fenced"
			s.faults.end(fencingFault(n.Node), &e)
		case api.FenceCancelled:
			s.faults.end(fencingFault(n.Node), &e)
		}
	case api.NoticeOutage:
		e.Kind = config.AlertGroup
	case api.NoticeActivate:
		e.Kind = config.AlertConfiguration
	case api.NoticeOrder, api.NoticeDropped:
		e.Kind = config.AlertOrder
	}
	return e, true
}

// resolveLoss makes the return of a lost node a recovery.
func (s *Notices) resolveLoss(e *Event) {
	if s.lost[e.Node] {
		delete(s.lost, e.Node)
		e.What = "back"
		e.resolve(config.AlertError)
	}
}

package alerts

import (
	"strconv"
	"strings"
	"sync"
	"time"

	"haven/cluster"
	"haven/config"
)

// Notices makes events of what a node's core notes, so that each happening is
// told by one node: what only this node saw is told here; what the log says comes
// to every node and is told by the coordinator. While there is none, it waits for
// the next one, who tells what the last one may have told already: at a change of
// coordinator an event can come twice, and one is lost only with the machine that
// was about to tell it. Safe for use by many goroutines.
type Notices struct {
	node  string
	moved func(group, from, to string)

	mu      sync.Mutex
	owner   map[string]string            // group → the newest owner
	lost    map[string]bool              // nodes that were seen to be lost
	lapsed  bool                         // this node has told that nobody decides
	failing map[string]config.AlertLevel // this node's checks that fail, as told
	unsaid  []Event                      // of the log, until the coordinator is known

	coordinator string // as last seen
}

// mostUnsaid is how much is kept until the coordinator is known: one step of the core
// can bring an entry for each of some hundred groups.
const mostUnsaid = 4096

// NewNotices makes Notices for a node. moved is called, on every node, when a group
// has gone from one node to another; to is empty where it has only been given up.
func NewNotices(node string, moved func(group, from, to string)) *Notices {
	return &Notices{node: node, moved: moved, owner: map[string]string{}, lost: map[string]bool{}, failing: map[string]config.AlertLevel{}}
}

// Seen takes the newest status. It gives what is new about this node's checks, and the
// events of the log that this node has to tell, once it is known who decides.
func (s *Notices) Seen(st *cluster.Status) []Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range st.Nodes {
		// One that has never been heard is not lost: the cluster is only forming.
		switch n.State {
		case cluster.NodeOffline, cluster.NodeFenced:
			if n.Boot != "" && st.Quorum {
				s.lost[n.Name] = true
			}
		case cluster.NodeOnline, cluster.NodeStandby, cluster.NodeMaintenance:
			delete(s.lost, n.Name) // told when it came
		}
	}
	for _, g := range st.Groups {
		if g.Owner != "" && s.owner[g.Name] == "" {
			s.owner[g.Name] = g.Owner
		}
	}
	return append(s.checked(st), s.settled(st.Coordinator)...)
}

// settled gives what waits to the one node that tells it. A coordinator that has just lost its
// office has still heard first what was decided in it.
func (s *Notices) settled(coordinator string) []Event {
	was := s.coordinator
	s.coordinator = coordinator
	if coordinator == "" && was != s.node {
		return nil
	}
	events := s.unsaid
	s.unsaid = nil
	if coordinator != s.node && was != s.node {
		return nil
	}
	return events
}

// Take gives the events that this node has to tell of what it saw itself. What the log
// says waits for Seen, which comes with every change.
func (s *Notices) Take(n cluster.Notice) []Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.event(n)
	if n.Replayed || !ok {
		return nil
	}
	if n.Index == 0 {
		return []Event{e}
	}
	if s.unsaid = append(s.unsaid, e); len(s.unsaid) > mostUnsaid {
		s.unsaid = s.unsaid[1:]
	}
	return nil
}

// event puts a notice in an alert's words. ok is false for what another notice
// says better.
func (s *Notices) event(n cluster.Notice) (e Event, ok bool) {
	e = Event{Kind: config.AlertNode, What: n.Kind, Level: config.AlertLevel(n.Level), Group: n.Group, Resource: n.Resource, Node: n.Node, By: n.By,
		Text: n.Text, At: time.UnixMilli(n.Wall), Fields: map[string]string{"notice": n.Kind}}
	if n.Index > 0 {
		e.Fields["index"] = strconv.FormatUint(n.Index, 10)
		return s.decided(n, e)
	}
	if n.Group != "" {
		e.Kind = config.AlertGroup
	}
	if ofDirector(n.Kind) {
		return e, false
	}
	switch n.Kind {
	case "start", "stop", "failed":
		// The log has it, with how often and what follows.
		return e, false
	case "check":
		// The status has it, and whether it lasts.
		return e, false
	case "silent":
		e.What, e.Node = "lost", firstWord(n.Text)
		s.lost[e.Node] = true
	case "returned":
		e.Node = firstWord(n.Text)
		s.back(&e)
	case "late":
		// Either nothing comes of it, or the node is told to be lost.
		e.Level, e.Node = config.AlertInfo, firstWord(n.Text)
	case "lapse":
		e.Kind, e.What = config.AlertQuorum, "lost"
		s.lapsed = true
	case "contact":
		e.Kind = config.AlertQuorum
		if s.lapsed {
			// What ends something is as loud as that.
			s.lapsed, e.What, e.Level = false, "regained", config.AlertWarn
		}
	case "coordinator":
		// The one before it was lost, or has left: that is told.
		e.Kind, e.Level = config.AlertQuorum, config.AlertInfo
	case "alone", "waiting", "heal", "rejoin":
		e.Kind = config.AlertQuorum
	case "fencing":
		e.Kind = config.AlertFencing
		if n.Level == "error" {
			e.What = "failed"
		}
	case "configuration":
		e.Kind = config.AlertConfiguration
	}
	return e, true
}

// decided is an event of the log.
func (s *Notices) decided(n cluster.Notice, e Event) (Event, bool) {
	if n.Group != "" {
		e.Kind = config.AlertGroup
	}
	switch n.Kind {
	case "grant":
		from := s.owner[n.Group]
		s.owner[n.Group] = n.Node
		e.What = "starts"
		if from != "" && from != n.Node {
			e.What, e.Level, e.Fields["from"] = "moved", config.AlertWarn, from
			if !n.Replayed {
				s.moved(n.Group, from, n.Node)
			}
		}
	case "release":
		e.What = "released"
		if !n.Replayed {
			s.moved(n.Group, n.Node, "")
		}
	case "failure":
		e.What = "failed"
	case "forget":
		e.What = "removed"
		delete(s.owner, n.Group)
	case "in":
		if s.back(&e); e.What != "back" {
			e.What = "joined"
		}
	case "out":
		e.What = "left"
	case "remove":
		e.What = "removed"
	case "fencing":
		e.Kind = config.AlertFencing
		switch {
		case n.Level == "error":
			e.What = "failed"
		case strings.Contains(n.Text, " is to be fenced by "):
			// Who fires tells it when it does.
			e.What, e.Level = "decided", config.AlertInfo
		case strings.Contains(n.Text, " has been fenced"):
			e.What = "fenced"
		}
	case "activate":
		e.Kind = config.AlertConfiguration
	case "order", "dropped":
		e.Kind = config.AlertOrder
	}
	return e, true
}

// back makes the return of a lost node as loud as its loss nearly was.
func (s *Notices) back(e *Event) {
	if s.lost[e.Node] {
		delete(s.lost, e.Node)
		e.What, e.Level = "back", config.AlertWarn
	}
}

func firstWord(text string) string {
	word, _, _ := strings.Cut(text, " ")
	return word
}

package reporting

import (
	"slices"
	"time"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/control/health"
	"haven/internal/clock/sysclock"
	"haven/membership"
	"haven/membership/published"
	"haven/resources/censor"
)

// StatusOptions configures a StatusSource. All fields are required.
type StatusOptions struct {
	Node      string
	Unit      string // see api.Status.Unit
	Censor    *censor.Censor
	Published *published.State
	Problems  *Problems
	Exits     *PeerExits
	Links     func() []membership.LinkStatus
	Directors func() []status.Director
}

// StatusSource returns the state of the cluster and of this node, as the API and the metrics show it. It is safe for
// concurrent use.
type StatusSource struct{ options StatusOptions }

// NewStatusSource returns a StatusSource.
func NewStatusSource(o StatusOptions) *StatusSource { return &StatusSource{options: o} }

// Status returns a copy of the published status, completed with what only this daemon knows.
func (source *StatusSource) Status() api.Status {
	s := *source.options.Published.Status()
	s.Unit = source.options.Unit
	s.Timestamp = time.Now().UnixMilli()

	// The loop runs at least once per keepalive.
	lastStep := source.options.Published.LastStep()
	idle := sysclock.Now().Boot - lastStep
	if lastStep > 0 && idle > max(source.options.Published.Deadtime(), 2*time.Second) {
		s.Stuck = idle.Milliseconds()
	}

	s.Nodes = slices.Clone(s.Nodes)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Name == source.options.Node {
			n.Problems = source.options.Problems.List() // the core may not have received the newest problems yet
		}
		if n.SilentSince > 0 {
			n.Silent = max(time.Now().UnixMilli()-n.SilentSince, 0)
		}
		if !n.IsPresent() {
			n.Ended = api.Output(source.options.Exits.reason(n.Name))
		}
	}
	return s
}

// Changed returns a channel that is closed at the next change of the status or a link.
func (source *StatusSource) Changed() <-chan struct{} { return source.options.Published.Changed() }

// Links returns the state of the heartbeat links to the other nodes.
func (source *StatusSource) Links() []health.Link {
	var out []health.Link
	nodes := source.options.Published.Status().Nodes
	for _, l := range source.options.Links() {
		if !slices.ContainsFunc(nodes, func(n api.NodeStatus) bool { return n.Name == l.Peer }) {
			continue // the link remains only to tell a removed node of its removal
		}
		link := health.Link{
			Peer: l.Peer, Link: l.Link, Local: l.Local, Remote: l.Remote, Up: l.Up, RTT: l.RTT, Sent: l.Sent,
			Lost: l.Lost, Loss: l.Loss, Port: l.Port, PathMTU: l.PathMTU, MTU: l.MTU,
			DownReason: string(l.DownReason),
		}
		if !l.LastHeard.IsZero() {
			link.LastHeard = l.LastHeard.UnixMilli()
		}
		out = append(out, link)
	}
	return out
}

// Directors returns this node's virtual services and real servers.
func (source *StatusSource) Directors() []status.Director {
	return source.options.Censor.CleanDirectors(source.options.Directors())
}

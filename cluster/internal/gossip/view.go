// Package gossip draws conclusions from what memberlist reports: who is alive, who reaches whom, and who is suspected.
// The conclusions serve the status, predictions and the choice among nodes that answer. They never make a node count as
// lost (docs/internals/log.md). Nothing in this package is safe for concurrent use.
package gossip

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// View is the newest protocol.Gossip. The zero value knows no member.
type View protocol.Gossip

// member returns the named member, or the zero Member if memberlist has never met it.
func (v View) member(name string) protocol.Member {
	for _, m := range v.Members {
		if m.Name == name {
			return m
		}
	}
	return protocol.Member{}
}

// SameTopology reports whether two views have the same members and paths, with the same packet loss. Round-trip times
// vary on a busy machine, and no prediction depends on them.
func (v View) SameTopology(other View) bool {
	samePath := func(a, b api.Path) bool { return a.Peer == b.Peer && a.Loss == b.Loss && a.DropsLarge == b.DropsLarge }
	return slices.EqualFunc(v.Members, other.Members, func(a, b protocol.Member) bool {
		sameMember := a.Name == b.Name && a.Witness == b.Witness && a.Alive == b.Alive
		return sameMember && slices.EqualFunc(a.Paths, b.Paths, samePath)
	})
}

// Alive reports whether memberlist knows a member, and considers the member neither failed nor gone.
func (v View) Alive(name string) bool { return v.member(name).Alive }

// Path returns the direct path from a to b, if both are alive and have one. A probe makes a round trip, so the report of
// either end is enough. A witness is not trusted, so only the report of the node at the other end counts.
func (v View) Path(a, b string) (api.Path, bool) { return pathBetween(v.member(a), v.member(b)) }

// pathBetween is Path for members that have been looked up already.
func pathBetween(from, to protocol.Member) (api.Path, bool) {
	if !from.Alive || !to.Alive {
		return api.Path{}, false
	}
	path, ok := reportedPath(from, to)
	if !ok {
		path, ok = reportedPath(to, from)
	}
	path.Peer = to.Name
	return path, ok
}

func reportedPath(by, to protocol.Member) (api.Path, bool) {
	if by.Witness {
		return api.Path{}, false
	}
	i := slices.IndexFunc(by.Paths, func(p api.Path) bool { return p.Peer == to.Name })
	if i < 0 {
		return api.Path{}, false
	}
	return by.Paths[i], true
}

func (v View) direct(a, b string) bool {
	_, ok := v.Path(a, b)
	return ok
}

// usable reports whether two members have a direct path without heavy packet loss.
func (v View) usable(a, b string) bool {
	path, ok := v.Path(a, b)
	return ok && path.Loss < suspectLoss
}

// Connected reports whether two members are known to reach each other when the member lost is gone: directly,
// or through one relay, as the transport allows. A member is connected to itself.
func (v View) Connected(a, b, lost string) bool {
	if a == b || v.usable(a, b) {
		return true
	}
	return slices.ContainsFunc(v.Members, func(relay protocol.Member) bool {
		return relay.Name != lost && v.usable(a, relay.Name) && v.usable(relay.Name, b)
	})
}

// suspectLoss is the packet loss, in percent of the round trips, at which a path no longer counts as usable. It
// corresponds to about 37 % in each direction. A loss of 20 % in each direction costs 36 % of the round trips, and so
// stays well below the limit.
const suspectLoss = 60

// Suspicion returns why the node self suspects a node, or "". Only nodes are asked: a witness could otherwise
// hold up a move by dropping packets. Without any evidence a node is not suspected.
func (v View) Suspicion(self, node string) string {
	target := v.member(node)
	if target.Name == "" || target.Witness {
		return ""
	}
	if !target.Alive {
		return "it does not respond to the other nodes' pings"
	}

	reason := ""
	for _, other := range v.Members {
		if other.Name == node || other.Witness || !other.Alive {
			continue
		}
		path, reached := reportedPath(other, target)
		if !reached && node == self {
			// The other node's first report may still be on its way, whereas this node's own report is always current.
			path, reached = reportedPath(target, other)
		}
		switch {
		case reached && path.Loss < suspectLoss:
			return ""
		case reached:
			reason = fmt.Sprintf("%s has %d %% packet loss to this node", other.Name, path.Loss)
		case reason == "":
			reason = "no other node can reach it directly"
		}
	}
	return reason
}

// unreached returns the live members to which a live member has no direct path.
func (v View) unreached(m protocol.Member) (names []string) {
	for _, other := range v.Members {
		if other.Name == m.Name || !m.Alive || !other.Alive {
			continue
		}
		if _, direct := pathBetween(m, other); !direct {
			names = append(names, other.Name)
		}
	}
	return names
}

// Describe returns what the status of the node self shows of a member.
func (v View) Describe(self, name string) api.MemberStatus {
	m := v.member(name)
	status := api.MemberStatus{
		Alive:     m.Alive,
		Version:   versionOf(m),
		Suspected: v.Suspicion(self, name),
		Unreached: v.unreached(m),
	}
	for _, other := range v.Members {
		if path, ok := pathBetween(m, other); ok {
			status.Paths = append(status.Paths, path)
		}
	}
	return status
}

// versionOf returns a member's version in a form that is safe to print.
func versionOf(m protocol.Member) string {
	if m.Witness {
		return protocol.SanitizeWord(m.Version)
	}
	return m.Version
}

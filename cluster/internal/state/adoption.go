package state

import (
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/lifecycle"
)

// A group that has never had an owner may already be running, started by another cluster manager. If the whole group
// runs on exactly one node, that node gets the grant, and nothing is stopped: the group is adopted.
//
// Until the log has decided on the adoption, a node treats the resources found running as unmanaged. No lease, address
// lifetime or watchdog would stop them. So the silence of such a node proves nothing, as in maintenance.

// AdoptionPhase says which nodes may still adopt a group.
type AdoptionPhase string

const (
	// AdoptionOpen means that the group has never had an owner. A node that finds resources of the group running leaves
	// them unmanaged.
	AdoptionOpen AdoptionPhase = ""
	// AdoptionRestricted means that only one node may still adopt the group. The other nodes stop what they have found.
	AdoptionRestricted AdoptionPhase = "restricted"
	// AdoptionClosed means that the normal rules apply: every node but the owner stops what it finds running.
	AdoptionClosed AdoptionPhase = "closed"
)

type adoptionEvent int

const (
	// ownerChosen means that the group has got an owner, which either adopts the running resources or starts them.
	ownerChosen adoptionEvent = iota
	// refusedOnOthers means that the coordinator has refused the adoption on all nodes but one.
	refusedOnOthers
	// refusedEverywhere means that the coordinator has refused the adoption, so the group is stopped before its first start.
	refusedEverywhere
	// managedResourcesGained means that a rename, a merge or a split has made the group from one whose adoption is closed.
	managedResourcesGained
)

var adoptable = []AdoptionPhase{AdoptionOpen, AdoptionRestricted}

// adoptionTransitions says how the cluster takes charge of a new group, which another cluster manager or an operator may
// have started. A group that runs completely on exactly one node is granted to that node without a restart. A closed
// adoption never opens again.
var adoptionTransitions = lifecycle.Table[AdoptionPhase, adoptionEvent]{
	{From: adoptable, On: ownerChosen, To: AdoptionClosed},
	{From: adoptable, On: refusedOnOthers, To: AdoptionRestricted},
	{From: adoptable, On: refusedEverywhere, To: AdoptionClosed},
	{From: []AdoptionPhase{AdoptionOpen}, On: managedResourcesGained, To: AdoptionClosed},

	{From: []AdoptionPhase{AdoptionClosed}, On: ownerChosen, Ignore: true},
	{From: []AdoptionPhase{AdoptionClosed}, On: managedResourcesGained, Ignore: true},
}

// Adoption is the state of a group's adoption.
type Adoption struct {
	Phase AdoptionPhase `json:"phase,omitempty"`
	Found []string      `json:"found,omitempty"` // the nodes that have found resources running, until their stop or the first grant
	Only  string        `json:"only,omitempty"`  // in AdoptionRestricted, the node that may still adopt the group
}

// FoundRunningRecord says that Node has found resources of Group running, and leaves those resources unmanaged.
type FoundRunningRecord struct {
	Group  string `json:"g,omitempty"`
	Node   string `json:"n,omitempty"`
	Reason string `json:"y,omitempty"`
}

func (r *FoundRunningRecord) apply(s *State, _ entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || !g.Adoption.OpenTo(r.Node) || g.Adoption.FoundOn(r.Node) {
		return api.Notice{}, false
	}
	g.Adoption.Found = append(g.Adoption.Found, r.Node)
	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeFoundRunning, Group: r.Group, Node: r.Node, Text: r.Reason}
	return n, true
}

// RefuseAdoptionRecord makes all nodes except Node stop the parts of Group that they have found running.
type RefuseAdoptionRecord struct {
	Group           string   `json:"g,omitempty"`
	Node            string   `json:"n,omitempty"`  // may be empty
	MayHaveDiverged []string `json:"dn,omitempty"` // nodes with a primary that the log does not know of
	Reason          string   `json:"y,omitempty"`
}

func (r *RefuseAdoptionRecord) apply(s *State, at entryInfo) (api.Notice, bool) {
	g := s.Groups[r.Group]
	if g == nil || !g.Adoption.Possible() {
		return api.Notice{}, false
	}
	for _, node := range r.MayHaveDiverged {
		s.markMayHaveDiverged(g, node)
	}
	event := refusedEverywhere
	if r.Node != "" {
		event = refusedOnOthers
	}
	s.advanceAdoption(at.index, g, event, r.Node)

	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeUnadopted, Group: r.Group, Node: r.Node, Text: r.Reason}
	if !s.HasNewDatabase(g) {
		n.Level = api.LevelWarn
	}
	return n, true
}

// Possible reports whether some node may still adopt the group.
func (a *Adoption) Possible() bool { return a.Phase != AdoptionClosed }

// OpenTo reports whether the node may still adopt the group, and so must not stop resources that were found running.
func (a *Adoption) OpenTo(node string) bool {
	return a.Phase == AdoptionOpen || a.Phase == AdoptionRestricted && a.Only == node
}

// FoundOn reports whether the node has found a part of the group running, and still leaves that part unmanaged.
func (a *Adoption) FoundOn(node string) bool {
	return slices.Contains(a.Found, node) && a.OpenTo(node)
}

// forget removes a node from Found, because the node no longer runs the group.
func (a *Adoption) forget(node string) {
	a.Found = slices.DeleteFunc(a.Found, func(n string) bool { return n == node })
}

// advanceAdoption is the only writer of the adoption's phase. Each event puts the group under the normal rules on all
// nodes except only, which is empty unless the event is refusedOnOthers. The silence of a node that has left the group
// unmanaged counts again once that node has applied the entry index.
//
// A refusal keeps Found, because a node may fall silent before it has stopped the resources.
func (s *State) advanceAdoption(index uint64, g *Group, event adoptionEvent, only string) {
	a := &g.Adoption
	for _, node := range a.Found {
		if ns := s.Nodes[node]; ns != nil && a.OpenTo(node) && node != only {
			ns.ThawIndex = index
		}
	}
	a.Phase = adoptionTransitions.Next(a.Phase, event, g.recordDefect)
	a.Only = only
	if event == ownerChosen {
		a.Found = nil
	}
}

// HasOnlyUnadopted reports whether a node has found a group running, and may run no group under a grant. Such a node is
// not fenced for being silent: havend may have been stopped, with the other cluster manager still in charge.
func (s *State) HasOnlyUnadopted(node string) bool {
	found := func(g *Group) bool { return g.Adoption.FoundOn(node) }
	granted := func(g *Group) bool { return g.MayRunOn(node) }
	return slices.ContainsFunc(s.OrderedGroups(), found) && !slices.ContainsFunc(s.OrderedGroups(), granted)
}

package legacy

import (
	"slices"

	"haven/cluster/api"
)

// Adoption is the state of a group that may still be adopted.
type Adoption struct {
	Open  bool     `json:"open,omitempty"`  // it has never had an owner, and its adoption was not refused
	Found []string `json:"found,omitempty"` // the nodes that have found a part of it running, and leave it unmanaged
	Only  string   `json:"only,omitempty"`  // if set, the other nodes stop their parts
}

// FoundRunningRecord says that Node has found a part of Group running, and leaves it unmanaged.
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
	if g == nil || !g.Adoption.Open {
		return api.Notice{}, false
	}
	for _, node := range r.MayHaveDiverged {
		g.markMayHaveDiverged(node)
	}
	s.closeAdoption(at.index, g, r.Node)

	n := api.Notice{Level: api.LevelInfo, Kind: api.NoticeUnadopted, Group: r.Group, Node: r.Node, Text: r.Reason}
	if !g.HasNewDatabase() {
		n.Level = api.LevelWarn
	}
	return n, true
}

// OpenTo reports whether the node may still adopt the group, and so must not stop what it finds running.
func (a *Adoption) OpenTo(node string) bool { return a.Open && (a.Only == "" || a.Only == node) }

// FoundOn reports whether the node has found a part of the group running.
func (a *Adoption) FoundOn(node string) bool { return slices.Contains(a.Found, node) }

// forget discards what a node has found, because the node has been off since.
func (a *Adoption) forget(node string) {
	a.Found = slices.DeleteFunc(a.Found, func(n string) bool { return n == node })
}

// closeAdoption puts the group under the normal rules on all nodes except only, which may be "". The silence of a
// node that has left the group unmanaged counts again once that node has applied this entry.
func (s *State) closeAdoption(index uint64, g *Group, only string) {
	was := g.Adoption
	g.Adoption = Adoption{Open: only != "", Only: only}
	for _, node := range was.Found {
		if node == only {
			g.Adoption.Found = []string{node}
		} else if ns := s.Nodes[node]; ns != nil {
			ns.ThawIndex = index
		}
	}
}

// closeForFormerHolders keeps a new group from adopting what Haven itself has run as a part of another one.
func (s *State) closeForFormerHolders(index uint64) {
	for _, o := range s.FormerHolders() {
		for _, g := range s.OrderedGroups() {
			if g.Adoption.Open && g != o && !o.Adoption.Open && o.UsedToContain(g.Spec.Resources) {
				s.closeAdoption(index, g, "")
			}
		}
	}
}

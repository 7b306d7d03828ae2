package health

import "haven/cluster/api"

// Owners follows the newest owner of each group, to tell a move from a first start. The zero value is ready for use. It
// is not safe for concurrent use.
type Owners struct{ byGroup map[string]string }

// Move says that a group has been granted to another node than its previous owner.
type Move struct{ Group, From string }

// ObserveStatus learns the owners that no notice has named yet.
func (o *Owners) ObserveStatus(s *api.Status) {
	for _, g := range s.Groups {
		if g.Owner != "" && o.byGroup[g.Name] == "" {
			o.set(g.Name, g.Owner)
		}
	}
}

// ObserveNotice takes any notice, and returns the moves that it reports.
func (o *Owners) ObserveNotice(n api.Notice) (moves []Move) {
	for group := range n.Groups() {
		switch n.Kind {
		case api.NoticeForget:
			delete(o.byGroup, group)
		case api.NoticeGrant:
			if from := o.byGroup[group]; from != "" && from != n.Node {
				moves = append(moves, Move{Group: group, From: from})
			}
			o.set(group, n.Node)
		}
	}
	return moves
}

func (o *Owners) set(group, owner string) {
	if o.byGroup == nil {
		o.byGroup = map[string]string{}
	}
	o.byGroup[group] = owner
}

package coordinator

import (
	"cmp"
	"fmt"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// checkNewest checks the order of a node that is about to continue with its copy alone.
func (c *Coordinator) checkNewest(o *api.Order) *api.OrderResult {
	g := c.log.State.Groups[o.Group]
	r, ok := g.Resource(o.Resource)
	if !ok {
		return state.Refuse(api.CodeNoSuch, "%s has no resource %q", o.Group, o.Resource)
	}
	if r.Replication != "" {
		return state.Refuse(api.CodeUnsatisfied, "%s/%s is a database: only the coordinator says where its newest data is", o.Group, o.Resource)
	}
	if cmp.Or(g.Owner, g.Last) != o.Node { // the previous owner may still write while it stops
		return state.Refuse(api.CodeUnsatisfied, "%s does not have %s", o.Node, o.Group)
	}
	if n := g.NewestOf(o.Resource); n != nil && !n.Holder.Is(o.Node) {
		return state.Refuse(api.CodeUnsatisfied, "%s alone has the newest data of %s/%s", n.Holder, o.Group, o.Resource)
	}
	return nil
}

func aboutNewest(group, resource string) string { return "newest " + group + "/" + resource }

// decideNewest records in the log when a copy becomes the only complete one, and when a second
// one is complete again.
func (c *Coordinator) decideNewest(name string, g *state.Group) {
	for _, n := range c.consensus.NodeNames() {
		p := c.peers[n]
		if p == nil || n != c.Self && c.isSilent(n) {
			continue
		}
		for _, r := range p.report[name].Copies {
			record := &state.NewestCopyRecord{Group: name, Resource: r.Resource}
			switch known := g.NewestOf(r.Resource); {
			case known == nil && r.Sole && g.Owner == n:
				record.Node = n
				record.Reason = fmt.Sprintf("%s alone has the newest data of %s/%s from now on", n, name, r.Resource)
			case known != nil && known.Holder.Is(n) && r.PeerUpToDateAt >= known.Index:
				record.Prev = known.Index
				record.Reason = fmt.Sprintf("%s/%s has a second complete copy again", name, r.Resource)
			default:
				continue
			}
			c.proposeOnce(record)
		}
	}
}

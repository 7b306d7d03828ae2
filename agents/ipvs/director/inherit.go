package director

import (
	"context"
	"slices"

	"haven/agents/ipvs/director/ipvs"
	"haven/config"
)

// Recorded reports whether a unit runs on this node, or did so under the previous daemon.
func (d *Directors) Recorded(id config.ResourceID) bool {
	return d.record.hasUnit(keyOf(id))
}

// inherit takes over services that the previous daemon, another director or another manager left
// in the table. Their servers keep their weights until their health is known.
// Every new pool goes through inherit before it is planned.
func (d *Directors) inherit(ctx context.Context) error {
	recorded := d.record.services()
	d.mu.Lock()
	fresh := d.poolsToInherit()
	d.mu.Unlock()
	ours := slices.ContainsFunc(fresh, func(p *pool) bool { return slices.Contains(recorded, p.virtual) })
	var list map[config.Virtual]ipvs.Service
	if len(fresh) > 0 {
		ctx, cancel := context.WithTimeout(ctx, kernelTimeout)
		defer cancel()
		var err error
		list, err = d.list(ctx)
		if err != nil && ours && !isIPVSMissing(err) {
			return err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range fresh {
		p.inherited = true
		p.adopt(list[p.virtual])
	}
	return nil
}

// poolsToInherit returns the pools that inherit has not seen yet. The caller holds mu.
func (d *Directors) poolsToInherit() []*pool {
	var fresh []*pool
	for _, u := range d.units {
		for _, def := range u.Directors {
			for _, p := range u.pools[def.Name] {
				if !p.inherited {
					fresh = append(fresh, p)
				}
			}
		}
	}
	return fresh
}

// adopt takes the weights of unchecked servers from the table.
func (p *pool) adopt(s ipvs.Service) {
	for _, found := range s.Servers {
		member := false
		for i := range p.members {
			m := &p.members[i]
			if m.address != found.Address {
				continue
			}
			member = true
			if m.known {
				continue
			}
			m.adopted = true
			m.adoptedWeight = found.Weight
			if found.Weight > 0 {
				m.wasUp = true
				m.known = true // the server was already reported as up
			}
		}
		// A fallback that is also a member may be in the table as a member.
		isFallback := p.def.Fallback != nil && realAddress(*p.def.Fallback, p.virtual) == found.Address
		if isFallback && !member && !p.settled {
			p.fallback = true
			p.lossReported = true
		}
	}
}

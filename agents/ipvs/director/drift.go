package director

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/agents/ipvs/director/ipvs"
	"haven/config"
)

// takeDrift returns the external changes since the last apply, except in frozen
// services, and clears d.applied.
func (d *Directors) takeDrift(before map[config.Virtual]ipvs.Service, p plan) []ipvs.Change {
	d.mu.Lock()
	var had, wanted []ipvs.Service
	for v, s := range d.applied {
		wanted = append(wanted, s)
		if k, ok := before[v]; ok {
			had = append(had, k)
		}
	}
	d.applied = map[config.Virtual]ipvs.Service{} // a partial update must not look like drift
	d.mu.Unlock()
	return slices.DeleteFunc(ipvs.Diff(had, wanted), func(c ipvs.Change) bool { return p.frozen[c.Service.Virtual] })
}

// keepFrozen adjusts the plan for frozen groups. External changes to their
// services are kept, except for servers whose wanted state has changed.
func (d *Directors) keepFrozen(before map[config.Virtual]ipvs.Service, p plan) (want []ipvs.Service, mine []config.Virtual) {
	d.mu.Lock()
	defer d.mu.Unlock()
	absent := map[config.Virtual]bool{}
	for _, s := range p.want {
		old, known := d.desired[s.Virtual]
		found, there := before[s.Virtual]
		switch {
		case !p.frozen[s.Virtual] || !known:
			want = append(want, s)
		case there:
			want = append(want, applyDifference(found, old, s))
		default:
			absent[s.Virtual] = true
		}
	}
	return want, slices.DeleteFunc(slices.Clone(p.owned), func(v config.Virtual) bool { return absent[v] })
}

// applyDifference is a three-way merge: it applies the difference between old and want to found.
func applyDifference(found, old, want ipvs.Service) ipvs.Service {
	find := func(list []ipvs.Server, a netip.AddrPort) (ipvs.Server, bool) {
		i := slices.IndexFunc(list, func(r ipvs.Server) bool { return r.Address == a })
		if i < 0 {
			return ipvs.Server{}, false
		}
		return list[i], true
	}
	var servers []ipvs.Server
	for _, r := range found.Servers {
		was, had := find(old.Servers, r.Address)
		now, has := find(want.Servers, r.Address)
		switch {
		case had == has && was == now:
			servers = append(servers, r)
		case has:
			servers = append(servers, now)
		}
	}
	for _, r := range want.Servers {
		_, there := find(found.Servers, r.Address)
		if was, had := find(old.Servers, r.Address); !there && (!had || was != r) {
			servers = append(servers, r)
		}
	}

	old.Servers = nil
	want.Servers = nil
	if len(ipvs.Diff([]ipvs.Service{old}, []ipvs.Service{want})) > 0 {
		found = want
	}
	found.Servers = servers
	return found
}

// reportDrift reports external changes. The caller holds mu.
func (d *Directors) reportDrift(drift []ipvs.Change) {
	if len(drift) == 0 {
		return
	}
	now := time.Now()
	for _, u := range d.units {
		for _, def := range u.Directors {
			for _, v := range def.Virtual {
				var texts []string
				for _, c := range drift {
					if c.Service.Virtual == v {
						texts = append(texts, c.String())
					}
				}
				if len(texts) == 0 {
					continue
				}
				u.repaired = now
				u.drift = strings.Join(texts, "; ")
				if now.Sub(d.driftReported[v]) < driftReportInterval {
					continue
				}
				d.driftReported[v] = now
				go d.emit([]Event{{
					Kind: EventDrifted, Level: config.AlertWarn, Active: u.isServing(),
					unit: u.key(), Group: u.Group, Resource: u.Resource, Director: def.Name, Virtual: v,
					Text: fmt.Sprintf("the IPVS table was changed outside Haven, and its services were restored: %s. "+
						"If a script calls ipvsadm, remove that script from the group's line", u.drift),
				}})
			}
		}
	}
}

package director

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/agents/ipvs/director/ipvs"
	"haven/checks"
	"haven/cluster/api"
	"haven/config"
)

// plan is the wanted state of all directors at one moment.
type plan struct {
	want   []ipvs.Service
	owned  []config.Virtual // ours in the kernel, wanted or not
	keep   []config.Virtual // ours, and not to be touched: it is not known yet whether their units run on this node
	units  []unitKey
	frozen map[config.Virtual]bool // services in want whose external changes are kept
	sync   ipvs.Sync
	idle   config.IdleTimeouts
	events []Event
	wakeup

	wantedBy map[config.Virtual]string // the director behind each service in want
	recorded []config.Virtual          // services in the record when planning began
}

// plan collects the decisions of all pools. ok is false if a pool was added
// since inherit.
func (d *Directors) plan(now time.Time) (_ plan, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.poolsToInherit()) > 0 {
		return plan{}, false
	}
	d.updateTargets()
	p := plan{frozen: map[config.Virtual]bool{}, wantedBy: map[config.Virtual]string{}, recorded: d.record.services()}
	for _, key := range slices.SortedFunc(maps.Keys(d.units), unitKey.compare) {
		d.planUnit(&p, d.units[key], now)
	}

	unreadable := func(u *unit) bool { return !u.known && u.file != nil && !u.file.loaded }
	if slices.ContainsFunc(slices.Collect(maps.Values(d.units)), unreadable) {
		// The previous daemon ran a unit whose file cannot be read now. Any recorded service may belong to that unit.
		p.keep = slices.DeleteFunc(slices.Clone(p.recorded), func(v config.Virtual) bool { return p.wantedBy[v] != "" })
	}
	for _, v := range p.recorded {
		if p.wantedBy[v] == "" && !slices.Contains(p.keep, v) && d.hasConfig {
			p.owned = append(p.owned, v)
		}
	}
	for v := range p.wantedBy {
		p.owned = append(p.owned, v)
	}
	if !d.hasConfig {
		p.want = nil
	}

	// The previous daemon's units stay recorded until it is known whether they
	// run.
	for _, u := range d.units {
		if !u.known {
			p.units = append(p.units, u.key())
		}
	}
	slices.SortFunc(p.units, unitKey.compare)
	return p, true
}

// planUnit adds one unit to the plan. The caller holds mu.
func (d *Directors) planUnit(p *plan, u *unit, now time.Time) {
	installed := u.inTable(now)
	if installed && !u.active {
		p.wakeBy(u.preinstalledUntil)
		if now.Before(u.lingerUntil) {
			p.wakeBy(now.Add(max(lingerPollInterval, now.Sub(u.stoppedAt)/20))) // poll less often the longer the wait takes
		}
	}
	if u.active {
		p.units = append(p.units, u.key())
	}
	for _, def := range u.Directors {
		for _, pool := range u.pools[def.Name] {
			d.planPool(p, u, def, pool, now)
		}
		p.idle = cmp.Or(p.idle, def.Timeouts)
		if def.Sync != nil {
			// The previous daemon's master keeps running until it is known whether the group runs on this node. Without
			// a group an address may be on several nodes, so all nodes listen.
			sends := u.isServing() || installed || !u.known
			listens := !sends || u.Group == ""
			if err := d.wantSync(p, *def.Sync, sends, listens); err != nil {
				d.syncError = err.Error()
			}
		}
	}
	u.becameActive = false
}

// planPool adds one virtual service to the plan. The caller holds mu.
func (d *Directors) planPool(p *plan, u *unit, def config.Director, pool *pool, now time.Time) {
	d.updateServers(u, def, pool)
	if u.becameActive {
		pool.repeatProblems()
	}
	decided := pool.decide(now)
	p.wakeBy(decided.next)
	for _, e := range decided.events {
		e.Active = u.isServing()
		e.unit = u.key()
		e.Group = u.Group
		e.Resource = u.Resource
		e.Director = def.Name
		e.Virtual = pool.virtual
		p.events = append(p.events, e)
	}
	pool.shadowedBy = ""
	switch {
	case u.inTable(now) || def.Everywhere:
		pool.shadowedBy = p.wantedBy[pool.virtual]
		if pool.shadowedBy == "" {
			p.wantedBy[pool.virtual] = fmt.Sprintf("director %s of group %s", def.Name, u.Group)
			p.want = append(p.want, decided.service)
			p.frozen[pool.virtual] = d.frozen != nil && d.frozen(u.Group)
		}
	case (!u.known || def.Leave) && slices.Contains(p.recorded, pool.virtual):
		p.keep = append(p.keep, pool.virtual)
	}
}

// updateTargets updates the checker's targets if they may have changed. Services that
// have the same server with the same check share a target.
func (d *Directors) updateTargets() {
	if !d.targetsStale {
		return
	}
	d.targetsStale = false
	var targets []checks.Target
	seen := map[string]bool{}
	for _, u := range d.units {
		for _, pools := range u.pools {
			for _, pool := range pools {
				for i, t := range pool.targets() {
					if k := pool.members[i].target; !seen[k] {
						seen[k] = true
						targets = append(targets, t)
					}
				}
			}
		}
	}
	d.options.Checker.Set(targets)
}

func (k unitKey) compare(o unitKey) int {
	return cmp.Or(strings.Compare(k.Group, o.Group), strings.Compare(k.Resource, o.Resource))
}

// updateServers updates the health and the overrides of a pool's servers.
func (d *Directors) updateServers(u *unit, def config.Director, p *pool) {
	for i := range p.members {
		m := &p.members[i]
		m.health, _ = d.options.Checker.Health(m.target)
		m.inMaintenance = u.file != nil && u.file.inMaintenance(def, m.def)
		m.override = api.ServerOverride{}
		if o, ok := d.overrides.Of(def.Name, m.address); ok {
			m.override = o
		}
	}
}

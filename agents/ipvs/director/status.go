package director

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"haven/agents/ipvs/director/status"
	"haven/config"
	"haven/internal/diag"
)

// Status returns every director of this node, sorted by group, resource and
// the order of the configuration.
func (d *Directors) Status() []status.Director {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	var all []status.Director
	for _, key := range slices.SortedFunc(maps.Keys(d.units), unitKey.compare) {
		u := d.units[key]
		for _, def := range u.Directors {
			s := status.Director{Name: def.Name, Group: u.Group, Resource: u.Resource, Role: status.RoleStandby,
				Drift: u.drift}
			switch {
			case u.inTable(now):
				s.Role = status.RoleActive
			case def.Everywhere:
				s.Role = status.RoleEverywhere
			}
			if s.Role.InTable() {
				s.Error = errorLine(errorOfServices(d.lastErr, def.Virtual))
			}
			if !u.repaired.IsZero() {
				s.Repaired = u.repaired.UnixMilli()
			}
			for _, p := range u.pools[def.Name] {
				if p.shadowedBy != "" {
					s.Error = cmp.Or(s.Error, p.shadowWarning())
				}
				s.Services = append(s.Services, d.serviceStatus(p, s.Role.InTable()))
			}
			s.Sync = d.syncStatus(def)
			all = append(all, s)
		}
		if u.file != nil && u.file.err != nil {
			if len(u.Directors) == 0 {
				all = append(all, status.Director{Name: u.File, Group: u.Group, Resource: u.Resource, Role: status.RoleStandby})
			}
			all[len(all)-1].Error = fileError
			all[len(all)-1].Output = diag.Output(u.file.err.Error())
		}
	}
	return all
}

func (d *Directors) syncStatus(def config.Director) *status.Sync {
	if def.Sync == nil {
		return nil
	}
	s := &status.Sync{State: "off", ID: def.Sync.ID, Interface: def.Sync.Interface, Error: d.syncError}
	switch {
	case d.synced.Master != nil:
		s.State = "master"
		s.Interface = d.synced.Master.Interface
	case d.synced.Backup != nil:
		s.State = "backup"
		s.Interface = d.synced.Backup.Interface
	}
	return s
}

func (d *Directors) serviceStatus(p *pool, installed bool) status.Service {
	s := status.Service{
		Virtual:       p.virtual,
		Scheduler:     p.def.Scheduler,
		Flags:         slices.Clone(p.def.Flags),
		Persistence:   int64(p.def.Persistence / time.Second),
		OnePacket:     p.def.OnePacket,
		Quorum:        max(p.def.Quorum, 1),
		QuorumLost:    p.settled && !p.hasQuorum,
		FallbackInUse: p.fallback && installed,
	}
	if p.def.Fallback != nil {
		s.Fallback = realAddress(*p.def.Fallback, p.virtual).String()
	}
	kernel, listed := d.observed[p.virtual]
	listed = listed && installed
	if listed {
		t := d.rates[rateKey{virtual: p.virtual}].traffic
		s.Traffic = &t
	}
	for i := range p.members {
		m := &p.members[i]
		x := status.Server{
			Address:    m.address,
			Forward:    m.def.Forward,
			State:      status.ServerUnproven,
			Configured: m.fullWeight(),
			Reason:     m.health.Failure().Cause,
			Output:     m.health.Failure().Output,
			Override:   string(m.override.Want),
			OverrideBy: m.override.By,
			OverrideAt: m.override.Timestamp,
		}
		switch {
		case m.inMaintenance:
			x.State = status.ServerDown
			x.Reason = maintenanceReason
			x.Output = ""
		case m.health.Known && m.health.Up:
			x.State = status.ServerUp
		case m.health.Known:
			x.State = status.ServerDown
		}
		if x.State != status.ServerUnproven && !m.health.Since.IsZero() {
			x.Since = m.health.Since.UnixMilli()
		}
		if m.up() && m.override.Want == "" {
			s.Weight += m.fullWeight()
		}
		if listed {
			for _, k := range kernel.Servers {
				if k.Address == m.address {
					x.InTable = true
					x.Weight = k.Weight
					x.Active = k.Active
					x.Inactive = k.Inactive
					t := d.rates[rateKey{p.virtual, m.address}].traffic
					x.Traffic = &t
				}
			}
		}
		s.Servers = append(s.Servers, x)
	}
	return s
}

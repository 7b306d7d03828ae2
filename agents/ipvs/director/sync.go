package director

import (
	"context"
	"fmt"

	"haven/agents/ipvs/director/ipvs"
	"haven/config"
)

// wantSync adds a director's connection synchronisation to the plan. The node that runs the group sends; nodes that
// could run the group listen.
func (d *Directors) wantSync(p *plan, s config.ConnectionSync, sends, listens bool) error {
	name := s.Interface
	if name == "" {
		var err error
		name, err = d.options.Interface()
		if err != nil {
			return fmt.Errorf("synchronise connections: %w; name the interface: sync = \"eth0\"", err)
		}
	}
	daemon := &ipvs.Daemon{Interface: name, ID: s.ID}
	d.syncError = ""
	if sends {
		p.sync.Master = daemon
	}
	if listens {
		p.sync.Backup = daemon
	}
	return nil
}

// applySync starts and stops the synchronisation of connections. A failure only loses connections in a failover, so the
// failure is shown in the status and does not stop the director.
func (d *Directors) applySync(ctx context.Context, p plan) {
	mine := d.record.daemons()
	if p.sync == (ipvs.Sync{}) && len(mine) == 0 {
		return
	}
	err := d.record.writeDaemons(append(mine, daemons(p.sync)...))
	if err == nil {
		err = d.options.Table.SetSync(ctx, p.sync, mine...)
	}
	if err == nil {
		err = d.record.writeDaemons(daemons(p.sync))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.synced = p.sync
	if err != nil {
		d.syncError = err.Error()
	}
}

// daemons lists the daemons in s.
func daemons(s ipvs.Sync) []ipvs.Daemon {
	var all []ipvs.Daemon
	for _, d := range []*ipvs.Daemon{s.Master, s.Backup} {
		if d != nil {
			all = append(all, *d)
		}
	}
	return all
}

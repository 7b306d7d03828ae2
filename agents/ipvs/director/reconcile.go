package director

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/agents/ipvs/director/ipvs"
	"haven/config"
)

// reconcile updates the kernel's table and returns when to do so again. If
// only some services fail, the error is an ipvs.ServiceErrors: see
// errorOfServices.
func (d *Directors) reconcile(ctx context.Context) (next time.Time, err error) {
	if err := d.lockWork(ctx); err != nil {
		return time.Now().Add(reconcileInterval), err
	}
	defer d.unlockWork()

	d.expireTables()
	d.updateAddressHere()
	now := time.Now()
	var p plan
	planned := false
	for !planned { // Configure may add a pool between inherit and plan
		if err := d.inherit(ctx); err != nil {
			if ctx.Err() == nil {
				d.reportError(err)
			}
			return now.Add(reconcileInterval), err
		}
		p, planned = d.plan(now)
	}
	next = now.Add(reconcileInterval)
	if !p.next.IsZero() && p.next.Before(next) {
		next = p.next
	}
	defer func() { d.emit(p.events) }()
	if !d.needsKernel(p) {
		d.reportError(nil) // nothing is wanted of the kernel any more
		return next, nil
	}

	limited, cancel := context.WithTimeout(ctx, kernelTimeout)
	defer cancel()
	err = d.apply(limited, p)
	var partial ipvs.ServiceErrors
	if err == nil || errors.As(err, &partial) {
		d.applySync(limited, p)
	}
	if err == nil && p.idle != (config.IdleTimeouts{}) {
		err = d.options.Table.SetTimeouts(limited, p.idle)
	}
	if ctx.Err() == nil {
		d.reportError(err)
	}
	return next, err
}

// errorOfServices returns the part of a reconcile error that concerns the
// services, or nil. So no group fails because of another group's director.
func errorOfServices(err error, services []config.Virtual) error {
	var partial ipvs.ServiceErrors
	if !errors.As(err, &partial) {
		return err
	}
	own := ipvs.ServiceErrors{}
	for _, v := range services {
		if partial[v] != nil {
			own[v] = partial[v]
		}
	}
	if len(own) == 0 {
		return nil
	}
	return own
}

// needsKernel reports whether to query the kernel at all: a node that has
// never had a director need not have IPVS.
func (d *Directors) needsKernel(p plan) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	hasServices := len(p.want) > 0 || len(p.owned) > 0
	hasSync := p.sync != (ipvs.Sync{}) || len(d.record.daemons()) > 0
	return d.hasConfig && (hasServices || hasSync)
}

// apply makes the table match the plan, and reports external changes.
func (d *Directors) apply(ctx context.Context, p plan) error {
	before, err := d.list(ctx)
	if isIPVSMissing(err) {
		d.mu.Lock()
		d.tuned = false // the kernel's settings have gone with the module
		d.mu.Unlock()
		if len(p.want) == 0 {
			return d.forget(p)
		}
	}
	if err != nil {
		return err
	}

	drift := d.takeDrift(before, p)
	want, mine := d.keepFrozen(before, p)
	services := make([]config.Virtual, 0, len(p.owned)+len(p.keep))
	services = append(services, p.owned...)
	services = append(services, p.keep...)
	slices.SortFunc(services, func(a, b config.Virtual) int { return strings.Compare(a.String(), b.String()) })
	services = slices.Compact(services)
	if err := d.record.write(services, p.units); err != nil {
		return err
	}

	changes, err := d.options.Table.Apply(ctx, want, mine)
	var failed ipvs.ServiceErrors
	if err != nil && !errors.As(err, &failed) {
		return err
	}
	applied := make(map[config.Virtual]ipvs.Service, len(p.want))
	for _, s := range p.want {
		if failed[s.Virtual] == nil {
			applied[s.Virtual] = s
		}
	}
	after := before
	if len(changes) > 0 {
		after, err = d.list(ctx)
		if err != nil {
			return err
		}
	}
	kept := slices.DeleteFunc(services, func(v config.Virtual) bool {
		_, wanted := applied[v]
		return !wanted && failed[v] == nil && !slices.Contains(p.keep, v)
	})
	if err := d.record.write(kept, p.units); err != nil {
		return err
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	previous := d.desired
	d.applied = applied
	d.desired = maps.Clone(applied)
	for v := range failed {
		if old, ok := previous[v]; ok {
			d.desired[v] = old
		}
	}
	if len(applied) > 0 && !d.tuned && d.options.Tune != nil {
		d.tuned = true
		d.options.Tune()
	}
	d.sample(after)
	d.reportDrift(drift)
	if len(failed) > 0 {
		return failed
	}
	return nil
}

// isIPVSMissing reports that the kernel has no IPVS, and so no table either.
func isIPVSMissing(err error) bool {
	var missing *ipvs.MissingError
	return errors.As(err, &missing) && missing.Module == ipvs.Module
}

// forget clears the record after the kernel has lost IPVS, and with it the
// table and the daemons. A stop then counts as successful.
func (d *Directors) forget(p plan) error {
	if err := d.record.write(nil, p.units); err != nil {
		return err
	}
	if p.sync == (ipvs.Sync{}) {
		if err := d.record.writeDaemons(nil); err != nil {
			return err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.applied = map[config.Virtual]ipvs.Service{}
	d.sample(nil)
	return nil
}

// list returns the kernel's table, by service.
func (d *Directors) list(ctx context.Context) (map[config.Virtual]ipvs.Service, error) {
	all, err := d.options.Table.List(ctx)
	if err != nil {
		return nil, err
	}
	found := make(map[config.Virtual]ipvs.Service, len(all))
	for _, s := range all {
		found[s.Virtual] = s
	}
	return found, nil
}

// expireTables stops keeping tables for addresses that have gone or never came, and
// ends expired waits.
func (d *Directors) expireTables() {
	now := time.Now()
	d.mu.Lock()
	var waiting []*unit
	for _, u := range d.units {
		if !u.lingerUntil.IsZero() || !u.preinstalledUntil.IsZero() && !now.Before(u.preinstalledUntil) {
			waiting = append(waiting, u)
		}
	}
	d.mu.Unlock()

	for _, u := range waiting {
		here, awaited := d.hasAddress(u)
		d.mu.Lock()
		if !u.lingerUntil.IsZero() && (!here || !now.Before(u.lingerUntil)) {
			// Keep waiting for an address that the group will remove. Another resource may be slow to stop, and clients
			// arrive at this node until then.
			u.lingerUntil = now.Add(reconcileInterval)
			if !awaited || now.Sub(u.stoppedAt) > slowGroupTimeout {
				u.lingerUntil = time.Time{}
			}
		}
		if !u.preinstalledUntil.IsZero() && !now.Before(u.preinstalledUntil) {
			// Likewise if a start has added an address but not yet reached the
			// director.
			u.preinstalledUntil = now.Add(reconcileInterval)
			if !here || now.Sub(u.announced) > slowGroupTimeout {
				u.preinstalledUntil = time.Time{}
			}
		}
		d.mu.Unlock()
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	for key, u := range d.units {
		in := u.inTable(now)
		if !in || !now.Before(u.stoppedAt.Add(handshakeGrace+maxConnectionDelay)) {
			u.releaseConnections() // even if the table could not be updated
		}
		if !in && u.retired {
			delete(d.units, key)
			d.targetsStale = true
		}
	}
}

// reportError reports a new or changed failure to update the table, or the
// recovery.
func (d *Directors) reportError(err error) {
	d.mu.Lock()
	was := errorLine(d.lastErr)
	text := errorLine(err)
	d.lastErr = err
	d.mu.Unlock()
	switch {
	case text == was:
	case text != "":
		d.emit([]Event{{Kind: EventTrouble, Level: config.AlertError, Active: true, Text: "cannot update the IPVS table of this node: " + text}})
	default:
		d.emit([]Event{{Kind: EventRecovered, Level: config.AlertInfo, Active: true, Text: "the IPVS table of this node is up to date again"}})
	}
}

// errorLine formats an error as one line. It returns "" for nil.
func errorLine(err error) string {
	if err == nil {
		return ""
	}
	return strings.ReplaceAll(err.Error(), "\n", "; ")
}

// emit passes events on, and runs the hooks of the events that have a hook.
func (d *Directors) emit(events []Event) {
	for _, e := range events {
		d.options.Notify(e)
		if !e.Active {
			continue
		}
		d.mu.Lock()
		var of config.Director
		if u := d.units[e.unit]; u != nil {
			for _, def := range u.Directors {
				if def.Name == e.Director {
					of = def
				}
			}
		}
		d.mu.Unlock()
		d.hooks.handleEvent(of, e)
	}
}

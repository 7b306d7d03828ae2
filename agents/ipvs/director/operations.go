package director

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// Preinstall installs the tables of a group that is about to start on this node, before its addresses are added. It
// takes at most five seconds, and ends with ctx.
func (d *Directors) Preinstall(ctx context.Context, group string) {
	ctx, cancel := context.WithTimeout(ctx, kernelTimeout)
	defer cancel()
	now := time.Now()
	d.mu.Lock()
	var units []*unit
	for _, u := range d.units {
		if u.Group == group && !u.active && !u.retired {
			if u.preinstalledUntil.IsZero() {
				u.announced = now
			}
			u.preinstalledUntil = now.Add(preinstallTimeout)
			u.lingerUntil = time.Time{}
			u.known = true
			u.releaseConnections()
			units = append(units, u)
		}
	}
	d.mu.Unlock()
	if len(units) == 0 {
		return
	}
	_, err := d.reconcile(ctx)
	err = d.errorOfUnits(err, units...)
	if err != nil {
		d.options.Log.Warn("cannot set up the IPVS table of a group that is about to start", "group", group, "error", err)
	}
}

// errorOfUnits returns the part of a reconcile error that concerns the units.
func (d *Directors) errorOfUnits(err error, units ...*unit) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	var services []config.Virtual
	for _, u := range units {
		services = append(services, u.services()...)
	}
	return tableError(err, services)
}

// tableError is errorOfServices for an operation. The whole message counts as the cause, as in the status, because the
// message only describes the kernel's table.
func tableError(err error, services []config.Virtual) error {
	err = errorOfServices(err, services)
	if err == nil {
		return nil
	}
	return diag.OwnError(err)
}

// services returns the virtual services of all the unit's directors.
func (u *unit) services() []config.Virtual {
	var all []config.Virtual
	for _, def := range u.Directors {
		all = append(all, def.Virtual...)
	}
	return all
}

// releaseConnections lets new connections through again.
func (u *unit) releaseConnections() {
	if u.release != nil {
		u.release()
		u.release = nil
	}
}

// errUnknown means that no unit of that name is configured.
var errUnknown = diag.New("no such director in the active configuration")

// await returns the unit once it is configured: an operation may come a moment
// before its configuration.
func (d *Directors) await(ctx context.Context, key unitKey) (*unit, error) {
	limit, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for {
		d.mu.Lock()
		u := d.units[key]
		changed := d.configured
		timeout := limit.Done()
		if !d.hasConfig {
			timeout = ctx.Done() // nothing is known yet, not even that there is no such unit
		}
		if u != nil && u.retired && !u.active {
			u = nil // the unit only waits for its addresses to go
		}
		ready := u != nil && (u.file == nil || u.file.loaded)
		d.mu.Unlock()
		if ready {
			return u, nil
		}
		if u != nil {
			if err := d.retryFile(ctx, u); err != nil {
				return nil, err
			}
			if err := limit.Err(); err != nil {
				return nil, diag.Errorf("%s/%s: its file is replaced faster than it can be read: %w",
					key.Group, diag.Own(key.Resource), err)
			}
			continue
		}
		select {
		case <-changed:
		case <-timeout:
			return nil, diag.Errorf("%s/%s: %w", key.Group, diag.Own(key.Resource), errUnknown)
		}
	}
}

// retryFile reads a file that has never been valid without waiting for the next retry: the file may have been fixed.
func (d *Directors) retryFile(ctx context.Context, u *unit) error {
	d.mu.Lock()
	if u.file != nil {
		u.file.lastAttempt = time.Time{}
	}
	d.mu.Unlock()

	if err := d.readFile(ctx, u); err != nil {
		return err
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if u.file != nil && !u.file.loaded {
		return diag.Errorf("its file cannot be used: %w", u.file.err)
	}
	return nil
}

// Start makes this node the active director, and returns when the table is in the kernel. The string is a warning for
// the operator, or empty.
func (d *Directors) Start(ctx context.Context, id config.ResourceID) (string, error) {
	u, err := d.await(ctx, keyOf(id))
	if err != nil {
		return "", err
	}

	d.mu.Lock()
	u.becameActive = u.becameActive || !u.active
	u.active = true
	u.known = true
	u.lingerUntil = time.Time{}
	u.preinstalledUntil = time.Time{}
	u.releaseConnections()
	d.mu.Unlock()

	_, err = d.reconcile(ctx)
	err = d.errorOfUnits(err, u)

	d.mu.Lock()
	if err == nil && (u.retired || d.units[keyOf(id)] != u) {
		err = diag.Errorf("%s/%s: the configuration has changed meanwhile: %w", u.Group, diag.Own(u.Resource), errUnknown)
	}
	if err != nil {
		// Services that were installed keep serving until the address has gone.
		u.active = false
		u.keepTable(time.Now(), 0)
	}
	d.mu.Unlock()
	if err != nil {
		d.wake() // remove the unit's services again
		return "", err
	}
	return d.warning(u), nil
}

// warning returns a warning about an installed unit, or "".
func (d *Directors) warning(u *unit) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, def := range u.Directors {
		for _, p := range u.pools[def.Name] {
			switch {
			case p.shadowedBy != "":
				return p.shadowWarning()
			case p.fallback:
				return fmt.Sprintf("%s: no server is up, using the fallback server", p.virtual)
			case p.settled && !p.hasQuorum:
				return fmt.Sprintf("%s: too few servers are up", p.virtual)
			}
		}
	}
	return ""
}

// shadowWarning returns the warning for a service that another director also
// defines.
func (p *pool) shadowWarning() string {
	return fmt.Sprintf("%s is already defined by %s, so this definition has no effect: remove one of the two", p.virtual, p.shadowedBy)
}

// Stop deactivates the unit on this node. The table stays until the virtual
// addresses have gone, or clients would be refused in between. New
// connections are first delayed for a moment, so that handshakes in progress can
// finish.
func (d *Directors) Stop(ctx context.Context, id config.ResourceID) error {
	key := keyOf(id)
	d.mu.Lock()
	u := d.units[key]
	if u == nil {
		d.mu.Unlock()
		// The unit is not configured. Dropping it from the record removes its
		// services.
		d.record.drop(key)
		_, err := d.reconcile(ctx)
		return tableError(err, d.foreignServices())
	}
	wasActive := u.active
	exclusive := d.ownsAllServices(u.Group)
	installed := u.inTable(time.Now())
	u.active = false
	u.known = true
	u.preinstalledUntil = time.Time{}
	if installed {
		// Set this before the pause below: a reconcile may run during the pause.
		u.keepTable(time.Now(), handshakeGrace)
	}
	d.mu.Unlock()

	here, _ := d.hasAddress(u)
	if installed && here {
		var release func()
		if wasActive && exclusive && d.options.DelayConnections != nil {
			var err error
			release, err = d.options.DelayConnections()
			if err != nil {
				d.options.Log.Debug("cannot delay new connections", "error", err)
			} else {
				_ = process.Pause(ctx, handshakeGrace) // an ended context only shortens the pause
			}
		}
		d.mu.Lock()
		if release != nil {
			u.releaseConnections()
			u.release = release
		}
		if d.units[key] != u || u.active {
			u.releaseConnections()
		}
		d.mu.Unlock()
		d.wake()
		return nil
	}

	d.mu.Lock()
	if !u.active {
		u.lingerUntil = time.Time{}
	}
	d.mu.Unlock()
	_, err := d.reconcile(ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	var leave []config.Virtual // everywhere services stay, so their errors do not fail the stop
	for _, def := range u.Directors {
		if !def.Everywhere {
			leave = append(leave, def.Virtual...)
		}
	}
	return tableError(err, leave)
}

// foreignServices returns the services in the table that no unit has.
func (d *Directors) foreignServices() []config.Virtual {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all []config.Virtual
	for _, u := range d.units {
		all = append(all, u.services()...)
	}
	return slices.DeleteFunc(d.record.services(), func(v config.Virtual) bool { return slices.Contains(all, v) })
}

// ownsAllServices reports whether new connections may be delayed for a group. The delay affects all services in the
// kernel, so all must belong to the group. The first of the group's directors to stop delays new connections for all of
// those directors. The caller holds mu.
func (d *Directors) ownsAllServices(group string) bool {
	var own []config.Virtual
	for _, u := range d.units {
		if u.release != nil {
			return false
		}
		if u.Group == group {
			own = append(own, u.services()...)
		}
	}
	for v := range d.observed {
		if !slices.Contains(own, v) {
			return false
		}
	}
	return true
}

// keepTable keeps the table for a while, for the addresses that are still on this node.
func (u *unit) keepTable(now time.Time, more time.Duration) {
	u.stoppedAt = now
	u.lingerUntil = now.Add(lingerTimeout + more)
}

// hasAddress reports whether one of the unit's virtual addresses is on this node, and whether the group takes one of
// these away when it stops. If addresses cannot be listed they count as present, which only causes a bounded wait.
func (d *Directors) hasAddress(u *unit) (here, awaited bool) {
	present, err := d.present()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range u.addresses() {
		if err != nil || present(a) {
			here = true
			awaited = awaited || err == nil && slices.Contains(u.Addresses, a)
		}
	}
	return here, awaited
}

// present returns a test for the addresses of this node.
func (d *Directors) present() (func(netip.Addr) bool, error) {
	if d.options.Present == nil {
		return func(netip.Addr) bool { return false }, nil
	}
	present, err := d.options.Present()
	if err != nil {
		d.options.Log.Debug("the addresses of this node cannot be listed", "error", err)
	}
	return present, err
}

// addresses returns the unit's virtual IPs.
func (u *unit) addresses() []netip.Addr {
	var all []netip.Addr
	for _, def := range u.Directors {
		for _, v := range def.Virtual {
			if v.Mark == 0 {
				all = append(all, v.Address.Addr())
			}
		}
	}
	return all
}

// isServing reports whether clients reach the unit on this node.
func (u *unit) isServing() bool { return u.active || u.addressHere }

// updateAddressHere records which directors without a group have their address on this node. A director with only
// firewall marks counts as present on every node.
func (d *Directors) updateAddressHere() {
	d.mu.Lock()
	var groupless []*unit
	for _, u := range d.units {
		if u.Group == "" {
			groupless = append(groupless, u)
		}
	}
	d.mu.Unlock()
	if len(groupless) == 0 {
		return
	}
	present, err := d.present()
	if err != nil {
		return // the previous values stay
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, u := range groupless {
		addresses := u.addresses()
		here := len(addresses) == 0 || slices.ContainsFunc(addresses, present)
		u.becameActive = u.becameActive || here && !u.addressHere
		u.addressHere = here
	}
}

// inTable reports whether the unit's services belong in the kernel, ignoring
// the everywhere setting.
func (u *unit) inTable(now time.Time) bool {
	return u.active || now.Before(u.preinstalledUntil) || now.Before(u.lingerUntil)
}

// Monitor reports whether the unit runs on this node. A probe also finds a unit that the previous daemon left running,
// and takes it over.
func (d *Directors) Monitor(ctx context.Context, id config.ResourceID, probe bool) (running bool, warning string, err error) {
	key := keyOf(id)
	d.mu.Lock()
	configured := d.units[key] != nil && !d.units[key].retired
	d.mu.Unlock()
	if (probe || !configured) && !d.record.hasUnit(key) {
		d.mu.Lock()
		u := d.units[key]
		active := u != nil && u.active
		if u != nil {
			u.known = true
		}
		d.mu.Unlock()
		if !active {
			return false, "", nil
		}
	}

	u, err := d.await(ctx, key)
	if err != nil {
		return false, "", err
	}
	d.mu.Lock()
	active, known := u.active, u.known
	d.mu.Unlock()
	if !active && known {
		return false, "", nil
	}
	if !active {
		// The previous daemon ran the unit. Take the unit over with its connections.
		d.mu.Lock()
		u.active = true
		u.known = true
		d.mu.Unlock()
	}

	_, err = d.reconcile(ctx)
	err = d.errorOfUnits(err, u)
	if err != nil {
		return false, "", err
	}
	return true, d.warning(u), nil
}

package ipvs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"haven/internal/network"
)

var roles = []Role{Master, Backup}

// SetSync configures the kernel's synchronisation daemons and reads them back. A matching daemon is left alone. A
// daemon is restarted if its interface or id differs, or if the interface has changed since the daemon started. An
// unwanted daemon is stopped only if it was started by this Table or is in mine, the daemons that Haven wanted earlier.
//
// Wanted daemons start before unwanted ones stop.
func (t *Table) SetSync(ctx context.Context, want Sync, mine ...Daemon) error {
	if err := t.lock(ctx); err != nil {
		return err
	}
	defer t.unlock()
	for _, r := range roles {
		if d := want.Of(r); d != nil && !d.valid() {
			return fmt.Errorf("start the synchronisation %s of IPVS (%s): it needs the name of an interface and an id from 0 to 255", r, d)
		}
	}

	have, err := t.kernel.Daemons(ctx)
	if err != nil {
		return err
	}
	failed := t.startDaemons(ctx, want, have)
	failed = append(failed, t.stopDaemons(ctx, want, have, mine)...)
	if len(failed) > 0 {
		return errors.Join(failed...)
	}

	have, err = t.kernel.Daemons(ctx)
	if err != nil {
		return err
	}
	for _, r := range roles {
		wanted, found := want.Of(r), have.Of(r)
		if wanted != nil && (found == nil || *found != *wanted) {
			return fmt.Errorf(
				"the kernel's IPVS synchronisation changed right after it was set, so something else on this node changes it too: it has %s instead of %s",
				have, want)
		}
	}
	return nil
}

// valid reports whether the interface name and the id are within the kernel's limits.
func (d Daemon) valid() bool {
	validName := d.Interface != "" && len(d.Interface) < unix.IFNAMSIZ
	return validName && d.ID >= 0 && d.ID <= 255
}

// startDaemons starts the wanted daemons that are missing or out of date.
func (t *Table) startDaemons(ctx context.Context, want, have Sync) (failed []error) {
	for _, r := range roles {
		wanted, found := want.Of(r), have.Of(r)
		if wanted == nil {
			continue
		}
		on := t.interfaceState(wanted.Interface)
		interfaceChanged := on != "" && t.interfaces[r] != "" && on != t.interfaces[r]
		if found == nil || *found != *wanted || interfaceChanged {
			if err := t.restart(ctx, r, *wanted, found != nil); err != nil {
				failed = append(failed, err)
				continue
			}
		}
		t.started[r] = *wanted
		if on != "" {
			t.interfaces[r] = on
		}
	}
	return failed
}

// stopDaemons stops those of Haven's daemons that are no longer wanted.
func (t *Table) stopDaemons(ctx context.Context, want, have Sync, mine []Daemon) (failed []error) {
	for _, r := range roles {
		found := have.Of(r)
		if want.Of(r) != nil || found == nil {
			continue
		}
		own, ok := t.started[r]
		startedHere := ok && own == *found
		if !startedHere && !slices.Contains(mine, *found) {
			continue
		}
		if err := t.kernel.StopDaemon(ctx, r); err != nil && !errors.Is(err, ErrMissing) {
			failed = append(failed, err)
			continue
		}
		delete(t.started, r)
	}
	return failed
}

// interfaceState returns the properties that a daemon reads from its interface only
// at start: index, MTU and primary IPv4 addresses. They change if the interface
// is recreated or gets a new address from DHCP. Host addresses are left out, because
// those of groups come and go. It returns "" if there is no address.
func interfaceState(name string) string {
	v, err := network.Current()
	if err != nil {
		return ""
	}
	i := v.InterfaceByName(name)
	primary := func(a network.Address) bool {
		return a.Index == i.Index && a.IP.Is4() && a.Flags&unix.IFA_F_SECONDARY == 0
	}
	if i == nil || !v.HasAddress(primary) {
		return ""
	}
	state := fmt.Sprint(i.Index, i.MTU)
	for _, a := range v.Select(func(a network.Address) bool { return primary(a) && a.Bits < 32 }) {
		state += " " + a.IP.String()
	}
	return state
}

// restart starts a daemon. The kernel has one daemon for each role, so a running daemon has to stop first.
func (t *Table) restart(ctx context.Context, r Role, d Daemon, running bool) error {
	if running {
		if err := t.kernel.StopDaemon(ctx, r); err != nil && !errors.Is(err, ErrMissing) {
			return err
		}
	}
	return t.kernel.StartDaemon(ctx, r, d)
}

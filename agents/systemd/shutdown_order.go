package systemd

import (
	"context"
	"fmt"
	"strings"

	sd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"haven/internal/diag"
	"haven/internal/phrase"
)

// StopFirstAtShutdown makes a shutdown stop a service before the other services of multi-user.target. That lasts until the
// service is stopped, and the call can be repeated.
//
// The service itself cannot be ordered after that target: it would start late, and form a cycle with any enabled unit that
// is ordered after the service. So a unit without a process has that order, and stops the service when it is stopped itself.
func (u *Units) StopFirstAtShutdown(ctx context.Context, service string) error {
	t := u.session()
	defer t.close()
	name := strings.TrimSuffix(service, ".service") + "-shutdown.service"
	err := t.retry(ctx, func(ctx context.Context, b bus) error { return b.StopFirst(ctx, name, service) })
	if err != nil && !isErrorNamed(err, "UnitExists") {
		return diag.Errorf("start %s: %w", diag.Own(name), err)
	}
	return nil
}

// StopFirst starts the unit of StopFirstAtShutdown, without waiting for the end of the boot.
func (c *connection) StopFirst(ctx context.Context, name, service string) error {
	// The service's own stop job is waiting for multi-user.target, and so for this command.
	script := fmt.Sprintf("if systemctl is-system-running | grep -q stopping; then systemctl stop --job-mode=ignore-dependencies %s; fi",
		phrase.Shell(service))
	stop := sd.PropExecStart([]string{"/bin/sh", "-c", script}, false)
	stop.Name = "ExecStop"
	_, err := c.StartTransientUnitContext(ctx, name, "ignore-dependencies", []sd.Property{
		sd.PropDescription("Haven: keep the services running until " + service + " has stopped"),
		sd.PropType("oneshot"), sd.PropRemainAfterExit(true), sd.PropAfter("multi-user.target"), stop,
		{Name: "PartOf", Value: dbus.MakeVariant([]string{service})},
		{Name: "TimeoutStopUSec", Value: dbus.MakeVariant(uint64(companionStopTimeout.Microseconds()))},
		{Name: "CollectMode", Value: dbus.MakeVariant("inactive-or-failed")},
	}, nil)
	return err
}

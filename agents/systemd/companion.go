package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"haven/internal/diag"
)

// Restarting reports whether systemd has a job that restarts the unit, and has yet to stop the unit for it. A try-restart
// of an active unit is such a job too. The result is false if systemd does not answer.
func (u *Units) Restarting(ctx context.Context, unit string) bool {
	t := u.session()
	defer t.close()
	s, err := t.peek(ctx, unit)
	return err == nil && s.JobType == "restart"
}

// Accompany moves this process into a scope that outlasts the restarts of a service. A stop of the service, or a shutdown,
// first sends SIGTERM to the process and waits for its exit, even if the service is not running. Only if the service
// exits by itself meanwhile does systemctl stop return earlier.
func (u *Units) Accompany(ctx context.Context, service, description string) error {
	t := u.session()
	defer t.close()
	s, err := t.query(ctx, service)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%s-%d.scope", strings.TrimSuffix(service, ".service"), os.Getpid())
	result, err := t.runJob(ctx, name, func(b bus, ctx context.Context, name string, done chan<- string) (uint32, error) {
		return b.Companion(ctx, name, description, s, done)
	})
	if err == nil && result != "done" {
		err = diag.New(result)
	}
	if err != nil && !errors.Is(err, errResultLost) {
		return diag.Errorf("start %s: %w", diag.Own(name), err)
	}
	return nil
}

// companionStopTimeout is the time after which systemd forces a reboot anyway.
const companionStopTimeout = 30 * time.Minute

// Companion relies on the fact that a scope cannot be restarted, so that PartOf= passes on only a stop. The scope repeats
// the service's ordering, because an order through an inactive unit does not hold. Its start ignores that ordering, or it
// would wait for the service's restart.
func (c *connection) Companion(ctx context.Context, name, description string, service state, done chan<- string) (uint32, error) {
	properties := []sd.Property{
		sd.PropDescription(description), sd.PropPids(uint32(os.Getpid())),
		sd.PropAfter(append([]string{service.ID}, service.After...)...),
		{Name: "PartOf", Value: dbus.MakeVariant([]string{service.ID})},
		{Name: "TimeoutStopUSec", Value: dbus.MakeVariant(uint64(companionStopTimeout.Microseconds()))},
		{Name: "CollectMode", Value: dbus.MakeVariant("inactive-or-failed")},
	}
	id, err := c.StartTransientUnitContext(ctx, name, "ignore-dependencies", properties, done)
	return uint32(id), err
}

package systemd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strings"

	sd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"haven/internal/diag"
)

// Supervised reports whether this process runs in the named systemd service.
func Supervised(service string) bool {
	groups, err := os.ReadFile("/proc/self/cgroup")
	return err == nil && strings.Contains(string(groups), "/"+service+"\n")
}

// Scope moves a process that has not begun its work yet, and so all its future children, into its own scope
// (systemd.scope(5)). systemd then shows the process separately from havend. A scope ends with its last process. At
// shutdown the scope stops after havend.
func (u *Units) Scope(ctx context.Context, group, resource string, pid int) error {
	if err := u.checkRunning(); err != nil {
		return err
	}
	t := u.session()
	defer t.close()
	if _, err := u.writeTarget(); err != nil {
		return err
	}
	if err := u.activateTarget(ctx, t); err != nil {
		return err
	}
	name := ScopeName(group, resource)
	result, err := t.runJob(ctx, name, func(b bus, ctx context.Context, name string, done chan<- string) (uint32, error) {
		return b.Scope(ctx, name, "Haven: "+resource+" of group "+group, pid, done)
	})
	switch {
	case isErrorNamed(err, "UnitExists"): // processes of an earlier start remain
		err = t.retry(ctx, func(ctx context.Context, b bus) error { return b.Attach(ctx, name, pid) })
	case err == nil && result != "done":
		err = diag.New(result)
	case errors.Is(err, errResultLost):
		err = nil
	}
	if err != nil {
		return diag.Errorf("start %s: %w", diag.Own(name), err)
	}
	return nil
}

// ScopeName returns haven-GROUP:RESOURCE.scope, escaped as by systemd-escape(1).
func ScopeName(group, resource string) string {
	escape := func(s string) string {
		var b strings.Builder
		for _, c := range []byte(s) {
			isDigit := c >= '0' && c <= '9'
			isLower := c >= 'a' && c <= 'z'
			isUpper := c >= 'A' && c <= 'Z'
			isAlphanumeric := isDigit || isLower || isUpper
			if isAlphanumeric || strings.IndexByte("-_.", c) >= 0 {
				b.WriteByte(c)
			} else {
				fmt.Fprintf(&b, `\x%02x`, c)
			}
		}
		return b.String()
	}
	return "haven-" + escape(group) + ":" + escape(resource) + ".scope"
}

// Scope creates and starts a scope. As in havend.service, there is no task limit, and an OOM
// kill does not stop the other processes.
//
// systemd attaches further processes only to a unit with Delegate=yes. An empty list of controllers sets that, without
// enabling the CPU controller for the whole slice, which would change how the node's services share the processors.
func (c *connection) Scope(ctx context.Context, name, description string, pid int, done chan<- string) (uint32, error) {
	properties := []sd.Property{
		sd.PropDescription(description), sd.PropBefore(orderingTarget), sd.PropPids(uint32(pid)),
		{Name: "TasksMax", Value: dbus.MakeVariant(uint64(math.MaxUint64))},
		{Name: "CollectMode", Value: dbus.MakeVariant("inactive-or-failed")},
		{Name: "DelegateControllers", Value: dbus.MakeVariant([]string{})},
		{Name: "OOMPolicy", Value: dbus.MakeVariant("continue")},
	}
	id, err := c.StartTransientUnitContext(ctx, name, "fail", properties, done)
	var e dbus.Error
	if errors.As(err, &e) && e.Name == "org.freedesktop.DBus.Error.PropertyReadOnly" {
		// Before systemd 253 scopes have no OOMPolicy, and behave as with "continue".
		id, err = c.StartTransientUnitContext(ctx, name, "fail", properties[:len(properties)-1], done)
	}
	return uint32(id), err
}

func (c *connection) Attach(ctx context.Context, name string, pid int) error {
	return c.AttachProcessesToUnit(ctx, name, "", []uint32{uint32(pid)})
}

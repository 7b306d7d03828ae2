package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"

	"haven/internal/mountinfo"
)

const (
	maxMemory      = 4 << 30 // bytes
	maxTasks       = 4096
	weight         = 20 // for processors and disks; a service has 100
	memoryInterval = 20 * time.Millisecond
	scopeTimeout   = 10 * time.Second
)

// slice contains the scopes of all sandboxes, so that the kernel limits their sum. The slice remains when empty,
// because stopping the slice would race with the start of the next sandbox. A further dash in its name would add a
// level of slices.
const slice = "system-haven_sandboxes.slice"

// availableMemory returns MemAvailable of proc_meminfo(5), in bytes.
func availableMemory() (uint64, error) {
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "MemAvailable:")
	var kibibytes uint64
	if _, err := fmt.Sscan(rest, &kibibytes); err != nil {
		return 0, fmt.Errorf("read MemAvailable in /proc/meminfo: %w", err)
	}
	return kibibytes << 10, nil
}

// confine resets the scheduling privileges that a process group has inherited from the caller, before the group begins
// its work. With systemd, it moves the process into a scope with limits, and returns the scope's name.
func confine(ctx context.Context, pid int, memory uint64, timeout time.Duration) (scope string, err error) {
	_ = unix.Setpriority(unix.PRIO_PGRP, pid, 0) // fails only if the caller is nicer than that
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), []byte("1000"), 0); err != nil {
		return "", fmt.Errorf("make the sandbox the OOM killer's first choice: %w", err)
	}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return "", nil // see sd_booted(3)
	}

	scope = "haven-rehearsal-" + strconv.Itoa(pid) + ".scope"
	err = startScope(ctx, scope, memory, []sd.Property{
		sd.PropSlice(slice),
		sd.PropDescription("Haven: rehearsal"),
		sd.PropPids(uint32(pid)),
		property("Delegate", true),
		property("MemoryMax", memory),
		property("MemorySwapMax", uint64(0)),
		property("TasksMax", uint64(maxTasks)),
		property("RuntimeMaxUSec", uint64((timeout + scopeTimeout).Microseconds())),
		property("KillSignal", int32(unix.SIGKILL)),
		property("CollectMode", "inactive-or-failed"),
	})
	if err != nil {
		return "", fmt.Errorf("start the systemd scope of a sandbox: %w", err)
	}
	return scope, nil
}

func property(name string, value any) sd.Property {
	return sd.Property{Name: name, Value: dbus.MakeVariant(value)}
}

// limitSlice creates the slice, or updates its limits if it exists.
func limitSlice(ctx context.Context, conn *sd.Conn, memory uint64) error {
	limits := []sd.Property{property("MemoryMax", memory), property("CPUWeight", uint64(weight)), property("IOWeight", uint64(weight))}
	_, err := conn.StartTransientUnitContext(ctx, slice, "fail", limits, nil)
	var refusal dbus.Error
	if errors.As(err, &refusal) && refusal.Name == "org.freedesktop.systemd1.UnitExists" {
		return conn.SetUnitPropertiesContext(ctx, slice, true, limits...)
	}
	return err
}

// startScope starts a scope, after it has limited the memory of the slice.
func startScope(ctx context.Context, name string, memory uint64, properties []sd.Property) error {
	ctx, cancel := context.WithTimeout(ctx, scopeTimeout)
	defer cancel()
	conn, err := sd.NewWithContext(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	if err := limitSlice(ctx, conn, memory); err != nil {
		return fmt.Errorf("set the limits of %s: %w", slice, err)
	}
	done := make(chan string, 1)
	if _, err := conn.StartTransientUnitContext(ctx, name, "fail", properties, done); err != nil {
		return err
	}
	select {
	case result := <-done:
		if result != "done" {
			return errors.New(result)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// newCgroup makes the control group that the sandbox's systemd manages. The new group is below the scope's group, so
// that nothing inside can raise the limits, and systemd removes the new group with the scope.
func newCgroup(scope string, mounts []mountinfo.Mount) (*os.File, error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	_, rest, _ := strings.Cut("\n"+string(text), "\n0::")
	own, _, _ := strings.Cut(rest, "\n")

	for _, m := range mounts {
		if m.FSType != "cgroup2" || filepath.Base(own) != scope {
			continue
		}
		dir := filepath.Join(m.Point, strings.TrimPrefix(own, m.Root), "sandbox")
		if err := os.Mkdir(dir, 0o755); err != nil {
			return nil, fmt.Errorf("make the control group of a sandbox: %w", err)
		}
		return os.Open(dir)
	}
	return nil, errors.New("a sandbox needs control groups of version 2, which this machine's systemd does not use")
}

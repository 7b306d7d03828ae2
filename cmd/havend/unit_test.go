package main

import (
	"os"
	"regexp"
	"testing"
)

// TestUnitHasNoSandbox: the systemd unit has no sandboxing. Agents mount file systems,
// load modules and start services. They would inherit the daemon's restrictions, and other
// processes would not see their mounts.
func TestUnitHasNoSandbox(t *testing.T) {
	unit, err := os.ReadFile("../../etc/systemd/havend.service")
	if err != nil {
		t.Fatal(err)
	}
	confines := regexp.MustCompile(`(?m)^(Private|Protect|Restrict|ReadOnly|Inaccessible|TemporaryFileSystem|Root|Bind|Mount|NoNewPriv|Capability|SystemCall|` +
		`MemoryDeny|MemoryMax|LockPersonality|DynamicUser|User|Group|UMask|Device|IPAddress|SecureBits).*=.*`)
	if found := confines.FindAllString(string(unit), -1); len(found) > 0 {
		t.Errorf("the unit restricts the agents: %q", found)
	}
}

// An order through a disabled or missing unit does not hold, so the unit has to name each of these itself.
func TestUnitStopsBeforeStorageIsTakenDown(t *testing.T) {
	unit, err := os.ReadFile("../../etc/systemd/havend.service")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"drbd", "drbd-graceful-shutdown", "drbd-graceful-disconnect", "drbd-graceful-down", "blk-availability"} {
		if !regexp.MustCompile(`(?m)^After=(.* )?` + name + `\.service\b`).Match(unit) {
			t.Errorf("the unit is not ordered after %s.service", name)
		}
	}
}

package watchdog

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"haven/internal/process"
)

// test/scenarios/watchdog-devices.txt measures these times with the real drivers.
func TestResetTime(t *testing.T) {
	for _, c := range []struct {
		identity      string
		timeout, want time.Duration
	}{
		{softdogIdentity, 5 * time.Second, 5 * time.Second},
		{ipmiIdentity, 5 * time.Second, 5 * time.Second},
		{tcoIdentity, 5 * time.Second, 10 * time.Second},
		{ib700Identity, 5 * time.Second, 7200 * time.Millisecond},
		{ib700Identity, 10 * time.Second, 12 * time.Second},
	} {
		if got := resetTime(c.identity, c.timeout); got != c.want {
			t.Errorf("%s with %v: Haven counts on %v, want %v", c.identity, c.timeout, got, c.want)
		}
	}
}

func TestIPMIMustStopTheNode(t *testing.T) {
	for action, usable := range map[string]bool{"reset": true, "power_cycle": true, "power_off": true, "none": false, "": false} {
		if reason := unsupportedIPMIReason(action); (reason == "") != usable {
			t.Errorf("action %q: %q", action, reason)
		}
	}
}

// detectVirt is systemd-detect-virt with a fixed answer.
type detectVirt struct {
	out process.Output
	err error
}

func (d detectVirt) Run(context.Context, process.Command) (process.Output, error) {
	return d.out, d.err
}

func TestIsVirtual(t *testing.T) {
	missing := detectVirt{err: errors.New("no such program")}
	for _, c := range []struct {
		name    string
		program detectVirt
		flags   string
		want    bool
	}{
		{"a guest that hides the flag", detectVirt{out: process.Output{Stdout: "vmware\n"}}, "fpu", true},
		{"the control domain of Xen", detectVirt{out: process.Output{Exit: 1, Stdout: "none\n"}}, "fpu hypervisor", false},
		{"the program fails in a guest", detectVirt{out: process.Output{Exit: 1}}, "fpu hypervisor", true},
		{"a guest without systemd", missing, "fpu hypervisor sse", true},
		{"a server without systemd", missing, "fpu sse", false},
	} {
		root := t.TempDir()
		if err := os.Mkdir(filepath.Join(root, "proc"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, "proc/cpuinfo"), []byte("flags\t: "+c.flags+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		if got := isVirtual(root, c.program); got != c.want {
			t.Errorf("%s: virtual is %t", c.name, got)
		}
	}
}

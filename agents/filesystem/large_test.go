package filesystem_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"haven/agents/filesystem"
	"haven/cluster/api"
	"haven/test/support/machine"
)

// shortTimeout is the start timeout in these tests.
const shortTimeout = 3 * time.Second

// withPrelude makes the agent run a shell script before a program. The script stands for the time that the program would
// take on a full volume; the scenario large-volume slows down the programs themselves.
func withPrelude(t *testing.T, program, script string) func(*filesystem.Agent) {
	t.Helper()
	machine.Need(t, program)
	dir := t.TempDir()
	path, err := exec.LookPath(program)
	if err == nil {
		err = os.WriteFile(dir+"/"+program, fmt.Appendf(nil, "#!/bin/sh\n%s\nexec %s \"$@\"\n", script, path), 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	return func(a *filesystem.Agent) { a.Path = append([]string{dir}, a.Path...) }
}

// readEverySecond returns a script in which a process other than the program reads from a device, count times.
func readEverySecond(device, size string, count int) string {
	return fmt.Sprintf("(for i in $(seq %d); do dd if=%s of=/dev/null iflag=direct bs=%s count=1; sleep 1; done)", count, device, size)
}

func TestLongCheckOfLargeVolume(t *testing.T) {
	machine.Slow(t)
	machine.Need(t, "debugfs")
	device, _ := diskOf(t, 4<<40, "mkfs.ext4", "-q", "-O", "bigalloc", "-C", "64K", "-T", "largefile4", "-J", "size=16") // quick to check
	run(t, "debugfs", "-w", "-R", "ssv state 2", device)                                                                 // it has errors
	b := newFixture(t, withPrelude(t, "e2fsck", readEverySecond(device, "1M", 5)))
	b.wantLongStart(device, "checking the file system")
	if state := run(t, "debugfs", "-R", "stats -h", device); strings.Contains(state, "with errors") {
		t.Errorf("the check has not ended:\n%s", state)
	}
}

func TestLongMountOfLargeVolume(t *testing.T) {
	machine.Slow(t)
	device, _ := diskOf(t, 4<<40, "mkfs.xfs", "-q", "-l", "size=64m")
	b := newFixture(t, withPrelude(t, "mount", readEverySecond(device, "1M", 5)))
	b.wantLongStart(device, "mounting")
}

func (b *fixture) wantLongStart(device, activity string) {
	b.t.Helper()
	r := fs(device, place(b.t), "", "")
	if x := b.do(api.Start, r, shortTimeout); x.Outcome != api.Running {
		b.t.Fatalf("start: %s (%s)", x.Outcome, x.Reason)
	}
	b.want(api.Stop, r, api.Stopped)
	if !strings.Contains(strings.Join(b.progress, "\n"), activity) {
		b.t.Errorf("the progress is %q, want %q in it", b.progress, activity)
	}
}

// The small reads are like those of a monitor of the disk.
func TestStartWithoutProgressTimesOut(t *testing.T) {
	machine.Slow(t)
	device, _ := disk(t)
	for _, program := range []string{"e2fsck", "mount"} {
		b := newFixture(t, withPrelude(t, program, readEverySecond(device, "4K", 600)))
		x := b.do(api.Start, fs(device, place(t), "ext4", "", "fsck", "force"), shortTimeout)
		if x.Outcome != api.Failed || !strings.Contains(x.Reason, "without progress") {
			t.Errorf("%s hangs: %s (%s)", program, x.Outcome, x.Reason)
		}
	}
}

package filesystem_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/process"
	"haven/test/support/machine"
)

// volume is a started resource on a new disk. Its definition has no type, and its mount point was missing.
type volume struct {
	*fixture
	resource             config.Resource
	device, image, point string
}

func startVolume(t *testing.T, fstype, options string) volume {
	t.Helper()
	sizes := map[string]int64{"ext4": 16 << 20, "xfs": 320 << 20, "btrfs": 128 << 20}
	var v volume
	v.device, v.image = diskOf(t, sizes[fstype], "mkfs."+fstype, "-q")
	v.fixture = newFixture(t)
	v.point = place(t) + "/data"
	v.resource = fs(v.device, v.point, "", options)
	v.want(api.Start, v.resource, api.Running)
	v.monitor(api.Running)
	return v
}

func (v volume) monitor(outcome api.Outcome, reasons ...string) {
	v.t.Helper()
	v.want(api.Monitor, v.resource, outcome, reasons...)
}

func (v volume) remount() {
	v.t.Helper()
	v.want(api.Stop, v.resource, api.Stopped)
	v.want(api.Start, v.resource, api.Running)
}

// bind starts a bind mount of a path on the volume.
func (v volume) bind(path, target string) config.Resource {
	v.t.Helper()
	r := fs(v.point+path, target, "bind", "")
	r.Name = "bound"
	v.want(api.Start, r, api.Running)
	return r
}

func forTypes(t *testing.T, types string, test func(t *testing.T, fstype string)) {
	for fstype := range strings.FieldsSeq(types) {
		t.Run(fstype, func(t *testing.T) { test(t, fstype) })
	}
}

// TestStandbyFindsAnyMount: a volume must not be in use on a standby, wherever and however it is mounted.
func TestStandbyFindsAnyMount(t *testing.T) {
	v := startVolume(t, "ext4", "")
	v.want(api.Stop, v.resource, api.Stopped)
	v.standby = true
	for _, point := range []string{v.point, place(t)} {
		v.monitor(api.Stopped)
		run(t, "mount", "-o", "ro", v.device, point)
		for _, v.unable = range []bool{true, false} {
			v.monitor(api.Running)
		}
		v.want(api.Stop, v.resource, api.Stopped)
		if mountedOn(point) != 0 {
			t.Errorf("still mounted on %s", point)
		}
	}
}

func TestHealthy(t *testing.T) {
	machine.Need(t, "chattr")
	forTypes(t, "ext4 xfs btrfs", func(t *testing.T, fstype string) {
		v := startVolume(t, fstype, "")
		file := place(t) + "/file"
		run(t, "touch", "-d", "2001-01-01", file, v.point+"/file", v.point)
		before := run(t, "stat", v.point, v.point+"/file")
		v.monitor(api.Running)
		v.want(api.Monitor, v.bind("/file", file), api.Running)
		if after := run(t, "stat", v.point, v.point+"/file"); after != before {
			t.Errorf("the monitor has changed\n%s\nto\n%s", before, after)
		}
		run(t, "chattr", "+i", v.point)
		v.monitor(api.Running)
	})
}

func TestShutdown(t *testing.T) {
	machine.Need(t, "xfs_io")
	forTypes(t, "ext4 xfs", func(t *testing.T, fstype string) {
		v := startVolume(t, fstype, "")
		bound := v.bind("/", place(t))
		hold(t, "open", v.point+"/file")
		hold(t, "directory", v.point)
		run(t, "xfs_io", "-x", "-c", "shutdown", v.point)
		v.monitor(api.Failed, "dmesg")
		v.want(api.Monitor, bound, api.Failed, "dmesg")
		v.want(api.Stop, bound, api.Stopped)
		v.remount()
		v.monitor(api.Running)
	})
}

// triggerError makes an ext4 behave as if it had found corruption.
func (v volume) triggerError() {
	v.t.Helper()
	if err := os.WriteFile("/sys/fs/ext4/"+filepath.Base(v.device)+"/trigger_fs_error", []byte("test"), 0); err != nil {
		v.t.Fatal(err)
	}
}

// Databases keep deleted temporary files open. Those must not prevent the recovery.
func TestErrorsWithOrphans(t *testing.T) {
	v := startVolume(t, "ext4", "errors=remount-ro")
	hold(t, "open", v.point+"/a")
	hold(t, "open", v.point+"/b")
	run(t, "sh", "-c", `cd "$0"; echo data | tee a b kept; rm a b; fsfreeze -f .; fsfreeze -u .`, v.point)
	v.triggerError()
	v.monitor(api.Failed, "read-only")
	v.remount()
	v.monitor(api.Running)
	run(t, "grep", "data", v.point+"/kept")
	v.want(api.Stop, v.resource, api.Stopped)
	run(t, "e2fsck", "-f", "-n", v.device)
}

// The monitor's own write puts a superblock without errors into the journal.
func TestErrorsForceFullCheck(t *testing.T) {
	v := startVolume(t, "ext4", "errors=remount-ro")
	v.triggerError()
	v.remount()
	v.want(api.Stop, v.resource, api.Stopped)
	run(t, "sh", "-c", `LC_ALL=C dumpe2fs -h "$0" | grep '^Mount count: *1$'`, v.device) // a full check resets it
}

func TestMonitorLeavesNoOrphan(t *testing.T) {
	v := startVolume(t, "ext4", "errors=remount-ro")
	v.triggerError()
	v.want(api.Stop, v.resource, api.Stopped)
	output := run(t, "sh", "-c", `LC_ALL=C e2fsck -p "$0" || test $? = 1`, v.device)
	if strings.Contains(output, "Deleted inode") || strings.Contains(output, "orphaned") {
		t.Error(output)
	}
}

func TestErrorsWhileWritable(t *testing.T) {
	v := startVolume(t, "ext4", "errors=continue")
	v.triggerError()
	// The kernel counts the error in the background.
	_, _ = process.Await(t.Context(), 10*time.Second, func() (bool, error) {
		return v.do(api.Monitor, v.resource, time.Minute).Outcome != api.Running, nil
	})
	v.monitor(api.Soft, "has errors", "haven resource restart web")
	v.remount()
	v.monitor(api.Running)
}

func TestDeadDevice(t *testing.T) {
	forTypes(t, "ext4 xfs btrfs", func(t *testing.T, fstype string) {
		for _, options := range []string{"rw", "ro"} {
			v := startVolume(t, fstype, options)
			run(t, "truncate", "-s", "0", v.image)
			run(t, "losetup", "--set-capacity", v.device)
			v.monitor(api.Failed, "dmesg")
			v.want(api.Stop, v.resource, api.Stopped)
			v.want(api.Start, v.resource, api.Failed)
		}
	})
}

func TestFull(t *testing.T) {
	forTypes(t, "ext4 xfs btrfs", func(t *testing.T, fstype string) {
		v := startVolume(t, fstype, "")
		run(t, "sh", "-c", `cd "$0"; fallocate -l $(($(stat -f -c '%a*%S' .) - 4000000)) a; ! cat /dev/zero >b`, v.point)
		v.monitor(api.Soft, "is full")
		v.remount()
		run(t, "sh", "-c", `cd "$0"; rm a b; sync -f .`, v.point)
		v.monitor(api.Running)
	})
	t.Run("only the reserve is left", func(t *testing.T) {
		v := startVolume(t, "ext4", "")
		run(t, "sh", "-c", `cd "$0"; fallocate -l $(($(stat -f -c '%a*%S' .))) a && echo root >b`, v.point)
		v.monitor(api.Soft, "is full")
	})
	t.Run("inodes", func(t *testing.T) {
		b := newFixture(t)
		dir := place(t)
		r := fs("tmpfs", dir, "tmpfs", "nr_inodes=2")
		b.want(api.Start, r, api.Running)
		b.want(api.Monitor, r, api.Running)
		run(t, "touch", dir+"/last")
		b.want(api.Monitor, r, api.Soft, "no free inodes")
	})
}

func countCheckers(t *testing.T) int {
	t.Helper()
	list, err := process.List()
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, p := range list {
		if p.Command == "haven-fs-check" {
			count++
		}
	}
	return count
}

func TestFrozen(t *testing.T) {
	v := startVolume(t, "ext4", "")
	bound := v.bind("/", place(t))
	t.Cleanup(func() { _ = exec.Command("fsfreeze", "-u", v.point).Run() })
	wantWarning := func(r config.Resource) {
		t.Helper()
		if x := v.do(api.Monitor, r, time.Second); x.Outcome != api.Soft || !strings.Contains(x.Reason, "frozen") {
			t.Fatalf("monitor: %s: %s", x.Outcome, x.Reason)
		}
	}

	run(t, "fsfreeze", "-f", v.point)
	wantWarning(v.resource)
	wantWarning(v.resource)
	if n := countCheckers(t); n > 1 {
		t.Errorf("%d checkers are blocked", n)
	}
	v.want(api.Probe, v.resource, api.Running)
	wantWarning(bound)
	v.want(api.Stop, bound, api.Stopped)

	run(t, "fsfreeze", "-u", v.point)
	v.monitor(api.Running)
	v.want(api.Stop, v.resource, api.Stopped)
}

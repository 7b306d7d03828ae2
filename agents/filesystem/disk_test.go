package filesystem_test

import (
	"crypto/rand"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents/filesystem"
	"haven/cluster/api"
	"haven/config"
	"haven/test/support/machine"
)

// label is that of the test disks. An interrupted run can leave a disk behind, and the next
// run must not find that one.
var label = "haven " + rand.Text()[:10]

// disk makes a disk with ext4 on it: a loop device, which only root has.
func disk(t testing.TB) (device, image string) {
	t.Helper()
	return diskOf(t, 16<<20, "mkfs.ext4", "-q", "-L", label)
}

func diskOf(t testing.TB, size int64, mkfs ...string) (device, image string) {
	t.Helper()
	need(t)
	machine.Require(t, machine.LoopDevices)
	machine.Need(t, mkfs[0], "losetup")
	image = t.TempDir() + "/image"
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, size); err != nil {
		t.Fatal(err)
	}
	run(t, mkfs[0], append(mkfs[1:], image)...)
	out, err := exec.Command("losetup", "-f", "--show", image).CombinedOutput()
	if err != nil {
		t.Fatalf("losetup: %v: %s", err, out)
	}
	device = strings.TrimSpace(string(out))
	t.Cleanup(func() { run(t, "losetup", "-d", device) })
	return device, image
}

func TestDisk(t *testing.T) {
	device, _ := disk(t)
	b := newFixture(t)
	dir := place(t)
	r := fs(device, dir, "ext4", "noatime")
	b.want(api.Probe, r, api.Stopped)
	b.want(api.Start, r, api.Running)
	b.want(api.Start, r, api.Running)
	b.want(api.Monitor, r, api.Running)
	b.want(api.Start, fs(device, place(t), "ext4", ""), api.Failed, device+" is already mounted on "+dir)
	b.want(api.Probe, fs(device, place(t), "ext4", ""), api.Failed, "not mounted on", "is already mounted on "+dir)
	h := hold(t, "stubborn", dir+"/file")
	r.Params["stop_wait"] = "100ms"
	b.want(api.Stop, r, api.Stopped)
	if h.alive() {
		t.Error("the holder is alive")
	}
	b.want(api.Monitor, r, api.Stopped)
	b.want(api.Start, fs(device, dir, "xfs", ""), api.Failed, "wrong fs type")
	b.want(api.Start, fs(device, dir, "strangefs", ""), api.Failed, "the kernel does not support this file system")
	for _, same := range []config.Resource{fs("LABEL="+label, dir, "", ""), fs("-U"+run(t, "blkid", "-s", "UUID", "-o", "value", device), dir, "auto", "ro")} {
		b.want(api.Start, same, api.Running)
		b.want(api.Monitor, same, api.Running)
		b.want(api.Stop, same, api.Stopped)
		b.want(api.Probe, same, api.Stopped)
	}
}

// TestRenamed: a name that is gone, or means another device by now, does not make
// a mount stopped.
func TestRenamed(t *testing.T) {
	device, _ := disk(t)
	other, _ := disk(t)
	b := newFixture(t)
	dir := place(t)
	link := t.TempDir() + "/by-id"
	if err := os.Symlink(device, link); err != nil {
		t.Fatal(err)
	}
	r := fs(link, dir, "", "")
	b.want(api.Start, r, api.Running)
	os.Remove(link)
	b.want(api.Monitor, r, api.Soft, "its device can no longer be found")
	if err := os.Symlink(other, link); err != nil {
		t.Fatal(err)
	}
	b.want(api.Monitor, r, api.Failed, "something else is mounted instead of "+link+": "+device+" on "+dir)
	b.want(api.Start, r, api.Failed, "something else is mounted")
	b.want(api.Stop, r, api.Stopped)
	if mountedOn(dir) != 0 {
		t.Error("still mounted")
	}
}

// TestTypes: other file systems, which show their devices in other ways.
func TestTypes(t *testing.T) {
	for _, mkfs := range [][]string{{"mkfs.xfs", "-q"}, {"mkfs.btrfs", "-q"}, {"mkfs.ext2", "-q"}} {
		fstype := strings.TrimPrefix(mkfs[0], "mkfs.")
		t.Run(fstype, func(t *testing.T) {
			device, _ := diskOf(t, 320<<20, mkfs...)
			b := newFixture(t)
			dir := place(t)
			r := fs(device, dir, fstype, "", "stop_wait", "100ms")
			if fstype != "ext2" {
				b.want(api.Start, fs(device, dir, "ext4", ""), api.Failed, "contains "+fstype+", but fstype is ext4")
			}
			b.want(api.Probe, r, api.Stopped)
			b.want(api.Start, r, api.Running)
			b.want(api.Monitor, r, api.Running)
			b.want(api.Probe, fs(device, place(t), "", ""), api.Failed, "is already mounted on "+dir)
			mapped := hold(t, "map", dir+"/file")
			b.want(api.Stop, r, api.Stopped)
			b.want(api.Start, r, api.Running)
			h := hold(t, "stubborn", dir+"/file")
			run(t, "umount", "-l", dir)
			b.want(api.Probe, r, api.Failed, "the kernel still uses its file system")
			b.want(api.Stop, r, api.Stopped)
			if h.alive() || mapped.alive() {
				t.Error("a holder is alive")
			}
			b.want(api.Probe, r, api.Stopped)
		})
	}
}

// TestSubvolumes: two subvolumes of one btrfs are two resources of a group. The
// first one's stop is responsible for the device.
func TestSubvolumes(t *testing.T) {
	device, _ := diskOf(t, 128<<20, "mkfs.btrfs", "-q")
	b := newFixture(t)
	top, other := place(t), place(t)
	run(t, "mount", device, top)
	run(t, "btrfs", "subvolume", "create", top+"/a")
	run(t, "btrfs", "subvolume", "create", top+"/b")
	run(t, "umount", top)
	first, second := fs(device, place(t), "btrfs", "subvol=a"), fs(device, place(t), "btrfs", "subvol=/b")
	first.Name, second.Name = "first", "second"
	onFirst, onSecond := first.Params["directory"], second.Params["directory"]

	b.want(api.Start, first, api.Running)
	b.want(api.Start, second, api.Failed, "is already mounted on "+onFirst) // of another group, which may be on another node
	b.earlier = []config.Resource{first}
	b.want(api.Probe, second, api.Stopped)
	b.want(api.Stop, second, api.Stopped) // as after a start that failed
	b.want(api.Start, second, api.Running)
	b.want(api.Monitor, second, api.Running)
	user := hold(t, "open", onFirst+"/file")
	run(t, "mount", "--bind", onFirst, other)
	b.want(api.Stop, second, api.Stopped)
	b.want(api.Monitor, second, api.Stopped)
	if !user.alive() || mountedOn(onFirst) != 1 || mountedOn(other) != 1 || mountedOn(onSecond) != 0 {
		t.Error("the second's stop has not unmounted its own subvolume alone")
	}
	run(t, "mount", "-o", "subvol=a", device, onSecond)
	b.want(api.Probe, second, api.Failed, "has subvolume /a mounted on "+onSecond+" instead of /b")
	b.want(api.Stop, second, api.Stopped)
	b.want(api.Start, second, api.Running)

	b.earlier = nil
	b.want(api.Monitor, first, api.Running)
	run(t, "mount", device, top) // by hand
	b.want(api.Stop, first, api.Stopped)
	if user.alive() || mountedOn(onFirst)+mountedOn(onSecond)+mountedOn(other)+mountedOn(top) != 0 {
		t.Error("the first's stop has left the device in use")
	}
}

// TestTwoDevices: a btrfs is mounted by any of its devices.
func TestTwoDevices(t *testing.T) {
	first, _ := diskOf(t, 128<<20, "true")
	second, _ := diskOf(t, 128<<20, "true")
	machine.Need(t, "mkfs.btrfs")
	run(t, "mkfs.btrfs", "-q", first, second)
	b := newFixture(t)
	dir := place(t)
	run(t, "btrfs", "device", "scan", first, second)
	t.Cleanup(func() { run(t, "btrfs", "device", "scan", "--forget", first, second) })
	run(t, "mount", first, dir)
	r := fs(second, dir, "btrfs", "")
	b.want(api.Monitor, r, api.Running)
	b.want(api.Start, fs(second, place(t), "btrfs", ""), api.Failed, "is already mounted on "+dir)
	b.want(api.Stop, r, api.Stopped)
	b.want(api.Probe, r, api.Stopped)
}

func TestImage(t *testing.T) {
	_, image := disk(t)
	b := newFixture(t)
	dir := place(t)
	r := fs(image, dir, "ext4", "loop")
	b.want(api.Probe, r, api.Stopped)
	b.want(api.Start, r, api.Running)
	b.want(api.Monitor, r, api.Running)
	b.want(api.Stop, r, api.Stopped)
	b.want(api.Probe, r, api.Stopped)
}

// TestErrors: the kernel makes a file system read-only when it finds errors;
// e2fsck fixes it at the next start.
func TestErrors(t *testing.T) {
	device, _ := disk(t)
	b := newFixture(t)
	dir := place(t)
	r := fs(device, dir, "ext4", "errors=remount-ro")
	b.want(api.Start, r, api.Running)
	if err := os.WriteFile("/sys/fs/ext4/"+strings.TrimPrefix(device, "/dev/")+"/trigger_fs_error", []byte("test"), 0o200); err != nil {
		t.Fatal(err)
	}
	b.want(api.Monitor, r, api.Failed, "read-only")
	b.want(api.Stop, r, api.Stopped)
	if state := run(t, "dumpe2fs", "-h", device); !strings.Contains(state, "with errors") {
		t.Fatalf("no errors to repair: %s", state)
	}
	b.want(api.Start, r, api.Running)
	b.want(api.Monitor, r, api.Running)
	b.want(api.Stop, r, api.Stopped)
	if state := run(t, "dumpe2fs", "-h", device); strings.Contains(state, "with errors") {
		t.Error("nothing was repaired")
	}
	// A file system that e2fsck cannot fix is not mounted.
	f, err := os.OpenFile(device, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err = f.WriteAt(make([]byte, 8<<20), 2048); err == nil { // all but the superblock
		err = f.Sync()
	}
	f.Close()
	if err != nil {
		t.Fatal(err)
	}
	r.Params["fsck"] = "force"
	b.want(api.Start, r, api.Failed, "e2fsck", "manually")
	if mountedOn(dir) != 0 {
		t.Error("mounted")
	}
}

// TestElsewhere: a device is stopped when nothing on this node uses it any more.
func TestElsewhere(t *testing.T) {
	isolate := func(flags uintptr) func(*exec.Cmd) {
		return func(cmd *exec.Cmd) {
			cmd.SysProcAttr.Cloneflags = flags
			if flags&syscall.CLONE_NEWUSER != 0 {
				cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: 0, Size: 1}}
				cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: 0, Size: 1}}
			}
		}
	}
	setup := func(t *testing.T) (*fixture, string, config.Resource) {
		device, _ := disk(t)
		b := newFixture(t)
		r := fs(device, place(t), "ext4", "", "stop_wait", "200ms")
		b.want(api.Start, r, api.Running)
		return b, r.Params["directory"], r
	}
	t.Run("bound to another directory", func(t *testing.T) {
		b, dir, r := setup(t)
		other := place(t)
		run(t, "mount", "--bind", dir, other)
		h := hold(t, "open", other+"/file")
		b.want(api.Stop, r, api.Stopped)
		if h.alive() || mountedOn(other) != 0 {
			t.Error("still used there")
		}
	})
	t.Run("another mount namespace", func(t *testing.T) {
		b, dir, r := setup(t)
		idle := hold(t, "namespace", dir, isolate(syscall.CLONE_NEWNS))
		unix.Unmount(dir, 0)
		b.want(api.Probe, r, api.Failed, "is already mounted on "+dir+" in the mount namespace of process")
		b.want(api.Start, r, api.Failed, "in the mount namespace of process")
		b.want(api.Stop, r, api.Stopped)
		if !idle.alive() {
			t.Error("killed a process that had only to be rid of the mount")
		}
	})
	t.Run("another mount namespace, with an open file", func(t *testing.T) {
		b, dir, r := setup(t)
		run(t, "mount", "--make-private", dir)
		h := hold(t, "open", dir+"/file", isolate(syscall.CLONE_NEWNS))
		b.want(api.Stop, r, api.Stopped)
		if h.alive() {
			t.Error("the holder is alive")
		}
	})
	t.Run("a user namespace's mount that is locked", func(t *testing.T) {
		b, dir, r := setup(t)
		h := hold(t, "namespace", dir, isolate(syscall.CLONE_NEWNS|syscall.CLONE_NEWUSER))
		b.want(api.Stop, r, api.Stopped)
		if h.alive() {
			t.Error("the process that kept the namespace is alive")
		}
	})
	t.Run("unmounted lazily", func(t *testing.T) {
		b, dir, r := setup(t)
		h, in := hold(t, "open", dir+"/file"), hold(t, "directory", dir)
		run(t, "umount", "-l", dir)
		b.want(api.Probe, r, api.Failed, "the kernel still uses its file system", "umount -l")
		b.want(api.Start, r, api.Failed, "the kernel still uses its file system")
		b.want(api.Stop, r, api.Stopped)
		if h.alive() || in.alive() {
			t.Error("a holder is alive")
		}
		b.want(api.Probe, r, api.Stopped)
	})
	t.Run("a loop device and an overlay", func(t *testing.T) {
		b, dir, r := setup(t)
		if err := os.WriteFile(dir+"/image", make([]byte, 1<<20), 0o600); err != nil {
			t.Fatal(err)
		}
		loop := run(t, "losetup", "-f", "--show", dir+"/image")
		x := b.do(api.Stop, r, time.Second)
		if x.Outcome != api.Failed || !strings.Contains(x.Reason, "the loop device "+loop+" is backed by "+dir+"/image") {
			t.Errorf("%s: %s", x.Outcome, x.Reason)
		}
		run(t, "losetup", "-d", loop)
		over := place(t)
		for _, sub := range []string{"/up", "/work"} {
			if err := os.Mkdir(dir+sub, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		run(t, "mount", "-t", "overlay", "overlay", "-o", "lowerdir=/usr,upperdir="+dir+"/up,workdir="+dir+"/work", over)
		x = b.do(api.Stop, r, time.Second)
		if x.Outcome != api.Failed || !strings.Contains(x.Reason, "is still in use") || !strings.Contains(x.Reason, "the overlay on "+over) {
			t.Errorf("%s: %s", x.Outcome, x.Reason)
		}
		b.want(api.Probe, r, api.Failed, "the kernel still uses its file system")
		run(t, "umount", over)
		b.want(api.Stop, r, api.Stopped)
	})
}

// TestHangingDisk: a process that not even SIGKILL ends makes an operation
// unfinished, for a later daemon too, until it has ended.
func TestHangingDisk(t *testing.T) {
	device, _ := disk(t)
	fake := t.TempDir()
	b := newFixture(t, func(a *filesystem.Agent) { a.Path = append([]string{fake}, a.Path...) })
	dir := place(t)
	r := fs(device, dir, "ext4", "")
	b.want(api.Start, r, api.Running)
	if err := os.WriteFile(fake+"/umount", []byte("#!/bin/sh\nexec touch "+dir+"/file\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, "fsfreeze", "-f", dir)
	thaw := func() { _ = exec.Command("fsfreeze", "-u", dir).Run() }
	t.Cleanup(thaw)
	x := b.do(api.Stop, r, time.Second)
	if x.Outcome != api.Unfinished || !strings.Contains(x.Reason, "(touch, state D)") {
		t.Errorf("stop: %s: %s", x.Outcome, x.Reason)
	}
	os.Remove(fake + "/umount")
	b.restart()
	if err := b.manager.KillOrphans()(""); err == nil || !strings.Contains(err.Error(), "still alive after SIGKILL") {
		t.Errorf("the next daemon has ended it: %v", err)
	}
	if x = b.do(api.Stop, r, time.Second); x.Outcome != api.Unfinished {
		t.Errorf("stop of the next daemon: %s: %s", x.Outcome, x.Reason)
	}
	thaw()
	b.want(api.Probe, r, api.Running)
	b.want(api.Stop, r, api.Stopped)
}

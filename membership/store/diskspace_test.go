package store

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"haven/cluster/protocol"
	"haven/test/support/machine"
)

// mounted reruns the calling test in new user and mount namespaces. In the inner run it
// returns a directory on a tmpfs of the given size; in the outer run it returns "".
func mounted(t *testing.T, size string) string {
	t.Helper()
	const inside = "HAVEN_TEST_MOUNTED"
	if os.Getenv(inside) != "" {
		dir := t.TempDir()
		mount(t, dir, 0, "mode=755,size="+size)
		t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
		return dir
	}
	machine.Require(t, machine.Namespaces)
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=60s")
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = machine.Isolation(syscall.CLONE_NEWNS)
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("in the namespace: %v\n%s", err, out)
	}
	return ""
}

func mount(t *testing.T, dir string, flags uintptr, data string) {
	t.Helper()
	if err := unix.Mount("tmpfs", dir, "tmpfs", flags, data); err != nil {
		t.Fatal(err)
	}
}

// fill uses up the disk space of dir's file system. The returned function frees it.
func fill(t *testing.T, dir string) (free func()) {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for size := 1 << 16; size > 0; {
		if _, err := f.Write(make([]byte, size)); err != nil {
			size /= 2
		}
	}
	return func() { os.Remove(f.Name()) }
}

// entry returns a typical argument for Save.
func entry(i uint64) protocol.Store {
	w := protocol.Store{HardState: fmt.Append(nil, "hard ", i), Entries: []protocol.Entry{{Index: i, Data: fmt.Append(nil, strings.Repeat("entry ", 100), i)}}}
	if i%100 == 0 {
		w.Snapshot, w.Compact = fmt.Append(nil, strings.Repeat("snapshot ", 10000), i), i-50
	}
	return w
}

// The store reserves disk space, so it keeps working on a full disk.
func TestFullDisk(t *testing.T) {
	dir := mounted(t, "32m")
	if dir == "" {
		return
	}
	state := filepath.Join(dir, "state")
	s, _ := mustOpen(t, state)
	if _, err := s.CheckDisk(); err != nil {
		t.Fatal(err)
	}
	fill(t, dir)
	var m model
	for i := uint64(1); i < 3000; i++ {
		if err := s.Save(entry(i)); err != nil {
			t.Fatalf("save %d: %v", i, err)
		}
		m.save(entry(i))
	}
	if room, err := s.CheckDisk(); err != nil || room.Free > 1<<16 {
		t.Errorf("%+v, %v", room, err)
	}
	s.Close()
	s, stored := mustOpen(t, state)
	defer s.Close()
	if d := diff(m.Stored, stored); d != "" {
		t.Error(d)
	}
}

// Without reserved space, the store keeps writes in memory until disk space is free. A
// daemon that starts meanwhile finds the last state that reached the disk.
func TestFullDiskWithoutReserve(t *testing.T) {
	dir := mounted(t, "600k")
	if dir == "" {
		return
	}
	state := filepath.Join(dir, "state")
	s, _ := mustOpen(t, state)
	free := fill(t, dir)
	var m model
	failed, written := 0, protocol.Stored{}
	save := func(w protocol.Store) {
		err := s.Save(w)
		m.save(w)
		switch {
		case err == nil:
			written = m.Stored
		case !errors.Is(err, unix.ENOSPC):
			t.Fatal(err)
		default:
			failed++
		}
	}
	for i := uint64(1); i < 250; i++ {
		save(entry(i))
	}
	if failed == 0 {
		t.Fatal("no Save ran out of disk space")
	}
	again, stored := mustOpen(t, state)
	again.Close()
	if d := diff(written, stored); d != "" {
		t.Errorf("a daemon that starts now does not find the last written state: %s", d)
	}
	save(protocol.Store{Aside: true, Reset: true, Identity: &protocol.Identity{Format: 1, Node: "n1", Lineage: "abc"}})
	save(entry(7))
	if err := s.Flush(); !errors.Is(err, unix.ENOSPC) {
		t.Errorf("flushed without disk space: %v", err)
	}
	free()
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	m.save(entry(8))
	if err := s.Save(entry(8)); err != nil {
		t.Fatal(err)
	}
	s.Close()
	s, stored = mustOpen(t, state)
	defer s.Close()
	if d := diff(m.Stored, stored); d != "" {
		t.Error(d)
	}
	if copies, _ := filepath.Glob(filepath.Join(state, "aside-none-*.db")); len(copies) != 1 {
		t.Errorf("set aside: %v", copies)
	}
}

// A store on a read-only file system can be read. Pending writes reach the disk once the
// file system is writable, even if it was unmounted in between.
func TestReadOnly(t *testing.T) {
	dir := mounted(t, "32m")
	if dir == "" {
		return
	}
	s, _ := mustOpen(t, dir)
	var m model
	save := func(i uint64) error { m.save(entry(i)); return s.Save(entry(i)) }
	if err := save(1); err != nil {
		t.Fatal(err)
	}
	s.Close()
	mount(t, dir, unix.MS_REMOUNT|unix.MS_RDONLY, "")
	s, stored := mustOpen(t, dir)
	defer s.Close()
	if d := diff(m.Stored, stored); d != "" {
		t.Fatal(d)
	}
	if err := s.Flush(); !errors.Is(err, unix.EROFS) {
		t.Errorf("flushed to a read-only file system: %v", err)
	}
	if err := save(2); !errors.Is(err, unix.EROFS) {
		t.Errorf("saved to a read-only file system: %v", err)
	}
	if _, err := s.CheckDisk(); !errors.Is(err, unix.EROFS) {
		t.Errorf("CheckDisk on a read-only file system: %v", err)
	}

	// While its file system is away, the store must not write to the bare mount point.
	other := t.TempDir()
	if err := unix.Mount(dir, other, "", unix.MS_MOVE, ""); err != nil {
		t.Fatal(err)
	}
	if err := save(3); err == nil || !strings.Contains(err.Error(), "is its file system mounted?") {
		t.Errorf("saved to the bare mount point: %v", err)
	}
	if err := unix.Mount(other, dir, "", unix.MS_MOVE, ""); err != nil {
		t.Fatal(err)
	}
	mount(t, dir, unix.MS_REMOUNT, "")
	if err := save(4); err != nil {
		t.Fatal(err)
	}
	if room, err := s.CheckDisk(); err != nil || room.Size != 32<<20 {
		t.Errorf("%+v, %v", room, err)
	}
	s.Close()
	s, stored = mustOpen(t, dir)
	if d := diff(m.Stored, stored); d != "" {
		t.Error(d)
	}
}

// The store closes its files when the file system fails, so that an operator can unmount,
// repair and remount it. Pending writes then reach the disk.
func TestDeadDisk(t *testing.T) {
	dir, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
	run := func(name string, args ...string) error {
		out, err := exec.Command(name, args...).CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%s %v: %w: %s", name, args, err, out)
		}
		return err
	}
	machine.Require(t, machine.LoopDevices)
	machine.Need(t, "mkfs.ext4")
	remount := func() error { return run("mount", "-o", "loop", image, dir) }
	if err := errors.Join(run("truncate", "-s", "32M", image), run("mkfs.ext4", "-q", image), remount()); err != nil {
		machine.Skip(t, machine.Kernel, "no ext4 on a loop device: ", err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)
	state := filepath.Join(dir, "state")
	s, _ := mustOpen(t, state)
	var m model
	save := func(i uint64) error { m.save(entry(i)); return s.Save(entry(i)) }
	if _, err := s.CheckDisk(); err != nil {
		t.Fatal(err)
	}
	if err := save(1); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	const shutdown, withoutLog = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN: nothing more reaches the device
	if err := unix.IoctlSetPointerInt(int(f.Fd()), shutdown, withoutLog); err != nil {
		t.Fatal(err)
	}
	f.Close()
	for i := uint64(2); i < 5; i++ {
		if err := save(i); !errors.Is(err, unix.EIO) {
			t.Fatalf("saved to a dead disk: %v", err)
		}
	}
	if err := unix.Unmount(dir, 0); err != nil {
		t.Fatal(err)
	}
	if err := s.Flush(); err == nil {
		t.Fatal("saved to the bare mount point")
	}
	if err := remount(); err != nil {
		t.Fatal(err)
	}
	if err := save(5); err != nil {
		t.Fatal(err)
	}
	s.Close()
	s, stored := mustOpen(t, state)
	defer s.Close()
	if d := diff(m.Stored, stored); d != "" {
		t.Error(d)
	}
}

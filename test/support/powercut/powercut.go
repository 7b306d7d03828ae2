// Package powercut shows a test what a power cut would leave of its files.
package powercut

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"haven/test/support/machine"
)

// Disk is a file system on a loop device. Its image has only what the kernel has sent to the device.
type Disk struct {
	Dir string // where it is mounted

	t     testing.TB
	image string
}

// NewXFS mounts an empty XFS until the test ends, or skips the test. Unlike ext4, XFS does not write the content of a file
// before it stores its new name.
func NewXFS(t testing.TB) *Disk {
	t.Helper()
	machine.Require(t, machine.LoopDevices)
	machine.Need(t, "mkfs.xfs", "mount", "cp", "truncate")
	d := &Disk{t: t, image: filepath.Join(t.TempDir(), "image")}
	d.run("truncate", "--size=300M", d.image) // the minimum of mkfs.xfs
	d.run("mkfs.xfs", "-q", d.image)
	d.Dir = d.mount(d.image)
	return d
}

// SyncAnotherFile stores the journal of the file system, as any program does that syncs a new file.
func (d *Disk) SyncAnotherFile() {
	d.t.Helper()
	f, err := os.CreateTemp(d.Dir, "another")
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

// Cut mounts a copy of the image, and returns its directory. The disk itself stays in use.
func (d *Disk) Cut() string {
	d.t.Helper()
	image := filepath.Join(d.t.TempDir(), "image")
	d.run("cp", "--sparse=always", d.image, image)
	return d.mount(image)
}

func (d *Disk) mount(image string) string {
	d.t.Helper()
	dir := d.t.TempDir()
	d.run("mount", "-t", "xfs", "-o", "loop,nouuid", image, dir)
	d.t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			d.t.Error(err)
		}
	})
	return dir
}

func (d *Disk) run(program string, args ...string) {
	d.t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s %q: %v: %s", program, args, err, out)
	}
}

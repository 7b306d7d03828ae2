package nspawn

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"haven/test/lab/image"
	"haven/test/lab/scenario"
)

var _ scenario.DiskFaults = (*Host)(nil)

// disk is an extra disk of a host: a loop device whose file is served over FUSE. It hangs while the server is stopped.
// The server dies with this program, which fails all waiting requests, so no hang can outlast the lab.
type disk struct {
	server *exec.Cmd
	device *os.File // the kernel detaches the loop device when its last user has closed it
}

// attachScript waits for the export, and prints the name of a new loop device for it. Without direct I/O, the page cache
// would answer for a stopped server.
const attachScript = `set -e
timeout 60 sh -c 'until [ -s "$0" ]; do sleep 0.1; done' "$1/image"
trap 'umount --lazy "$1"' EXIT
losetup --find --show --direct-io=on "$1/image"`

// addDisks creates the host's extra disks. removeDisks must be called even after an error.
func (h *Host) addDisks(ctx context.Context) error {
	for i, size := range h.lab.topology.Disks[h.name] {
		d := &disk{}
		h.disks = append(h.disks, d)
		if err := d.create(ctx, filepath.Join(h.dir, "disk-"+strconv.Itoa(i+1)), size); err != nil {
			return fmt.Errorf("create disk %d of %s: %w", i+1, h.name, err)
		}
	}
	return nil
}

func (d *disk) create(ctx context.Context, dir string, size int64) error {
	if err := image.Install(ctx, os.Stderr, image.Program{Name: "bindfs", Package: "bindfs"}); err != nil {
		return err
	}
	export := dir + ".fuse"
	file := filepath.Join(dir, "image")
	err := errors.Join(os.Mkdir(dir, 0o700), os.Mkdir(export, 0o700), os.WriteFile(file, nil, 0o600), os.Truncate(file, size))
	if err != nil {
		return err
	}

	server := exec.Command("bindfs", "-f", dir, export)
	server.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := startChild(server); err != nil {
		return err
	}
	d.server = server

	out, err := exec.Command("/bin/sh", "-c", attachScript, "sh", export).CombinedOutput()
	if err != nil {
		return fmt.Errorf("attach a loop device to bindfs at %s, which needs /dev/fuse: %w: %s", export, err, out)
	}
	path := strings.TrimSpace(string(out))
	d.device, err = os.Open(path)
	return errors.Join(err, exec.Command("losetup", "--detach", path).Run())
}

func (h *Host) removeDisks() {
	for _, d := range h.disks {
		if d.device != nil {
			d.device.Close()
		}
		if d.server != nil {
			_ = d.server.Process.Kill() // it may have exited with its last user
			_ = d.server.Wait()
		}
	}
}

// diskOptions returns the options of systemd-nspawn that give each disk the kernel's name, and the scenario's.
func (h *Host) diskOptions() (options []string) {
	for i, d := range h.disks {
		bind := "--bind=" + d.device.Name()
		options = append(options, bind, bind+":/dev/disk/by-id/virtio-disk"+strconv.Itoa(i+1))
	}
	return options
}

// HangDisks implements scenario.DiskFaults.
func (h *Host) HangDisks() error { return h.changeDisks(syscall.SIGSTOP) }

// RestoreDisks implements scenario.DiskFaults.
func (h *Host) RestoreDisks() error { return h.changeDisks(syscall.SIGCONT) }

// ThrottleDisks always fails.
func (h *Host) ThrottleDisks(int) error {
	return errors.New("the systemd lab cannot throttle a disk: use the kernel lab")
}

func (h *Host) changeDisks(signal syscall.Signal) error {
	if len(h.disks) == 0 {
		return fmt.Errorf("%s has no extra disk: add the line \"disk %[1]s SIZE\" to the scenario", h.name)
	}
	if _, err := h.currentBoot(); err != nil {
		return err
	}
	return h.signalDiskServers(signal)
}

func (h *Host) signalDiskServers(signal syscall.Signal) (err error) {
	for _, d := range h.disks {
		err = errors.Join(err, d.server.Process.Signal(signal))
	}
	return err
}

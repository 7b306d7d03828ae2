package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// runInit is process 1 of the sandbox. It still has the machine's privileges, and uses them for the mounts that protect
// the kernel. The payload gets a copy of those mounts in its user namespace, where they can be neither unmounted nor
// made writable; see "Restrictions on mount namespaces" in mount_namespaces(7).
func runInit(s spec) error {
	if err := enterRoot(); err != nil {
		return fmt.Errorf("enter the root of a sandbox: %w", err)
	}
	if err := prepareFiles(s); err != nil {
		return err
	}
	if s.HasWatcher {
		startWatching(s.Overlays)
	}

	payload, err := startPayload(s)
	if err != nil {
		return fmt.Errorf("create the user namespace of a sandbox: %w", err)
	}
	if s.Scope != "" {
		return execSystemd(payload)
	}
	for {
		pid, err := unix.Wait4(-1, nil, 0, nil)
		if pid == payload || errors.Is(err, unix.ECHILD) {
			return nil
		}
	}
}

// prepareFiles changes the sandbox's copy of the machine's files.
func prepareFiles(s spec) error {
	s.Running.removeFiles()
	for _, path := range s.HiddenFiles {
		_ = os.RemoveAll(path) // a mount point stays, but is now empty
	}
	for i, point := range s.Deferred {
		if err := placeLinks(i, point); err != nil {
			return fmt.Errorf("defer the mount %s in a sandbox: %w", point, err)
		}
	}
	for _, point := range slices.Compact(slices.Sorted(slices.Values(s.HiddenMounts))) { // parents first
		if isWithin(point, s.Deferred...) {
			continue
		}
		if err := mountEmpty(point); err != nil {
			return fmt.Errorf("replace the storage at %s by an empty directory in a sandbox: %w", point, err)
		}
	}
	if s.Scope != "" {
		if err := prepareSystemd(s.Deferred); err != nil {
			return fmt.Errorf("prepare systemd in a sandbox: %w", err)
		}
	}
	for _, o := range s.Overlays {
		if !o.ReadOnly {
			continue
		}
		if err := remountReadOnly(o.Point); err != nil {
			return err
		}
	}
	return nil
}

// mountEmpty mounts an empty directory, whether the machine lacks the mount point or has files below it. Every user may
// write to the directory, because only the real storage knows its owner.
func mountEmpty(point string) error {
	if os.MkdirAll(point, 0o755) != nil {
		return nil // such as the mount of a single file, which must not prevent every rehearsal
	}
	// The sandbox's /dev counts towards the limit on writes, and its files are not recorded.
	empty, err := os.MkdirTemp("/dev", ".storage-")
	if err != nil {
		return err
	}
	if err := unix.Chmod(empty, 0o1777); err != nil {
		return err
	}
	return mount(empty, point, "", unix.MS_BIND, "")
}

// enterRoot makes newRoot the root, and lets go of the machine's mounts.
func enterRoot() error {
	const restricted = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err := mount("proc", newRoot+"/proc", "proc", restricted, ""); err != nil {
		return err
	}
	if err := mount("sysfs", newRoot+"/sys", "sysfs", restricted|unix.MS_RDONLY, ""); err != nil {
		return err
	}
	if err := os.Chdir(newRoot); err != nil {
		return err
	}
	// This way needs no directory for the old root; see NOTES in pivot_root(2).
	if err := unix.PivotRoot(".", "."); err != nil {
		return os.NewSyscallError("pivot_root", err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return os.NewSyscallError("umount", err)
	}
	if err := os.Chdir("/"); err != nil {
		return err
	}
	return protectProc()
}

// protectProc makes all of /proc read-only, except for the processes and the sandbox's own network. Much of /proc asks
// only for user ID 0, not for a capability. With these mounts on top, the kernel also refuses to mount another /proc.
func protectProc() error {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return err
	}
	for _, e := range entries {
		_, notPID := strconv.Atoi(e.Name())
		if notPID == nil || e.Type() == os.ModeSymlink {
			continue
		}
		path := "/proc/" + e.Name()
		if err := mount(path, path, "", unix.MS_BIND, ""); err != nil {
			return err
		}
		if path == "/proc/sys" {
			if err := mount("/proc/sys/net", "/proc/sys/net", "", unix.MS_BIND, ""); err != nil {
				return err
			}
		}
		if err := remountReadOnly(path); err != nil {
			return err
		}
	}
	return nil
}

// readyFD is the pipe that the payload closes when its namespaces are set up.
const readyFD = 3

// startPayload starts the payload in the remaining namespaces, and returns its PID when the payload has set up those
// namespaces.
func startPayload(s spec) (pid int, err error) {
	cmd := stageCommand(context.Background(), stagePayload)
	cmd.Stdout = os.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Setsid:                     true,
		Cloneflags:                 unix.CLONE_NEWUSER | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
		GidMappingsEnableSetgroups: true,
	}
	if s.Scope != "" { // otherwise this would let the payload mount the caller's control group
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWCGROUP
	}
	cmd.SysProcAttr.UidMappings, err = identityMap("/proc/self/uid_map")
	if err != nil {
		return 0, err
	}
	cmd.SysProcAttr.GidMappings, err = identityMap("/proc/self/gid_map")
	if err != nil {
		return 0, err
	}

	ready, childEnd, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer ready.Close()
	cmd.ExtraFiles = []*os.File{childEnd}
	err = startStage(cmd, s)
	childEnd.Close()
	if err != nil {
		return 0, err
	}
	_, err = io.Copy(io.Discard, ready)
	return cmd.Process.Pid, err
}

// identityMap maps each ID of this user namespace to itself, so that files have their usual owners.
func identityMap(file string) (mappings []syscall.SysProcIDMap, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		var inside, outside, count int64
		if _, err := fmt.Sscan(line, &inside, &outside, &count); err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		const maxInt32 = 1<<31 - 1 // for machines of 32 bits
		mappings = append(mappings, syscall.SysProcIDMap{ContainerID: int(inside), HostID: int(inside), Size: int(min(count, maxInt32))})
	}
	return mappings, nil
}

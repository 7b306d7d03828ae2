package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"haven/internal/mountinfo"
)

// supervise builds the sandbox's file systems, starts its init, and waits for the reply of the payload.
func supervise(s spec) (reply, error) {
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()

	// With this limit the kernel does not pass a crash to the machine's handler of core dumps; see core(5).
	_ = unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{Cur: 1, Max: 1})
	unix.Umask(0o022)

	// No mount made in this namespace reaches the machine.
	if err := mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return reply{}, err
	}
	mounts, err := mountinfo.Read(mountinfo.Self)
	if err != nil {
		return reply{}, err
	}
	shown, deferred := deferMounts(visibleMounts(mounts, s.HiddenMounts), s.Needed)
	s.Deferred = deferred
	releaseMounts(mounts, shown)

	s.Running, err = findRunning()
	if err != nil {
		return reply{}, fmt.Errorf("list the machine's processes and sockets: %w", err)
	}
	s.Network, err = copyNetwork(s.HiddenAddresses)
	if err != nil {
		return reply{}, fmt.Errorf("read the machine's network: %w", err)
	}
	files := newFileWatcher()
	s.Overlays, err = buildRoot(shown, s.WriteLimit)
	if err != nil {
		return reply{}, err
	}

	r, err := runUntilReply(s, mounts, files)
	used := usedMounts(s.Deferred)
	switch {
	case len(used) > 0:
		return reply{Needed: used}, nil
	case isFull(staging):
		return reply{}, fmt.Errorf("the sandbox has reached its limit of %d MiB of written files", s.WriteLimit>>20)
	case err != nil:
		return reply{}, err
	case r.Error != "":
		return reply{}, errors.New(r.Error)
	}
	r.Opened, r.Written = files.finish()
	r.Written = append(r.Written, newPaths(s)...)
	slices.Sort(r.Written)
	r.Written = slices.Compact(r.Written)
	return reply{Outcome: r.Outcome}, nil
}

// runUntilReply starts init, and kills it when there is a reply, or when the sandbox needs a deferred mount.
func runUntilReply(s spec, mounts []mountinfo.Mount, files *fileWatcher) (reply, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		awaitUse(ctx, s.Deferred)
		cancel()
	}()

	cmd := stageCommand(ctx, stageInit)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS}
	if files.events != nil {
		cmd.ExtraFiles = []*os.File{files.events}
		s.HasWatcher = true
	}
	if s.Scope != "" {
		cgroup, err := newCgroup(s.Scope, mounts)
		if err != nil {
			return reply{}, err
		}
		defer cgroup.Close()
		cmd.SysProcAttr.UseCgroupFD = true
		cmd.SysProcAttr.CgroupFD = int(cgroup.Fd())
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return reply{}, err
	}
	if err := startStage(cmd, s); err != nil {
		return reply{}, fmt.Errorf("start the init of a sandbox: %w", err)
	}

	var r reply
	err = json.NewDecoder(stdout).Decode(&r)
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	if err != nil || r.Error == "" && r.Output == nil {
		return reply{}, errors.New("the sandbox was shut down, or its processes were killed")
	}
	return r, nil
}

// isFull reports whether the file system of a directory has less than a hundredth of its space or inodes left. A write
// that has failed may have been undone in part.
func isFull(dir string) bool {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return false
	}
	return fs.Bavail < fs.Blocks/100 || fs.Ffree < fs.Files/100
}

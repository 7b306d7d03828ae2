package lab

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// initSpec describes a node to its process 1. It is passed in the environment.
type initSpec struct {
	Name        string            `json:"name"`
	Etc         map[string]string `json:"etc"` // files put over the host's /etc, by path below it
	EmptyDirs   []string          `json:"own,omitempty"`
	OverlayDirs []string          `json:"over,omitempty"`
	Dir         string            `json:"dir"` // the node's own directory
	// Watchdog is the socket that WatchdogDevice links to; empty: there is none.
	Watchdog string `json:"watchdog,omitempty"`
}

const initVariable = "HAVEN_LAB_NODE"

// runNodeInit is process 1 of a node. It sets up mounts and host name, prints
// "ready", and reaps orphans until its standard input closes.
func runNodeInit() int {
	var spec initSpec
	if err := json.Unmarshal([]byte(os.Getenv(initVariable)), &spec); err != nil {
		fmt.Println("node process:", err)
		return 1
	}
	children := make(chan os.Signal, 1)
	signal.Notify(children, syscall.SIGCHLD)
	if err := setUpNode(spec); err != nil {
		fmt.Println(err)
		return 1
	}
	fmt.Println("ready")

	closed := stdinClosed()
	for {
		select {
		case <-closed:
			return 0
		case <-children:
			reapChildren()
		}
	}
}

func setUpNode(spec initSpec) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	// /sys shows the network namespace it was mounted from. Not every container
	// allows it, and nothing in a lab depends on it.
	_ = unix.Mount("sysfs", "/sys", "sysfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	for _, dir := range []string{"/run", "/var/log"} {
		if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755"); err != nil {
			return fmt.Errorf("mount %s: %w", dir, err)
		}
	}
	if spec.Watchdog != "" {
		dir := filepath.Dir(WatchdogDevice)
		if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=1777"); err != nil {
			return fmt.Errorf("mount %s: %w", dir, err)
		}
		if err := os.Symlink(spec.Watchdog, WatchdogDevice); err != nil {
			return err
		}
	}
	if err := overlayEtc(spec); err != nil {
		return err
	}
	for _, dir := range append(spec.OverlayDirs, spec.EmptyDirs...) {
		if err := mountPrivateDir(dir, PrivatePath(spec.Dir, dir), slices.Contains(spec.OverlayDirs, dir)); err != nil {
			return fmt.Errorf("give the node a %s of its own: %w", dir, err)
		}
	}
	if err := unix.Sethostname([]byte(spec.Name)); err != nil {
		return fmt.Errorf("set host name %s: %w", spec.Name, err)
	}
	return nil
}

// overlayEtc gives the node an /etc of its own: a tmpfs with the spec's files and
// links to whatever else the host has there.
func overlayEtc(spec initSpec) error {
	if len(spec.Etc) == 0 {
		return nil
	}
	const host = "/etc/.host"
	overlay := filepath.Join(spec.Dir, "etc")
	if err := os.MkdirAll(overlay, 0o755); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", overlay, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755"); err != nil {
		return fmt.Errorf("mount a tmpfs for /etc: %w", err)
	}
	hostEtc := filepath.Join(overlay, filepath.Base(host))
	if err := os.Mkdir(hostEtc, 0o755); err != nil {
		return err
	}
	if err := unix.Mount("/etc", hostEtc, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("bind the host's /etc: %w", err)
	}

	for path, text := range spec.Etc {
		path = filepath.Join(overlay, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		mode := os.FileMode(0o644)
		switch {
		case filepath.Base(path) == "authkeys":
			mode = 0o600 // refused otherwise
		case strings.HasPrefix(text, "#!"):
			mode = 0o755
		}
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			return err
		}
	}

	entries, err := os.ReadDir("/etc")
	if err != nil {
		return err
	}
	for _, e := range entries {
		err := os.Symlink(filepath.Join(host, e.Name()), filepath.Join(overlay, e.Name()))
		if err != nil && !os.IsExist(err) {
			return err
		}
	}
	if err := unix.Mount(overlay, "/etc", "", unix.MS_MOVE, ""); err != nil {
		return fmt.Errorf("cover /etc: %w", err)
	}
	return nil
}

// PrivatePath returns where a path below a node's EmptyDirs or OverlayDirs is stored. nodeDir is [Node.Dir]. The result
// is valid also while the node is off.
func PrivatePath(nodeDir, path string) string { return filepath.Join(nodeDir, "own", path) }

// mountPrivateDir mounts the node's private directory over dir. With mirror, it starts
// with the host's files, and otherwise empty.
func mountPrivateDir(dir, private string, mirror bool) error {
	if err := os.MkdirAll(filepath.Join(private, hostView), 0o755); err != nil {
		return err
	}
	if mirror {
		if err := mirrorHostFiles(dir, private); err != nil {
			return err
		}
	}
	return unix.Mount(private, dir, "", unix.MS_BIND|unix.MS_REC, "")
}

// hostView is the subdirectory of a private directory in which the host's is mounted read-only.
const hostView = ".host"

// mirrorHostFiles recreates the tree of dir in private, with a symlink into hostView for each file.
func mirrorHostFiles(dir, private string) error {
	if err := bindReadOnly(dir, filepath.Join(private, hostView)); err != nil {
		return err
	}
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // skip unreadable entries
		}
		relative, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		if d.IsDir() {
			return os.MkdirAll(filepath.Join(private, relative), 0o755)
		}
		err = os.Symlink(filepath.Join(dir, hostView, relative), filepath.Join(private, relative))
		if os.IsExist(err) {
			return nil
		}
		return err
	})
}

// bindReadOnly bind-mounts a directory read-only.
func bindReadOnly(dir, target string) error {
	if err := unix.Mount(dir, target, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("bind it: %w", err)
	}
	// A user namespace may not clear inherited mount flags.
	var s unix.Statfs_t
	if err := unix.Statfs(target, &s); err != nil {
		return err
	}
	const keep = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_NOATIME | unix.MS_NODIRATIME | unix.MS_RELATIME
	flags := uintptr(s.Flags) & keep
	if err := unix.Mount("", target, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|flags, ""); err != nil {
		return fmt.Errorf("make it read-only: %w", err)
	}
	return nil
}

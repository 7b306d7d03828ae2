// Package packagelock tells from the locks of dpkg and rpm whether packages are being installed.
package packagelock

import (
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// packageLocks are the files that dpkg and rpm lock while they work. apt keeps lock-frontend between its runs of dpkg, when
// a package is unpacked but not configured.
var packageLocks = []string{"/var/lib/dpkg/lock-frontend", "/var/lib/dpkg/lock", "/var/lib/rpm/.rpm.lock"}

// IsInstalling reports whether a package manager is at work on this node. Until the package manager has finished,
// services may be broken, and their files incomplete. IsInstalling takes no lock, and so is never in the package
// manager's way.
func IsInstalling() bool { return slices.ContainsFunc(packageLocks, isLocked) }

// isLocked reports whether a file has a write lock of fcntl(2). A file that cannot be opened has none.
func isLocked(name string) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_RDLCK}
	err = unix.FcntlFlock(f.Fd(), unix.F_GETLK, &lock)
	return err == nil && lock.Type != unix.F_UNLCK
}

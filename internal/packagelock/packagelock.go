// Package packagelock tells from the locks of dpkg and rpm, and from dpkg's database, whether packages are being installed.
package packagelock

import (
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// The directories of the package managers' databases.
var (
	dpkgDir = "/var/lib/dpkg"
	rpmDir  = "/var/lib/rpm"
)

// IsInstalling reports whether a package manager is at work on this node. Until the package manager has finished,
// services may be broken, and their files incomplete. IsInstalling takes no lock, and so is never in the package
// manager's way.
func IsInstalling() bool { return isDpkgLocked() || isRPMLocked() }

// MayHaveStopped reports whether a package manager is changing a package that could have stopped a service with one of
// these names, such as nginx. A package of dpkg can do so only by naming the service in its scripts. rpm does not show its
// progress, so any of its transactions counts.
func MayHaveStopped(names ...string) bool {
	namesService := func(p dpkgPackage) bool { return p.hasScriptWith(names) }
	return isRPMLocked() || slices.ContainsFunc(unfinishedPackages(), namesService)
}

// isDpkgLocked also tests the lock that apt keeps between its runs of dpkg, when a package is unpacked but not configured.
func isDpkgLocked() bool { return isLocked(dpkgDir+"/lock-frontend") || isLocked(dpkgDir+"/lock") }

func isRPMLocked() bool { return isLocked(rpmDir + "/.rpm.lock") }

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

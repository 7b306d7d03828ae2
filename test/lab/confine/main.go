// Command confine runs a command with the restrictions under which many people first try Haven.
// It imitates them for tests, and is no sandbox.
//
//	confine docker COMMAND [ARGUMENT…]
//	confine ubuntu COMMAND [ARGUMENT…]
//
// "docker" is a container with Docker's defaults: root keeps only a few capabilities, and seccomp
// refuses namespaces and mounts. "ubuntu" is Ubuntu 24.04, where a user namespace can be created,
// but AppArmor denies the use of its capabilities; here mounts and further namespaces fail in it.
//
// With `go test -exec "$PWD/bin/confine docker"` only the tests are confined.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

// dockerCapabilities are those that `docker run` leaves to root.
var dockerCapabilities = []uintptr{
	unix.CAP_AUDIT_WRITE, unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_FOWNER, unix.CAP_FSETID,
	unix.CAP_KILL, unix.CAP_MKNOD, unix.CAP_NET_BIND_SERVICE, unix.CAP_NET_RAW, unix.CAP_SETFCAP,
	unix.CAP_SETGID, unix.CAP_SETPCAP, unix.CAP_SETUID, unix.CAP_SYS_CHROOT,
}

func main() {
	if len(os.Args) < 3 || !slices.Contains([]string{"docker", "ubuntu"}, os.Args[1]) {
		fmt.Fprintln(os.Stderr, "usage: confine docker|ubuntu COMMAND [ARGUMENT…]")
		os.Exit(2)
	}
	allowUserNamespaces := os.Args[1] == "ubuntu"
	err := execConfined(os.Args[2:], allowUserNamespaces)
	fmt.Fprintln(os.Stderr, "confine:", err)
	os.Exit(1)
}

// execConfined replaces this program with the command. It returns only if that fails.
func execConfined(command []string, allowUserNamespaces bool) error {
	path, err := exec.LookPath(command[0])
	if err != nil {
		return err
	}

	// Capabilities and filters belong to a thread; the command inherits those of this one.
	runtime.LockOSThread()
	if os.Geteuid() == 0 {
		if err := dropCapabilities(); err != nil {
			return fmt.Errorf("drop capabilities: %w", err)
		}
	}
	if err := installFilter(seccompFilter(allowUserNamespaces)); err != nil {
		return fmt.Errorf("install the seccomp filter: %w", err)
	}
	return unix.Exec(path, command, os.Environ())
}

// dropCapabilities limits what root gets at the next exec, which is the bounding set and the
// inheritable set (capabilities(7)).
func dropCapabilities() error {
	for capability := range uintptr(unix.CAP_LAST_CAP + 1) {
		if slices.Contains(dockerCapabilities, capability) {
			continue
		}
		err := unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0)
		if err != nil && !errors.Is(err, unix.EINVAL) { // an older kernel has fewer capabilities
			return err
		}
	}

	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	sets[0].Inheritable = 0
	sets[1].Inheritable = 0
	return unix.Capset(&header, &sets[0])
}

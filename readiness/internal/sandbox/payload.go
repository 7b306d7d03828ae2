package sandbox

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// runPayload sets up its namespaces, and runs the function.
func runPayload(s spec, f Func) (json.RawMessage, error) {
	if os.Getppid() != 1 {
		return nil, errors.New("this command is only for havend's own use")
	}
	if err := s.Network.create(); err != nil {
		return nil, fmt.Errorf("create the network of a sandbox: %w", err)
	}
	// This /sys has the sandbox's interfaces. The kernel allows only a read-only mount, because the /sys underneath is
	// read-only.
	const restricted = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err := mount("sysfs", "/sys", "sysfs", restricted|unix.MS_RDONLY, ""); err != nil {
		return nil, err
	}
	if s.Scope != "" {
		if err := mount("cgroup2", "/sys/fs/cgroup", "cgroup2", restricted, ""); err != nil {
			return nil, err
		}
		// systemd mounts a unit's credentials in another mount namespace, and needs those mounts to propagate back. In
		// a container systemd does not set up the propagation itself. These mounts have no peers outside the sandbox.
		if err := mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""); err != nil {
			return nil, err
		}
	}
	if err := unix.Close(readyFD); err != nil {
		return nil, err
	}
	if s.Scope != "" {
		if err := awaitSystemd(); err != nil {
			return nil, fmt.Errorf("start systemd in a sandbox: %w", err)
		}
	}

	output, err := f(s.Input)
	if err != nil {
		return nil, err
	}
	return json.Marshal(output)
}

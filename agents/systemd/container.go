package systemd

import (
	"path/filepath"
	"slices"
)

// In a service with `docker run` or `docker compose up`, the main process is only a client of the engine, and the container
// is in another control group. The client passes signals on, and exits when the container has ended. If the client is
// killed instead, the container goes on.

// isContainerClient reports whether a program controls containers.
func isContainerClient(path string) bool {
	return slices.Contains([]string{"docker", "docker-compose", "podman", "podman-compose", "podman-remote", "nerdctl"}, filepath.Base(path))
}

// runsContainerOutside reports whether the main process of a service stands for a container in another control group.
func (s state) runsContainerOutside() bool {
	args := s.Start.Args
	return s.Type != "oneshot" && len(args) > 0 && isContainerClient(args[0]) && !slices.Contains(args, "--cgroups=split")
}

// hasKilledClient reports whether a failed service has lost the client of its container to a signal.
func (s state) hasKilledClient() bool {
	isKilled := s.ExecMainCode != 0 && s.ExecMainCode != codeExited
	return s.runsContainerOutside() && s.Active == "failed" && s.wasActive() && isKilled
}

// mayHaveLeftContainer reports whether the client was killed, and no stop command is known to have ended the container.
func (s state) mayHaveLeftContainer() bool {
	hasEndedContainer := func(command step) bool {
		return isContainerClient(command.Path) && command.Code == codeExited && command.Status == 0
	}
	return s.hasKilledClient() && !slices.ContainsFunc(s.StopSteps, hasEndedContainer)
}

package systemd

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"haven/internal/phrase"
)

// systemd ends a stop job with "done" even if the stop has failed, and leaves the unit in the state "failed". This file
// decides whether something of such a unit may remain. All states must come from Inspect.
//
// The unit's state is the only record of the failure. So the record outlasts havend, covers a stop by hand too, and ends
// with a reboot, with the next start of the unit, or with systemctl reset-failed.

// whatRemains explains why a unit that is down does not count as stopped. It returns "" if the unit does.
func (u *Units) whatRemains(s state) string {
	switch {
	case s.mayHaveLeftContainer():
		return fmt.Sprintf("the main process of %s was killed, and no stop command has succeeded, so its container may still be running: "+
			"stop the container by hand on this node, and then run systemctl reset-failed %[1]s", phrase.Shell(s.ID))
	case s.mayRemainOutside():
		return fmt.Sprintf("the stop of %s has failed (%s), so what the unit has started may still be active: "+
			"stop that by hand on this node, and then run systemctl reset-failed %[1]s", phrase.Shell(s.ID), s.stopFailure())
	case !u.hasAbandonedProcesses(s):
		return ""
	case !s.SendSIGKILL:
		return fmt.Sprintf("systemd has given up on %s (%s) and must not kill its remaining processes (SendSIGKILL=no): systemctl status %[1]s",
			phrase.Shell(s.ID), s.describe())
	}
	return fmt.Sprintf("the stop of %s has failed (%s), and some of its processes are still running: systemctl status %[1]s",
		phrase.Shell(s.ID), s.stopFailure())
}

// worksOutside reports whether a service was active without a main process. Such a service stands for something that no
// signal of systemd reaches, such as a mount or a container, and only its stop commands can end that.
func (s state) worksOutside() bool {
	return s.RemainAfterExit && s.MainPID == 0 && s.MainEnded <= s.StopBegan
}

// mayRemainOutside reports whether the stop of a service that works outside its control group has failed.
func (s state) mayRemainOutside() bool {
	return s.worksOutside() && s.stopFailure() != "" || s.mayHaveLeftContainer()
}

// needsStopCommand reports whether a service is running a stop command that no kill could replace.
func (s state) needsStopCommand() bool {
	isOutOfReach := s.worksOutside() || s.runsContainerOutside()
	return isOutOfReach && s.wasActive() && (s.Sub == "stop" || s.Sub == "stop-post")
}

// wasActive reports whether the last start of the unit has succeeded. Otherwise systemd does not run ExecStop=.
func (s state) wasActive() bool { return s.Started > 0 && s.Started >= s.StartBegan }

// stopFailure says how the stop commands of a failed unit have failed. It returns "" if they have not.
func (s state) stopFailure() string {
	if s.Active != "failed" || !s.wasActive() {
		return ""
	}
	for _, command := range s.StopSteps {
		isIgnored := command.Optional && command.Code == codeExited // a command that was killed has not done its work
		if command.Status != 0 && !isIgnored {
			return command.describe()
		}
	}
	// A daemon-reload discards the results of the commands. Unless the service has crashed, only its stop can have failed.
	lacksResult := slices.ContainsFunc(s.StopSteps, func(command step) bool { return command.Code == 0 })
	if lacksResult && !s.hasCrashed() {
		return "Result=" + s.Result
	}
	return ""
}

// hasCrashed reports whether the main process of a service that was active has ended with an error.
func (s state) hasCrashed() bool {
	isTerminated := s.ExecMainCode != codeExited && s.ExecMainStatus == int(syscall.SIGTERM)
	return s.Type != "oneshot" && s.ExecMainStatus != 0 && !isTerminated
}

// hasAbandonedProcesses reports whether a failed unit still has processes that systemd must not kill, or that a failed
// stop command should have ended. systemd treats such a unit as ended.
func (u *Units) hasAbandonedProcesses(s state) bool {
	return s.Active == "failed" && (!s.SendSIGKILL || s.stopFailure() != "") && u.mayHaveProcesses(s)
}

// mayHaveProcesses returns false if the control group of a unit is known to be empty (cgroups(7)).
func (u *Units) mayHaveProcesses(s state) bool {
	if s.ControlGroup == "" {
		return false
	}
	for _, root := range []string{"sys/fs/cgroup", "sys/fs/cgroup/unified"} {
		b, err := os.ReadFile(u.path(root, s.ControlGroup, "cgroup.events"))
		if !errors.Is(err, os.ErrNotExist) {
			return err != nil || strings.Contains(string(b), "populated 1")
		}
	}
	return u.anyProcess(s) != 0 // version 1 of control groups has no such file
}

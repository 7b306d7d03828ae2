package systemd

import (
	"context"
	"path/filepath"

	"haven/agents"
)

// step is a command of a service's start or stop.
type step struct {
	Setting  string // such as ExecStartPre
	Path     string
	Optional bool // systemd ignores a failure of the command
	Code     int  // whether the command has exited or was killed, or 0 if that is not known; see describeExit
	Status   int  // its exit code or signal; 0 if it has succeeded, or has not ended
}

// isBeforeMain reports whether the command runs before the service has a main process.
func (s step) isBeforeMain() bool { return s.Setting == "ExecCondition" || s.Setting == "ExecStartPre" }

// describe says how the command has ended.
func (s step) describe() string {
	return s.Setting + "=" + s.Path + " " + describeExit(s.Code, s.Status)
}

// parseSteps returns the commands of a start in their order.
func parseSteps(properties map[string]any) []step {
	return parseCommands(properties, "ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost")
}

// parseCommands returns the commands of the settings in their order.
func parseCommands(properties map[string]any, settings ...string) (steps []step) {
	for _, name := range settings {
		commands, _ := properties[name].([][]any) // a(sasbttttuii)
		for _, c := range commands {
			if len(c) < 10 {
				continue
			}
			path, _ := c[0].(string)
			isOptional, _ := c[2].(bool)
			code, _ := c[8].(int32)
			status, _ := c[9].(int32)
			steps = append(steps, step{Setting: name, Path: path, Optional: isOptional, Code: int(code), Status: int(status)})
		}
	}
	return steps
}

// The exit codes of a process that systemd could not set up; see "Process Exit Codes" in systemd.exec(5).
const (
	firstSetupExit = 200
	exitExec       = 203
	exitGroup      = 216
	exitUser       = 217
	lastSetupExit  = 245
)

func failureOfExit(code int) agents.FailureKind {
	switch {
	case code == exitExec, code == exitGroup, code == exitUser:
		return agents.NotInstalled
	case firstSetupExit <= code && code <= lastSetupExit:
		return agents.NotExecuted
	}
	return agents.FailureOfExit(code)
}

// failure says why a unit does not run. The state must come from Inspect.
func (s state) failure() agents.FailureKind {
	switch {
	case s.Result == "timeout":
		return agents.TimedOut
	case s.Result == "resources", s.ConditionFailed:
		return agents.NotExecuted
	}
	for _, step := range s.Steps {
		if step.Status == 0 || step.Optional {
			continue
		}
		kind := failureOfExit(step.Status)
		if kind == agents.Exited && step.isBeforeMain() {
			return agents.NotExecuted
		}
		return kind
	}
	return failureOfExit(s.ExecMainStatus)
}

// failureOfJob says why a unit does not run after a start job with the given result.
func failureOfJob(s state, result string) agents.FailureKind {
	if result == "dependency" || result == "assert" {
		return agents.NotExecuted
	}
	return s.failure()
}

// failureOfMembers says why the first dead member does not run.
func failureOfMembers(members []member) agents.FailureKind {
	dead, _ := findDeadMember(members)
	return dead.failure()
}

// Programs implements agents.ProgramLister for the unit and the members that must run. It returns nothing if systemd
// does not answer.
func (a *Agent) Programs(ctx context.Context) (paths []string) {
	t := a.units.session()
	defer t.close()
	s, err := t.inspect(ctx, a.unit)
	if err != nil {
		return nil
	}
	paths = s.programs()
	members, _ := t.members(ctx, s, nil) // the unit's own programs are still known
	for _, m := range members {
		if m.role == roleRequired {
			paths = append(paths, m.programs()...)
		}
	}
	return paths
}

func (s state) programs() (paths []string) {
	for _, step := range s.Steps {
		if !step.Optional && filepath.IsAbs(step.Path) && !s.HasOwnRoot {
			paths = append(paths, step.Path)
		}
	}
	return paths
}

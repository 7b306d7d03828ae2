package resources

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
	"haven/resources/verdict"
)

// A service is the processes that the starts of a script, an OCF agent or a command have left running. Such an agent
// knows its main process at best. If the main process is killed, the agent reports "stopped" while the workers keep
// their ports and files, and the next start fails. So the resource counts as stopped only when the workers are gone
// too.
//
// The processes are recorded in the run directory for the next daemon. All methods do nothing on a nil service, or for
// another action than they name.
type service struct {
	options *Options
	op      protocol.Operation
	file    nodefile.File // has its serviceRecord
}

// serviceRecord selects the processes of each start since the last stop. A service that was only found running
// has a record without starts.
type serviceRecord struct {
	Boot   string          `json:"boot"`
	Starts []process.Scope `json:"starts"`
}

// serviceOf returns the service of an operation's resource, or nil. The other built-in agents manage their processes
// themselves, and some leave a process on purpose, such as a mail in delivery.
func serviceOf(o *Options, op protocol.Operation, found agents.Found) *service {
	if !isExternal(found) && op.Resource.Describe().Command == "" {
		return nil
	}
	return &service{options: o, op: op, file: runFile(filepath.Join(o.Dir, "services", resourceFile(op)))}
}

// load returns the record of this boot, or the zero value if there is none. A damaged record shows that the service has
// been active, but no later attempt could find its processes either. So it counts as a record without starts.
func (s *service) load() (serviceRecord, error) {
	r, err := s.file.ReadJSON[serviceRecord]()
	switch {
	case errors.Is(err, nodefile.ErrAbsent):
		return serviceRecord{}, nil
	case errors.Is(err, nodefile.ErrDamaged):
		return serviceRecord{Boot: s.options.Boot}, nil
	case err != nil || r.Boot != s.options.Boot:
		return serviceRecord{}, err
	}
	return r, nil
}

// remember records that the service is running, and after a start also its processes.
func (s *service) remember(operation *scope, outcome agents.Outcome) {
	running := outcome == agents.Running || outcome == agents.Unmonitored
	if s == nil || !running || !operation.started() {
		return
	}
	r, err := s.load()
	switch {
	case s.op.Action == api.Start:
		r.Starts = append(r.Starts, processesOfStart(operation))
	case err != nil || r.Boot != "":
		return
	}

	r.Boot = s.options.Boot
	err = s.file.WriteJSON(r)
	if err != nil && s.op.Action == api.Start { // the next monitor tries again
		s.options.Log.Warn("cannot record the processes of a service: any that its stop action misses will keep running",
			"group", s.op.Group, "resource", s.op.Resource.Name, "error", err)
	}
}

// processesOfStart selects the processes that a successful start has left, in a way that holds until the stop.
func processesOfStart(start *scope) process.Scope {
	processes := start.Processes()
	if processes.Cgroup == "" {
		// Without a control group, some processes can be recognized only now, by their session or parent.
		members, _ := processes.Members() // after an error, the environment variable still finds most processes
		processes.Known = idsOf(members)
	}
	processes.Sessions = nil // session IDs may be reused long before the stop
	return processes
}

// observeStop adds to the facts of a stop whether the service has been active. If the stop has succeeded, observeStop
// ends the processes that it has missed. The processes may be shutting down already, so they get SIGTERM and a quarter
// of the remaining time before SIGKILL.
func (s *service) observeStop(ctx context.Context, stop *scope, f *verdict.Facts) {
	if s == nil || s.op.Action != api.Stop {
		return
	}
	r, err := s.load()
	f.WasActive = err != nil || r.Boot != ""
	if f.Outcome() != api.Stopped {
		return
	}
	if err != nil {
		f.Survivors = diag.Sprintf("cannot check whether its processes have exited: %v", err)
		return
	}

	grace, cancel := context.WithTimeout(ctx, process.Remaining(ctx)/4)
	defer cancel()
	for _, processes := range r.Starts {
		left, err := process.AskToExit(grace, processes)
		if len(left) > 0 {
			s.options.Log.Warn("terminating processes that are still running after their service was stopped",
				"group", s.op.Group, "resource", s.op.Resource.Name, "processes", describeProcesses(left))
			processes.Known = slices.Concat(processes.Known, idsOf(left)) // the processes may have lost their parents
			err = kill(processes)
		}
		if err != nil {
			_ = stop.noteShortage(err)
			f.Survivors = diag.Sprintf("cannot end the processes that are still running after its stop: %v", err)
			return
		}
	}
	_ = s.file.Remove() // a stale record only costs a search
}

// observeProbe looks for the processes of a service that a probe has found stopped, and adds them to the facts. The main
// process may have died between two daemons, or in maintenance.
func (s *service) observeProbe(f *verdict.Facts) {
	if s == nil || !f.UsesHistory() {
		return
	}
	if outcome := f.Outcome(); outcome != api.Stopped && outcome != api.Undetectable {
		return
	}

	r, err := s.load()
	if err != nil {
		f.Remains = diag.Sprintf("its status is stopped, but the record of its processes cannot be read: %v", err)
		return
	}
	for _, processes := range r.Starts {
		left, err := processes.Members()
		if err != nil {
			f.RemainsUnlisted = err
			return
		}
		if len(left) > 0 {
			f.Remains = diag.Sprintf("its status is stopped, but its processes are still running, including %s",
				diag.Own(left[0].String()))
			return
		}
	}
	_ = s.file.Remove()
}

func idsOf(list []process.Process) []process.ID {
	ids := make([]process.ID, len(list))
	for i, p := range list {
		ids[i] = p.ID
	}
	return ids
}

// Package instances reloads and restarts this node's instances of the services that run on all nodes, when an operator
// says so. It also reports the instances that still run with files which Haven has replaced.
//
// The command that goes from node to node is in cmd/haven/internal/rolling.
package instances

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"haven/agents/systemd"
	"haven/checks"
	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/internal/process"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/problem"
	"haven/resources/censor"
)

// Units is what the package needs of systemd.Units.
type Units interface {
	Instance(ctx context.Context, unit string) (systemd.Instance, error)
	ReloadInstance(ctx context.Context, unit string, journal process.Runner) error
	RestartInstance(ctx context.Context, unit string, journal process.Runner) error
}

// Options configures a Supervisor. All fields are required.
type Options struct {
	Node, Boot string
	RunDir     string // keeps the replaced files across restarts of the daemon
	Log        *slog.Logger
	Censor     *censor.Censor
	Published  *published.State
	Units      Units
	Journal    process.Runner       // runs journalctl
	Checks     checks.Options       // for the probes after a reload or a restart
	Now        func() time.Duration // reads CLOCK_MONOTONIC

	Call   peers.Transport
	Report func(...problem.Problem) // must not block
	Record func(api.Notice)         // adds to this node's history
}

// Supervisor is the part of a daemon that reloads and restarts instances. It is safe for concurrent use.
type Supervisor struct {
	opts Options

	mu  sync.Mutex
	job *job // the newest job; may be nil

	replacedMu sync.Mutex
	replaced   map[string]replacement // by service; see outdated.go
}

// New returns a Supervisor, which reports nothing until Watch runs or files are replaced.
func New(o Options) *Supervisor {
	s := &Supervisor{opts: o}
	s.replaced = s.load()
	return s
}

// MethodInstances has the node reload or restart services that run on all nodes.
const MethodInstances peers.Method[control.InstanceRequest, control.InstanceResult] = peers.NameInstances

// ChangeInstances passes an operator's request to its node, which may be this one.
func (s *Supervisor) ChangeInstances(ctx context.Context, r control.InstanceRequest) (result control.InstanceResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, peers.SlowTimeout)
	defer cancel()
	switch {
	case s.opts.Published.IsUntrusted(r.Node):
		return result, control.NotFound("%q is no node that runs services", r.Node)
	case r.Node == s.opts.Node:
		return s.answer(ctx, r)
	}
	result, err = MethodInstances.Call(ctx, s.opts.Call, r.Node, r)
	switch {
	case peers.IsUnanswered(err):
		return result, control.Errorf(api.CodeError, "no response from %s: %v", r.Node, err)
	case err != nil:
		return result, control.Errorf(api.CodeError, "%v", err)
	}
	return result, nil
}

// HandleInstances handles MethodInstances.
func (s *Supervisor) HandleInstances(ctx context.Context, r peers.Request[control.InstanceRequest]) (control.InstanceResult, error) {
	return s.answer(ctx, r.Arg)
}

// answer handles a request on this node.
func (s *Supervisor) answer(ctx context.Context, r control.InstanceRequest) (control.InstanceResult, error) {
	steps, err := s.resolve(r.Steps)
	if err != nil {
		return control.InstanceResult{}, err
	}
	if r.ID == "" {
		return s.plan(ctx, steps)
	}
	j, err := s.jobFor(r, steps)
	if err != nil {
		return control.InstanceResult{}, err
	}
	return j.await(ctx), nil
}

// step is an action on the instance of a service.
type step struct {
	service config.ServiceCheck
	action  control.InstanceAction
}

// resolve looks up the services of steps, so that a request can name no other unit than theirs.
func (s *Supervisor) resolve(requested []control.InstanceStep) (steps []step, err error) {
	cluster, _ := s.opts.Published.Config()
	for _, r := range requested {
		service, _ := cluster.ServiceCheck(r.Service)
		switch {
		case service.Everywhere == "" || !cluster.RunsCheck(s.opts.Node, r.Service):
			return nil, control.NotFound("%s has no instance of a service %q that runs on all nodes", s.opts.Node, r.Service)
		case r.Action != control.InstanceReload && r.Action != control.InstanceRestart:
			return nil, control.Errorf(api.CodeUsage, "unknown action %q: expected reload or restart", r.Action)
		}
		steps = append(steps, step{service, r.Action})
	}
	return steps, nil
}

// queryTimeout limits a question to systemd.
const queryTimeout = 10 * time.Second

// instanceOf returns the state of a service on this node.
func (s *Supervisor) instanceOf(ctx context.Context, service config.ServiceCheck) (systemd.Instance, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return s.opts.Units.Instance(ctx, service.Everywhere)
}

// plan returns the steps that do what the wanted ones are meant to do. A restart replaces a reload that is impossible, or
// that would leave replaced files unread.
func (s *Supervisor) plan(ctx context.Context, wanted []step) (control.InstanceResult, error) {
	result := control.InstanceResult{Node: s.opts.Node}
	for _, w := range wanted {
		i, err := s.instanceOf(ctx, w.service)
		if err != nil {
			return result, fmt.Errorf("on %s: %w", s.opts.Node, err)
		}
		if i.Stopped && s.opts.Published.InMaintenanceOrStandby() {
			continue // an operator may have stopped the unit, and its next start reads everything anew
		}
		if !i.Running || !i.CanReload || s.replacementOf(w.service.Name).needsRestart(i) {
			w.action = control.InstanceRestart
		}
		result.Steps = append(result.Steps, control.InstanceStep{Service: w.service.Name, Action: w.action})
	}
	return result, nil
}

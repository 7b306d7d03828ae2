// Package units carries out the core's effects on the systemd units of the services that run on all nodes. It decides
// nothing.
package units

import (
	"context"
	"log/slog"
	"sync"

	"haven/agents/systemd"
	"haven/cluster/protocol"
	"haven/internal/process"
)

// Options holds the dependencies of an Executor. All fields are required.
type Options struct {
	Systemd *systemd.Units
	Journal process.Runner // runs journalctl
	// Deliver receives the answers. It is called from several goroutines.
	Deliver func(protocol.Event)
	Log     *slog.Logger
}

// Executor carries out the effects in the background. Its methods return at once, and must be called from one goroutine,
// in the order of the effects.
type Executor struct {
	ctx     context.Context
	options Options
	kept    map[string]keptUnit // by unit
	tasks   sync.WaitGroup
}

// keptUnit is a unit that the core keeps running. Its context ends when the core ceases to.
type keptUnit struct {
	*systemd.KeptUnit
	ctx    context.Context
	cancel context.CancelFunc
}

// New returns an Executor that works until the context ends.
func New(ctx context.Context, o Options) *Executor {
	return &Executor{ctx: ctx, options: o, kept: map[string]keptUnit{}}
}

// Wait waits for the background tasks, which end with the context.
func (x *Executor) Wait() { x.tasks.Wait() }

// Keep begins or ends the work on a unit.
func (x *Executor) Keep(e protocol.KeepUnit) {
	if unit, ok := x.kept[e.Unit]; ok {
		unit.cancel()
		delete(x.kept, e.Unit)
	}
	if e.Keep {
		ctx, cancel := context.WithCancel(x.ctx)
		x.kept[e.Unit] = keptUnit{x.options.Systemd.Kept(e.Unit, x.options.Journal, x.options.Log), ctx, cancel}
	}
}

// Watch answers with the next state of a kept unit.
func (x *Executor) Watch(e protocol.WatchUnit) {
	unit := x.kept[e.Unit]
	x.tasks.Go(func() {
		x.answer(unit.ctx, protocol.UnitWatched{ID: e.ID, Status: unit.Watch(unit.ctx, e.After, e.UntilEnd)})
	})
}

// Start starts a kept unit, and answers with the result.
func (x *Executor) Start(e protocol.StartUnit) {
	unit := x.kept[e.Unit]
	x.tasks.Go(func() {
		failure, ok := unit.Start(unit.ctx)
		x.answer(unit.ctx, protocol.UnitStarted{ID: e.ID, OK: ok, Reason: failure.Cause, Output: failure.Output})
	})
}

// Restart queues the restart of a kept unit.
func (x *Executor) Restart(e protocol.RestartUnit) {
	unit := x.kept[e.Unit]
	x.tasks.Go(func() { unit.Restart(unit.ctx) })
}

// Examine answers with the present states of units.
func (x *Executor) Examine(e protocol.ExamineUnits) {
	x.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(x.ctx, protocol.ExamineTimeout)
		defer cancel()
		examined := protocol.UnitsExamined{ID: e.ID}
		for _, unit := range e.Units {
			examined.Statuses = append(examined.Statuses, x.options.Systemd.Examine(ctx, unit))
		}
		x.answer(x.ctx, examined)
	})
}

// answer delivers an event, unless the work that it comes from has been canceled.
func (x *Executor) answer(ctx context.Context, ev protocol.Event) {
	if ctx.Err() == nil {
		x.options.Deliver(ev)
	}
}

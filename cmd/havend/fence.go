package main

import (
	"context"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/fencing"
	"haven/internal/clock/sysclock"
	"haven/internal/process"
	"haven/resources"
)

// startFencing starts the fencer, which also monitors the fence devices.
func (d *daemon) startFencing(ctx context.Context) (func(), error) {
	d.fencer = fencing.New(fencing.Options{
		Node:    d.source.Node,
		Runner:  fencePrograms{resources.Programs{Dir: d.settings.runDir, Boot: d.boot, Purpose: "fencing"}, d.orphans},
		Deliver: d.deliver, Now: sysclock.Now, Log: d.log,
		Notify: func(node, text string) {
			text = d.censor.clean(text)
			d.reporter.note(api.Notice{Timestamp: time.Now().UnixMilli(), Level: api.LevelError, Kind: api.NoticeFencing, Node: node, Text: text})
		},
	})
	d.fencer.Configure(d.startConfig)
	go func() {
		// At startup, errors in fence devices are only warnings: a missing node would be worse. Reload
		// and apply reject the same errors.
		mistakes, warnings := checkFencing(ctx, &d.view.inForce.Load().config, config.Nowhere)
		for _, p := range append(mistakes, warnings...) {
			d.log.Warn(oneLine(p))
		}
	}()
	return d.fencer.Close, nil
}

// fencePrograms runs fence agents once those of the previous daemon are gone: one of them could switch
// a node on again.
type fencePrograms struct {
	resources.Programs
	orphans func(group string) error
}

func (p fencePrograms) Run(ctx context.Context, c process.Command) (process.Output, error) {
	_ = p.orphans(p.Purpose) // one that survives has SIGKILL pending, and does nothing more
	return p.Programs.Run(ctx, c)
}

// checkFencing validates the fence devices against this machine's fence agents.
func checkFencing(ctx context.Context, c *config.Cluster, at config.Locate) (mistakes, warnings config.Problems) {
	p := fencing.Programs{Runner: resources.Programs{Purpose: "fencing"}}
	return p.Check(ctx, c, at)
}

// withFencing returns checkFencing as an additional validation for a new configuration.
func withFencing(ctx context.Context) func(*config.Cluster, config.Locate) (mistakes, warnings config.Problems) {
	return func(c *config.Cluster, at config.Locate) (config.Problems, config.Problems) {
		return checkFencing(ctx, c, at)
	}
}

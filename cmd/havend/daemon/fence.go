package daemon

import (
	"context"
	"path/filepath"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/config"
	"haven/fencing"
	"haven/internal/clock/sysclock"
	"haven/internal/process"
	"haven/membership/peers"
	"haven/problem"
	"haven/resources"
)

// startFencing starts the fencer, which also monitors the fence devices.
func (d *daemon) startFencing(ctx context.Context) (func(), error) {
	d.fencer = fencing.New(fencing.Options{
		Node:    d.self.node,
		Runner:  fencePrograms{resources.Programs{Dir: d.settings.RunDir, Boot: d.boot, Purpose: "fencing"}, d.awaitOrphans},
		Deliver: d.deliver, Now: sysclock.Now, Log: d.log,
		IsOnline: d.isOnline, StateDir: filepath.Join(d.settings.StateDir, "distrusted-fence-devices"),
		Notify: func(node, text string, output api.Output) {
			d.reporter.note(api.Notice{
				Timestamp: time.Now().UnixMilli(),
				Level:     api.LevelError,
				Kind:      api.NoticeFencing,
				Node:      node,
				Text:      text,
				Output:    d.censor.CleanOutput(output),
			})
		},
	})
	d.fencer.Configure(d.startConfig)
	go func() {
		// At startup, errors in fence devices are only warnings: a missing node would be worse. Reload
		// and apply reject the same errors.
		errs, warnings := checkFencing(ctx, &d.published.Active().Config, config.Nowhere)
		for _, p := range append(errs, warnings...) {
			d.log.Warn(agents.Describe(p))
		}
	}()
	return d.fencer.Close, nil
}

// isOnline reports whether a node answers now, and is not being fenced. The status alone would still show a node that has
// died a moment ago. Any method would do; every member answers this one, whatever its version.
func (d *daemon) isOnline(ctx context.Context, node string) bool {
	status := d.published.Status()
	if status == nil {
		return false
	}
	if n, ok := status.FindNode(node); !ok || !n.IsPresent() || n.Fencing != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	_, err := d.peers.Call(ctx, node, peers.MethodKeyIDs, "")
	return err == nil
}

// fencePrograms runs fence agents only after the previous daemon's fence agents have exited, because an old agent could
// switch a node on again.
type fencePrograms struct {
	resources.Programs
	awaitOrphans func(group string) error
}

func (p fencePrograms) Run(ctx context.Context, c process.Command) (process.Output, error) {
	_ = p.awaitOrphans(p.Purpose) // an agent that survives has SIGKILL pending, and does nothing more
	return p.Programs.Run(ctx, c)
}

// checkFencing validates the fence devices against this machine's fence agents.
func checkFencing(ctx context.Context, c *config.Cluster, at config.Locate) (errs, warnings problem.List) {
	p := fencing.Programs{Runner: resources.Programs{Purpose: "fencing"}}
	return p.Check(ctx, c, at)
}

// fencingValidator returns checkFencing as an additional validation for a new configuration.
func fencingValidator(ctx context.Context) func(*config.Cluster, config.Locate) (errs, warnings problem.List) {
	return func(c *config.Cluster, at config.Locate) (problem.List, problem.List) {
		return checkFencing(ctx, c, at)
	}
}

package daemon

import (
	"context"
	"path/filepath"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cmd/havend/internal/keys"
	"haven/config"
	"haven/fencing"
	"haven/internal/clock/sysclock"
	"haven/internal/process"
	"haven/membership/peers"
	"haven/resources"
)

// startFencer starts the fencer, which also monitors the fence devices.
func startFencer(ctx context.Context, n *node, client *peers.Client, awaitOrphans func(group string) error) *fencing.Fencer {
	fencer := fencing.New(fencing.Options{
		Node:    n.name,
		Runner:  fencePrograms{n.programs("fencing"), awaitOrphans},
		Deliver: n.deliver, Now: sysclock.Now, Log: n.log,
		IsOnline: func(ctx context.Context, node string) bool { return isOnline(ctx, client, node) },
		StateDir: filepath.Join(n.settings.StateDir, "distrusted-fence-devices"),
		Notify: func(node, text string, output api.Output) {
			n.feed.Note(api.Notice{
				Timestamp: time.Now().UnixMilli(),
				Level:     api.LevelError,
				Kind:      api.NoticeFencing,
				Node:      node,
				Text:      text,
				Output:    n.censor.CleanOutput(output),
			})
		},
	})
	fencer.Configure(*n.startConfig)
	go func() {
		// At startup, errors in fence devices are only warnings: a missing node would be worse. Reload
		// and apply reject the same errors.
		validate := fencing.Validator(ctx, resources.Programs{Purpose: "fencing"})
		errs, warnings := validate(n.startConfig, config.Nowhere)
		for _, p := range append(errs, warnings...) {
			n.log.Warn(agents.Describe(p))
		}
	}()
	return fencer
}

// isOnline reports whether a node answers now, and is not being fenced. The status alone would still show a node that has
// died a moment ago. Any method would do; every member answers this one, whatever its version.
func isOnline(ctx context.Context, client *peers.Client, node string) bool {
	if n, ok := client.Published.Status().FindNode(node); !ok || !n.IsPresent() || n.Fencing != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	_, err := keys.MethodKeyIDs.Call(ctx, client.Call, node, peers.Nothing{})
	return !peers.IsUnanswered(err)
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

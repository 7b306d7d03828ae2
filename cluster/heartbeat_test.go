package cluster_test

import (
	"testing"
	"time"

	"haven/cluster"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/test/simulation"
)

// heartbeatTimer measures the longest time between two heartbeats of a core.
type heartbeatTimer struct {
	*cluster.Core
	last    time.Duration
	longest *time.Duration
}

func (b *heartbeatTimer) Step(ev protocol.Event, now clock.Instant) []protocol.Effect {
	effects := b.Core.Step(ev, now)
	for _, e := range effects {
		if send, ok := e.(protocol.Send); ok && send.Message.Heartbeat != nil {
			if b.last > 0 {
				*b.longest = max(*b.longest, now.Boot-b.last)
			}
			b.last = now.Boot
		}
	}
	return effects
}

// TestHeartbeatsKeepTheirInterval: a machine's two clocks drift apart. That must not use up a part of deadtime.
func TestHeartbeatsKeepTheirInterval(t *testing.T) {
	const keepalive = 500 * time.Millisecond
	for seed := range uint64(8) {
		var longest time.Duration
		w := simulation.NewWorld(simulation.Options{Seed: seed, Noise: true, New: func(o protocol.Options, now clock.Instant) (simulation.Core, error) {
			core, err := cluster.New(o, now)
			return &heartbeatTimer{Core: core, longest: &longest}, err
		}})
		do(t, w, "cluster nodes=n1,n2,n3 profile=normal", `group web "n1 10.0.0.100"`, "boot all", "run 10s")
		longest = 0
		if do(t, w, "run 5m"); longest == 0 || longest > keepalive+keepalive/50 {
			t.Errorf("seed %d: the longest time between two heartbeats is %v, want about %v", seed, longest, keepalive)
		}
	}
}

package cluster_test

import (
	"strings"
	"testing"
	"time"

	"haven/cluster"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/test/core/simulation"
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

// raftCounter counts the raft messages that a core sends.
type raftCounter struct {
	*cluster.Core
	sent *int
}

func (c raftCounter) Step(ev protocol.Event, now clock.Instant) []protocol.Effect {
	effects := c.Core.Step(ev, now)
	for _, e := range effects {
		if send, ok := e.(protocol.Send); ok && send.Message.Raft != nil {
			*c.sent++
		}
	}
	return effects
}

// TestRaftIsSilentAtRest: the coordinator's own heartbeat is enough for followers that are current, also after a fault.
func TestRaftIsSilentAtRest(t *testing.T) {
	for _, members := range []string{"nodes=n1,n2", "nodes=n1,n2 witness=w1", "nodes=n1,n2,n3 learner=n4"} {
		sent := 0
		w := simulation.NewWorld(simulation.Options{New: func(o protocol.Options, now clock.Instant) (simulation.Core, error) {
			core, err := cluster.New(o, now)
			return raftCounter{core, &sent}, err
		}})
		do(t, w, "cluster "+members+" profile=normal", `group web "n1 10.0.0.100"`)
		for _, event := range []string{"boot all", "order n1 move web n2", "kill n2; restart n2", "cut n2; run 1400ms; heal", "crash n1; run 5s; boot n1"} {
			do(t, w, strings.Split(event+"; run 10s", "; ")...)
			sent = 0
			if do(t, w, "run 10s"); sent > 0 {
				t.Errorf("%s, after %q: raft has sent %d messages at rest", members, event, sent)
			}
		}
	}
}

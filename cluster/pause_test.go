package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/test/core/simulation"
)

// pauseWatcher notes the heartbeats of a core, and whatever it does to a group or to another node.
type pauseWatcher struct {
	*cluster.Core
	heartbeats *int
	actions    *[]string
}

func (p pauseWatcher) Step(ev protocol.Event, now clock.Instant) []protocol.Effect {
	effects := p.Core.Step(ev, now)
	for _, e := range effects {
		switch e := e.(type) {
		case protocol.Send:
			if e.Message.Heartbeat != nil {
				*p.heartbeats++
			}
		case protocol.Operate:
			if action := e.Operation.Action; action == api.Start || action == api.Stop {
				*p.actions = append(*p.actions, fmt.Sprint(action, " of ", e.Operation.Group))
			}
		case protocol.Fence:
			*p.actions = append(*p.actions, "fencing")
		}
	}
	return effects
}

// TestPauseWithinDeadtimeMovesNothing: an election begins before deadtime, but a node that returns within deadtime keeps
// its groups. Each pause begins just after a heartbeat. n1 is the coordinator, and the standby of n2's groups.
func TestPauseWithinDeadtimeMovesNothing(t *testing.T) {
	const fenceDevice = "fence ipmi targets=n1,n2 latency=1s"
	for _, setup := range []struct{ name, cluster, requires string }{
		{"pair", "nodes=n1,n2", "nothing"},
		{"pair with fencing", "nodes=n1,n2 two_node=fence; " + fenceDevice, "fencing"},
		{"witness", "nodes=n1,n2 witness=w1; " + fenceDevice, "nothing quorum fencing"},
		{"five nodes", "nodes=n1,n2,n3,n4,n5; " + fenceDevice, "nothing quorum fencing"},
	} {
		script := strings.Split("cluster profile=normal "+setup.cluster, "; ")
		for i, requires := range strings.Fields(setup.requires) {
			for j, owner := range []string{"n1", "n2"} {
				script = append(script, fmt.Sprintf(`group %s%s "%s 10.0.%d.%d" nodes=n1,n2 requires=%[1]s`, requires, owner, owner, i, j+1))
			}
		}
		t.Run(setup.name, func(t *testing.T) {
			t.Parallel()
			for _, node := range []string{"n1", "n2"} {
				for _, commit := range []time.Duration{0, 100 * time.Millisecond, 200 * time.Millisecond} {
					for pause := 1500 * time.Millisecond; pause <= 1900*time.Millisecond; pause += 100 * time.Millisecond {
						if actions := actionsAfterPause(t, script, node, commit, pause); len(actions) > 0 {
							t.Errorf("a pause of %s for %v, with commits of %v, causes: %v", node, pause, commit, actions)
						}
					}
				}
			}
		})
	}
}

// actionsAfterPause pauses a daemon of a cluster at rest, and returns the starts, stops and fencing that follow.
func actionsAfterPause(t *testing.T, script []string, node string, commit, pause time.Duration) (actions []string) {
	heartbeats := 0
	w := simulation.NewWorld(simulation.Options{Codec: 16, New: func(o protocol.Options, now clock.Instant) (simulation.Core, error) {
		core, err := cluster.New(o, now)
		return pauseWatcher{core, &heartbeats, &actions}, err
	}})
	do(t, w, script...)
	do(t, w, "boot all", "run 5s", "slowdisk n1 "+commit.String(), "slowdisk n2 "+commit.String())
	if len(actions) == 0 {
		t.Fatal("no group has started")
	}
	for heartbeats = 0; heartbeats == 0; {
		do(t, w, "run 5ms")
	}
	actions = nil
	do(t, w, "run 5ms", fmt.Sprintf("pause %s %v", node, pause), "run 10s")
	if v := w.Violation(); v != nil {
		t.Error(v)
	}
	return actions
}

// A daemon may need a second between reading its store and its first step, for example on a machine that is still booting.
// A warning about that would send an alert after a planned reboot.
func TestSlowStartupIsNotReportedAsAPause(t *testing.T) {
	at := func(d time.Duration) clock.Instant { return clock.Instant{Boot: time.Hour + d, Raw: time.Hour + d} }
	core, err := cluster.New(protocol.Options{
		Node: "n1", Boot: "boot", RunID: "start", Digest: "digest",
		Config: config.Cluster{
			Name: "c", Keepalive: 500 * time.Millisecond, Deadtime: 2 * time.Second, Warntime: time.Second, Initdead: time.Minute,
			Nodes: []config.Node{{Name: "n1", Votes: 1}, {Name: "n2", Votes: 1}},
		},
		Random: func(n int) []byte { return make([]byte, n) },
	}, at(0))
	if err != nil {
		t.Fatal(err)
	}
	reportsPause := func(now clock.Instant) bool {
		return slices.ContainsFunc(core.Step(protocol.Tick{}, now), func(e protocol.Effect) bool {
			note, ok := e.(protocol.Note)
			return ok && note.Note.Kind == api.NoticePaused
		})
	}
	if reportsPause(at(3 * time.Second)) {
		t.Error("the time before the first step is reported as a pause")
	}
	if !reportsPause(at(6 * time.Second)) {
		t.Error("a pause after the first step is not reported")
	}
}

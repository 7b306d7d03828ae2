package cluster_test

import (
	"strings"
	"testing"

	"haven/cluster"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/test/core/simulation"
)

// entryCounter counts the raft messages of a core that are large enough to carry an entry.
type entryCounter struct {
	*cluster.Core
	sent *int
}

func (c entryCounter) Step(ev protocol.Event, now clock.Instant) []protocol.Effect {
	effects := c.Core.Step(ev, now)
	for _, e := range effects {
		if send, ok := e.(protocol.Send); ok && len(send.Message.Raft) > 100 {
			*c.sent++
		}
	}
	return effects
}

// TestFullDisksAreNotFlooded: a node with a full disk acknowledges no entry, perhaps for hours.
// An entry can be a whole configuration. Sent again with every heartbeat, it would delay the
// heartbeats until groups stop.
func TestFullDisksAreNotFlooded(t *testing.T) {
	for _, story := range []string{
		"full n1; full n2; full n3; order n1 stop web",
		"full n2; full n3; order n1 stop web",
		"full n3; order n1 stop web",
		"cut n3; order n1 stop web; run 5s; full n3; heal n3",
		"full n3; order n1 stop web; run 5s; kill n1; restart n1",
	} {
		sent := 0
		w := simulation.NewWorld(simulation.Options{New: func(o protocol.Options, now clock.Instant) (simulation.Core, error) {
			core, err := cluster.New(o, now)
			return entryCounter{core, &sent}, err
		}})
		do(t, w, "cluster nodes=n1,n2,n3 profile=normal", `group web "n1 10.0.0.100"`, "boot all", "run 10s")
		sent = 0
		do(t, w, strings.Split(story+"; run 20s", "; ")...)
		if sent == 0 {
			t.Fatalf("%s: no entry was sent at all", story)
		}
		sent = 0
		if do(t, w, "run 1m"); sent > 0 {
			t.Errorf("%s: entries were sent %d more times to nodes that cannot store them", story, sent)
		}
	}
}

// do gives a simulated cluster commands.
func do(t *testing.T, w *simulation.World, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if err := w.Do(line); err != nil {
			t.Fatal(err)
		}
	}
}

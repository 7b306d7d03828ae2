package alerts

import (
	"slices"
	"testing"

	"haven/cluster"
	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/test/simulation"
)

// alerting is a core whose notices go to Notices, as in the daemon.
type alerting struct {
	*cluster.Core
	notices *Notices
	sent    *[]string
}

func (a alerting) Step(ev protocol.Event, now clock.Instant) []protocol.Effect {
	effects := a.Core.Step(ev, now)
	for _, effect := range effects {
		var events []Event
		switch effect := effect.(type) {
		case protocol.Note:
			events = a.notices.FromNotice(effect.Note)
		case protocol.Changed:
			events = a.notices.FromStatus(a.Status())
		}
		for _, e := range events {
			*a.sent = append(*a.sent, short([]Event{e}))
		}
	}
	return effects
}

// TestFailoverOfRealCores: a change to the core's notices
// must not lose an alert, or send it for the wrong node.
func TestFailoverOfRealCores(t *testing.T) {
	var sent []string
	start := func(o protocol.Options, now clock.Instant) (simulation.Core, error) {
		core, err := cluster.New(o, now)
		return alerting{core, NewNotices(o.Node, func(string, string, string) {}), &sent}, err
	}
	out, w := simulation.Play(`cluster nodes=n1,n2,n3 profile=normal
fence ipmi targets=n1,n2,n3 action=off
group web "n2 10.0.0.100/24"
group db "n3 mysqld" requires=fencing
boot all
run 10s
cut n2
run 5s
heal
run 10s
crash n3
run 20s
----
`, simulation.Options{New: start})
	if w.Violation() != nil {
		t.Fatal(w.Violation())
	}
	rest := sent
	for _, want := range []string{
		"node/late/info n2", "node/lost/error n2", "group/moved/warn n1", "node/back/resolved error n2",
		"node/lost/error n3", "fencing/decided/info n3", "fencing/fenced/warn n3", "group/moved/warn n1",
	} {
		i := slices.Index(rest, want)
		if i < 0 {
			t.Fatalf("no alert %q in its turn; the alerts were %q\n%s", want, sent, out)
		}
		rest = rest[i+1:]
	}
}

package database

import (
	"testing"
	"time"
)

// TestReplicas gives one sample every half second, each a letter. The primary writes all the time, except at i.
//
//	.  the replica has everything   l  it is one sample behind   s  it stands still   c  it creeps   -  it is not connected
//
// The answers: K it keeps up, o it does not, - it is not in the report.
func TestReplicas(t *testing.T) {
	for _, c := range []struct {
		name, looks, want string
		counted           bool
		maxLag            time.Duration
	}{
		{name: "idle", counted: true, looks: ".iiiiiiii", want: "KKKKKKKKK"},
		{name: "slow under load", counted: true, looks: ".cccccccccc", want: "KKKKKKKKKKK"},
		{name: "a short stall", counted: true, looks: ".ssss.ssss.", want: "KKKKKKKKKKK"},
		{name: "each stall lengthens its probation", counted: true, looks: ".sssss...sssss......", want: "KKKKKoooKKKKKoooooKK"},
		{name: "gone", counted: true, looks: ".-.--.", want: "KKKK-K"},
		{name: "it returns far behind", looks: "----cccccl.", want: "----oooooKK"},
		{name: "never quite there", looks: "llll", want: "oKKK"},
		{name: "asynchronous", maxLag: 2 * time.Second, looks: ".ccccccc.", want: "KKKKKKooK"},
	} {
		rs, now := replicaTracker{maxLag: c.maxLag}, time.Now()
		var counted []string
		if c.counted {
			counted = n2
		}
		position, received, got := uint64(1000), uint64(0), ""
		for _, look := range c.looks {
			if now = now.Add(500 * time.Millisecond); look != 'i' {
				position += 100
			}
			received = map[rune]uint64{'.': position, 'i': position, 'l': position - 100, 's': received, 'c': received + 1, '-': received}[look]
			connected := []Replica{{Node: "n2", Received: received, Applied: received}}
			if look == '-' {
				connected = nil
			}
			rs.advance(now, position)
			switch report, _ := rs.evaluate(now, n2, connected, counted); {
			case len(report) == 0:
				got += "-"
			case report[0].KeepsUp:
				got += "K"
			default:
				got += "o"
			}
		}
		if got != c.want {
			t.Errorf("%s:\n%s looks\n%s got\n%s want", c.name, c.looks, got, c.want)
		}
	}
}

func TestCaughtUpNeedsAllThatDidNotWait(t *testing.T) {
	rs, now := replicaTracker{target: 500}, time.Now()
	rs.advance(now, 600)
	for _, received := range []uint64{499, 500} {
		if report, _ := rs.evaluate(now, n2, []Replica{{Node: "n2", Received: received}}, n2); report[0].CaughtUp != (received == 500) {
			t.Errorf("%d: %+v", received, report)
		}
	}
}

func TestLagOutlastsTheHistory(t *testing.T) {
	rs, now := replicaTracker{}, time.Now()
	for position := range uint64(10000) {
		now = now.Add(time.Second)
		rs.advance(now, position)
	}
	recent, _ := rs.lagAt(now, 9989)
	old, _ := rs.lagAt(now, 9000)
	if len(rs.history) > maxSamples || recent != 9*time.Second || old < 990*time.Second || old > 998*time.Second {
		t.Errorf("%d samples, %v, %v", len(rs.history), recent, old)
	}
}

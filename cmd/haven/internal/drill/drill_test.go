package drill

import (
	"errors"
	"testing"
	"time"

	"haven/cluster/api"
)

// TestStages: between two owners the status has no owner to show.
func TestStages(t *testing.T) {
	s := api.Status{Nodes: []api.NodeStatus{{Name: "n1", State: api.NodeOnline}}}
	if text := stageText(s, api.GroupStatus{Name: "web", State: api.GroupRunning}, "n1"); text != "" {
		t.Errorf("a group without an owner: %q", text)
	}
}

// TestOutage: an outage lasts from the first failed probe to the first answer after the last one.
// It is over when the service has answered for a second.
func TestOutage(t *testing.T) {
	begin, refused := time.Now(), errors.New("refused")
	for probes, want := range map[string]Outage{
		"...":         {Probes: 3},
		".xx.":        {Duration: 2 * Interval, Failed: 2, Probes: 4, Reason: "refused"},
		".x.x.":       {Duration: 3 * Interval, Failed: 2, Probes: 5, Reason: "refused"},
		".xxx":        {Duration: 2 * Interval, Failed: 3, Probes: 4, Reason: "refused"},
		"x..........": {Duration: Interval, Failed: 1, Probes: 11, Reason: "refused", ended: true},
	} {
		p := &prober{samples: []sample{{at: begin.Add(-Interval), err: refused}}} // too early to count
		for i, c := range probes {
			p.samples = append(p.samples, sample{at: begin.Add(time.Duration(i) * Interval), err: map[rune]error{'x': refused}[c]})
		}
		if got := p.outageSince(begin); got != want {
			t.Errorf("%s: %#v, want %#v", probes, got, want)
		}
	}
}

// TestExceedsLimit: the failback counts only after a move, whose limit is that of a stop and a start.
func TestExceedsLimit(t *testing.T) {
	short, long := Outage{Duration: time.Second}, Outage{Duration: time.Minute}
	for _, c := range []struct {
		result Result
		want   bool
	}{
		{Result{How: byMove, Failover: short, Failback: &short}, false},
		{Result{How: byMove, Failover: short, Failback: &long}, true},
		{Result{How: byPower, Failover: short, Failback: &long}, false},
	} {
		c.result.MaxOutage = time.Second
		if got := c.result.ExceedsLimit(); got != c.want {
			t.Errorf("%+v: %v", c.result, got)
		}
	}
}

func TestStageShowsARecovery(t *testing.T) {
	server := api.ResourceStatus{State: api.ResourceRunning, Recovering: "new opens wait"}
	g := api.GroupStatus{Name: "nfs", State: api.GroupRunning, Owner: "n2", Resources: []api.ResourceStatus{server}}
	if got, want := stageText(api.Status{}, g, "n1"), "nfs is running on n2, new opens wait"; got != want {
		t.Errorf("the stage is %q, want %q", got, want)
	}
}

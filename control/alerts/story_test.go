package alerts

import (
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster"
	"haven/cluster/protocol"
	"haven/config"
	"haven/control/health"
	"haven/internal/clock"
	"haven/test/core/simulation"
)

// story is what the nodes of a simulated cluster have alerted at the default level.
type story struct {
	trackers map[string]*health.Tracker // they survive a restart, as their file does
	sent     []string
}

// alerting is a core whose notices go to Notices, and whose status goes to a Tracker, as in the daemon.
type alerting struct {
	*cluster.Core
	story   *story
	notices *Notices
	tracker *health.Tracker
	outages *health.Outages
}

func (a alerting) Step(ev protocol.Event, now clock.Instant) []protocol.Effect {
	effects := a.Core.Step(ev, now)
	wall := time.UnixMilli(now.Wall)
	next := a.tracker.Next()
	assess := !next.IsZero() && !wall.Before(next)
	var events []Event
	for _, effect := range effects {
		switch effect := effect.(type) {
		case protocol.Note:
			events = append(events, a.notices.FromNotice(effect.Note)...)
		case protocol.Changed:
			events = append(events, a.notices.FromStatus(a.Status())...)
			for _, n := range a.outages.Observe(a.Status(), wall, 2*time.Second) {
				events = append(events, a.notices.FromNotice(n)...)
			}
			assess = true
		}
	}
	if assess {
		events = append(events, a.track(wall)...)
	}
	for _, e := range events {
		if e.Level.AtLeast(config.AlertWarn) && !a.Status().OnWitness() {
			a.story.sent = append(a.story.sent, strings.Join(strings.Fields(e.label()+" "+e.What+" "+string(e.Code)+" "+strings.Join(e.Groups, ",")), " "))
		}
	}
	return effects
}

func (a alerting) track(now time.Time) (events []Event) {
	s := a.Status()
	if s.OnWitness() {
		return nil
	}
	for name, other := range a.story.trackers {
		if s.Quorum && s.IsPresent(name) {
			a.tracker.Merge(other.Incidents())
			other.Merge(a.tracker.Incidents())
		}
	}
	for _, x := range a.tracker.Observe(s, health.Assess(*s, nil), now).Incidents {
		events = append(events, FromIncident(x))
	}
	return events
}

const sixGroups = `
group a "n1 10.0.0.1 sa" requires=nothing
group b "n1 10.0.0.2 sb" requires=nothing
group c "n1 10.0.0.3 sc" requires=nothing
group d "n1 10.0.0.4 sd" requires=nothing
group e "n1 10.0.0.5 se" requires=nothing
group f "n1 10.0.0.6 sf" requires=nothing
boot all
run 60s
`

// TestAlertsOfRealCores counts the alerts of whole incidents.
func TestAlertsOfRealCores(t *testing.T) {
	const (
		trio    = "cluster nodes=n1,n2,n3 profile=normal"
		witness = "cluster nodes=n1,n2 witness=w1 profile=normal"
		pair    = "cluster nodes=n1,n2 profile=normal"
		all     = " a,b,c,d,e,f"
	)
	var breakAll, repairAll string
	for g := range strings.SplitSeq("abcdef", "") {
		breakAll += "fail n2 " + g + "/s" + g + " start\n"
		repairAll += "repair n2 " + g + "/s" + g + "\n"
	}
	lostAndBack := []string{"ERROR lost node-offline" + all, "RESOLVED back node-offline" + all}
	for _, c := range []struct {
		name     string
		clusters []string
		script   string
		want     []string
	}{
		{"planned moves", []string{trio, witness, pair},
			"order n1 move a n2\nrun 20s\norder n1 standby n1\nrun 90s\norder n1 online n1\nrun 20s\norder n2 restart b", nil},
		{"rolling reboots", []string{trio, witness, pair},
			"leave n1\nrun 20s\ncrash n1\nboot n1\nrun 20s\nleave n2\nrun 20s\ncrash n2\nboot n2", nil},
		{"a stop of the cluster", []string{trio, witness, pair},
			"order n1 stop-all\nrun 20s\nleave n1\nrun 90s\nleave n2\nrun 90s\ncrash all\nboot all", nil},
		{"a power cut", []string{trio, witness, pair}, "crash n1\nrun 150s\nboot n1", lostAndBack},
		{"a power cut of the standby", []string{trio, witness, pair}, "crash n2\nrun 150s\nboot n2", lostAndBack},
		{"a power cut with fencing", []string{trio + "\nfence ipmi targets=n1,n2,n3 action=off\ngroup db \"n1 mysqld\" requires=fencing"},
			"crash n1\nrun 150s\nboot n1", []string{"ERROR lost node-offline a,b,c,d,db,e,f", "RESOLVED back node-offline a,b,c,d,db,e,f"}},
		{"a power cut, and no group starts", []string{witness, pair},
			breakAll + "crash n1\nrun 150s\n" + repairAll + "boot n1\nrun 30s\n" + cleanUp("abcdef"),
			[]string{lostAndBack[0], "ERROR problem group-down" + all, lostAndBack[1], "RESOLVED resolved group-down" + all}},
		{"a service is broken on both nodes", []string{witness, pair},
			"fail n1 a/sa start\nfail n2 a/sa start\ndie n1 a/sa\nrun 150s\nrepair n1 a/sa\nrepair n2 a/sa\n" + cleanUp("a"),
			[]string{"ERROR problem group-down a", "RESOLVED resolved group-down a"}},
		{"the coordinator changes meanwhile", []string{trio, witness},
			"die n1 a/sa\nrun 30s\nleave n1\nrun 20s\ncrash n1\nboot n1\nrun 20s\nleave n2\nrun 20s\ncrash n2\nboot n2\nrun 20s\n" + cleanUp("a"),
			[]string{"WARN problem resource-failed a", "RESOLVED resolved resource-failed a"}},
	} {
		for _, head := range c.clusters {
			x := &story{trackers: map[string]*health.Tracker{}}
			start := func(o protocol.Options, now clock.Instant) (simulation.Core, error) {
				tracker := new(health.Tracker)
				if before := x.trackers[o.Node]; before != nil {
					tracker.Merge(before.Incidents())
				}
				x.trackers[o.Node] = tracker
				core, err := cluster.New(o, now)
				return alerting{core, x, NewNotices(o.Node), tracker, new(health.Outages)}, err
			}
			out, w := simulation.Play(head+sixGroups+c.script+"\nrun 80s\n----\n", simulation.Options{New: start, Gossip: true})
			if w.Violation() != nil || !slices.Equal(x.sent, c.want) {
				t.Errorf("%s, %s: %v\ngot  %q\nwant %q\n%s", c.name, head, w.Violation(), x.sent, c.want, out[max(len(out)-300, 0):])
			}
		}
	}
}

func cleanUp(groups string) (script string) {
	for _, g := range groups {
		script += "order n2 cleanup " + string(g) + "\n"
	}
	return script
}

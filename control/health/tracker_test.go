package health

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/problem"
)

var (
	oneFault     = problem.Declare("test-one", problem.Kind{Meaning: "A problem of a test."})
	anotherFault = problem.Declare("test-another", problem.Kind{Meaning: "Another one."})
)

// site is the trackers of three nodes that see the same problems, and exchange their incidents at once.
type site struct {
	now      time.Time
	status   api.Status
	trackers map[string]*Tracker
	sent     []string // as "SECOND SENDER alerts|resolves CODE GROUPS"
}

func newSite() *site {
	x := &site{now: dawn, trackers: map[string]*Tracker{}}
	x.status = api.Status{Coordinator: "n1", Quorum: true, Index: 9}
	why := []api.Reason{{Node: "n4"}} // a fourth node that the tests report as absent
	for _, name := range []string{"n1", "n2", "n3"} {
		x.status.Nodes = append(x.status.Nodes, api.NodeStatus{Name: name, State: api.NodeOnline, Boot: "b"})
		x.trackers[name] = new(Tracker)
		why = append(why, api.Reason{Node: name})
	}
	for _, name := range []string{"db", "web"} {
		x.status.Groups = append(x.status.Groups, api.GroupStatus{Name: name, Wanted: true, State: api.GroupRunning, Why: why})
	}
	for _, t := range x.trackers {
		t.started = dawn.Add(-time.Hour)
	}
	return x
}

// run lets the problems last for some seconds.
func (x *site) run(seconds int, problems ...problem.Problem) {
	for range seconds {
		for _, n := range x.status.Nodes {
			if n.IsPresent() {
				x.observe(n.Name, problems)
			}
		}
		x.now = x.now.Add(time.Second)
	}
}

func (x *site) observe(node string, problems []problem.Problem) {
	x.exchange(node)
	s := x.status
	s.Node = node
	s.Timestamp = x.now.UnixMilli()
	c := x.trackers[node].Observe(&s, Verdict{}.With(s, problems), x.now)
	for _, incident := range c.Incidents {
		verb := "alerts"
		if incident.Resolved != 0 {
			verb = "resolves"
		}
		line := fmt.Sprint(x.now.Unix()-dawn.Unix(), " ", node, " ", verb, " ", incident.Problem.Code, " ", strings.Join(incident.Groups, ","))
		x.sent = append(x.sent, strings.TrimSpace(line))
	}
	x.status.Acknowledgements = slices.DeleteFunc(slices.Clone(s.Acknowledgements), func(a api.Acknowledgement) bool {
		return slices.Contains(c.Expired, a.Key)
	})
	x.exchange(node)
}

func (x *site) exchange(node string) {
	for _, n := range x.status.Nodes {
		if n.IsPresent() {
			x.trackers[n.Name].Merge(x.trackers[node].Incidents())
			x.trackers[node].Merge(x.trackers[n.Name].Incidents())
		}
	}
}

// restart replaces a node's tracker by one that has only what was on its disk.
func (x *site) restart(node string) {
	var saved []Incident
	file, _ := json.Marshal(x.trackers[node].Incidents())
	_ = json.Unmarshal(file, &saved)
	x.trackers[node] = new(Tracker)
	x.trackers[node].Merge(saved)
}

func (x *site) acknowledge(p problem.Problem, duration time.Duration) {
	a := api.Acknowledgement{Key: p.Key(), Level: p.Level, Since: p.Since, GivenOn: "n2"}
	if duration > 0 {
		a.Until = x.now.Add(duration).UnixMilli()
	}
	x.status.Acknowledgements = append(x.status.Acknowledgements, a)
}

func warning(code problem.Code, group, node string) problem.Problem {
	return problem.Problem{Code: code, Group: group, Node: node, Level: problem.Warn, Headline: string(code)}
}

func critical(code problem.Code, group, node string) problem.Problem {
	p := warning(code, group, node)
	p.Level = problem.Crit
	return p
}

func TestTracker(t *testing.T) {
	one, another := warning(oneFault, "web", ""), warning(anotherFault, "web", "")
	offline, degraded := warning(nodeOffline, "", "n4"), warning(resourceDegraded, "web", "")
	webDown, dbDown := critical(groupDown, "web", ""), critical(groupDown, "db", "")
	for _, c := range []struct {
		name string
		play func(x *site)
		want []string
	}{
		{"a short problem", func(x *site) { x.run(59, one); x.run(1); x.run(59, one) }, nil},
		{"a lasting one", func(x *site) { x.run(100, one) }, []string{"60 n1 alerts test-one web", "110 n1 resolves test-one web"}},
		{"a second problem takes the place of the first", func(x *site) { x.run(70, one); x.run(10, one, another); x.run(70, another) },
			[]string{"60 n1 alerts test-one web", "90 n1 resolves test-one web", "130 n1 alerts test-another web", "160 n1 resolves test-another web"}},
		{"flapping is one incident", func(x *site) { x.run(61, one); x.run(5); x.run(1, one); x.run(5); x.run(1, one) },
			[]string{"60 n1 alerts test-one web", "83 n1 resolves test-one web"}},
		{"it becomes more severe", func(x *site) { x.run(70, one); x.run(20, critical(oneFault, "web", "")); x.run(100, one) },
			[]string{"60 n1 alerts test-one web", "80 n1 alerts test-one web", "200 n1 resolves test-one web"}},
		{"groups fail together", func(x *site) { x.run(3, webDown); x.run(30, webDown, dbDown); x.run(30, dbDown) },
			[]string{"10 n1 alerts group-down db,web", "68 n1 resolves group-down db,web"}},
		{"one of them fails again", func(x *site) { x.run(20, webDown, dbDown); x.run(30, dbDown); x.run(20, webDown, dbDown) },
			[]string{"10 n1 alerts group-down db,web", "60 n1 alerts group-down web", "75 n1 resolves group-down db,web", "75 n1 resolves group-down web"}},
		{"a consequence is folded", func(x *site) { x.run(5, offline); x.run(500, offline, degraded); x.run(30, degraded) },
			[]string{"0 n1 alerts node-offline db,web", "507 n1 resolves node-offline db,web"}},
		{"it outlives its cause", func(x *site) { x.run(100, offline, degraded); x.run(100, degraded) },
			[]string{"0 n1 alerts node-offline db,web", "102 n1 resolves node-offline db,web", "162 n1 alerts resource-degraded web",
				"210 n1 resolves resource-degraded web"}},
		{"it begins too late to be one", func(x *site) { x.run(200, offline); x.run(70, offline, degraded) },
			[]string{"0 n1 alerts node-offline db,web", "260 n1 alerts resource-degraded web", "272 n1 resolves node-offline db,web",
				"280 n1 resolves resource-degraded web"}},
		{"what is worse than its cause is not folded", func(x *site) { x.run(20, offline, webDown) },
			[]string{"0 n1 alerts node-offline db,web", "10 n1 alerts group-down web", "22 n1 resolves node-offline db,web", "25 n1 resolves group-down web"}},
		{"a failed fencing hides no later outage", func(x *site) {
			x.status.Nodes[2].State = api.NodeOffline
			x.run(30, critical(fencingFailed, "", "n3"), webDown)
			x.run(30, webDown)
		}, []string{"10 n1 alerts fencing-failed db,web", "32 n1 resolves fencing-failed db,web", "42 n1 alerts group-down web",
			"65 n1 resolves group-down web"}},
		{"a crash loop is one incident", func(x *site) {
			x.status.Groups[1].Failures = []api.Failure{{Count: 1}}
			x.run(15, webDown)
			x.run(20)
			x.run(15, webDown)
		}, []string{"10 n1 alerts group-down web", "80 n1 resolves group-down web"}},
		{"one cable is one incident", func(x *site) {
			for range 100 {
				for _, node := range []string{"n1", "n2"} {
					p := warning(linkDown, "", "")
					p.Subject = Link{Peer: "n3", Link: 1}.subject(node)
					x.observe(node, []problem.Problem{p})
				}
				x.now = x.now.Add(time.Second)
			}
		}, []string{"60 n1 alerts link-down", "110 n1 resolves link-down"}},
		{"a consequence waits for its cause", func(x *site) { x.run(50, warning(nodeShutDown, "", "n4"), warning(noReplica, "db", "")) }, nil},
		{"two nodes have one problem at once", func(x *site) { x.run(70, warning(oneFault, "", "n2"), warning(oneFault, "", "n3")) },
			[]string{"60 n1 alerts test-one", "80 n1 resolves test-one"}},
		{"only one node sees it", func(x *site) {
			for range 70 {
				x.observe("n3", []problem.Problem{one})
				x.observe("n1", nil)
				x.now = x.now.Add(time.Second)
			}
		}, []string{"66 n3 alerts test-one web", "80 n3 resolves test-one web"}},
		{"an acknowledged problem is not alerted, but its recurrence",
			func(x *site) { x.run(5, one); x.acknowledge(one, 0); x.run(200, one); x.run(15); x.run(70, one) },
			[]string{"280 n1 alerts test-one web", "300 n1 resolves test-one web"}},
		{"nor until its time is over", func(x *site) { x.acknowledge(one, 100*time.Second); x.run(30, one); x.run(30); x.run(110, one) },
			[]string{"120 n1 alerts test-one web", "180 n1 resolves test-one web"}},
		{"unless it becomes more severe", func(x *site) {
			x.acknowledge(one, time.Hour)
			x.run(100, one)
			x.run(20, critical(oneFault, "web", ""))
		},
			[]string{"110 n1 alerts test-one web", "130 n1 resolves test-one web"}},
		{"an acknowledgement resolves nothing", func(x *site) { x.run(70, one); x.acknowledge(one, 0); x.run(100, one) },
			[]string{"60 n1 alerts test-one web", "180 n1 resolves test-one web"}},
		{"nor does the loss of quorum", func(x *site) {
			x.run(70, one)
			x.status.Quorum = false
			x.run(100)
			x.status.Quorum = true
			x.run(20)
			x.run(10, one)
		}, []string{"60 n1 alerts test-one web", "210 n1 resolves test-one web"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := newSite()
			c.play(x)
			x.run(100)
			if !slices.Equal(x.sent, c.want) {
				t.Errorf("got  %q\nwant %q", x.sent, c.want)
			}
			if len(x.status.Acknowledgements) > 0 && x.status.Acknowledgements[0].Until == 0 {
				t.Errorf("an acknowledgement has outlived its problem")
			}
		})
	}
}

// However the coordinator changes and the nodes restart or stay away, a lasting problem is alerted and resolved once.
func TestExactlyOnce(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		x := newSite()
		disturb := func(seconds int, problems ...problem.Problem) {
			for end := x.now.Add(time.Duration(seconds) * time.Second); x.now.Before(end); {
				victim := random.IntN(3)
				x.status.Coordinator = x.status.Nodes[(victim+1+random.IntN(2))%3].Name
				x.status.Nodes[victim].State = api.NodeOffline
				x.run(random.IntN(40), problems...)
				x.restart(x.status.Nodes[victim].Name)
				x.status.Nodes[victim].State = api.NodeOnline
				x.run(1+random.IntN(40), problems...)
			}
			x.run(80, problems...)
		}
		disturb(300, warning(oneFault, "web", ""))
		disturb(random.IntN(100))
		if len(x.sent) != 2 || !strings.Contains(x.sent[0], "alerts") || !strings.Contains(x.sent[1], "resolves") {
			t.Fatalf("seed %d: %q", seed, x.sent)
		}
	}
}

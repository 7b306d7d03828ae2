package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/root"
	"haven/control"
	"haven/control/health"
	"haven/problem"
)

// situations are cluster states, each with a golden file in testdata/status.
var situations = []struct {
	name   string
	change func(s *api.Status)
	links  func(l []health.Link)
	code   int // of status -s
}{
	{"healthy", nil, nil, 0},
	{"changed", func(s *api.Status) {
		s.LastChange = api.ConfigVersion{Number: 7, Digest: s.Digest, Timestamp: 1773450000000, By: "alice", Node: "n2"}
	}, nil, 0},
	{"node-dead", func(s *api.Status) {
		s.Nodes[1] = api.NodeStatus{Name: "n2", State: "offline", Voter: true, Silent: 754_000}
		clitest.SetGroupState(clitest.Group(s, "web"), "running", "n1")
		clitest.Group(s, "web").Why = []api.Reason{
			{Node: "n2", Code: "silent", Text: "no heartbeat from n2 within deadtime"},
			{Node: "n1", Code: "first", Text: "first eligible node"},
		}
	}, func(l []health.Link) { l[0].Up, l[1].Up = false, false }, 1},
	{"readiness", func(s *api.Status) {
		s.Nodes[2].DiskSlow = "a commit takes at least 1s (limit 409ms)"
		web := clitest.Group(s, "web")
		web.Takeover = "n1"
		web.Risks = []problem.Problem{
			{
				Code: "start-failed", Group: "web", Node: "n1", Level: problem.Warn,
				Headline: "n1 differs from n2: its start hook will fail", Fix: "on n1: install that executable",
			},
			{Code: api.ProblemDiskSlow, Node: "w1", Level: problem.Warn, Headline: "the disk of w1 is too slow for that"},
		}
		clitest.Group(s, "db").Stranded = "without n1, db would be DOWN: banned from n2 by an operator"
		clitest.Group(s, "db").Bans = []api.Ban{{Node: "n2"}}
		clitest.Group(s, "db").Why = []api.Reason{{Node: "n2", Code: "banned"}}
	}, nil, 1},
	{"ready", func(s *api.Status) {
		clitest.Group(s, "web").Takeover = "n1"
		clitest.Group(s, "db").Takeover = "n2"
	}, nil, 0},
	{"wrong-clock", func(s *api.Status) { s.Nodes[1].ClockAhead = -3_600_123 }, nil, 1},
	{"wrong-key", func(s *api.Status) {
		s.Nodes[1] = api.NodeStatus{Name: "n2", State: "offline", Voter: true, Silent: 754_000}
		clitest.SetGroupState(clitest.Group(s, "web"), "running", "n1")
	}, func(l []health.Link) {
		l[0].Up, l[1].Up, l[0].DownReason, l[1].DownReason = false, false, "key", "silence"
	}, 1},
	{"port-closed", func(s *api.Status) {
		s.Coordinator, s.Quorum, s.Waiting = "", false, "not heard: n2, w1"
		s.Unreachable = []string{"n2", "w1"}
		s.Nodes[1].State, s.Nodes[2].State = "offline", "offline"
		for i := range s.Groups {
			clitest.SetGroupState(&s.Groups[i], "unknown", "")
		}
	}, func(l []health.Link) {
		for i := range l {
			l[i].Up, l[i].DownReason = false, []string{"udp", "silence", "refused", "refused"}[i]
		}
	}, 2},
	{"restarting", func(s *api.Status) {
		s.Nodes[1].State, s.Nodes[1].Starts, s.Nodes[1].Ended = "restarting", 41, "write the cluster's log: no space left on device"
	}, nil, 1},
	{"taking-over", func(s *api.Status) {
		s.Nodes[1] = api.NodeStatus{Name: "n2", State: "offline", Voter: true, Silent: 2_140}
		clitest.SetUnplaced(clitest.Group(s, "web"), api.Reason{Node: "n2", Code: "silent", Text: "no heartbeat from n2 within deadtime"},
			api.Reason{Code: "waiting-lapse", Text: "waits until n2 has surely let go, at most 3.1 s more"})
		clitest.Group(s, "db").State = "starting"
		clitest.Group(s, "db").Resources[1].State = "starting"
		clitest.Group(s, "db").Resources[2].State = "stopped"
	}, nil, 2},
	{"no-quorum", func(s *api.Status) {
		s.Coordinator, s.Quorum, s.Waiting = "", false, "not heard: n2, w1"
		s.Unreachable = []string{"n2", "w1"}
		for i := range s.Nodes[1:] {
			s.Nodes[1+i].State = "offline"
		}
		for i := range s.Groups {
			clitest.SetGroupState(&s.Groups[i], "unknown", "")
			s.Groups[i].Why = []api.Reason{{Code: "no-coordinator", Text: "no coordinator is in contact with this node: not heard: n2, w1"}}
		}
	}, func(l []health.Link) {
		for i := range l {
			l[i].Up = false
		}
	}, 2},
	{"cut-off", func(s *api.Status) { // n1 has stopped db, and cannot stop web
		s.Coordinator, s.Quorum, s.Waiting = "", false, "not heard: n2, w1"
		s.Unreachable = []string{"n2", "w1"}
		s.Nodes[1].State, s.Nodes[2].State = "offline", "offline"
		clitest.SetGroupState(clitest.Group(s, "web"), "stopping", "n1")
		clitest.SetGroupState(clitest.Group(s, "db"), "stopped", "n1")
		clitest.Group(s, "db").State = "unknown"
	}, nil, 2},
	{"no-cluster-yet", func(s *api.Status) {
		s.Coordinator, s.Quorum, s.Waiting, s.Index, s.Term = "", false, "a new cluster is formed when every voter is up; not heard: w1", 0, 0
		s.Unreachable = []string{"w1"}
		s.Nodes[0].State, s.Nodes[1].State, s.Nodes[2].State = "pending", "pending", "offline"
		for i := range s.Groups {
			g := &s.Groups[i]
			g.State, g.Owner, g.Grant, g.Resources = "waiting", "", 0, nil
			g.Why = []api.Reason{{Code: "no-cluster", Text: s.Waiting}}
		}
	}, nil, 2},
	{"program-missing", func(s *api.Status) {
		lacks := func(node string) api.Reason {
			return clitest.ReasonOn(node, "lacks", "it cannot run", "ngnix: agent \"ngnix\": no such agent; did you mean nginx?")
		}
		clitest.SetUnplaced(clitest.Group(s, "web"), lacks("n2"), lacks("n1"))
	}, nil, 2},
	{"alone", func(s *api.Status) {
		s.Nodes = s.Nodes[:2]
		s.Nodes[1] = api.NodeStatus{Name: "n2", State: "left"}
		s.Alone = true
		clitest.SetGroupState(clitest.Group(s, "web"), "running", "n1")
	}, nil, 1},
	{"leaving", func(s *api.Status) {
		s.Nodes[1].State = "leaving"
		clitest.SetGroupState(clitest.Group(s, "web"), "stopping", "n2")
	}, nil, 1},
	{"failed-everywhere", func(s *api.Status) {
		clitest.FailedEverywhere(clitest.Group(s, "web"))
	}, nil, 2},
	{"tried-again", func(s *api.Status) {
		g := clitest.Group(s, "web")
		clitest.FailedEverywhere(g)
		g.NextRetry = clitest.Now3am + 4_000
	}, nil, 2},
	{"failed-there", func(s *api.Status) {
		g := clitest.Group(s, "web")
		clitest.SetGroupState(g, "running", "n1")
		g.Why = []api.Reason{
			clitest.WithCommand(api.Reason{Node: "n2", Code: "failed",
				Text: "nginx failed 3 times on n2, limit 3: its process has ended"}, "haven resource cleanup web"),
			{Node: "n1", Code: "owner", Text: "it is assigned here and has no reason to move"},
		}
		g.Failures = []api.Failure{
			{Resource: "nginx", Node: "n2", Count: 3, Limit: 3, Action: api.Monitor,
				Reason: "its process has ended", Timestamp: clitest.Now3am - 4*clitest.Minute, Until: clitest.Now3am + 6*clitest.Minute},
		}
	}, nil, 1},
	{"lacks", func(s *api.Status) {
		clitest.Group(s, "db").Why[1] = clitest.ReasonOn("n2", "lacks", "it cannot run", "mysql: its program /usr/sbin/mysqld is missing")
		clitest.SetUnplaced(clitest.Group(s, "web"), clitest.ReasonOn("n2", "lacks", "it cannot run", "10.0.0.100: interface eth0 is down"),
			clitest.ReasonOn("n1", "lacks", "it cannot run", "10.0.0.100: interface eth0 is down"))
	}, nil, 2},
	{"not-fenced", func(s *api.Status) {
		g := clitest.Group(s, "db")
		g.State, g.Requires = "blocked", "fencing"
		g.Resources[1].State, g.Resources[1].Reason = "stop-failed", "/var/lib/mysql is busy: mysqld (pid 4711)"
		g.Why = append(g.Why, clitest.ReasonOn("n1", "blocked", "Filesystem could not be stopped",
			"/var/lib/mysql is busy: mysqld (pid 4711) (check that node, then `haven resource cleanup db`)"),
			api.Reason{Node: "n1", Code: "not-fenced", Text: "there would be no quorum without n1, so it is not fenced"})
	}, nil, 2},
	{"blocked", func(s *api.Status) {
		g := clitest.Group(s, "db")
		g.State = "blocked"
		g.Resources[0].State = "stopped"
		g.Resources[1] = api.ResourceStatus{
			Name: "Filesystem", Agent: "Filesystem", Node: "n1", State: "stop-failed",
			Reason: "/var/lib/mysql is busy: mysqld (pid 4711)",
		}
		g.Resources[2].State = "stopped"
		g.Failures = []api.Failure{
			{Resource: "Filesystem", Node: "n1", Count: 1, Limit: 3, Action: api.Stop,
				Reason: "/var/lib/mysql is busy: mysqld (pid 4711)", Timestamp: clitest.Now3am - 9*clitest.Minute},
		}
	}, nil, 2},
	{"failed-once", func(s *api.Status) {
		clitest.Group(s, "web").Failures = []api.Failure{
			{Resource: "nginx", Node: "n2", Count: 2, Limit: 3, Action: api.Monitor, Reason: "its process has ended",
				Timestamp: clitest.Now3am - 30*clitest.Minute},
		}
	}, nil, 1},
	{"by-hand", func(s *api.Status) {
		s.Nodes[1].State = "standby"
		g := clitest.Group(s, "web")
		clitest.SetGroupState(g, "running", "n1")
		g.Moved = "n1"
		g.Bans = []api.Ban{{Node: "n2", By: "alice", Timestamp: clitest.Now3am - 200*clitest.Minute}}
		d := clitest.Group(s, "db")
		clitest.SetGroupState(d, "stopped", "")
		d.Wanted, d.Why = false, []api.Reason{clitest.WithCommand(api.Reason{Code: "stopped", Text: "it is stopped by order"}, "haven resource start db")}
	}, nil, 0},
	{"banned-from-all", func(s *api.Status) {
		s.Nodes[0].State = "standby"
		clitest.SetUnplaced(clitest.Group(s, "db"),
			clitest.WithCommand(api.Reason{Node: "n1", Code: "standby", Text: "n1 is in standby"}, "haven node online n1"),
			clitest.WithCommand(api.Reason{Node: "n2", Code: "banned", Text: "banned from n2 by hand"}, "haven resource clear db n2"))
		clitest.Group(s, "db").Bans = []api.Ban{{Node: "n2", By: "root (pid 811)", Timestamp: clitest.Now3am - clitest.Minute}}
	}, nil, 2},
	{"disk-full", func(s *api.Status) {
		s.Nodes[0].DiskFault = "/var/lib/haven: no space left on device"
		s.Nodes[1].Problems = []problem.Problem{{
			Code: api.ProblemDiskLow, Node: "n2", Level: problem.Warn,
			Headline: "node n2 is low on disk space for the cluster state",
			Cause:    "3 % of the file system of /var/lib/haven is free",
		}}
	}, nil, 1},
	{"disks-full", func(s *api.Status) {
		for i := range s.Nodes {
			s.Nodes[i].DiskFault = "/var/lib/haven: read-only file system"
		}
		s.LogUnwritable = "too many nodes cannot write the cluster's log (n1, n2, w1: /var/lib/haven: read-only file system)"
	}, nil, 2},
	{"link-mtu", nil, func(l []health.Link) { l[0].MTU, l[1].MTU = 9000, 9000; l[1].Up = false; l[1].DownReason = "silence" }, 1},
	{"link-down", nil, func(l []health.Link) { l[1].Up, l[1].RTT, l[1].LastHeard = false, 0, clitest.Now3am-12*clitest.Minute }, 1},
	{"no-carrier", func(s *api.Status) {
		clitest.Group(s, "web").Resources[0].Reason = "eth0 has no carrier"
	}, nil, 1},
	{"copy-behind", func(s *api.Status) {
		clitest.Group(s, "db").Resources[1] = api.ResourceStatus{Name: "drbddisk", Agent: "drbddisk", Node: "n1", State: "running",
			Reason:       "r0: n2 is being brought up to date, more than 40 % done; until then its copy cannot take over",
			Detail:       "r0: Primary, UpToDate; n2: Secondary, Inconsistent, it is brought up to date: 41.0 %, 96 MiB/s, 1m32s left",
			FaultsFollow: true, DetailsCommand: "haven drbd status"}
	}, nil, 1},
	{"check-fails", func(s *api.Status) {
		clitest.AddChecks(s)
		clitest.SetCheck(s, "haproxy", "n1", "failed", clitest.Refused)
		clitest.SetCheck(s, "replica", "n2", "failed", "84 s behind n1, most allowed 10 s")
		clitest.Group(s, "web").Why[1] = clitest.ReasonOn("n1", "needs", "check haproxy fails", clitest.Refused)
	}, nil, 1},
	{"check-fails-everywhere", func(s *api.Status) {
		clitest.AddChecks(s)
		for _, n := range []string{"n1", "n2"} {
			clitest.SetCheck(s, "haproxy", n, "failed", clitest.Refused)
		}
		clitest.Group(s, "web").Why[1] = clitest.ReasonOn("n1", "needs", "check haproxy fails", clitest.Refused)
	}, nil, 2},
	{"check-fails-of-nobody", func(s *api.Status) { // n1 is in standby: no group is affected
		clitest.AddChecks(s)
		clitest.SetCheck(s, "haproxy", "n1", "failed", clitest.Refused)
		s.Nodes[0].State, s.Nodes[0].Standby = "standby", true
		clitest.Group(s, "web").Why[1] = clitest.WithCommand(api.Reason{Node: "n1", Code: "standby", Text: "n1 is in standby"}, "haven node online n1")
		clitest.SetGroupState(clitest.Group(s, "db"), "running", "n2")
	}, nil, 0},
	{"check-fails-in-maintenance", func(s *api.Status) {
		clitest.AddChecks(s)
		clitest.SetCheck(s, "haproxy", "n2", "failed", clitest.Refused)
		clitest.Group(s, "web").Maintenance = true
	}, nil, 1},
	{"check-fails-by-force", func(s *api.Status) {
		clitest.AddChecks(s)
		clitest.SetCheck(s, "haproxy", "n1", "failed", clitest.Refused)
		clitest.SetGroupState(clitest.Group(s, "web"), "running", "n1")
		clitest.Group(s, "web").Moved = "n1"
		clitest.Group(s, "web").Why = []api.Reason{
			{Node: "n2", Code: "ready", Text: "n2 could run it"},
			{Node: "n1", Code: "moved", Text: "moved to n1 by hand (`haven resource clear web`)"},
		}
	}, nil, 1},
	{"check-undecided", func(s *api.Status) {
		clitest.AddChecks(s)
		for _, n := range []string{"n1", "n2"} {
			clitest.SetCheck(s, "haproxy", n, "unknown", "")
		}
		clitest.SetUnplaced(clitest.Group(s, "web"), api.Reason{Node: "n2", Code: "check-pending", Text: "check haproxy has no result on n2 yet"},
			api.Reason{Node: "n1", Code: "ready", Text: "n1 could run it"}, api.Reason{Node: "n2", Code: "awaited", Text: "waiting for n2 to answer"})
	}, nil, 2},
	{"file-differs", func(s *api.Status) {
		s.Nodes[0].Problems = []problem.Problem{{
			Code: api.ProblemFileDiffers, Node: "n1", Level: problem.Warn,
			Headline: "the file on n1 differs from the active configuration", Cause: "the file has edits that have not been applied",
		}}
	}, nil, 1},
	{"fencing", func(s *api.Status) {
		s.Nodes[1] = api.NodeStatus{Name: "n2", State: "offline", Voter: true, Silent: 4_000,
			Fencing: &api.FencingStatus{State: "in-progress", Executor: "n1", Why: "db requires fencing"}}
		s.Devices = []api.DeviceStatus{
			{Name: "ipmi1", Agent: "fence_ipmilan", Targets: []string{"n1"}, State: "unknown"},
			{Name: "ipmi2", Agent: "fence_ipmilan", Targets: []string{"n2"}, State: "ok"},
		}
		clitest.SetUnplaced(clitest.Group(s, "web"), api.Reason{Node: "n2", Code: "silent", Text: "no heartbeat from n2 within deadtime"})
		clitest.Group(s, "web").Owner = "n2"
	}, nil, 2},
	{"cannot-be-fenced", func(s *api.Status) {
		s.Nodes[1] = api.NodeStatus{Name: "n2", State: "offline", Voter: true, Silent: 754_000,
			Fencing: &api.FencingStatus{State: "failed", Why: "web requires fencing", Tries: 3, Reason: "ipmi2 from n1: timed out after 1m0s"}}
		s.Devices = []api.DeviceStatus{
			{Name: "ipmi2", Agent: "fence_ipmilan", Targets: []string{"n2"}, FailedTargets: []string{"n2"},
				State: "failed", Reason: "monitor: exit code 1: Unable to connect"},
		}
		clitest.SetGroupState(clitest.Group(s, "web"), "unknown", "n2")
		clitest.Group(s, "web").Why = append(clitest.Group(s, "web").Why[:0],
			api.Reason{Node: "n2", Code: "silent", Text: "no heartbeat from n2 within deadtime"},
			api.Reason{Node: "n1", Code: "first", Text: "first eligible node"},
			api.Reason{
				Node: "n2", Code: "waiting-fencing",
				Text: "n2 has to be fenced first (failed): ipmi2 from n1: timed out after 1m0s; " +
					"if you have made sure that it is off: `haven node confirm-fenced n2`",
			})
		clitest.Group(s, "web").Requires = "fencing"
	}, nil, 2},
	{"fenced", func(s *api.Status) {
		s.Nodes[1] = api.NodeStatus{Name: "n2", State: "fenced", Voter: true, Fenced: true}
		clitest.SetGroupState(clitest.Group(s, "web"), "running", "n1")
	}, nil, 1},
	{"fence-device-fails", func(s *api.Status) {
		s.Devices = []api.DeviceStatus{{Name: "ipmi1", Agent: "fence_ipmilan", Targets: []string{"n1"}, State: "unknown"},
			{Name: "ipmi2", Agent: "fence_ipmilan", Targets: []string{"n2"}, FailedTargets: []string{"n2"},
				State: "failed", Reason: "monitor: timed out after 1m0s"}}
	}, nil, 1},
	{"watchdog", func(s *api.Status) {
		s.Nodes[0].Watchdog, s.Nodes[1].Watchdog = 10_000, 15_000
		s.Nodes[1].NoPing = true
	}, nil, 1},
	{"maintenance", func(s *api.Status) {
		s.Maintenance = true
		clitest.Group(s, "db").State = "stopped"
		clitest.Group(s, "db").Resources[2].State = "stopped"
	}, nil, 1},
	{"maintenance-quiet", func(s *api.Status) {
		s.Maintenance = true
		clitest.Group(s, "web").Stranded = "without n2, web would be DOWN until n2 is back: the whole cluster is in maintenance"
		clitest.Group(s, "db").Stranded = "without n1, db would be DOWN until n1 is back: the whole cluster is in maintenance"
	}, nil, 1},
	{"maintenance-node", func(s *api.Status) {
		s.Nodes[0].Maintenance, s.Nodes[0].State = true, "maintenance"
		clitest.Group(s, "web").Unmanaged = true
		clitest.Group(s, "web").Stranded = "without n2, web would be DOWN until n2 is back: it is unmanaged"
		clitest.Group(s, "db").Stranded = "without n1, db would be DOWN until n1 is back: n1 is in maintenance"
	}, nil, 1},
	{"maintenance-group", func(s *api.Status) {
		s.Nodes[1] = api.NodeStatus{Name: "n2", State: "offline", Voter: true, Silent: 754_000}
		clitest.Group(s, "web").Maintenance, clitest.Group(s, "web").Permanent = true, true
		clitest.SetGroupState(clitest.Group(s, "web"), "unknown", "n2")
		clitest.Group(s, "db").Maintenance = true
	}, nil, 1},
	{"elsewhere", func(s *api.Status) {
		clitest.Group(s, "db").Unmanaged = true
		for _, r := range clitest.Group(s, "db").Resources[:2] {
			r.Node = map[string]string{"n1": "n2", "n2": "n1"}[r.Node]
			clitest.Group(s, "db").Elsewhere = append(clitest.Group(s, "db").Elsewhere, r)
		}
	}, nil, 2},
	{"unmanaged-and-stopped", func(s *api.Status) {
		web := clitest.Group(s, "web")
		web.Unmanaged = true
		last := &web.Resources[len(web.Resources)-1]
		last.FoundStopped = true
		last.Reason = "it stopped unexpectedly"
	}, nil, 1},
	{"elsewhere-stopping", func(s *api.Status) {
		r := clitest.Group(s, "web").Resources[0]
		r.Node, r.State = map[string]string{"n1": "n2", "n2": "n1"}[r.Node], "stopping"
		clitest.Group(s, "web").Elsewhere = append(clitest.Group(s, "web").Elsewhere, r)
	}, nil, 1},
	{"pending", func(s *api.Status) {
		s.Pending = "55aa0c1d22e3f401"
		s.Nodes[2].State = "offline"
	}, nil, 1},
	{"learner", func(s *api.Status) {
		s.Nodes[1].Voter, s.Nodes[1].Learner, s.Nodes[1].Late = false, true, 4
		s.Nodes[1].AwaitsVote = true
		s.Groups = nil
	}, nil, 1},
}

func TestStatusSituations(t *testing.T) {
	for _, x := range situations {
		t.Run(x.name, func(t *testing.T) {
			s := clitest.Office()
			if x.change != nil {
				x.change(&s)
			}
			scene := clitest.NewFixture(t, s)
			if x.links != nil {
				scene.Daemon.LinksFunc = func() []health.Link {
					l := clitest.Links()
					x.links(l)
					return l
				}
			}
			clitest.Golden(t, "status/"+x.name, scene.Show(t, "status", "status -s", "node list"))
			if _, code := scene.Haven(t, "status", "-s"); code != x.code {
				t.Errorf("status -s ends with %d, want %d", code, x.code)
			}
			if text, code := scene.Haven(t, "status"); code != 0 || strings.Contains(text, "%!") {
				t.Errorf("status ends with %d:\n%s", code, text)
			}
		})
	}
}

func TestStatusWhy(t *testing.T) {
	s := clitest.Office()
	clitest.SetUnplaced(clitest.Group(&s, "db"), clitest.WithCommand(api.Reason{Node: "n1", Code: "standby", Text: "n1 is in standby"}, "haven node online n1"),
		api.Reason{Code: "waiting-stop", Text: "waits for n1 to say that it has stopped"})
	clitest.Golden(t, "status/why", clitest.NewFixture(t, s).Show(t, "status --why"))

	s = clitest.Office()
	clitest.AddChecks(&s)
	clitest.SetCheck(&s, "haproxy", "n1", "failed", clitest.Refused)
	clitest.Group(&s, "web").Why[1] = clitest.ReasonOn("n1", "needs", "check haproxy fails", clitest.Refused)
	text, _ := clitest.NewFixture(t, s).Haven(t, "status", "--why")
	if !strings.Contains(text, "\n      n1: check haproxy fails on n1: "+clitest.Refused+"\n") {
		t.Errorf("--why does not name the check:\n%s", text)
	}
}

func TestStatusWithoutDaemon(t *testing.T) {
	x := &clitest.Fixture{}
	clitest.Golden(t, "status/no-daemon", x.Show(t, "status", "status -s", "--json status", "--json status -s"))
}

func TestStatusJSON(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	text, code := x.Haven(t, "status", "--json")
	var r control.Report
	if err := json.Unmarshal([]byte(text), &r); err != nil || code != 0 {
		t.Fatalf("%d, %v:\n%s", code, err, text)
	}
	if r.Cluster != "office" || len(r.Groups) != 2 || len(r.Links) != 4 || r.Health.Level != problem.OK {
		t.Errorf("%+v", r)
	}
	var h health.Verdict
	text, _ = x.Haven(t, "status", "--json", "-s")
	if err := json.Unmarshal([]byte(text), &h); err != nil || h.Summary != "2 nodes and 1 witness online, 2 groups running" {
		t.Errorf("status -s --json: %v %s", err, text)
	}
}

// --watch redraws the status when it changes. An interrupt ends it with exit code 0.
func TestStatusWatch(t *testing.T) {
	s := clitest.Office()
	x := clitest.NewFixture(t, s)
	for len(x.Daemon.Asked()) > 0 {
		<-x.Daemon.Asked()
	}
	out := &clitest.WatchedBuffer{Want: "web is starting on n1", Seen: make(chan struct{})}
	var errs bytes.Buffer
	env := &cli.Env{Out: out, Err: &errs, Zone: time.UTC, Terminal: true, Color: true, TerminalSize: func() (int, int) { return 24, 80 }}
	ctx, cancel := clitest.TimeoutContext(t)
	go func() {
		<-x.Daemon.Asked() // the watch has started
		s := clitest.Office()
		clitest.SetGroupState(clitest.Group(&s, "web"), "starting", "n1")
		x.Daemon.Set(s)
		<-out.Seen
		cancel()
	}()
	if code := root.Run(ctx, env, []string{"--socket", x.Socket, "status", "--watch"}); code != 0 {
		t.Errorf("an interrupted watch ends with %d: %s", code, &errs)
	}
	if text := out.String(); !strings.Contains(text, "\x1b[H\x1b[2J\x1b[33mWARN\x1b[0m: \x1b[1mweb is starting on n1") {
		t.Errorf("it showed %q", text)
	}
}

func TestList(t *testing.T) {
	text := ""
	for _, situation := range situations {
		switch situation.name {
		case "ready", "readiness", "cut-off", "blocked", "by-hand", "maintenance-node", "maintenance":
			s := clitest.Office()
			situation.change(&s)
			text += "# " + situation.name + "\n" + clitest.NewFixture(t, s).Show(t, "resource list")
		}
	}
	clitest.Golden(t, "list", text)
}

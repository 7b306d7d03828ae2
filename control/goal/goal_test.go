package goal

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
)

// Each case gives a request at log index 50, followed by a series of statuses. The goal must
// be judged reached or unreachable at the last status, and not before.
func TestGoal(t *testing.T) {
	type G = api.GroupStatus
	status := func(index uint64, node2 string, groups ...G) api.Status {
		return api.Status{Node: "n1", Coordinator: "n1", Quorum: true, Index: index, Groups: groups,
			Nodes: []api.NodeStatus{{Name: "n1", State: "online"}, {Name: "n2", State: api.NodeState(node2)}}}
	}
	web := func(state, owner string, change ...func(*G)) G {
		g := G{Name: "web", State: api.GroupState(state), Owner: owner, Wanted: true, Grant: 12}
		for _, f := range change {
			f(&g)
		}
		return g
	}
	unwanted := func(g *G) { g.Wanted = false }
	moved := func(g *G) { g.Moved = "n2" }
	banned := func(g *G) { g.Bans = []api.Ban{{Node: "n1"}} }
	granted := func(g *G) { g.Grant = 51 }
	failing := func(g *G) {
		g.Failures = []api.Failure{{Resource: "db", Node: "n1", Action: api.Start, Reason: "broken"}}
	}
	again := func(g *G) { g.Failures[0].Index = 51 }
	why := func(reasons ...string) func(*G) {
		return func(g *G) {
			for i := 0; i < len(reasons); i += 2 {
				g.Why = append(g.Why, api.Reason{Node: reasons[i], Code: placement.ReasonCode(reasons[i+1]), Text: reasons[i+1] + " it is"})
			}
		}
	}
	// n2 returns a status with node n2 modified: off, being fenced, without a vote, etc.
	n2 := func(state string, change func(*api.NodeStatus), groups ...G) api.Status {
		s := status(50, state, groups...)
		s.Nodes[1].Boot, s.Nodes[1].Voter = "b1", true
		if change != nil {
			change(&s.Nodes[1])
		}
		return s
	}
	fencing := func(state string, tries int) func(*api.NodeStatus) {
		return func(n *api.NodeStatus) {
			n.Fencing = &api.FencingStatus{State: api.FencingState(state), Tries: tries, Executor: "n1", Reason: "it timed out"}
		}
	}
	all := func(groups ...G) api.Status {
		s := status(50, "online", groups...)
		s.Maintenance = true
		return s
	}
	afterDB := func(g *G) { g.After = []string{"db"} }
	stopPending := func(g *G) { g.StopPending = true }
	fenced := func(n *api.NodeStatus) { n.Fenced = true }
	kept := func(g *G) { g.Permanent = true }
	hooking := func(g *G) { g.AwaitHooks = true }
	left := func(g *G) { g.Maintenance = true }
	unmanaged := func(g *G) { g.Unmanaged = true }
	on := func(groups ...G) api.Status { return status(50, "online", groups...) }

	for _, c := range []struct {
		name     string
		request  api.Request
		node     string // resolved by the cluster
		statuses []api.Status
		code     api.Code
		text     string
	}{
		{"start", api.Request{Verb: api.RequestStart, Group: "web"}, "",
			[]api.Status{on(web("stopped", "", unwanted)), on(web("stopped", "")), on(web("starting", "n1")), on(web("running", "n1"))},
			0, "web is running on n1"},
		{"start waits for the hooks, and names one that has failed", api.Request{Verb: api.RequestStart, Group: "web"}, "",
			[]api.Status{on(web("running", "n1", hooking)), on(web("running", "n1", func(g *G) {
				g.HookFailures = []api.HookFailure{{Hook: "start", Node: "n1", Reason: "exit code 1"}}
			}))}, 0, "web is running on n1; its hook start has failed on n1: exit code 1"},
		{"stop waits for the hooks", api.Request{Verb: api.RequestStop, Group: "web"}, "",
			[]api.Status{on(web("stopped", "", unwanted, hooking)), on(web("stopped", "", unwanted))}, 0, "web is stopped"},
		{"stop fails while a silent node may run the group", api.Request{Verb: api.RequestStop, Group: "web"}, "",
			[]api.Status{on(web("stopped", "", unwanted, func(g *G) { g.MayRunOn = []string{"n2"} }))},
			113, "web may still run on n2, which the cluster cannot reach; Haven stops it there when contact is restored\n" +
				"fix: restore contact, or power off n2 and run: haven node confirm-fenced n2"},
		{"start ignores an older status", api.Request{Verb: api.RequestStart, Group: "web"}, "",
			[]api.Status{status(49, "online", web("running", "n2")), on(web("running", "n1"))}, 0, "web is running on n1"},
		{"start with no node for it", api.Request{Verb: api.RequestStart, Group: "web"}, "",
			[]api.Status{on(web("waiting", "", why("n1", "awaited", "n2", "standby"))), on(web("waiting", "", why("n1", "failed", "n2", "standby")))},
			113, "no node can run web: n1: failed it is; n2: standby it is"},
		{"start waits for a database server that is slow to start", api.Request{Verb: api.RequestStart, Group: "web"}, "",
			[]api.Status{on(web("waiting", "", why("n1", "older", "n2", "older"), func(g *G) {
				g.Database = &api.DatabaseStatus{Servers: []api.DatabaseServer{{Node: "n1", Role: "starting"}}}
			})), on(web("running", "n1"))}, 0, "web is running on n1"},
		{"start where every copy is old", api.Request{Verb: api.RequestStart, Group: "web"}, "",
			[]api.Status{
				on(web("waiting", "", why("n1", "awaited", "n2", "unfit"))),
				on(web("waiting", "", why("n1", "check-pending", "n2", "needs"))),
				on(web("waiting", "", why("n1", "older", "n2", "unfit"))),
			},
			113, "no node can run web: n1: older it is; n2: unfit it is"},
		{"restart", api.Request{Verb: api.RequestRestart, Group: "web"}, "",
			[]api.Status{on(web("running", "n1")), on(web("stopping", "n1")),
				on(web("starting", "n1", granted)), on(web("running", "n1", granted))}, 0, "web is running on n1"},
		{"stop", api.Request{Verb: api.RequestStop, Group: "web"}, "",
			[]api.Status{on(web("running", "n1")), on(web("stopping", "n1", unwanted)), on(web("stopped", "", unwanted))}, 0, "web is stopped"},
		{"stop that fails", api.Request{Verb: api.RequestStop, Group: "web"}, "",
			[]api.Status{on(web("stopping", "n1", unwanted)), on(web("blocked", "n1", unwanted, func(g *G) {
				g.Resources = []api.ResourceStatus{{Name: "db", State: "stop-failed", Reason: "it does not end"}}
			}))}, 1, "web is blocked on n1: db: it does not end\nfix: resolve the cause, then run: haven resource cleanup web"},
		{"stop that fails on a former owner", api.Request{Verb: api.RequestStop, Group: "web"}, "",
			[]api.Status{on(web("blocked", "n1", unwanted, func(g *G) {
				g.Resources = []api.ResourceStatus{{Name: "db", State: "stop-failed", Reason: "it does not end"}}
				g.Why = []api.Reason{{Node: "n2", Code: placement.ReasonBlocked}}
			}))}, 1, "web is blocked on n2: db: it does not end\nfix: resolve the cause, then run: haven resource cleanup web"},
		{"move", api.Request{Verb: api.RequestMove, Group: "web"}, "n2",
			[]api.Status{on(web("running", "n1", moved)), on(web("stopping", "n1", moved)),
				on(web("starting", "n2", moved)), on(web("running", "n2", moved))}, 0, "web is running on n2"},
		{"move to where it cannot run", api.Request{Verb: api.RequestMove, Group: "web", Node: "n2"}, "n2",
			[]api.Status{on(web("stopping", "n1", moved)), on(web("starting", "n1", moved, why("n2", "failed")))},
			113, "web cannot run on n2: failed it is\nweb is failing back"},
		{"move to where a check fails", api.Request{Verb: api.RequestMove, Group: "web", Node: "n2"}, "n2",
			[]api.Status{on(web("running", "n1", moved, why("n2", "needs")))}, 113,
			"web cannot run on n2: needs it is\nweb is still running on n1, and the move remains in effect"},
		{"move that is undone", api.Request{Verb: api.RequestMove, Group: "web", Node: "n2"}, "n2",
			[]api.Status{on(web("running", "n1")), on(web("stopping", "n1", moved)), on(web("running", "n1"))}, 113,
			"failed to move web to n2\nweb is running on n1, and the move was cleared"},
		{"configuration with a new prerequisite that is not running", api.Request{Verb: api.RequestConfig, Group: "web"}, "",
			[]api.Status{on(G{Name: "db", State: api.GroupStopped}, web("running", "n1", afterDB)),
				on(G{Name: "db", State: api.GroupStopped}, web("waiting", "", afterDB))}, 113, "web is not running because it depends on db"},
		{"ban", api.Request{Verb: api.RequestBan, Group: "web"}, "n1",
			[]api.Status{on(web("running", "n1")), on(web("running", "n1", banned)),
				on(web("starting", "n2", banned)), on(web("running", "n2", banned))}, 0, "web is running on n2"},
		{"ban from the last node", api.Request{Verb: api.RequestBan, Group: "web"}, "n1",
			[]api.Status{on(web("stopping", "n1", banned)), on(web("waiting", "", banned, why("n1", "banned", "n2", "silent")))},
			0, "web is banned on n1, and DOWN because no other node can run it; undo: haven resource clear web n1"},
		{"clear", api.Request{Verb: api.RequestClear, Group: "web"}, "",
			[]api.Status{on(web("running", "n2", moved)), on(web("running", "n2", banned)),
				on(web("stopping", "n2")), on(web("running", "n1"))}, 0, "web is running on n1"},
		{"clear before a forced move", api.Request{Verb: api.RequestClear, Group: "web", Node: "n1"}, "",
			[]api.Status{on(web("waiting", "", why("n1", "older", "n2", "silent")))}, 0, "web has no move or ban on n1 any more, but is still DOWN"},
		{"cleanup", api.Request{Verb: api.RequestCleanup, Group: "web"}, "",
			[]api.Status{on(web("blocked", "n1", failing)), on(web("blocked", "n1")), on(web("unknown", "n1")), on(web("running", "n1"))},
			0, "web is running on n1"},
		{"cleanup that fails again", api.Request{Verb: api.RequestCleanup, Group: "web"}, "",
			[]api.Status{
				on(web("failed", "", failing)), on(web("starting", "n1")), on(web("stopping", "n1", failing, again)),
				on(web("failed", "", failing, again)),
			},
			1, "web is DOWN; start of db failed again on n1: broken"},
		{"cleanup that fails again there", api.Request{Verb: api.RequestCleanup, Group: "web"}, "",
			[]api.Status{on(web("failed", "", failing)), on(web("starting", "n2", failing, again)), on(web("running", "n2", failing, again))},
			0, "web is running on n2; start of db failed again on n1: broken"},
		{"cleanup of a stopped group", api.Request{Verb: api.RequestCleanup, Group: "web", Resource: "db"}, "",
			[]api.Status{on(web("blocked", "n1", unwanted, failing)), on(web("stopped", "", unwanted))}, 0, "web is stopped"},
		{"cleanup of a stopped group waits for the probes", api.Request{Verb: api.RequestCleanup, Group: "web"}, "",
			[]api.Status{
				on(web("stopped", "", unwanted, func(g *G) {
					g.Resources = []api.ResourceStatus{{Name: "db", Node: "n1", State: "unknown"}}
				})),
				on(web("stopping", "", unwanted)), on(web("stopped", "", unwanted)),
			},
			0, "web is stopped"},
		{"standby", api.Request{Verb: api.RequestStandby, Node: "n2"}, "",
			[]api.Status{on(web("running", "n2")), status(50, "standby", web("running", "n2")), status(50, "standby", web("stopping", "n2")),
				status(50, "standby", web("starting", "n1")), status(50, "standby", web("running", "n1"))}, 0, "node n2 is in standby; undo"},
		{"standby of the last node", api.Request{Verb: api.RequestStandby, Node: "n2"}, "",
			[]api.Status{
				status(50, "standby", web("stopping", "n2", why("n1", "failed", "n2", "standby"))),
				status(50, "standby", web("waiting", "", granted, why("n1", "failed", "n2", "standby"))),
			},
			0, "node n2 is in standby; no other node can run web"},
		{"online", api.Request{Verb: api.RequestOnline, Node: "n2"}, "",
			[]api.Status{status(50, "standby"), status(50, "pending"), status(50, "online")}, 0, "node n2 is online"},
		{"fence", api.Request{Verb: api.RequestFence, Node: "n2"}, "",
			[]api.Status{n2("online", nil), n2("online", fencing("wanted", 0)),
				n2("offline", fencing("in-progress", 0)), n2("offline", fencing("failed", 1)),
				n2("fenced", func(n *api.NodeStatus) { n.Fenced = true })}, 0, "node n2 is fenced"},
		{"fence of a node that comes back", api.Request{Verb: api.RequestFence, Node: "n2"}, "",
			[]api.Status{n2("online", fencing("in-progress", 0)), n2("online", func(n *api.NodeStatus) { n.Boot = "b2" })},
			0, "node n2 was fenced, and has booted again"},
		{"fence that fails", api.Request{Verb: api.RequestFence, Node: "n2"}, "",
			[]api.Status{n2("online", fencing("in-progress", 1)), n2("online", fencing("failed", 2))},
			1, "failed to fence n2 in 2 attempts"},
		{"fence that is given up", api.Request{Verb: api.RequestFence, Node: "n2"}, "",
			[]api.Status{n2("online", fencing("in-progress", 0)), n2("online", nil)}, 1, "node n2 was not fenced"},
		{"confirm", api.Request{Verb: api.RequestConfirm, Node: "n2"}, "",
			[]api.Status{n2("offline", fencing("failed", 1)), n2("fenced", func(n *api.NodeStatus) { n.Fenced = true })}, 0, "node n2 is fenced"},
		{"forget", api.Request{Verb: api.RequestForget, Node: "n2"}, "",
			[]api.Status{n2("offline", nil), n2("offline", func(n *api.NodeStatus) { n.Voter = false })}, 0, "node n2 is forgotten"},
		{"maintenance of a group", api.Request{Verb: api.RequestMaintenance, Group: "web"}, "",
			[]api.Status{on(web("running", "n1")), on(web("running", "n1", left)), on(web("running", "n1", left, kept))},
			0, "web is in maintenance; undo: haven resource maintenance web off"},
		{"maintenance of a group that runs nowhere", api.Request{Verb: api.RequestMaintenance, Group: "web"}, "",
			[]api.Status{on(web("waiting", "", left))}, 0, "web is in maintenance"},
		{"ready for a group", api.Request{Verb: api.RequestReady, Group: "web"}, "",
			[]api.Status{on(web("running", "n1", left)), on(web("unknown", "n1")), on(web("running", "n1"))},
			0, "web is no longer in maintenance; it is running on n1"},
		{"unmanage", api.Request{Verb: api.RequestUnmanage, Group: "web"}, "",
			[]api.Status{on(web("running", "n1", left, kept)), on(web("running", "n1", unmanaged)), on(web("running", "n1", unmanaged, kept))},
			0, "web is unmanaged; undo: haven resource manage web"},
		{"manage a group that is blocked", api.Request{Verb: api.RequestManage, Group: "web"}, "",
			[]api.Status{on(web("blocked", "n1", unmanaged)), on(web("blocked", "n1"))}, 113, "web is no longer unmanaged; it is blocked"},
		{"maintenance of a node", api.Request{Verb: api.RequestMaintenance, Node: "n2"}, "",
			[]api.Status{n2("online", nil, web("running", "n2")),
				n2("maintenance", func(n *api.NodeStatus) { n.Maintenance = true }, web("running", "n2")),
				n2("maintenance", func(n *api.NodeStatus) { n.Maintenance = true }, web("running", "n2", kept))},
			0, "node n2 is in maintenance; undo: haven node ready n2"},
		{"ready waits for an owner that has yet to join", api.Request{Verb: api.RequestReady, Node: "n2"}, "",
			[]api.Status{n2("pending", nil, web("running", "n2")), n2("online", nil, web("running", "n2"))},
			0, "node n2 is out of maintenance"},
		{"maintenance of everything", api.Request{Verb: api.RequestMaintenance}, "",
			[]api.Status{on(web("running", "n1")), all(web("running", "n1")), all(web("running", "n1", kept))},
			0, "the whole cluster is in maintenance; undo: haven node ready --all"},
		{"ready for everything", api.Request{Verb: api.RequestReady}, "",
			[]api.Status{all(web("running", "n1")), on(web("unknown", "n1")), on(web("running", "n1"))}, 0, "the whole cluster is out of maintenance"},
		{"clear waits for the failback", api.Request{Verb: api.RequestClear, Group: "web"}, "",
			[]api.Status{on(web("running", "n2", stopPending)), on(web("running", "", granted)), on(web("running", "n1", granted))},
			0, "web is running on n1"},
		{"online waits for the failback", api.Request{Verb: api.RequestOnline, Node: "n2"}, "",
			[]api.Status{on(web("running", "n1", stopPending)), on(web("waiting", "", granted)), on(web("running", "n2", granted))},
			0, "node n2 is online"},
		{"online does not wait for the fencing of another node", api.Request{Verb: api.RequestOnline, Node: "n1"}, "",
			[]api.Status{status(50, "offline", web("unknown", "n2", why("n1", "first", "n2", "waiting-fencing")))},
			113, "node n1 is online\nweb is unknown on n2"},
		{"fence waits for the failover", api.Request{Verb: api.RequestFence, Node: "n2"}, "",
			[]api.Status{n2("fenced", fenced, web("unknown", "n2")), n2("fenced", fenced, web("starting", "n1", granted)),
				n2("fenced", fenced, web("running", "n1", granted))}, 0, "node n2 is fenced"},
		{"stop of an unmanaged group", api.Request{Verb: api.RequestStop, Group: "web"}, "",
			[]api.Status{on(web("running", "n1", unwanted, why("", "frozen")))}, 113, "to cancel the command: haven resource start web"},
		{"standby with an unmanaged group", api.Request{Verb: api.RequestStandby, Node: "n2"}, "",
			[]api.Status{status(50, "standby", web("running", "n2", why("", "frozen")))}, 113, "web is still running on n2"},
		{"standby after which the start fails", api.Request{Verb: api.RequestStandby, Node: "n2"}, "",
			[]api.Status{status(50, "standby", web("failed", "", granted, failing, again))}, 113, "undo: haven node online n2\nweb is failed"},
		{"maintenance while the owner is offline", api.Request{Verb: api.RequestMaintenance, Group: "web"}, "",
			[]api.Status{status(50, "offline", web("unknown", "n2", left))}, 0, "is offline and has not confirmed it"},
		{"group that is taken away", api.Request{Verb: api.RequestStart, Group: "web"}, "",
			[]api.Status{on(web("starting", "n1")), on()}, 105, "group web no longer exists"},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := Goal{request: c.request, accepted: api.RequestResult{Index: 50, Node: c.node}}
			last := len(c.statuses) - 1
			for i, s := range c.statuses[:last] {
				if v := g.Evaluate(s); v.Final || v.Text == "" {
					t.Fatalf("the verdict on status %d is final or has no text: %+v", i, v)
				}
			}
			v := g.Evaluate(c.statuses[last])
			if !v.Final || v.Code != c.code || !strings.Contains(v.Text, c.text) {
				t.Errorf("the last status gives %+v; want %d %q", v, c.code, c.text)
			}
		})
	}
}

func TestGoalIgnoresAViewFromBeforeTheCommand(t *testing.T) {
	goal := New(api.Request{Verb: api.RequestClear, Group: "web"}, api.RequestResult{Index: 10})
	s := api.Status{
		Index: 10, ViewLag: 1, Quorum: true,
		Groups: []api.GroupStatus{{Name: "web", Wanted: true, State: api.GroupRunning, Owner: "n1"}},
	}
	if progress := goal.Evaluate(s); progress.Final {
		t.Errorf("with a view that lags: %+v", progress)
	}
	s.ViewLag = 0
	if progress := goal.Evaluate(s); !progress.Final {
		t.Errorf("with a current view: %+v", progress)
	}
}

// While a node stores the state with which it continues alone, its status says nothing about the cluster.
func TestGoalOfForcedQuorumWaitsForQuorum(t *testing.T) {
	goal := New(api.Request{Verb: api.RequestConfirm, Node: "w1"}, api.RequestResult{Recovered: true})
	if progress := goal.Evaluate(api.Status{Node: "n2"}); progress.Final {
		t.Errorf("got %+v", progress)
	}
}

func TestStartOfARunningGroupNamesItsFailingCheck(t *testing.T) {
	web := api.GroupStatus{Name: "web", State: api.GroupRunning, Owner: "n1", Wanted: true}
	web.Resources = []api.ResourceStatus{{Name: "nginx", State: api.ResourceRunning, Check: api.CheckFailed}}
	goal := New(api.Request{Verb: api.RequestStart, Group: "web"}, api.RequestResult{})
	progress := goal.Evaluate(api.Status{Node: "n1", Quorum: true, Groups: []api.GroupStatus{web}})
	if want := "web is running on n1; the check of nginx is failing on n1"; !progress.Final || progress.Text != want {
		t.Errorf("got %+v, want the text %q", progress, want)
	}
}

// The status advises a second move when a start hangs. The first command must not blame a node for that.
func TestMoveThatAnotherMoveReplaces(t *testing.T) {
	g := New(api.Request{Verb: api.RequestMove, Group: "web", Node: "n2"}, api.RequestResult{Index: 5})
	web := api.GroupStatus{Name: "web", Wanted: true, State: api.GroupStarting, Owner: "n2", Moved: "n2"}
	if p := g.checkMoved(web); p.Final {
		t.Fatalf("during the start: %+v", p)
	}
	web.Moved = "n1"
	if p := g.checkMoved(web); p.Code != api.CodeUnsatisfied || p.Text != "the move of web to n2 was replaced by a move to n1" {
		t.Errorf("after the second move: %+v", p)
	}
}

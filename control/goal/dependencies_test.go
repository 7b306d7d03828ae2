package goal

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/control/health"
	"haven/problem"
)

// chain returns a status in which web runs after db, and db after nfs. They are in these states.
func chain(nfs, db, web api.GroupState) api.Status {
	s := api.Status{Node: "n1", Coordinator: "n1", Quorum: true, Index: 60, Nodes: []api.NodeStatus{{Name: "n1", State: api.NodeOnline}},
		Groups: []api.GroupStatus{{Name: "nfs", State: nfs},
			{Name: "db", State: db, After: []string{"nfs"}}, {Name: "web", State: web, After: []string{"db"}}}}
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Wanted, g.Grant = true, 55; g.State == api.GroupRunning {
			g.Owner = "n1"
		}
	}
	return s
}

func TestStoppedWithItsPrerequisite(t *testing.T) {
	s := chain(api.GroupStopped, api.GroupStopped, api.GroupStopped)
	s.Groups[0].Wanted, s.Groups[1].StoppedWith, s.Groups[2].StoppedWith = false, "nfs", "nfs"
	if v := health.Assess(s, nil); v.Level != problem.OK {
		t.Errorf("a stop by order is a problem: %+v", v)
	}
	if p := New(api.Request{Verb: api.RequestStop, Group: "nfs"}, api.RequestResult{}).Evaluate(s); !p.Final || p.Code != api.CodeOK {
		t.Errorf("stop nfs: %+v", p)
	}
	if p := New(api.Request{Verb: api.RequestStart, Group: "web"}, api.RequestResult{}).Evaluate(s); !p.Final || p.Code != api.CodeUnsatisfied {
		t.Errorf("start web: %+v", p)
	}
}

func TestGoalIncludesDependents(t *testing.T) {
	const running, waiting = api.GroupRunning, api.GroupWaiting
	goal := New(api.Request{Verb: api.RequestRestart, Group: "nfs"}, api.RequestResult{Index: 50})
	if p := goal.Evaluate(chain(running, running, waiting)); p.Final {
		t.Errorf("done before web runs again: %+v", p)
	}
	if p := goal.Evaluate(chain(running, running, running)); !p.Final || p.Code != api.CodeOK {
		t.Errorf("all run: %+v", p)
	}
	s := chain(running, waiting, waiting)
	s.Groups[1].Why = []api.Reason{{Node: "n1", Code: placement.ReasonBanned}}
	if p := goal.Evaluate(s); !p.Final || p.Code != api.CodeUnsatisfied {
		t.Errorf("the restart has left groups that cannot start: %+v", p)
	}
	s = chain(running, running, running)
	s.Groups[0].Grant, s.Groups[0].Why = 12, []api.Reason{{Code: placement.ReasonHeldUp}}
	if p := goal.Evaluate(s); !p.Final || p.Code != api.CodeUnsatisfied || health.Assess(s, nil).Level != problem.Warn {
		t.Errorf("held up: %+v", p)
	}
}

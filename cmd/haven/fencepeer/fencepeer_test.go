package fencepeer

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/agents/drbd"
	"haven/agents/drbd/drbdtest"
	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
)

// scene is a node with a fake daemon and a fake DRBD.
type scene struct {
	daemon *controltest.Daemon
	socket string
	drbd   *drbd.Kernel
}

func newScene(t *testing.T, s api.Status) *scene {
	d := controltest.New(s)
	return &scene{daemon: d, socket: controltest.Serve(t, d, server.NewJournal(1))}
}

// fencePeer handles the call that is in the environment. It returns the log and the exit code.
func (x *scene) fencePeer(t *testing.T, limit time.Duration) (text string, code int) {
	call, err := CallFromEnvironment()
	if e, ok := errors.AsType[*control.Error](err); ok {
		return e.Text, int(e.Code)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	h := Handler{Client: control.Dial(x.socket), Kernel: x.drbd, Log: func(line string) { text += line + "\n" }}
	defer h.Client.Close()
	code = h.FencePeer(ctx, call, limit).Code
	return text, code
}

// drbdCluster returns a cluster in which n1 owns a group with a DRBD resource.
func drbdCluster(requires config.Requires) (api.Status, config.Cluster) {
	s := api.Status{Node: "n1", Coordinator: "n1", Index: 214, Quorum: true,
		Nodes: []api.NodeStatus{
			{Name: "n1", State: "online", Voter: true},
			{Name: "n2", State: "online", Voter: true},
			{Name: "w1", State: "online", Voter: true, Witness: true},
		},
		Groups: []api.GroupStatus{{Name: "nfs", State: "running", Owner: "n1", Wanted: true, Requires: string(requires)}},
	}
	c := config.Cluster{Nodes: []config.Node{{Name: "n1"}, {Name: "n2"}}}
	c.Groups = []config.Group{
		{Name: "nfs", Nodes: []string{"n1", "n2"}, Requires: requires,
			Resources: []config.Resource{{Name: "drbddisk", Agent: "drbddisk", Args: []string{"r0"}, Claims: []string{"drbddisk::r0"}}}},
	}
	return s, c
}

// markOffline marks n2 as silent.
func markOffline(s *api.Status) *api.NodeStatus {
	s.Nodes[1] = api.NodeStatus{Name: "n2", State: "offline", Voter: true, Silent: 4_000}
	return &s.Nodes[1]
}

// TestDecide: the cluster's view of the peer decides the next step and the answer to
// DRBD.
func TestDecide(t *testing.T) {
	for _, c := range []struct {
		name     string
		requires config.Requires
		change   func(s *api.Status, c *config.Cluster)
		mayFence bool
		next     Step
		code     int
	}{
		{"online", "fencing", nil, true, StepAnswer, 4},
		{"online, and no group has it", "fencing", func(_ *api.Status, c *config.Cluster) { c.Groups = nil }, true, StepWait, 0},
		{"online, and no coordinator", "fencing", func(s *api.Status, _ *config.Cluster) { s.Quorum = false }, true, StepWait, 0},
		{"online, and the new owner", "quorum", func(s *api.Status, _ *config.Cluster) { s.Groups[0].Owner = "n2" }, true, StepWait, 0},
		{"silent while this node stops", "quorum", func(s *api.Status, _ *config.Cluster) { markOffline(s); s.Groups[0].Owner = "" }, true, StepAnswer, 5},
		{"silent, and no coordinator", "nothing", func(s *api.Status, _ *config.Cluster) { markOffline(s); s.Quorum = false }, true, StepWait, 0},
		{"fenced, and no coordinator", "fencing",
			func(s *api.Status, _ *config.Cluster) { markOffline(s).Fenced = true; s.Quorum = false }, true, StepWait, 0},
		{"fenced", "fencing", func(s *api.Status, _ *config.Cluster) { n := markOffline(s); n.State, n.Fenced = "fenced", true }, true, StepAnswer, 7},
		{"left", "fencing", func(s *api.Status, _ *config.Cluster) { markOffline(s).State = "left" }, true, StepAnswer, 5},
		{"booting", "fencing", func(s *api.Status, _ *config.Cluster) { markOffline(s).State = "pending" }, true, StepWait, 0},
		{"silent", "fencing", func(s *api.Status, c *config.Cluster) {
			markOffline(s)
			c.Fencing = []config.FenceDevice{{Name: "x", Targets: []string{"n2"}}}
		}, true, StepFence, 0},
		{"silent, no device", "fencing", func(s *api.Status, _ *config.Cluster) { markOffline(s) }, true, StepWait, 0},
		{"silent, resource-only", "fencing", func(s *api.Status, c *config.Cluster) {
			markOffline(s)
			c.Fencing = []config.FenceDevice{{Name: "x", Targets: []string{"n2"}}}
		}, false, StepWait, 0},
		{"being fenced", "fencing", func(s *api.Status, c *config.Cluster) {
			markOffline(s).Fencing = &api.FencingStatus{State: "in-progress", Why: "nfs requires fencing"}
			c.Fencing = []config.FenceDevice{{Name: "x", Targets: []string{"n2"}}}
		}, true, StepWait, 0},
		{"takeover", "nothing", func(s *api.Status, _ *config.Cluster) { markOffline(s) }, true, StepAnswer, 5},
		{"majority, and it is ours", "quorum", func(s *api.Status, _ *config.Cluster) { markOffline(s) }, true, StepAnswer, 5},
		{"majority, and it is not ours", "quorum", func(s *api.Status, _ *config.Cluster) { markOffline(s); s.Groups[0].Owner = "n2" }, true, StepWait, 0},
		{"no group has it", "nothing", func(s *api.Status, c *config.Cluster) { markOffline(s); c.Groups = nil }, true, StepAnswer, 1},
		{"peer is not a cluster node", "nothing", func(s *api.Status, _ *config.Cluster) { s.Nodes = s.Nodes[:1] }, true, StepAnswer, 1},
	} {
		s, in := drbdCluster(c.requires)
		if c.change != nil {
			c.change(&s, &in)
		}
		d := Decide(control.Report{Status: s}, &in, Call{Resource: "r0", Peer: "n2"}, c.mayFence)
		if d.Next != c.next || d.Answer.Code != c.code {
			t.Errorf("%s: %+v, want next %d, code %d", c.name, d, c.next, c.code)
		}
		if d.Text+d.Answer.Text == "" {
			t.Errorf("%s: no reason is given", c.name)
		}
	}
}

// TestFencePeer runs the handler as DRBD does: the input is in the environment, and the
// answer is the exit code.
func TestFencePeer(t *testing.T) {
	eight := map[string]string{"DRBD_RESOURCE": "r0", "DRBD_PEER": "n2", "DRBD_PEERS": "n2", "DRBD_MINOR": "0"}
	for _, c := range []struct {
		name      string
		env       map[string]string
		recording string
		requires  config.Requires
		change    func(s *api.Status)
		limit     time.Duration
		refused   api.RequestResult // result of RequestNewest
		code      int
		text      string
		alone     bool // the log must record that only this node has the newest data
	}{
		{name: "outdated", env: eight, alone: true, code: 4, text: "r0: fence-peer n2 returns 4: the cluster has recorded"},
		{name: "DRBD 9", env: map[string]string{"DRBD_RESOURCE": "r0", "DRBD_MY_NODE_ID": "0",
			"DRBD_PEER_NODE_ID": "1", "DRBD_NODE_ID_0": "n1", "DRBD_NODE_ID_1": "n2"}, alone: true, code: 4},
		{name: "8.3", env: map[string]string{"DRBD_RESOURCE": "r0", "DRBD_PEERS": "n2"}, alone: true, code: 4},
		{name: "a host name with a domain", env: map[string]string{"DRBD_RESOURCE": "r0", "DRBD_PEER": "n2.example.com"},
			alone: true, code: 4},
		{name: "status from before a pause", env: eight, alone: true,
			refused: api.RequestResult{Code: 113, Text: "n1 does not have nfs"}, code: 1},
		{name: "reconnected", env: eight, recording: "proc/connected", code: 1, text: "has reconnected"},
		{name: "online, and writes are frozen", env: eight, recording: "proc/frozen", requires: "quorum", alone: true, code: 4},
		{name: "online while this node stops", env: eight, change: func(s *api.Status) { s.Groups[0].Owner = "" }, alone: true, code: 4},
		{name: "silent", env: eight, change: func(s *api.Status) { markOffline(s) },
			limit: 500 * time.Millisecond, code: 1, text: "haven node confirm-fenced n2"},
		{name: "fenced", env: eight, change: func(s *api.Status) { markOffline(s).Fenced = true }, code: 7, alone: true},
		{name: "fenced, and newer", env: eight, change: func(s *api.Status) { markOffline(s).Fenced = true },
			refused: api.RequestResult{Code: 113, Text: "n2 alone has the newest data"}, code: 1, text: "n2 alone has the newest data", alone: true},
		{name: "fenced, and no majority", env: eight, change: func(s *api.Status) { markOffline(s).Fenced = true }, limit: 500 * time.Millisecond,
			refused: api.RequestResult{Code: 106, Text: "no coordinator"}, code: 1, text: "timed out: no coordinator", alone: true},
		{name: "the resource has just been changed", env: eight, change: func(s *api.Status) { markOffline(s).Fenced = true }, limit: 500 * time.Millisecond,
			refused: api.RequestResult{Code: 105, Text: "no such storage"}, code: 1, text: "timed out: no such storage", alone: true},
		{name: "left", env: eight, change: func(s *api.Status) { markOffline(s).State = "left" }, code: 4, alone: true},
		{name: "by hand", env: map[string]string{}, code: 64, text: "this handler is meant to be called by DRBD"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, key := range []string{"DRBD_RESOURCE", "DRBD_PEER", "DRBD_PEERS", "DRBD_PEER_NODE_ID"} {
				t.Setenv(key, "")
			}
			for k, v := range c.env {
				t.Setenv(k, v)
			}
			s, in := drbdCluster(cmp.Or(c.requires, "fencing"))
			if c.change != nil {
				c.change(&s)
			}
			x := newScene(t, s)
			x.drbd = drbdtest.Kernel(t, cmp.Or(c.recording, "proc/alone"))
			x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) { return control.Configuration{Active: in}, nil }
			remembered := false
			x.daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
				if req.Verb != api.RequestNewest || req.Storage != "drbddisk::r0" || req.Node != "n1" {
					t.Errorf("ordered %+v", req)
				}
				remembered = true
				return c.refused, nil
			}
			if c.limit == 0 {
				c.limit = 20 * time.Second
			}
			text, code := x.fencePeer(t, c.limit)
			if code != c.code || !strings.Contains(text, c.text) {
				t.Errorf("exit code %d, want %d: %s", code, c.code, text)
			}
			if remembered != c.alone {
				t.Errorf("RequestNewest was sent: %v", remembered)
			}
		})
	}
}

// TestPromotedByHand: "drbdadm primary" on a node that does not own the group must not
// outdate the peer's copy, which may be newer.
func TestPromotedByHand(t *testing.T) {
	t.Setenv("DRBD_RESOURCE", "r0")
	t.Setenv("DRBD_PEER", "n2")
	s, in := drbdCluster("fencing")
	s.Groups[0].Owner = ""
	x := newScene(t, s)
	x.drbd = drbdtest.Kernel(t, "proc/consistent")
	x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) { return control.Configuration{Active: in}, nil }
	x.daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
		t.Errorf("ordered %+v", req)
		return api.RequestResult{}, nil
	}
	if text, code := x.fencePeer(t, 500*time.Millisecond); code != 1 || !strings.Contains(text, "the data on n2 may be newer") {
		t.Errorf("exit code %d: %s", code, text)
	}
}

// TestFencePeerRequestsFencing: with resource-and-stonith the handler requests the fencing of a
// silent peer once, and waits for the result.
func TestFencePeerRequestsFencing(t *testing.T) {
	for k, v := range map[string]string{"DRBD_RESOURCE": "r0", "DRBD_PEER": "n2"} {
		t.Setenv(k, v)
	}
	s, in := drbdCluster("fencing")
	markOffline(&s)
	in.Fencing = []config.FenceDevice{{Name: "ipmi2", Targets: []string{"n2"}}}
	x := newScene(t, s)
	x.drbd = drbdtest.Kernel(t, "proc/alone")
	x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) { return control.Configuration{Active: in}, nil }
	requests := 0
	x.daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
		if req.Verb == api.RequestNewest {
			return api.RequestResult{}, nil
		}
		requests++
		if req.Verb != api.RequestFence || req.Node != "n2" {
			t.Errorf("ordered %+v", req)
		}
		after := s
		after.Nodes = append([]api.NodeStatus(nil), s.Nodes...)
		after.Nodes[1] = api.NodeStatus{Name: "n2", State: "fenced", Fenced: true}
		x.daemon.Set(after)
		return api.RequestResult{Text: "n2 is to be fenced"}, nil
	}
	text, code := x.fencePeer(t, DefaultTimeout)
	if code != 7 || requests != 1 {
		t.Errorf("exit code %d after %d requests: %s", code, requests, text)
	}
	// Without a daemon the peer's state is unknown.
	x = newScene(t, s)
	x.drbd, x.socket = drbdtest.Kernel(t, "proc/alone"), filepath.Join(t.TempDir(), "none")
	if text, code := x.fencePeer(t, 100*time.Millisecond); code != 1 || !strings.Contains(text, "havend") {
		t.Errorf("no daemon: exit code %d: %s", code, text)
	}
}

// TestFencePeerFrozen: on a Primary with frozen writes the handler waits past its timeout,
// until the peer is fenced or DRBD resumes the writes.
func TestFencePeerFrozen(t *testing.T) {
	for _, c := range []struct {
		name, then string
		fenced     bool
		code       int
	}{
		{"confirmed", "proc/frozen", true, 7},
		{"connected again", "proc/connected", false, 1},
		{"DRBD status unreadable", "", true, 7},
	} {
		t.Run(c.name, func(t *testing.T) {
			for k, v := range map[string]string{"DRBD_RESOURCE": "r0", "DRBD_PEER": "n2"} {
				t.Setenv(k, v)
			}
			then := []byte("no status")
			if c.then != "" {
				then = []byte(drbdtest.Recording(t, c.then))
			}
			s, in := drbdCluster("fencing")
			markOffline(&s)
			x := newScene(t, s)
			x.drbd = drbdtest.Kernel(t, "proc/frozen")
			limit := 500 * time.Millisecond
			var begun time.Time // set at the first request, when the handler's timer already runs
			late := false
			x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
				if begun.IsZero() {
					begun = time.Now()
				}
				if !late {
					late = time.Since(begun) > limit // the handler's timeout has passed
				} else {
					after := s
					after.Nodes = append([]api.NodeStatus(nil), s.Nodes...)
					after.Nodes[1].Fenced = c.fenced
					x.daemon.Set(after)
					if err := os.WriteFile(filepath.Join(x.drbd.Root, "proc/drbd"), then, 0o644); err != nil {
						t.Error(err)
					}
				}
				return control.Configuration{Active: in}, nil
			}
			x.daemon.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) { return api.RequestResult{}, nil }
			text, code := x.fencePeer(t, limit)
			if code != c.code || !strings.Contains(text, "r0: writes stay frozen until the state of n2 is known: timed out: n2 is unresponsive") {
				t.Errorf("exit code %d: %s", code, text)
			}
			if time.Since(begun) < limit {
				t.Error("the handler returned before its timeout")
			}
		})
	}
}

// TestFencePeerEnds: a shutdown ends the handler, frozen writes or not.
func TestFencePeerEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	h := Handler{Client: control.Dial(filepath.Join(t.TempDir(), "none")), Kernel: drbdtest.Kernel(t, "proc/frozen"), Log: func(string) {}}
	if a := h.FencePeer(ctx, Call{Resource: "r0", Peer: "n2"}, time.Minute); a.Code != drbd.PeerUnknown {
		t.Errorf("answered %+v", a)
	}
}

// The agent cannot import these values.
func TestTheHelperAgreesWithTheCommand(t *testing.T) {
	if drbd.DaemonSocket != control.DefaultSocket || drbd.NotManaged != int(api.CodeUsage) {
		t.Errorf("the helper expects %s and the exit code %d", drbd.DaemonSocket, drbd.NotManaged)
	}
}

func TestASuppliedHandlerLetsAnUnmanagedResourceGo(t *testing.T) {
	for _, c := range []struct {
		resource string
		requires config.Requires
		want     bool
	}{{"r0", config.RequiresQuorum, false}, {"r0", config.RequiresNothing, true}, {"r1", config.RequiresQuorum, true}} {
		s, in := drbdCluster(c.requires)
		in.Nodes = []config.Node{{Name: "n1"}, {Name: "n2"}}
		in.Groups[0].Nodes = []string{"n1", "n2"}
		d := Decide(control.Report{Status: s}, &in, Call{Resource: c.resource, Peer: "n2", Supplied: true}, true)
		if (d.Answer.Code == drbd.NotManaged) != c.want {
			t.Errorf("%+v: %+v", c, d)
		}
	}
}

func TestASuppliedHandlerYieldsToTheOperator(t *testing.T) {
	newestOnPeer := api.GroupStatus{Owner: "n2", Outdated: []string{"drbddisk"}, Newest: map[string]string{"drbddisk": "n2"}}
	for name, c := range map[string]struct {
		group         api.GroupStatus
		inMaintenance string // a node, or "cluster"
		noQuorum      bool
		want          bool
	}{
		"unmanaged, on the owner":           {group: api.GroupStatus{Owner: "n1", Unmanaged: true}},
		"unmanaged, promoted by hand":       {group: api.GroupStatus{Owner: "n2", Unmanaged: true}, want: true},
		"the group is in maintenance":       {group: api.GroupStatus{Owner: "n2", Maintenance: true}, want: true},
		"the owner is in maintenance":       {group: api.GroupStatus{Owner: "n2"}, inMaintenance: "n2", want: true},
		"the owner took the quorum with it": {group: api.GroupStatus{Owner: "n2"}, inMaintenance: "cluster", noQuorum: true, want: true},
		"the group is stopped":              {inMaintenance: "n1", want: true},
		"the group is still stopping":       {group: api.GroupStatus{State: api.GroupStopping}, inMaintenance: "n1"},
		"the owner is renewed":              {group: api.GroupStatus{Owner: "n1"}, inMaintenance: "n1"},
		"no maintenance":                    {group: api.GroupStatus{Owner: "n2"}},
		"a former owner":                    {group: newestOnPeer, inMaintenance: "n2"},
	} {
		t.Run(name, func(t *testing.T) {
			s, in := drbdCluster(config.RequiresQuorum)
			c.group.Name = "nfs"
			s.Groups[0] = c.group
			s.Quorum = !c.noQuorum
			s.Maintenance = c.inMaintenance == "cluster"
			markOffline(&s)
			for i := range s.Nodes {
				s.Nodes[i].Maintenance = s.Nodes[i].Name == c.inMaintenance
			}
			for _, supplied := range []bool{true, false} {
				d := Decide(control.Report{Status: s}, &in, Call{Resource: "r0", Peer: "n2", Supplied: supplied}, true)
				if (d.Answer.Code == drbd.NotManaged) != (c.want && supplied) {
					t.Errorf("supplied: %v: %+v", supplied, d)
				}
			}
		})
	}
}

func TestAWaitingHandlerEndsWhenHavenIsRemoved(t *testing.T) {
	kernel := drbdtest.Kernel(t, "proc/frozen")
	ledger := filepath.Join(kernel.Root, "run/haven-drbd.json")
	if err := os.MkdirAll(filepath.Dir(ledger), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(ledger, []byte(`{"resources":[{"name":"r0","peer":"n2"}]}`), 0o644); err != nil {
		t.Fatal(err)
	}
	removed := false
	h := Handler{Client: control.Dial(filepath.Join(t.TempDir(), "none")), Kernel: kernel, Log: func(line string) {
		if strings.Contains(line, "writes stay frozen") {
			removed = os.Remove(ledger) == nil
		}
	}}
	defer h.Client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if a := h.FencePeer(ctx, Call{Resource: "r0", Peer: "n2", Supplied: true}, 100*time.Millisecond); a.Code != drbd.NotManaged || !removed {
		t.Errorf("answered %+v; has waited for the removal: %v", a, removed)
	}
}

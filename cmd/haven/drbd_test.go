package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/agents/drbd"
	"haven/cluster"
	"haven/config"
	"haven/control"
	"haven/control/controltest"
	"haven/process"
)

// recorded fakes drbdadm and drbdsetup. nine is a recorded status of DRBD 9.
type recorded struct{ nine string }

func (r recorded) Run(_ context.Context, c process.Command) (process.Output, error) {
	switch command := filepath.Base(c.Path) + " " + strings.Join(c.Args, " "); command {
	case "drbdadm sh-resources":
		return process.Output{Stdout: "r0\n"}, nil
	case "drbdsetup show all":
		return process.Output{Stdout: "resource r0 { _this_host { volume 0 { device minor 0; } } }\n"}, nil
	case "drbdsetup status --json":
		return process.Output{Stdout: r.nine}, nil
	default:
		return process.Output{Exit: 1, All: fmt.Sprintf("'%s' not defined in your config (for this host).", c.Args[len(c.Args)-1])}, nil
	}
}

// drbdHost fakes a node with DRBD. The recording, from agents/drbd/testdata, becomes
// /proc/drbd or, for DRBD 9, the output of drbdsetup.
func drbdHost(t *testing.T, recording string) *drbd.Kernel {
	t.Helper()
	root := t.TempDir()
	put := func(path, text string, mode os.FileMode) {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	read := func(name string) string {
		b, err := os.ReadFile("../../agents/drbd/testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	put("/usr/sbin/drbdadm", "", 0o755)
	put("/usr/sbin/drbdsetup", "", 0o755)
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	put("/etc/drbd.conf", fmt.Sprintf("resource r0 { disk { fencing resource-and-stonith; } device /dev/drbd0; on %s { address 10.0.0.11:7788; } on n2 { address 10.0.0.12:7788; } }\n", host), 0o644)
	k := &drbd.Kernel{Root: root}
	if strings.HasPrefix(recording, "nine/") {
		put("/proc/drbd", read("nine/version"), 0o644)
		k.Runner = recorded{read(recording)}
		return k
	}
	if recording != "" {
		put("/proc/drbd", read(recording), 0o644)
	}
	k.Runner = recorded{}
	return k
}

func TestDRBDStatus(t *testing.T) {
	var b strings.Builder
	for _, recording := range []string{"proc/connected", "proc/source", "proc/target", "proc/alone", "proc/outdated", "proc/new", "proc/standalone", "proc/detached", "proc/down", "", "nine/source.json", "nine/noquorum.json", "nine/tiebreaker.json"} {
		x := newScene(t, office())
		x.drbd = drbdHost(t, recording)
		b.WriteString(x.show(t, "drbd status"))
	}
	x := newScene(t, office())
	x.drbd = drbdHost(t, "proc/source")
	b.WriteString(x.show(t, "drbd status r1", "--json drbd status r0", "drbd", "drbd status r0 r1"))
	golden(t, "drbd", b.String())
}

// disks returns a cluster in which n1 owns a group with a DRBD resource.
func disks(requires config.Requires) (cluster.Status, config.Cluster) {
	s := office()
	s.Groups = s.Groups[1:]
	s.Groups[0].Name, s.Groups[0].Requires = "nfs", string(requires)
	c := officeConfig()
	c.Groups = []config.Group{{Name: "nfs", Nodes: []string{"n1", "n2"}, Requires: requires, Resources: []config.Resource{{Name: "drbddisk", Agent: "drbddisk", Args: []string{"r0"}}}}}
	return s, c
}

// fallenSilent marks n2 as silent.
func fallenSilent(s *cluster.Status) *cluster.NodeStatus {
	s.Nodes[1] = cluster.NodeStatus{Name: "n2", State: "offline", Voter: true, Silent: 4_000}
	return &s.Nodes[1]
}

// TestJudgePeer: the cluster's view of the peer decides the next step and the answer to
// DRBD.
func TestJudgePeer(t *testing.T) {
	for _, c := range []struct {
		name     string
		requires config.Requires
		change   func(s *cluster.Status, c *config.Cluster)
		mayFence bool
		next     peerNext
		code     int
	}{
		{"online", "fencing", nil, true, peerAsk, 0},
		{"online, and no coordinator", "fencing", func(s *cluster.Status, _ *config.Cluster) { s.Quorum = false }, true, peerAsk, 0},
		{"silent, and no coordinator", "nothing", func(s *cluster.Status, _ *config.Cluster) { fallenSilent(s); s.Quorum = false }, true, peerWait, 0},
		{"fenced, and no coordinator", "fencing", func(s *cluster.Status, _ *config.Cluster) { fallenSilent(s).Fenced = true; s.Quorum = false }, true, peerWait, 0},
		{"fenced", "fencing", func(s *cluster.Status, _ *config.Cluster) { n := fallenSilent(s); n.State, n.Fenced = "fenced", true }, true, peerKnown, 7},
		{"left", "fencing", func(s *cluster.Status, _ *config.Cluster) { fallenSilent(s).State = "left" }, true, peerKnown, 5},
		{"booting", "fencing", func(s *cluster.Status, _ *config.Cluster) { fallenSilent(s).State = "pending" }, true, peerWait, 0},
		{"silent", "fencing", func(s *cluster.Status, c *config.Cluster) {
			fallenSilent(s)
			c.Fencing = []config.FenceDevice{{Name: "x", Targets: []string{"n2"}}}
		}, true, peerFence, 0},
		{"silent, no device", "fencing", func(s *cluster.Status, _ *config.Cluster) { fallenSilent(s) }, true, peerWait, 0},
		{"silent, resource-only", "fencing", func(s *cluster.Status, c *config.Cluster) {
			fallenSilent(s)
			c.Fencing = []config.FenceDevice{{Name: "x", Targets: []string{"n2"}}}
		}, false, peerWait, 0},
		{"being fenced", "fencing", func(s *cluster.Status, c *config.Cluster) {
			fallenSilent(s).Fencing = &cluster.FencingStatus{State: "in-progress", Why: "nfs requires fencing"}
			c.Fencing = []config.FenceDevice{{Name: "x", Targets: []string{"n2"}}}
		}, true, peerWait, 0},
		{"takeover", "nothing", func(s *cluster.Status, _ *config.Cluster) { fallenSilent(s) }, true, peerKnown, 5},
		{"majority, and it is ours", "quorum", func(s *cluster.Status, _ *config.Cluster) { fallenSilent(s) }, true, peerKnown, 5},
		{"majority, and it is not ours", "quorum", func(s *cluster.Status, _ *config.Cluster) { fallenSilent(s); s.Groups[0].Owner = "n2" }, true, peerWait, 0},
		{"no group has it", "nothing", func(s *cluster.Status, c *config.Cluster) { fallenSilent(s); c.Groups = nil }, true, peerKnown, 1},
		{"peer is not a cluster node", "nothing", func(s *cluster.Status, _ *config.Cluster) { s.Nodes = s.Nodes[:1] }, true, peerKnown, 1},
	} {
		s, in := disks(c.requires)
		if c.change != nil {
			c.change(&s, &in)
		}
		v := judgePeer(control.Report{Status: s}, &in, peerCall{"r0", "n2"}, c.mayFence)
		if v.next != c.next || v.answer.Code != c.code {
			t.Errorf("%s: %+v, want next %d, code %d", c.name, v, c.next, c.code)
		}
		if v.next != peerAsk && v.text+v.answer.Text == "" {
			t.Errorf("%s: no reason is given", c.name)
		}
	}
}

// reaching is a daemon that reaches the DRBD of other nodes.
type reaching struct {
	*controltest.Daemon
	outdate func(ctx context.Context, o control.Outdating) (control.Outdated, error)
}

func (r reaching) Outdate(ctx context.Context, o control.Outdating) (control.Outdated, error) {
	return r.outdate(ctx, o)
}

// TestFencePeer runs the handler as DRBD does: the input is in the environment, and the
// answer is the exit code.
func TestFencePeer(t *testing.T) {
	type outdated = func(ctx context.Context, o control.Outdating) (control.Outdated, error)
	answer := func(code int) outdated {
		return func(_ context.Context, o control.Outdating) (control.Outdated, error) {
			if o != (control.Outdating{Node: "n2", Resource: "r0"}) {
				return control.Outdated{}, fmt.Errorf("asked for %+v", o)
			}
			return control.Outdated{Code: code, Text: "says so"}, nil
		}
	}
	eight := map[string]string{"DRBD_RESOURCE": "r0", "DRBD_PEER": "n2", "DRBD_PEERS": "n2", "DRBD_MINOR": "0"}
	for _, c := range []struct {
		name    string
		env     map[string]string
		outdate outdated
		change  func(s *cluster.Status)
		limit   string
		refused cluster.OrderResult // result of OrderNewest
		code    int
		text    string
		alone   bool // the log must record that only this node has the newest data
	}{
		{name: "outdated", env: eight, outdate: answer(4), code: 4, text: "r0: fence-peer n2 answers 4: n2: says so"},
		{name: "DRBD 9", env: map[string]string{"DRBD_RESOURCE": "r0", "DRBD_MY_NODE_ID": "0", "DRBD_PEER_NODE_ID": "1", "DRBD_NODE_ID_0": "n1", "DRBD_NODE_ID_1": "n2"}, outdate: answer(4), code: 4},
		{name: "8.3", env: map[string]string{"DRBD_RESOURCE": "r0", "DRBD_PEERS": "n2"}, outdate: answer(3), code: 3},
		{name: "primary", env: eight, outdate: answer(6), code: 6},
		{name: "state unknown", env: eight, outdate: answer(1), limit: "500ms", code: 1, text: "not known in time: n2: says so"},
		{name: "silent", env: eight, change: func(s *cluster.Status) { fallenSilent(s) }, limit: "500ms", code: 1, text: "haven node confirm-fenced n2"},
		{name: "fenced", env: eight, change: func(s *cluster.Status) { fallenSilent(s).Fenced = true }, code: 7, alone: true},
		{name: "fenced, and newer", env: eight, change: func(s *cluster.Status) { fallenSilent(s).Fenced = true },
			refused: cluster.OrderResult{Code: 113, Text: "n2 alone has the newest data"}, code: 1, text: "n2 alone has the newest data", alone: true},
		{name: "fenced, and no majority", env: eight, change: func(s *cluster.Status) { fallenSilent(s).Fenced = true }, limit: "500ms",
			refused: cluster.OrderResult{Code: 106, Text: "no coordinator"}, code: 1, text: "not known in time: no coordinator", alone: true},
		{name: "left", env: eight, change: func(s *cluster.Status) { fallenSilent(s).State = "left" }, code: 4, alone: true},
		{name: "its disk is replaced", env: eight, outdate: answer(5), code: 4, text: "says so", alone: true},
		{name: "by hand", env: map[string]string{}, code: 64, text: "this is a handler that DRBD calls"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, key := range []string{"DRBD_RESOURCE", "DRBD_PEER", "DRBD_PEERS", "DRBD_PEER_NODE_ID"} {
				t.Setenv(key, "")
			}
			for k, v := range c.env {
				t.Setenv(k, v)
			}
			s, in := disks("fencing")
			if c.change != nil {
				c.change(&s)
			}
			x := newScene(t, s)
			x.drbd = drbdHost(t, "proc/alone")
			x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) { return control.Configuration{InForce: in}, nil }
			remembered := false
			x.daemon.OrderFunc = func(_ context.Context, o cluster.Order) (cluster.OrderResult, error) {
				if o.Verb != cluster.OrderNewest || o.Group != "nfs" || o.Resource != "drbddisk" || o.Node != "n1" {
					t.Errorf("ordered %+v", o)
				}
				remembered = true
				return c.refused, nil
			}
			x.socket = controltest.Serve(t, reaching{x.daemon, c.outdate}, x.journal)
			if c.limit == "" {
				c.limit = "20s"
			}
			text, code := x.haven(t, "drbd", "fence-peer", "--timeout", c.limit)
			if code != c.code || !strings.Contains(text, c.text) {
				t.Errorf("exit code %d, want %d: %s", code, c.code, text)
			}
			if remembered != c.alone {
				t.Errorf("OrderNewest was sent: %v", remembered)
			}
		})
	}
}

// TestPromotedByHand: "drbdadm primary" on a node that does not own the group must not
// outdate the peer's copy, which may be newer.
func TestPromotedByHand(t *testing.T) {
	t.Setenv("DRBD_RESOURCE", "r0")
	t.Setenv("DRBD_PEER", "n2")
	s, in := disks("fencing")
	s.Groups[0].Owner = ""
	x := newScene(t, s)
	x.drbd = drbdHost(t, "proc/consistent")
	x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) { return control.Configuration{InForce: in}, nil }
	x.socket = controltest.Serve(t, reaching{x.daemon, func(context.Context, control.Outdating) (control.Outdated, error) {
		t.Error("the peer was asked to outdate its copy")
		return control.Outdated{Code: 4}, nil
	}}, x.journal)
	if text, code := x.haven(t, "drbd", "fence-peer", "--timeout", "500ms"); code != 1 || !strings.Contains(text, "the copy on n2 may be newer") {
		t.Errorf("exit code %d: %s", code, text)
	}
}

// TestFencePeerOrdersFencing: with resource-and-stonith the handler orders the fencing of a
// silent peer once, and waits for the result.
func TestFencePeerOrdersFencing(t *testing.T) {
	for k, v := range map[string]string{"DRBD_RESOURCE": "r0", "DRBD_PEER": "n2"} {
		t.Setenv(k, v)
	}
	s, in := disks("fencing")
	fallenSilent(&s)
	in.Fencing = []config.FenceDevice{{Name: "ipmi2", Targets: []string{"n2"}}}
	x := newScene(t, s)
	x.drbd = drbdHost(t, "proc/alone")
	x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) { return control.Configuration{InForce: in}, nil }
	orders := 0
	x.daemon.OrderFunc = func(_ context.Context, o cluster.Order) (cluster.OrderResult, error) {
		if o.Verb == cluster.OrderNewest {
			return cluster.OrderResult{}, nil
		}
		orders++
		if o.Verb != cluster.OrderFence || o.Node != "n2" {
			t.Errorf("ordered %+v", o)
		}
		after := s
		after.Nodes = append([]cluster.NodeStatus(nil), s.Nodes...)
		after.Nodes[1] = cluster.NodeStatus{Name: "n2", State: "fenced", Fenced: true}
		x.daemon.Set(after)
		return cluster.OrderResult{Text: "n2 is to be fenced"}, nil
	}
	text, code := x.haven(t, "drbd", "fence-peer")
	if code != 7 || orders != 1 {
		t.Errorf("exit code %d after %d orders: %s", code, orders, text)
	}
	// Without a daemon the peer's state is unknown.
	x = newScene(t, s)
	x.drbd, x.socket = drbdHost(t, "proc/alone"), ""
	if text, code := x.haven(t, "drbd", "fence-peer", "--timeout", "100ms"); code != 1 || !strings.Contains(text, "havend") {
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
				var err error
				if then, err = os.ReadFile("../../agents/drbd/testdata/" + c.then); err != nil {
					t.Fatal(err)
				}
			}
			s, in := disks("fencing")
			fallenSilent(&s)
			x := newScene(t, s)
			x.drbd = drbdHost(t, "proc/frozen")
			limit := 500 * time.Millisecond
			var begun time.Time // set at the first request, when the command's timer already runs
			late := false
			x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
				if begun.IsZero() {
					begun = time.Now()
				}
				if !late {
					late = time.Since(begun) > limit // the command's timeout has passed
				} else {
					after := s
					after.Nodes = append([]cluster.NodeStatus(nil), s.Nodes...)
					after.Nodes[1].Fenced = c.fenced
					x.daemon.Set(after)
					if err := os.WriteFile(filepath.Join(x.drbd.Root, "proc/drbd"), then, 0o644); err != nil {
						t.Error(err)
					}
				}
				return control.Configuration{InForce: in}, nil
			}
			x.daemon.OrderFunc = func(context.Context, cluster.Order) (cluster.OrderResult, error) { return cluster.OrderResult{}, nil }
			text, code := x.haven(t, "drbd", "fence-peer", "--timeout", limit.String())
			if code != c.code || !strings.Contains(text, "r0: writes stay frozen until the state of n2 is known: not known in time: n2 is silent") {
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
	c := &cli{socket: filepath.Join(t.TempDir(), "none")}
	f := fencePeer{peerCall: peerCall{"r0", "n2"}, client: c.client(), kernel: drbdHost(t, "proc/frozen"), note: func(string) {}}
	if a := f.run(ctx, time.Minute); a.Code != drbd.PeerUnknown {
		t.Errorf("answered %+v", a)
	}
}

// TestFencePeerFallsSilent: the handler stops waiting for a peer that dies during the
// outdate request.
func TestFencePeerFallsSilent(t *testing.T) {
	for k, v := range map[string]string{"DRBD_RESOURCE": "r0", "DRBD_PEER": "n2"} {
		t.Setenv(k, v)
	}
	s, in := disks("fencing")
	x := newScene(t, s)
	x.drbd = drbdHost(t, "proc/alone")
	x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) { return control.Configuration{InForce: in}, nil }
	x.daemon.OrderFunc = func(context.Context, cluster.Order) (cluster.OrderResult, error) { return cluster.OrderResult{}, nil }
	x.socket = controltest.Serve(t, reaching{x.daemon, func(ctx context.Context, _ control.Outdating) (control.Outdated, error) {
		after := s
		after.Nodes = append([]cluster.NodeStatus(nil), s.Nodes...)
		after.Nodes[1] = cluster.NodeStatus{Name: "n2", State: "fenced", Fenced: true}
		x.daemon.Set(after)
		<-ctx.Done()
		return control.Outdated{}, ctx.Err()
	}}, x.journal)
	if text, code := x.haven(t, "drbd", "fence-peer", "--timeout", "15s"); code != 7 {
		t.Errorf("exit code %d: %s", code, text)
	}
}

func TestUnfencePeer(t *testing.T) {
	t.Setenv("DRBD_RESOURCE", "r0")
	t.Setenv("DRBD_PEER", "n1")
	x := newScene(t, office())
	if text, code := x.haven(t, "drbd", "unfence-peer"); code != 0 || !strings.Contains(text, "r0: this node's copy has been brought up to date from n1") {
		t.Errorf("exit code %d: %s", code, text)
	}
}

package main

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/test/chaos/campaign"
	"haven/test/lab"
	"haven/test/support/machine"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == serviceCommand {
		os.Exit(serviceMain(os.Args[2:]))
	}
	lab.Main(m.Run)
}

// watched builds a harness without daemons: two nodes, a group "web" with two services, and
// all observers.
func watched(t *testing.T, requires string) (*harness, *observer) {
	t.Helper()
	machine.Require(t, machine.Namespaces)
	dir, remove, err := lab.MemoryDir()
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	g := group{name: "web", preferred: "n1", address: netip.MustParseAddr("10.77.1.100"), services: []string{"web1", "web2"}, requires: requires}
	r := &harness{
		clusterSpec: clusterSpec{shape: shape{nodes: []string{"n1", "n2"}}, timing: timings[0], links: 1, groups: []group{g}},
		dir:         dir, hosts: map[string]*host{"n1": {}, "n2": {}}, baselineFiles: map[int]int{},
		closed: make(chan struct{}), remove: remove, log: campaign.NewLog("test", false), stats: &campaign.Stats{},
	}
	etc := map[string]string{"ha.d/resource.d/svc": serviceScript(self, dir)}
	if r.lab, err = lab.New(lab.Topology{Nodes: []lab.NodeSpec{{Name: "n1", Etc: etc}, {Name: "n2", Etc: etc}}, Dir: dir}); err != nil {
		t.Fatal(err)
	}
	if r.serviceLog, err = newServiceLog(dir, r.neighbours); err != nil {
		t.Fatal(err)
	}
	r.net, r.model = newNetwork(r.lab, 1), newModel()
	r.sampler, r.stalls = newAddressSampler(r.lab.Nodes(), []netip.Addr{g.address}), lab.WatchStalls()
	t.Cleanup(r.release)
	o, err := r.observe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(o.stop)
	return r, o
}

// service runs the resource script of a service on a node.
func (r *harness) service(t *testing.T, node, name, action string) {
	t.Helper()
	if out, err := r.lab.Node(node).Run(commandTimeout, "/etc/ha.d/resource.d/svc", name, action); err != nil {
		t.Fatalf("%s %s on %s: %v: %s", name, action, node, err, out)
	}
}

func expect(t *testing.T, wrong []string, words ...string) {
	t.Helper()
	text := strings.Join(wrong, "\n")
	for _, w := range words {
		if !strings.Contains(text, w) {
			t.Errorf("no audit reports %q:\n%s", w, text)
		}
	}
	if len(words) == 0 && len(wrong) > 0 {
		t.Errorf("an audit complains:\n%s", text)
	}
}

// A group that runs as it should: no audit complains.
func TestOneOwnerPasses(t *testing.T) {
	r, o := watched(t, "fencing")
	web := netip.PrefixFrom(r.groups[0].address, 24)
	for _, node := range []string{"n1", "n2"} {
		if err := r.lab.Node(node).AddAddress(0, web); err != nil {
			t.Fatal(err)
		}
		r.service(t, node, "web1", "start")
		r.service(t, node, "web2", "start")
		if err := lab.Eventually(commandTimeout, func() error { return r.checkPlacement(r.groups[0], []string{node}) }); err != nil {
			t.Error(err)
		}
		r.service(t, node, "web2", "stop")
		r.service(t, node, "web1", "stop")
		if err := r.lab.Node(node).RemoveAddress(r.groups[0].address); err != nil {
			t.Fatal(err)
		}
	}
	o.stop()
	expect(t, r.serviceLog.takeViolations())
	expect(t, r.auditOwners(o, []string{"power cut"}))
}

// The lock, the kernels and ARP each detect two owners. No fault excuses two owners of a
// group that requires fencing.
func TestTwoOwnersAreSeen(t *testing.T) {
	for _, requires := range []string{"fencing", "quorum", "nothing"} {
		t.Run(requires, func(t *testing.T) {
			r, o := watched(t, requires)
			web := netip.PrefixFrom(r.groups[0].address, 24)
			for _, node := range []string{"n1", "n2"} {
				if err := r.lab.Node(node).AddAddress(0, web); err != nil {
					t.Fatal(err)
				}
				r.service(t, node, "web1", "start")
			}
			words := []string{"the kernels had 10.77.1.100", "ARP was answered for 10.77.1.100", "service web1 ran"}
			if requires != "nothing" {
				words = append(words, "was started on n2 while held by n1")
			}
			var wrong []string
			stalls := r.stalls
			r.stalls = new(lab.Stalls) // on a busy machine they would excuse the overlap
			_ = lab.Eventually(commandTimeout, func() error {
				wrong = r.auditOwners(o, []string{"power cut"})
				text := strings.Join(wrong, "\n")
				if slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(text, w) }) {
					return fmt.Errorf("some findings are still missing")
				}
				return nil
			})
			o.stop()
			r.stalls = stalls
			expect(t, wrong, words...)
			if err := r.checkPlacement(r.groups[0], []string{"n1", "n2"}); err == nil {
				t.Error("inOnePlace accepts two owners")
			}
			// A partition excuses two owners for a while, if the group requires nothing.
			unclear := r.auditOwners(o, []string{"cut off"})
			if requires == "nothing" && len(unclear) > 0 {
				t.Errorf("not excused: %v", unclear)
			}
			if requires != "nothing" && len(unclear) == 0 {
				t.Error("excused by a partition")
			}
			// A hanging stop does not excuse a group that requires quorum or fencing.
			r.hung = []hang{{"web", "n1", span{o.begin, time.Now()}}}
			hung := r.auditOwners(o, []string{"cut off", "stop hangs"})
			if (requires != "nothing") != strings.Contains(strings.Join(hung, "\n"), "service web1 ran") {
				t.Errorf("with a stop that hangs: %v", hung)
			}
		})
	}
}

// The service log detects starts and stops in the wrong order.
func TestRequestIsSeen(t *testing.T) {
	r, _ := watched(t, "nothing")
	r.service(t, "n1", "web2", "start")
	expect(t, r.serviceLog.takeViolations(), "web2 was started on n1 before web1")
	r.service(t, "n1", "web1", "start")
	expect(t, r.serviceLog.takeViolations(), "web1 was started on n1 while web2")
	r.service(t, "n1", "web1", "stop")
	expect(t, r.serviceLog.takeViolations(), "web1 was stopped on n1 before web2")
	if len(r.serviceLog.nodesRunning("web1")) > 0 {
		t.Error("web1 still runs after its stop")
	}
}

// If the stop hangs on a cut-off owner, its services run until the operator steps in. The
// audit excuses these services, but not the address, other groups or other nodes.
func TestHangingStopExplainsOverlap(t *testing.T) {
	r, o := watched(t, "nothing")
	web, long := r.groups[0], span{o.begin, o.begin.Add(time.Minute)}
	r.hosts["n3"] = &host{}
	r.hung = []hang{{"web", "n1", long}}
	for _, c := range []struct {
		what    string
		g       group
		d       overlap
		service bool
		unclear bool
		excused bool
	}{
		{"its services", web, overlap{"n1", "n2", long}, true, true, true},
		{"... on the other side", web, overlap{"n2", "n1", long}, true, true, true},
		{"long after", web, overlap{"n1", "n2", span{long.from, long.to.Add(time.Minute)}}, true, true, false},
		{"its address", web, overlap{"n1", "n2", long}, false, true, false},
		{"another group", group{name: "mail"}, overlap{"n1", "n2", long}, true, true, false},
		{"other nodes", web, overlap{"n2", "n3", long}, true, true, false},
		{"without a cut", web, overlap{"n1", "n2", long}, true, false, false},
	} {
		if bad, limit := r.unexplainedOverlap(c.g, c.d, c.service, circumstances{ambiguous: c.unclear}, o.begin); (bad <= limit) != c.excused {
			t.Errorf("%s: not excused %v, allowed %v", c.what, bad, limit)
		}
	}
}

// The file hang.NODE.SERVICE makes a stop hang.
func TestStopHangs(t *testing.T) {
	r, _ := watched(t, "nothing")
	r.service(t, "n1", "web1", "start")
	if err := os.WriteFile(filepath.Join(r.dir, "hang.n1.web1"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := r.lab.Node("n1").Run(300*time.Millisecond, "/etc/ha.d/resource.d/svc", "web1", "stop"); err == nil {
		t.Error("the stop has succeeded")
	}
	if on := r.serviceLog.nodesRunning("web1"); !reflect.DeepEqual(on, []string{"n1"}) {
		t.Errorf("web1 runs on %v", on)
	}
}

// An acknowledged request must show in the status. A refused request need not.
func TestModel(t *testing.T) {
	status := func(wanted, standby bool, banned ...string) api.Status {
		s := api.Status{
			Nodes:  []api.NodeStatus{{Name: "n1", Standby: standby}, {Name: "n2"}},
			Groups: []api.GroupStatus{{Name: "web", Wanted: wanted}},
		}
		for _, n := range banned {
			s.Groups[0].Bans = append(s.Groups[0].Bans, api.Ban{Node: n})
		}
		return s
	}
	nodes := []string{"n1", "n2"}
	b := newModel()
	done, alone, refused := api.RequestResult{}, api.RequestResult{Alone: true}, api.RequestResult{Code: 113}
	b.record(api.Request{Verb: api.RequestStop, Group: "web"}, nodes, done, nil)
	b.record(api.Request{Verb: api.RequestBan, Group: "web", Node: "n1"}, nodes, done, nil)
	b.record(api.Request{Verb: api.RequestStart, Group: "web"}, nodes, refused, nil)
	expect(t, b.reconcile("n1", status(false, false, "n1")))
	if may := b.eligibleNodes("web", nodes); may != nil {
		t.Errorf("a stopped group may run on %v", may)
	}
	expect(t, b.reconcile("n2", status(true, false, "n1")), `order "stop web" was acknowledged`)
	b.record(api.Request{Verb: api.RequestStandby, Node: "n1"}, nodes, alone, nil)
	expect(t, b.reconcile("n1", status(true, true, "n1")))
	expect(t, b.reconcile("n2", status(true, false, "n1")), `order "standby n1" was acknowledged`)
	b.record(api.Request{Verb: api.RequestClear, Group: "web"}, nodes, done, nil)
	expect(t, b.reconcile("n1", status(true, false)))
	if may := b.eligibleNodes("web", nodes); !reflect.DeepEqual(may, nodes) {
		t.Errorf("it may run on %v", may)
	}
}

// The same seed draws the same cluster and the same kinds of steps.
func TestSeedsRepeat(t *testing.T) {
	seen := map[string]bool{}
	for seed := uint64(1); seed < 300; seed++ {
		a, b := generateCluster(seed, shapes), generateCluster(seed, shapes)
		if !reflect.DeepEqual(a, b) {
			t.Fatalf("seed %d draws %v and %v", seed, a, b)
		}
		for n := range 5 {
			x, y := generateStep(a, n), generateStep(b, n)
			if !reflect.DeepEqual(x.kinds(), y.kinds()) {
				t.Fatalf("seed %d, step %d: %v and %v", seed, n, x.kinds(), y.kinds())
			}
			for _, k := range x.kinds() {
				seen[k] = true
			}
		}
		seen[a.name] = true
	}
	for _, want := range append(ambiguousFaults, neverFenced...) {
		if !seen[want] {
			t.Errorf("%q is never drawn", want)
		}
	}
	for _, s := range shapes {
		if !seen[s.name] {
			t.Errorf("%q is never drawn", s.name)
		}
	}
}

func TestSpans(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	s := span{at(0), at(10)}
	for _, c := range []struct {
		others []span
		left   time.Duration
	}{
		{nil, 10 * time.Second},
		{[]span{{at(2), at(4)}}, 8 * time.Second},
		{[]span{{at(3), at(5)}, {at(2), at(4)}}, 7 * time.Second},
		{[]span{{at(-5), at(1)}, {at(9), at(20)}}, 8 * time.Second},
		{[]span{{at(-5), at(20)}}, 0},
		{[]span{{at(20), at(30)}, {at(-3), at(0)}}, 10 * time.Second},
	} {
		if got := total(s.subtract(c.others)); got != c.left {
			t.Errorf("without %v: %v, not %v", c.others, got, c.left)
		}
	}
}

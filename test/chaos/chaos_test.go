package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/config/haventoml"
	"haven/test/chaos/campaign"
	"haven/test/chaos/draft"
	"haven/test/chaos/observer"
	"haven/test/chaos/site"
	"haven/test/chaos/span"
	"haven/test/lab"
	"haven/test/support/machine"
)

func TestMain(m *testing.M) {
	runRole()
	lab.Main(m.Run)
}

const testTimeout = 10 * time.Second

// drawn returns the cluster of a seed, and the context that its audit cancels.
func drawn(t *testing.T, m mix, seed uint64) (*cluster, context.Context) {
	t.Helper()
	aborted, abort := context.WithCancelCause(t.Context())
	trial := &campaign.Trial{Seed: seed, Log: campaign.NewLog("test", false), Stats: new(campaign.Stats), Abort: abort}
	all, _ := campaign.Matching("")
	c, err := drawCluster(t.Context(), trial, []mix{m}, campaign.Options{Only: all})
	if err != nil {
		t.Fatal(err)
	}
	return c, aborted
}

// watched returns a step of three machines without daemons. Their only group has an address and two units.
func watched(t *testing.T, requires string) (*step, context.Context) {
	t.Helper()
	machine.Require(t, machine.Namespaces)
	m := faultsMix
	m.shapes = []shape{{nodes: 3}}
	m.configure = func(_ *rand.Rand, s shape) *draft.File {
		f := s.newFile(1)
		f.Timing = shortTimings[0]
		f.Options[web] = draft.Options{Requires: requires, Resources: []string{web.Address(0).String(), web.Unit(1), web.Unit(2)}}
		f.Add(web, "n1")
		return f
	}
	c, aborted := drawn(t, m, 1)
	if err := c.openSite(""); err != nil {
		t.Fatal(err)
	}
	c.stalls.Stop()
	c.stalls = new(lab.Stalls) // on a busy machine they would excuse an overlap
	t.Cleanup(c.site.Close)
	t.Cleanup(c.observer.Close)

	window, err := c.observer.Watch([]netip.Addr{web.Address(0)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(window.Stop)
	return &step{cluster: c, window: window}, aborted
}

// pretend makes the step look as if it had played an action.
func (s *step) pretend(name string) *step {
	s.actors = nil
	s.add(actions[slices.IndexFunc(actions, func(a action) bool { return a.name == name })], 0)
	return s
}

// unit runs the script of a unit on a node.
func (s *step) unit(t *testing.T, node string, number int, operation string) {
	t.Helper()
	if err := s.site.Machine(node).Exec(t.Context(), observer.UnitDir+web.Unit(number)+" "+operation); err != nil {
		t.Fatalf("%s of unit %d on %s: %v", operation, number, node, err)
	}
}

func (s *step) addAddress(t *testing.T, node string) {
	t.Helper()
	if err := s.site.Machine(node).AddAddress(0, netip.PrefixFrom(web.Address(0), 24)); err != nil {
		t.Fatal(err)
	}
}

// reports returns nil if err has all the phrases, or if there is neither an error nor a phrase.
func reports(err error, phrases ...string) error {
	for _, phrase := range phrases {
		if !strings.Contains(fmt.Sprint(err), phrase) {
			return errors.Join(fmt.Errorf("no audit reports %q", phrase), err)
		}
	}
	if len(phrases) == 0 {
		return err
	}
	return nil
}

func expect(t *testing.T, err error, phrases ...string) {
	t.Helper()
	if err := reports(err, phrases...); err != nil {
		t.Error(err)
	}
}

// A group that runs as it should: no audit complains.
func TestOneOwnerPasses(t *testing.T) {
	s, aborted := watched(t, "fencing")
	for _, node := range []string{"n1", "n2"} {
		s.addAddress(t, node)
		s.unit(t, node, 1, "start")
		s.unit(t, node, 2, "start")
		_, err := s.checkServesOn(s.active.Lines[0], node)
		expect(t, errors.Join(err, s.auditOrphans()))
		s.unit(t, node, 2, "stop")
		s.unit(t, node, 1, "stop")
		expect(t, s.site.Machine(node).RemoveAddress(web.Address(0)))
	}
	expect(t, errors.Join(s.auditRecords(), s.pretend("power-cut").auditOwners(), context.Cause(aborted)))
}

// The lock, the kernels and ARP each detect two owners. No fault excuses two owners, unless the group requires nothing.
func TestTwoOwnersAreSeen(t *testing.T) {
	for _, requires := range []string{"fencing", "quorum", "", "nothing"} {
		t.Run(requires, func(t *testing.T) {
			s, aborted := watched(t, requires)
			tolerant := requires == "nothing"
			s.unit(t, "n1", 1, "start")
			s.unit(t, "n2", 1, "start")
			if tolerant {
				expect(t, context.Cause(aborted))
			} else {
				expect(t, context.Cause(aborted), "g1-unit1 was started on n2 while it ran on n1")
			}

			s.addAddress(t, "n1")
			s.addAddress(t, "n2")
			evidence := []string{"the kernels had 10.77.1.110", "ARP was answered for 10.77.1.110", "service g1-unit1 ran"}
			expect(t, lab.Eventually(testTimeout, func() error { return reports(s.pretend("power-cut").auditOwners(), evidence...) }))
			_, err := s.checkServesOn(s.active.Lines[0], "n1", "n2")
			expect(t, err, "is on [n1 n2]")

			// A partition and a hanging stop excuse two owners for a while, if the group requires nothing.
			s.hangs = []hang{{web, "n1", span.Since(s.window.Begin)}}
			if err := s.pretend("cut-off").auditOwners(); tolerant {
				expect(t, err)
			} else {
				expect(t, err, evidence...)
			}
		})
	}
}

func TestAnAddressOnTwoMachinesEndsTheTest(t *testing.T) {
	s, aborted := watched(t, "")
	s.addAddress(t, "n1")
	s.addAddress(t, "n2")
	expect(t, lab.Eventually(testTimeout, func() error { return reports(context.Cause(aborted), "two owners", "have 10.77.1.110") }))
}

// A second mount breaks the first promise, unless the administrator has made it.
func TestASecondMountIsSeen(t *testing.T) {
	s, aborted := watched(t, "fencing")
	administrator := &actor{step: s, ctx: t.Context(), random: s.newRandom(partActors)}
	for _, node := range []string{"n1", "n2"} {
		administrator.mount(s.site.Machine(node))
	}
	if on := s.observer.Holders(storage.Disk()); !slices.Equal(on, []string{"n1", "n2"}) {
		t.Errorf("the disk is mounted on %v", on)
	}

	expect(t, s.site.Machine("n3").Exec(t.Context(), "mkdir /root/g1-disk && mount -t tmpfs g1-disk /root/g1-disk"))
	expect(t, lab.Eventually(testTimeout, func() error {
		return reports(context.Cause(aborted), string(campaign.NoSecondStart), "g1-disk was mounted on n3 while")
	}))
}

// The observer detects starts and stops in the wrong order, unless an edit allows that order.
func TestOrderIsChecked(t *testing.T) {
	s, _ := watched(t, "nothing")
	s.observer.AllowOrder([]string{web.Unit(2), web.Unit(1)})
	s.unit(t, "n2", 2, "start")
	s.unit(t, "n2", 2, "stop")
	expect(t, s.auditRecords())

	s.observer.SetOrder(s.active.Order()...)
	s.unit(t, "n1", 2, "start")
	expect(t, s.auditRecords(), "g1-unit2 was started on n1 before g1-unit1")
	s.unit(t, "n1", 1, "start")
	expect(t, s.auditRecords(), "g1-unit1 was started on n1 while g1-unit2")
	s.unit(t, "n1", 1, "stop")
	expect(t, s.auditRecords(), "g1-unit1 was stopped on n1 before g1-unit2")
	if on := s.observer.Holders(web.Unit(1)); len(on) > 0 {
		t.Errorf("the unit still runs on %v after its stop", on)
	}
}

func TestTracesAreSeen(t *testing.T) {
	s, _ := watched(t, "nothing")
	expect(t, s.observer.Release(web.Unit(1)))
	s.unit(t, "n1", 1, "status")
	expect(t, s.auditRecords(), "released resource: status of g1-unit1 on n1")

	expect(t, s.site.Machine("n2").Exec(t.Context(), "echo 'panic: test' >"+site.LogPipe+"; sleep 100 >/dev/null 2>&1 &"))
	expect(t, s.auditOrphans(), "on n2 is an orphan")
	expect(t, s.auditRecords(), `havend on n2 printed "panic: "`)
}

// If the stop hangs on a cut-off owner, its services run until the operator steps in. The audit excuses these services,
// but not the address, other groups or other nodes.
func TestHangingStopExplainsOverlap(t *testing.T) {
	s, _ := watched(t, "nothing")
	s.settings.Options[gateway] = draft.Options{Requires: "nothing"}
	long := span.Span{From: s.window.Begin, To: s.window.Begin.Add(time.Minute)}
	s.hangs = []hang{{web, "n1", long}}
	for _, c := range []struct {
		what    string
		group   draft.Group
		overlap observer.Overlap
		action  string
		excused bool
	}{
		{"its services", web, observer.Overlap{Span: long, A: "n1", B: "n2", IsService: true}, "cut-off", true},
		{"... on the other side", web, observer.Overlap{Span: long, A: "n2", B: "n1", IsService: true}, "cut-off", true},
		{"long after", web, observer.Overlap{Span: long.Extend(time.Minute), A: "n1", B: "n2", IsService: true}, "cut-off", false},
		{"its address", web, observer.Overlap{Span: long, A: "n1", B: "n2"}, "cut-off", false},
		{"another group", gateway, observer.Overlap{Span: long, A: "n1", B: "n2", IsService: true}, "cut-off", false},
		{"other nodes", web, observer.Overlap{Span: long, A: "n2", B: "n3", IsService: true}, "cut-off", false},
		{"without a cut", web, observer.Overlap{Span: long, A: "n1", B: "n2", IsService: true}, "stop-hangs", false},
	} {
		if bad, limit := s.pretend(c.action).unexplainedOverlap(c.group, c.overlap); (bad <= limit) != c.excused {
			t.Errorf("%s: not excused %v, allowed %v", c.what, bad, limit)
		}
	}
}

func TestStopHangs(t *testing.T) {
	s, _ := watched(t, "nothing")
	s.unit(t, "n1", 1, "start")
	_, err := s.observer.HangStop(web.Unit(1), "n1")
	expect(t, err)
	expect(t, s.site.Machine("n1").Exec(t.Context(), "timeout 0.3 "+observer.UnitDir+web.Unit(1)+" stop"), "exit code 124")
	if on := s.observer.Holders(web.Unit(1)); !slices.Equal(on, []string{"n1"}) {
		t.Errorf("the unit runs on %v", on)
	}
}

// The same seed draws the same cluster and the same steps. Every action is drawn by some mix, and every weight has one.
func TestSeedsRepeat(t *testing.T) {
	seen := map[string]bool{}
	for _, m := range mixes {
		for seed := range uint64(100) {
			a, _ := drawn(t, m, seed)
			b, _ := drawn(t, m, seed)
			if a.shape != b.shape || !reflect.DeepEqual(a.active, b.active) {
				t.Fatalf("seed %d of %s draws %v and %v", seed, m.name, a, b)
			}
			a.shape.grows, b.shape.grows = false, false // as if the clusters had been built
			for n := 1; n <= 20; n++ {
				x, y := a.Next(n).(*step), b.Next(n).(*step)
				if x.Name() != y.Name() {
					t.Fatalf("seed %d of %s, step %d: %s and %s", seed, m.name, n, x.Name(), y.Name())
				}
				for _, actor := range x.actors {
					seen[actor.name] = true
				}
			}
		}
	}
	for _, m := range mixes {
		for _, w := range []weights{m.actions, m.orders, evenly(actions)} {
			for name := range w {
				if !seen[name] {
					t.Errorf("%q is never drawn", name)
				}
			}
		}
	}
	if len(seen) != len(actions) {
		t.Errorf("%d actions have %d names", len(actions), len(seen))
	}
}

func TestEachRoutineConfigurationIsValidAndNew(t *testing.T) {
	c, _ := drawn(t, soakMix, 1)
	seen := map[string]bool{}
	for revision := 1; revision <= 10; revision++ {
		text := c.active.Text()
		if _, err := haventoml.Parse("haven.toml", []byte(text)); err != nil || seen[text] {
			t.Errorf("revision %d: seen before: %t, %v", revision, seen[text], err)
		}
		seen[text] = true
		reviseRoutinely(c.active, revision)
	}
}

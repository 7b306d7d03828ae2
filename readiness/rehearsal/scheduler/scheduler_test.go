package scheduler

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/process"
	"haven/membership/published"
	"haven/membership/rpc"
	"haven/problem"
	"haven/readiness/rehearsal"
	"haven/resources/censor"
	"haven/resources/rehearsalgate"
)

const pairFile = `cluster = "office"
rehearse = true
[nodes]
n1 = ["10.0.0.1"]
n2 = ["10.0.0.2"]
[groups]
web = "n1 app"
[resources.app]
agent = "exec"
params = { command = "sleep infinity" }
`

// machine is what a test can set and see of a node.
type machine struct {
	scheduler   *Scheduler
	files       string // the stamp
	installing  bool
	broken      bool
	unreachable bool
	noSandbox   bool
	forging     bool
	takes       time.Duration
	reads       []string
	rehearse    func(context.Context, rehearsal.Plan, func()) (rehearsal.Result, error) // replaces the sandbox, if not nil

	runs     int
	inside   bool // a sandbox exists
	evidence api.Evidence
	problems []problem.Problem
}

type node struct {
	name, dir string
	published published.Publisher
	gate      *rehearsalgate.Gate
	stop      func()

	mu sync.Mutex
	machine
}

func (n *node) set(change func(*machine)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.machine)
}

func (n *node) get() (m machine) {
	n.set(func(now *machine) { m = *now })
	return m
}

func (n *node) sandbox(ctx context.Context, plan rehearsal.Plan, onIdle func()) (rehearsal.Result, error) {
	if custom := n.get().rehearse; custom != nil {
		return custom(ctx, plan, onIdle)
	}
	n.set(func(m *machine) { m.runs++; m.inside = true })
	defer n.set(func(m *machine) { m.inside = false })
	m := n.get()
	err := process.Pause(ctx, m.takes)
	switch {
	case m.noSandbox:
		return rehearsal.Result{}, errors.New("no overlayfs")
	case m.forging:
		return rehearsal.Result{Failures: []api.RehearsalFailure{{Resource: "unknown", Action: api.Start}}}, err
	case m.broken:
		failure := api.RehearsalFailure{Resource: "app", Action: api.Start, Output: "no such user", Progress: api.ProgressExited}
		return rehearsal.Result{Failures: []api.RehearsalFailure{failure}}, err
	}
	return rehearsal.Result{Took: m.takes, Footprint: rehearsal.Footprint{Read: m.reads}}, err
}

// pair is two schedulers in a bubble of fake time. n1 owns web.
type pair struct {
	*testing.T
	n1, n2   *node
	registry *agents.Registry
}

func withPair(t *testing.T, prepare func(n1, n2 *machine), play func(p *pair)) {
	t.Helper()
	registry := standard.New(standard.Options{})
	synctest.Test(t, func(t *testing.T) {
		p := &pair{T: t, registry: registry, n1: &node{name: "n1"}, n2: &node{name: "n2"}}
		for _, n := range p.nodes() {
			n.dir = t.TempDir()
			n.published = published.New(n.name)
			n.takes = time.Second
			n.reads = []string{"/dev/null"} // no stamp includes it
		}
		if prepare != nil {
			prepare(&p.n1.machine, &p.n2.machine)
		}
		p.configure(pairFile)
		p.show(func(*api.GroupStatus) {})
		for _, n := range p.nodes() {
			p.start(n, "first boot", registry)
			defer func() { n.stop() }()
		}
		play(p)
	})
}

func (p *pair) nodes() []*node { return []*node{p.n1, p.n2} }

func (p *pair) configure(text string) {
	loaded, err := haventoml.Parse("haven.toml", []byte(text))
	if err != nil {
		p.Fatal(err)
	}
	for _, g := range loaded.Cluster.Groups {
		for i := range g.Resources {
			p.registry.SetTraits(&g.Resources[i])
		}
	}
	for _, n := range p.nodes() {
		n.published.SetActive(loaded.Cluster, text)
		n.published.NotifyChange()
	}
}

// show publishes the usual status with a change.
func (p *pair) show(change func(*api.GroupStatus)) {
	g := api.GroupStatus{Name: "web", Owner: "n1", State: api.GroupRunning, Wanted: true}
	change(&g)
	p.showGroups(g)
}

func (p *pair) showGroups(groups ...api.GroupStatus) {
	for _, n := range p.nodes() {
		nodes := []api.NodeStatus{{Name: "n1", State: api.NodeOnline}, {Name: "n2", State: api.NodeOnline}}
		n.published.SetStatus(&api.Status{Node: n.name, Quorum: true, Nodes: nodes, Groups: groups})
		n.published.NotifyChange()
	}
}

func (p *pair) call(ctx context.Context, to, method, arg string) (rpc.Reply, error) {
	m := p.n1.get()
	if to == "n2" {
		m = p.n2.get()
	}
	if m.unreachable {
		<-ctx.Done()
		return rpc.Reply{}, ctx.Err()
	}
	handlers := map[string]rpc.Handler{}
	MethodRehearse.Serve(handlers, m.scheduler.HandleRehearse)
	return handlers[method](ctx, rpc.Request{Arg: arg}), nil
}

func (p *pair) start(n *node, boot string, registry *agents.Registry) {
	n.gate = new(rehearsalgate.Gate)
	k := New(Options{
		Node: n.name, Boot: boot, Dir: n.dir, Registry: registry, Log: slog.New(slog.DiscardHandler),
		Censor: new(censor.Censor), Published: n.published.State, Gate: n.gate, Sandbox: n.sandbox, Call: p.call,
		Deliver: func(ev protocol.Event) { n.set(func(m *machine) { m.evidence = ev.(protocol.Attested).Evidence }) },
		Report:  func(found ...problem.Problem) { n.set(func(m *machine) { m.problems = found }) },
	})
	k.systemStamp = func() systemState { return systemState{platform: n.get().files} }
	k.isInstalling = func() bool { return n.get().installing }
	n.set(func(m *machine) { m.scheduler = k; m.evidence = api.Evidence{}; m.problems = nil })
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { k.Run(ctx) })
	n.stop = func() {
		cancel()
		wg.Wait()
	}
}

func (p *pair) restart(n *node, boot string) {
	n.stop()
	p.start(n, boot, n.get().scheduler.options.Registry)
}

// moveTo plays a real start on a node.
func (p *pair) moveTo(n *node) {
	n.gate.OperationStarted(protocol.Operation{ID: 1, Action: api.Start, Group: "web"})
	n.gate.OperationFinished(protocol.Result{ID: 1})
	p.show(func(g *api.GroupStatus) { g.Owner = n.name })
	time.Sleep(time.Second)
}

// after lets time pass, and checks the evidence of n2 and how often it has rehearsed; any number if runs is negative.
func (p *pair) after(d time.Duration, kind api.EvidenceKind, runs int) machine {
	p.Helper()
	time.Sleep(d)
	synctest.Wait()
	m := p.n2.get()
	if m.evidence.Kind != kind || runs >= 0 && m.runs != runs {
		p.Fatalf("evidence %+v after %d rehearsals, want %q after %d", m.evidence, m.runs, kind, runs)
	}
	if warns := len(m.problems) > 0; warns != (kind == api.EvidenceFailed) {
		p.Fatalf("with evidence %q the problems are %v", kind, m.problems)
	}
	return m
}

// rehearse is haven rehearse on n1.
func (p *pair) rehearse() control.Rehearsal {
	r := control.RehearsalRequest{Group: "web", Node: "n2", ID: rand.Text()}
	for {
		if outcome := p.n1.get().scheduler.Rehearse(p.Context(), r); outcome.Verdict != control.RehearsalPending {
			return outcome
		}
	}
}

func breakBoth(n1, n2 *machine) {
	n1.broken = true
	n2.broken = true
}

func breakStandby(_, n2 *machine) { n2.broken = true }

func TestRehearsesAfterBootChangeAndADay(t *testing.T) {
	withPair(t, nil, func(p *pair) {
		p.after(5*time.Second, api.EvidenceRehearsed, 1)
		p.restart(p.n2, "first boot")
		p.after(time.Minute, api.EvidenceRehearsed, 1)
		p.restart(p.n2, "second boot")
		p.after(time.Minute, api.EvidenceRehearsed, 2)

		p.n2.set(func(m *machine) { m.files = "upgraded"; m.installing = true })
		p.after(time.Minute, "", 2)
		p.n2.set(func(m *machine) { m.installing = false })
		p.after(20*time.Second, api.EvidenceRehearsed, 3)

		p.configure(strings.Replace(pairFile, "infinity", "1000", 1))
		p.after(time.Second, "", 3)
		p.after(23*time.Hour, api.EvidenceRehearsed, 4)
		p.after(2*time.Hour, api.EvidenceRehearsed, 5)
		if files, _ := os.ReadDir(p.n2.dir); len(files) != 1 || p.n1.get().runs > 0 {
			t.Errorf("the standby has %d records, and the owner has rehearsed %d times", len(files), p.n1.get().runs)
		}
	})
}

func TestFailureIsRepeatedUntilTheRepair(t *testing.T) {
	withPair(t, breakStandby, func(p *pair) {
		m := p.after(6*time.Second, api.EvidenceFailed, 1)
		if got := m.problems[0]; got.Resource != "app" || got.Output != "no such user" {
			t.Errorf("the problem is %v", got)
		}
		p.after(4*time.Minute+30*time.Second, api.EvidenceFailed, 4)
		if runs := p.n1.get().runs; runs != 1 {
			t.Errorf("the owner has rehearsed %d times", runs)
		}
		p.restart(p.n2, "first boot")
		p.after(time.Second, api.EvidenceFailed, 4)
		p.n2.set(func(m *machine) { m.broken = false })
		p.after(5*time.Minute, api.EvidenceRehearsed, 5)
	})
}

func TestWhatFailsOnTheOwnerTooIsNoWarning(t *testing.T) {
	withPair(t, breakBoth, func(p *pair) {
		m := p.after(time.Minute, api.EvidencePartial, 1)
		if m.evidence.NotRehearsed == "" || len(p.n1.get().problems) > 0 {
			t.Errorf("the standby has %+v, the owner %v", m.evidence, p.n1.get().problems)
		}
	})
}

func (p *pair) breakAllNodes() {
	for _, n := range p.nodes() {
		n.set(func(m *machine) { m.broken = true; m.files = "edited" })
	}
}

func TestWhatUsedToPassAndFailsOnAllNodesIsAWarning(t *testing.T) {
	withPair(t, nil, func(p *pair) {
		p.after(time.Minute, api.EvidenceRehearsed, 1)
		p.breakAllNodes()
		if got := p.after(20*time.Second, api.EvidenceFailed, 2).problems[0]; !strings.Contains(got.Fix, "on all nodes") {
			t.Errorf("the problem is %v", got)
		}
		p.restart(p.n2, "second boot")
		p.after(time.Hour, api.EvidenceFailed, -1)
		p.n2.set(func(m *machine) { m.broken = false; m.files = "repaired" })
		p.after(20*time.Second, api.EvidenceRehearsed, -1)
	})
}

// A real start shows that the service only needs something that the sandbox lacks.
func TestServiceThatGainsADependency(t *testing.T) {
	withPair(t, nil, func(p *pair) {
		p.after(time.Minute, api.EvidenceRehearsed, 1)
		p.breakAllNodes()
		p.after(20*time.Second, api.EvidenceFailed, 2)
		p.moveTo(p.n2)
		p.moveTo(p.n1)
		p.after(time.Minute, api.EvidenceRan, -1)
		p.n2.set(func(m *machine) { m.files = "upgraded" })
		if e := p.after(time.Minute, api.EvidencePartial, -1).evidence; e.Partial != "app exits, as on n1" {
			t.Errorf("the evidence is %+v", e)
		}
	})
}

func TestRegressionInAPartialRehearsal(t *testing.T) {
	worker := api.RehearsalFailure{Resource: "worker", Network: api.NetworkTried}
	r := record{Trial: trial{Outcome: control.Rehearsal{Partial: true, Failures: []api.RehearsalFailure{worker}}}}
	for network, counts := range map[api.NetworkUse]bool{api.NetworkUntried: true, api.NetworkTried: false} {
		found := r.findRegression(control.Rehearsal{Failures: []api.RehearsalFailure{worker, {Resource: "nginx", Network: network}}})
		if (found != nil) != counts || found != nil && found.Resource != "nginx" {
			t.Errorf("with the network %q, the regression is %+v", network, found)
		}
	}
}

func TestMissingBackendIsNoRegression(t *testing.T) {
	r := record{Trial: trial{Outcome: control.Rehearsal{Verdict: control.RehearsalPassed}}}
	for failure, counts := range map[api.RehearsalFailure]bool{
		{Progress: api.ProgressExited}:   true,
		{Progress: api.ProgressStarting}: true,
		{Progress: api.ProgressRunning, Cause: "its http check fails: connection refused"}:     true,
		{Progress: api.ProgressRunning, Cause: "its http check fails: status 502 Bad Gateway"}: false,
	} {
		found := r.findRegression(control.Rehearsal{Failures: []api.RehearsalFailure{failure}})
		if (found != nil) != counts {
			t.Errorf("for %+v, the regression is %+v", failure, found)
		}
	}
}

func TestNoVerdictWithoutTheOwner(t *testing.T) {
	withPair(t, func(n1, n2 *machine) { n1.unreachable = true; n2.broken = true }, func(p *pair) {
		p.after(time.Minute, "", -1)
		p.n1.set(func(m *machine) { m.unreachable = false; m.takes = 3 * time.Minute })
		p.after(3*time.Minute, "", -1)
		p.after(time.Minute, api.EvidenceFailed, -1)
	})
}

func TestNodesDoNotWaitForEachOtherAfterAMove(t *testing.T) {
	withPair(t, func(n1, n2 *machine) { breakBoth(n1, n2); n1.takes = time.Minute }, func(p *pair) {
		time.Sleep(10 * time.Second) // n2 waits for its control
		p.moveTo(p.n2)
		time.Sleep(3 * time.Minute)
		if e := p.n1.get().evidence; e.NotRehearsed == "" {
			t.Errorf("n1 has %+v", e)
		}
	})
}

func TestRealOperationCancelsAtOnce(t *testing.T) {
	withPair(t, func(_, n2 *machine) { n2.takes = time.Minute }, func(p *pair) {
		p.n2.gate.OperationStarted(protocol.Operation{ID: 6, Action: api.Monitor})
		if !p.after(10*time.Second, "", 1).inside {
			t.Fatal("there is no sandbox")
		}
		p.n2.gate.OperationStarted(protocol.Operation{ID: 7, Action: api.Start, Group: "other"})
		if p.after(0, "", 1).inside {
			t.Fatal("the sandbox has outlived the start")
		}
		p.after(5*time.Minute, "", 1)
		p.n2.gate.OperationFinished(protocol.Result{ID: 7})
		p.after(2*time.Minute, api.EvidenceRehearsed, 2)
	})
}

func TestWithoutTheKey(t *testing.T) {
	withPair(t, breakStandby, func(p *pair) {
		p.configure(strings.Replace(pairFile, "true", "false", 1))
		p.show(func(g *api.GroupStatus) { g.Owner = "n2" }) // it was found running
		time.Sleep(time.Minute)
		p.moveTo(p.n1)
		p.after(time.Hour, "", 0)

		if outcome := p.rehearse(); outcome.Verdict != control.RehearsalFailed || len(outcome.Problems) != 1 {
			t.Errorf("the outcome is %+v", outcome)
		}
		p.after(0, api.EvidenceFailed, 1)

		p.moveTo(p.n2)
		time.Sleep(time.Hour)
		left := time.Now()
		p.moveTo(p.n1)
		p.restart(p.n2, "second boot")
		if e := p.after(time.Hour, api.EvidenceRan, 1).evidence; e.Timestamp < left.UnixMilli() {
			t.Errorf("it ran until %v, not until %v", left, time.UnixMilli(e.Timestamp))
		}

		// The running process has not read this edit.
		p.moveTo(p.n2)
		p.n2.set(func(m *machine) { m.files = "edited" })
		time.Sleep(time.Minute)
		p.moveTo(p.n1)
		p.after(time.Second, "", 1)
	})
}

func TestNoAutomaticRehearsal(t *testing.T) {
	for name, change := range map[string]func(*api.GroupStatus){
		"maintenance": func(g *api.GroupStatus) { g.Maintenance = true },
		"starting":    func(g *api.GroupStatus) { g.State = api.GroupStarting },
		"banned":      func(g *api.GroupStatus) { g.Bans = []api.Ban{{Node: "n2"}} },
		"missing":     func(g *api.GroupStatus) { g.Why = []api.Reason{{Node: "n2", Code: placement.ReasonMissingDependency}} },
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, nil, func(p *pair) {
				p.show(change)
				p.after(time.Hour, "", 0)
			})
		})
	}
}

func TestNoSandboxIsNoWarning(t *testing.T) {
	withPair(t, func(_, n2 *machine) { n2.noSandbox = true }, func(p *pair) {
		if e := p.after(time.Hour, "", 4).evidence; e.NotRehearsed != "no overlayfs" {
			t.Errorf("the evidence is %+v", e)
		}
	})
}

func TestForgedReportIsNoVerdict(t *testing.T) {
	withPair(t, func(_, n2 *machine) { n2.forging = true }, func(p *pair) {
		if e := p.after(time.Hour, "", 4).evidence; !strings.Contains(e.NotRehearsed, "was not given") {
			t.Errorf("the evidence is %+v", e)
		}
	})
}

func TestNoSandboxDoesNotEndAWarning(t *testing.T) {
	withPair(t, breakStandby, func(p *pair) {
		p.after(6*time.Second, api.EvidenceFailed, 1)
		p.n2.set(func(m *machine) { m.noSandbox = true })
		if outcome := p.rehearse(); outcome.Verdict != control.RehearsalPostponed || outcome.Reason != "no overlayfs" {
			t.Errorf("the outcome is %+v", outcome)
		}
		if runs := p.after(time.Hour, api.EvidenceFailed, -1).runs; runs > burst+8 {
			t.Errorf("it has tried %d times", runs)
		}
		p.n2.set(func(m *machine) { m.noSandbox = false; m.broken = false })
		p.after(refillTime+time.Minute, api.EvidenceRehearsed, -1)
	})
}

func TestControlWithoutAResultDoesNotEndAWarning(t *testing.T) {
	prepare := func(n1, n2 *machine) {
		began := time.Now()
		n2.broken = true
		n1.rehearse = func(context.Context, rehearsal.Plan, func()) (rehearsal.Result, error) {
			if time.Since(began) > time.Minute {
				return rehearsal.Result{}, context.DeadlineExceeded
			}
			return rehearsal.Result{}, nil
		}
	}
	withPair(t, prepare, func(p *pair) {
		p.after(time.Minute, api.EvidenceFailed, -1)
		p.n1.set(func(m *machine) { m.files = "edited" })
		p.after(10*time.Minute, api.EvidenceFailed, -1)
	})
}

func TestFilesThatKeepChanging(t *testing.T) {
	for _, interval := range []time.Duration{time.Second, 25 * time.Second} {
		withPair(t, nil, func(p *pair) {
			for range 2 * time.Hour / interval {
				p.n2.set(func(m *machine) { m.files = rand.Text() })
				time.Sleep(interval)
			}
			if runs := p.n2.get().runs; runs < 12 || runs > burst+13 {
				t.Errorf("a change every %v has caused %d rehearsals", interval, runs)
			}
		})
	}
}

func TestHourlyWithoutAFootprint(t *testing.T) {
	withPair(t, func(_, n2 *machine) { n2.reads = nil }, func(p *pair) {
		p.after(150*time.Minute, api.EvidenceRehearsed, 3)
	})
}

func TestProbeThatMayHaveSeenTheSandboxIsRepeated(t *testing.T) {
	withPair(t, func(_, n2 *machine) { n2.takes = time.Minute }, func(p *pair) {
		gate := p.n2.gate
		begin := func(id uint64, group string) {
			gate.OperationStarted(protocol.Operation{ID: id, Action: api.Probe, Group: group})
		}
		end := func(id uint64, found, want api.Outcome, sandboxLasts bool) {
			t.Helper()
			got := gate.OperationFinished(protocol.Result{ID: id, Action: api.Probe, Outcome: found}).Outcome
			if inside := p.after(0, "", 1).inside; got != want || inside != sandboxLasts {
				t.Errorf("probe %d: the core gets %s, and the sandbox lasts: %t", id, got, inside)
			}
		}
		begin(1, "web")
		time.Sleep(10 * time.Second)
		begin(2, "web")
		begin(3, "other")
		begin(4, "web")
		end(2, api.Stopped, api.Stopped, true)
		end(3, api.Running, api.Running, true)
		end(1, api.Running, api.NoResult, false)
		begin(5, "web")
		end(4, api.Running, api.NoResult, false)
		end(5, api.Running, api.Running, false)
	})
}

func TestEvidenceSaysWhyThereIsNoVerdict(t *testing.T) {
	withPair(t, func(_, n2 *machine) { n2.takes = time.Minute }, func(p *pair) {
		time.Sleep(10 * time.Second)
		p.n2.gate.OperationStarted(protocol.Operation{ID: 1, Action: api.Probe, Group: "web"})
		p.n2.gate.OperationFinished(protocol.Result{ID: 1, Action: api.Probe, Outcome: api.Running})
		if e := p.after(30*time.Second, "", 2).evidence; e.NotRehearsed != rehearsalgate.ErrSeen.Error() {
			t.Errorf("during the next attempt the evidence is %+v", e)
		}
		p.after(time.Minute, api.EvidenceRehearsed, 2)

		p.n2.set(func(m *machine) { m.files = "edited" })
		if e := p.after(20*time.Second, "", 3).evidence; e.NotRehearsed != "" {
			t.Errorf("the reason has outlived a verdict: %+v", e)
		}
	})
}

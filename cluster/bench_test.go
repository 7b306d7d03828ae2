package cluster_test

import (
	"container/heap"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/cluster"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/key"
	"haven/internal/clock"
)

// BenchmarkStep measures one event in an idle cluster, which only exchanges heartbeats.
func BenchmarkStep(b *testing.B) {
	for _, groups := range []int{1, 30, 1000, 10000} {
		b.Run(fmt.Sprintf("groups=%d", groups), func(b *testing.B) {
			r := newRig(b, groups)
			r.until(b, r.started)
			r.pass(10 * time.Second)
			b.ReportAllocs()
			began := processor()
			for b.Loop() {
				r.step()
			}
			b.ReportMetric(float64((processor()-began).Nanoseconds())/float64(b.N), "cpu-ns/op")
		})
	}
}

// BenchmarkStart measures a cold start, from three empty stores until all groups are
// started.
func BenchmarkStart(b *testing.B) {
	for _, groups := range []int{1, 30, 1000, 10000} {
		b.Run(fmt.Sprintf("groups=%d", groups), func(b *testing.B) {
			b.ReportAllocs()
			steps, began := 0, processor()
			for b.Loop() {
				r := newRig(b, groups)
				r.until(b, r.started)
				steps += r.steps
			}
			took := float64((processor() - began).Nanoseconds())
			b.ReportMetric(took/float64(b.N), "cpu-ns/op")
			b.ReportMetric(took/float64(steps), "cpu-ns/step")
		})
	}
}

// BenchmarkTakeover measures the loss of the coordinator, which runs all groups, until the other
// node has started them and its status shows that.
func BenchmarkTakeover(b *testing.B) {
	for _, groups := range []int{1, 30, 1000, 10000} {
		b.Run(fmt.Sprintf("groups=%d", groups), func(b *testing.B) {
			var took, longest time.Duration
			for b.Loop() {
				r := newRig(b, groups)
				r.until(b, r.started)
				r.pass(3 * time.Second)
				began := processor()
				r.longest = 0
				delete(r.cores, "n1")
				clear(r.runs)
				r.until(b, r.started)
				r.pass(2 * time.Second)
				took, longest = took+processor()-began, max(longest, r.longest)
			}
			b.ReportMetric(float64(took.Milliseconds())/float64(b.N), "cpu-ms/op")
			b.ReportMetric(float64(longest.Microseconds())/1000, "longest-step-ms")
		})
	}
}

// processor returns the CPU time of this process, including garbage collection. On a busy
// machine it is more reliable than wall time.
func processor() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// rig runs the cores of two nodes and a witness without I/O. Messages arrive after 0.1 ms.
// Operations and writes succeed after 1 ms.
type rig struct {
	now     time.Duration
	cores   map[string]*cluster.Core
	pending arrivals
	wakes   map[string]time.Duration
	runs    map[string]bool // groups that have been started
	groups  int
	steps   int
	longest time.Duration                                         // of the steps, in real time
	sent    func(from string, m *protocol.Message) (arrives bool) // nil: all arrive
	order   int
}

type arrival struct {
	at    time.Duration
	order int
	node  string
	ev    protocol.Event // nil: a Wake
}

type arrivals []arrival

func (q arrivals) Len() int { return len(q) }

func (q arrivals) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].order < q[j].order
}

func (q arrivals) Swap(i, j int) { q[i], q[j] = q[j], q[i] }

func (q *arrivals) Push(x any) { *q = append(*q, x.(arrival)) }

func (q *arrivals) Pop() any {
	old := *q
	last := old[len(old)-1]
	*q = old[:len(old)-1]
	return last
}

func newRig(b testing.TB, groups int) *rig {
	nodes := []config.Node{{Name: "n1", Votes: 1}, {Name: "n2", Votes: 1}, {Name: "w1", Votes: 1, Witness: true}}
	cfg := config.Cluster{Name: "bench", Keepalive: 500 * time.Millisecond, Deadtime: 3 * time.Second, Warntime: time.Second,
		Initdead: 10 * time.Second, Nodes: nodes}
	for i := range groups {
		ip := fmt.Sprintf("10.0.%d.%d", i/250, i%250+1)
		cfg.Groups = append(cfg.Groups, config.Group{Name: fmt.Sprintf("g%d", i), Nodes: []string{"n1", "n2"}, Preferred: 1,
			AutoFailback: true, Requires: config.RequiresNothing, Resources: []config.Resource{{
				Name: "address", Agent: "IPaddr2", Args: []string{ip}, Address: true,
				OnFailure: config.FailRestart, FailureLimit: 3, FailureTimeout: time.Minute,
				StartTimeout: 5 * time.Second, StopTimeout: 5 * time.Second, MonitorTimeout: 5 * time.Second}}})
	}
	r := &rig{now: time.Hour, cores: map[string]*cluster.Core{}, wakes: map[string]time.Duration{}, runs: map[string]bool{}, groups: groups}
	for i, n := range nodes {
		core, err := cluster.New(protocol.Options{Node: n.Name, Boot: "boot", RunID: "start", Config: cfg, Digest: "digest",
			Sealer: key.NewRing(key.Keys{key.FromSecret([key.Size]byte{})}),
			Random: func(n int) []byte { return make([]byte, n) }}, r.clock())
		if err != nil {
			b.Fatal(err)
		}
		r.cores[n.Name] = core
		r.wake(n.Name, time.Duration(i)*time.Millisecond)
	}
	return r
}

func (r *rig) clock() clock.Instant { return clock.Instant{Boot: r.now, Raw: r.now} }

func (r *rig) started() bool { return len(r.runs) == r.groups }

func (r *rig) until(b testing.TB, done func() bool) {
	for limit := r.now + 10*time.Minute; !done(); r.step() {
		if r.now > limit {
			b.Fatalf("%d of %d groups were started", len(r.runs), r.groups)
		}
	}
}

func (r *rig) pass(d time.Duration) {
	for end := r.now + d; r.now < end; {
		r.step()
	}
}

func (r *rig) deliver(after time.Duration, node string, ev protocol.Event) {
	r.order++
	heap.Push(&r.pending, arrival{r.now + after, r.order, node, ev})
}

func (r *rig) wake(node string, after time.Duration) {
	r.wakes[node] = r.now + after
	r.deliver(after, node, nil)
}

// step delivers the next event.
func (r *rig) step() {
	next := heap.Pop(&r.pending).(arrival)
	for r.cores[next.node] == nil || next.ev == nil && r.wakes[next.node] != next.at { // it is off, or a newer Wake has replaced this one
		next = heap.Pop(&r.pending).(arrival)
	}
	r.now = next.at
	if next.ev == nil {
		next.ev = protocol.Tick{}
	}
	events := []protocol.Event{next.ev}
	for q := &r.pending; q.Len() > 0 && (*q)[0].at == r.now && (*q)[0].node == next.node && (*q)[0].ev != nil && len(events) < 1000; {
		events = append(events, heap.Pop(q).(arrival).ev)
	}
	for _, ev := range protocol.Combine(events) { // as the daemon does
		r.give(next.node, ev)
	}
}

// give steps a core, and carries out the effects.
func (r *rig) give(node string, ev protocol.Event) {
	r.steps++
	core, began := r.cores[node], time.Now()
	effects := core.Step(ev, r.clock())
	r.longest = max(r.longest, time.Since(began))
	for _, e := range effects {
		switch e := e.(type) {
		case protocol.Send:
			if r.sent == nil || r.sent(node, &e.Message) {
				r.deliver(time.Millisecond/10, e.To, protocol.Received{Message: e.Message})
			}
		case protocol.Store:
			r.deliver(time.Millisecond, node, protocol.Saved{Seq: e.Seq})
		case protocol.Operate:
			outcome := api.Running
			if started := e.Operation.Group + " " + node; e.Operation.Action == api.Start {
				r.runs[started] = true
			} else if e.Operation.Action == api.Stop || !r.runs[started] {
				delete(r.runs, started)
				outcome = api.Stopped
			}
			r.deliver(time.Millisecond, node, protocol.Result{ID: e.Operation.ID, Action: e.Operation.Action, Outcome: outcome})
		case protocol.SetLifetime:
			r.deliver(time.Millisecond, node, protocol.LifetimeSet{Group: e.Group, Lifetime: e.Kind})
		case protocol.Wake:
			r.wake(node, e.After)
		}
	}
}

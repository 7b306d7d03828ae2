package resources

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/process"
)

// fakeReplicated is an agent that can rate a copy.
type fakeReplicated struct {
	fakeAgent
	mu    sync.Mutex
	asked []string
	sole  string
}

func (*fakeReplicated) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{Name: "drbddisk"}
}

func (j *fakeReplicated) CopyState(_ context.Context, c *agents.Call) agents.CopyState {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.asked = append(j.asked, c.Group+"/"+c.Resource.Name)
	return agents.CopyState{Sole: j.sole}
}

// TestReportCopies: a copy is queried repeatedly; a new configuration changes what is queried.
func TestReportCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &fakeReplicated{}
		var reports []string // read when the loop has ended
		monitors := 0
		m := &Manager{options: Options{
			Node: "n1", Registry: agents.NewRegistry(agents.Options{Natives: []agents.Agent{j, &fakeAgent{}}}),
			Deliver: func(e protocol.Event) {
				if _, ok := e.(protocol.MonitorNow); ok {
					monitors++
					return
				}
				ev := e.(protocol.CopyReported)
				reports = append(reports, ev.Storage+" "+ev.CopyState.Sole)
			},
		}}
		disk := config.Resource{Name: "drbddisk", Agent: "drbddisk", Replicated: true}
		groups := []config.Group{
			{Name: "web", Nodes: []string{"n1"}, Resources: []config.Resource{{Name: "nginx", Agent: "fake"}}},
			{Name: "theirs", Nodes: []string{"n2"}, Resources: []config.Resource{disk}},
		}
		v := newFakeView()
		v.groups(groups...)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { m.reportCopies(ctx, v, nil); close(done) }()
		time.Sleep(time.Minute)
		synctest.Wait()
		if len(j.asked) != 0 {
			t.Errorf("asked about %q", j.asked)
		}
		j.sole = "n2 is away"
		v.groups(append(groups, config.Group{Name: "nfs", Nodes: []string{"n1", "n2"}, Resources: []config.Resource{disk, {Name: "x", Agent: "fake"}}})...)
		time.Sleep(10 * soleCopyInterval)
		j.mu.Lock()
		j.sole = ""
		j.mu.Unlock()
		time.Sleep(10*copyInterval - soleCopyInterval/2) // not during a query
		cancel()
		<-done
		if len(reports) != len(j.asked) || reports[0] != "drbddisk n2 is away" || reports[len(reports)-1] != "drbddisk " {
			t.Errorf("told %q", reports)
		}
		if monitors != 1 {
			t.Errorf("the end of the resync triggered %d monitors", monitors)
		}
		if len(j.asked) < 19 || len(j.asked) > 22 || j.asked[0] != "nfs/drbddisk" {
			t.Errorf("asked %d times: %q", len(j.asked), j.asked)
		}
	})
}

// permitKeeper reports each decision that KeepCopies sees.
type permitKeeper struct {
	fakeReplicated
	seen chan agents.Connection
}

func (k *permitKeeper) KeepCopies(_ context.Context, _ process.Runner, copies []*agents.KeptCopy) error {
	k.seen <- copies[0].Permit.Connection()
	return nil
}

func (*permitKeeper) ReleaseCopies(context.Context, process.Runner, []config.Resource) error {
	return nil
}

// A boot must not wait for the next round of a loop.
func TestPermitConnectionActsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keeper := &permitKeeper{seen: make(chan agents.Connection, 8)}
		m := &Manager{sampleNow: make(chan struct{}, 1), keepNow: make(chan struct{}, 1), standbys: newStandbys(), options: Options{
			Node: "n1", Registry: agents.NewRegistry(agents.Options{Natives: []agents.Agent{keeper}}), Deliver: func(protocol.Event) {},
		}}
		disk := config.Resource{Name: "drbddisk", Agent: "drbddisk", Replicated: true}
		v := newFakeView()
		v.groups(config.Group{Name: "nfs", Nodes: []string{"n1"}, Resources: []config.Resource{disk}})
		sampled := make(chan struct{}, 1)
		go m.reportCopies(t.Context(), v, sampled)
		go m.keepCopies(t.Context(), v, sampled)

		before, began := <-keeper.seen, time.Now()
		m.PermitConnection(disk.StorageName(), replication.ConnectionAllowed)
		after := <-keeper.seen
		if before != agents.ConnectionUndecided || after != agents.ConnectionAllowed || time.Since(began) > 0 {
			t.Errorf("the keeper saw %q, and after %v %q", before, time.Since(began), after)
		}
		if len(m.standbys.idle) == 0 {
			t.Error("the standby loop was not woken")
		}
	})
}

func TestAgentsKnowEveryConnection(t *testing.T) {
	for ofCore, ofAgents := range map[replication.Connection]agents.Connection{
		replication.ConnectionUndecided:    agents.ConnectionUndecided,
		replication.ConnectionAllowed:      agents.ConnectionAllowed,
		replication.ConnectionForbidden:    agents.ConnectionForbidden,
		replication.ConnectionAfterDiscard: agents.ConnectionAfterDiscard,
	} {
		if string(ofCore) != string(ofAgents) {
			t.Errorf("the core says %q, and the agents expect %q", ofCore, ofAgents)
		}
	}
}

// A request is answered at once, and only by what was asked after it.
func TestSampleCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		samples := make(chan int64, 8)
		m := &Manager{sampleNow: make(chan struct{}, 1), options: Options{
			Node: "n1", Registry: agents.NewRegistry(agents.Options{Natives: []agents.Agent{&fakeReplicated{}}}),
			Deliver: func(e protocol.Event) { samples <- e.(protocol.CopyReported).Sample },
		}}
		v := newFakeView()
		v.groups(config.Group{Name: "nfs", Nodes: []string{"n1"}, Resources: []config.Resource{{Name: "drbddisk", Agent: "drbddisk", Replicated: true}}})
		go m.reportCopies(t.Context(), v, nil)
		before, began := <-samples, time.Now()
		m.SampleCopies(7)
		if after := <-samples; before != 0 || after != 7 || time.Since(began) > 0 {
			t.Errorf("sample %d, and after %v sample %d", before, time.Since(began), after)
		}
	})
}

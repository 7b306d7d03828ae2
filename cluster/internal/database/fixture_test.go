package database

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

// fixture is what a coordinator knows about the group db. It implements [Nodes].
type fixture struct {
	Rules
	group   *state.Group
	record  *state.Database
	reports map[string]*protocol.DatabaseReport
	absent  []string
	// groupState is the state of the group on its current or last owner.
	groupState api.GroupState
}

// newFixture returns a healthy cluster: the primary runs on a, and the replicas on b and c are in sync.
func newFixture() *fixture {
	res := config.Resource{Name: "sql", Agent: "postgresql", Replicated: true, Replication: config.Synchronous}
	g := &state.Group{Index: 5, Owner: "a", Spec: config.Group{Name: "db", Nodes: []string{"a", "b", "c"}, Resources: []config.Resource{res}}}
	s := &state.State{Nodes: map[string]*state.Node{}, Storage: []state.Storage{{StorageID: state.StorageOf(&g.Spec, res)}}}
	f := &fixture{group: g, record: s.DatabaseOf(g), reports: map[string]*protocol.DatabaseReport{}, groupState: api.GroupRunning}
	f.Rules = Rules{Context: new(step.Context), State: s, Nodes: f}
	*f.record = state.Database{Index: 10, Primary: replication.On("a"), Identity: "x", Set: setOf("b", "c")}
	for _, node := range g.Spec.Nodes {
		s.Nodes[node] = new(state.Node)
		f.reports[node] = &protocol.DatabaseReport{Index: 10, Role: replication.RoleReplica, Identity: "x"}
	}
	f.reports["a"].Role = replication.RolePrimary
	connected("b", "c")(f)
	return f
}

func (f *fixture) Present(node string) bool {
	return f.reports[node] != nil && !slices.Contains(f.absent, node)
}

func (f *fixture) MayAnswer(node string) bool { return f.Present(node) }

func (f *fixture) OwnerRuns(*state.Group) bool { return f.groupState == api.GroupRunning }

func (f *fixture) HasStopped(*state.Group, string) bool { return f.groupState == api.GroupStopped }

func (f *fixture) Report(_ *state.Group, node string) protocol.DatabaseReport {
	if r := f.reports[node]; r != nil {
		return *r
	}
	return protocol.DatabaseReport{}
}

func (f *fixture) WhyExcluded(_ *state.Group, node string) api.Reason {
	if f.State.Node(node).Standby {
		return api.Reason{Node: node, Code: placement.ReasonStandby}
	}
	return api.Reason{}
}

// A change is one difference from the healthy cluster.
type change func(*fixture)

// given lists the changes of an example, which are applied in order.
type given []change

// examples says what a rule must answer in several situations.
type examples[T any] []struct {
	name  string
	given given
	want  T
}

// check asks the rule about each example. The common changes come before those of the example.
func (all examples[T]) check(t *testing.T, rule func(*fixture) T, common ...change) {
	t.Helper()
	for _, example := range all {
		f := newFixture()
		for _, apply := range slices.Concat(common, example.given) {
			apply(f)
		}
		if got := rule(f); !reflect.DeepEqual(got, example.want) {
			t.Errorf("%s:\n got %+v\nwant %+v", example.name, got, example.want)
		}
	}
}

func setOf(nodes ...string) replication.Set { return replication.Set{WaitFor: nodes, InSync: nodes} }

func at(offset uint64) replication.Position {
	return replication.Position{Known: true, Offset: offset, Unit: replication.Bytes}
}

// These changes concern the log.

// released takes the group from a, whose server is demoted.
func released(f *fixture) {
	f.group.Owner = ""
	f.group.Last = "a"
	f.groupState = api.GroupStopped
	f.reports["a"].Role = replication.RoleDetached
	f.reports["a"].Replicas = nil
}

// electing begins an election, in which every server has answered with the position 100.
func electing(f *fixture) {
	released(f)
	f.record.Electing = true
	for _, r := range f.reports {
		r.Role = replication.RoleDetached
		r.Position = at(100)
	}
}

func neverPromoted(f *fixture) {
	*f.record = state.Database{Index: f.record.Index, Electing: f.record.Electing}
}

func primaryFailed(f *fixture) { f.record.Failed = true }

func mayBeRestored(f *fixture) { f.record.MayBeRestored = true }

func mayHaveDiverged(f *fixture) {
	f.record.MayHaveDiverged = []replication.Machine{replication.On("c")}
}

func asynchronous(f *fixture) { f.group.Spec.Resources[0].Replication = config.Asynchronous }

func strict(f *fixture) { f.group.Spec.Resources[0].Replication = config.Strict }

func alone(f *fixture) { f.record.Set = replication.Set{} }

func inSync(nodes ...string) change { return func(f *fixture) { f.record.Set = setOf(nodes...) } }

func recordedPrimary(node string) change {
	return func(f *fixture) { f.record.Primary = replication.On(node) }
}

func movedTo(node string) change { return func(f *fixture) { f.group.Moved = node } }

func successor(node string) change { return func(f *fixture) { f.record.Successor = node } }

func standby(node string) change { return func(f *fixture) { f.State.Nodes[node].Standby = true } }

func maintenance(node string) change {
	return func(f *fixture) { f.State.Nodes[node].Maintenance = true }
}

// These changes concern what the coordinator has observed.

func waitedBeyond(d time.Duration) change {
	return func(f *fixture) {
		f.Elections.Start("db", f.Now)
		f.Now.Boot += d + time.Second
		f.Now.Raw += d + time.Second
	}
}

func offline(node string) change { return func(f *fixture) { delete(f.reports, node) } }

// leaving means that a node is shutting down, and still sends reports.
func leaving(node string) change { return func(f *fixture) { f.absent = append(f.absent, node) } }

// stale means that a node's report is based on an earlier record.
func stale(node string) change { return func(f *fixture) { f.reports[node].Index-- } }

func role(node string, r replication.Role) change {
	return func(f *fixture) { f.reports[node].Role = r }
}

func identity(node, id string) change { return func(f *fixture) { f.reports[node].Identity = id } }

func source(node, from string) change { return func(f *fixture) { f.reports[node].Source = from } }

func standalone(node string) change { return func(f *fixture) { f.reports[node].Standalone = true } }

func empty(node string) change { return func(f *fixture) { f.reports[node].Empty = true } }

func broken(node string) change { return func(f *fixture) { f.reports[node].Error = "disk full" } }

func position(node string, offset uint64) change {
	return func(f *fixture) { f.reports[node].Position = at(offset) }
}

func noPosition(node string) change {
	return func(f *fixture) { f.reports[node].Position = replication.Position{} }
}

func received(node string, offset uint64) change {
	return func(f *fixture) { f.reports[node].Received = at(offset) }
}

// primarySees sets the replicas that the server on a reports.
func primarySees(replicas ...replication.Replica) change {
	return func(f *fixture) { f.reports["a"].Replicas = replicas }
}

// connected means that the primary sees exactly these replicas, and all have caught up.
func connected(nodes ...string) change {
	var replicas []replication.Replica
	for _, node := range nodes {
		replicas = append(replicas, replication.Replica{Node: node, KeepsUp: true, CaughtUp: true})
	}
	return primarySees(replicas...)
}

// lags means that a connected replica applies its writes late.
func lags(node string, lag time.Duration) change {
	return func(f *fixture) {
		replicas := f.reports["a"].Replicas
		i := slices.IndexFunc(replicas, func(r replication.Replica) bool { return r.Node == node })
		replicas[i].Lag = lag
	}
}

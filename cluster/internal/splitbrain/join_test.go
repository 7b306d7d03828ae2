package splitbrain

import (
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

var (
	virtualIP = config.Resource{Name: "ip", Agent: "IPaddr2", Address: true}
	volume    = config.Resource{Name: "r0", Agent: "drbddisk", Args: []string{"r0"}, Replicated: true}
	postgres  = config.Resource{Name: "pg", Agent: "primary", Args: []string{"postgresql"}, Replicated: true, Replication: config.Synchronous}
)

// fixture is the join of n2 to the coordinator n1, which owns the only group. Both nodes run the group. At first n2 is
// preferred, and has served for two seconds. Any data on n1 has served for one second.
type fixture struct {
	Join
	state         *state.State
	group         *state.Group
	owner, joiner protocol.GroupReport
}

func newFixture(t *testing.T, resource config.Resource) *fixture {
	cfg := config.Cluster{
		Nodes:  []config.Node{{Name: "n1", Votes: 1}, {Name: "n2", Votes: 1}},
		Groups: []config.Group{{Name: "web", Nodes: []string{"n2", "n1"}, Preferred: 1, Resources: []config.Resource{resource}}},
	}
	stored := protocol.Stored{
		Identity: protocol.Identity{Lineage: "lineage", RaftID: 1},
		Snapshot: consensus.MustMarshal(consensus.MakeSnapshot(5, 1, state.New(cfg, "digest", "lineage"))),
	}
	member, err := consensus.New(&step.Context{Self: "n1", Options: protocol.Options{Stored: stored}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{
		Member: member, Node: "n2", Deciding: func(string) bool { return false },
		state:  member.Log.State,
		group:  member.Log.State.Groups["web"],
		owner:  protocol.GroupReport{State: api.GroupRunning, Since: 1000},
		joiner: protocol.GroupReport{State: api.GroupRunning, Since: 1000, Served: 2000},
	}
	f.Report = func(node, _ string) protocol.GroupReport {
		return map[string]protocol.GroupReport{"n1": f.owner, "n2": f.joiner}[node]
	}
	f.group.Owner = "n1"
	member.RecordServing(&f.group.Spec, true, false)
	member.Awake += time.Second
	return f
}

type changes []func(*fixture)

// example is one sentence of a rule, the node that the sentence calls for, and the changes to a new fixture.
type example struct {
	sentence string
	want     string
	given    changes
}

func verify(t *testing.T, resource config.Resource, rule func(*fixture) string, examples []example) {
	for _, e := range examples {
		t.Run(e.sentence, func(t *testing.T) {
			f := newFixture(t, resource)
			for _, change := range e.given {
				change(f)
			}
			if got := rule(f); got != e.want {
				t.Errorf("got %q, want %q", got, e.want)
			}
		})
	}
}

func overruled(f *fixture)         { f.Overruled = true }
func unowned(f *fixture)           { f.group.Owner = "" }
func unwanted(f *fixture)          { f.group.Target = state.TargetStopped }
func movedToOwner(f *fixture)      { f.group.Moved = "n1" }
func ownerNeverRan(f *fixture)     { f.owner = protocol.GroupReport{State: api.GroupStopped} }
func joinerStopped(f *fixture)     { f.joiner.State = api.GroupStopped }
func joinerStarting(f *fixture)    { f.joiner.State = api.GroupStarting }
func joinerServedLess(f *fixture)  { f.joiner.Served = 500 }
func joinerNeverServed(f *fixture) { f.joiner.Served = 0 }

// keeper returns the node to which the group passes, or "" if the owner does not change.
func keeper(f *fixture) string {
	if kept := f.KeptGroups(); len(kept) > 0 {
		return kept[0].Node
	}
	return ""
}

func TestWhoKeepsAnAddress(t *testing.T) {
	lostLink := func(f *fixture) { f.joiner.NoLink = true }
	failsBack := func(f *fixture) { f.group.Spec.AutoFailback = true }
	verify(t, virtualIP, keeper, []example{
		{"the preferred node keeps the group", "n2", nil},
		{"serving times do not count without data", "n2", changes{joinerNeverServed}},
		{"an overruled node keeps nothing", "", changes{overruled}},
		{"a node in standby keeps nothing", "", changes{func(f *fixture) { f.state.Nodes["n2"].Standby = true }}},
		{"a ban is respected", "", changes{func(f *fixture) { f.group.Bans = []api.Ban{{Node: "n2"}} }}},
		{"a move is respected", "", changes{movedToOwner}},
		{"a pending decision is respected", "", changes{func(f *fixture) { f.Deciding = func(string) bool { return true } }}},
		{"a node that has lost its link yields", "", changes{lostLink}},
		{"the link does not count if the group would fail back at once", "n2", changes{lostLink, failsBack}},
		{"the link counts if the failback is delayed", "", changes{lostLink, failsBack, func(f *fixture) { f.state.Config.FailbackDelay = time.Minute }}},
		{"a stray part is not kept", "", changes{ownerNeverRan, joinerStarting}},
		{"a node that has only failed to probe keeps nothing", "", changes{func(f *fixture) { f.joiner.OnlyInDoubt = true }}},
		{"unless it has owned the group alone", "n2", changes{func(f *fixture) { f.joiner.OnlyInDoubt, f.joiner.OwnedAlone = true, true }}},
		{"a former owner keeps a part", "n2", changes{ownerNeverRan, joinerStarting, func(f *fixture) { f.group.MayRunOnNodes = []string{"n2"} }}},
		{"the owner in the other lineage keeps a part", "n2", changes{ownerNeverRan, joinerStarting, func(f *fixture) { f.joiner.OwnedAlone = true }}},
	})
}

func TestWhoKeepsStorage(t *testing.T) {
	verify(t, volume, keeper, []example{
		{"the serving time outweighs a move", "n2", changes{movedToOwner}},
		{"the serving time outweighs the preference", "", changes{joinerServedLess}},
		{"the preference breaks a tie", "n2", changes{func(f *fixture) { f.joiner.Served = 1000 }}},
		{"a joining node that has failed yields", "", changes{func(f *fixture) { f.joiner.State = api.GroupFailed }}},
		{"an owner that has failed yields", "n2", changes{joinerServedLess, func(f *fixture) { f.owner.State = api.GroupFailed }}},
		{"a node without a report keeps nothing", "", changes{ownerNeverRan, func(f *fixture) { f.joiner = protocol.GroupReport{} }}},
		{"the owner needs no new grant", "", changes{func(f *fixture) { f.group.Owner = "n2" }}},
	})
}

func TestWhoKeepsADatabase(t *testing.T) {
	primaryWas := func(node string) func(*fixture) {
		return func(f *fixture) {
			id, _ := f.group.DatabaseID()
			f.FormerStorage = []state.Storage{{StorageID: id, Database: state.Database{Primary: replication.On(node)}}}
		}
	}
	newerRecord := func(f *fixture) { f.state.DatabaseOf(f.group).Version.Changes++ }
	verify(t, postgres, keeper, []example{
		{"a node without a record yields", "", nil},
		{"a replica yields", "", changes{primaryWas("n1")}},
		{"a running primary outweighs a newer record", "n2", changes{primaryWas("n2"), newerRecord}},
		{"a starting primary keeps the group", "n2", changes{primaryWas("n2"), joinerStarting}},
		{"a starting primary yields to a newer record", "", changes{primaryWas("n2"), joinerStarting, newerRecord}},
	})
}

func TestWhoseCopyIsRecordedAsNewest(t *testing.T) {
	newest := func(f *fixture) (nodes string) {
		for _, r := range f.NewestCopies(f.KeptGroups()) {
			nodes += r.Node
		}
		return nodes
	}
	recorded := func(f *fixture) { f.state.Storage[0].Newest = state.NewestCopy{Holder: replication.On("n1"), Index: 1} }
	verify(t, volume, newest, []example{
		{"the joining node's if that node keeps the group", "n2", nil},
		{"the owner's if the owner keeps the group", "n1", changes{joinerStopped}},
		{"that with the longer service if the group has no owner", "n2", changes{joinerStopped, unowned}},
		{"that with the longer service if the group should be stopped", "n2", changes{unwanted}},
		{"not that with the shorter service", "n1", changes{unwanted, joinerServedLess}},
		{"not that of an overruled node", "n1", changes{unwanted, overruled}},
		{"none if only the owner has written", "", changes{joinerNeverServed}},
		{"none if no node has written", "", changes{ownerNeverRan, joinerNeverServed, unwanted}},
		{"the sole writer's if the group has no owner", "n2", changes{ownerNeverRan, joinerStopped, unowned}},
		{"the sole writer's if the group should be stopped", "n2", changes{ownerNeverRan, unwanted}},
		{"none if the sole writer keeps the group", "", changes{ownerNeverRan, unowned}},
		{"none if the owner may already be starting the group", "", changes{ownerNeverRan, joinerStopped}},
		{"none in place of an existing record", "", changes{ownerNeverRan, unwanted, recorded}},
	})
}

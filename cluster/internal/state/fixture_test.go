package state

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

// A fixture is a State with the group web. Tests commit records to the fixture in orders that a simulation rarely
// produces.
type fixture struct {
	*State
	t        *testing.T
	web      *Group
	last     uint64     // the index of the newest entry, and also its timestamp
	notice   api.Notice // of the newest record
	proposal Record     // see proposed
}

// A step is something that happens to a fixture.
type step func(f *fixture)

// A rule is a sentence of the specification, with the step that shows it and the expected observation.
type rule[T any] struct {
	sentence string
	when     step
	want     T
}

// verify checks each rule on a new fixture: given happens first, and then the rule's own step.
func verify[T any](t *testing.T, given step, observe func(*fixture) T, rules []rule[T]) {
	t.Helper()
	for _, r := range rules {
		t.Run(r.sentence, func(t *testing.T) {
			f := &fixture{t: t}
			given(f)
			r.when(f)
			if got := observe(f); !reflect.DeepEqual(got, r.want) {
				t.Errorf("got %#v, want %#v", got, r.want)
			}
		})
	}
}

func steps(list ...step) step {
	return func(f *fixture) {
		for _, next := range list {
			next(f)
		}
	}
}

func asGiven(*fixture) {}

// try commits a record, and reports whether the record was applied. A no-op must leave the state as it was, except that
// the id of a request is remembered.
func (f *fixture) try(r Record) (applied bool) {
	before := f.Marshal()
	f.last++
	notices := f.Apply(f.last, Entry{Timestamp: int64(f.last), Records: []Record{r}}, func(_ Record, ok bool) { applied = ok })
	f.notice = api.Notice{}
	if len(notices) > 0 {
		f.notice = notices[0]
	}
	if _, isRequest := r.(*RequestRecord); !applied && !isRequest && !bytes.Equal(before, f.Marshal()) {
		f.t.Errorf("the no-op %#v has changed the state", r)
	}
	return applied
}

// commit commits a record that must not be a no-op.
func (f *fixture) commit(r Record) {
	if !f.try(r) {
		f.t.Fatalf("%#v was not applied", r)
	}
}

func committed(r Record) step {
	return func(f *fixture) { f.commit(r) }
}

// proposed builds a record from the present state. The record is committed later, by isApplied.
func proposed(build func(*fixture) Record) step {
	return func(f *fixture) { f.proposal = build(f) }
}

func proposedAs(r Record) step {
	return func(f *fixture) { f.proposal = r }
}

func isApplied(f *fixture) bool { return f.try(f.proposal) }

func noticeLevel(f *fixture) api.NoticeLevel { return f.notice.Level }

func moveTarget(f *fixture) string { return f.web.Moved }

func requested(req api.Request) step {
	return func(f *fixture) {
		req.ID = strconv.FormatUint(f.last, 10)
		f.commit(&RequestRecord{Request: req})
	}
}

// formed begins a cluster of the voters n1, n2 and so on, of which none has joined.
func formed(voters int, resources ...config.Resource) step {
	return func(f *fixture) {
		var c config.Cluster
		for i := range voters {
			c.Nodes = append(c.Nodes, config.Node{Name: fmt.Sprintf("n%d", i+1), Votes: 1})
		}
		c.Groups = []config.Group{{Name: "web", Nodes: c.Voters(), Resources: resources, Requires: config.RequiresNothing}}
		f.State = New(c, "digest", "lineage")
		f.web = f.Groups["web"]
	}
}

// idle is like formed, but all nodes have joined.
func idle(voters int, resources ...config.Resource) step {
	return steps(formed(voters, resources...), func(f *fixture) {
		for _, node := range f.Config.Voters() {
			joined(node)(f)
		}
	})
}

// running is like idle, but n1 owns the group.
func running(voters int, resources ...config.Resource) step {
	return steps(idle(voters, resources...), grantedTo("n1"))
}

// The boot ids of each node.
const (
	firstBoot  = "first"
	secondBoot = "second"
)

func joined(node string) step   { return committed(&JoinRecord{Node: node, Boot: firstBoot}) }
func rebooted(node string) step { return committed(&JoinRecord{Node: node, Boot: secondBoot}) }
func shutDown(node string) step { return committed(&LeaveRecord{Node: node, Boot: firstBoot}) }
func silent(node string) step   { return committed(&OfflineRecord{Node: node, Offline: true}) }

func confirmedOff(node string) step {
	return requested(api.Request{Verb: api.RequestConfirm, Node: node})
}

// bootedAlone makes the node the sole voter, and lets it reboot.
func bootedAlone(node string) step {
	return func(f *fixture) {
		f.Fork("fork", node, f.Node(node).RaftID)
		f.commit(&JoinRecord{Node: node, Boot: secondBoot, BootedAlone: true})
	}
}

// current completes a grant, so that it is based on the present state.
func (f *fixture) current(r GrantRecord) *GrantRecord {
	r.Group = "web"
	r.Prev = f.web.Index
	if f.web.HasDatabase() {
		r.Promotion = &Promotion{Index: f.database().Index, Forced: r.Forced}
	}
	return &r
}

func (f *fixture) database() *Database { return f.DatabaseOf(f.web) }

func grantProposed(r GrantRecord) step {
	return func(f *fixture) { f.proposal = f.current(r) }
}

func grantedAs(r GrantRecord) step {
	return func(f *fixture) { f.commit(f.current(r)) }
}

func grantedTo(node string) step { return grantedAs(GrantRecord{Node: node, Uncontested: true}) }
func adoptedBy(node string) step { return grantedAs(GrantRecord{Node: node, Adopted: true}) }

func released(f *fixture) { f.commit(&ReleaseRecord{Group: "web", Prev: f.web.Index}) }

// keptOn heals a partition in favor of the node.
func keptOn(node string, former ...Storage) step {
	return func(f *fixture) {
		kept := KeptGroup{Group: "web", Node: node, Prev: f.web.Index}
		f.commit(&JoinRecord{Node: node, Boot: firstBoot, Kept: []KeptGroup{kept}, Former: former})
	}
}

func blocked(b api.BlockingFailure) step {
	return func(f *fixture) { f.web.Blocks = append(f.web.Blocks, b) }
}

func movedTo(node string) step {
	return requested(api.Request{Verb: api.RequestMove, Group: "web", Node: node})
}

func forcedTo(node string, ignoredChecks ...string) step {
	return requested(api.Request{Verb: api.RequestMove, Group: "web", Node: node, Force: true, IgnoredChecks: ignoredChecks})
}

func groupRequest(verb api.Verb) step { return requested(api.Request{Verb: verb, Group: "web"}) }

// edited puts a changed configuration in force.
func edited(edit func(*config.Cluster)) step {
	return func(f *fixture) {
		c := f.Config
		c.Nodes = slices.Clone(c.Nodes)
		c.Groups = slices.Clone(c.Groups)
		edit(&c)
		f.last++
		f.configure(f.last, &c, "digest")
	}
}

func groupEdited(edit func(*config.Group)) step {
	return edited(func(c *config.Cluster) { edit(&c.Groups[0]) })
}

func withGroups(groups ...config.Group) step {
	return edited(func(c *config.Cluster) { c.Groups = groups })
}

func withResources(resources ...config.Resource) step {
	return groupEdited(func(g *config.Group) { g.Resources = resources })
}

func withNodes(nodes ...string) step {
	return groupEdited(func(g *config.Group) { g.Nodes = nodes })
}

func requiring(requires config.Requires) step {
	return groupEdited(func(g *config.Group) { g.Requires = requires })
}

// withoutVote takes a node's vote in the configuration, but not yet in raft.
func withoutVote(node string) step {
	return edited(func(c *config.Cluster) { c.Nodes[c.Rank(node)].Votes = 0 })
}

func fencedByWatchdog(node string) step {
	return edited(func(c *config.Cluster) {
		c.Fencing = []config.FenceDevice{{Agent: config.FenceWatchdog, Targets: []string{node}}}
	})
}

// unconfigured removes all groups from the configuration.
func unconfigured(f *fixture) { withGroups()(f) }

// deleted removes the group from the configuration, and then from the state.
func deleted(f *fixture) {
	unconfigured(f)
	if f.web.Owner != "" {
		released(f)
	}
	f.commit(&DeleteGroupRecord{Group: "web", Prev: f.web.Index})
}

func service(name string) config.Resource { return config.Resource{Name: name, Agent: name} }

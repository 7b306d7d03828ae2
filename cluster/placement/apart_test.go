package placement

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"haven/config"
)

var seeds = flag.Uint64("seeds", 3000, "how many sets of groups the tests of properties draw")

// parse reads groups of the form "NODES [KEY[=VALUE]]…". They are called a, b, c.
func parse(lines ...string) (groups []Group) {
	for i, line := range lines {
		words := strings.Fields(line)
		g := Group{Name: string(rune('a' + i)), Preferred: 1, WithOthers: true}
		for n := range strings.SplitSeq(words[0], ",") {
			g.Candidates = append(g.Candidates, Candidate{Node: n, FailbackReady: true})
		}
		for _, word := range words[1:] {
			switch key, value, _ := strings.Cut(word, "="); key {
			case "on":
				g.Owner, g.Running = value, true
			case "last":
				g.Last = value
			case "moved":
				g.Moved = value
			case "failback":
				g.AutoFailback = true
			case "unfenced":
				g.AwaitsSilentNode = true
			case "fixed":
				g.Fixed, g.Occupies = true, []string{g.Owner}
			case "fails":
				g.Candidates[slices.Index(strings.Split(words[0], ","), value)].Checks.Fails = Reason{Node: value, Code: ReasonNeeds}
			case "worse":
				g.Candidates[slices.Index(strings.Split(words[0], ","), value)].Copy.Rank = 1
			case "awaited":
				g.Candidates[slices.Index(strings.Split(words[0], ","), value)].Excluded = Reason{Node: value, Code: ReasonAwaited}
			case "apart":
				g.Apart = append(g.Apart, config.Apart{Group: value})
			case "rather":
				g.Apart = append(g.Apart, config.Apart{Group: value, Weight: 5})
			}
		}
		groups = append(groups, g)
	}
	return groups
}

func nodesOf(plan []Decision) string {
	var nodes []string
	for _, d := range plan {
		switch {
		case d.Wait != "":
			nodes = append(nodes, "wait")
		case d.Node == "":
			nodes = append(nodes, "-")
		default:
			nodes = append(nodes, d.Node)
		}
	}
	return strings.Join(nodes, " ")
}

func TestApart(t *testing.T) {
	for _, c := range []struct{ name, a, b, want string }{
		{"the first group chooses first", "n1,n2", "n1,n2 apart=a failback", "n1 n2"},
		{"either may name the other", "n1,n2 apart=b", "n1,n2", "n1 n2"},
		{"the first group gets the last node", "n2 on=n1", "n2 on=n2 apart=a", "n2 -"},
		{"but only when it can start", "n2 on=n1 unfenced", "n2 on=n2 apart=a", "n2 n2"},
		{"or has heard from its other nodes", "n1,n2 awaited=n2", "n1 on=n1 apart=a", "n1 n1"},
		{"it leaves room", "n1,n2", "n1 apart=a", "n2 n1"},
		{"it makes room", "n1,n2 on=n1", "n1 apart=a", "n2 n1"},
		{"not by going where its check fails", "n1,n2 on=n1 fails=n2", "n1 apart=a", "n1 -"},
		{"nor against a move", "n1,n2 on=n1 moved=n1", "n1 apart=a", "n1 -"},
		{"nor to a worse copy", "n1,n2 on=n1 worse=n2", "n1 apart=a", "n1 -"},
		{"the later group takes its last resort", "n1 on=n1", "n1,n2 fails=n2 apart=a", "n1 n2"},
		{"a takeover displaces nothing without need", "n1,n2", "n1,n2 on=n1 apart=a", "n2 n1"},
		{"nor does an old claim", "n1,n2 last=n1", "n1,n2 on=n1 apart=a", "n2 n1"},
		{"a failback swaps", "n1,n2 on=n2 failback", "n1,n2 on=n1 apart=a", "n1 n2"},
		{"but stops nothing", "n1,n2 on=n2 failback", "n1 on=n1 apart=a", "n2 n1"},
		{"the later group's failback moves nothing", "n1,n2 on=n2", "n2,n1 on=n1 failback apart=a", "n2 n1"},
		{"of two on one node the later one goes", "n1,n2 on=n1", "n1,n2 on=n1 apart=a", "n1 n2"},
		{"a fixed group keeps its node", "n2", "n1,n2 on=n2 fixed apart=a", "- n2"},
		{"the later group waits for the choice of the first", "n1,n2 awaited=n1", "n2 apart=a", "wait wait"},
		{"a weight keeps them apart", "n1,n2", "n1,n2 rather=a", "n1 n2"},
		{"in both directions", "n1,n2", "n1,n2 on=n1 rather=a", "n2 n1"},
		{"but not on the last node", "n1", "n1 rather=a", "n1 n1"},
		{"it moves nothing by itself", "n1,n2 on=n1", "n1,n2 on=n1 rather=a", "n1 n1"},
		{"with auto_failback the later group moves", "n1,n2 on=n1 failback", "n1,n2 on=n1 failback rather=a", "n1 n2"},
		{"or the only one that has it", "n1,n2 on=n1 failback", "n1,n2 on=n1 rather=a", "n2 n1"},
	} {
		if plan := Plan(parse(c.a, c.b)); nodesOf(plan) != c.want {
			t.Errorf("%s: got %s, want %s: %+v", c.name, nodesOf(plan), c.want, plan)
		}
	}
}

// drawGroups makes up to five groups on up to four nodes, with random owners and relations.
func drawGroups(r *rand.Rand) []Group {
	groups, nodes := make([]Group, 2+r.IntN(4)), 2+r.IntN(3)
	node := func() string { return fmt.Sprint("n", r.IntN(nodes)) }
	for i := range groups {
		g := &groups[i]
		*g = Group{Name: fmt.Sprint("g", i), WithOthers: true, Preferred: 1 + r.IntN(2), AutoFailback: r.IntN(3) == 0, MoveByWeight: r.IntN(8) == 0}
		for _, n := range r.Perm(nodes)[:1+r.IntN(nodes)] {
			g.Candidates = append(g.Candidates, Candidate{Node: fmt.Sprint("n", n), FailbackReady: true, Checks: Fitness{Weight: r.IntN(8) / 6 * r.IntN(8)}})
		}
		if r.IntN(3) > 0 {
			g.Owner, g.Running = node(), true
		} else if r.IntN(2) > 0 {
			g.Last = node()
		}
		for j := range i {
			if r.IntN(3) > 0 {
				g.Apart = append(g.Apart, config.Apart{Group: groups[j].Name, Weight: r.IntN(3) / 2 * (1 + r.IntN(6))})
			}
		}
	}
	return groups
}

// clash reports whether group i must be apart from an earlier one that is on the node.
func clash(groups []Group, at []string, i int, node string) bool {
	return slices.ContainsFunc(groups[i].Apart, func(a config.Apart) bool {
		return a.Weight == 0 && at[slices.IndexFunc(groups, func(g Group) bool { return g.Name == a.Group })] == node
	})
}

// fits tries every arrangement of the groups that are to run.
func fits(groups []Group, runs []bool, at []string) bool {
	switch i := len(at); {
	case i == len(runs):
		return true
	case !runs[i]:
		return fits(groups, runs, append(at, ""))
	default:
		return slices.ContainsFunc(groups[i].Candidates, func(c Candidate) bool {
			return !clash(groups, at, i, c.Node) && fits(groups, runs, append(at, c.Node))
		})
	}
}

// TestPlanProperties compares random plans with a search through all arrangements.
func TestPlanProperties(t *testing.T) {
	for seed := range *seeds {
		groups := drawGroups(rand.New(rand.NewPCG(seed, 1)))
		plan := Plan(groups)
		if !reflect.DeepEqual(groups, drawGroups(rand.New(rand.NewPCG(seed, 1)))) {
			t.Fatalf("seed %d: Plan has changed its argument", seed)
		}
		var at []string
		var runs []bool
		content := true // the groups have no wishes, and all that are to run do so, apart
		for i, d := range plan {
			g := &groups[i]
			if want := fits(groups, append(runs, true), nil); want != (d.Node != "") {
				t.Fatalf("seed %d: %s has room: %v, but the plan is %s", seed, g.Name, want, nodesOf(plan))
			}
			if d.Node != "" && clash(groups, at, i, d.Node) {
				t.Fatalf("seed %d: %s is not apart in %s", seed, g.Name, nodesOf(plan))
			}
			if d.Node == "" && slices.ContainsFunc(d.Reasons, func(r Reason) bool { return r.Code != ReasonApart }) {
				t.Fatalf("seed %d: %s runs nowhere, for the reasons %v", seed, g.Name, d.Reasons)
			}
			content = content && !g.followsWeights() && (d.Node == "" || d.On(g.Owner).Node != "" && !clash(groups, ownersOf(groups, plan), i, g.Owner))
			at, runs = append(at, d.Node), append(runs, d.Node != "")
		}
		if content && !slices.Equal(at, ownersOf(groups, plan)) {
			t.Fatalf("seed %d: the groups on %v are moved without need: %s", seed, ownersOf(groups, plan), nodesOf(plan))
		}
	}
}

// ownersOf returns the owners of the groups that are to run.
func ownersOf(groups []Group, plan []Decision) []string {
	owners := make([]string, len(groups))
	for i, g := range groups {
		if plan[i].Node != "" {
			owners[i] = g.Owner
		}
	}
	return owners
}

// TestPlansComeToRest carries plans out as a coordinator does: it releases at once, and grants in any order.
// The groups must neither wait for each other nor go round in circles.
func TestPlansComeToRest(t *testing.T) {
	for seed := range *seeds {
		r := rand.New(rand.NewPCG(seed, 2))
		groups := drawGroups(r)
		var story []string
		for busy := true; busy; {
			plan := Plan(groups)
			if story, busy = append(story, nodesOf(plan)), false; len(story) > 60 {
				t.Fatalf("seed %d: no rest: %q", seed, slices.Compact(story[40:]))
			}
			for i, d := range plan {
				g := &groups[i]
				switch busy = busy || g.Owner != d.Node; {
				case g.Owner != d.Node && g.Owner != "":
					g.Last, g.Owner, g.Running = g.Owner, "", false
				case g.Owner != d.Node && r.IntN(3) > 0:
					g.Owner, g.Running = d.Node, true
				}
			}
		}
	}
}

// BenchmarkPlan plans more groups than fit, which is the worst case of the search.
func BenchmarkPlan(b *testing.B) {
	var lines []string
	for i, apart := 0, ""; i < 10; i++ {
		lines = append(lines, "n1,n2,n3,n4,n5,n6,n7"+apart)
		apart += " apart=" + string(rune('a'+i))
	}
	groups := parse(lines...)
	for b.Loop() {
		Plan(groups)
	}
}

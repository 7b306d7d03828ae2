package keepalived

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
)

// keepalived elects by priority, which failing checks lower; Haven ranks by order and weights. Not every mix of
// priorities, weights and nopreempt has an equivalent. So this file simulates all combinations of failed checks
// under both, picks the placement policy that differs least, and reports the remaining difference.

const (
	addressOwner       = 255 // the priority that nothing lowers
	maxSimulatedFaults = 14  // checks with weights, on all nodes together
)

// candidate is a node of a group.
type candidate struct {
	*instance
	tracks      []track
	maxPriority int // the node's priority while all checks pass
}

// candidates returns the group's nodes, the best first.
func (g *group) candidates() []candidate {
	var all []candidate
	for _, i := range g.routers[0].ranked() {
		c := candidate{instance: i, tracks: g.tracks(i.node), maxPriority: i.priority}
		for _, t := range c.tracks {
			c.maxPriority += t.bonus
		}
		all = append(all, c)
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return b.effectivePriority(0) - a.effectivePriority(0) })
	return all
}

// effectivePriority returns the priority while checks of that total weight fail.
func (c candidate) effectivePriority(failing int) int {
	if c.priority == addressOwner {
		return addressOwner
	}
	return min(max(c.maxPriority-failing, 1), addressOwner-1)
}

// keepalivedOwner returns the node that keepalived moves the addresses to. failing has each node's total weight.
func keepalivedOwner(nodes []candidate, owner int, failing []int) int {
	for n, c := range nodes {
		if !c.nopreempt && c.effectivePriority(failing[n]) > nodes[owner].effectivePriority(failing[owner]) {
			owner = n
		}
	}
	return owner
}

// placementPolicy holds the settings of a group that decide when it moves.
type placementPolicy struct {
	failback, byWeight bool
	preference         int
	plain              bool // the needs have no weights
}

// havenOwner returns the node that Haven moves the group to.
func (k placementPolicy) havenOwner(owner int, failing []int) int {
	weight := func(n int) int { return failing[n] + n*k.preference }
	if k.plain {
		weight = func(n int) int { return min(failing[n], 1) }
	}
	best := 0
	for n := range failing {
		if weight(n) < weight(best) {
			best = n
		}
	}
	followsChecks := k.byWeight || k.plain
	if k.failback || (followsChecks && weight(best) < weight(owner)) {
		return best
	}
	return owner
}

// candidatePolicies returns the policies to compare, the simplest first. A need without a weight moves a group at once,
// however often; but such a need would run the hook for a fault, and cannot wait for a delay.
func candidatePolicies(nodes []candidate, plain bool) []placementPolicy {
	var all []placementPolicy
	if plain {
		all = []placementPolicy{{failback: true, plain: true}, {plain: true}}
	}
	all = append(all, placementPolicy{failback: true}, placementPolicy{}, placementPolicy{byWeight: true})
	for n := range nodes[1:] {
		if gap := nodes[n].maxPriority - nodes[n+1].maxPriority; gap > 0 {
			all = append(all, placementPolicy{failback: true, preference: min(gap, config.MaxNeedWeight)},
				placementPolicy{byWeight: true, preference: min(gap, config.MaxNeedWeight)})
		}
	}
	return append(all, placementPolicy{failback: true, preference: config.MaxNeedWeight})
}

// fault is a check with a weight on one node.
type fault struct {
	track
	node int
}

// scenario is an owner, and a set of faults.
type scenario struct {
	owner int
	set   uint // bit i is set if fault i is present
}

// failingWeights returns the total weight of the failing checks on each node.
func (s scenario) failingWeights(nodes int, faults []fault) []int {
	weights := make([]int, nodes)
	for i, f := range faults {
		if s.set>>i&1 == 1 {
			weights[f.node] += f.weight
		}
	}
	return weights
}

// likelihood is a rough relative probability. Each fault divides it by 100, and an owner other than
// the preferred node by 10.
func (s scenario) likelihood() float64 {
	faults := float64(bits.OnesCount(s.set))
	if s.owner != 0 {
		faults += 0.5
	}
	return math.Pow(0.01, faults)
}

// divergence returns how likely it is that Haven and keepalived differ, and the most likely case.
func (k placementPolicy) divergence(nodes []candidate, faults []fault) (sum float64, first *scenario) {
	for owner := range nodes {
		for set := range uint(1) << len(faults) {
			s := scenario{owner, set}
			if failing := s.failingWeights(len(nodes), faults); k.havenOwner(owner, failing) != keepalivedOwner(nodes, owner, failing) {
				sum += s.likelihood()
				if first == nil || s.likelihood() > first.likelihood() {
					first = &s
				}
			}
		}
	}
	return sum, first
}

// choosePolicy returns the policy that behaves most like keepalived. plain allows needs without weights.
func (r *reader) choosePolicy(group string, nodes []candidate, plain bool) placementPolicy {
	var faults []fault
	for n, c := range nodes {
		for _, t := range c.tracks {
			if t.weight > 0 {
				plain = plain && !slices.ContainsFunc(faults, func(f fault) bool { return f.node == n })
				faults = append(faults, fault{t, n})
			}
		}
	}
	if len(nodes) == 1 {
		return placementPolicy{failback: !nodes[0].nopreempt}
	}
	if len(faults) > maxSimulatedFaults {
		r.warn(nodes[0].place, fmt.Sprintf("%s has too many weighted checks to compare every combination of failures: "+
			"the group may move differently than with keepalived", group), "")
		faults = faults[:maxSimulatedFaults]
	}

	var best placementPolicy
	var mismatch *scenario
	least := math.Inf(1)
	for _, k := range candidatePolicies(nodes, plain) {
		if sum, first := k.divergence(nodes, faults); sum < least {
			best = k
			least = sum
			mismatch = first
		}
	}
	if mismatch != nil {
		failing := mismatch.failingWeights(len(nodes), faults)
		r.warn(nodes[0].place, fmt.Sprintf("if %s is on %s and %s, it ends up on %s with keepalived, but on %s with Haven",
			group, nodes[mismatch.owner].node,
			mismatch.text(nodes, faults), nodes[keepalivedOwner(nodes, mismatch.owner, failing)].node,
			nodes[best.havenOwner(mismatch.owner, failing)].node), "")
	}
	r.warnIneffectiveWeights(group, nodes, faults, best)
	return best
}

func (s scenario) text(nodes []candidate, faults []fault) string {
	var all []string
	for i, f := range faults {
		if s.set>>i&1 == 1 {
			all = append(all, f.Name+" fails on "+nodes[f.node].node)
		}
	}
	if len(all) == 0 {
		return "all checks pass"
	}
	return strings.Join(all, " and ")
}

// warnIneffectiveWeights warns if the checks with weights move nothing even when all of them fail. That is
// rarely intended.
func (r *reader) warnIneffectiveWeights(group string, nodes []candidate, faults []fault, k placementPolicy) {
	own := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return f.node != 0 })
	failing := scenario{set: math.MaxUint}.failingWeights(len(nodes), own)
	if len(own) == 0 || keepalivedOwner(nodes, 0, failing) != 0 || k.havenOwner(0, failing) != 0 {
		return
	}
	reason := fmt.Sprintf("%s keeps priority %d, and %s has %d", nodes[0].node, nodes[0].effectivePriority(failing[0]),
		nodes[1].node, nodes[1].effectivePriority(0))
	if nodes[1].nopreempt {
		reason = fmt.Sprintf("with nopreempt, %s does not take over from a node that is still advertising", nodes[1].node)
	}
	var names []string
	for _, f := range own {
		names = append(names, f.Name)
	}
	r.warn(own[0].place, fmt.Sprintf("a failure of %s does not move %s with keepalived, because %s. Haven behaves the same", phrase.Or(names), group, reason),
		"remove the weight from needs if that failure should move the group")
}

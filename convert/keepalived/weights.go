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
	addressOwner = 255 // the priority that nothing lowers
	maxPlayed    = 14  // checks with weights, on all nodes together
)

// contender is a node of a group.
type contender struct {
	*instance
	tracks []track
	top    int // its priority while all checks pass
}

// contenders returns the group's nodes, the best first.
func (g *group) contenders() []contender {
	var all []contender
	for _, i := range g.routers[0].ranked() {
		c := contender{instance: i, tracks: g.tracks(i.node), top: i.priority}
		for _, t := range c.tracks {
			c.top += t.bonus
		}
		all = append(all, c)
	}
	slices.SortStableFunc(all, func(a, b contender) int { return b.effective(0) - a.effective(0) })
	return all
}

// effective returns the priority while checks of that total weight fail.
func (c contender) effective(failing int) int {
	if c.priority == addressOwner {
		return addressOwner
	}
	return min(max(c.top-failing, 1), addressOwner-1)
}

// elected returns the node that keepalived moves the addresses to. failing has each node's total weight.
func elected(nodes []contender, owner int, failing []int) int {
	for n, c := range nodes {
		if !c.nopreempt && c.effective(failing[n]) > nodes[owner].effective(failing[owner]) {
			owner = n
		}
	}
	return owner
}

// ranking holds the settings of a group that decide when it moves.
type ranking struct {
	failback, byWeight bool
	preference         int
	plain              bool // the needs have no weights
}

// placed returns the node that Haven moves the group to.
func (k ranking) placed(owner int, failing []int) int {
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

// rankings returns the policies to compare, the simplest first. A need without a weight moves a group
// at once, however often; but it would run the hook for a fault, and it cannot wait for a delay.
func rankings(nodes []contender, plain bool) []ranking {
	var all []ranking
	if plain {
		all = []ranking{{failback: true, plain: true}, {plain: true}}
	}
	all = append(all, ranking{failback: true}, ranking{}, ranking{byWeight: true})
	for n := range nodes[1:] {
		if gap := nodes[n].top - nodes[n+1].top; gap > 0 {
			all = append(all, ranking{failback: true, preference: min(gap, config.MaxNeedWeight)},
				ranking{byWeight: true, preference: min(gap, config.MaxNeedWeight)})
		}
	}
	return append(all, ranking{failback: true, preference: config.MaxNeedWeight})
}

// fault is a check with a weight on one node.
type fault struct {
	track
	node int
}

// situation is an owner, and a set of faults.
type situation struct {
	owner int
	set   uint // bit i is set if fault i is present
}

// failing returns the total weight of the failing checks on each node.
func (s situation) failing(nodes int, faults []fault) []int {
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
func (s situation) likelihood() float64 {
	faults := float64(bits.OnesCount(s.set))
	if s.owner != 0 {
		faults += 0.5
	}
	return math.Pow(0.01, faults)
}

// differs returns how likely it is that Haven and keepalived differ, and the most likely case.
func (k ranking) differs(nodes []contender, faults []fault) (sum float64, first *situation) {
	for owner := range nodes {
		for set := range uint(1) << len(faults) {
			s := situation{owner, set}
			if failing := s.failing(len(nodes), faults); k.placed(owner, failing) != elected(nodes, owner, failing) {
				sum += s.likelihood()
				if first == nil || s.likelihood() > first.likelihood() {
					first = &s
				}
			}
		}
	}
	return sum, first
}

// ranking returns the policy that behaves most like keepalived. plain allows needs without weights.
func (r *reader) ranking(group string, nodes []contender, plain bool) ranking {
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
		return ranking{failback: !nodes[0].nopreempt}
	}
	if len(faults) > maxPlayed {
		r.warn(nodes[0].place, fmt.Sprintf("%s has too many checks with weights to compare all their failures: the group may move differently", group), "")
		faults = faults[:maxPlayed]
	}

	var best ranking
	var left *situation
	least := math.Inf(1)
	for _, k := range rankings(nodes, plain) {
		if sum, first := k.differs(nodes, faults); sum < least {
			best = k
			least = sum
			left = first
		}
	}
	if left != nil {
		failing := left.failing(len(nodes), faults)
		r.warn(nodes[0].place, fmt.Sprintf("if %s is on %s and %s, it ends on %s with keepalived, and on %s with Haven", group, nodes[left.owner].node,
			left.text(nodes, faults), nodes[elected(nodes, left.owner, failing)].node, nodes[best.placed(left.owner, failing)].node), "")
	}
	r.warnPowerless(group, nodes, faults, best)
	return best
}

func (s situation) text(nodes []contender, faults []fault) string {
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

// warnPowerless warns if the checks with weights move nothing even when all of them fail. That is rarely intended.
func (r *reader) warnPowerless(group string, nodes []contender, faults []fault, k ranking) {
	own := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return f.node != 0 })
	failing := situation{set: math.MaxUint}.failing(len(nodes), own)
	if len(own) == 0 || elected(nodes, 0, failing) != 0 || k.placed(0, failing) != 0 {
		return
	}
	why := fmt.Sprintf("%s keeps priority %d, and %s has %d", nodes[0].node, nodes[0].effective(failing[0]), nodes[1].node, nodes[1].effective(0))
	if nodes[1].nopreempt {
		why = fmt.Sprintf("with nopreempt %s takes nothing from a node that still sends", nodes[1].node)
	}
	var names []string
	for _, f := range own {
		names = append(names, f.Name)
	}
	r.warn(own[0].place, fmt.Sprintf("a failure of %s does not move %s with keepalived, because %s. It is the same in Haven", phrase.Or(names), group, why),
		"remove the weight from needs, if it should")
}

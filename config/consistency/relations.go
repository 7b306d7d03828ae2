package consistency

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
	"haven/internal/tomltext"
	"haven/problem"
)

// validateRelations checks apart and after.
func (v *validator) validateRelations() {
	if !slices.ContainsFunc(v.cluster.Groups, func(g config.Group) bool { return len(g.Apart)+len(g.After) > 0 }) {
		return
	}
	r := &relationValidator{
		validator: v,
		position:  v.cluster.GroupIndexes(),
		conflicts: make([][]int, len(v.cluster.Groups)),
		steps:     searchSteps,
	}
	before := len(v.errs)
	weights := map[[2]int]int{}
	for i := range v.cluster.Groups {
		r.validateApart(i, weights)
		r.validateAfter(i)
	}
	r.validateAcyclic()
	if len(v.errs) > before {
		return
	}
	for _, set := range r.conflictSets() {
		r.validateCapacity(set)
		r.validatePriorities(set)
	}
}

// relationValidator validates apart and after. It identifies groups by their indexes in Cluster.Groups.
type relationValidator struct {
	*validator
	position  map[string]int
	conflicts [][]int // the groups that each is apart from without a weight, and has a node in common with
	steps     int     // what is left of searchSteps
}

func (r *relationValidator) name(i int) string { return r.cluster.Groups[i].Name }

func (r *relationValidator) names(set []int) (names []string) {
	for _, i := range set {
		names = append(names, r.name(i))
	}
	return names
}

// resolve finds the group that the j-th entry of a key of group i names. names are all entries.
func (r *relationValidator) resolve(i int, key string, names []string, j int) (position int, where problem.Place, ok bool) {
	own := r.name(i)
	name := names[j]
	where = r.at("groups", own, key, fmt.Sprintf("[%d]", j))
	position, known := r.position[name]
	switch {
	case !known:
		fix := fmt.Sprintf("if %q is being removed, remove it from %s too", name, key)
		var others, quoted []string
		for _, g := range slices.Concat(r.cluster.Groups[:i], r.cluster.Groups[i+1:]) {
			others = append(others, g.Name)
			quoted = append(quoted, tomltext.Quote(g.Name))
		}
		if suggestion := config.Nearest(name, others); suggestion != "" {
			fix = fmt.Sprintf("did you mean %q? %s", suggestion, fix)
		} else if len(others) > 0 && len(others) <= 10 {
			fix = "write " + phrase.Or(quoted) + "; " + fix
		}
		r.fail(where, fmt.Sprintf("group %q has %q in %s, but there is no such group", own, name, key), fix)
	case position == i:
		r.fail(where, fmt.Sprintf("group %q has itself in %s", own, key), "name another group")
	case slices.Contains(names[:j], name):
		r.fail(where, fmt.Sprintf("group %q has %q in %s twice", own, name, key), "list each group once")
	default:
		return position, where, true
	}
	return 0, where, false
}

// validateApart checks the entries of one group. weights has the weights of the pairs seen so far.
func (r *relationValidator) validateApart(i int, weights map[[2]int]int) {
	g := &r.cluster.Groups[i]
	var names []string
	for _, a := range g.Apart {
		names = append(names, a.Group)
	}
	how := func(weight int) string {
		if weight == 0 {
			return "without a weight"
		}
		return fmt.Sprintf("with weight %d", weight)
	}
	for j, a := range g.Apart {
		o, where, ok := r.resolve(i, "apart", names, j)
		if !ok {
			continue
		}
		pair := [2]int{min(i, o), max(i, o)}
		weight, named := weights[pair]
		isShared := func(node string) bool { return slices.Contains(r.cluster.Groups[o].Nodes, node) }
		switch {
		case a.Weight < 0 || a.Weight > config.MaxNeedWeight:
			r.fail(where, fmt.Sprintf("weight %d of %q in apart of group %q is out of range", a.Weight, a.Group, g.Name),
				fmt.Sprintf(
					"use a number from 1 to %d: a higher weight avoids the other group's node more strongly; without a weight they never share a node",
					config.MaxNeedWeight))
		case named && weight != a.Weight:
			r.fail(where,
				fmt.Sprintf("group %q is apart from %q %s, but %[2]q from %[1]q %[4]s", g.Name, a.Group, how(a.Weight),
					how(weight)),
				"set apart in only one of the two groups: it applies to both")
		case !named && a.Weight > 0 && (r.runsAfter(i, o) || r.runsAfter(o, i)):
			// The dependent stops for the move of its prerequisite. That takes away the reason for the move, without end.
			r.fail(where,
				fmt.Sprintf(`group %q is apart from %q with a weight, but "after" connects the two groups: they could restart without end`,
					g.Name, a.Group),
				fmt.Sprintf(`remove "after"; or give the groups different preferred nodes instead of "apart" or "reads"; `+
					`or write apart = [%s], so that they never share a node`, tomltext.Quote(a.Group)))
		case !named && a.Weight == 0 && slices.ContainsFunc(g.Nodes, isShared):
			r.conflicts[i] = append(r.conflicts[i], o)
			r.conflicts[o] = append(r.conflicts[o], i)
		}
		weights[pair] = a.Weight
	}
}

// runsAfter reports whether one group runs after another, directly or through other groups.
func (r *relationValidator) runsAfter(dependent, prerequisite int) bool {
	groups := r.cluster.Groups
	return slices.Contains(r.cluster.Prerequisites(&groups[dependent], r.position), &groups[prerequisite])
}

func (r *relationValidator) validateAfter(i int) {
	for j := range r.cluster.Groups[i].After {
		r.resolve(i, "after", r.cluster.Groups[i].After, j)
	}
}

// validateAcyclic reports groups that wait for each other.
func (r *relationValidator) validateAcyclic() {
	var path []string
	entered := map[string]bool{}
	left := map[string]bool{}
	var visit func(g *config.Group)
	visit = func(g *config.Group) {
		path = append(path, g.Name)
		entered[g.Name] = true
		for j, name := range g.After {
			o, known := r.position[name]
			switch {
			case !known || name == g.Name || left[name]:
			case entered[name]:
				cycle := append([]string{g.Name}, path[slices.Index(path, name):]...)
				r.fail(r.at("groups", g.Name, "after", fmt.Sprintf("[%d]", j)),
					"circular start order, so none of these groups can start: "+strings.Join(cycle, " after "),
					`remove one of these groups from an "after" list`)
			default:
				visit(&r.cluster.Groups[o])
			}
		}
		path = path[:len(path)-1]
		left[g.Name] = true
	}
	for i := range r.cluster.Groups {
		if !entered[r.name(i)] {
			visit(&r.cluster.Groups[i])
		}
	}
}

// conflictSets returns the sets of groups that compete for nodes, directly or through others, each in the order of
// the file.
func (r *relationValidator) conflictSets() (sets [][]int) {
	seen := make([]bool, len(r.conflicts))
	for i := range r.conflicts {
		if seen[i] || len(r.conflicts[i]) == 0 {
			continue
		}
		set := append(config.Reachable(func(g int) []int { return r.conflicts[g] }, i), i)
		for _, g := range set {
			seen[g] = true
		}
		slices.Sort(set)
		sets = append(sets, set)
	}
	return sets
}

// searchSteps limits the work of canPlace for a whole configuration. It solves a graph colouring problem,
// which can take exponential time.
const searchSteps = 1_000_000

// canPlace reports whether the groups can all run. It returns true if the search
// runs out of steps.
func (r *relationValidator) canPlace(set []int) bool {
	on := make(map[int]string, len(set))
	var from func(next int) bool
	from = func(next int) bool {
		r.steps--
		if next == len(set) || r.steps < 0 {
			return true
		}
		i := set[next]
		for _, node := range r.cluster.Groups[i].Nodes {
			if slices.ContainsFunc(r.conflicts[i], func(o int) bool { return on[o] == node }) {
				continue
			}
			on[i] = node
			if from(next + 1) {
				return true
			}
		}
		delete(on, i)
		return false
	}
	return from(0)
}

// validateCapacity reports a set of conflicting groups that can never all run. It names a minimal such subset.
func (r *relationValidator) validateCapacity(set []int) {
	if r.canPlace(set) {
		return
	}
	for j := range slices.Backward(set) {
		if fewer := slices.Concat(set[:j], set[j+1:]); !r.canPlace(fewer) {
			set = fewer
		}
	}
	var nodes []string
	for _, n := range r.cluster.Nodes {
		if slices.ContainsFunc(set, func(i int) bool { return slices.Contains(r.cluster.Groups[i].Nodes, n.Name) }) {
			nodes = append(nodes, n.Name)
		}
	}
	r.fail(r.apartPlace(set),
		fmt.Sprintf("groups %s can never all run: they are kept apart, but can only use %s",
			phrase.And(r.names(set)), phrase.And(nodes)),
		`give them more nodes, or add a weight so that two can share a node if necessary: apart = [{ group = "NAME", weight = 5 }]`)
}

// apartPlace returns the place of the last apart that names one of the groups in another.
func (r *relationValidator) apartPlace(set []int) problem.Place {
	for _, i := range slices.Backward(set) {
		for j, a := range r.cluster.Groups[i].Apart {
			if slices.Contains(set, r.position[a.Group]) {
				return r.at("groups", r.name(i), "apart", fmt.Sprintf("[%d]", j))
			}
		}
	}
	return r.at("groups", r.name(set[len(set)-1]))
}

// validatePriorities reports a group that could take the last node from one of its prerequisites. Then neither would
// run.
func (r *relationValidator) validatePriorities(set []int) {
	for _, i := range set {
		for _, first := range r.cluster.Prerequisites(&r.cluster.Groups[i], r.position) {
			if _, conflicting := slices.BinarySearch(set, r.position[first.Name]); conflicting && r.position[first.Name] > i {
				r.fail(r.at("groups", r.name(i), "after"),
					fmt.Sprintf(`group %q runs after %q, but is listed first and can take that group's node because of "apart": then neither would run`,
						r.name(i), first.Name),
					fmt.Sprintf("list %q before %q in [groups]", first.Name, r.name(i)))
			}
		}
	}
}

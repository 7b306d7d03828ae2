package placement

import (
	"fmt"
	"slices"
)

// Groups that are to be apart (anti-colocation) are planned in two passes, both in order of priority. First admit
// decides which groups run, and which nodes are acceptable for each group. Then settle picks one acceptable node for
// each group. Two groups conflict if they must be apart, and tryAssign never assigns conflicting groups to the same
// node.

// plannedGroup is the state of one group while a plan is being made.
type plannedGroup struct {
	*choice
	priority int              // 0 is first
	hard     []*plannedGroup  // the groups that must not share a node with this group, by priority
	soft     []softConstraint // the groups that should not share a node with this group
	decision Decision

	nodes    []string // the acceptable nodes; only one remains after settle
	assigned string   // the tentative node, or empty if the group is not admitted
	locked   bool     // the current search must not move the group
}

// softConstraint names a group that should be avoided, and the weight that is added to that group's node.
type softConstraint struct {
	*plannedGroup
	weight int
}

// newPlannedGroups creates the groups of a plan, and links the groups that are to be apart. If a pair has two
// constraints, the stronger one counts.
func newPlannedGroups(groups []Group) []*plannedGroup {
	planned := make([]*plannedGroup, len(groups))
	position := map[string]int{}
	for i := range groups {
		planned[i] = &plannedGroup{choice: new(choice).reset(&groups[i]), priority: i}
		position[groups[i].Name] = i
	}

	weights := map[[2]int]int{} // 0 is the strongest: the pair must be apart
	var pairs [][2]int
	for i := range groups {
		for _, a := range groups[i].Apart {
			j, known := position[a.Group]
			if !known || i == j {
				continue
			}
			pair := [2]int{min(i, j), max(i, j)}
			if w, twice := weights[pair]; !twice {
				pairs = append(pairs, pair)
				weights[pair] = a.Weight
			} else if w != 0 && (a.Weight == 0 || a.Weight > w) {
				weights[pair] = a.Weight
			}
		}
	}

	slices.SortFunc(pairs, func(a, b [2]int) int { return slices.Compare(a[:], b[:]) })
	for _, pair := range pairs {
		a, b := planned[pair[0]], planned[pair[1]]
		if w := weights[pair]; w == 0 {
			a.hard = append(a.hard, b)
			b.hard = append(b.hard, a)
		} else {
			a.soft = append(a.soft, softConstraint{b, w})
			b.soft = append(b.soft, softConstraint{a, w})
		}
	}
	return planned
}

// admit lets the group run if some arrangement has room for this group and for all groups that were admitted earlier.
func (m *plannedGroup) admit() {
	if !m.Fixed {
		m.excludeTakenNodes()
	}
	m.assigned = ""
	m.avoidLastResorts()
	m.decision = m.decide()
	if m.Fixed || m.decision.Node == "" {
		return
	}
	if other := m.undecidedEarlier(); other != nil {
		m.decision = m.waitFor(other.decision.Wait)
		text := "waiting until a node is chosen for " + other.Name + ", which is listed first and must not share a node with this group"
		m.decision.Reasons = append(m.decision.Reasons, Reason{Code: ReasonWaitingApart, Text: text})
		return
	}

	m.nodes = m.acceptableNodes()
	assigned := m.tryAssign(m.decision.Node)
	if assigned && !slices.Contains(m.nodes, m.assigned) {
		assigned = m.tryAssignAny()
	}
	if !assigned { // the search has given up
		m.assigned = ""
		m.decision = m.waitFor("")
	}
}

// excludeTakenNodes excludes the nodes that the fixed and the admitted groups cannot vacate.
func (m *plannedGroup) excludeTakenNodes() {
	for i := range m.options {
		o := &m.options[i]
		if !o.eligible() {
			continue
		}
		if reason := m.whyOccupied(o.Node); reason != "" {
			o.exclude(Reason{Node: o.Node, Code: ReasonApart, Text: reason})
			continue
		}
		fits := m.tryAssign(o.Node)
		if !fits {
			o.ruledOut = true
			o.taken = true
		}
	}
}

// whyOccupied returns why a Fixed group keeps this group off a node, or "". A group that already runs on the node may
// stay.
func (m *plannedGroup) whyOccupied(node string) string {
	if node == m.Owner && m.Running {
		return ""
	}
	for _, other := range m.hard {
		if other.Fixed && other.occupies(node, m) {
			return fmt.Sprintf("%s must not share a node with this group, may be running on %s, and is blocked or in maintenance", other.Name, node)
		}
	}
	return ""
}

// occupies reports whether chooser has to expect the Fixed group m on a node. A pending probe keeps chooser from moving
// to the node, but is no reason to leave the node.
func (m *plannedGroup) occupies(node string, chooser *plannedGroup) bool {
	if node == chooser.Owner && slices.Contains(m.Unprobed, node) {
		return false
	}
	return slices.Contains(m.Occupies, node)
}

// undecidedEarlier returns a conflicting group of higher priority that is still waiting for a node, or nil. A group
// without an owner waits for that decision, so as not to start on the node that the other group is about to take.
func (m *plannedGroup) undecidedEarlier() *plannedGroup {
	if m.Owner != "" {
		return nil
	}
	for _, other := range m.hard {
		if other.priority < m.priority && other.decision.Wait != "" && !other.Fixed {
			return other
		}
	}
	return nil
}

// acceptableNodes returns the nodes to which the group may be moved to make room for another group. Making room never
// overrides a manual move, and never picks a link that is down or a worse copy of the data than necessary.
func (c *choice) acceptableNodes() (nodes []string) {
	holder := c.find(c.Holder())
	if c.find(c.Moved).eligible() {
		return []string{c.Moved}
	}
	if holder.eligible() && c.ownsOnlyCopy(holder) {
		return []string{holder.Node}
	}

	anyLinkUp := c.anyEligible(func(o *option) bool { return !o.LinkDown })
	usable := func(o *option) bool { return o.eligible() && (!o.LinkDown || !anyLinkUp) }
	for _, o := range c.ranked() {
		hasBetterCopy := func(other *option) bool { return usable(other) && other.Copy.better(o.Copy) }
		if usable(o) && (o == holder || !c.anyEligible(hasBetterCopy)) {
			nodes = append(nodes, o.Node)
		}
	}
	return nodes
}

// settle picks the final node of an admitted group, such that the later groups still have room. A later group is
// evicted only if no other node is feasible, or if mayEvict is true.
func (m *plannedGroup) settle(later []*plannedGroup) {
	if m.assigned == "" {
		return
	}
	m.restrictTo(m.feasibleNodes())
	m.addApartWeights()
	m.decision = m.decide()
	if len(m.hard) > 0 && !m.mayEvict() {
		m.restrictTo(m.leastDisruptiveNodes(later))
		m.decision = m.decide()
	}
	if m.decision.Node == "" {
		return
	}

	assigned := m.tryAssign(m.decision.Node)
	if !assigned { // the search has given up
		m.decision = m.choose(m.find(m.assigned), ReasonFirst, "no conflicting group runs there")
	}
	m.nodes = []string{m.assigned}
}

// feasibleNodes returns the acceptable nodes on which the group leaves room for all other admitted groups. The search
// changes the tentative assignments.
func (m *plannedGroup) feasibleNodes() []string {
	current := m.assigned // known to be feasible, even if a search gives up
	var feasible []string
	for _, node := range m.nodes {
		fits := m.tryAssign(node)
		if fits || node == current {
			feasible = append(feasible, node)
		}
	}
	return feasible
}

// leastDisruptiveNodes is feasibleNodes, with as many of the later groups as possible left where they run.
func (m *plannedGroup) leastDisruptiveNodes(later []*plannedGroup) []string {
	for _, other := range later {
		nodes := other.nodes
		if !slices.Contains(nodes, other.Owner) {
			continue
		}
		stays := other.tryAssign(other.Owner)
		if stays { // keep the other group on its owner until this function returns
			other.nodes = []string{other.Owner}
			defer func() { other.nodes = nodes }()
		}
	}
	return m.feasibleNodes()
}

// restrictTo excludes all but the given nodes. A holder that is unacceptable regardless of other groups stays eligible,
// so that decide can give the real reason for the move.
func (m *plannedGroup) restrictTo(nodes []string) {
	for i := range m.options {
		o := &m.options[i]
		if !o.eligible() || slices.Contains(nodes, o.Node) {
			continue
		}
		taken := slices.Contains(m.nodes, o.Node)
		if taken || o.Node != m.Holder() {
			o.ruledOut = true
			o.taken = taken
		}
	}
}

// mayEvict reports whether the group takes the chosen node even if a later group has to leave that node.
func (m *plannedGroup) mayEvict() bool {
	o := m.find(m.decision.Node)
	if o == nil {
		return false
	}
	preferred := m.AutoFailback && o.position < m.Preferred
	return o.Node == m.Owner || m.decision.On(o.Node).Code == ReasonFailback || preferred
}

// addApartWeights lowers the rank of the nodes that have a group which should be apart.
func (m *plannedGroup) addApartWeights() {
	for i := range m.options {
		o := &m.options[i]
		for _, other := range m.soft {
			if slices.Contains(other.Follows, m.Name) || !other.staysOn(o.Node, m) {
				continue
			}
			o.weight += other.weight
			o.weightReason = fmt.Sprintf("%s is on %s, and should not share a node with this group", other.Name, o.Node)
			if o.eligible() && o.reason.Code == ReasonReady {
				o.reason.Text = fmt.Sprintf("%s could run it, but ranks lower: %s", o.Node, o.weightReason)
			}
		}
	}
}

// staysOn reports whether chooser, which is being placed now, has to expect m on the node. A group that has a node
// never moves to avoid a later group that may still move or be evicted. So each group comes to rest once the earlier
// groups have, and two groups cannot chase each other.
func (m *plannedGroup) staysOn(node string, chooser *plannedGroup) bool {
	switch {
	case m.Fixed:
		return m.occupies(node, chooser)
	case len(m.nodes) == 1:
		return m.nodes[0] == node
	case slices.Contains(chooser.Follows, m.Name): // m does not move to avoid chooser
	case (m.followsWeights() || len(m.hard) > 0) && chooser.find(chooser.Holder()).eligible():
		return false
	}
	return m.Holder() == node && slices.Contains(m.nodes, node)
}

// conflictOn returns the first group that must be apart from this one and is planned for a node, or nil.
func (m *plannedGroup) conflictOn(node string) *plannedGroup {
	if i := slices.IndexFunc(m.hard, func(other *plannedGroup) bool { return other.assigned == node }); i >= 0 && node != "" {
		return m.hard[i]
	}
	return nil
}

// explain adds to the decision which of the group's nodes go to other groups, and why.
func (m *plannedGroup) explain() {
	d := &m.decision
	for i := range m.options {
		o := &m.options[i]
		other := m.conflictOn(o.Node)
		if other == nil {
			continue
		}
		d.Taken = append(d.Taken, o.Node)
		if other.priority > m.priority {
			d.Outranked = append(d.Outranked, o.Node)
		}

		r := Reason{Node: o.Node, Code: ReasonApart}
		switch {
		case !o.taken && d.Reasons[i].Code == ReasonReady:
			d.Reasons[i].Text = fmt.Sprintf("%s could run it instead of %s, which must not share a node with this group", o.Node, other.Name)
			continue
		case !o.taken:
			continue
		case other.priority < m.priority:
			r.Text = fmt.Sprintf("%s is reserved for %s, which is listed first and must not share a node with this group", o.Node, other.Name)
		case o.Node == m.Holder():
			r.Text = fmt.Sprintf("it leaves %s to %s, which must not share a node with this group", o.Node, other.Name)
		default:
			r.Code = ReasonReady
			r.Text = fmt.Sprintf("%s could run it, but is reserved for %s, which must not share a node with this group", o.Node, other.Name)
		}
		d.Reasons[i] = r
		if o.Node == m.Owner {
			d.YieldsTo = other.Name
			d.Wait = "" // the other group cannot wait until this one knows where to go
		}
	}
}

// mayBeDelayed reports whether the group cannot start yet, or may still get another node.
func (m *plannedGroup) mayBeDelayed() bool {
	return m.AwaitsSilentNode || m.decision.Node != m.assigned || slices.ContainsFunc(m.Candidates, func(c Candidate) bool {
		return c.Excluded.Code == ReasonAwaited || c.Excluded.Code == "" && c.Checks.Awaited != ""
	})
}

// postpone keeps a group on the owner while the group that is to get that node may be delayed. A silent node may come
// back, and this group would then have stopped for nothing. The result says whether the decision has changed.
func (m *plannedGroup) postpone() bool {
	shares := func(other *plannedGroup) bool { return other.Owner == m.Owner }
	if m.decision.YieldsTo == "" || slices.ContainsFunc(m.hard, shares) || !m.conflictOn(m.Owner).mayBeDelayed() {
		return false
	}

	d := &m.decision
	text := fmt.Sprintf("it stays until %s, which must not share a node with this group, can start here", d.YieldsTo)
	d.Reasons[m.find(m.Owner).position] = Reason{Node: m.Owner, Code: ReasonOwner, Text: text}
	if o := m.find(d.Node); o != nil {
		d.Reasons[o.position] = o.reason
	}
	d.Node = m.Owner
	d.YieldsTo = ""
	return true
}

// postponeFirst postpones the first move that has to wait, and reports whether a move was postponed.
func postponeFirst(planned []*plannedGroup) bool {
	for _, m := range planned {
		postponed := m.postpone()
		if postponed {
			return true
		}
	}
	return false
}

package cluster

import (
	"maps"
	"math"
	"slices"
	"time"

	"haven/config"
)

// prediction is a copy of the coordinator on which the real rules run without effect. It has its
// own clock, placer and fencer. It shares the log, so it must not propose anything.
type prediction struct{ *coordinator }

// assumption is what a prediction takes for granted. It is zero in a real coordinator.
type assumption struct {
	lost    string       // the node that counts as silent
	lostOff bool         // it has been fenced since
	actual  *coordinator // says which other nodes are silent, wherever the prediction's clock stands
}

// without returns a prediction in which node, unless empty, has lost its power just now.
func (c *coordinator) without(node string) prediction {
	w, own, lead := *c, *c.step, *c.leadership
	w.step, w.leadership, w.assumption = &own, &lead, assumption{lost: node, actual: c}
	w.placer = c.placer.copyFor(&w)
	w.admission, w.fencer = admission{coordinator: &w}, fencer{coordinator: &w, toFence: map[string]string{}}
	if p := c.peers[node]; p != nil {
		last := *p
		last.contact = c.now
		w.peers = maps.Clone(c.peers)
		w.peers[node] = &last
	}
	if node == c.node {
		own.node = "" // another node decides
	}
	return prediction{&w}
}

// until lets the prediction's clock run until a rule holds, and returns how long that took. It
// returns false if time alone does not make it hold.
func (c prediction) until(rule func() bool) (time.Duration, bool) {
	start := c.now
	defer func() { c.now = start }()
	for range 2 * len(c.log.state.Nodes) { // a rule waits for each node at most once
		c.wake = math.MaxInt64
		if rule() {
			return c.now.Boot - start.Boot, true
		} else if c.wake == math.MaxInt64 {
			break
		}
		c.now = c.now.Add(c.wake)
	}
	return 0, false
}

// whatIf predicts what happens to each group if a node loses power now. It changes nothing.
func (c *coordinator) whatIf(o *Order) *OrderResult {
	if c.presenceOf(o.Node) != present {
		return refuse(CodeUnsatisfied, "%s is not online: haven status --why shows where the groups run without it", o.Node)
	}
	res := &OrderResult{Text: "nothing has been done: this is what would happen", Node: o.Node}
	l := c.lossOf(o.Node)
	for _, g := range c.log.state.groups() {
		res.Changes = append(res.Changes, l.predict(g))
	}
	return res
}

// stranded returns why a group that runs would not survive the loss of one node, or "". losses
// keeps the predictions for the next group.
func (c *coordinator) stranded(g *groupState, losses map[string]*loss) string {
	nodes := []string{g.Owner}
	for _, first := range config.Reachable(c.log.state.prerequisites, g) {
		if first.Owner != "" && !slices.Contains(nodes, first.Owner) {
			nodes = append(nodes, first.Owner)
		}
	}
	if c.admission.failureTolerance() == 0 {
		nodes = append(nodes, c.replica.conf().Voters()...)
	}
	for _, other := range c.log.state.listed().planned[g.Group.Name] {
		nodes = append(nodes, c.log.state.Groups[other].Owner) // it may need this group's node
	}
	for _, n := range nodes {
		if n == "" || c.presenceOf(n) != present {
			continue
		}
		if losses[n] == nil {
			losses[n] = c.lossOf(n)
		}
		if x := losses[n].predict(g); x.What == TransitionStop || x.What == TransitionWait {
			return "without " + n + ", " + x.Text
		}
	}
	return ""
}

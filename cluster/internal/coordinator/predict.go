package coordinator

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/config"
)

// prediction is a copy of the coordinator on which the real rules run without effect. It has its
// own clock, placer and fencer. It shares the log, so it must not propose anything.
type prediction struct{ *Coordinator }

// assumption is what a prediction takes for granted. It is zero in a real coordinator.
type assumption struct {
	lost    string       // the node that counts as silent
	cutOff  []string     // the nodes that count as silent too, because lost is their only relay
	lostOff bool         // it has been fenced since
	actual  *Coordinator // says which other nodes are silent, wherever the prediction's clock stands
}

// silences reports whether the assumption makes a node silent.
func (a assumption) silences(node string) bool {
	return a.lost != "" && node == a.lost || slices.Contains(a.cutOff, node)
}

// predictWithout returns a prediction in which node, unless empty, has lost its power just now.
func (c *Coordinator) predictWithout(node string) prediction {
	w := *c
	own := *c.Context
	lead := *c.lead
	w.Context = &own
	w.lead = &lead
	w.assumption = assumption{lost: node, actual: c}
	w.placer = c.placer.copyFor(&w)
	w.admission = admission{coordinator: &w}
	w.fencer = fencer{coordinator: &w, toFence: map[string]string{}}
	if p := c.peers[node]; p != nil {
		last := *p
		last.contact = c.Now
		w.peers = maps.Clone(c.peers)
		w.peers[node] = &last
	}
	if node == c.Self {
		own.Self = "" // another node decides
	}
	return prediction{&w}
}

// advanceUntil lets the prediction's clock run until a rule holds, and returns how long that took. It
// returns false if time alone does not make it hold.
func (c prediction) advanceUntil(rule func() bool) (time.Duration, bool) {
	start := c.Now
	defer func() { c.Now = start }()
	for range 2 * len(c.log.State.Nodes) { // a rule waits for each node at most once
		c.Wake = math.MaxInt64
		if rule() {
			return c.Now.Boot - start.Boot, true
		}
		if c.Wake == math.MaxInt64 {
			break
		}
		c.Now = c.Now.Add(c.Wake)
	}
	return 0, false
}

// whatIf predicts what happens to each group if a node loses power now. It changes nothing.
func (c *Coordinator) whatIf(o *api.Order) *api.OrderResult {
	if c.presenceOf(o.Node) != Present {
		return state.Refuse(api.CodeUnsatisfied,
			"%s is not online: haven status --why shows where the groups are running without it", o.Node)
	}
	res := &api.OrderResult{Text: "nothing was changed: this is what would happen", Node: o.Node}
	l := c.predictLoss(o.Node)
	for _, g := range c.log.State.OrderedGroups() {
		res.Changes = append(res.Changes, l.predict(g))
	}
	return res
}

// Forecast predicts the loss of single nodes, and shares that work among groups. It is valid for one Step.
type Forecast struct {
	coordinator *Coordinator
	losses      map[string]*loss // by node
	fragile     func() bool      // whether the loss of one voter may cost the quorum
}

// NewForecast returns a Forecast for the cluster as it is now.
func (c *Coordinator) NewForecast() Forecast {
	fragile := sync.OnceValue(func() bool { return c.admission.failureTolerance() == 0 })
	return Forecast{coordinator: c, losses: map[string]*loss{}, fragile: fragile}
}

// lossOf returns the prediction for a node that is present.
func (f Forecast) lossOf(node string) *loss {
	if f.losses[node] == nil {
		f.losses[node] = f.coordinator.predictLoss(node)
	}
	return f.losses[node]
}

// DescribeFailover adds to the status of a running group which node would take it over, at what risk, and which
// loss it would not survive.
func (f Forecast) DescribeFailover(out *api.GroupStatus, g *state.Group) {
	out.Stranded = f.stranded(g)
	if f.coordinator.presenceOf(g.Owner) != Present {
		return
	}
	x := f.lossOf(g.Owner).predict(g)
	if x.What == api.TransitionMove {
		out.Takeover = x.To
		out.Risks = x.Risks
	}
	needsOperator := x.What == api.TransitionWait && x.After != nil && x.After.Operator
	isChosen := len(f.coordinator.log.State.DevicesOf(g.Owner)) > 0 // manual fencing is configured
	out.ManualFailover = needsOperator && !isChosen
}

// stranded returns why a running group would not survive the loss of one node, or "".
func (f Forecast) stranded(g *state.Group) string {
	c := f.coordinator
	nodes := []string{g.Owner}
	for _, first := range config.Reachable(c.log.State.Prerequisites, g) {
		if first.Owner != "" && !slices.Contains(nodes, first.Owner) {
			nodes = append(nodes, first.Owner)
		}
	}
	if f.fragile() {
		nodes = append(nodes, c.consensus.Config().Voters()...)
	}
	for _, other := range c.log.State.PlannedWith(g.Spec.Name) {
		nodes = append(nodes, c.log.State.Groups[other].Owner) // it may need this group's node
	}
	for _, n := range nodes {
		if n == "" || c.presenceOf(n) != Present {
			continue
		}
		if x := f.lossOf(n).predict(g); x.What == api.TransitionStop || x.What == api.TransitionWait {
			return "without " + n + ", " + x.Text
		}
	}
	return ""
}

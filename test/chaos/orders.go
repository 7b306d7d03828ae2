package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control"
)

// orderTimeout is the timeout of an order. It is longer than the daemon's own.
const orderTimeout = 15 * time.Second

// subject is what an order is about: a group, a ban of a group, a node.
type subject struct {
	verb  api.Verb // stop, ban or standby
	group string
	node  string
}

func (s subject) String() string {
	return strings.Join(strings.Fields(fmt.Sprintf("%s %s %s", s.verb, s.group, s.node)), " ")
}

// model holds the expected effect of the acknowledged orders. The effect of
// an order that got no answer, or was stored on one node only, is unknown until
// the cluster has converged.
type model struct {
	mu            sync.Mutex
	values        map[subject]expectation
	mutexes       map[string]*sync.Mutex // serializes the orders for each group or node
	acked         int                    // orders that the cluster has committed
	indeterminate int                    // orders with an unknown outcome
}

// expectation is whether a subject should be in force. value is meaningless unless known is set.
type expectation struct {
	value bool
	known bool
}

func newModel() *model {
	return &model{values: map[subject]expectation{}, mutexes: map[string]*sync.Mutex{}}
}

// mutexFor returns the mutex that serializes the orders for a group or node.
func (m *model) mutexFor(name string) *sync.Mutex {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mutexes[name] == nil {
		m.mutexes[name] = new(sync.Mutex)
	}
	return m.mutexes[name]
}

// order draws an order and the node that receives it.
func (d generator) order() action {
	g := d.c.groups[d.IntN(len(d.c.groups))]
	node := d.pick(d.c.nodes)
	asked := d.pick(d.c.nodes)
	verbs := []api.Verb{
		api.OrderMove, api.OrderMove, api.OrderBan, api.OrderClear, api.OrderClear, api.OrderStandby,
		api.OrderOnline, api.OrderOnline, api.OrderStop, api.OrderStart, api.OrderStart, api.OrderRestart,
	}
	o := api.Order{Verb: verbs[d.IntN(len(verbs))]}
	switch o.Verb {
	case api.OrderStandby, api.OrderOnline:
		o.Node = node
	case api.OrderMove, api.OrderBan:
		o.Group = g.name
		o.Node = node
	default:
		o.Group = g.name
	}
	return action{kind: "order " + string(o.Verb), play: func(r *harness, logf logFunc) error {
		r.sendOrder(o, asked, logf)
		return nil
	}}
}

// afterRepair defers f until all faults are repaired.
func (r *harness) afterRepair(f func(logFunc) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.deferred = append(r.deferred, f)
}

// runDeferred runs the deferred functions.
func (r *harness) runDeferred(logf logFunc) error {
	r.mu.Lock()
	pending := r.deferred
	r.deferred = nil
	r.mu.Unlock()
	for _, f := range pending {
		if err := f(logf); err != nil {
			return err
		}
	}
	return nil
}

// sendOrder sends an order and records its expected effect. It reports whether the
// cluster, not just one node, has stored it.
func (r *harness) sendOrder(o api.Order, asked string, logf logFunc) (stored bool) {
	mutex := r.model.mutexFor(o.Group + "/" + o.Node)
	if o.Group != "" {
		mutex = r.model.mutexFor(o.Group)
	}
	mutex.Lock()
	defer mutex.Unlock()

	text := strings.Join(strings.Fields(fmt.Sprintf("%s %s %s", o.Verb, o.Group, o.Node)), " ")
	if r.lab.Node(asked).PID() == 0 {
		logf("order %q: %s is off", text, asked)
		return false
	}

	begin := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), orderTimeout)
	defer cancel()
	// A client of its own: a paused daemon keeps the others' connections busy.
	client := control.Dial(r.cluster.Socket(asked))
	defer client.Close()
	result, err := client.Order(ctx, o)

	took := time.Since(begin).Round(time.Millisecond)
	switch {
	case err != nil:
		logf("order %q to %s: no answer after %v: %v", text, asked, took, err)
	case result.Alone:
		logf("order %q to %s: stored there only, after %v", text, asked, took)
	default:
		logf("order %q to %s: code %d after %v: %s", text, asked, result.Code, took, result.Text)
	}
	r.model.record(o, r.nodes, result, err)
	return err == nil && result.Code == api.CodeOK && !result.Alone
}

// record updates the model from an order's result.
func (m *model) record(o api.Order, nodes []string, result api.OrderResult, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	refusals := []api.Code{api.CodeUsage, api.CodeNoSuch, api.CodeUnsafe, api.CodeUnsatisfied}
	if err == nil && slices.Contains(refusals, result.Code) {
		return
	}

	certain := err == nil && result.Code == api.CodeOK && !result.Alone
	set := func(s subject, value bool) {
		old := m.values[s]
		switch {
		case certain:
			m.values[s] = expectation{value: value, known: true}
		case old.known && old.value == value: // the same whether or not the order took effect
		default:
			m.values[s] = expectation{value: value}
		}
	}
	if certain {
		m.acked++
	} else {
		m.indeterminate++
	}

	switch o.Verb {
	case api.OrderStop:
		set(subject{api.OrderStop, o.Group, ""}, true)
	case api.OrderStart:
		set(subject{api.OrderStop, o.Group, ""}, false)
	case api.OrderBan:
		set(subject{api.OrderBan, o.Group, o.Node}, true)
	case api.OrderClear:
		for _, n := range nodes {
			set(subject{api.OrderBan, o.Group, n}, false)
		}
	case api.OrderStandby:
		set(subject{api.OrderStandby, "", o.Node}, true)
	case api.OrderOnline:
		set(subject{api.OrderStandby, "", o.Node}, false)
	}
}

// reportedValue returns a subject's value in a status; ok is false if it is missing.
func reportedValue(s subject, status api.Status) (value, ok bool) {
	if s.verb == api.OrderStandby {
		for _, n := range status.Nodes {
			if n.Name == s.node {
				return n.Standby, true
			}
		}
		return false, false
	}
	for _, g := range status.Groups {
		if g.Name != s.group {
			continue
		}
		if s.verb == api.OrderStop {
			return !g.Wanted, true
		}
		return slices.ContainsFunc(g.Bans, func(b api.Ban) bool { return b.Node == s.node }), true
	}
	return false, false
}

// reconcile compares a converged status with the model. Where the model does not know the outcome of an
// order, it adopts the value from the status.
func (m *model) reconcile(node string, status api.Status) (violations []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s, want := range m.values {
		got, ok := reportedValue(s, status)
		switch {
		case !ok:
		case !want.known:
			m.values[s] = expectation{value: got, known: true}
		case got != want.value:
			violations = append(violations, fmt.Sprintf("order %q was acknowledged, and %s says that it is %v",
				s, node, got))
			m.values[s] = expectation{value: got, known: true} // report it once
		}
	}
	return violations
}

// eligibleNodes returns the nodes that may run a group.
func (m *model) eligibleNodes(g string, nodes []string) (list []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.values[subject{api.OrderStop, g, ""}].value {
		return nil
	}
	for _, n := range nodes {
		banned := m.values[subject{api.OrderBan, g, n}].value
		standby := m.values[subject{api.OrderStandby, "", n}].value
		if !banned && !standby {
			list = append(list, n)
		}
	}
	return list
}

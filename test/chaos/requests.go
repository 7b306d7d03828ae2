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

// requestTimeout is the timeout of a request. It is longer than the daemon's own.
const requestTimeout = 15 * time.Second

// subject is what a request is about: a group, a ban of a group, a node.
type subject struct {
	verb  api.Verb // stop, ban or standby
	group string
	node  string
}

func (s subject) String() string {
	return strings.Join(strings.Fields(fmt.Sprintf("%s %s %s", s.verb, s.group, s.node)), " ")
}

// model holds the expected effect of the acknowledged requests. The effect of
// a request that got no answer, or was stored on one node only, is unknown until
// the cluster has converged.
type model struct {
	mu            sync.Mutex
	values        map[subject]expectation
	mutexes       map[string]*sync.Mutex // serializes the requests for each group or node
	acked         int                    // requests that the cluster has committed
	indeterminate int                    // requests with an unknown outcome
}

// expectation is whether a subject should be in force. value is meaningless unless known is set.
type expectation struct {
	value bool
	known bool
}

func newModel() *model {
	return &model{values: map[subject]expectation{}, mutexes: map[string]*sync.Mutex{}}
}

// mutexFor returns the mutex that serializes the requests for a group or node.
func (m *model) mutexFor(name string) *sync.Mutex {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mutexes[name] == nil {
		m.mutexes[name] = new(sync.Mutex)
	}
	return m.mutexes[name]
}

// request draws a request and the node that receives it.
func (d generator) request() action {
	g := d.c.groups[d.IntN(len(d.c.groups))]
	node := d.pick(d.c.nodes)
	asked := d.pick(d.c.nodes)
	verbs := []api.Verb{
		api.RequestMove, api.RequestMove, api.RequestBan, api.RequestClear, api.RequestClear, api.RequestStandby,
		api.RequestOnline, api.RequestOnline, api.RequestStop, api.RequestStart, api.RequestStart, api.RequestRestart,
	}
	req := api.Request{Verb: verbs[d.IntN(len(verbs))]}
	switch req.Verb {
	case api.RequestStandby, api.RequestOnline:
		req.Node = node
	case api.RequestMove, api.RequestBan:
		req.Group = g.name
		req.Node = node
	default:
		req.Group = g.name
	}
	return action{kind: "order " + string(req.Verb), play: func(r *harness, logf logFunc) error {
		r.sendRequest(req, asked, logf)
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

// sendRequest sends a request and records its expected effect. It reports whether the
// cluster, not just one node, has stored it.
func (r *harness) sendRequest(req api.Request, asked string, logf logFunc) (stored bool) {
	mutex := r.model.mutexFor(req.Group + "/" + req.Node)
	if req.Group != "" {
		mutex = r.model.mutexFor(req.Group)
	}
	mutex.Lock()
	defer mutex.Unlock()

	text := strings.Join(strings.Fields(fmt.Sprintf("%s %s %s", req.Verb, req.Group, req.Node)), " ")
	if r.lab.Node(asked).PID() == 0 {
		logf("order %q: %s is off", text, asked)
		return false
	}

	begin := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	// A client of its own: a paused daemon keeps the others' connections busy.
	client := control.Dial(r.cluster.Socket(asked))
	defer client.Close()
	result, err := client.Request(ctx, req)

	took := time.Since(begin).Round(time.Millisecond)
	switch {
	case err != nil:
		logf("order %q to %s: no answer after %v: %v", text, asked, took, err)
	case result.Alone:
		logf("order %q to %s: stored there only, after %v", text, asked, took)
	default:
		logf("order %q to %s: code %d after %v: %s", text, asked, result.Code, took, result.Text)
	}
	r.model.record(req, r.nodes, result, err)
	return err == nil && result.Code == api.CodeOK && !result.Alone
}

// record updates the model from a request's result.
func (m *model) record(req api.Request, nodes []string, result api.RequestResult, err error) {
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
		case old.known && old.value == value: // the same whether or not the request took effect
		default:
			m.values[s] = expectation{value: value}
		}
	}
	if certain {
		m.acked++
	} else {
		m.indeterminate++
	}

	switch req.Verb {
	case api.RequestStop:
		set(subject{api.RequestStop, req.Group, ""}, true)
	case api.RequestStart:
		set(subject{api.RequestStop, req.Group, ""}, false)
	case api.RequestBan:
		set(subject{api.RequestBan, req.Group, req.Node}, true)
	case api.RequestClear:
		for _, n := range nodes {
			set(subject{api.RequestBan, req.Group, n}, false)
		}
	case api.RequestStandby:
		set(subject{api.RequestStandby, "", req.Node}, true)
	case api.RequestOnline:
		set(subject{api.RequestStandby, "", req.Node}, false)
	}
}

// reportedValue returns a subject's value in a status; ok is false if it is missing.
func reportedValue(s subject, status api.Status) (value, ok bool) {
	if s.verb == api.RequestStandby {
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
		if s.verb == api.RequestStop {
			return !g.Wanted, true
		}
		return slices.ContainsFunc(g.Bans, func(b api.Ban) bool { return b.Node == s.node }), true
	}
	return false, false
}

// reconcile compares a converged status with the model. Where the model does not know the outcome of a
// request, it adopts the value from the status.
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
	if m.values[subject{api.RequestStop, g, ""}].value {
		return nil
	}
	for _, n := range nodes {
		banned := m.values[subject{api.RequestBan, g, n}].value
		standby := m.values[subject{api.RequestStandby, "", n}].value
		if !banned && !standby {
			list = append(list, n)
		}
	}
	return list
}

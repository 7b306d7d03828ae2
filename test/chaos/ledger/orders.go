package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"haven/cluster/api"
)

// Order is a lasting effect of a request: a group is stopped, a group is banned from a node, or a node is in standby.
type Order struct {
	Verb  api.Verb // stop, ban or standby
	Group string
	Node  string
}

func (o Order) String() string {
	return strings.Join(strings.Fields(fmt.Sprintf("%s %s %s", o.Verb, o.Group, o.Node)), " ")
}

// shownIn reports whether a status has the order. ok is false if the status lacks its group or node.
func (o Order) shownIn(status *api.Status) (shown, ok bool) {
	if o.Verb == api.RequestStandby {
		n, ok := status.FindNode(o.Node)
		return n.Standby, ok
	}
	i := slices.IndexFunc(status.Groups, func(g api.GroupStatus) bool { return g.Name == o.Group })
	switch {
	case i < 0:
		return false, false
	case o.Verb == api.RequestStop:
		return !status.Groups[i].Wanted, true
	}
	return slices.ContainsFunc(status.Groups[i].Bans, func(b api.Ban) bool { return b.Node == o.Node }), true
}

// Orders holds the expected effect of the acknowledged requests. The effect of a request that got no answer, or was
// stored on one node only, is unknown until the cluster has converged. The zero value is ready, and safe for concurrent
// use.
type Orders struct {
	subjects sync.Map // a *sync.Mutex for the name of each group and node

	mu       sync.Mutex
	expected map[Order]expectation
}

// expectation is whether an order should be in force. inForce is meaningless unless known is set.
type expectation struct{ inForce, known bool }

// Outcome is what the sender of a request knows about it.
type Outcome string

// These are the outcomes.
const (
	Acknowledged Outcome = "acknowledged" // the cluster has stored it, and not just one node
	Refused      Outcome = "refused"
	LeftOpen     Outcome = "left open"
)

// Send calls send for a request, and records its effect. It lets only one request for each group or node be under way,
// so that their order is known. nodes are those that can run groups.
func (l *Orders) Send(req api.Request, nodes []string, send func() (api.RequestResult, error)) Outcome {
	subject, _ := l.subjects.LoadOrStore(cmp.Or(req.Group, req.Node), new(sync.Mutex))
	subject.(*sync.Mutex).Lock()
	defer subject.(*sync.Mutex).Unlock()

	result, err := send()
	refusals := []api.Code{api.CodeUsage, api.CodeNoSuch, api.CodeUnsafe, api.CodeUnsatisfied}
	if err == nil && slices.Contains(refusals, result.Code) {
		return Refused
	}
	certain := err == nil && result.Code == api.CodeOK && !result.Alone

	switch req.Verb {
	case api.RequestStop, api.RequestStart:
		l.expect(Order{api.RequestStop, req.Group, ""}, req.Verb == api.RequestStop, certain)
	case api.RequestStandby, api.RequestOnline:
		l.expect(Order{api.RequestStandby, "", req.Node}, req.Verb == api.RequestStandby, certain)
	case api.RequestBan:
		l.expect(Order{api.RequestBan, req.Group, req.Node}, true, certain)
	case api.RequestClear:
		for _, n := range nodes {
			l.expect(Order{api.RequestBan, req.Group, n}, false, certain)
		}
	}
	if certain {
		return Acknowledged
	}
	return LeftOpen
}

func (l *Orders) expect(o Order, inForce, certain bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.expected == nil {
		l.expected = map[Order]expectation{}
	}
	// It makes no difference whether a request takes effect that repeats what is known.
	isRepeated := l.expected[o] == expectation{inForce, true}
	l.expected[o] = expectation{inForce, certain || isRepeated}
}

// Reconcile returns an error unless the status of a converged cluster shows every acknowledged request. Where the
// outcome of a request is unknown, it adopts what the status shows.
func (l *Orders) Reconcile(status *api.Status) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for o, want := range l.expected {
		shown, ok := o.shownIn(status)
		if !ok {
			continue
		}
		if want.known && shown != want.inForce {
			err = errors.Join(err, fmt.Errorf("order %q was acknowledged, and %s says that it is %v", o, status.Node, shown))
		}
		l.expected[o] = expectation{shown, true}
	}
	return err
}

// WasSent reports whether a request has ever given or canceled an order.
func (l *Orders) WasSent(o Order) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, sent := l.expected[o]
	return sent
}

// EligibleNodes returns those of the nodes that may run a group. Where the outcome of a request is unknown, the status
// decides.
func (l *Orders) EligibleNodes(group string, nodes []string, status *api.Status) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	inForce := func(o Order) bool {
		want, sent := l.expected[o]
		if sent && !want.known {
			shown, _ := o.shownIn(status)
			return shown
		}
		return want.inForce
	}
	return slices.DeleteFunc(slices.Clone(nodes), func(n string) bool {
		return inForce(Order{api.RequestStop, group, ""}) || inForce(Order{api.RequestBan, group, n}) || inForce(Order{api.RequestStandby, "", n})
	})
}

package renewal

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/goal"
	"haven/internal/process"
)

const (
	// votersTimeout is how long a restart waits for absent voters. Configuration management restarts all daemons at once.
	votersTimeout = 5 * time.Second
	// effectTimeout limits the wait until a maintenance has begun, and the wait for the probes after its end.
	effectTimeout = 10 * time.Second
	// retryInterval is the time between two attempts at a request.
	retryInterval = 100 * time.Millisecond
)

// maintenance is the maintenance that belongs to one restart. It is not safe for concurrent use.
type maintenance struct {
	client *control.Client
	log    *slog.Logger
	nodes  []string // the nodes that the restart may have put in maintenance, because a request can outlive its timeout
}

func newMaintenance(socket string, log *slog.Logger) *maintenance {
	return &maintenance{client: control.Dial(socket), log: log}
}

// begin puts the nodes in maintenance whose groups the restart would disturb. It only logs a failure, because nothing
// can refuse a restart.
func (m *maintenance) begin(ctx context.Context) {
	var s api.Status
	_, err := process.Await(ctx, votersTimeout, func() (bool, error) {
		report, err := m.client.Status(ctx)
		s = report.Status
		return needsNoMaintenance(s) || s.Quorum && !endangersQuorum(s), err
	})
	if err != nil {
		m.log.Warn("cannot begin a maintenance for the restart", "error", err)
		return
	}

	ctx, cancel := context.WithTimeout(ctx, effectTimeout)
	defer cancel()
	m.nodes = disturbedNodes(s)
	for _, node := range m.nodes {
		if err := m.carryOut(ctx, api.Request{Verb: api.RequestMaintenance, Node: node}, func() {}); err != nil {
			m.log.Warn("cannot begin a maintenance for the restart", "node", node, "error", err)
		}
	}
}

// end ends the maintenance, and fails only if ctx ends first. It calls beforeRetry after each failed attempt.
func (m *maintenance) end(ctx context.Context, beforeRetry func()) error {
	for len(m.nodes) > 0 {
		if err := m.carryOut(ctx, api.Request{Verb: api.RequestReady, Node: m.nodes[0]}, beforeRetry); err != nil {
			return err
		}
		m.nodes = m.nodes[1:]
	}
	return nil
}

// carryOut repeats a request until the cluster has stored it or ctx ends, and then waits a while for its effect.
func (m *maintenance) carryOut(ctx context.Context, request api.Request, beforeRetry func()) error {
	for {
		result, err := m.client.Request(ctx, request)
		switch {
		case err != nil:
		case result.Code == api.CodeOK:
			m.awaitEffect(ctx, goal.New(request, result))
			return nil
		case result.Code == api.CodeNoSuch: // the node has been removed
			return nil
		default:
			err = errors.New(result.Text)
		}
		beforeRetry()
		if process.Pause(ctx, retryInterval) != nil {
			return err
		}
	}
}

// awaitEffect ignores the outcome, because the status reports what is wrong with a group.
func (m *maintenance) awaitEffect(ctx context.Context, g *goal.Goal) {
	ctx, cancel := context.WithTimeout(ctx, effectTimeout)
	defer cancel()
	_ = m.client.Await(ctx, func(r control.Report) bool { return g.Evaluate(r.Status).Final })
}

func needsNoMaintenance(s api.Status) bool { return s.Maintenance || len(s.Groups) == 0 }

// endangersQuorum reports whether the cluster needs this node's vote because another voter is absent.
func endangersQuorum(s api.Status) bool {
	self, _ := s.FindNode(s.Node)
	isAbsentVoter := func(n api.NodeStatus) bool { return n.Voter && !n.IsPresent() }
	return self.Voter && s.FailureTolerance == 0 && slices.ContainsFunc(s.Nodes, isAbsentVoter)
}

// disturbedNodes returns this node, and the other owners if they would lose their leases with the quorum. It leaves out
// a node that is in maintenance already, because only the operator may end that. A maintenance of the whole cluster would
// be simpler, but after its end the silence of an absent node would prove nothing any more.
func disturbedNodes(s api.Status) (names []string) {
	if needsNoMaintenance(s) || !s.Quorum {
		return nil
	}
	for _, n := range s.Nodes {
		ownsGroup := slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return g.Owner == n.Name })
		losesLease := ownsGroup && n.IsPresent() && endangersQuorum(s)
		if (n.Name == s.Node || losesLease) && !n.Maintenance {
			names = append(names, n.Name)
		}
	}
	return names
}

// ShutdownStopsGroups reports whether an orderly shutdown of the daemon with this status would stop a group.
func ShutdownStopsGroups(s *api.Status) bool {
	return slices.ContainsFunc(s.Groups, func(g api.GroupStatus) bool { return g.Owner == s.Node && s.IsManaged(g, s.Node) })
}

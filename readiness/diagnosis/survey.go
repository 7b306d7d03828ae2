package diagnosis

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/internal/process"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/problem"
	"haven/readiness/doctor"
)

const (
	// surveyInterval is the time between two surveys of this machine.
	surveyInterval = time.Minute
	// surveyDelay is the pause after the daemon's start, a new configuration or a move. The pause gives priority to the
	// groups that are starting.
	surveyDelay = 3 * time.Second
)

// Survey keeps looking for what would break a failover to this node.
type Survey struct {
	service      *Service
	node         string
	published    *published.State
	report       func(...problem.Problem)
	risksChanged <-chan struct{}

	facts atomic.Pointer[map[string]string] // for the other nodes; nil before the first survey

	// Only Run uses these.
	surveyor doctor.Surveyor
	others   map[string]map[string]string // the facts that each node has last sent
}

// NewSurvey returns the survey of this node. report gets its problems, and a value from risksChanged asks for an early
// survey.
func (s *Service) NewSurvey(report func(...problem.Problem), risksChanged <-chan struct{}) *Survey {
	return &Survey{service: s, node: s.options.Node.Name, published: s.options.Published, report: report, risksChanged: risksChanged}
}

// Run surveys the machine until ctx ends.
func (s *Survey) Run(ctx context.Context) {
	if s.service.options.Node.Witness {
		return
	}
	s.others = map[string]map[string]string{}
	for process.Pause(ctx, surveyDelay) == nil {
		cluster, _ := s.published.Config()
		recheck := slices.ContainsFunc(s.published.Status().Nodes, reportsDifference)
		s.surveyor.Survey(cluster, recheck, func(complete bool) (doctor.Examination, error) {
			return s.service.examine(ctx, cluster, complete)
		})
		owners := s.owners(s.published.Status())
		s.facts.Store(new(s.surveyor.Facts()))
		s.compare(ctx, owners)
		if s.surveyor.IsUrgent() || process.Pause(ctx, surveyDelay) != nil {
			continue
		}
		s.compare(ctx, owners) // compare again: after a start or a new configuration, the owners were surveying too
		s.awaitChange(ctx, cluster, owners)
	}
}

// reportsDifference reports whether a node has found that it differs from the owner of a group. The survey should then
// notice a repair soon.
func reportsDifference(n api.NodeStatus) bool {
	return slices.ContainsFunc(n.Problems, doctor.IsDifference)
}

// owners returns the other nodes that own groups, by group. The result is empty if this node has no facts to compare.
func (s *Survey) owners(status *api.Status) map[string]string {
	if len(s.surveyor.Facts()) == 0 {
		return nil
	}
	owners := map[string]string{}
	for _, g := range status.Groups {
		if g.Owner != "" && g.Owner != s.node {
			owners[g.Name] = g.Owner
		}
	}
	return owners
}

// compare fetches the facts of the owners, and reports this node's problems. An owner that does not answer keeps its
// previous facts.
func (s *Survey) compare(ctx context.Context, owners map[string]string) {
	for _, node := range slices.Compact(slices.Sorted(maps.Values(owners))) {
		limited, cancel := context.WithTimeout(ctx, peers.Timeout)
		facts, err := MethodFacts.Call(limited, s.service.options.Peers.Call, node, peers.Nothing{})
		cancel()
		if err == nil && facts != nil {
			s.others[node] = facts
		}
	}
	s.report(s.surveyor.Problems(s.node, func(group string) control.Diagnosis {
		return control.Diagnosis{Node: owners[group], Facts: s.others[owners[group]]}
	})...)
}

// MethodFacts asks for the facts of the node's newest survey. They are nil before the first survey.
const MethodFacts peers.Method[peers.Nothing, map[string]string] = peers.NameFacts

// HandleFacts handles MethodFacts.
func (s *Survey) HandleFacts(context.Context, peers.Request[peers.Nothing]) (map[string]string, error) {
	facts := s.facts.Load()
	if facts == nil {
		return nil, nil
	}
	return *facts, nil
}

// awaitChange waits until the next survey is due or an agent asks for a survey, or the configuration or the owners
// differ from the arguments.
func (s *Survey) awaitChange(ctx context.Context, old *config.Cluster, owners map[string]string) {
	ctx, cancel := context.WithTimeout(ctx, surveyInterval-2*surveyDelay)
	defer cancel()
	go func() {
		select {
		case <-s.risksChanged:
			cancel()
		case <-ctx.Done():
		}
	}()
	_ = s.published.AwaitStatus(ctx, func(status *api.Status) bool { // the caller continues either way
		active, _ := s.published.Config()
		return active != old || !maps.Equal(s.owners(status), owners)
	})
}

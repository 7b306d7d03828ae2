package daemon

import (
	"context"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/control/doctor"
	"haven/internal/process"
	"haven/problem"
	"haven/resources"
)

const (
	// surveyInterval is the time between two surveys of this machine.
	surveyInterval = 30 * time.Second
	// surveyDelay is the pause after the daemon's start or a new configuration. Groups that start then come first.
	surveyDelay = 3 * time.Second
)

// surveyMachine tells the core the facts in which a group's standby should not differ from its owner.
func (d *daemon) surveyMachine(ctx context.Context) {
	if d.self.witness {
		return
	}
	var surveyor doctor.Surveyor
	var reported map[string][]protocol.Fact
	for process.Pause(ctx, surveyDelay) == nil {
		active, _ := d.view.Config()
		m := doctor.Local(resources.Programs{Dir: d.settings.RunDir, Boot: d.boot, Purpose: "survey"}, d.settings.StateDir)
		m.Cluster = active
		m.Node = d.self.node
		facts, ok := surveyor.Survey(ctx, m, slices.ContainsFunc(d.view.Status().Groups, hasSurveyedRisk))
		if ok && process.CheckDescriptors() == nil { // without a free descriptor no program has run
			d.reportFacts(reported, facts)
			reported = facts
		}
		d.awaitNewConfig(ctx, active, surveyInterval-surveyDelay)
	}
}

// hasSurveyedRisk reports whether a survey is the evidence against a takeover. Its remedy should be noticed soon.
func hasSurveyedRisk(g api.GroupStatus) bool {
	return slices.ContainsFunc(g.Risks, func(r problem.Problem) bool { return r.Code == "standby-differs" })
}

// reportFacts delivers the facts of the groups for which they have changed.
func (d *daemon) reportFacts(old, facts map[string][]protocol.Fact) {
	for group, now := range facts {
		if !slices.Equal(old[group], now) {
			d.inbox.put(protocol.Surveyed{Group: group, Facts: now})
		}
	}
	for group := range old {
		if facts[group] == nil {
			d.inbox.put(protocol.Surveyed{Group: group})
		}
	}
}

// awaitNewConfig waits until another configuration than old is active, at most for limit.
func (d *daemon) awaitNewConfig(ctx context.Context, old *config.Cluster, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_ = d.view.AwaitStatus(ctx, func(*api.Status) bool { // the caller continues either way
		active, _ := d.view.Config()
		return active != old
	})
}

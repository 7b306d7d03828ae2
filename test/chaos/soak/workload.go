package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"haven/internal/process"
	"haven/test/chaos/campaign"
)

// operation is something that an operator does on a node.
type operation struct {
	name string
	run  func(s *soak, node string) error
}

// workload returns one round of operations. At the default interval an hour has 5,100 moves and 1,000 applies, which
// leaves a margin for a busy machine. Most moves are of groups without a service, because the command watches a service
// for two seconds after its start.
func workload() []operation {
	return slices.Concat(
		slices.Repeat([]operation{{"move-address", (*soak).moveAddress}}, 8),
		slices.Repeat([]operation{{"move-service", (*soak).moveService}}, 2),
		slices.Repeat([]operation{{"apply", (*soak).apply}}, 2),
		[]operation{{"clear", (*soak).clear}, {"history", (*soak).readHistory}},
	)
}

func (s *soak) anyOf(groups []group) group { return groups[s.random.IntN(len(groups))] }

func (s *soak) moveAddress(node string) error { return s.move(node, s.anyOf(s.active.addressGroups())) }

func (s *soak) moveService(node string) error { return s.move(node, web) }

// move counts only if the virtual IP has changed nodes.
func (s *soak) move(node string, g group) error {
	from, err := s.ownerOf(g)
	if err != nil {
		return err
	}
	target := nodes[1-slices.Index(nodes, from)]
	if err := s.haven(node, 0, "resource", "move", g.name, target); err != nil {
		return err
	}
	owner, err := s.ownerOf(g)
	if err != nil {
		return err
	}
	if owner != target {
		return fmt.Errorf("the move of %s to %s has succeeded, but the virtual IP is on %s", g.name, target, owner)
	}
	s.moves++
	return nil
}

// apply counts only if the active configuration has changed.
func (s *soak) apply(node string) error {
	const codeChanged = 2
	next := s.active.next()
	file := filepath.Join(s.cluster.Lab.Dir(), "next.toml")
	if err := os.WriteFile(file, []byte(next.text(s.program)), 0o644); err != nil {
		return err
	}
	if err := s.haven(node, codeChanged, "configure", "apply", "--yes", "--exit-code", file); err != nil {
		return err
	}
	s.active = next
	s.applies++
	return nil
}

func (s *soak) clear(node string) error {
	return s.haven(node, 0, "resource", "clear", s.anyOf(s.active.groups()).name)
}

func (s *soak) readHistory(node string) error { return s.haven(node, 0, "history") }

// step is one operation. A step that is late begins at once, so the run catches up after a delay.
type step struct {
	*soak
	operation
	due time.Time
}

func (t *step) Name() string { return t.name }

func (t *step) Inject(ctx context.Context) error {
	if err := process.Pause(ctx, max(time.Until(t.due), 0)); err != nil {
		return err
	}
	begin := time.Now()
	if err := t.run(t.soak, nodes[t.random.IntN(len(nodes))]); err != nil {
		return err
	}
	t.Stats.Time(t.name, time.Since(begin))
	return nil
}

func (t *step) Converge(ctx context.Context) error {
	return campaign.Await(ctx, t.Log, waitTimeout, func() error { return t.checkServing(ctx) })
}

func (t *step) Audit(ctx context.Context) error {
	due := t.length / sampleCount * time.Duration(len(t.samples))
	if time.Since(t.begin) < due {
		return nil
	}
	return t.takeSample(ctx)
}

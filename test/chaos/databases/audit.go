package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/test/chaos/campaign"
)

// awaitHealthy waits until the database is healthy, and audits its rows. Meanwhile it runs the commands that the
// manager recommends. A lost acknowledged row is a violation.
func (s *site) awaitHealthy(ctx context.Context) error {
	begin := time.Now()
	return s.await(ctx, func() error {
		err := s.audit(ctx, begin)
		if err != nil {
			s.manager.applyFixes(ctx)
		}
		return err
	})
}

// audit returns nil if the manager reports a healthy cluster, and the servers' rows confirm that.
func (s *site) audit(ctx context.Context, begin time.Time) error {
	p, err := s.manager.healthyPrimary(ctx)
	if err != nil {
		return err
	}
	for to := range s.client.addresses {
		mustAccept := to == p.node || to == virtualIP
		if mustAccept && !s.acceptedWrite(begin, func(w write) bool { return w.to == to }) {
			return fmt.Errorf("all is said to be well, but %s takes no writes", to)
		}
	}

	writes := slices.Clone(s.client.ledger.since(time.Time{}))
	// The replicas are read first, so that the primary has all that they have.
	rows := map[string]map[int64]int{}
	for _, node := range append(without(s.Nodes, p.node), p.node) {
		rows[node], err = s.client.rows(ctx, node)
		if err != nil {
			return err
		}
		if err := checkNoDuplicates(node, rows[node]); err != nil {
			return campaign.Violation{Err: err}
		}
	}

	// The status may have been stale. A server that still accepts writes was the primary when it was read.
	if err := s.checkStillPrimary(ctx, p); err != nil {
		return err
	}
	if lost := missingWrites(writes, rows[p.node]); len(lost) > 0 {
		return campaign.Violation{Err: campaign.NoLostWrite.BrokenBy(fmt.Errorf("the primary on %s %s", p.node, describeLoss(lost)))}
	}
	s.primary = p
	if err := s.compareSamples(ctx); err != nil {
		return err
	}
	return s.compareReplicas(writes, rows, begin)
}

// compareSamples checks that every server has the exact values that the primary had at the first audit.
func (s *site) compareSamples(ctx context.Context) error {
	for _, node := range append([]string{s.primary.node}, without(s.Nodes, s.primary.node)...) {
		digests, err := s.client.query(ctx, node, s.engine.samples, 10*time.Second)
		if err != nil {
			return err
		}
		if s.samples == nil {
			s.samples = digests
		}
		if len(digests) == 0 || !slices.Equal(digests, s.samples) {
			err := fmt.Errorf("the sample tables on %s have changed: their rows' digests are %v, and were %v", node, digests, s.samples)
			return campaign.Violation{Err: err}
		}
	}
	return nil
}

// compareReplicas checks that the replicas have every row that was acknowledged before a time, and no row
// that is missing on the primary.
func (s *site) compareReplicas(writes []write, rows map[string]map[int64]int, before time.Time) error {
	writes = writes[:len(writes)-len(acknowledgedAfter(writes, before))]
	for _, node := range without(s.Nodes, s.primary.node) {
		if len(missingWrites(writes, rows[node])) > 0 {
			return fmt.Errorf("all is said to be well, but the replica on %s lacks acknowledged rows", node)
		}
		for n := range rows[node] {
			if rows[s.primary.node][n] == 0 {
				return fmt.Errorf("all is said to be well, but the replica on %s has rows that the primary has not", node)
			}
		}
	}
	return nil
}

func (s *site) checkStillPrimary(ctx context.Context, p primary) error {
	now := time.Now()
	for !s.acceptedWrite(now, func(w write) bool { return w.to == p.node }) {
		if time.Since(now) > shortTimeout {
			return fmt.Errorf("all is said to be well, but %s takes no writes", p.node)
		}
		time.Sleep(pollInterval / 10)
	}
	again, err := s.manager.healthyPrimary(ctx)
	if err == nil && again != p {
		err = errors.New("the primary has changed during the audit")
	}
	return err
}

// acceptedWrite reports whether a matching write was sent after a time, and has been acknowledged.
func (s *site) acceptedWrite(since time.Time, matches func(write) bool) bool {
	return slices.ContainsFunc(s.client.ledger.since(since), func(w write) bool { return w.sent.After(since) && matches(w) })
}

func missingWrites(writes []write, rows map[int64]int) (lost []write) {
	for _, w := range writes {
		if rows[w.number] == 0 {
			lost = append(lost, w)
		}
	}
	return lost
}

func describeLoss(lost []write) string {
	first := lost[0]
	return fmt.Sprintf("is missing %d acknowledged rows; the first is %d, acknowledged by %s at %s",
		len(lost), first.number, first.to, formatTime(first.acknowledged))
}

func checkNoDuplicates(node string, rows map[int64]int) error {
	for n, count := range rows {
		if count > 1 {
			return fmt.Errorf("%s has row %d %d times", node, n, count)
		}
	}
	return nil
}

package main

import (
	"context"
	"fmt"
	"time"

	"haven/test/chaos/campaign"
)

// pgbenchLoop runs pgbench's TPC-B-like transactions at a fixed rate whenever one node is the primary. Each node has its
// own loop, so a connection that hangs on the old primary does not delay the load on the new one. The latency limit
// skips the transactions that an outage has delayed, instead of sending them in a burst.
const pgbenchLoop = `systemd-run --unit pgbench-%[1]s sh -c 'while sleep 0.5; do ` +
	`/usr/lib/postgresql/15/bin/pgbench --no-vacuum --protocol=prepared --client=8 --rate=%[2]d --latency-limit=1000 --time=86400 ` +
	`"host=%[1]s user=app password=app sslmode=require target_session_attrs=read-write connect_timeout=2 ` +
	`tcp_user_timeout=3000 keepalives_idle=1 keepalives_interval=1"; done'`

// loadWarmUp is for how long pgbench runs before each fault, so that the primary has dirty buffers and WAL to archive.
const loadWarmUp = 5 * time.Second

// startPgbench starts a load of rate transactions per second. It ends with the site.
func (s *site) startPgbench(ctx context.Context, rate int) error {
	for _, node := range s.Nodes {
		if err := s.run(ctx, clientHost, fmt.Sprintf(pgbenchLoop, node, rate)); err != nil {
			return err
		}
	}
	return nil
}

// awaitPgbench waits until pgbench has reconnected and warmed the primary up. It returns the transactions per second.
func (s *site) awaitPgbench(ctx context.Context, rate int) (float64, error) {
	_, err := s.awaitTransactions(ctx, 1)
	if err != nil {
		return 0, err
	}
	return s.awaitTransactions(ctx, int64(float64(rate)*loadWarmUp.Seconds()))
}

// awaitTransactions waits for at least n more of pgbench's transactions, and returns their rate.
func (s *site) awaitTransactions(ctx context.Context, n int64) (rate float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	session, err := s.client.connect(ctx, s.primary.node)
	if err != nil {
		return 0, err
	}
	defer session.close()

	const count = "select count(*) from pgbench_history"
	before, err := session.query(ctx, count)
	if err != nil {
		return 0, err
	}
	begin := time.Now()
	err = s.await(ctx, func() error {
		now, err := session.query(ctx, count)
		if err != nil {
			return campaign.Violation{Err: err}
		}
		done := now[0] - before[0]
		rate = float64(done) / time.Since(begin).Seconds()
		if done < n {
			return fmt.Errorf("only %d of %d transactions", done, n)
		}
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("wait for pgbench on %s: %w", s.primary.node, err)
	}
	return rate, nil
}

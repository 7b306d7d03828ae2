package mysql

import (
	"context"
	"slices"
	"strings"
	"time"

	"haven/agents/database"
	"haven/internal/diag"
	"haven/internal/process"
)

const (
	statementGrace = 200 * time.Millisecond // for running statements, before their sessions are ended
	ackTimeout     = 500 * time.Millisecond // for a replica to acknowledge the last commits
	demoteTimeout  = 5 * time.Second        // for the end of all writes
	drainTimeout   = 2 * time.Second
)

var errCommitsWait = diag.New("commits are waiting for an unresponsive replica")

// largeStatementRows is the number of changed rows whose rollback takes a good part of a second.
const largeStatementRows = 50_000

// PrepareDemotion implements database.Server. A demotion needs no checkpoint, because the server keeps running. But the
// server cannot become read-only until the statements that Demote kills are rolled back. An idle transaction is rolled
// back in the background.
func (s *server) PrepareDemotion(ctx context.Context) error {
	return s.withSession(ctx, func(c *session, _ status) error {
		const query = "select trx_id from information_schema.innodb_trx where trx_query is not null and trx_rows_modified > ?"
		large, err := c.column(ctx, query, largeStatementRows)
		if len(large) > 0 {
			return database.ErrLargeStatement
		}
		return err
	})
}

// Demote implements database.Server. It avoids a restart, which takes longer than a whole move may.
// It leaves semi-synchronous replication on, so the commits of privileged accounts are not acknowledged either.
func (s *server) Demote(ctx context.Context, drain []string) error {
	if pid, err := s.Service.PID(ctx); err != nil || pid == 0 {
		return err
	}
	killed, err := s.stopWrites(ctx)
	if killed || err != nil {
		return err
	}

	return s.withSession(ctx, func(c *session, st status) error {
		written, err := c.transactions(ctx, st)
		if err != nil {
			return err
		}
		// A drain that fails costs nothing but time: the election compares the positions.
		_, _ = process.Await(ctx, drainTimeout, func() (bool, error) {
			behind := func(r replica) bool { return r.Received < written.applied() }
			return len(drain) == 0 || !slices.ContainsFunc(s.queryReplicas(ctx, st, written, s.otherPeers(drain)), behind), nil
		})
		return c.stopReceiving(ctx)
	})
}

// stopWrites makes the server read-only and disconnects its clients, whose locks would block replication. If that times
// out, stopWrites kills the server: then no client gets a response, and Boot can truncate the commits that were
// waiting.
func (s *server) stopWrites(ctx context.Context) (killed bool, err error) {
	demoteCtx, cancel := context.WithTimeout(ctx, demoteTimeout)
	defer cancel()
	graceCtx, cancel := context.WithTimeout(demoteCtx, statementGrace)
	defer cancel()

	// If this times out, the server keeps waiting for its lock, and lets no new write begin.
	_ = s.withSession(graceCtx, func(c *session, st status) error { return c.setReadOnly(graceCtx, st) })
	err = s.withSession(demoteCtx, func(c *session, st status) error {
		if !st.isQuiesced() {
			if err := c.disconnectClients(demoteCtx); err != nil {
				return err
			}
			if err := c.setReadOnly(demoteCtx, st); err != nil {
				return err
			}
		}
		return c.disconnectClients(demoteCtx)
	})
	if err == nil || ctx.Err() != nil {
		return false, err
	}
	s.Log.Warn("killing the database server, because it cannot be made read-only", "why", err)
	return true, s.Service.Kill(ctx)
}

// quiesce stops a server's writes before it replicates or is detached.
func (s *server) quiesce(ctx context.Context, st status) error {
	if st.isQuiesced() {
		return nil
	}
	killed, err := s.stopWrites(ctx)
	if killed && err == nil {
		return diag.Errorf("%w: the server was killed to stop its writes", database.ErrStarting)
	}
	return err
}

// setReadOnly makes the server read-only. It waits for running statements, table locks and waiting commits.
func (c *session) setReadOnly(ctx context.Context, st status) error {
	if st.on("event_scheduler") { // an event runs with the privileges of its definer
		if err := c.run(ctx, "set global event_scheduler = off"); err != nil {
			return err
		}
	}
	if c.maria {
		return c.run(ctx, "set global read_only = 1")
	}
	return c.run(ctx, "set global super_read_only = 1")
}

// disconnectClients kills the clients' sessions, but not while commits wait: a killed commit becomes permanent, and
// the others in its group commit are even acknowledged.
func (c *session) disconnectClients(ctx context.Context) error {
	idle, err := process.Await(ctx, ackTimeout, func() (bool, error) {
		semi, err := c.semiSyncStatus(ctx)
		return waitingCommits(semi) == 0, err
	})
	if err != nil {
		return err
	}
	if !idle {
		return errCommitsWait
	}
	return c.killSessions(ctx, func(other client) bool {
		internal := other.user == "system user" || other.command == "Daemon" || strings.HasPrefix(other.command, "Binlog")
		return !isHavenAccount(other.user) && !internal
	})
}

package postgresql

import (
	"context"
	"fmt"
	"slices"
	"time"

	"haven/agents/database"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// Promote implements database.Server.
func (s *server) Promote(ctx context.Context, p database.Promotion) error {
	c, err := s.borrowForChange(ctx)
	if err != nil {
		return err
	}
	defer s.returnSession(ctx, c)
	standby, err := c.queryBool(ctx, "pg_is_in_recovery()")
	if err != nil {
		return err
	}
	if !standby {
		if err := p.Commit(); err != nil {
			return err
		}
		return s.applyPrimaryRole(ctx, c, p.WaitFor)
	}
	if err := s.endRecovery(ctx, c, p); err != nil {
		return err
	}
	return s.chooseStandbys(ctx, c, p.WaitFor) // this call also puts standby.signal back
}

// endRecovery promotes a standby. If commits are to wait for replicas, they wait for noStandby until the caller has
// chosen those, which saves a reload.
func (s *server) endRecovery(ctx context.Context, c *session, p database.Promotion) error {
	if err := c.awaitReplay(ctx); err != nil {
		return err
	}
	promoted := detachedRole
	if len(s.syncStandbys(p.WaitFor)) == 0 {
		promoted = primaryRole(nil) // only the checkpointer can end the waiting, and it is busy after the promotion
	}
	promoted.usesArchive = s.promotesWithArchive(ctx, c)
	if err := s.applyRole(ctx, c, promoted); err != nil {
		return err
	}
	if promoted == detachedRole {
		if err := c.checkCanReload(ctx); err != nil {
			return err
		}
	}
	gap := c.inheritBacklog(ctx)
	if err := p.Commit(); err != nil {
		return err
	}
	if _, err := c.rows(ctx, "select pg_promote(wait => false)"); err != nil {
		return err
	}
	s.recordGap(gap) // not earlier: the next attempt inherits the backlog again
	err := await(ctx, "the promotion", func() (bool, error) {
		if _, err := c.rows(ctx, terminateConflictsSQL); err != nil {
			return false, err
		}
		return c.queryBool(ctx, "not pg_is_in_recovery()")
	})
	if err != nil {
		return err
	}
	s.recordGap(c.inheritSwitchedSegment(ctx))
	go s.expediteCheckpoint(context.WithoutCancel(ctx))
	return nil
}

// checkCanReload returns an error if the server could not be told which standbys to wait for. Once it is promoted, the
// former primary could no longer return instead.
func (c *session) checkCanReload(ctx context.Context) error {
	if err := c.checkReload(ctx); err != nil {
		return err
	}
	p, err := c.postmaster()
	if err != nil {
		return err
	}
	return c.awaitFork(ctx, p)
}

// awaitReplay waits until a detached standby has replayed what it has received. pg_promote would wait for that too, but
// then nobody could tell whether a server that has failed meanwhile was ever writable.
func (c *session) awaitReplay(ctx context.Context) error {
	return await(ctx, "the replay of the received WAL", func() (bool, error) {
		st, err := c.standbyStatus(ctx)
		if err != nil || st.idle || st.replayed >= st.received || st.hasTarget {
			return true, err
		}
		return false, c.unblockReplay(ctx, st)
	})
}

// expediteCheckpoint runs until the checkpoint that follows a promotion is done, which may take minutes. It requests an
// immediate checkpoint only if a rewind waits for the checkpoint. During an immediate checkpoint the checkpointer
// reloads no settings, so commits that wait for a lost replica could not be released.
func (s *server) expediteCheckpoint(ctx context.Context) {
	const interval = 250 * time.Millisecond
	_ = process.Pause(ctx, interval) // the clients and the virtual IP come first; the login checks the context
	l, err := s.locate()
	if err != nil {
		return
	}
	_ = l.removeLostAndFound() // otherwise the rewind fails, and names the directory
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	c, err := l.connect(ctx)
	if err != nil {
		return
	}
	defer c.close()

	const rewindWaits = "exists (select from pg_stat_activity where application_name = '" + rewindAppName + "')"
	for ctx.Err() == nil {
		r, err := c.row(ctx, "select "+checkpointedSQL+", "+rewindWaits)
		if err != nil || r.isTrue(0) {
			return
		}
		if r.isTrue(1) {
			_, _ = c.rows(ctx, "checkpoint") // the next round sees the result
		}
		_ = process.Pause(ctx, interval) // the loop checks the context
	}
}

// syncStandbys returns the nodes that commits wait for. The task names nodes even if replication is asynchronous.
func (s *server) syncStandbys(nodes []string) []string {
	if s.Replication == config.Asynchronous {
		return nil
	}
	return nodes
}

// WaitFor implements database.Server.
func (s *server) WaitFor(ctx context.Context, waitFor []string) error {
	c, err := s.borrowForChange(ctx)
	if err != nil {
		return err
	}
	defer s.returnSession(ctx, c)
	standby, err := c.queryBool(ctx, "pg_is_in_recovery()")
	if err != nil {
		return err
	}
	if standby {
		return diag.New("PostgreSQL is not a primary")
	}
	if err := s.applyPrimaryRole(ctx, c, waitFor); err != nil {
		return err
	}
	_ = s.admitPeers(ctx, c) // Housekeep tries again, and Inspect reports the error
	return nil
}

// applyPrimaryRole does the work of WaitFor, in a session on a primary.
func (s *server) applyPrimaryRole(ctx context.Context, c *session, waitFor []string) error {
	current, _, err := c.role(ctx)
	if err != nil {
		return err
	}
	nodes := s.syncStandbys(waitFor)
	if len(nodes) > 0 && (current.standbys == "" || current.standbys == noStandby) {
		if err := s.enableSyncCommits(ctx, c); err != nil {
			return err
		}
	}
	if err := s.chooseStandbys(ctx, c, waitFor); err != nil {
		return err
	}
	if len(nodes) == 0 || current.standbys == primaryRole(nodes).standbys {
		return nil
	}
	// Only a replica's reply releases a commit, and a replica replies only to new WAL. The new standbys may have
	// confirmed all waiting commits already, while their replies did not count.
	_, err = c.rows(ctx, emptyCommitSQL)
	return err
}

// emptyCommitSQL writes a commit into the WAL that changes nothing.
const emptyCommitSQL = "select pg_logical_emit_message(true, 'haven', ''::text)"

// chooseStandbys makes the commits of a primary wait for some nodes, or for none. If there are any, commits must already be
// waiting for somebody.
func (s *server) chooseStandbys(ctx context.Context, c *session, waitFor []string) (err error) {
	nodes := s.syncStandbys(waitFor)
	want := primaryRole(nodes)
	want.slots, err = c.primarySlotRole(ctx, waitFor)
	if err != nil {
		return err
	}
	if err := s.applyRole(ctx, c, want); err != nil {
		return err
	}

	// Each WAL sender decides by itself whether its replica's reply releases commits, and shows the decision in
	// pg_stat_replication.
	others := "from pg_stat_replication where sync_priority > 0 and application_name <> all(" +
		quoteArray(standbyNames(nodes)) + ")"
	err = await(ctx, "the WAL senders to load the settings", func() (bool, error) {
		if len(nodes) == 0 {
			return true, nil
		}
		return c.queryBool(ctx, "not exists (select "+others+")")
	})
	if err != nil {
		return err
	}
	return s.ensureAccount(ctx, c)
}

// enableSyncCommits makes commits wait, and returns once they do. A reload is not enough: commits check a flag in
// shared memory, which the checkpointer sets some time later. No view shows the flag, and a fast replica hides the
// flag's effect. So this function briefly names a standby that does not exist, and watches a commit of its own.
func (s *server) enableSyncCommits(ctx context.Context, c *session) error {
	probe, err := c.connect(ctx)
	if err != nil {
		return err
	}
	pid := probe.conn.PID()
	if err := s.applyRole(ctx, c, archiveRole); err != nil {
		probe.close()
		return err
	}

	// The probe's last commit ends like any other, when a replica has received the commit or Haven releases the commit.
	probing, cancel := context.WithCancel(ctx)
	defer cancel()
	failed := make(chan error, 1)
	go func() {
		defer probe.close()
		failed <- await(probing, "a commit to wait", func() (bool, error) {
			_, err := probe.rows(probing, "set synchronous_commit = on; "+emptyCommitSQL)
			return false, err
		})
	}()

	probeWaits := fmt.Sprintf("exists (select from pg_stat_activity where pid = %d and wait_event = 'SyncRep')", pid)
	return await(ctx, "commits to wait for a replica", func() (bool, error) {
		select {
		case err := <-failed:
			return false, err
		default:
			return c.queryBool(ctx, probeWaits)
		}
	})
}

// Replicas implements database.Server.
func (s *server) Replicas(ctx context.Context) (uint64, []database.Replica, error) {
	c, err := s.borrowSession(ctx)
	if err != nil {
		return 0, nil, err
	}
	defer s.returnSession(ctx, c)
	position, err := c.row(ctx, "select pg_current_wal_flush_lsn() - '0/0'")
	if err != nil {
		return 0, nil, err
	}
	c.onPrimary = true // a standby refuses that query
	// After a power cut a replica's old connection is listed beside its new one for a while.
	rows, err := c.rows(ctx, `select application_name, flush_lsn - '0/0', replay_lsn - '0/0' from pg_stat_replication
		where state in ('catchup', 'streaming') and flush_lsn is not null order by backend_start desc`)
	var replicas []database.Replica
	for _, p := range s.Peers {
		i := slices.IndexFunc(rows, func(r row) bool { return r[0] == standbyName(p.Node) })
		if i < 0 || p.Node == s.Node {
			continue
		}
		replicas = append(replicas, database.Replica{Node: p.Node, Received: rows[i].number(1), Applied: rows[i].number(2)})
	}
	return position.number(0), replicas, err
}

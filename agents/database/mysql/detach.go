package mysql

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
)

// lastConnect is what a replica knew when it last connected to its primary.
//
// A replica acknowledges a transaction once the transaction is in the relay log, which is not synced. MariaDB also
// discards that log at each start, and whenever replication is set up again. So a replica can be trusted only when it
// has again received all that it may have acknowledged.
type lastConnect struct {
	Server          process.ID `json:"server"` // the record is valid only while this process runs
	MaxAcknowledged uint64     `json:"needs"`  // the replica has acknowledged nothing beyond this position
	OwnTransactions uint64     `json:"own"`    // gtidSet.countFrom for the replica's own origin; more are errant transactions
	LoginDigest     string     `json:"login"`  // see loginDigest
}

func (s *server) lastConnectFile() nodefile.File {
	return nodefile.Volatile(filepath.Join(s.Dir, "last-connect.json"))
}

// readLastConnect reads the record. It returns false unless the running server is known to have connected to a primary.
func (s *server) readLastConnect() (m lastConnect, ok bool) {
	m, err := s.lastConnectFile().ReadJSON[lastConnect]()
	return m, err == nil && !m.Server.Exited()
}

func (s *server) saveLastConnect(ctx context.Context, m lastConnect) error {
	pid, err := s.Service.PID(ctx)
	if err != nil {
		return err
	}
	p, err := process.Read(pid)
	if err != nil {
		return diag.Errorf("cannot find the server's process: %w", err)
	}
	m.Server = p.ID
	return s.lastConnectFile().WriteJSON(m)
}

// Detach implements database.Server. A former primary is known by having no primary of its own: Promote removes the
// replication setup.
func (s *server) Detach(ctx context.Context, _ bool) (p replication.Position, err error) {
	err = s.withSession(ctx, func(_ *session, st status) error { return s.quiesce(ctx, st) })
	if err != nil {
		return p, err
	}
	err = s.withSession(ctx, func(c *session, _ status) error {
		offset, err := s.detach(ctx, c)
		if err == nil {
			p = replication.Position{Known: true, Offset: offset, Unit: replication.Transactions}
		}
		return err
	})
	return p, err
}

// detach stops receiving, and returns the received position rather than the applied one: a replica that applies slowly
// may have the last acknowledged write.
func (s *server) detach(ctx context.Context, c *session) (uint64, error) {
	if err := c.drainRelayLog(ctx); err != nil {
		return 0, err
	}
	st, h, err := c.readState(ctx)
	if err != nil {
		return 0, err
	}
	if err := c.refuseFilters(ctx, st); err != nil {
		return 0, err
	}
	if h.applied() < h.received() && !st.isApplying() {
		return 0, diag.Errorf("%w: it has stopped applying the transactions that it received; see SHOW SLAVE STATUS",
			database.ErrIncomplete)
	}
	if !isHavenAccount(st.slave["master_user"]) { // the server has acknowledged nothing that the cluster counts on
		return h.received(), nil
	}

	m, ok := s.readLastConnect()
	switch {
	case !ok || h.received() < m.MaxAcknowledged:
		return 0, diag.Errorf("%w: it has not caught up with its primary since it was restarted", database.ErrIncomplete)
	case h.executed.countFrom(h.self) > m.OwnTransactions:
		return 0, diag.Errorf("%w: a privileged account has written to it, so its replication position is unreliable",
			database.ErrIncomplete)
	}
	return h.received(), nil
}

// stopReceiving stops the I/O thread. The SQL thread must keep running: MariaDB drops the relay log once both stop.
func (c *session) stopReceiving(ctx context.Context) error {
	st, err := c.status(ctx)
	if err != nil || !st.isReceiving() {
		return err
	}
	if !st.isApplying() && st.slave["last_sql_errno"] == "0" {
		err = c.run(ctx, "start slave sql_thread")
	}
	return errors.Join(err, c.run(ctx, "stop slave io_thread"))
}

// drainRelayLog stops receiving, and lets the server apply what it has received. MySQL still has the relay log after a
// restart, which leaves the SQL thread stopped.
func (c *session) drainRelayLog(ctx context.Context) error {
	if err := c.stopReceiving(ctx); err != nil || c.maria {
		return err
	}
	st, h, err := c.readState(ctx)
	if err != nil {
		return err
	}
	if h.applied() < h.received() && !st.isApplying() && st.slave["last_sql_errno"] == "0" {
		return c.run(ctx, "start slave sql_thread")
	}
	return nil
}

// awaitApplied waits until a server that receives nothing has applied its relay log, and reports whether the server has
// finished.
func (c *session) awaitApplied(ctx context.Context, limit time.Duration) (applied bool, err error) {
	_, err = process.Await(ctx, limit, func() (bool, error) {
		st, h, err := c.readState(ctx)
		applied = err == nil && h.applied() >= h.received()
		return applied || !st.isApplying(), err
	})
	return applied, err
}

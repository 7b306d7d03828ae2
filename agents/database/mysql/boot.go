package mysql

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/process"
)

// Boot implements database.Server.
//
// After a crash MariaDB 10.6 and later can truncate the uncommitted transactions from its binary log, which are those
// that waited for a replica. The server then follows without a new copy. The last primary must never do that: its
// replicas may have those transactions (MDEV-33465). Neither may a server that has committed without a replica: after
// a power failure, its last acknowledged transactions look uncommitted too.
func (s *server) Boot(ctx context.Context, boot database.BootOptions) error {
	o, err := s.readOptions()
	if err != nil {
		return err
	}
	// The unit may create a new database, which suits only the first start of a primary.
	errEmpty := diag.Errorf("%w in %s", database.ErrNoData, o.dataDir())
	if boot.Superseded && !exists(o.inDataDir("mysql")) {
		return errEmpty
	}
	var flags []string
	if !o.on("read_only") || !o.on("skip_slave_start") {
		flags = []string{"--read-only", "--skip-slave-start"}
	}

	if logs := o.crashedLogs(); boot.Superseded && !boot.KeepData && o.maria && len(logs) > 0 {
		if err := s.startTruncating(ctx, o, logs, flags); err != nil {
			s.Log.Warn("the server failed to discard unacknowledged commits; it may need a new copy of the data", "why", err)
		}
	}
	if err := s.start(ctx, o, o.login, flags...); err != nil {
		if !exists(o.inDataDir("mysql")) {
			return errEmpty
		}
		return err
	}

	// Not every unit passes the flags on.
	return s.withSession(ctx, func(c *session, st status) error {
		if !st.isQuiesced() {
			err = c.setReadOnly(ctx, st)
		}
		return errors.Join(err, c.stopReceiving(ctx))
	})
}

// start starts the server and waits until it responds.
func (s *server) start(ctx context.Context, o *options, as login, flags ...string) error {
	if err := s.ensureCertificate(o); err != nil {
		s.Log.Warn("the database server may be unable to start or to replicate", "why", err)
	}
	var env []string
	if len(flags) > 0 {
		env = []string{"MYSQLD_OPTS=" + strings.TrimSpace(o.env["MYSQLD_OPTS"]+" "+strings.Join(flags, " "))}
	}
	if err := s.Service.Start(ctx, env...); err != nil {
		return err
	}
	var connectErr error
	// The last connection error is more informative than the timeout.
	_, _ = process.Await(ctx, process.Remaining(ctx), func() (bool, error) {
		var c *session
		c, connectErr = s.connectAs(ctx, o, as)
		if connectErr == nil {
			c.close()
		}
		return !errors.Is(connectErr, database.ErrStarting), nil
	})
	return connectErr
}

// startTruncating starts the server in the replica role. On a former primary startTruncating keeps a copy of each
// binary log that the recovery truncates. A replica loses only what it was applying, and fetches that again.
func (s *server) startTruncating(ctx context.Context, o *options, logs, flags []string) error {
	flags = append(flags, "--init-rpl-role=SLAVE", "--rpl-semi-sync-slave-enabled=1")
	if o.wasReplica() {
		return s.start(ctx, o, o.login, flags...)
	}
	return datadir.WithAside(o.dataDir(), func(aside string) error {
		for _, log := range logs {
			saved := filepath.Join(aside, filepath.Base(log))
			size, err := fileproxy.Copy(saved, log)
			defer func() {
				info, _ := fileproxy.Stat(log)
				intact := ctx.Err() == nil && info != nil && info.Size() >= size
				if err != nil || intact {
					_ = fileproxy.Remove(saved)
				}
			}()
			if err != nil {
				return err
			}
		}
		return s.start(ctx, o, o.login, flags...)
	})
}

// wasReplica reports whether Haven has made a stopped MariaDB server replicate. A promotion removes the file that says so.
func (o *options) wasReplica() bool {
	info, _ := datadir.ReadFile(o.inDataDir(cmp.Or(o.get("master_info_file"), "master.info"))) // in doubt, the logs are kept
	return slices.ContainsFunc(strings.Fields(string(info)), isHavenAccount)
}

// crashedLogs returns the binary logs that may have waiting commits, if the server has not closed the last one.
func (o *options) crashedLogs() []string {
	index, _ := datadir.ReadFile(o.binlogIndex())
	logs := strings.Fields(string(index))
	if len(logs) == 0 {
		return nil
	}
	logs = logs[max(0, len(logs)-2):]
	for i, log := range logs {
		logs[i] = o.inDataDir(log)
	}

	last := logs[len(logs)-1]
	// The magic number has 4 bytes, and the flags of the first event are at 17. The lowest bit is
	// LOG_EVENT_BINLOG_IN_USE_F.
	if flags, err := fileproxy.ReadAt(last, 4+17, 1); err != nil || flags[0]&1 == 0 {
		return nil
	}
	if info, err := fileproxy.Stat(last); err == nil && info.Size() > 1<<20 { // the log has not just been rotated
		return logs[len(logs)-1:]
	}
	return logs
}

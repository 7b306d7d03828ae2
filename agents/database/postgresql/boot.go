package postgresql

import (
	"cmp"
	"context"
	"errors"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"haven/agents/database"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// errNoHotStandby means that a standby has replayed its WAL and still refuses connections. The standby is waiting for
// WAL that shows which transactions are open, because one transaction had very many subtransactions.
var errNoHotStandby = diag.New("PostgreSQL has recovered, but is not accepting connections as a standby")

// Boot implements database.Server. It drops no writes: only a rewind does.
func (s *server) Boot(ctx context.Context, options database.BootOptions) error {
	l, err := s.locate()
	if err != nil {
		return err
	}
	before, err := l.readControl()
	if errors.Is(err, os.ErrNotExist) {
		return diag.Errorf("%w in %s", database.ErrNoData, l.data)
	}
	if err != nil {
		return err
	}
	if !options.Superseded && l.restorePending(before) {
		s.Log.Warn("starting PostgreSQL with its recovery settings unchanged, because recovery.signal asks for a restore")
		return s.start(ctx, l, false)
	}
	if err := errors.Join(s.saveRole(l, l.bootRole()), s.removeForeignTimelines(ctx, l), l.removeUnfinishedSegments()); err != nil {
		return err
	}

	crashedPrimary := before.State == stateProduction || before.State == stateCrashRecovery ||
		before.State == stateShuttingDown
	err = s.start(ctx, l, crashedPrimary)
	if err == nil || ctx.Err() != nil {
		return err
	}

	// Some servers can start as a primary, but not as a standby: see errNoHotStandby and limits. A clean shutdown fixes
	// that. But the shutdown extends the WAL, and is therefore unsuitable for a replica, whose position would then
	// claim writes that the replica does not have.
	s.Log.Info("starting PostgreSQL again", "reason", err)
	if err := s.stop(ctx, l, shutdown{}); err != nil {
		return err
	}
	lastPrimary := before.State == stateShutDown && !options.Superseded
	if errors.Is(err, errNoHotStandby) || lastPrimary && s.limitOverrides(ctx, l) != "" {
		if err := s.recoverSingleUser(ctx, l); err != nil {
			return err
		}
	}
	if err := s.raiseLimits(ctx, l); err != nil {
		return err
	}
	return s.start(ctx, l, false)
}

// start starts the server and waits until it accepts connections. It does not wait for the unit, because Debian's unit
// sleeps for two more seconds.
func (s *server) start(ctx context.Context, l *layout, crashedPrimary bool) error {
	started := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), process.Remaining(ctx))
		defer cancel()
		started <- s.Service.Start(ctx)
	}()

	var startReturned bool
	var startErr error
	var bytesRead uint64
	lastReplaying := time.Now()
	err := await(ctx, "PostgreSQL to accept connections", func() (bool, error) {
		select {
		case startErr = <-started:
			startReturned = true
		default:
		}
		polled := time.Now() // before the observation, so that a pause of this process does not count as a stall
		if !crashedPrimary || l.isReplaying(&bytesRead) {
			lastReplaying = time.Now()
		}

		p, err := l.postmaster()
		switch {
		case err == nil && p.status == statusReady:
			return true, nil
		case err == nil && polled.Sub(lastReplaying) > 5*time.Second:
			return false, errNoHotStandby
		case err == nil || !startReturned:
			return false, nil
		}
		if pid, err := s.Service.PID(ctx); pid != 0 && startErr == nil {
			return false, err
		}
		return false, cmp.Or(startErr, diag.Errorf("it exited at once; see its log, and journalctl -u %s", phrase.Shell(s.Unit)))
	})
	if err != nil && ctx.Err() != nil {
		return diag.Errorf("%w: %w", database.ErrStarting, err)
	}
	return err
}

// isReplaying reports whether a crashed primary may still be replaying its WAL. The server enters archive recovery at
// the end of the replay, but at the beginning if it has crashed soon after its promotion. bytesRead is updated whenever
// the server has read further.
func (l *layout) isReplaying(bytesRead *uint64) bool {
	if c, _ := l.readControl(); c.State != stateArchiveRecovery {
		return true
	}
	usage, _ := process.UsageIn(l.data, 0)
	if usage.Bytes < *bytesRead+16*walPageSize { // at the end of the WAL the server rereads a few pages
		return false
	}
	*bytesRead = usage.Bytes
	return true
}

// recoverSingleUser runs the server in single-user mode, which replays its WAL and shuts down. In that mode the server
// accepts no clients, and removes no WAL.
func (s *server) recoverSingleUser(ctx context.Context, l *layout, settings ...string) error {
	args := []string{"--single", "-D", l.data}
	for name, option := range l.options {
		args = append(args, "-c", name+"="+option.Value)
	}
	settings = append(settings, "config_file="+l.config, "wal_keep_size=1TB", "hot_standby=off", "recovery_end_command=",
		"session_preload_libraries=", "local_preload_libraries=")
	for _, setting := range settings {
		args = append(args, "-c", setting)
	}
	err := l.owner.Remove(l.dataPath("standby.signal"))
	if err == nil {
		_, err = s.run(ctx, l, "postgres", append(args, "template1")...)
	}
	return errors.Join(err, l.writeStandbySignal())
}

// limits are the settings that must not be lower on a standby than on the server that wrote its WAL (PostgreSQL, "Hot
// Standby").
var limits = []struct{ name, inControlData, byDefault string }{
	{"max_connections", "max_connections", "100"},
	{"max_worker_processes", "max_worker_processes", "8"},
	{"max_wal_senders", "max_wal_senders", "10"},
	{"max_prepared_transactions", "max_prepared_xacts", "0"},
	{"max_locks_per_transaction", "max_locks_per_xact", "64"},
}

// temporaryMarker marks a line that the next role change removes.
const temporaryMarker = " # haven:once\n"

// limitOverrides returns lines that raise the limits which are too low.
func (s *server) limitOverrides(ctx context.Context, l *layout) (lines string) {
	out, _ := s.run(ctx, l, "pg_controldata", l.data)
	for _, limit := range limits {
		m := regexp.MustCompile(limit.inControlData + ` setting: +(\d+)`).FindStringSubmatch(out)
		if m == nil {
			continue
		}
		required, _ := strconv.Atoi(m[1])
		configured, _ := strconv.Atoi(cmp.Or(l.settings[limit.name].Value, limit.byDefault))
		if configured < required {
			lines += pgconf.FormatLine(limit.name, m[1]) + temporaryMarker
		}
	}
	return lines
}

// raiseLimits lets a standby start whose limits are too low.
func (s *server) raiseLimits(ctx context.Context, l *layout) error {
	lines := s.limitOverrides(ctx, l)
	if lines == "" {
		return nil
	}
	s.Log.Warn("starting PostgreSQL with its primary's higher limits; configure the same limits on all nodes", "settings", lines)
	text, err := l.owner.Read(l.autoFile())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return l.owner.Write(l.autoFile(), strings.TrimSuffix(string(text), "\n")+"\n"+lines)
}

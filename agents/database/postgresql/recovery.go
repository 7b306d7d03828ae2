package postgresql

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/process"
)

// Every server starts as a standby, so it obeys recovery settings that a plain primary would ignore (PostgreSQL,
// "Archive Recovery" and "Recovery Target"). Haven overrides these settings, except while an operator's own restore is
// under way.

// recoveryTargets make a standby pause, stop or promote itself. The other recovery_target_… settings have no effect
// without one of these targets.
var recoveryTargets = []string{
	"recovery_target", "recovery_target_lsn", "recovery_target_name", "recovery_target_time", "recovery_target_xid",
}

// recoveryHooks let a standby delete from the archive that the primary's backups need, or delay its promotion.
var recoveryHooks = []string{"archive_cleanup_command", "recovery_end_command"}

// clearedSettings returns the recovery settings that a role sets to the empty string. These are only the settings that
// some file has: newer versions do not know all of them, and an operator's next restore must be able to set the others.
// For the same reason a primary keeps only the hooks cleared.
func (r role) clearedSettings(set pgconf.Settings) []string {
	names := slices.Clone(recoveryHooks)
	if !r.usesArchive {
		names = append(names, restoreCommand)
	}
	if r.standbys == noStandby {
		names = append(names, recoveryTargets...)
		names = append(names, "promote_trigger_file")
	}
	return slices.DeleteFunc(names, func(name string) bool {
		_, isSet := set[name]
		return !isSet
	})
}

const (
	restoreCommand = "restore_command"
	// parkedPrefix turns restore_command in postgresql.auto.conf into a custom setting, which has no effect. Nothing can
	// override that file, and ALTER SYSTEM would drop a comment.
	parkedPrefix = "haven."
)

// editAutoLine returns what becomes of a line of postgresql.auto.conf under a role. own has the role's settings.
func (r role) editAutoLine(line string, own map[string]string) string {
	name, value := pgconf.ParseLine(line)
	_, ours := own[name]
	switch {
	case name == restoreCommand && !r.usesArchive:
		return pgconf.FormatLine(parkedPrefix+restoreCommand, value) + "\n"
	case name == parkedPrefix+restoreCommand && r.usesArchive:
		return pgconf.FormatLine(restoreCommand, value) + "\n"
	case ours, strings.HasPrefix(name, "recovery_target"), strings.HasSuffix(line, temporaryMarker):
		return ""
	}
	return line
}

// hasArchive reports whether some file has restore_command. The setting may appear empty: Haven's own file hides the
// value.
func (l *layout) hasArchive() bool {
	_, isSet := l.settings[restoreCommand]
	return isSet || l.settings[parkedPrefix+restoreCommand].Value != ""
}

// restorePending reports whether an operator has set up a recovery from the archive that has not ended. A
// recovery.signal can also be a leftover: the server removes only standby.signal if both files exist.
func (l *layout) restorePending(c controlData) bool {
	recovering := c.isStandby() || exists(l.dataPath("backup_label"))
	return recovering && exists(l.dataPath("recovery.signal"))
}

// bootRole returns the role for a start. A backup that came without its WAL needs the archive to become consistent.
func (l *layout) bootRole() role {
	label, err := datadir.ReadFile(l.dataPath("backup_label"))
	if err != nil || l.hasSegment(firstSegment().FindString(string(label))) {
		return detachedRole
	}
	return archiveRole
}

// hasSegment reports whether pg_wal has a segment, on any timeline.
func (l *layout) hasSegment(name string) bool {
	found, _ := fileproxy.Glob(l.dataPath("pg_wal", "????????"+name[min(len(name), 8):]))
	return len(found) > 0
}

// checkNotRestoring returns ErrStarting while a server in recovery is still on its way to the end of an operator's
// restore. A new role would change where the restore ends.
func (c *session) checkNotRestoring(ctx context.Context) error {
	if !exists(c.dataPath("recovery.signal")) {
		return nil
	}
	st, err := c.standbyStatus(ctx)
	if errors.Is(err, errPrimary) {
		return diag.Errorf("%w: it is being promoted", database.ErrStarting)
	}
	ends := st.hasTarget || !exists(c.dataPath("standby.signal"))
	if err == nil && ends && !st.paused && !st.idle {
		return diag.Errorf("%w: it is restoring from the archive, and has reached %s", database.ErrStarting, lsn(st.replayed))
	}
	return err
}

// leaveTarget deals with a running standby that has a recovery target, which only a restart removes. The last primary
// has paused at the point that the operator has chosen, so its recovery is ended at that point. The result is always an
// error.
func (s *server) leaveTarget(ctx context.Context, c *session, st standbyStatus, wasPrimary bool) error {
	if wasPrimary && st.paused {
		_, err := c.rows(ctx, "select pg_wal_replay_resume()")
		return errors.Join(diag.Errorf("%w: it is ending its recovery at the recovery target", database.ErrStarting), err)
	}
	s.Log.Warn("restarting PostgreSQL without its recovery target")
	if err := s.saveRole(c.layout, detachedRole); err != nil {
		return err
	}
	return errors.Join(diag.Errorf("%w: it was stopped to remove its recovery target", database.ErrStarting), s.stop(ctx, c.layout, shutdown{}))
}

// archiveTimeout is how long restore_command may take for one segment before the status asks for a new copy.
const archiveTimeout = 10 * time.Second

// catchUpFromArchive lets a detached server replay from the archive what its primary no longer has. It returns missing
// if the archive brings the server no further. Follow compares the histories afterwards, so the archive need not be
// trusted.
func (s *server) catchUpFromArchive(ctx context.Context, c *session, replayed uint64, missing error) error {
	if err := s.applyRole(ctx, c, archiveRole); err != nil {
		return err
	}
	var st standbyStatus
	advanced, err := awaitFor(ctx, archiveTimeout, "WAL from the archive", func() (_ bool, err error) {
		st, err = c.standbyStatus(ctx)
		return st.replayed > replayed, err
	})
	switch {
	case err != nil:
		return err
	case advanced:
		return diag.Errorf("PostgreSQL is catching up from the WAL archive, and has reached %s", lsn(st.replayed))
	}
	return missing
}

// restoreProbeTimeout is how long Haven waits for the archive's answer.
const restoreProbeTimeout = 2 * time.Second

var (
	errNotInArchive = diag.New("the WAL archive does not have the file")
	errRestoreFatal = diag.New("restore_command is broken, and would make PostgreSQL exit")
)

// probeArchive runs restore_command for one file, as the server would, and discards the result. It returns nil if there
// is no such command. The server must not be using the archive meanwhile.
func (s *server) probeArchive(ctx context.Context, c *session, name string) error {
	const maxOrdinaryExit = 125 // higher codes are signals and the shell's own errors (PostgreSQL, "restore_command")
	rows, err := c.rows(ctx, `select setting from pg_file_settings
		where name in ('`+restoreCommand+`', '`+parkedPrefix+restoreCommand+`') and setting <> '' order by seqno desc limit 1`)
	if err != nil || len(rows) == 0 {
		return err
	}

	target := filepath.Join("pg_wal", "RECOVERYHISTORY") // a name that the server cleans up too
	placeholders := strings.NewReplacer("%f", name, "%p", target, "%r", strings.Repeat("0", 24), "%%", "%")
	command := process.Command{Path: "/bin/sh", Args: []string{"-c", placeholders.Replace(rows[0][0])}, Dir: c.data}
	if c.owner.IsOtherUser() {
		command.User = c.owner.Name
	}
	limited, cancel := context.WithTimeout(ctx, restoreProbeTimeout)
	defer cancel()
	out, err := s.Runner.Run(limited, command)
	_ = c.owner.Remove(c.dataPath(target))
	switch {
	case err != nil:
		return diag.Errorf("restore_command is not responding: %w", err)
	case out.Exit > maxOrdinaryExit:
		return diag.Errorf("%w (exit code %d): %s", errRestoreFatal, out.Exit, out.Tail())
	case out.Exit != 0:
		return errNotInArchive
	}
	return nil
}

// probeNextTimeline asks the archive for the history file that a promotion of this server would create.
func (s *server) probeNextTimeline(ctx context.Context, c *session) error {
	h, err := c.newestHistory()
	if err != nil {
		return err
	}
	return s.probeArchive(ctx, c, historyName(h.newest()+1))
}

// promotesWithArchive reports whether restore_command should be in effect during a promotion. The server needs the
// command only to skip timeline IDs that the archive already has. Otherwise the command is a cost and a risk: the
// server runs the command several times without a timeout, and exits if the command is missing or killed. pgBackRest
// alone retries for a minute if its repository is down.
func (s *server) promotesWithArchive(ctx context.Context, c *session) bool {
	err := s.probeNextTimeline(ctx, c)
	if err != nil && !errors.Is(err, errNotInArchive) {
		s.Log.Warn("promoting without the WAL archive", "error", err)
	}
	return err == nil
}

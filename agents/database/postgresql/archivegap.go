package postgresql

import (
	"context"
	"errors"
	"path/filepath"

	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/phrase"
	"haven/problem"
)

// gapFile exists while the WAL archive may have a gap, and has the reason. Haven cannot tell whether a base backup has
// reached its repository, so the operator removes the file. The file is outside the data directory, so that the base
// backup does not include the file.
func (s *server) gapFile() nodefile.File {
	return nodefile.Durable(filepath.Join(s.StateDir, s.Unit+".archive-gap"))
}

// recordGap records why the archive may have a gap, unless reason is nil. Recording must not prevent or delay a
// failover, so the file is synced in the background.
func (s *server) recordGap(reason error) {
	if reason == nil {
		return
	}
	s.Log.Warn("the WAL archive may have a gap; take a new base backup", "error", reason)
	if s.StateDir == "" {
		return
	}
	if err := s.gapFile().Mark([]byte(reason.Error())); err != nil {
		s.Log.Warn("cannot record the gap, so the status will not show it", "error", err)
	}
}

// confirmDuplicate checks that the archive has an inherited file that archive_command keeps refusing. Without an answer
// from restore_command, the file is assumed to be archived: a plain copy command refuses a duplicate after many
// failovers.
func (s *server) confirmDuplicate(ctx context.Context, c *session, name string) {
	if err := s.probeArchive(ctx, c, name); errors.Is(err, errNotInArchive) {
		s.recordGap(diag.Errorf("archive_command keeps refusing %s, and restore_command does not find it", name))
		return
	}
	s.Log.Warn("the WAL archive accepts other files but keeps refusing this one; assuming that the former primary archived it", "file", name)
}

// inspectArchiveGap reports a recorded gap, whatever the server's role has become since.
func (s *server) inspectArchiveGap(context.Context, *session) ([]problem.Problem, error) {
	reason, err := s.gapFile().Read()
	if errors.Is(err, nodefile.ErrAbsent) {
		return nil, nil
	}
	if err != nil && !errors.Is(err, nodefile.ErrDamaged) { // a damaged file has only lost the reason
		return nil, err
	}
	return []problem.Problem{{
		Code:     replication.Advisory,
		Part:     "archive-gap",
		Headline: "the WAL archive may have a gap",
		Cause:    "the WAL archive may have a gap since this server's promotion, so older backups may not roll forward to the present",
		Output:   diag.Output(reason),
		Fix:      "take a new base backup, then run: " + phrase.Shell("rm", s.gapFile().Path()),
	}}, nil
}

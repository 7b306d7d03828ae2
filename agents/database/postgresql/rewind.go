package postgresql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/nodefile"
)

const (
	// checkpointedSQL is true on a primary that has had a checkpoint since its promotion. Before version 16 pg_rewind
	// takes the timeline from that checkpoint.
	checkpointedSQL = "(pg_control_checkpoint()).timeline_id = ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int"
	// rewindAppName is the application_name by which a rewind asks the primary for that checkpoint. The rewind's
	// account is not allowed to run CHECKPOINT.
	rewindAppName = "haven rewind"
)

// committedAloneSetting is a custom setting that keeps the result of mayHaveCommittedAlone while the server is detached.
const committedAloneSetting = "haven.committed_alone"

// mayHaveCommittedAlone reports whether the server's files let it acknowledge commits without a replica, or did so before
// Haven detached it. An administrator who promotes a server by hand has to make that change.
func (l *layout) mayHaveCommittedAlone() bool {
	waitsForNobody := l.settings["synchronous_standby_names"].Value == ""
	return waitsForNobody || weakCommits(l.settings) || l.settings.On(committedAloneSetting)
}

// MayHaveCommittedAlone implements database.CommitAuditor.
func (s *server) MayHaveCommittedAlone(context.Context) (bool, error) {
	l, err := s.locate()
	if err != nil {
		return false, err
	}
	return l.mayHaveCommittedAlone(), nil
}

// Rewind implements database.Server.
func (s *server) Rewind(ctx context.Context, primary database.Peer, aside string, progress database.Progress) error {
	progress("waiting for a checkpoint on "+primary.Node, 0, 0)
	l, up, err := s.prepareRewind(ctx, primary)
	if err != nil {
		return diag.Errorf("%w (%w)", err, database.ErrUnchanged)
	}
	defer up.close()

	err = s.rewind(ctx, l, up, primary, aside, progress)
	if err != nil && !errors.Is(err, database.ErrNeedsCopy) {
		return diag.Errorf("%w: the rewind failed: %w", database.ErrNeedsCopy, err)
	}
	return err
}

// prepareRewind checks the preconditions and waits for the primary's checkpoint. It changes no data.
func (s *server) prepareRewind(ctx context.Context, primary database.Peer) (*layout, *upstream, error) {
	l, err := s.locate()
	if err != nil {
		return nil, nil, err
	}
	if _, err := l.postmaster(); !errors.Is(err, errStopped) {
		return nil, nil, diag.New("PostgreSQL is still running")
	}
	hints, checksums, err := s.rewindSupport(ctx, l)
	if err != nil {
		return nil, nil, err
	}
	if !hints && !checksums {
		return nil, nil, diag.Errorf("%w: it cannot be rewound, because it has run without wal_log_hints",
			database.ErrNeedsCopy)
	}

	c, err := s.connectTo(ctx, primary, false)
	if err != nil {
		return nil, nil, err
	}
	defer c.close()
	if _, err := c.rows(ctx, "set application_name = '"+rewindAppName+"'"); err != nil {
		return nil, nil, err
	}
	err = await(ctx, "a checkpoint on "+primary.Node, func() (bool, error) { return c.queryBool(ctx, checkpointedSQL) })
	if err != nil {
		return nil, nil, err
	}
	if err := s.prepareTablespaces(ctx, l, primary); err != nil {
		return nil, nil, err
	}
	up, err := s.connectUpstream(ctx, l, primary)
	return l, up, err
}

func (s *server) rewind(
	ctx context.Context, l *layout, up *upstream, primary database.Peer, aside string, progress database.Progress,
) error {
	progress("saving the WAL that is not on "+primary.Node, 0, 0)
	own, err := s.forkTimeline(ctx, l, up.history.newest())
	if err != nil {
		return err
	}
	shared, fork, err := up.findFork(ctx, l, own, own[len(own)-1].begin)
	if err != nil {
		return err
	}
	if err := s.saveWAL(l, own[shared-1:], fork, up.segmentSize, aside); err != nil {
		return diag.Errorf("cannot save its WAL: %w", err)
	}

	// pg_rewind relies on the history files alone. If they hide the fork, let the local timeline begin a little later:
	// pg_rewind takes the earlier of the two positions.
	if shared < min(len(own), len(up.history)) && own[shared] == up.history[shared] {
		own[shared].begin++
		if err := l.owner.Write(l.dataPath("pg_wal", historyName(own.newest())), own.String()); err != nil {
			return err
		}
	}

	progress("rewinding", 0, 0)
	err = l.preserveSettings(func() error {
		source := s.conninfo(primary) + " dbname=postgres"
		_, err := s.run(ctx, l, "pg_rewind", "--target-pgdata="+l.data, "--source-server="+source)
		return err
	})
	if err != nil {
		return err
	}
	if err := l.dropSegments(own[shared:], up); err != nil {
		return err
	}

	progress("replaying the WAL of "+primary.Node, 0, 0)
	return s.catchUp(ctx, l, primary)
}

// forkTimeline ends the local WAL with a checkpoint on a new timeline whose ID differs from avoid, and returns the new
// timeline's history. The server accepts no clients meanwhile. pg_rewind says "no rewind required" or misses changes if
// both servers have the same timeline ID, or if a standby's last checkpoint is on an older timeline.
func (s *server) forkTimeline(ctx context.Context, l *layout, avoid uint32) (h history, err error) {
	defer func() { err = errors.Join(err, l.owner.Remove(l.dataPath("recovery.signal"))) }()
	for len(h) == 0 || h.newest() == avoid {
		if err := l.owner.Write(l.dataPath("recovery.signal"), ""); err != nil {
			return nil, err
		}
		// With archive_mode the server would rename its last segment, and queue this timeline for the archive.
		if err := s.recoverSingleUser(ctx, l, "restore_command=false", "archive_mode=off", "recovery_target_timeline=current"); err != nil {
			return nil, err
		}
		c, err := l.readControl()
		if err != nil {
			return nil, err
		}
		if len(h) > 0 && c.Timeline == h.newest() {
			return nil, diag.New("PostgreSQL did not create a new timeline")
		}
		h, err = l.history(c.Timeline)
		if err != nil {
			return nil, err
		}
	}
	return h, nil
}

const readme = `The server on %[1]s wrote this WAL before another node became primary. The new primary has none of it from %[2]s on.
Haven has rewound the server. These transactions were still waiting for a replica when the failover happened.
To list the records (look for COMMIT), run this here:

%[3]s
A record names its table as TABLESPACE/DATABASE/FILE: "select pg_filenode_relation(0, FILE)" gives the name.
To recover rows, restore a base backup from before %[2]s on another host, and let it replay its archive and then these files.
Haven never removes this directory. Remove it when you no longer need it.
`

// saveWAL copies the local WAL from fork on. h begins with the timeline of the fork.
func (s *server) saveWAL(l *layout, h history, fork, segmentSize uint64, aside string) error {
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	var commands string
	for i, t := range h[:len(h)-1] { // the last timeline was created by forkTimeline
		from := max(fork, t.begin)
		end := h[i+1].begin
		if from >= end {
			continue
		}
		commands += fmt.Sprintf("    %s --path=. --timeline=%d --start=%s --end=%s\n",
			filepath.Join(l.binDir, "pg_waldump"), t.id, lsn(from), lsn(end))
		names := []string{historyName(t.id)}
		for at := from - from%segmentSize; at < end; at += segmentSize {
			names = append(names, segmentName(t.id, at, segmentSize))
		}
		for _, name := range names {
			optional := t.id <= 1 && name == names[0] // the first timeline has no history file
			err := l.owner.SaveCopy(filepath.Join(aside, name), l.dataPath("pg_wal", name))
			if err != nil && !optional {
				return err
			}
		}
	}
	if commands == "" {
		return nil
	}

	text := fmt.Appendf(nil, readme, s.Node, lsn(fork), commands)
	if err := os.WriteFile(filepath.Join(aside, "README"), text, 0o600); err != nil {
		return err
	}
	return nodefile.SyncDir(aside)
}

// preserveSettings calls f, and then restores the settings and certificates in the data directory, which pg_rewind
// replaces with the primary's.
func (l *layout) preserveSettings(f func() error) (err error) {
	plan := datadir.CopyPlan{Owner: l.owner.UID}
	plan.Add(l.data, 0)
	plan.Keep, err = plan.ReadKept(l.data, slices.Concat(l.configFiles(), l.certificateFiles()))
	if err != nil {
		return err
	}
	err = f()
	return errors.Join(err, plan.RestoreKept(), l.writeStandbySignal())
}

// dropSegments removes what is left of the abandoned timelines: pg_rewind keeps the segment of the fork under the name
// of the newest. A later promotion can make a timeline of that number, and the server would then replay its old WAL as
// that timeline's.
func (l *layout) dropSegments(abandoned history, up *upstream) (err error) {
	for _, t := range abandoned {
		first := "Z" // sorts after all segment names
		if i := slices.IndexFunc(up.history, func(theirs timeline) bool { return theirs.id == t.id }); i >= 0 {
			first = segmentName(t.id, up.history[i].begin, up.segmentSize) // from this segment on the files are the primary's
		}
		for _, file := range l.segments(t.id) {
			if filepath.Base(file) < first {
				err = errors.Join(err, l.owner.Remove(file))
			}
		}
	}
	return err
}

var firstSegment = database.LazyRegexp(`\b[0-9A-F]{24}\b`)

// catchUp lets a rewound server replay until it is consistent. Until then the server accepts no connections, so Follow
// could not configure the server.
func (s *server) catchUp(ctx context.Context, l *layout, primary database.Peer) error {
	label, err := datadir.ReadFile(l.dataPath("backup_label"))
	if err != nil {
		return diag.Errorf("pg_rewind made no changes: %w", err)
	}
	name := firstSegment().FindString(string(label))
	if !l.hasSegment(name) {
		return diag.Errorf("%s no longer has the WAL segment %s; increase wal_keep_size to retain WAL longer",
			primary.Node, name)
	}
	if err := s.saveRole(l, s.replicaRole(l, primary, agentAppName)); err != nil { // under this name the replica releases no commit
		return err
	}

	// Every step runs even after an error, so that the server is left stopped and detached.
	limitsErr := s.raiseLimits(ctx, l)
	startErr := s.start(ctx, l, false)
	stopErr := s.stop(ctx, l, shutdown{})
	detachErr := s.saveRole(l, detachedRole)
	return errors.Join(limitsErr, startErr, stopErr, detachErr)
}

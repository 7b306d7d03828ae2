package postgresql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/internal/process"
)

// Copy implements database.Server.
func (s *server) Copy(ctx context.Context, primary database.Peer, plan datadir.CopyPlan, progress database.Progress) error {
	l, err := s.locate()
	if err != nil {
		return err
	}
	targets, err := s.targetOptions(ctx, l, primary)
	if err != nil {
		return err
	}

	name := fmt.Sprint("haven copy ", s.Node)
	name = name[:min(len(name), 63)]
	progress("waiting for a checkpoint on "+primary.Node, 0, 0)
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { s.watchCopy(watching, primary, name, progress) })
	args := []string{"--dbname=" + s.conninfo(primary) + " application_name='" + name + "'",
		"--no-password", "--wal-method=stream", "--checkpoint=fast", "--no-manifest", "--progress"}
	_, err = s.run(ctx, l, "pg_basebackup", append(args, targets...)...)
	stop()
	watcher.Wait()
	if err != nil {
		return err
	}

	if err := l.restoreOwnFiles(plan); err != nil {
		return err
	}
	l, err = s.locate() // the copy may have brought the settings
	if err != nil {
		return err
	}
	return s.saveRole(l, detachedRole)
}

// targetOptions returns the options of pg_basebackup that put each part of the data on its disk.
func (s *server) targetOptions(ctx context.Context, l *layout, primary database.Peer) ([]string, error) {
	own := s.savedPlacement(l)
	from, err := s.querySource(ctx, primary, own)
	if err != nil {
		return nil, err
	}
	options := []string{"--pgdata=" + datadir.RealPath(l.data)}
	err = makeEmpty(l.owner, l.data)
	if own.WAL != "" {
		options = append(options, "--waldir="+own.WAL)
		err = errors.Join(err, makeEmpty(l.owner, own.WAL))
	}
	escape := strings.NewReplacer("=", `\=`).Replace
	for _, t := range from.tablespaces {
		options = append(options, "--tablespace-mapping="+escape(t.location)+"="+escape(t.local))
		err = errors.Join(err, makeEmpty(l.owner, t.local))
	}
	return options, err
}

// restoreOwnFiles puts this node's files back in place of the primary's. The primary's ALTER SYSTEM settings stay,
// unless this node has a value of its own.
func (l *layout) restoreOwnFiles(plan datadir.CopyPlan) error {
	theirs, _ := l.owner.Read(l.autoFile()) // the file is optional
	if err := plan.RestoreKept(); err != nil {
		return err
	}
	ours, _ := l.owner.Read(l.autoFile())
	isSet := map[string]bool{"": true}
	for line := range strings.Lines(string(ours)) {
		name, _ := pgconf.ParseLine(line)
		isSet[name] = true
	}
	text := strings.TrimSuffix(string(ours), "\n") + "\n"
	for line := range strings.Lines(string(theirs)) {
		if name, _ := pgconf.ParseLine(line); !isSet[name] {
			text += line
		}
	}
	return l.owner.Write(l.autoFile(), text)
}

// watchCopy reports the progress of the base backup with this application_name, as seen on the primary. It reports
// nothing if the primary has no free connection.
func (s *server) watchCopy(ctx context.Context, primary database.Peer, name string, progress database.Progress) {
	c, err := s.connectTo(ctx, primary, false)
	if err != nil {
		return
	}
	defer c.close()
	for process.Pause(ctx, 250*time.Millisecond) == nil {
		rows, err := c.rows(ctx, `select backup_streamed, backup_total
			from pg_stat_progress_basebackup join pg_stat_activity using (pid)
			where backup_streamed > 0 and application_name = `+quoteLiteral(name))
		if err != nil {
			return
		}
		for _, r := range rows {
			progress("copying from "+primary.Node, r.number(0), r.number(1))
		}
	}
}

package postgresql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"haven/agents/database"
	"haven/internal/diag"
	"haven/internal/process"
)

// Copy implements database.Server.
func (s *server) Copy(ctx context.Context, primary database.Peer, progress database.Progress) error {
	l, err := s.locate()
	if err != nil {
		return err
	}
	c, err := s.connectTo(ctx, primary, true) // gives a clearer error than pg_basebackup would
	if err != nil {
		return err
	}
	c.close()

	// The owner chooses the path in its settings, so root must not create it. The server refuses a wider mode.
	err = l.owner.runAs(func() error { return errors.Join(os.MkdirAll(l.data, 0o700), os.Chmod(l.data, 0o700)) })
	if err != nil {
		return diag.Errorf("%w; run install -d -o %s %s", err, l.owner.name, l.data)
	}

	name := fmt.Sprint("haven copy ", s.Node)
	name = name[:min(len(name), 63)]
	progress("waiting for a checkpoint on "+primary.Node, 0, 0)
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { s.watchCopy(watching, primary, name, progress) })
	args := []string{"--pgdata=" + l.data, "--dbname=" + s.conninfo(primary) + " application_name='" + name + "'",
		"--no-password", "--wal-method=stream", "--checkpoint=fast", "--no-manifest", "--progress"}
	_, err = s.run(ctx, l, "pg_basebackup", args...)
	stop()
	watcher.Wait()
	if err != nil {
		return err
	}

	l, err = s.locate() // the copy may have brought the settings
	if err != nil {
		return err
	}
	return s.saveRole(l, detachedRole)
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

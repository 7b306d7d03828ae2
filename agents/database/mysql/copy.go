package mysql

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/process"
)

// copier makes one physical copy of the primary.
type copier struct {
	*server
	options  *options
	from     source
	plan     datadir.CopyPlan
	progress database.Progress
}

// Copy implements database.Server. See mariabackup.go and clone.go.
func (s *server) Copy(ctx context.Context, primary database.Peer, plan datadir.CopyPlan, progress database.Progress) error {
	o, err := s.readOptions()
	if err != nil {
		return err
	}
	from, err := s.queryPrimary(ctx, primary, o.port())
	if err != nil {
		return err
	}
	if err := plan.MakeDataDirectory(o.dataDir()); err != nil {
		return err
	}

	c := &copier{server: s, options: o, from: from, plan: plan, progress: progress}
	fill := c.clone
	if o.maria {
		fill = c.restoreBackup
	}
	err = fill(ctx)
	if err == nil {
		err = c.openTables(ctx)
	}
	if err != nil {
		return errors.Join(err, s.Service.Kill(context.WithoutCancel(ctx)))
	}
	progress("stopping the server", 0, 0)
	return s.Service.Stop(ctx)
}

// toolErrors matches the lines in which a server's tool reports errors. A tool's last lines are usually about its
// shutdown.
var toolErrors = database.LazyRegexp(`(?im)^.*(\berror\b|\bfailed\b|errno).*$`)

// runTool runs a program that must succeed. An error quotes the program's first complaints.
func (s *server) runTool(ctx context.Context, command process.Command) error {
	name := filepath.Base(command.Path)
	out, err := s.Runner.Run(ctx, command)
	if err != nil {
		return diag.Errorf("%s failed: %w", name, err)
	}
	if out.Exit == 0 {
		return nil
	}
	if complaints := toolErrors().FindAllString(out.All, 3); complaints != nil {
		out.All = strings.Join(complaints, "\n")
	}
	return diag.Errorf("%s failed with exit code %d: %s", name, out.Exit, out.Tail())
}

// owner returns the user that runs the server.
func (o *options) owner() string {
	if o.user != "" && o.user != "root" {
		return o.user
	}
	return cmp.Or(o.get("user"), "mysql")
}

// watch runs transfer, and reports its progress. It cancels a transfer that the primary cannot finish.
func (c *copier) watch(ctx context.Context, transfer func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	data := c.plan.Directories[0]
	initial := directorySize(data.Path)
	c.progress("copying", 0, data.Bytes)
	done := make(chan error, 1)
	go func() { done <- transfer(ctx) }()

	var primary blockageDetector
	for {
		select {
		case err := <-done:
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return err
		case <-time.After(time.Second):
		}
		copied := max(directorySize(data.Path), initial) - initial
		c.progress("copying", copied, max(copied, data.Bytes)) // the total is an estimate
		if err := c.checkPrimary(ctx, &primary); err != nil {
			cancel(err)
		}
	}
}

// blockageTimeout is how long the primary may keep a copy from reaching a consistent point. Meanwhile the copy's
// request for a lock can block other sessions. Tests shorten the timeout.
var blockageTimeout = 30 * time.Second

// errCommitsBlockCopy is a deadlock that only the operator can resolve, because each remedy has a cost.
var errCommitsBlockCopy = diag.New("commits on the primary wait for a replica, and a copy cannot end while they do; " +
	"bring another replica back, or set replication=synchronous until the copy is done")

// blockageDetector remembers since when no waiting commit has been released.
type blockageDetector struct {
	released string
	since    time.Time
}

// checkPrimary returns an error if the primary has blocked the copy for too long. If the primary does not answer, the
// transfer fails by itself.
func (c *copier) checkPrimary(ctx context.Context, d *blockageDetector) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	remote, err := c.connectRemote(ctx, c.from.Node, c.from.address)
	if err != nil {
		return nil
	}
	defer remote.close()

	semi, _ := remote.semiSyncStatus(ctx)
	if released := semi["rpl_semi_sync_master_yes_tx"]; waitingCommits(semi) == 0 || released != d.released {
		*d = blockageDetector{released: released, since: time.Now()}
	}
	if time.Since(d.since) >= blockageTimeout {
		return errCommitsBlockCopy
	}
	// This check has a longer limit, because waiting commits are the more specific cause.
	const waiting = "select 1 from information_schema.processlist where user = ? and info like 'BACKUP STAGE%' and time >= ?"
	if row, _ := remote.row(ctx, waiting, sharedAccount, 2*blockageTimeout.Seconds()); row != nil {
		return diag.Errorf("the backup cannot get its lock on %s; wait for LOCK TABLES or a long statement to end "+
			"(SHOW PROCESSLIST), and repeat the copy", c.from.Node)
	}
	return nil
}

func directorySize(dir string) (size uint64) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(_ string, entry fs.DirEntry, err error) error {
		if err == nil {
			if info, err := entry.Info(); err == nil {
				size += uint64(info.Size())
			}
		}
		return nil // files come and go
	})
	return size
}

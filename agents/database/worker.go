package database

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/agents/database/internal/datadir"
	"haven/agents/systemd"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/phrase"
	"haven/internal/process"
)

// worker carries out one job, in the job's own process.
type worker struct {
	*database
	job    job
	server Server

	mu        sync.Mutex
	status    jobStatus
	writtenAt time.Time
}

// RunJob carries out the copy or rewind that the daemon has described in a file. The agent must have no Host.
func (a *Agent) RunJob(ctx context.Context, file string, log *slog.Logger) error {
	j, err := nodefile.Volatile(file).ReadJSON[job]()
	if err != nil {
		return err
	}
	def, err := a.parseDefinition(j.Resource)
	if err != nil {
		return err
	}

	a.Node = j.Node
	a.Dir = filepath.Dir(file)
	a.host = Host{StateDir: j.StateDir, Log: log}
	w := &worker{
		database: a.newDatabase(def, j.Resource),
		job:      j,
		status:   jobStatus{Role: j.Role, Primary: j.Primary.Node},
	}
	w.server = a.open(def, j.Peers, w.unit, func() string { return j.Password }, jobTrust{w.database})
	defer closeServer(w.server)
	err = w.run(ctx)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.status.Ended = true
	w.status.EndedAt = time.Now()
	if err != nil {
		w.status.Error = redactPassword(j.Password, err.Error())
		w.status.NeedsCopy = errors.Is(err, ErrNeedsCopy)
		err = errors.New(w.status.Error)
	}
	return errors.Join(err, w.runtimeFile("outcome").WriteJSON(w.status))
}

func (w *worker) run(ctx context.Context) error {
	if err := w.reachPrimary(ctx); err != nil {
		return err
	}
	if w.job.Role == replication.RoleRewind {
		return w.rewind(ctx)
	}
	return w.copy(ctx)
}

// connectTimeout is how long a job waits for the primary, which may just be restarting.
const connectTimeout = 20 * time.Second

// reachPrimary moves an address at which the primary listens to the front. If no address answers, the job fails before
// touching the data.
func (w *worker) reachPrimary(ctx context.Context) (err error) {
	p := &w.job.Primary
	port := w.job.Port
	if port == 0 {
		return nil
	}
	w.reportProgress("connecting to "+p.Node, 0, 0)
	dialer := net.Dialer{Timeout: queryTimeout}
	began := time.Now()
	for time.Since(began) < connectTimeout && ctx.Err() == nil {
		for i, a := range p.Addresses {
			var conn net.Conn
			conn, err = dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(a, port).String())
			if err == nil {
				p.Addresses = slices.Concat(p.Addresses[i:], p.Addresses[:i])
				return conn.Close()
			}
		}
		_ = process.Pause(ctx, pollInterval) // the loop checks the context
	}
	return diag.Errorf("the primary cannot be reached: %w; run haven database prepare on %s, and check the firewall",
		errors.Join(err, ctx.Err()), p.Node)
}

func (w *worker) stopServer(ctx context.Context) error {
	w.reportProgress("stopping the server", 0, 0)
	limited, cancel := context.WithTimeout(ctx, 4*stepTimeout)
	defer cancel()
	if err := w.unit.Stop(limited); err != nil {
		limited, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		if err := w.unit.Kill(limited); err != nil && !errors.Is(err, systemd.ErrAbsent) {
			return err
		}
	}

	limited, cancel = context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if _, err := w.server.Observe(limited); err == nil || provesAlive(err) {
		return diag.Errorf("a server is running outside the unit %s: stop it", w.name)
	}
	return nil
}

// reportProgress implements Progress. Within one step it updates the file at most once a second.
func (w *worker) reportProgress(step string, done, total uint64) {
	text := step
	if total >= 1<<20 {
		text += fmt.Sprintf(": %s of %s (%d %%)", phrase.Size(done), phrase.Size(total), min(100*done/total, 100))
	} else if done >= 1<<20 {
		text += ": " + phrase.Size(done)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status.Progress = text
	if done == 0 || time.Since(w.writtenAt) >= time.Second {
		w.writtenAt = time.Now()
		_ = w.runtimeFile("outcome").WriteJSON(w.status) // the job does not depend on the status file
	}
}

// finish syncs the data, and then removes the unfinished marker.
func (w *worker) finish(ctx context.Context) error {
	dirs, err := w.server.Directories(ctx)
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := datadir.SyncFileSystem(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return w.unfinishedFile().Remove()
}

func (w *worker) rewind(ctx context.Context) error {
	dirs, err := w.server.Directories(ctx)
	if err != nil {
		return err
	}
	if err := w.stopServer(ctx); err != nil {
		return err
	}
	return datadir.WithAside(dirs[0], func(aside string) error {
		if err := w.unfinishedFile().WriteJSON(unfinishedMarker{Role: replication.RoleRewind}); err != nil {
			return err
		}
		err := w.server.Rewind(ctx, w.job.Primary, aside, w.reportProgress)
		if err != nil && !errors.Is(err, ErrUnchanged) {
			return err
		}
		return errors.Join(err, w.finish(ctx))
	})
}

// maxCopyAttempts limits the attempts of a copy that fails at once: a new primary may not have created the account yet.
const maxCopyAttempts = 4

// copy replaces the server's data. Everything that can be checked is checked while the server is still running.
func (w *worker) copy(ctx context.Context) error {
	earlier, err := w.discardInterruptedCopy(ctx)
	if err != nil {
		return err
	}
	u := unfinishedMarker{Role: replication.RoleCopying}
	w.reportProgress("checking the directories and the free space", 0, 0)
	err = w.retry(ctx, func() (err error) {
		u.Plan, err = w.server.PlanCopy(ctx, w.job.Primary)
		return err
	})
	if err == nil {
		err = u.Plan.Check()
	}
	if err != nil && earlier == nil {
		return diag.Errorf("%w (%w)", err, ErrUnchanged)
	}
	if err != nil {
		return earlier.explain(err)
	}

	u.Aside = datadir.NewAsidePath(u.Plan.Directories[0].Path)
	if earlier != nil {
		u.Aside = earlier.Aside
		u.Plan.Keep = earlier.Plan.Keep
	}
	if err := w.stopServer(ctx); err != nil {
		return err
	}
	if err := w.clearDirectories(ctx, u); err != nil {
		return err
	}
	err = w.retry(ctx, func() error {
		err := w.server.Copy(ctx, w.job.Primary, u.Plan, w.reportProgress)
		if err != nil { // the partial copy is useless, and may have filled the disk
			return errors.Join(err, u.Plan.RemoveContents())
		}
		return nil
	})
	if err != nil {
		w.markEmptied()
		return u.explain(err)
	}
	return w.finish(ctx)
}

// markEmptied notes in the marker that a failed copy has left no files.
func (w *worker) markEmptied() {
	if u := w.readUnfinished(); u != nil && !u.Filling.IsZero() && u.Plan.RemoveContents() == nil {
		u.Emptied = true
		_ = w.unfinishedFile().WriteJSON(*u) // otherwise the next copy keeps the same files as this one
	}
}

// keepCorrectedFiles takes over the kept files that an operator has replaced since a copy failed. Otherwise every further
// copy would restore a wrong key in the data directory, and fail again.
func (w *worker) keepCorrectedFiles(u *unfinishedMarker) error {
	if !u.Emptied {
		return nil
	}
	data := u.Plan.Directories[0].Path
	for i, old := range u.Plan.Keep {
		found, err := u.Plan.ReadKept(data, []string{filepath.Join(data, old.Name)})
		if err != nil {
			return err
		}
		if at := slices.IndexFunc(found, func(f datadir.KeptFile) bool { return f.Name == old.Name }); at >= 0 {
			u.Plan.Keep[i] = found[at]
		}
	}
	return w.unfinishedFile().WriteJSON(*u)
}

// retry repeats a step of a copy that fails at once, each time with the primary's next address.
func (w *worker) retry(ctx context.Context, step func() error) error {
	for attempt := 1; ; attempt++ {
		began := time.Now()
		err := step()
		if err == nil || errors.Is(err, ErrUnreadable) || attempt == maxCopyAttempts || time.Since(began) > connectTimeout {
			return err
		}
		if process.Pause(ctx, queryTimeout) != nil {
			return err
		}
		w.log.Warn("the copy failed and will be retried", "error", err)
		p := &w.job.Primary
		p.Addresses = slices.Concat(p.Addresses[1:], p.Addresses[:1])
	}
}

// explain adds to an error where the old data is.
func (u unfinishedMarker) explain(err error) error {
	if _, statErr := os.Stat(u.Aside); statErr != nil {
		return err
	}
	return diag.Errorf("%w; the old data is in %s", err, u.Aside)
}

// discardInterruptedCopy empties the directories of an unfinished copy, and returns its marker. It returns nil if no
// copy is unfinished, or if somebody has put the old data back.
func (w *worker) discardInterruptedCopy(ctx context.Context) (*unfinishedMarker, error) {
	u := w.readUnfinished()
	if u == nil || u.Role != replication.RoleCopying {
		return nil, nil
	}
	if !u.Filling.IsZero() && u.Plan.HasFileOlderThan(u.Filling) {
		return nil, nil
	}
	if err := w.stopServer(ctx); err != nil {
		return nil, err
	}
	if err := w.keepCorrectedFiles(u); err != nil {
		return nil, err
	}
	return u, w.clearDirectories(ctx, *u)
}

// clearDirectories leaves the directories of a copy empty, and marked as unfinished. It deletes only what has been
// moved aside, or what an earlier attempt has written.
func (w *worker) clearDirectories(ctx context.Context, u unfinishedMarker) error {
	if !u.Filling.IsZero() {
		return u.Plan.RemoveContents()
	}
	if err := w.unfinishedFile().WriteJSON(u); err != nil {
		return err
	}
	suffix := u.Aside[strings.LastIndex(u.Aside, datadir.AsideSuffix):]
	for _, dir := range u.Plan.Directories {
		aside := dir.Path + suffix
		w.reportProgress("moving the old data to "+aside, 0, 0)
		if err := dir.MoveAside(ctx, w.Runner, u.Plan.Owner, aside); err != nil {
			return diag.Errorf("move the old data to %s: %w", aside, err)
		}
	}
	// Across file systems the old files are still in place. If the power fails before they are deleted, they are moved
	// aside again.
	u.Filling = time.Now().Add(-time.Second)
	if err := w.unfinishedFile().WriteJSON(u); err != nil {
		return err
	}
	return u.Plan.RemoveContents()
}

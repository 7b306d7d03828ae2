package database

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"haven/agents/systemd"
	"haven/cluster/replication"
	"haven/internal/atomicfile"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// worker carries out one job, in the job's own process.
type worker struct {
	*database
	job    job
	server Server
	data   string // the data directory

	mu        sync.Mutex
	status    jobStatus
	writtenAt time.Time
}

// RunJob carries out the copy or rewind that the daemon has described in a file. The agent must have no Host.
func (a *Agent) RunJob(ctx context.Context, file string, log *slog.Logger) error {
	j, err := readJSON[job](file)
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
	w.server = a.open(def, j.Peers, w.unit, func() string { return j.Password })
	defer closeServer(w.server)
	err = w.run(ctx)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.status.Ended = true
	if err != nil {
		w.status.Error = redactPassword(j.Password, err.Error())
		w.status.NeedsCopy = errors.Is(err, ErrNeedsCopy)
		err = errors.New(w.status.Error)
	}
	return errors.Join(err, writeJSON(w.runtimeFile("outcome"), w.status))
}

func (w *worker) run(ctx context.Context) error {
	dirs, err := w.server.Directories(ctx)
	if err != nil || len(dirs) == 0 {
		return diag.Errorf("find the data directory: %w", err)
	}
	w.data = filepath.Clean(dirs[0])
	if err := w.reachPrimary(ctx); err != nil {
		return err
	}
	w.reportProgress("stopping the server", 0, 0)
	if err := w.stopServer(ctx); err != nil {
		return err
	}
	if w.job.Role == replication.RoleRewind {
		return w.rewind(ctx)
	}
	return w.copy(ctx)
}

// connectTimeout is how long a job waits for the primary, which may just be restarting.
const connectTimeout = 20 * time.Second

// reachPrimary moves an address at which the primary listens to the front. If there is none, the job fails before it
// has touched the data.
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
		_ = writeJSON(w.runtimeFile("outcome"), w.status) // the job does not depend on it
	}
}

// setUnfinished writes the marker and syncs it.
func (w *worker) setUnfinished(u unfinishedMarker) error {
	b, err := json.Marshal(u)
	if err != nil {
		return err
	}
	return atomicfile.WriteSynced(w.unfinishedFile(), b, 0o600, os.Geteuid(), os.Getegid())
}

// finish syncs the data, and then removes the unfinished marker.
func (w *worker) finish() error {
	if err := syncFileSystem(w.data); err != nil {
		return err
	}
	if err := os.Remove(w.unfinishedFile()); err != nil {
		return err
	}
	return syncFileSystem(w.host.StateDir)
}

func (w *worker) rewind(ctx context.Context) error {
	aside := NewAsidePath(w.data)
	to, err := makeAside(aside)
	if err != nil {
		return err
	}
	defer to.Close()
	defer os.Remove(aside) // it stays unless it is empty
	if err := w.setUnfinished(unfinishedMarker{Role: replication.RoleRewind, Aside: aside}); err != nil {
		return err
	}
	err = w.server.Rewind(ctx, w.job.Primary, to.path(""), w.reportProgress)
	if err != nil && !errors.Is(err, ErrUnchanged) {
		return err
	}
	return errors.Join(err, w.finish())
}

// maxCopyAttempts limits the attempts of a copy that fails at once: a new primary may not have created the account yet.
const maxCopyAttempts = 4

func (w *worker) copy(ctx context.Context) error {
	u, err := w.clearDataDir(ctx)
	if err != nil {
		return err
	}
	for try := 1; ; try++ {
		began := time.Now()
		err = w.fetchData(ctx)
		if err == nil {
			return w.finish()
		}

		// The partial copy is useless, and may have filled the disk.
		cleanupErr := removeContents(w.data)
		retry := cleanupErr == nil && try < maxCopyAttempts && time.Since(began) <= connectTimeout
		if retry {
			retry = process.Pause(ctx, queryTimeout) == nil
		}
		if !retry {
			if _, statErr := os.Stat(u.Aside); statErr == nil {
				err = diag.Errorf("%w; the old data is in %s", err, u.Aside)
			}
			return errors.Join(err, cleanupErr)
		}
		w.log.Warn("the copy failed and will be retried", "error", err)
		p := &w.job.Primary
		p.Addresses = slices.Concat(p.Addresses[1:], p.Addresses[:1])
	}
}

// clearDataDir leaves the data directory empty, and marked as unfinished. It deletes only what an earlier copy has
// written.
func (w *worker) clearDataDir(ctx context.Context) (u unfinishedMarker, err error) {
	old := w.readUnfinished()
	wasCopying := old != nil && old.Role == replication.RoleCopying
	if wasCopying && (old.Filling.IsZero() || !hasFileOlderThan(w.data, old.Filling)) {
		u = *old
	} else {
		u = unfinishedMarker{Role: replication.RoleCopying, Aside: NewAsidePath(w.data)}
	}
	if u.Filling.IsZero() {
		w.reportProgress("moving the old data to "+u.Aside, 0, 0)
		if err := moveAside(ctx, w.Runner, w.data, u.Aside, func() error { return w.setUnfinished(u) }); err != nil {
			return u, diag.Errorf("move the old data to %s: %w", u.Aside, err)
		}
		// Across file systems the old files are still here. If the power fails before they are deleted, they are moved
		// aside again.
		u.Filling = time.Now().Add(-time.Second)
		if err := w.setUnfinished(u); err != nil {
			return u, err
		}
	}
	return u, removeContents(w.data)
}

// fetchData copies the primary's data. It gives up as soon as it is known that the disk is too small.
func (w *worker) fetchData(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	free, statErr := freeSpace(w.data)
	err := w.server.Copy(ctx, w.job.Primary, func(step string, done, total uint64) {
		if statErr == nil && total > free {
			cancel(diag.Errorf("the copy needs %s, but only %s are free in %s", diag.Own(phrase.Size(total)), diag.Own(phrase.Size(free)), w.data))
		}
		w.reportProgress(step, done, total)
	})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

package director

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"haven/config"
	"haven/internal/diag"
	"haven/problem"
)

// File is an ldirectord.cf that has been read.
type File struct {
	Directors []config.Director
	// Autoreload applies changes to the file at once instead of at the next
	// reload.
	Autoreload bool
	// Callback is run with the file's path after a change; empty: nothing.
	Callback []string
	// MaintenanceDir holds a file for each server that is to count as down; the directory is optional. InMaintenance
	// reports whether one of the files' names is for a server.
	MaintenanceDir string
	InMaintenance  func(d config.Director, s config.RealServer, files []string) bool
}

// watchedFile is the state of a unit's file.
type watchedFile struct {
	path        string
	forceReload bool // read the file even if unchanged
	loaded      bool // the file could be read at least once
	err         error
	file        File
	// lock is the lock for reading the file.
	lock chan struct{}

	modTime     time.Time // the file's modification time at the last read
	lastAttempt time.Time // when a read of the file was last attempted
	text        []byte
	// maintenance are the names in the maintenance directory.
	maintenance []string
}

// fileRetryInterval is the interval for retrying an invalid file that has not
// changed: a host name may resolve by then.
const fileRetryInterval = 10 * time.Second

// watchFiles reads the files of the units until the context ends. It has its
// own goroutine, so slow DNS cannot delay the removal of a dead server.
func (d *Directors) watchFiles(ctx context.Context) {
	for ctx.Err() == nil {
		d.mu.Lock()
		units := slices.Collect(maps.Values(d.units))
		d.mu.Unlock()
		for _, u := range units {
			_ = d.readFile(ctx, u) // fails only when the context ends
		}
		timer := time.NewTimer(reconcileInterval)
		if len(units) == 0 {
			timer.Stop() // Configure signals
		}
		select {
		case <-d.reread:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// readFile reads a unit's file if that is due: the first time, on Reload,
// after a change with autoreload, or as a retry. An invalid file changes
// nothing.
func (d *Directors) readFile(ctx context.Context, u *unit) error {
	d.mu.Lock()
	from := u.file
	if from == nil {
		d.mu.Unlock()
		return nil
	}
	w := *from
	d.mu.Unlock()
	select {
	case w.lock <- struct{}{}:
		defer func() { <-w.lock }()
	case <-ctx.Done():
		return diag.Errorf("wait for %s to be read (its host names may be slow to resolve): %w", w.path, context.Cause(ctx))
	}
	d.mu.Lock()
	w = *from
	from.forceReload = false // a Reload during this read causes another read
	d.mu.Unlock()

	due := w.forceReload || !w.loaded || w.file.Autoreload
	var changed time.Time
	if due {
		if info, err := os.Stat(w.path); err == nil {
			changed = info.ModTime()
		}
		retryDue := w.err != nil && time.Since(w.lastAttempt) >= fileRetryInterval
		modified := w.lastAttempt.IsZero() || !changed.Equal(w.modTime)
		due = w.forceReload || modified || retryDue
	}
	if due {
		d.loadFile(u, from, &w, changed)
		w.lastAttempt = time.Now()
	}
	if w.file.MaintenanceDir != "" {
		w.maintenance = listDir(w.file.MaintenanceDir)
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	w.forceReload = from.forceReload
	if u.file == from {
		if due || !slices.Equal(w.maintenance, from.maintenance) {
			d.wake()
		}
		*from = w
	}
	return nil
}

// loadFile reads and applies the file, unless its text is unchanged or the file no longer belongs to the unit.
func (d *Directors) loadFile(u *unit, from, w *watchedFile, changed time.Time) {
	first := !w.loaded && w.err == nil
	text, err := config.ReadLimited(w.path)
	if err == nil && w.loaded && w.err == nil && bytes.Equal(text, w.text) {
		w.modTime = changed
		return
	}
	var f File
	if err == nil {
		f, err = d.options.Open(w.path)
		if err == nil && len(f.Directors) == 0 && len(w.file.Directors) > 0 {
			err = diag.Errorf("%s no longer has any virtual service", w.path) // probably half written or truncated
		}
	}

	repeated := w.err != nil && !w.forceReload && changed.Equal(w.modTime) // the error was already reported
	w.modTime = changed
	w.err = nil
	d.mu.Lock()
	event := Event{unit: u.key(), Group: u.Group, Resource: u.Resource, Active: u.active}
	current := u.file == from
	d.mu.Unlock()
	if !current {
		return
	}
	if err != nil {
		w.err = errors.New(w.describeError(err))
		if repeated {
			return
		}
		event.Kind = EventRefused
		event.Level = config.AlertError
		event.Text = fileError
		event.Output = diag.Output(w.err.Error())
		d.emit([]Event{event})
		return
	}

	w.text = text
	w.file = f
	w.loaded = true
	directors := make([]config.Director, len(f.Directors))
	for i, def := range f.Directors {
		def.Name = FileName(w.path, def.Name)
		directors[i] = def
	}
	d.mu.Lock()
	if u.file != from {
		d.mu.Unlock()
		return
	}
	u.Directors = directors
	u.rebuildPools(time.Now())
	d.targetsStale = true
	d.mu.Unlock()

	if !first {
		event.Kind = EventReread
		event.Level = config.AlertInfo
		event.Text = fmt.Sprintf("%s was reloaded and is now active", w.path)
		d.emit([]Event{event})
		if len(f.Callback) > 0 {
			d.hooks.enqueue(append(slices.Clone(f.Callback), w.path))
		}
	}
}

// describeError explains in one line why the file cannot be used, for status, log
// and alerts. `haven configure verify` lists all errors.
func (w *watchedFile) describeError(err error) string {
	text := err.Error()
	var problems problem.List
	var file *fs.PathError
	switch {
	case errors.As(err, &problems) && len(problems) > 0:
		place := w.path
		if line := problems[0].Line; line > 0 {
			place += fmt.Sprintf(":%d", line)
		}
		text = place + ": " + problems[0].Headline
		more := ""
		switch n := len(problems) - 1; {
		case n == 1:
			more = "and 1 more error; "
		case n > 1:
			more = fmt.Sprintf("and %d more errors; ", n)
		}
		text += fmt.Sprintf(" (%shaven configure verify shows how to fix it)", more)
	case errors.As(err, &file):
		text = fmt.Sprintf("%s: %v", w.path, file.Err)
	}
	if w.loaded {
		text += "; the previous version stays active"
	}
	return text
}

// FileName returns the name of a director defined in a file:
// www.cf/10.0.0.100:80.
func FileName(path, name string) string { return filepath.Base(path) + "/" + name }

// listDir lists a directory. It returns nil if that fails.
func listDir(dir string) []string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	all := make([]string, len(entries))
	for i, e := range entries {
		all[i] = e.Name()
	}
	return all
}

// inMaintenance reports whether a file in the maintenance directory names the server.
func (w *watchedFile) inMaintenance(d config.Director, s config.RealServer) bool {
	return len(w.maintenance) > 0 && w.file.InMaintenance != nil && w.file.InMaintenance(d, s, w.maintenance)
}

// fileError stands before the error in a file. The error itself counts as output, since it may quote a password.
const fileError = "ldirectord.cf cannot be used"

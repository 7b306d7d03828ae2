package resources

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"haven/cluster/api"
	"haven/internal/diag"
	"haven/internal/process"
)

// KillOrphans begins to kill the processes left by the previous daemon's operations, and does not
// wait for them. Call it before any probe, because an orphan could still start a resource. Operations
// on that resource wait for the orphan, and are Unfinished for as long as it survives.
//
// The returned function waits for the orphans of one group or Programs.Purpose, or with "" for all orphans, for about
// three seconds at most. Its error names the processes that survive.
func (m *Manager) KillOrphans() (wait func(group string) error) {
	dir := filepath.Join(m.options.Dir, "operations")
	entries, readErr := os.ReadDir(dir)
	if errors.Is(readErr, os.ErrNotExist) {
		readErr = nil
	}

	kills := map[string][]func() error{}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if !strings.HasSuffix(path, ".json") {
			os.Remove(path) // a partial record: nothing had started yet, or the record before it still exists
			continue
		}
		r, err := readRecord(path)
		switch {
		case err != nil:
			readErr = errors.Join(readErr, err)
		case r.Boot != m.options.Boot:
			os.Remove(path)
		default:
			kills[r.Group] = append(kills[r.Group], m.killOrphan(r, path))
		}
	}

	return func(group string) error {
		err := readErr
		for of, list := range kills {
			for _, killed := range list {
				if group == "" || group == of {
					err = errors.Join(err, killed())
				}
			}
		}
		return err
	}
}

// killOrphan makes a recorded operation a leftover, and kills it in the background.
func (m *Manager) killOrphan(r record, path string) (wait func() error) {
	m.options.Log.Warn("terminating an operation left by the previous daemon",
		"action", r.Action, "group", r.Group, "resource", r.Resource)
	// Once the leader has exited, its session ID may be reused.
	r.Processes = slices.DeleteFunc(r.Processes, process.ID.Exited)
	key := r.key()
	l := leftover{scope: r.scope(), record: path, readOnly: isReadOnly(api.Action(r.Action))}
	m.addLeftover(key, l)

	wait = sync.OnceValue(func() error {
		if err := l.kill(); err != nil {
			return diag.Errorf("%s of %s/%s: %w", r.Action, r.Group, r.Resource, err)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.leftovers[key] = slices.DeleteFunc(m.leftovers[key], func(x leftover) bool { return x.record == path })
		return nil
	})
	go func() { _ = wait() }() // the other callers of wait get the error
	return wait
}

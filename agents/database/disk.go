package database

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/agents/database/internal/datadir"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/nodefile"
)

// storage probes the server's directories. Any access may block forever, so each access runs in a goroutine of its own,
// with at most one read and one write in flight.
type storage struct {
	reading, writing blocking.Gate
	archiving        blocking.Gate // for Housekeeper.TrackArchive
	cache            atomic.Pointer[cachedDirectories]
	writer           testWriter
}

// testWriter is a disk.Writer.
type testWriter interface {
	TryWrite(dir string) error
	Close()
}

type cachedDirectories struct {
	paths  []string // the data directory first
	readAt time.Time
}

// directories returns where the server writes, or nil if that is unknown. The result is cached for up to maxAge.
func (k *storage) directories(ctx context.Context, s Server, maxAge time.Duration) []string {
	if known := k.cache.Load(); known != nil && time.Since(known.readAt) < maxAge {
		return known.paths
	}
	paths, err := s.Directories(ctx)
	if err == nil {
		k.cache.Store(&cachedDirectories{paths, time.Now()})
	}
	return paths
}

const anyAge = time.Duration(1<<63 - 1)

// listAside lists the data that has been moved aside, as in Report.BackupTimes.
func (k *storage) listAside(ctx context.Context, s Server) (changedAt map[string]int64, _ error) {
	return blocking.CallGated(ctx, &k.reading, func(ctx context.Context) (map[string]int64, error) {
		aside := map[string]int64{}
		for _, dir := range k.directories(ctx, s, time.Minute) {
			found, _ := fileproxy.Glob(datadir.RealPath(dir) + datadir.AsideSuffix + "*") // a path that is no valid pattern has no matches
			for _, path := range found {
				if info, err := fileproxy.Lstat(path); err == nil {
					aside[path] = info.ModTime().UnixMilli()
				}
			}
		}
		if len(aside) == 0 {
			return nil, nil // an empty map would count as a change of the report
		}
		return aside, nil
	})
}

// probe returns an error if a disk is full or failing. If write is set, it also tries a write.
func (k *storage) probe(ctx context.Context, s Server, write bool) error {
	g := &k.reading
	if write {
		g = &k.writing
	}
	_, err := blocking.CallGated(ctx, g, func(ctx context.Context) (any, error) {
		tried := map[uint64]bool{}
		for _, dir := range k.directories(ctx, s, anyAge) {
			info, err := fileproxy.Stat(dir)
			if errors.Is(err, unix.EIO) {
				return nil, diag.Errorf("the server's disk is failing: %s: %w", dir, err)
			}
			if err != nil {
				continue
			}
			device := info.Sys().(*syscall.Stat_t).Dev
			if tried[device] {
				continue
			}
			tried[device] = true

			if err := datadir.CheckSpace(dir); err != nil {
				return nil, err
			}
			if !write {
				continue
			}
			err = k.writer.TryWrite(dir)
			if errors.Is(err, unix.EIO) || errors.Is(err, unix.EROFS) {
				return nil, diag.Errorf("the server's disk is failing: %s: %w", dir, errors.Unwrap(err))
			}
		}
		return nil, nil
	})
	return err
}

// blocksWrites reports whether a test write takes longer than queryTimeout.
func (k *storage) blocksWrites(ctx context.Context, s Server) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return k.probe(ctx, s, true) != nil && ctx.Err() != nil
}

// Disks returns the directories to which the server writes. The list is cached, so a call usually reads nothing from
// those directories.
func (a *Agent) Disks(ctx context.Context, c *agents.Call) ([]string, error) {
	d, err := a.database(c.Resource)
	if err != nil {
		return nil, err
	}
	if !d.isIdentified() {
		return nil, nil // Haven leaves that server alone, and each attempt to locate it may run a program
	}
	if d.jobLaunched() {
		return nil, nil // a probe must not write to a directory that a copy needs empty
	}
	return d.disk.recordedDirectories(ctx, d.server(), d.runtimeFile("directories")), nil
}

// recordedDirectories is like directories, but also records the result in a file for the next daemon. Finding the
// directories reads the data directory, so a daemon that starts during a hang could not learn which disks to watch.
func (k *storage) recordedDirectories(ctx context.Context, s Server, file nodefile.File) []string {
	recorded, _ := file.Read() // without the record, as after a boot, the directories are found anew
	if k.cache.Load() == nil && len(recorded) > 0 {
		return strings.Split(string(recorded), "\n")
	}
	paths := k.directories(ctx, s, anyAge)
	if text := strings.Join(paths, "\n"); text != string(recorded) {
		_ = file.Write([]byte(text)) // the next call tries again
	}
	return paths
}

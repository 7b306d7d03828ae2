package database

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents/database/datadir"
	"haven/internal/blocking"
	"haven/internal/diag"
)

// disk probes the server's directories. Any access may block forever, so it runs in a goroutine of its own, with at
// most one read and one write in flight.
type disk struct {
	reading, writing blocking.Gate
	archiving        blocking.Gate // for Housekeeper.TrackArchive
	cache            atomic.Pointer[cachedDirectories]
	probedDevice     atomic.Uint64 // the device of the last probe
}

type cachedDirectories struct {
	paths  []string // the data directory first
	readAt time.Time
}

// directories returns where the server writes, or nil if that is unknown. The result is cached for up to maxAge.
func (k *disk) directories(ctx context.Context, s Server, maxAge time.Duration) []string {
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

// listAside lists the data that has been moved aside.
func (k *disk) listAside(ctx context.Context, s Server) ([]string, error) {
	return blocking.CallGated(ctx, &k.reading, func(ctx context.Context) ([]string, error) {
		var aside []string
		for _, dir := range k.directories(ctx, s, time.Minute) {
			found, _ := filepath.Glob(datadir.RealPath(dir) + datadir.AsideSuffix + "*") // a path that is no valid pattern has no matches
			aside = append(aside, found...)
		}
		slices.Sort(aside)
		return slices.Compact(aside), nil
	})
}

// probe returns an error if a disk is full or failing. If write is set, it also tries a write.
func (k *disk) probe(ctx context.Context, s Server, write bool) error {
	g := &k.reading
	if write {
		g = &k.writing
	}
	_, err := blocking.CallGated(ctx, g, func(ctx context.Context) (any, error) {
		tried := map[uint64]bool{}
		for _, dir := range k.directories(ctx, s, anyAge) {
			var info unix.Stat_t
			err := unix.Stat(dir, &info)
			if errors.Is(err, unix.EIO) {
				return nil, diag.Errorf("the server's disk is failing: %s: %w", dir, err)
			}
			if err != nil || tried[info.Dev] {
				continue
			}
			tried[info.Dev] = true

			k.probedDevice.Store(info.Dev)
			if err := datadir.CheckSpace(dir); err != nil {
				return nil, err
			}
			if !write {
				continue
			}
			err = tryWrite(dir)
			if errors.Is(err, unix.EIO) || errors.Is(err, unix.EROFS) {
				return nil, diag.Errorf("the server's disk is failing: %s: %w", dir, errors.Unwrap(err))
			}
		}
		return nil, nil
	})
	return err
}

// tryWrite writes and syncs a file without a name, which no backup can see.
func tryWrite(dir string) error {
	f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_WRONLY, 0o600)
	if errors.Is(err, unix.EOPNOTSUPP) {
		f, err = os.OpenFile(filepath.Join(dir, ".haven-probe"), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		if err == nil {
			_ = os.Remove(f.Name())
		}
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Write([]byte{0}); err != nil {
		return err
	}
	return f.Sync()
}

// completedWrites returns how many writes the device of the last probe has completed; empty if the kernel does not
// count them (Documentation/block/stat.rst).
func (k *disk) completedWrites() string {
	device := k.probedDevice.Load()
	b, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	if fields := strings.Fields(string(b)); len(fields) > 4 {
		return fields[4]
	}
	return ""
}

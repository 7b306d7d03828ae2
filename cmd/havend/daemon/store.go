package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/startup"
	"haven/membership/store"
	"haven/problem"
)

// openedStore is a store, and what it contained when it was opened.
type openedStore struct {
	store       *store.Store
	stored      protocol.Stored
	commitDelay time.Duration // measured only if the store belongs to no cluster yet
}

// openStore opens the store in the state directory, or else its copy in the run directory.
func openStore(s *startup.Settings, boot string, log *slog.Logger) (openedStore, error) {
	copyPath := filepath.Join(s.RunDir, "store")
	disk, _, err := store.Open(s.StateDir)
	if errors.Is(err, store.ErrInUse) || errors.Is(err, store.ErrNewerFormat) || errors.Is(err, store.ErrOlderFormat) {
		return openedStore{}, err
	}
	if err != nil {
		// The previous daemon's services still run, so this daemon must not wait for the disk.
		disk = store.FromCopy(s.StateDir, copyPath, boot)
		if disk == nil {
			return openedStore{}, err
		}
		log.Error("cannot read the cluster state from disk: rewriting it from memory; check the disk", "error", err)
	}

	stored, rolledBack, err := disk.RecoverRollback(copyPath, boot)
	if rolledBack {
		log.Warn("the cluster state on disk was rolled back or replaced by another node's while this host was running: "+
			"using the copy in memory", "directory", s.StateDir)
	}
	opened := openedStore{store: disk, stored: stored}
	if err == nil && stored.Identity.Lineage == "" {
		// A new cluster includes the disk's latency in its agreed timing.
		opened.commitDelay, err = disk.MeasureCommit(20)
	}
	if err != nil {
		_ = disk.Close()
		return openedStore{}, err
	}
	return opened, nil
}

// lowSpace returns a problem if the free disk space is below both 5% and 1 GiB. Whole percentages keep the text stable.
func lowSpace(node, dir string, r store.DiskSpace) []problem.Problem {
	if r.Free >= r.Size/20 || r.Free >= 1<<30 {
		return nil
	}
	return []problem.Problem{{
		Code:     api.ProblemDiskLow,
		Level:    problem.Warn,
		Headline: fmt.Sprintf("node %s is low on disk space for the cluster state", node),
		Plural:   "are low on disk space for the cluster state",
		Cause:    fmt.Sprintf("%d %% of the file system of %s is free", 100*r.Free/r.Size, dir),
		Fix:      "free disk space\nto see the usage, run on that node: df -h",
	}}
}

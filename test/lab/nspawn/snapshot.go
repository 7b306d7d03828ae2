package nspawn

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Snapshot pauses the host, and copies its files and its own volumes, but not the scenario's disks. The copy is what a power
// cut would leave.
func (h *Host) Snapshot(ctx context.Context) error {
	if err := h.Pause(); err != nil {
		return err
	}
	var failures []error
	for _, dir := range h.ownDirectories() {
		failures = append(failures, replaceContent(ctx, h.snapshotOf(dir), dir))
	}
	return errors.Join(errors.Join(failures...), h.Resume())
}

// Revert takes the disks back to the last Snapshot, which stays. The power must be off.
func (h *Host) Revert(ctx context.Context) error {
	if _, err := h.currentBoot(); err == nil {
		return fmt.Errorf("revert %s: it is still on", h.name)
	}
	for _, dir := range h.ownDirectories() {
		if _, err := os.Stat(h.snapshotOf(dir)); err != nil {
			return fmt.Errorf("revert %s: it has no snapshot: %w", h.name, err)
		}
		if err := replaceContent(ctx, dir, h.snapshotOf(dir)); err != nil {
			return err
		}
	}
	return nil
}

// ownDirectories returns the directories with all that the host has written, except to a shared volume.
func (h *Host) ownDirectories() []string {
	dirs := []string{filepath.Join(h.dir, "upper")}
	for i, v := range h.volumes {
		if !v.Shared {
			dirs = append(dirs, h.volumeDir(i))
		}
	}
	return dirs
}

func (h *Host) snapshotOf(dir string) string {
	return filepath.Join(h.dir, "snapshot", filepath.Base(dir))
}

// replaceContent makes a directory, which may be a mount point, a copy of another. cp keeps the extended attributes and
// the device files with which the overlay hides files.
func replaceContent(ctx context.Context, to, from string) error {
	const script = `mkdir -p "$1" && find "$1" -mindepth 1 -delete && cp -a "$2/." "$1"`
	if out, err := exec.CommandContext(ctx, "/bin/sh", "-c", script, "sh", to, from).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s to %s: %w: %s", from, to, err, out)
	}
	return nil
}

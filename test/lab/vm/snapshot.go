package vm

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

const snapshotSuffix = ".snapshot"

// Snapshot pauses the machine, and copies all its disks. The copy is what a power cut would leave, because QEMU writes its
// own caches at a pause. The machine's clock falls behind by the time of the copy.
func (m *Machine) Snapshot(ctx context.Context) error {
	if err := m.Pause(); err != nil {
		return err
	}
	return errors.Join(m.copyDisks(ctx, "", snapshotSuffix), m.Resume())
}

// Revert takes the disks back to the last Snapshot, which stays. The power must be off.
func (m *Machine) Revert(ctx context.Context) error {
	if _, err := m.currentProcess(); err == nil {
		return fmt.Errorf("revert %s: it is still on", m.name)
	}
	return m.copyDisks(ctx, snapshotSuffix, "")
}

// copyDisks copies the file of each disk from one suffix of its name to another.
func (m *Machine) copyDisks(ctx context.Context, from, to string) error {
	for _, file := range append([]string{filepath.Join(m.dir, "root.qcow2")}, m.disks...) {
		if _, err := runCommand(ctx, time.Minute, m.dir, "cp", file+from, file+to); err != nil {
			return fmt.Errorf("copy the disks of %s: %w", m.name, err)
		}
	}
	return nil
}

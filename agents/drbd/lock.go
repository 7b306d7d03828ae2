package drbd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
	"haven/internal/process"
)

const (
	lockDir = "/run/haven/drbd"
	// lockTimeout exceeds the time that the agent may take to bring a resource up.
	lockTimeout = time.Minute
)

var errLocked = diag.New("another command is using the resource")

// Lock keeps the agent from bringing a resource up, attaching or connecting it on this node, until unlock is called or
// the process exits. It waits up to a minute for another holder to release the lock.
func (k *Kernel) Lock(ctx context.Context, resource string) (unlock func(), err error) {
	_, waitErr := process.Await(ctx, lockTimeout, func() (bool, error) {
		unlock, err = k.tryLock(resource)
		return !errors.Is(err, errLocked), nil
	})
	return unlock, errors.Join(err, waitErr)
}

// whileLocked calls do with the resource's lock, and with its present status, because the previous holder of the lock may
// have changed the resource. It does nothing while somebody else has the lock.
func (k *Kernel) whileLocked(ctx context.Context, resource string, do func(*Status) error) error {
	unlock, err := k.tryLock(resource)
	if errors.Is(err, errLocked) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unlock()

	current, err := k.Status(ctx, resource)
	if err != nil {
		return err
	}
	return do(&current[0])
}

// tryLock is like Lock, but fails with errLocked instead of waiting.
func (k *Kernel) tryLock(resource string) (unlock func(), err error) {
	if !isValidName(resource) {
		return nil, diag.Errorf("%q is not a valid DRBD resource name", resource)
	}
	dir := k.path(lockDir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, diag.Errorf("lock %s: %w", resource, err)
	}
	f, err := os.OpenFile(filepath.Join(dir, resource+".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, diag.Errorf("lock %s: %w", resource, err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = errLocked
		}
		return nil, diag.Errorf("lock %s: %w", resource, err)
	}
	return func() { f.Close() }, nil
}

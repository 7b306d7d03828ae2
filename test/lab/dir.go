package lab

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// MemoryDir creates a tmpfs directory that only this program and its nodes see,
// so that daemons do not slow each other down on a busy disk. Do not use it to
// measure disk writes. The path is short, because a socket's path is limited to
// 107 bytes.
func MemoryDir() (dir string, remove func() error, err error) {
	if err := Available(); err != nil {
		return "", nil, err
	}
	dir, err = os.MkdirTemp("", "lab")
	if err != nil {
		return "", nil, err
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755"); err != nil {
		os.Remove(dir)
		return "", nil, fmt.Errorf("mount a tmpfs on %s: %w", dir, err)
	}
	return dir, func() error {
		return errors.Join(unix.Unmount(dir, unix.MNT_DETACH), os.Remove(dir))
	}, nil
}

package store

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/nodefile"
)

// lockTimeout is how long Open waits for the previous daemon to exit.
const lockTimeout = 500 * time.Millisecond

// lockDir takes the lock of the state directory itself (flock(2)), so that the lock covers the creation of the file as
// well. Children do not inherit the lock.
func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	deadline := time.Now().Add(lockTimeout)
	for {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		switch {
		case err == nil:
			return f, nil
		case errors.Is(err, unix.EINTR):
			continue
		case !errors.Is(err, unix.EWOULDBLOCK):
			f.Close()
			return nil, fmt.Errorf("lock %s: %w", dir, err)
		case time.Now().After(deadline):
			holder := lockHolder(f)
			f.Close()
			return nil, fmt.Errorf("%w%s: stop it, or use a different --state-dir for this one", ErrInUse, holder)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// lockHolder names the process that holds the lock, from /proc/locks (proc(5)).
func lockHolder(f *os.File) string {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil {
		return ""
	}
	locks, err := os.Open("/proc/locks")
	if err != nil {
		return ""
	}
	defer locks.Close()
	inode := fmt.Sprintf("%02x:%02x:%d", unix.Major(st.Dev), unix.Minor(st.Dev), st.Ino)
	for lines := bufio.NewScanner(locks); lines.Scan(); {
		// 1: FLOCK  ADVISORY  WRITE 1234 08:01:5678 0 EOF
		fields := strings.Fields(lines.Text())
		if len(fields) >= 6 && fields[1] == "FLOCK" && fields[5] == inode {
			if pid, err := strconv.Atoi(fields[4]); err == nil && pid > 0 {
				return fmt.Sprintf(" (process %d)", pid)
			}
		}
	}
	return ""
}

// makeDir creates the directory and syncs it, so that it survives a power cut.
func makeDir(dir string) error {
	info, err := os.Stat(dir)
	switch {
	case err == nil && !info.IsDir():
		return fmt.Errorf("%s is not a directory", dir)
	case err == nil:
		return nil
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return nodefile.MakeDir(dir, 0o700)
}

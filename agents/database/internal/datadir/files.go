package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
	"haven/internal/phrase"
)

// maxFileSize limits ReadFile, in bytes.
const maxFileSize = 16 << 20

// OpenFile opens a regular file for reading. Use it for paths that the server's user controls through a symlink or an
// include: that user must not make root block on a pipe or open a device. Symlinks are followed, as the server
// follows them, so do not write back what is read.
func OpenFile(path string) (*os.File, error) {
	found, err := os.OpenFile(path, unix.O_PATH, 0)
	if err != nil {
		return nil, err
	}
	defer found.Close()
	info, err := found.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, diag.Errorf("%s is not a regular file", path)
	}
	fd, err := unix.Open(fmt.Sprint("/proc/self/fd/", found.Fd()), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// ReadFile reads a file with the precautions of OpenFile. It fails if the file is larger than 16 MiB.
func ReadFile(path string) ([]byte, error) {
	f, err := OpenFile(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() > maxFileSize {
		return nil, diag.Errorf("%s is longer than %s", path, diag.Own(phrase.Size(maxFileSize)))
	}
	return io.ReadAll(io.LimitReader(f, info.Size())) // the files of /proc have no size, and may have no end
}

// SaveCopy writes the contents of from to a new file that only root can read, and syncs it. It returns the size in bytes.
func SaveCopy(path string, from *os.File) (int64, error) {
	to, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, err
	}
	size, err := io.Copy(to, from)
	return size, errors.Join(err, to.Sync(), to.Close())
}

// FilesKey returns a text that changes whenever one of the files is changed, created or removed.
func FilesKey(paths []string) string {
	var key strings.Builder
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			fmt.Fprintln(&key, path, info.Size(), info.Mode(), info.ModTime().UnixNano())
		}
	}
	return key.String()
}

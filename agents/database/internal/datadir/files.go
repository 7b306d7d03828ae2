package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/phrase"
)

// maxFileSize limits ReadFile, in bytes.
const maxFileSize = 16 << 20

// ReadFile reads a regular file through package fileproxy. Use it for paths that the server's user controls through a symlink
// or an include. Symlinks are followed, as the server follows them, so do not write back what is read. It fails if the
// file is larger than 16 MiB.
func ReadFile(path string) ([]byte, error) {
	data, size, err := fileproxy.ReadStart(path, maxFileSize)
	if size > maxFileSize {
		return nil, diag.Errorf("%s is longer than %s", path, diag.Own(phrase.Size(maxFileSize)))
	}
	return data, err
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
		if info, err := fileproxy.Stat(path); err == nil {
			fmt.Fprintln(&key, path, info.Size(), info.Mode(), info.ModTime().UnixNano())
		}
	}
	return key.String()
}

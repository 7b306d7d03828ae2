package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"haven/internal/phrase"
	"haven/internal/safefile"
	"haven/internal/usertext"
)

// MaxFileSize is the maximum size of a configuration file, in bytes.
const MaxFileSize = 1 << 20

// ReadLimited returns the text of a file of at most MaxFileSize bytes. See usertext.Decode for its encoding.
func ReadLimited(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe must not block the open
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	case info.Size() > MaxFileSize:
		return nil, fmt.Errorf("%s is %d bytes long; the limit for a configuration file is %d", path, info.Size(), MaxFileSize)
	}
	content, err := io.ReadAll(io.LimitReader(f, MaxFileSize))
	return usertext.Decode(content), err
}

// maxSecret is far longer than any password, in bytes.
const maxSecret = 4096

// ReadSecret returns the single line of a password file, without the newline. The path must be
// absolute. The file may be group-readable, for a daemon that is not root; others must have no
// access. Errors name the file and the fix for wrong permissions, and never quote the content.
func ReadSecret(path string) (string, error) {
	if !filepath.IsAbs(path) {
		return "", fmt.Errorf("read %s: the path must be absolute", path)
	}
	// safefile rejects untrusted symbolic links. Otherwise a database's user could point the file at the cluster's key,
	// and receive the key as a password.
	f, err := safefile.Open(path, os.O_RDONLY, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", fmt.Errorf("read %s: it is not a regular file", path)
	}
	if mode := info.Mode().Perm(); mode&0o027 != 0 {
		return "", fmt.Errorf("read %s: mode %04o lets others read or change it; run: chmod 600 %s", path, mode, phrase.Shell(path))
	}
	b, err := io.ReadAll(io.LimitReader(f, maxSecret+1))
	if err != nil {
		return "", err
	}
	text := strings.TrimRight(string(usertext.Decode(b)), "\r\n")
	switch {
	case text == "":
		err = errors.New("it is empty")
	case len(b) > maxSecret:
		err = fmt.Errorf("it is longer than %d bytes", maxSecret)
	case strings.Contains(text, "\x00"):
		err = errors.New("it has null bytes, as in UTF-16 without a byte order mark; save it as UTF-8")
	case strings.ContainsAny(text, "\n\r"):
		err = errors.New("it has more than one line")
	}
	if err != nil {
		return "", fmt.Errorf("read %s: %w", path, err)
	}
	return text, nil
}

package configfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"haven/config"
	"haven/internal/atomicfile"
	"haven/internal/safefile"
)

// backupSuffix names the copy of a replaced file whose content the cluster has no version of.
const backupSuffix = ".discarded"

// replaceConfig atomically replaces the file by text. With backup it saves the old content, and returns
// that path, or "" if the file was missing or has that text already.
// It follows root's symbolic links, and keeps mode and owner. On error the file is unchanged.
func replaceConfig(file, text string, backup bool) (old string, err error) {
	path, _, err := safefile.Resolve(file)
	if err != nil {
		return "", fmt.Errorf("replace %s: %w", file, err)
	}

	st, err := os.Stat(path)
	var before []byte
	if err == nil && !st.Mode().IsRegular() {
		err = errors.New("it is not a regular file")
	} else if err == nil {
		before, err = safefile.Read(path, st.Size())
	}
	missing := errors.Is(err, fs.ErrNotExist)
	switch {
	case missing:
		if err := writeAtomic(path, text, nil); err != nil {
			return "", fmt.Errorf("replace %s: %w", file, err)
		}
		return "", nil
	case err != nil:
		return "", fmt.Errorf("replace %s: %w", file, err)
	case string(before) == text:
		return "", nil
	}

	if backup {
		old = path + backupSuffix
		if saved, _ := config.ReadLimited(old); saved == nil || !bytes.Equal(saved, before) { // a retry need not write it again
			err = writeAtomic(old, string(before), st)
		}
	}
	if err == nil {
		err = writeAtomic(path, text, st)
	}
	if err != nil {
		return "", fmt.Errorf("replace %s: %w", file, err)
	}
	return old, nil
}

// writeAtomic replaces a file atomically, even across a power cut. The file gets the mode and owner
// of like, or 0600 because it may hold passwords.
func writeAtomic(path, text string, like fs.FileInfo) error {
	mode := fs.FileMode(0o600)
	uid := os.Geteuid()
	gid := os.Getegid()
	if like != nil {
		mode = like.Mode().Perm()
		if st, ok := like.Sys().(*syscall.Stat_t); ok {
			uid, gid = int(st.Uid), int(st.Gid)
		}
	}
	return atomicfile.WriteSynced(path, []byte(text), mode, uid, gid)
}

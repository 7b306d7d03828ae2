package configfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"haven/config"
	"haven/internal/nodefile"
	"haven/internal/safefile"
)

// backupSuffix names the copy of a replaced file whose content the cluster has no version of.
const backupSuffix = ".discarded"

// replaceConfig atomically replaces the file by text. With backup it saves the old content, and returns
// that path, or "" if the file was missing or has that text already.
// It follows root's symbolic links, and leaves both files private. On error the file is unchanged.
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
		if err := writePrivate(path, text); err != nil {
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
		if saved, _ := config.ReadLimited(old); saved == nil || !bytes.Equal(saved, before) {
			// A retry need not write the backup again.
			err = writePrivate(old, string(before))
		}
	}
	if err == nil {
		err = writePrivate(path, text)
	}
	if err != nil {
		return "", fmt.Errorf("replace %s: %w", file, err)
	}
	return old, nil
}

// writePrivate replaces a file atomically, even across a power cut, by one that only the daemon's user can read. The
// old mode, owner and ACL were chosen for the old content. The new content may have secrets, and no search finds them
// all: any command, URL or comment can hold one.
func writePrivate(path, text string) error {
	return nodefile.Durable(path).Write([]byte(text))
}

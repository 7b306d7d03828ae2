package configfile

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"

	"haven/config"
	"haven/config/redact"
	"haven/internal/safefile"
)

// ProtectPasswords makes those of another program's files private that contain a password. c is what the files
// configure. Files without passwords keep their mode, because the user's own scripts may read them.
func ProtectPasswords(log *slog.Logger, c *config.Cluster, paths ...string) {
	censor := redact.Censor(c)
	for _, path := range paths {
		text, _ := config.ReadLimited(path) // the caller has just read the file
		if censor(string(text)) != string(text) {
			makePrivate(log, path)
		}
	}
}

// makePrivate takes all permissions for a file from its group and from other users. A failure is only logged, because
// the configuration is valid all the same.
func makePrivate(log *slog.Logger, path string) {
	changed, err := restrictMode(path)
	switch {
	case changed:
		log.Info("only the owner can read this file from now on, because a configuration can contain passwords", "file", path)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		log.Warn("other users can read the passwords in this file, if it has any: give it mode 0600", "file", path, "error", err)
	}
}

func restrictMode(path string) (changed bool, err error) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o077 == 0 {
		return false, err
	}
	f, err := safefile.Open(path, os.O_RDONLY, 0) // another user must not choose the file by a link
	if err != nil {
		return false, err
	}
	defer f.Close()
	err = f.Chmod(info.Mode().Perm() & 0o700)
	return err == nil, err
}

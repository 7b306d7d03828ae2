package key

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"haven/internal/nodefile"
	"haven/internal/phrase"
	"haven/internal/safefile"
	"haven/internal/usertext"
)

// maxKeys is far more than a key rotation needs.
const maxKeys = 16

// maxFileSize is large enough for comments.
const maxFileSize = 4096

// Read reads a key file: a line with 32 bytes in base64 for every key, after the word "witness" for a witness key;
// blank lines and lines that begin with # are ignored. The file must be a regular file of mode 0600 or stricter that
// belongs to root or to the caller; the error names the command that corrects the mode or the owner.
func Read(path string) (Keys, error) {
	// Open first, then stat, so that the checks apply to the file that is read.
	f, err := safefile.Open(path, os.O_RDONLY, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil,
			fmt.Errorf("read key file: %w; create one with haven key generate %s, and copy it to every node", err, phrase.Shell(path))
	}
	if err != nil {
		return nil, fmt.Errorf("read key file: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("read key file: %w", err)
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("read key file: %s is not a regular file", path)
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return nil,
			fmt.Errorf("read key file: %s has mode %04o: others could read or change the key; run: chmod 600 %s", path,
				mode, phrase.Shell(path))
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok && st.Uid != 0 && int(st.Uid) != os.Geteuid() {
		return nil, fmt.Errorf("read key file: %s belongs to user %d, not to root; run: chown root %s", path, st.Uid, phrase.Shell(path))
	}
	text, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	if err != nil {
		return nil, fmt.Errorf("read key file: %w", err)
	}
	if len(text) > maxFileSize {
		return nil,
			fmt.Errorf("read key file: %s is longer than %d bytes; it should have one line of base64 per key", path,
				maxFileSize)
	}
	k, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("read key file: %s: %w", path, err)
	}
	return k, nil
}

// Parse reads the text of a key file. It never panics, whatever the text, and its errors never quote the text.
func Parse(text []byte) (Keys, error) {
	var ks Keys
	number := 0
	for line := range bytes.Lines(usertext.Decode(text)) {
		number++
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		var k Key
		if err := k.UnmarshalText(line); err != nil {
			if odd := usertext.OddCharacters(string(line)); odd != "" { // no valid key has them
				err = fmt.Errorf("%w; it has %s", err, odd)
			}
			return nil, fmt.Errorf("line %d %w", number, err)
		}
		if slices.Contains(ks, k) {
			return nil, fmt.Errorf("line %d repeats an earlier key; keep one of them", number)
		}
		if len(ks) > 0 && ks.IsWitness() != k.witness {
			return nil,
				fmt.Errorf("line %d: the file has both node keys and witness keys; a node needs node keys, and a witness only witness keys",
					number)
		}
		ks = append(ks, k)
		if len(ks) > maxKeys {
			return nil, fmt.Errorf("more than %d keys; keep the ones in use", maxKeys)
		}
	}
	if len(ks) == 0 {
		return nil, errors.New("the file contains no key; create one with haven key generate")
	}
	return ks, nil
}

// Text returns the content of a key file with these keys.
func (ks Keys) Text() []byte {
	var text []byte
	for _, k := range ks {
		text = append(k.appendText(text), '\n')
	}
	return text
}

// Generate writes a new random key to a file that must not exist yet, mode 0600, and returns when the file is on the
// disk.
func Generate(path string) error {
	if err := (Keys{New()}).Write(path); err != nil {
		return fmt.Errorf("generate key: %w", err)
	}
	return nil
}

// Replace replaces the key file atomically, and returns when the file is on the disk. It follows a symbolic link, and
// creates the file if it is missing. Comments are lost.
func (ks Keys) Replace(path string) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if err := nodefile.Durable(path).Write(ks.Text()); err != nil {
		return fmt.Errorf("write key file %s: %w", path, err)
	}
	return nil
}

// Write stores existing keys in a new file, as Generate does.
func (ks Keys) Write(path string) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("%w; an existing key is never overwritten: use haven key rotate in a running cluster, or move the file aside first",
			err)
	}
	if err != nil {
		return err
	}
	defer func() {
		f.Close()
		if err != nil {
			os.Remove(path)
		}
	}()
	// The caller's umask may be stricter than 0600, never wider.
	if _, err := f.Write(ks.Text()); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := dir.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", dir.Name(), err)
	}
	return nil
}

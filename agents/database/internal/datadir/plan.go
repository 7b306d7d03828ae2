// Package datadir handles a database server's directories as root: it reads their files, plans a copy, and moves data
// aside. The server's user controls these directories, so no link inside them may lead root to another file.
package datadir

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/safefile"
)

// CopyPlan describes the local layout that a copy replaces. It is stored until the copy is complete.
type CopyPlan struct {
	// Directories has the data directory first. None is inside another that has no Patterns.
	Directories []Directory
	// Owner is the UID of the server's user. That user can choose the paths, so root empties only directories that the
	// user owns.
	Owner int
	Group int // the GID of that user; only MakeDataDirectory, WithScratch and WriteFile need the GID
	// Keep has this node's own files in the data directory, parents first. Server.Copy puts them back with RestoreKept.
	Keep []KeptFile
}

// Directory is a directory with old data, or one that gets new data.
type Directory struct {
	Path     string   // without symbolic links; see RealPath
	Patterns []string // the names that belong to the server (filepath.Match); nil: all except lost+found
	Bytes    uint64   // estimated size of the new data
}

// Add adds a directory, or merges it with an entry for the same path.
func (p *CopyPlan) Add(path string, bytes uint64, patterns ...string) {
	path = RealPath(path)
	i := slices.IndexFunc(p.Directories, func(d Directory) bool { return d.Path == path })
	if i < 0 {
		p.Directories = append(p.Directories, Directory{path, patterns, bytes})
		return
	}
	d := &p.Directories[i]
	d.Bytes += bytes
	if d.Patterns != nil {
		d.Patterns = append(d.Patterns, patterns...)
	}
}

// Owns reports whether a name in the directory belongs to the server.
func (d Directory) Owns(name string) bool {
	if d.Patterns == nil {
		return name != "lost+found"
	}
	return slices.ContainsFunc(d.Patterns, func(pattern string) bool {
		matches, _ := filepath.Match(pattern, name)
		return matches || pattern == name
	})
}

// RealPath resolves the symbolic links in an absolute path, even if the path or a link's target is missing.
func RealPath(path string) string {
	const maxLinks = 40 // path_resolution(7)
	path = filepath.Clean(path)
	for range maxLinks {
		parent := filepath.Dir(path)
		if parent == path {
			break
		}
		resolved, err := fileproxy.EvalSymlinks(parent)
		if errors.Is(err, fs.ErrNotExist) {
			resolved = RealPath(parent)
		} else if err != nil {
			break
		}
		path = filepath.Join(resolved, filepath.Base(path))
		target, err := fileproxy.Readlink(path)
		if err != nil {
			break
		}
		path = AbsPath(resolved, target)
	}
	return path
}

// AbsPath returns path, interpreted relative to dir unless it is absolute.
func AbsPath(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

// IsInside reports whether a clean path is dir or is below it.
func IsInside(dir, path string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }

// KeptFile is a file, directory or symbolic link in the data directory that survives a copy.
type KeptFile struct {
	Name     string // relative to the data directory
	Mode     fs.FileMode
	UID, GID int
	Content  []byte // for a symbolic link, the link's target
}

// errNotOwned is openData's error for a directory of another user.
var errNotOwned = diag.New("not owned by the server's user")

// openData opens the data directory. The server's user can replace the directory with a link, and chooses the names of
// the kept files, so root follows no link and accepts only that user's directory.
func (p CopyPlan) openData() (*os.Root, error) {
	path := p.Directories[0].Path
	d, err := openDirectory(path)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	if !d.isOwnedBy(p.Owner) {
		return nil, diag.Errorf("%s is %w; check the path and its owner", path, errNotOwned)
	}
	return os.OpenRoot(d.Path("."))
}

// MakeDataDirectory creates the data directory if it is missing, and gives it to Owner if it is empty, as a new file
// system is. configured is the directory's path as written in the server's settings. If that path has a link which
// Owner could have made, the directory must belong to Owner already: otherwise that user could get any empty or missing
// directory.
func (p CopyPlan) MakeDataDirectory(configured string) error {
	data := p.Directories[0]
	if owner := statx(data.Path); owner.Mask != 0 && int(owner.Uid) == p.Owner {
		return nil
	}
	resolved, _, err := safefile.Resolve(configured)
	if err != nil {
		return diag.Errorf("cannot give %s to the server's user: %w", data.Path, err)
	}
	if resolved != data.Path {
		return diag.Errorf("%s no longer points to %s; repeat the copy", configured, data.Path)
	}

	if err := os.MkdirAll(data.Path, 0o755); err != nil {
		return err
	}
	d, err := openDirectory(data.Path)
	if err != nil {
		return err
	}
	defer d.Close()
	names, err := d.Readdirnames(0)
	if err != nil || slices.ContainsFunc(names, data.Owns) {
		return err
	}
	return d.Chown(p.Owner, p.Group)
}

// WithScratch calls f with a new directory of Owner inside the data directory, and then deletes the new directory. Only
// Owner's programs should write to that directory.
func (p CopyPlan) WithScratch(f func(dir string) error) error {
	const name = ".haven-copy"
	root, err := p.openData()
	if err != nil {
		return err
	}
	defer root.Close()
	scratch := KeptFile{Name: name, Mode: fs.ModeDir | 0o700, UID: p.Owner, GID: p.Group}
	if err := scratch.restore(root); err != nil {
		return err
	}
	err = f(filepath.Join(p.Directories[0].Path, name))
	return errors.Join(err, root.RemoveAll(name))
}

// WriteFile creates or replaces a file of Owner in the data directory.
func (p CopyPlan) WriteFile(name, text string) error {
	root, err := p.openData()
	if err != nil {
		return err
	}
	defer root.Close()
	return KeptFile{Name: name, Mode: 0o644, UID: p.Owner, GID: p.Group, Content: []byte(text)}.restore(root)
}

// ReadKept returns the value for Keep: those of the paths that exist inside the data directory, with their parents.
// data is that directory as written in the paths. ReadKept does not read the contents of a directory. A data directory
// that is missing or belongs to another user has nothing to keep.
func (p CopyPlan) ReadKept(data string, paths []string) (kept []KeptFile, err error) {
	root, err := p.openData()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNotOwned) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer root.Close()

	var names []string
	for _, path := range paths {
		for _, dir := range []string{data, p.Directories[0].Path} {
			name, inside := strings.CutPrefix(path, dir+"/")
			for ; inside && name != "."; name = filepath.Dir(name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		isLinkAbove := func(f KeptFile) bool { return !f.Mode.IsDir() && IsInside(f.Name, name) }
		if slices.ContainsFunc(kept, isLinkAbove) {
			continue
		}
		f, err := readKeptFile(root, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, diag.Errorf("cannot keep %s: %w", filepath.Join(data, name), err)
		}
		kept = append(kept, f)
	}
	return kept, nil
}

func readKeptFile(root *os.Root, name string) (KeptFile, error) {
	describe := func(info fs.FileInfo, content []byte) KeptFile {
		st := info.Sys().(*syscall.Stat_t)
		return KeptFile{name, info.Mode(), int(st.Uid), int(st.Gid), content}
	}
	info, err := root.Lstat(name)
	if err != nil {
		return KeptFile{}, err
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		target, err := root.Readlink(name)
		return describe(info, []byte(target)), err
	}

	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return KeptFile{}, err
	}
	defer f.Close()
	info, err = f.Stat() // the owner must be that of the contents, even if the file has just been replaced
	switch {
	case err != nil:
		return KeptFile{}, err
	case info.IsDir():
		return describe(info, nil), nil
	case !info.Mode().IsRegular() || info.Size() > maxFileSize:
		return KeptFile{}, diag.New("it is too large, or is not a regular file")
	}
	content, err := io.ReadAll(io.LimitReader(f, maxFileSize))
	return describe(info, content), err
}

// RestoreKept writes the kept files into the data directory, with their owners and modes. They replace files of the
// same name. It fails unless the directory belongs to Owner.
func (p CopyPlan) RestoreKept() error {
	if len(p.Keep) == 0 {
		return nil
	}
	root, err := p.openData()
	if err != nil {
		return err
	}
	defer root.Close()
	for _, f := range p.Keep {
		if err := f.restore(root); err != nil {
			return diag.Errorf("cannot restore %s: %w", filepath.Join(p.Directories[0].Path, f.Name), err)
		}
	}
	return nil
}

func (k KeptFile) restore(root *os.Root) error {
	if info, err := root.Lstat(k.Name); err == nil && info.IsDir() && k.Mode.IsDir() {
		return nil
	}
	if err := root.RemoveAll(k.Name); err != nil {
		return err
	}
	if k.Mode&fs.ModeSymlink != 0 {
		return errors.Join(root.Symlink(string(k.Content), k.Name), root.Lchown(k.Name, k.UID, k.GID))
	}

	flags := os.O_WRONLY | os.O_CREATE | os.O_EXCL
	if k.Mode.IsDir() {
		flags = os.O_RDONLY | syscall.O_DIRECTORY
		if err := root.Mkdir(k.Name, 0o700); err != nil {
			return err
		}
	}
	f, err := root.OpenFile(k.Name, flags, 0o600)
	if err != nil {
		return err
	}
	if !k.Mode.IsDir() {
		_, err = f.Write(k.Content)
	}
	return errors.Join(err, f.Chown(k.UID, k.GID), f.Chmod(k.Mode.Perm()), f.Sync(), f.Close())
}

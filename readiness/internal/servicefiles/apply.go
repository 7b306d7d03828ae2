package servicefiles

import (
	"archive/tar"
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// Backup returns a tar archive of what the plan would replace or remove.
func (p *Plan) Backup() ([]byte, error) {
	var b bytes.Buffer
	archive := tar.NewWriter(&b)
	for _, d := range p.Differences {
		if d.Here.Kind == Missing {
			continue
		}
		info, err := os.Lstat(d.Path)
		if err != nil {
			return nil, err
		}
		header, err := tar.FileInfoHeader(info, d.Here.Content)
		if err != nil {
			return nil, err
		}
		header.Name = d.Path[1:]
		header.ModTime = info.ModTime().Truncate(time.Second) // a rounded time could be in the future
		if err := archive.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := archive.Write(p.here.Files[d.Path]); err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return b.Bytes(), err
}

// transaction changes several paths, or none. Whatever can run out of space happens beside the files in use, under
// hidden names that no service includes. Then each file is replaced by a rename.
type transaction struct {
	dirs    map[string]*os.Root // by path
	commits []func() error
	undos   []func() error // run backwards after an error
	tidy    []func() error // run backwards in the end, and their errors are ignored
	// obsolete removes the directories that the other node lacks. A directory stays if it has files that are specific
	// to this node.
	obsolete []func() error
}

// Apply carries the plan out. After an error the files are as before. After a power cut, each file is whole.
func (p *Plan) Apply() error {
	t := &transaction{dirs: map[string]*os.Root{}}
	err := t.run(p)
	if err != nil {
		for _, undo := range slices.Backward(t.undos) {
			err = errors.Join(err, undo())
		}
		t.obsolete = nil
	}
	for _, tidy := range slices.Backward(slices.Concat(t.obsolete, t.tidy)) {
		_ = tidy()
	}
	for _, dir := range t.dirs {
		dir.Close()
	}
	return err
}

func (t *transaction) run(p *Plan) error {
	for _, d := range p.Differences {
		if err := t.stage(d, p.there.Files[d.Path]); err != nil {
			return fmt.Errorf("cannot write %s: %w", d.Path, err)
		}
	}
	for _, commit := range t.commits {
		if err := commit(); err != nil {
			return err
		}
	}
	for _, dir := range t.dirs {
		if err := update(dir, ".", 0, (*os.File).Sync); err != nil {
			return err
		}
	}
	return nil
}

// open returns a directory that stays open until the transaction ends.
func (t *transaction) open(name string) (dir *os.Root, err error) {
	if t.dirs[name] == nil {
		dir, _, err = openDir(name, maxLinks)
		if err != nil {
			return nil, err
		}
		t.dirs[name] = dir
	}
	return t.dirs[name], nil
}

func (t *transaction) stage(d Difference, content []byte) error {
	dir, err := t.open(path.Dir(d.Path))
	if err != nil {
		return err
	}
	if d.Here.Kind == Directory || d.There.Kind == Directory {
		return t.stageDirectory(dir, d)
	}

	name := path.Base(d.Path)
	next, previous := ".haven-"+rand.Text(), ".haven-"+rand.Text()
	t.undos = append(t.undos, func() error { return dir.RemoveAll(next) }) // before its new directory
	t.tidy = append(t.tidy, func() error { return dir.Remove(previous) })
	replace := func() error { return dir.Rename(next, name) }
	undo := func() error { return dir.Rename(previous, name) }
	switch d.There.Kind {
	case Missing:
		replace = func() error { return dir.Remove(name) }
	case Link:
		err = dir.Symlink(d.There.Content, next)
	default:
		err = update(dir, next, os.O_WRONLY|os.O_CREATE|os.O_EXCL, func(f *os.File) error {
			_, err := f.Write(content)
			return cmp.Or(err, inheritLabels(f, d), d.There.applyTo(f), f.Sync())
		})
	}
	if d.Here.Kind == Missing {
		undo = func() error { return dir.Remove(name) }
	} else if err == nil {
		err = dir.Link(name, previous)
	}
	t.commits = append(t.commits, func() error {
		if err := replace(); err != nil {
			return fmt.Errorf("cannot replace %s: %w", d.Path, err)
		}
		t.undos = append(t.undos, undo)
		return nil
	})
	return err
}

func (t *transaction) stageDirectory(parent *os.Root, d Difference) error {
	name := path.Base(d.Path)
	remove := func() error { return parent.Remove(name) }
	if d.There.Kind == Missing {
		t.obsolete = append(t.obsolete, remove)
		return nil
	}
	if d.Here.Kind == Missing {
		if err := parent.Mkdir(name, 0o700); err != nil {
			return err
		}
		t.undos = append(t.undos, remove)
	}
	dir, err := t.open(d.Path)
	if err != nil {
		return err
	}
	if d.Here.Kind == Directory {
		t.undos = append(t.undos, func() error { return update(dir, ".", 0, d.Here.applyTo) })
	}
	return update(dir, ".", 0, d.There.applyTo)
}

// update opens a file, and calls change.
func update(dir *os.Root, name string, flag int, change func(*os.File) error) error {
	f, err := dir.OpenFile(name, flag, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(change(f), f.Close())
}

// inheritLabels gives a file the SELinux label and the ACL of the file that it replaces. Both are specific to a node.
func inheritLabels(f *os.File, d Difference) error {
	if d.Here.Kind != File {
		return nil
	}
	_ = unix.Fremovexattr(int(f.Fd()), accessACL) // the ACL inherited from the directory, if any

	value := make([]byte, 64<<10) // the kernel's limit
	for _, attribute := range []string{"security.selinux", accessACL} {
		n, err := unix.Lgetxattr(d.Path, attribute, value)
		if err != nil {
			continue
		}
		if err := unix.Fsetxattr(int(f.Fd()), attribute, value[:n], 0); err != nil {
			return fmt.Errorf("set %s: %w", attribute, err)
		}
	}
	return nil
}

// applyTo gives a file the entry's owner and mode.
func (e Entry) applyTo(f *os.File) error {
	uid, gid, err := e.ids()
	if err != nil {
		return err
	}
	if _, err := unix.Fgetxattr(int(f.Fd()), accessACL, nil); err != nil && e.HasACL {
		// The whole group would get what the ACL grants to a few users, and those users would lose their access.
		return errors.New("it has an ACL on the source node, and none on this one: copy it by hand, as with rsync -aA")
	}
	if err := f.Chown(uid, gid); err != nil {
		return err
	}
	return f.Chmod(e.Mode)
}

// ids returns the numbers of the entry's user and group on this node. A number that has no name on the other node must
// have no name on this node, or a stranger would get the file.
func (e Entry) ids() (uid, gid int, err error) {
	if u, err := user.LookupId(e.User); err == nil {
		return 0, 0, fmt.Errorf("its user ID %s is unassigned on the source node, and is %s on this one: change its owner at the source", e.User, u.Username)
	}
	if g, err := user.LookupGroupId(e.Group); err == nil {
		return 0, 0, fmt.Errorf("its group ID %s is unassigned on the source node, and is %s on this one: change its group at the source", e.Group, g.Name)
	}
	if u, err := user.Lookup(e.User); err == nil {
		e.User = u.Uid
	}
	if g, err := user.LookupGroup(e.Group); err == nil {
		e.Group = g.Gid
	}
	uid, err = strconv.Atoi(e.User)
	if err != nil {
		return 0, 0, fmt.Errorf("its user %q does not exist on this node: create it", e.User)
	}
	gid, err = strconv.Atoi(e.Group)
	if err != nil {
		return 0, 0, fmt.Errorf("its group %q does not exist on this node: create it", e.Group)
	}
	return uid, gid, nil
}

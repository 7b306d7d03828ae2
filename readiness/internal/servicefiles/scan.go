package servicefiles

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

const (
	// maxHashed is the size of the largest file that is read. Larger ones are compared by their size.
	maxHashed = 16 << 20
	// accessACL is the extended attribute that has a file's ACL; see acl(5).
	accessACL = "system.posix_acl_access"
)

// Kind is the type of an Entry.
type Kind string

// The kinds of entries.
const (
	Missing   Kind = ""
	File      Kind = "file"
	Directory Kind = "directory"
	Link      Kind = "link"
	// Unknown is a device, a pipe, or anything unreadable. Such an entry is neither compared nor copied, nor is
	// anything below that path.
	Unknown Kind = "unknown"
)

// Rule says what two nodes must have in common at a path.
type Rule string

// The rules of entries.
const (
	MustBeEqual   Rule = ""
	MustExist     Rule = "exist"   // the file's content is a package's or the node's own
	MustBeCurrent Rule = "current" // the file is derived from another file, and must not be older than its source
)

// Entry describes a path on one node.
type Entry struct {
	Kind    Kind        `json:"kind"`
	Content string      `json:"content,omitempty"` // a file's digest, or a link's destination
	User    string      `json:"user,omitempty"`    // a name if the user has one, because numbers differ between nodes
	Group   string      `json:"group,omitempty"`
	Mode    fs.FileMode `json:"mode,omitempty"`
	Changed int64       `json:"changed,omitempty"` // content, owner or mode, in Unix seconds
	HasACL  bool        `json:"has_acl,omitempty"` // then Mode has the ACL's mask in place of the group's permissions

	Rule     Rule `json:"rule,omitempty"`
	Outdated bool `json:"outdated,omitempty"` // with MustBeCurrent: its source is newer
	// Neutral is like Content, but the same for files that differ only in the names and addresses of nodes. It is empty for
	// a listed path, which has to be exactly equal.
	Neutral string `json:"neutral,omitempty"`
	Record  Record `json:"record,omitzero"` // set if the entry stands for a record instead of a path

	// Only the scan uses these.
	publicKey         string // of a certificate or a private key
	isNodeCertificate bool
}

// Manifest has a node's entries by path. Whoever has a manifest can test guesses at the contents, so a manifest is as
// secret as the files.
type Manifest map[string]Entry

// scan is one walk through a set.
type scan struct {
	set    Set
	found  Manifest
	limit  int                     // of found
	owners map[[2]uint32][2]string // the names of a user and a group, by their numbers
}

// Scan describes the set on this node. It reads every file. It fails only if the set is too large, and may hang on an
// unresponsive file system.
func (s Set) Scan() (Manifest, error) {
	w := scan{set: s, found: Manifest{}, limit: maxEntries, owners: map[[2]uint32][2]string{}}
	if len(s.Services) > 0 {
		w.limit += maxSelected
	}
	byDir := map[string][]string{}
	for _, name := range s.roots() {
		byDir[path.Dir(name)] = append(byDir[path.Dir(name)], name)
	}
	for dir, names := range byDir {
		w.visitRoots(dir, names)
	}
	if len(w.found) > w.limit {
		return nil, fmt.Errorf("there are more than %d files", maxEntries)
	}
	for _, name := range s.required() {
		w.visitRequired(name)
	}
	w.visitRecords()
	w.found.markNodeCredentials()
	return w.found, nil
}

// required returns the paths that only have to exist. Those include the directories above what the services use.
func (s Set) required() []string {
	names := slices.Clone(s.used.Required)
	for _, name := range s.used.Compared {
		names = append(names, lineage(path.Dir(name))...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// visitRoots adds paths that are in one directory.
func (w *scan) visitRoots(parent string, names []string) {
	dir, resolved, err := openDir(parent, maxLinks)
	if err == nil {
		defer dir.Close()
	}
	for _, name := range names {
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil, w.set.isOnStorage(path.Join(resolved, path.Base(name))):
			w.found[name] = Entry{Kind: Unknown}
		default:
			w.visit(dir, name)
		}
	}
}

// These match the parts of a packaged file's path that change with an upgrade. In a file's own name a single number is
// no version, as in 404.html.
var (
	versionOfDir  = regexp.MustCompile(`\d+([.-]\d+)*`)
	versionOfFile = regexp.MustCompile(`\d+([.-]\d+)+`)
)

// anyVersionOf returns a pattern for the paths that a packaged file has in other versions.
func anyVersionOf(name string) string {
	dir, file := path.Split(name)
	return versionOfDir.ReplaceAllString(dir, "[0-9]*") + versionOfFile.ReplaceAllString(file, "[0-9]*[0-9]")
}

// visitRequired adds a path that only has to exist, unless it is compared anyway.
func (w *scan) visitRequired(name string) {
	if w.found[name].Kind != Missing {
		return
	}
	info, err := os.Stat(name)
	if err != nil && placeOf(name) == placePackages {
		if others, _ := filepath.Glob(anyVersionOf(name)); len(others) > 0 {
			info, err = os.Stat(others[0])
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	e := Entry{Kind: File, Rule: MustExist}
	if err == nil && info.IsDir() { // a copy may have to create the directory
		e.Kind = Directory
		_, err = unix.Getxattr(name, accessACL, nil)
		e.HasACL = err == nil
		e.Mode = info.Mode() &^ fs.ModeType
		e.User, e.Group = w.ownerOf(info.Sys().(*syscall.Stat_t))
	}
	w.found[name] = e
}

// visit adds a path, which is in dir, and all below it.
func (w *scan) visit(dir *os.Root, name string) {
	info, err := dir.Lstat(path.Base(name))
	if errors.Is(err, fs.ErrNotExist) || len(w.found) > w.limit {
		return
	}
	var e Entry
	if err == nil {
		e, err = w.describe(dir, name, info)
	}
	if err != nil || !utf8.ValidString(e.Content) { // JSON would alter invalid UTF-8
		e = Entry{Kind: Unknown}
	}
	w.found[name] = e
}

func (w *scan) describe(dir *os.Root, name string, info fs.FileInfo) (e Entry, err error) {
	st := info.Sys().(*syscall.Stat_t)
	e = Entry{Mode: info.Mode() &^ fs.ModeType, Changed: time.Unix(st.Ctim.Unix()).Unix()}
	e.User, e.Group = w.ownerOf(st)
	_, err = unix.Lgetxattr(name, accessACL, nil)
	e.HasACL = err == nil
	switch info.Mode().Type() {
	case fs.ModeDir:
		e.Kind = Directory
		return e, w.visitChildren(dir, name, info)
	case fs.ModeSymlink: // a link's owner and mode mean nothing
		e = Entry{Kind: Link, Changed: e.Changed}
		e.Content, err = dir.Readlink(path.Base(name))
		if !w.set.isListed(name) {
			e.Neutral = string(w.set.neutral([]byte(e.Content)))
		}
		return e, err
	case 0:
		e.Kind = File
	default:
		return Entry{Kind: Unknown}, nil
	}

	if source := sourceOf(name); source != "" && !slices.Contains(w.set.Listed, name) {
		if sourceInfo, err := dir.Lstat(path.Base(source)); err == nil && !sourceInfo.IsDir() {
			return Entry{Kind: File, Rule: MustBeCurrent, Outdated: sourceInfo.ModTime().Unix() > info.ModTime().Unix()}, nil
		}
	}
	if info.Size() > maxHashed {
		e.Content = fmt.Sprint(info.Size(), " bytes")
		return e, nil
	}
	content, err := readFile(dir, path.Base(name), maxHashed)
	if err != nil {
		return e, err
	}
	e.Content = w.set.digest(name, content)
	e.publicKey, e.isNodeCertificate = w.set.credentialIn(content)
	if !w.set.isListed(name) {
		e.Neutral = w.set.digest(name, w.set.neutral(withoutTimestamps(content)))
	}
	return e, nil
}

func (w *scan) visitChildren(parent *os.Root, name string, info fs.FileInfo) error {
	dir, err := openChild(parent, info)
	if err != nil {
		return err
	}
	defer dir.Close()
	list, err := dir.Open(".")
	if err != nil {
		return err
	}
	defer list.Close()
	children, err := list.Readdirnames(-1)
	for _, child := range children {
		if !w.set.excludes(path.Join(name, child)) {
			w.visit(dir, path.Join(name, child))
		}
	}
	return err
}

func (w *scan) ownerOf(st *syscall.Stat_t) (userName, groupName string) {
	ids := [2]uint32{st.Uid, st.Gid}
	names, known := w.owners[ids]
	if !known {
		names = [2]string{strconv.Itoa(int(st.Uid)), strconv.Itoa(int(st.Gid))}
		if u, err := user.LookupId(names[0]); err == nil {
			names[0] = u.Username
		}
		if g, err := user.LookupGroupId(names[1]); err == nil {
			names[1] = g.Name
		}
		w.owners[ids] = names
	}
	return names[0], names[1]
}

// maxLinks limits the symbolic links on the way to a directory.
const maxLinks = 16

// openDir opens a directory, and returns its path without links. It follows only the links of root and of this
// process's user: a service that owns its directory must not be able to lead Haven elsewhere.
func openDir(name string, links int) (dir *os.Root, resolved string, err error) {
	if name == "/" {
		dir, err = os.OpenRoot(name)
		return dir, name, err
	}
	parent, resolved, err := openDir(path.Dir(name), links)
	if err != nil {
		return nil, "", err
	}
	defer parent.Close()
	info, err := parent.Lstat(path.Base(name))
	if err != nil {
		return nil, "", err
	}
	if info.Mode().Type() != fs.ModeSymlink {
		dir, err = openChild(parent, info)
		return dir, path.Join(resolved, info.Name()), err
	}

	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	destination, err := parent.Readlink(info.Name())
	if err != nil || links == 0 || owner != 0 && owner != os.Geteuid() {
		return nil, "", fmt.Errorf("%s is a symbolic link that loops, or belongs to another user", name)
	}
	if !path.IsAbs(destination) {
		destination = path.Join(resolved, destination)
	}
	return openDir(path.Clean(destination), links-1)
}

var errChanged = errors.New("it has just been changed")

// openChild opens the directory that info describes, unless something else has taken its place.
func openChild(parent *os.Root, info fs.FileInfo) (*os.Root, error) {
	dir, err := parent.OpenRoot(info.Name() + "/.") // the dot refuses a pipe, whose opening would block
	if err != nil {
		return nil, err
	}
	if opened, err := dir.Stat("."); err != nil || !os.SameFile(info, opened) {
		dir.Close()
		return nil, errChanged
	}
	return dir, nil
}

// readFile reads a regular file, and at most one byte more than limit.
func readFile(dir *os.Root, name string, limit int) ([]byte, error) {
	f, err := dir.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	opened, openedErr := f.Stat()
	named, namedErr := dir.Lstat(name)
	if openedErr != nil || namedErr != nil || !named.Mode().IsRegular() || !os.SameFile(opened, named) {
		return nil, errChanged
	}
	return io.ReadAll(io.LimitReader(f, int64(limit)+1))
}

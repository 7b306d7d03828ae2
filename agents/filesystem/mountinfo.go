package filesystem

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/internal/diag"
)

// mount is one line of /proc/PID/mountinfo, see proc_pid_mountinfo(5).
type mount struct {
	id, parent   int
	dev          string // major:minor; 0:n for btrfs and mounts without a device
	root         string // the mounted path within the file system
	point        string
	options      string // of this mount
	fstype       string
	source       string
	superOptions string // options of the filesystem, which all its mounts share
}

func (m mount) String() string {
	if m.root == "/" || m.root == "" {
		return fmt.Sprintf("%s on %s", m.source, m.point)
	}
	return fmt.Sprintf("%s (its %s) on %s", m.source, m.root, m.point)
}

// show returns the mount as an argument of diag.Errorf.
func (m mount) show() diag.Message {
	if mayHoldLogin(m.source) {
		return diag.Message{Output: diag.Output(m.String())}
	}
	return diag.Message{Cause: m.String()}
}

// showSource returns a device or another source of a mount as an argument of diag.Errorf.
func showSource(source string) diag.Message {
	if mayHoldLogin(source) {
		return diag.Message{Output: diag.Output(source)}
	}
	return diag.Message{Cause: source}
}

// mayHoldLogin reports whether a source has a user, a URL or options, as those of FUSE file systems can.
func mayHoldLogin(source string) bool {
	return strings.ContainsAny(source, "@,?") || strings.Contains(source, "://")
}

// share returns the //server/share of a CIFS mount. All mounts of a share show the source of
// the first one, including its subdirectory, so root identifies the mounted part. Only if
// this node cannot access the parent directories is root / and the source exact.
func (m mount) share() string {
	words := strings.SplitN(m.source, "/", 5)
	return strings.Join(words[:min(len(words), 4)], "/")
}

// isNFS reports whether this is an NFS mount. Its root is always /, and the source identifies
// the mounted part.
func (m mount) isNFS() bool { return m.fstype == "nfs" || m.fstype == "nfs4" }

// fsPath returns the mounted path within the file system; for NFS it includes the server.
func (m mount) fsPath() string {
	if m.isNFS() {
		return strings.TrimRight(m.source, "/")
	}
	return m.root
}

// mountTable lists the mounts that one process sees, oldest first.
type mountTable []mount

// parseTable reads a mountinfo file.
func parseTable(b []byte) (mountTable, error) {
	var t mountTable
	for line := range bytes.Lines(b) {
		s := strings.TrimSuffix(string(line), "\n")
		if s == "" {
			continue
		}
		m, err := parseMount(s)
		if err != nil {
			return nil, err
		}
		t = append(t, m)
	}
	return t, nil
}

func parseMount(line string) (mount, error) {
	// Split at single blanks: a source may be empty.
	f := strings.Split(line, " ")
	dash := slices.Index(f, "-")
	if dash < 6 || len(f) < dash+4 || f[dash+1] == "" {
		return mount{}, diag.Errorf("read mounts: unexpected line %q", line)
	}
	id, err := strconv.Atoi(f[0])
	parent, err2 := strconv.Atoi(f[1])
	if err != nil || err2 != nil {
		return mount{}, diag.Errorf("read mounts: unexpected line %q", line)
	}
	return mount{
		id:           id,
		parent:       parent,
		dev:          f[2],
		root:         unescape(f[3]),
		point:        unescape(f[4]),
		options:      f[5],
		fstype:       unescape(f[dash+1]),
		source:       unescape(f[dash+2]),
		superOptions: strings.Join(f[dash+3:], " "),
	}, nil
}

// unescape decodes the octal escapes of /proc, such as \040 for a space.
func unescape(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b = append(b, byte(n))
				i += 3
				continue
			}
		}
		b = append(b, s[i])
	}
	return string(b)
}

// hasOption reports whether a comma-separated list contains an option.
func hasOption(options, one string) bool {
	return slices.Contains(strings.Split(options, ","), one)
}

// within reports whether a path is the directory or below it.
func within(path, dir string) bool {
	return path == dir || dir == "/" || strings.HasPrefix(path, dir+"/")
}

// covering returns the topmost mount that contains a path. The path must have no symbolic links.
func (t mountTable) covering(path string) (mount, bool) {
	var at mount
	found := false
	for _, m := range t {
		if m.point == "/" && !slices.ContainsFunc(t, func(p mount) bool { return p.id == m.parent && p.id != m.id }) {
			at = m
			found = true
		}
	}
	if !found {
		return mount{}, false
	}

	// Walk down from the root as the kernel does, crossing the mounts on each path component.
	follow := func(point string) {
		for range t { // bounded, in case the table has a cycle
			i := slices.IndexFunc(t, func(m mount) bool { return m.parent == at.id && m.id != at.id && m.point == point })
			if i < 0 {
				return
			}
			at = t[i]
		}
	}
	follow("/")
	for i := 1; i <= len(path); i++ {
		if (i == len(path) || path[i] == '/') && i > 1 {
			follow(path[:i])
		}
	}
	return at, true
}

// location returns the device and the path within its file system, for a path without
// symbolic links.
func (t mountTable) location(path string) (dev, part string, ok bool) {
	m, ok := t.covering(path)
	if !ok {
		return "", "", false
	}
	below := strings.TrimPrefix(path, m.point)
	if m.point == "/" {
		below = path
	}
	part = strings.TrimSuffix(m.fsPath(), "/") + strings.TrimSuffix(below, "/")
	if part == "" {
		part = "/"
	}
	return m.dev, part, true
}

// at returns the mounts on a directory, newest last.
func (t mountTable) at(dir string) mountTable {
	var list mountTable
	for _, m := range t {
		if m.point == dir {
			list = append(list, m)
		}
	}
	return list
}

// unmountOrder returns the given mounts and all mounts on or below them, in unmount order.
func (t mountTable) unmountOrder(roots []mount) mountTable {
	children := map[int][]mount{}
	for _, m := range t {
		children[m.parent] = append(children[m.parent], m)
	}
	var order mountTable
	seen := map[int]bool{}
	var visit func(m mount)
	visit = func(m mount) {
		if seen[m.id] {
			return
		}
		seen[m.id] = true
		for _, child := range slices.Backward(children[m.id]) {
			visit(child)
		}
		order = append(order, m)
	}
	for _, m := range slices.Backward(roots) {
		visit(m)
	}
	return order
}

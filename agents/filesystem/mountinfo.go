package filesystem

import (
	"fmt"
	"slices"
	"strings"

	"haven/internal/diag"
	"haven/internal/mountinfo"
)

// mount is one line of a mount table.
type mount mountinfo.Mount

func (m mount) String() string {
	if m.Root == "/" || m.Root == "" {
		return fmt.Sprintf("%s on %s", m.Source, m.Point)
	}
	return fmt.Sprintf("%s (its %s) on %s", m.Source, m.Root, m.Point)
}

// show returns the mount as an argument of diag.Errorf.
func (m mount) show() diag.Message {
	if mayHoldLogin(m.Source) {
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
	words := strings.SplitN(m.Source, "/", 5)
	return strings.Join(words[:min(len(words), 4)], "/")
}

// isNFS reports whether this is an NFS mount. Its root is always /, and the source identifies
// the mounted part.
func (m mount) isNFS() bool { return m.FSType == "nfs" || m.FSType == "nfs4" }

// fsPath returns the mounted path within the file system; for NFS it includes the server.
func (m mount) fsPath() string {
	if m.isNFS() {
		return strings.TrimRight(m.Source, "/")
	}
	return m.Root
}

// mountTable lists the mounts that one process sees, oldest first.
type mountTable []mount

// parseTable reads the text of a mountinfo file.
func parseTable(b []byte) (mountTable, error) {
	mounts, err := mountinfo.Parse(string(b))
	var t mountTable
	for _, m := range mounts {
		t = append(t, mount(m))
	}
	return t, err
}

// covering returns the topmost mount that contains a path. The path must have no symbolic links.
func (t mountTable) covering(path string) (mount, bool) {
	var at mount
	found := false
	for _, m := range t {
		if m.Point == "/" && !slices.ContainsFunc(t, func(p mount) bool { return p.ID == m.Parent && p.ID != m.ID }) {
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
			i := slices.IndexFunc(t, func(m mount) bool { return m.Parent == at.ID && m.ID != at.ID && m.Point == point })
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
	below := strings.TrimPrefix(path, m.Point)
	if m.Point == "/" {
		below = path
	}
	part = strings.TrimSuffix(m.fsPath(), "/") + strings.TrimSuffix(below, "/")
	if part == "" {
		part = "/"
	}
	return m.Dev, part, true
}

// at returns the mounts on a directory, newest last.
func (t mountTable) at(dir string) mountTable {
	var list mountTable
	for _, m := range t {
		if m.Point == dir {
			list = append(list, m)
		}
	}
	return list
}

// unmountOrder returns the given mounts and all mounts on or below them, in unmount order.
func (t mountTable) unmountOrder(roots []mount) mountTable {
	children := map[int][]mount{}
	for _, m := range t {
		children[m.Parent] = append(children[m.Parent], m)
	}
	var order mountTable
	seen := map[int]bool{}
	var visit func(m mount)
	visit = func(m mount) {
		if seen[m.ID] {
			return
		}
		seen[m.ID] = true
		for _, child := range slices.Backward(children[m.ID]) {
			visit(child)
		}
		order = append(order, m)
	}
	for _, m := range slices.Backward(roots) {
		visit(m)
	}
	return order
}

package filesystem

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"haven/config"
	"haven/internal/mountinfo"
	"haven/internal/process"
)

// holder is a process that keeps a mount busy.
type holder struct {
	process.Process
	usage     string // how the process holds the mount, for messages
	protected bool   // never to be killed
}

// shells are the programs that ignore SIGTERM when they are interactive.
var shells = []string{"sh", "ash", "bash", "dash", "ksh", "zsh", "csh", "tcsh", "fish"}

// terminate sends a signal, and SIGHUP too to a shell. Another program might die of SIGHUP before it has saved its
// data.
func (h holder) terminate(sig syscall.Signal) error {
	err := h.Signal(sig)
	if err == nil && slices.Contains(shells, h.Command) {
		return h.Signal(syscall.SIGHUP)
	}
	return err
}

func (h holder) String() string {
	s := fmt.Sprintf("%d (%s", h.PID, h.Command)
	if h.State == 'D' {
		s += ", in uninterruptible sleep"
	}
	s += ": " + h.usage + ")"
	if h.protected {
		s += ", protected from being killed"
	}
	return s
}

// name identifies the process without saying what it holds.
func (h holder) name() string { return fmt.Sprintf("%d (%s)", h.PID, h.Command) }

// holderSearch finds the processes that hold a set of mounts.
type holderSearch struct {
	proc      string
	mountIDs  map[int]bool    // the mounts to remove
	known     map[int]bool    // all visible mounts
	points    []string        // the mount points of the mounts to remove, in any namespace
	devs      map[string]bool // devices to free: any open file on them counts, through any mount
	mountDevs map[string]bool // devices of the mounts to remove: files mapped from them need a closer check
	// detached matches files by device alone, for a file system without a visible mount. The search then stats every
	// open file, which may hang.
	detached bool
	btrfs    string // UUID; files on btrfs report a different device
	// locked lists the namespaces in which every process counts as a holder.
	locked map[string]bool

	sockets map[string]map[string]string // bound in one of the mounts, by network namespace: inode, path
}

// holders scans the process table.
func (s *holderSearch) holders() ([]holder, error) {
	list, err := process.List()
	if err != nil {
		return nil, err
	}
	keep := protectedPIDs(list)
	s.sockets = map[string]map[string]string{}
	var found []holder
	for _, p := range list {
		if p.State == 'Z' || p.State == 'X' {
			continue
		}
		if usage := s.inspectProcess(p.PID); usage != "" {
			found = append(found, holder{Process: p, usage: usage, protected: keep[p.PID]})
		}
	}
	return found, nil
}

// protectedPIDs returns the processes that a stop never kills: this one, its ancestors, PID 1,
// and any havend (in case another program is testing the agent).
func protectedPIDs(list []process.Process) map[int]bool {
	parents := map[int]int{}
	for _, p := range list {
		parents[p.PID] = p.Parent
	}
	keep := map[int]bool{1: true}
	for pid := os.Getpid(); pid > 0 && !keep[pid]; pid = parents[pid] {
		keep[pid] = true
	}
	for _, p := range list {
		if p.Command == "havend" {
			keep[p.PID] = true
		}
	}
	return keep
}

// inspectProcess describes how a process holds a mount; empty if it does not, has exited or is a
// kernel thread.
func (s *holderSearch) inspectProcess(pid int) string {
	dir := filepath.Join(s.proc, strconv.Itoa(pid))
	if len(s.locked) > 0 {
		if ns, err := os.Readlink(filepath.Join(dir, "ns/mnt")); err == nil && s.locked[ns] {
			return "is in a mount namespace where the mount is locked"
		}
	}
	for _, what := range []struct{ link, text string }{{"cwd", "has its working directory in "}, {"root", "has its root in "}, {"exe", "runs "}} {
		path := filepath.Join(dir, what.link)
		if text, err := os.Readlink(path); err == nil && s.leadsIntoMounts(path, text) {
			return what.text + text
		}
	}
	if usage := s.inspectFiles(dir); usage != "" {
		return usage
	}
	return s.inspectMappings(dir)
}

// leadsIntoMounts reports whether a /proc link leads into one of the mounts. It filters by path
// first, to avoid other file systems that may hang; the mount ID then decides.
func (s *holderSearch) leadsIntoMounts(link, text string) bool {
	if s.detached {
		return strings.HasPrefix(text, "/") && s.isOnDevice(link)
	}
	path := strings.TrimSuffix(text, " (deleted)")
	if !slices.ContainsFunc(s.points, func(point string) bool { return config.IsWithin(path, point) }) {
		return false
	}
	fd, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return errors.Is(err, unix.EPERM) // map_files needs root: rely on the path
	}
	defer unix.Close(fd)
	return s.mountIDs[mountIDOf(fmt.Sprintf("%s/thread-self/fdinfo/%d", s.proc, fd))]
}

// mountIDOf returns the mount ID of an open file; 0 if unknown.
func mountIDOf(fdinfo string) int {
	b, err := os.ReadFile(fdinfo)
	if err != nil {
		return 0
	}
	_, rest, ok := bytes.Cut(b, []byte("mnt_id:"))
	if !ok {
		return 0
	}
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	id, err := strconv.Atoi(strings.TrimSpace(string(line)))
	if err != nil {
		return 0
	}
	return id
}

// isOnDevice reports whether a file is on the device to free.
func (s *holderSearch) isOnDevice(link string) bool {
	var st unix.Stat_t
	if err := unix.Stat(link, &st); err == nil && s.devs[deviceNumber(st.Dev)] {
		return true
	}
	if s.btrfs == "" {
		return false
	}

	var sf unix.Statfs_t
	if err := unix.Statfs(link, &sf); err != nil || uint32(sf.Type) != unix.BTRFS_SUPER_MAGIC {
		return false
	}
	// The fsid is the XOR of the UUID's halves, with the subvolume in the lower word.
	id, err := hex.DecodeString(strings.ReplaceAll(s.btrfs, "-", ""))
	if err != nil || len(id) != 16 {
		return false
	}
	return uint32(sf.Fsid.Val[0]) == binary.BigEndian.Uint32(id)^binary.BigEndian.Uint32(id[8:])
}

func deviceNumber(dev uint64) string { return fmt.Sprintf("%d:%d", unix.Major(dev), unix.Minor(dev)) }

// inspectFiles checks the open files of a process.
func (s *holderSearch) inspectFiles(dir string) string {
	d, err := os.Open(filepath.Join(dir, "fd"))
	if err != nil {
		return ""
	}
	defer d.Close()
	names, _ := d.Readdirnames(-1) // a partial list will do
	for _, fd := range names {
		link := filepath.Join(dir, "fd", fd)
		text, err := os.Readlink(link)
		if err != nil {
			continue
		}
		if inode, ok := strings.CutPrefix(text, "socket:["); ok {
			if path, ok := s.boundSockets(dir)[strings.TrimSuffix(inode, "]")]; ok {
				return "has the socket " + path
			}
			continue
		}
		if !strings.HasPrefix(text, "/") {
			continue
		}

		id := mountIDOf(filepath.Join(dir, "fdinfo", fd))
		if s.mountIDs[id] {
			return "has open " + text
		}
		viaDetachedMount := s.detached || id != 0 && !s.known[id]
		if len(s.devs) > 0 && viaDetachedMount && s.isOnDevice(link) {
			return "has open " + text + ", whose mount is detached"
		}
	}
	return ""
}

// boundSockets returns a network namespace's unix sockets with a path in one of the mounts. Such sockets keep a mount
// busy without an open file.
func (s *holderSearch) boundSockets(dir string) map[string]string {
	ns, err := os.Readlink(filepath.Join(dir, "ns/net"))
	if err != nil {
		return nil
	}
	if m, ok := s.sockets[ns]; ok {
		return m
	}
	m := map[string]string{}
	s.sockets[ns] = m
	b, err := os.ReadFile(filepath.Join(dir, "net/unix"))
	if err != nil {
		return m
	}
	for line := range bytes.Lines(b) {
		// Num RefCount Protocol Flags Type St Inode Path
		f := strings.Fields(string(line))
		if len(f) < 8 {
			continue
		}
		path := strings.Join(f[7:], " ")
		if slices.ContainsFunc(s.points, func(point string) bool { return config.IsWithin(path, point) }) {
			m[f[6]] = path
		}
	}
	return m
}

// inspectMappings checks a process's memory mappings, which hold files even after they are closed.
func (s *holderSearch) inspectMappings(dir string) string {
	f, err := os.Open(filepath.Join(dir, "maps"))
	if err != nil {
		return ""
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		// address perms offset major:minor inode path
		f := strings.Fields(lines.Text())
		if len(f) < 6 || !strings.HasPrefix(f[5], "/") {
			continue
		}
		majorHex, minorHex, _ := strings.Cut(f[3], ":")
		major, majorErr := strconv.ParseUint(majorHex, 16, 32)
		minor, minorErr := strconv.ParseUint(minorHex, 16, 32)
		if majorErr != nil || minorErr != nil {
			continue
		}

		dev := fmt.Sprintf("%d:%d", major, minor)
		path := strings.Join(f[5:], " ")
		mayBeDetachedBtrfs := s.detached && s.btrfs != "" && major == 0
		candidate := s.mountDevs[dev] || mayBeDetachedBtrfs
		if s.devs[dev] || candidate && s.leadsIntoMounts(filepath.Join(dir, "map_files", trimZeros(f[0])), path) {
			return "has mapped " + path
		}
	}
	return ""
}

// trimZeros writes a range of addresses as map_files names it.
func trimZeros(r string) string {
	from, to, _ := strings.Cut(r, "-")
	a, err := strconv.ParseUint(from, 16, 64)
	b, err2 := strconv.ParseUint(to, 16, 64)
	if err != nil || err2 != nil {
		return r
	}
	return fmt.Sprintf("%x-%x", a, b)
}

// kernelHolders lists the kernel's own uses of files below the mount points. No signal frees those.
func (a *Agent) kernelHolders(points []string, views []view) []string {
	inside := func(path string) bool {
		return slices.ContainsFunc(points, func(point string) bool { return config.IsWithin(path, point) })
	}
	var found []string
	add := func(format string, args ...any) {
		if s := fmt.Sprintf(format, args...); !slices.Contains(found, s) {
			found = append(found, s)
		}
	}

	for _, file := range []string{"fs/nfsd/exports", "fs/nfs/exports", "net/rpc/nfsd.export/content"} {
		for _, path := range leadingPaths(filepath.Join(a.Proc, file)) {
			if inside(path) {
				add("the NFS server exports %s (stop it first: in the group's line it belongs after the file system)", path)
			}
		}
	}
	for _, path := range leadingPaths(filepath.Join(a.Proc, "swaps")) {
		if inside(path) {
			add("%s is in use as swap", path)
		}
	}
	backing, _ := filepath.Glob(filepath.Join(a.Sys, "block/loop*/loop/backing_file"))
	for _, file := range backing {
		if b, err := os.ReadFile(file); err == nil && inside(strings.TrimSpace(string(b))) {
			add("the loop device /dev/%s is backed by %s", filepath.Base(filepath.Dir(filepath.Dir(file))), strings.TrimSpace(string(b)))
		}
	}
	for _, v := range views {
		for _, m := range v.mounts {
			if m.FSType != "overlay" {
				continue
			}
			for _, o := range strings.FieldsFunc(m.SuperOptions, func(r rune) bool { return r == ',' || r == ':' || r == '=' }) {
				if inside(mountinfo.Unescape(o)) {
					add("the overlay on %s uses %s", v.describe(m), mountinfo.Unescape(o))
				}
			}
		}
	}
	return found
}

// leadingPaths returns the unescaped paths that begin the lines of a /proc file.
func leadingPaths(path string) []string {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil // not in this kernel
	}
	var words []string
	for line := range bytes.Lines(b) {
		if f := strings.Fields(string(line)); len(f) > 0 && strings.HasPrefix(f[0], "/") {
			words = append(words, mountinfo.Unescape(f[0]))
		}
	}
	return words
}

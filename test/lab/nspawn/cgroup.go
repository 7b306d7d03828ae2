package nspawn

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

// cgroup holds the control groups of one host: one in the v2 hierarchy with all
// its processes, and one in systemd's v1 hierarchy if that exists.
// systemd-nspawn creates its groups below them. Without this, each systemd
// would mistake the other hosts' services for its own.
type cgroup struct {
	dirs []string // version 2's first
}

// hierarchies returns the mount points of the cgroup hierarchies, v2 first.
func hierarchies() ([]string, error) {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return nil, err
	}
	var list []string
	foundV2 := false
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		switch {
		case len(fields) < 4:
		case fields[2] == "cgroup2" && !foundV2:
			foundV2 = true
			list = slices.Insert(list, 0, fields[1])
		case fields[2] == "cgroup" && slices.Contains(strings.Split(fields[3], ","), "name=systemd"):
			list = append(list, fields[1])
		}
	}
	if !foundV2 {
		return nil, errors.New("control groups of version 2 are not mounted: mount -t cgroup2 none /sys/fs/cgroup/unified")
	}
	return list, nil
}

func newCgroup(trees []string, name string) (*cgroup, error) {
	g := &cgroup{}
	for _, tree := range trees {
		g.dirs = append(g.dirs, filepath.Join(tree, name))
	}
	for _, dir := range append(slices.Clone(g.dirs), g.scriptsDir()) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, fmt.Errorf("make a control group: %w", err)
		}
	}
	return g, nil
}

// scriptsDir is the group of the scripts that are run in the host from outside.
func (g *cgroup) scriptsDir() string { return filepath.Join(g.dirs[0], "scripts") }

// join starts a child in the scripts' cgroup.
func (g *cgroup) join(attributes *syscall.SysProcAttr, start func() error) error {
	dir, err := os.Open(g.scriptsDir())
	if err != nil {
		return err
	}
	defer dir.Close()
	attributes.UseCgroupFD = true
	attributes.CgroupFD = int(dir.Fd())
	return start()
}

// kill kills all processes of the group, even frozen ones.
func (g *cgroup) kill() error {
	return os.WriteFile(filepath.Join(g.dirs[0], "cgroup.kill"), []byte("1"), 0)
}

// freeze freezes or thaws the group and waits until that has taken effect.
func (g *cgroup) freeze(frozen bool) error {
	value := "0"
	if frozen {
		value = "1"
	}
	if err := os.WriteFile(filepath.Join(g.dirs[0], "cgroup.freeze"), []byte(value), 0); err != nil {
		return err
	}
	return g.await("frozen " + value)
}

// awaitEmpty waits up to 5 s for the group to become empty.
func (g *cgroup) awaitEmpty() { _ = g.await("populated 0") }

// await waits for a line of cgroup.events.
func (g *cgroup) await(line string) error {
	for range 1000 {
		events, err := os.ReadFile(filepath.Join(g.dirs[0], "cgroup.events"))
		if err != nil {
			return err
		}
		if bytes.Contains(events, []byte(line)) {
			return nil
		}
		time.Sleep(5 * time.Millisecond)
	}
	return fmt.Errorf("its control group is not %q within 5 s", line)
}

// remove removes the groups and those that were made below.
func (g *cgroup) remove() {
	for _, top := range g.dirs {
		var dirs []string
		_ = filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, path)
			}
			return nil
		})
		for _, dir := range slices.Backward(dirs) { // children first
			_ = os.Remove(dir)
		}
	}
}

// startChild starts a program that dies with this one. Pdeathsig fires when the
// parent thread exits, so all are started from a thread that never does.
func startChild(cmd *exec.Cmd) error {
	result := make(chan error)
	starter <- func() { result <- cmd.Start() }
	return <-result
}

var starter = func() chan<- func() {
	work := make(chan func())
	go func() {
		runtime.LockOSThread()
		for f := range work {
			f()
		}
	}()
	return work
}()

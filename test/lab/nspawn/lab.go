package nspawn

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"haven/test/lab"
	"haven/test/lab/image"
	"haven/test/lab/scenario"
	"haven/test/support/machine"
)

// basePackages are installed on every host, in addition to the scenario's.
var basePackages = []string{"systemd", "systemd-sysv", "dbus", "iproute2", "procps", "iputils-ping"}

// Lab is a network of containers.
type Lab struct {
	topology    scenario.Topology
	root        string   // Debian's tree
	layers      []string // the lower layers of every host's overlay; root is the last
	dir         string
	hierarchies []string // of control groups
	guard       *guard
	links       []*lab.Ethernet
	hosts       []*Host

	closeOnce sync.Once
	closeErr  error
}

var _ scenario.Lab = (*Lab)(nil)

// Volume is a directory that survives a power cut, and is a mount point.
type Volume struct {
	Path string
	// Shared makes it one directory for all hosts, like network storage that no fault affects. Otherwise each node has
	// a file system of its own there (a tmpfs), which starts with the tree's files.
	Shared bool
	// Size, in bytes, makes each node's file system an ext4 on a loop device, which can fill up and which fsfreeze(8)
	// can block. It does not apply to a shared volume.
	Size int64
	// Source is an existing directory of this machine that a shared volume shows, read-only. Without it, a shared volume
	// starts empty.
	Source string
}

// Open builds a lab and boots its hosts in parallel. It installs missing tools
// with apt-get and builds the root tree on first use.
func Open(ctx context.Context, t scenario.Topology, volumes ...Volume) (_ *Lab, err error) {
	if err := machine.Probe(machine.Root); err != nil {
		return nil, fmt.Errorf("a lab of systemd containers needs root (%w): use sudo, or docker run --privileged", err)
	}
	if t.SharedDisk.Target != "" {
		return nil, errors.New("hosts of the systemd lab have no shared disk: play it in the kernel lab")
	}
	err = image.Install(ctx, os.Stderr,
		image.Program{Name: "systemd-nspawn", Package: "systemd-container"},
		image.Program{Name: "mmdebstrap", Package: "mmdebstrap"})
	if err != nil {
		return nil, err
	}

	l := &Lab{topology: t}
	defer func() {
		if err != nil {
			l.Close()
		}
	}()
	if err := l.prepareLayers(ctx); err != nil {
		return nil, err
	}
	l.hierarchies, err = hierarchies()
	if err != nil {
		return nil, err
	}
	l.dir, err = makeLabDir()
	if err != nil {
		return nil, err
	}
	l.guard, err = newGuard(l.dir, filepath.Base(l.dir), l.hierarchies)
	if err != nil {
		return nil, errors.Join(err, os.Remove(l.dir))
	}

	for range t.Links {
		link, err := lab.NewEthernet()
		if err != nil {
			return nil, err
		}
		l.links = append(l.links, link)
	}
	for i, name := range t.Hosts() {
		h := &Host{lab: l, name: name, number: i + 1, dir: filepath.Join(l.dir, name), cut: make([]bool, t.Links)}
		for _, v := range volumes {
			if v.Shared || i < len(t.Nodes) {
				h.volumes = append(h.volumes, v)
			}
		}
		if err := errors.Join(h.install(), h.mountVolumes()); err != nil {
			return nil, fmt.Errorf("prepare the disk of %s: %w", name, err)
		}
		l.hosts = append(l.hosts, h)
		if err := h.addDisks(ctx); err != nil {
			return nil, err
		}
	}
	return l, l.bootAll(ctx)
}

// prepareLayers finds the hosts' software in the cache, or installs it there.
func (l *Lab) prepareLayers(ctx context.Context) (err error) {
	if l.topology.MySQL {
		layer, err := image.MySQL(ctx)
		if err != nil {
			return err
		}
		l.layers = append(l.layers, layer)
	}
	l.root, err = image.Root(ctx, l.topology.Debian, append(basePackages, l.topology.Packages...))
	l.layers = append(l.layers, l.root)
	return err
}

// needsCgroupV2 reports whether the hosts' systemd is 256 or later. It refuses to boot with cgroup v1,
// which systemd-nspawn chooses on a machine that has both.
func (l *Lab) needsCgroupV2() bool { return len(l.topology.Debian) > 0 && l.topology.Debian[0] >= 13 }

// bootAll boots all hosts at the same time.
func (l *Lab) bootAll(ctx context.Context) error {
	booted := make(chan error)
	for _, h := range l.hosts {
		go func() { booted <- h.PowerOn(ctx) }()
	}
	var failures []error
	for range l.hosts {
		failures = append(failures, <-booted)
	}
	return errors.Join(failures...)
}

// Host is the named host.
func (l *Lab) Host(name string) (scenario.Host, error) {
	if h := l.Container(name); h != nil {
		return h, nil
	}
	return nil, fmt.Errorf("the lab has no host %s", name)
}

// Container is like Host, but returns the concrete type, or nil.
func (l *Lab) Container(name string) *Host {
	for _, h := range l.hosts {
		if h.name == name {
			return h
		}
	}
	return nil
}

// Close ends every host and removes everything.
func (l *Lab) Close() error {
	l.closeOnce.Do(func() {
		var all sync.WaitGroup
		for _, h := range l.hosts {
			all.Go(func() { _ = h.PowerCut() })
		}
		all.Wait()
		for _, h := range l.hosts {
			h.removeDisks()
		}
		for _, link := range l.links {
			link.Close()
		}
		if l.guard != nil {
			l.closeErr = l.guard.close()
		}
	})
	return l.closeErr
}

// makeLabDir creates the directory for the hosts' disks. It prefers memory, so
// that daemons do not slow each other down on a shared disk.
func makeLabDir() (string, error) {
	const (
		shm     = "/dev/shm"
		minFree = 2 << 30
	)
	base := os.TempDir()
	var s unix.Statfs_t
	err := unix.Statfs(shm, &s)
	if err == nil && s.Type == unix.TMPFS_MAGIC && s.Bavail*uint64(s.Bsize) >= minFree {
		base = shm
	}
	return os.MkdirTemp(base, "haven-nspawn-")
}

package vm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/test/lab/image"
	"haven/test/lab/scenario"
)

// basePackages are installed on every machine, in addition to the scenario's.
var basePackages = []string{"systemd", "systemd-sysv", "dbus", "udev", "kmod", "iproute2", "procps", "e2fsprogs"}

// Options are the settings of a lab that do not come from the scenario.
type Options struct {
	Memory int                  // of each machine, in MiB; 0: 512
	Dir    string               // of the lab's files, which are large; empty: the directory for temporary files
	Log    func(string, ...any) // reports progress; may be nil
	// Modules is a directory of modules (*.ko) for the lab's kernel, which take precedence over its own; may be empty.
	Modules string
	// InstructionClock makes the clocks of nodes and witnesses advance by a nanosecond for each instruction, and with the
	// real time only while they are idle. Their own measurements then leave out the cost of the emulation. Such clocks
	// drift apart by minutes, so a cluster should have only one member. Clients keep the real time.
	InstructionClock bool
}

// Lab is a network of virtual machines.
type Lab struct {
	options    Options
	topology   scenario.Topology
	program    string // path of this executable
	kernel     *kernel
	network    *network
	dir        string
	unlock     func()
	unlockLabs func()
	machines   []*Machine

	strip        []net.Listener
	pendingBoots sync.WaitGroup  // boots started by the power strip
	ctx          context.Context // ends when the lab is closed
	cancel       context.CancelFunc

	closeOnce sync.Once
	closeErr  error
}

// Open builds a lab and boots its machines, all at once. It waits until no other
// lab runs on this machine: emulated processors need the real ones. It needs
// root: for packages that are missing, and for the taps.
func Open(ctx context.Context, t scenario.Topology, o Options) (_ *Lab, err error) {
	if os.Getuid() != 0 {
		return nil, errors.New("a lab of virtual machines needs root")
	}
	if o.Memory == 0 {
		o.Memory = 512
	}
	if o.Log == nil {
		o.Log = func(string, ...any) {}
	}
	if err := setPath(); err != nil {
		return nil, err
	}

	l := &Lab{options: o, topology: t}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			l.Close()
		}
	}()
	l.program, err = os.Executable()
	if err != nil {
		return nil, err
	}
	err = image.Install(ctx, os.Stderr,
		image.Program{Name: "qemu-system-x86_64", Package: "qemu-system-x86"},
		image.Program{Name: "qemu-img", Package: "qemu-utils"},
		image.Program{Name: "mke2fs", Package: "e2fsprogs"},
		image.Program{Name: "mmdebstrap", Package: "mmdebstrap"})
	if err != nil {
		return nil, err
	}
	debian := image.DefaultRelease
	if len(l.topology.Debian) > 0 {
		debian = l.topology.Debian[0]
	}
	l.kernel, err = findKernel(ctx, debian, kernelFlavor(t), o.Modules)
	if err != nil {
		return nil, err
	}
	root, err := l.rootImage(ctx)
	if err != nil {
		return nil, err
	}

	if err := l.lockLabs(ctx); err != nil {
		return nil, err
	}
	if err := l.makeDir(ctx); err != nil {
		return nil, err
	}
	l.network, err = newNetwork(t.Links)
	if err != nil {
		return nil, err
	}
	for i, name := range t.Hosts() {
		m := &Machine{
			lab: l, name: name, number: i + 1, client: slices.Contains(t.Clients, name),
			dir: filepath.Join(l.dir, name), cut: make([]bool, t.Links),
		}
		if err := m.makeDisks(ctx, root, diskSizes(t, name)); err != nil {
			return nil, fmt.Errorf("make the disks of %s: %w", name, err)
		}
		l.machines = append(l.machines, m)
	}

	if err := l.openStrip(); err != nil {
		return nil, err
	}
	if err := l.bootAll(ctx); err != nil {
		return nil, err
	}
	return l, l.equip(ctx)
}

// equip gives the running machines their fence agent and their shared disk.
func (l *Lab) equip(ctx context.Context) error {
	if err := l.shareDisk(ctx); err != nil {
		return fmt.Errorf("set up the shared disk: %w", err)
	}
	return l.putFenceStrip(ctx)
}

// lockLabs waits for the end of any other lab.
func (l *Lab) lockLabs(ctx context.Context) (err error) {
	dir, err := cacheDir("")
	if err != nil {
		return err
	}
	timer := time.AfterFunc(time.Second, func() {
		l.options.Log("waiting for the end of another lab of virtual machines")
	})
	defer timer.Stop()
	l.unlockLabs, err = image.Lock(ctx, filepath.Join(dir, "lab.lock"))
	return err
}

// bootAll boots all machines at the same time.
func (l *Lab) bootAll(ctx context.Context) error {
	begin := time.Now()
	failures := make([]error, len(l.machines))
	var all sync.WaitGroup
	for i, m := range l.machines {
		all.Go(func() {
			failures[i] = m.PowerOn(ctx)
			if failures[i] == nil {
				l.options.Log("%s has booted in %.1f s", m.name, time.Since(begin).Seconds())
			}
		})
	}
	all.Wait()
	return errors.Join(failures...)
}

// Host implements scenario.Lab.
func (l *Lab) Host(name string) (scenario.Host, error) {
	for _, m := range l.machines {
		if m.name == name {
			return m, nil
		}
	}
	return nil, fmt.Errorf("the lab has no host %s", name)
}

// Namespace is where the bridges of the links are: link1, link2, …
func (l *Lab) Namespace() netns.NsHandle { return l.network.ns }

// Dial connects to a TCP port of a machine, from the first address of its link. address is numeric: 10.77.1.14:80.
func (l *Lab) Dial(ctx context.Context, address string) (conn net.Conn, err error) {
	err = inThread(func() (err error) {
		if err := netns.Set(l.network.ns); err != nil {
			return err
		}
		conn, err = new(net.Dialer).DialContext(ctx, "tcp4", address)
		return err
	})
	return conn, err
}

// Close implements scenario.Lab.
func (l *Lab) Close() error {
	l.closeOnce.Do(func() {
		var failures []error
		l.cancel()
		for _, listener := range l.strip {
			failures = append(failures, listener.Close())
		}
		l.pendingBoots.Wait()
		for _, m := range l.machines {
			failures = append(failures, m.PowerCut())
		}
		if l.network != nil {
			l.network.close()
		}
		if l.dir != "" {
			failures = append(failures, os.RemoveAll(l.dir))
			l.unlock()
		}
		if l.unlockLabs != nil {
			l.unlockLabs()
		}
		l.closeErr = errors.Join(failures...)
	})
	return l.closeErr
}

const dirPrefix = "haven-vm-"

// makeDir makes the directory of this lab, and removes those of labs that were killed.
func (l *Lab) makeDir(ctx context.Context) (err error) {
	base := l.options.Dir
	if base == "" {
		base = os.TempDir()
	}
	old, err := filepath.Glob(filepath.Join(base, dirPrefix+"*"))
	if err != nil {
		return err
	}
	for _, dir := range old {
		f, err := os.Open(filepath.Join(dir, "lock"))
		if err != nil {
			continue // it is not ours, or just being made or removed
		}
		if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil { // its owner is gone
			_ = os.RemoveAll(dir)
		}
		f.Close()
	}

	l.dir, err = os.MkdirTemp(base, dirPrefix)
	if err != nil {
		return err
	}
	l.unlock, err = image.Lock(ctx, filepath.Join(l.dir, "lock"))
	if err != nil {
		l.unlock = func() {}
	}
	return err
}

// makeDisks creates the root disk as an overlay of the shared image, and the scenario's empty disks.
func (m *Machine) makeDisks(ctx context.Context, root string, sizes []int64) error {
	if err := os.Mkdir(m.dir, 0o755); err != nil {
		return err
	}
	_, err := runCommand(ctx, time.Minute, m.dir, "qemu-img", "create", "-q", "-f", "qcow2", "-b", root, "-F", "raw", "root.qcow2")
	if err != nil {
		return err
	}
	for i, size := range sizes {
		file := filepath.Join(m.dir, diskName(i))
		f, err := os.Create(file)
		if err == nil {
			err = errors.Join(f.Truncate(size), f.Close())
		}
		if err != nil {
			return err
		}
		m.disks = append(m.disks, file)
	}
	return nil
}

// rootSpare is the free space of a root disk, in bytes.
const rootSpare = 512 << 20

// rootImage is the ext4 image of a root tree with the topology's packages, made once.
func (l *Lab) rootImage(ctx context.Context) (string, error) {
	t := l.topology
	tree, err := image.Root(ctx, t.Debian, append(slices.Clone(basePackages), t.Packages...))
	if err != nil {
		return "", err
	}
	if t.SELinux != "" {
		return labelledImage(ctx, tree, t.SELinux, l.kernel)
	}
	dir, err := cacheDir("disks")
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, filepath.Base(tree)+".ext4")
	unlock, err := image.Lock(ctx, file+".lock")
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(file); err == nil {
		return file, nil
	}
	if err := makeImage(ctx, tree, file, rootSpare); err != nil {
		return "", fmt.Errorf("make a disk of %s: %w", tree, err)
	}
	return file, nil
}

// setPath adds the sbin directories to PATH, for mke2fs and others.
func setPath() error {
	path := filepath.SplitList(os.Getenv("PATH"))
	for _, dir := range []string{"/usr/sbin", "/sbin"} {
		if !slices.Contains(path, dir) {
			path = append(path, dir)
		}
	}
	return os.Setenv("PATH", strings.Join(path, ":"))
}

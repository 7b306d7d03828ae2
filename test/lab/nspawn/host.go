package nspawn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/test/lab"
	"haven/test/lab/image"
	"haven/test/lab/scenario"
)

// bootTimeout is how long a host may take to boot on a busy machine.
const bootTimeout = 2 * time.Minute

// exitReboot is the exit code of systemd-nspawn --keep-unit when the host
// reboots.
const exitReboot = 133

// Host is one container.
type Host struct {
	lab     *Lab
	name    string
	number  int // from 1
	dir     string
	volumes []Volume
	disks   []*disk

	mu          sync.Mutex
	cut         []bool     // links whose cable is out
	isUnpowered bool       // the power is cut, so a reboot that was under way does not go on
	container   *container // nil: it has never been on
}

// container is the state of one boot of a host.
type container struct {
	nspawn  *exec.Cmd
	network netns.NsHandle
	cgroup  *cgroup
	notify  *net.UnixConn
	leader  int           // process 1 as seen from here; it is known when started is closed
	started chan struct{} // closed when the container exists
	ready   chan struct{} // closed when systemd has started everything
	exited  chan struct{} // closed after cleanup
}

func (p *container) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// Name is the host's name.
func (h *Host) Name() string { return h.name }

// install creates the host's overlay with its host-specific files.
func (h *Host) install() error {
	for _, dir := range []string{"upper", "work", "root"} {
		if err := os.MkdirAll(filepath.Join(h.dir, dir), 0o755); err != nil {
			return err
		}
	}
	etc := filepath.Join(h.dir, "upper", "etc")
	if err := os.Mkdir(etc, 0o755); err != nil {
		return err
	}
	for name, text := range map[string]string{
		"hostname":   h.name + "\n",
		"hosts":      h.lab.topology.EtcHosts(),
		"machine-id": fmt.Sprintf("%032x\n", 0x7700+h.number),
	} {
		if err := os.WriteFile(filepath.Join(etc, name), []byte(text), 0o644); err != nil {
			return err
		}
	}

	if h.lab.topology.MySQL {
		if err := image.ConfigureMySQL(filepath.Join(h.dir, "upper")); err != nil {
			return err
		}
	}
	return errors.Join(h.disableServices(etc), maskConsoleUnits(etc))
}

// maskConsoleUnits masks the units that wait for a person at the console. Each would take one of the machine's inotify
// instances, whose number limits how many hosts can run. etc is that of the upper layer.
func maskConsoleUnits(etc string) error {
	dir := filepath.Join(etc, "systemd", "system")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, unit := range []string{"console-getty.service", "systemd-ask-password-console.path", "systemd-ask-password-wall.path"} {
		if err := os.Symlink(os.DevNull, filepath.Join(dir, unit)); err != nil {
			return err
		}
	}
	return nil
}

// disableServices hides what Debian's packages have enabled: the cluster starts it. etc is that of the upper layer.
func (h *Host) disableServices(etc string) error {
	for _, pattern := range []string{"systemd/system/*.wants", "systemd/system/*.requires", "rc?.d"} {
		found, err := filepath.Glob(filepath.Join(h.lab.root, "etc", pattern))
		if err != nil {
			return err
		}
		for _, below := range found {
			dir := filepath.Join(etc, strings.TrimPrefix(below, filepath.Join(h.lab.root, "etc")))
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			// An opaque directory hides the content of the lower layer.
			if err := unix.Setxattr(dir, "trusted.overlay.opaque", []byte("y"), 0); err != nil {
				return fmt.Errorf("hide what is below %s: %w", dir, err)
			}
		}
	}
	return nil
}

func (h *Host) volumeDir(i int) string {
	if h.volumes[i].Shared {
		return filepath.Join(h.lab.dir, "shared", h.volumes[i].Path)
	}
	return filepath.Join(h.dir, "volume-"+strconv.Itoa(i))
}

// mountVolumes mounts each of the host's own volumes, and copies the tree's files into it. The guard unmounts them.
func (h *Host) mountVolumes() error {
	const script = `set -e
dir=$1 files=$2 size=$3
if [ "$size" = 0 ]; then
	mount -t tmpfs -o mode=755 haven "$dir"
else
	truncate --size "$size" "$dir.ext4"
	mkfs.ext4 -q "$dir.ext4"
	mount -o loop "$dir.ext4" "$dir"
fi
[ ! -d "$files" ] || cp -a "$files/." "$dir"`
	for i, v := range h.volumes {
		if err := os.MkdirAll(h.volumeDir(i), 0o755); err != nil {
			return err
		}
		if v.Shared {
			continue
		}
		out, err := exec.Command("/bin/sh", "-c", script, "sh", h.volumeDir(i), h.lab.root+v.Path, strconv.FormatInt(v.Size, 10)).CombinedOutput()
		if err != nil {
			return fmt.Errorf("make a file system for %s: %w: %s", v.Path, err, out)
		}
	}
	return nil
}

// launchScript mounts the host's overlay, in the mount namespace of the shell that
// then becomes systemd-nspawn. The arguments are the layers, the host's directory,
// the control groups with a : after each, and systemd-nspawn's own.
const launchScript = `set -e
layers=$1 dir=$2 groups=$3
shift 3
IFS=:
for group in $groups; do echo $$ >"$group/cgroup.procs"; done
mount -t overlay haven -o "lowerdir=$layers,upperdir=$dir/upper,workdir=$dir/work" "$dir/root"
exec systemd-nspawn "$@"`

// PowerOn boots the host and waits until systemd has finished starting up.
func (h *Host) PowerOn(ctx context.Context) error {
	h.mu.Lock()
	h.isUnpowered = false
	h.mu.Unlock()
	return h.start(ctx)
}

// start boots a host that has power.
func (h *Host) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, bootTimeout)
	defer cancel()
	h.awaitShutdown(ctx)
	p, err := h.boot()
	if err != nil {
		_ = h.PowerCut()
		return fmt.Errorf("boot %s: %w", h.name, err)
	}
	select {
	case <-p.ready:
		return nil
	case <-p.exited:
		return fmt.Errorf("boot %s: it ended at once; its console says:\n%s", h.name, tail(h.Console()))
	case <-ctx.Done():
		err := fmt.Errorf("boot %s: %w; its console says:\n%s", h.name, ctx.Err(), tail(h.Console()))
		_ = h.PowerCut()
		return err
	}
}

// awaitShutdown waits for the cleanup of a host that has powered itself off:
// its systemd exits a moment before the rest.
func (h *Host) awaitShutdown(ctx context.Context) {
	h.mu.Lock()
	p := h.container
	h.mu.Unlock()
	if p == nil {
		return
	}
	select {
	case <-p.started:
	default:
		return
	}
	if isAlive(p.leader) {
		return
	}
	select {
	case <-p.exited:
	case <-ctx.Done():
	}
}

func (h *Host) boot() (_ *container, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.container != nil && !h.container.hasExited() {
		return nil, errors.New("it is already on")
	}
	if h.isUnpowered {
		return nil, errors.New("its power is cut")
	}

	p := &container{
		network: netns.None(),
		started: make(chan struct{}),
		ready:   make(chan struct{}),
		exited:  make(chan struct{}),
	}
	defer func() {
		if err != nil {
			p.release(h)
		}
	}()
	p.cgroup, err = newCgroup(h.lab.hierarchies, filepath.Base(h.lab.dir)+"-"+h.name)
	if err != nil {
		return nil, err
	}
	if err := h.connect(p); err != nil {
		return nil, err
	}

	socket := filepath.Join(h.dir, "notify")
	_ = os.Remove(socket)
	p.notify, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return nil, fmt.Errorf("listen to systemd: %w", err)
	}
	console, err := os.OpenFile(h.consoleFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer console.Close()

	p.nspawn = h.nspawnCommand(p, socket)
	p.nspawn.Stdout = console
	p.nspawn.Stderr = console
	if err := startChild(p.nspawn); err != nil {
		return nil, fmt.Errorf("start systemd-nspawn: %w", err)
	}
	h.container = p
	go p.listen()
	go h.supervise(p)
	return p, nil
}

// nspawnCommand returns the command that runs the container.
func (h *Host) nspawnCommand(p *container, notifySocket string) *exec.Cmd {
	cmd := exec.Command("/bin/sh", "-c", launchScript, "sh",
		strings.Join(h.lab.layers, ":"), h.dir, strings.Join(p.cgroup.dirs, ":"),
		"--quiet", "--boot", "--register=no", "--keep-unit", "--notify-ready=yes",
		"--directory="+filepath.Join(h.dir, "root"), "--machine="+h.name,
		fmt.Sprintf("--network-namespace-path=/proc/%d/fd/%d", os.Getpid(), int(p.network)),
		"--resolv-conf=off", "--timezone=off", "--link-journal=no", "--console=read-only",
		// havend's unit and the agents need these.
		"--capability=CAP_NET_ADMIN,CAP_IPC_LOCK,CAP_SYS_NICE,CAP_SYS_RESOURCE",
		// A rehearsal records the files that it opens, as on a machine.
		"--system-call-filter=fanotify_init fanotify_mark")
	for i, v := range h.volumes {
		option := "--bind=" + h.volumeDir(i)
		if v.Source != "" {
			option = "--bind-ro=" + v.Source
		}
		cmd.Args = append(cmd.Args, option+":"+v.Path)
	}
	cmd.Args = append(cmd.Args, h.diskOptions()...)
	cmd.Env = []string{
		"PATH=" + lab.HostPath, "TERM=dumb",
		"NOTIFY_SOCKET=" + notifySocket,
		"SYSTEMD_NSPAWN_API_VFS_WRITABLE=network", // /proc/sys/net, as on a machine
	}
	if h.lab.needsCgroupV2() {
		cmd.Env = append(cmd.Env, "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Unshareflags: unix.CLONE_NEWNS, // the overlay ends with the container
		Setpgid:      true,             // Ctrl-C is for the program, which then cleans up
		Pdeathsig:    syscall.SIGKILL,
	}
	return cmd
}

// supervise cleans up when the container has exited, and boots it again after a reboot.
func (h *Host) supervise(p *container) {
	_ = p.nspawn.Wait()
	_ = p.cgroup.kill() // in case only systemd-nspawn has died
	p.cgroup.awaitEmpty()
	p.release(h)
	close(p.exited)
	if p.nspawn.ProcessState.ExitCode() == exitReboot {
		_ = h.start(context.Background())
	}
}

// connect gives the host its network.
func (h *Host) connect(p *container) (err error) {
	p.network, err = lab.NewNetwork()
	if err != nil {
		return err
	}
	for i, link := range h.lab.links {
		link.Unplug(h.name) // the kernel destroys a namespace asynchronously, so its old port may still exist
		address, _ := h.lab.topology.Address(h.name, i+1)
		mac := net.HardwareAddr{0x02, 0x77, 0, 0, byte(i), byte(10 + h.number)}
		prefix := netip.PrefixFrom(address, scenario.Prefix(i+1).Bits())
		if err := link.Plug(h.name, p.network, scenario.InterfaceName(i+1), mac, prefix); err != nil {
			return fmt.Errorf("connect it to link %d: %w", i+1, err)
		}
		if h.cut[i] {
			if err := link.SetPort(h.name, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// listen reads the sd_notify(3) messages of systemd-nspawn and the container's
// systemd.
func (p *container) listen() {
	buffer := make([]byte, 4096)
	for {
		n, err := p.notify.Read(buffer)
		if err != nil {
			return
		}
		for line := range strings.SplitSeq(string(buffer[:n]), "\n") {
			key, value, _ := strings.Cut(line, "=")
			switch {
			case key == "X_NSPAWN_LEADER_PID" && p.leader == 0:
				p.leader, _ = strconv.Atoi(value)
				close(p.started)
			case key == "READY" && p.leader != 0:
				select {
				case <-p.ready:
				default:
					close(p.ready)
				}
			}
		}
	}
}

// release frees the resources of a boot.
func (p *container) release(h *Host) {
	for _, link := range h.lab.links {
		link.Unplug(h.name)
	}
	if p.notify != nil {
		p.notify.Close()
	}
	if p.network.IsOpen() {
		p.network.Close()
	}
	if p.cgroup != nil {
		p.cgroup.remove()
	}
}

// PowerCut implements scenario.Host.
func (h *Host) PowerCut() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isUnpowered = true
	p := h.container
	if p == nil || p.hasExited() {
		return nil
	}
	// The cables first: no last packet, such as a connection reset, may get out.
	for _, link := range h.lab.links {
		_ = link.SetPort(h.name, false)
	}
	if err := p.cgroup.kill(); err != nil {
		return fmt.Errorf("cut the power of %s: %w", h.name, err)
	}
	_ = h.signalDiskServers(syscall.SIGCONT) // a process that waits for a disk cannot exit
	<-p.exited
	return nil
}

// Pause freezes all processes of the host.
func (h *Host) Pause() error { return h.freeze(true) }

// Resume undoes Pause.
func (h *Host) Resume() error { return h.freeze(false) }

func (h *Host) freeze(frozen bool) error {
	p, err := h.currentBoot()
	if err != nil {
		return err
	}
	if err := p.cgroup.freeze(frozen); err != nil {
		return fmt.Errorf("freeze or thaw %s: %w", h.name, err)
	}
	return nil
}

// currentBoot returns the current boot, or scenario.ErrOff.
func (h *Host) currentBoot() (*container, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.container == nil || h.container.hasExited() {
		return nil, fmt.Errorf("%s: %w", h.name, scenario.ErrOff)
	}
	return h.container, nil
}

// Cut implements scenario.Host.
func (h *Host) Cut(link int) error { return h.setCable(link, false) }

// Join implements scenario.Host.
func (h *Host) Join(link int) error { return h.setCable(link, true) }

func (h *Host) setCable(link int, plugged bool) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if link < 1 || link > len(h.lab.links) {
		return fmt.Errorf("%s has no link %d", h.name, link)
	}
	h.cut[link-1] = !plugged
	if h.container == nil || h.container.hasExited() {
		return nil
	}
	return h.lab.links[link-1].SetPort(h.name, plugged)
}

// Run runs a script in the host.
func (h *Host) Run(ctx context.Context, script string) (string, int, error) {
	p, err := h.currentBoot()
	if err != nil {
		return "", -1, err
	}
	return p.run(ctx, h, nil, script)
}

// Put writes a file in the host.
func (h *Host) Put(ctx context.Context, path string, content []byte, mode os.FileMode) error {
	p, err := h.currentBoot()
	if err != nil {
		return err
	}
	out, code, err := p.run(ctx, h, content, lab.WriteFileScript, path, fmt.Sprintf("%o", mode.Perm()))
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d: %s", code, strings.TrimSpace(out))
	}
	if err != nil {
		return fmt.Errorf("write %s on %s: %w", path, h.name, err)
	}
	return nil
}

// Dial opens a TCP connection from the host, to a numeric address. The host's power must not be cut meanwhile.
func (h *Host) Dial(ctx context.Context, dialer net.Dialer, address string) (net.Conn, error) {
	p, err := h.currentBoot()
	if err != nil {
		return nil, err
	}
	return lab.Dial(ctx, p.network, dialer, address)
}

// Listen opens a TCP port of the host, at a numeric address. The host's power must not be cut meanwhile.
func (h *Host) Listen(ctx context.Context, address string) (net.Listener, error) {
	p, err := h.currentBoot()
	if err != nil {
		return nil, err
	}
	return lab.Listen(ctx, p.network, address)
}

// Path returns the name by which this program reaches a file of the host, until its power is cut.
// The file's name must not lead through an absolute symbolic link.
func (h *Host) Path(file string) (string, error) {
	p, err := h.currentBoot()
	if err != nil {
		return "", err
	}
	select {
	case <-p.started:
		return fmt.Sprintf("/proc/%d/root%s", p.leader, file), nil
	default:
		return "", fmt.Errorf("%s: %w", h.name, scenario.ErrOff)
	}
}

// run runs a script in the container.
func (p *container) run(ctx context.Context, h *Host, input []byte, script string, args ...string) (string, int, error) {
	select {
	case <-p.started:
	case <-p.exited:
		return "", -1, fmt.Errorf("%s: %w", h.name, scenario.ErrOff)
	case <-ctx.Done():
		return "", -1, ctx.Err()
	}

	startInside := func(cmd *exec.Cmd) error {
		return p.cgroup.join(cmd.SysProcAttr, func() error { return lab.Inside(p.leader, cmd.Start) })
	}
	out, code, err := lab.Script(ctx, startInside, input, script, args...)
	aborted := err != nil || code == 128+int(unix.SIGKILL)
	switch {
	case aborted && ctx.Err() == nil && !isAlive(p.leader):
		return out, -1, fmt.Errorf("%s: %w", h.name, scenario.ErrOff)
	case err != nil:
		return out, -1, fmt.Errorf("run a script on %s: %w", h.name, err)
	}
	return out, code, nil
}

// isAlive reports whether a process exists and is not a zombie.
func isAlive(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	_, rest, _ := bytes.Cut(stat, []byte(") "))
	return len(rest) > 0 && rest[0] != 'Z' && rest[0] != 'X'
}

func (h *Host) consoleFile() string { return filepath.Join(h.dir, "console") }

// Console is what the host has printed on its console.
func (h *Host) Console() string {
	text, err := os.ReadFile(h.consoleFile())
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Shell is a command that enters the host.
func (h *Host) Shell() string {
	p, err := h.currentBoot()
	if err != nil {
		return h.name + " is off"
	}
	return fmt.Sprintf("nsenter -t %d -a -- /usr/bin/env HOME=/root /bin/bash -l", p.leader)
}

func tail(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-30):], "\n")
}

package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
	"haven/test/lab/scenario"
)

// bootTimeout limits a boot, whatever the caller's deadline. On idle processors a
// boot takes half a minute.
const bootTimeout = 10 * time.Minute

// Machine is one host of a lab.
type Machine struct {
	lab    *Lab
	name   string
	number int // from 1
	client bool
	dir    string
	disks  []string // files of the scenario's own disks

	mu     sync.Mutex
	qemu   *qemuProcess // nil: off
	cut    []bool       // by link; survives reboots
	resets []time.Time
}

// qemuProcess is the state of one boot of a machine.
type qemuProcess struct {
	cmd     *exec.Cmd
	channel *channel
	monitor *monitor
	exited  chan struct{} // closed when QEMU has ended
	killed  bool          // by the lab; otherwise the machine has reset itself
}

// Name is the host's name.
func (m *Machine) Name() string { return m.name }

// Run implements scenario.Host.
func (m *Machine) Run(ctx context.Context, script string) (string, int, error) {
	p, err := m.currentProcess()
	if err != nil {
		return "", 0, err
	}
	out, code, err := p.channel.run(ctx, script)
	if err != nil {
		err = fmt.Errorf("run a script on %s: %w", m.name, err)
	}
	return out, code, err
}

// Put implements scenario.Host.
func (m *Machine) Put(ctx context.Context, path string, content []byte, mode fs.FileMode) error {
	p, err := m.currentProcess()
	if err == nil {
		err = p.channel.put(ctx, path, content, mode)
	}
	if err != nil {
		return fmt.Errorf("write %s on %s: %w", path, m.name, err)
	}
	return nil
}

// isEnding reports whether the machine has reset itself. It counts as off a moment before its QEMU has ended.
func (p *qemuProcess) isEnding() bool {
	select {
	case <-p.channel.closed:
		return true
	default:
		return false
	}
}

// IsOff reports whether the machine has no power or has reset itself. Unlike a script, it costs the machine nothing.
func (m *Machine) IsOff() bool {
	p, err := m.currentProcess()
	return err != nil || p.isEnding()
}

func (m *Machine) currentProcess() (*qemuProcess, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.qemu == nil {
		return nil, fmt.Errorf("%s: %w", m.name, scenario.ErrOff)
	}
	return m.qemu, nil
}

// PowerOn implements scenario.Host: it returns when the machine has booted.
func (m *Machine) PowerOn(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, bootTimeout, fmt.Errorf("it has not booted within %v", bootTimeout))
	defer cancel()
	if p, err := m.currentProcess(); err == nil && p.isEnding() {
		if err := m.PowerCut(); err != nil {
			return err
		}
	}

	if err := m.boot(ctx); err != nil {
		return fmt.Errorf("boot %s: %w; its console ended with:\n%s", m.name, err, tail(m.Console(), 20))
	}
	return nil
}

// boot starts QEMU and waits for the guest program, and then for systemd if there is one.
func (m *Machine) boot(ctx context.Context) error {
	p, err := m.start()
	if err != nil {
		return err
	}
	if err := p.channel.await(ctx); err != nil {
		return err
	}
	if m.client {
		return nil
	}

	out, _, err := p.channel.run(ctx, "systemctl is-system-running --wait")
	if err != nil {
		return err
	}
	// Degraded is good enough: the scenario checks the units it needs.
	state := strings.TrimSpace(out)
	if state != "running" && state != "degraded" {
		return fmt.Errorf("systemd says: %s", state)
	}
	return nil
}

// start starts QEMU and does not wait for the boot.
func (m *Machine) start() (_ *qemuProcess, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.qemu != nil {
		return nil, errors.New("it is already on")
	}

	spec := bootSpec{Name: m.name, Hosts: m.lab.topology.EtcHosts(), Systemd: !m.client, SELinux: m.hasSELinux()}
	files := []*os.File{} // for QEMU, from descriptor 3 on
	defer func() {
		for _, f := range files {
			f.Close()
		}
	}()
	pass := func(f *os.File) int {
		files = append(files, f)
		return 2 + len(files)
	}

	channelEnd, port, err := socketPair("channel")
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			channelEnd.Close()
		}
	}()
	monitorEnd, control, err := socketPair("monitor")
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			monitorEnd.Close()
		}
	}()

	_ = os.Remove(m.shellSocket())
	monitorFD := pass(control)
	channelFD := pass(port)
	args := m.qemuArgs(monitorFD, channelFD)
	for link := 1; link <= m.lab.topology.Links; link++ {
		address, _ := m.lab.topology.Address(m.name, link)
		mac := fmt.Sprintf("02:77:00:00:%02x:%02x", link, 10+m.number)
		spec.Interfaces = append(spec.Interfaces, interfaceSpec{mac, netip.PrefixFrom(address, scenario.Prefix(link).Bits())})
		tap, err := m.lab.network.plug(link, m.tap(link), !m.cut[link-1])
		if err != nil {
			return nil, err
		}
		args = append(args, "-netdev", fmt.Sprintf("tap,id=link%d,fd=%d", link, pass(tap)),
			"-device", fmt.Sprintf("virtio-net-pci,netdev=link%d,mac=%s,romfile=", link, mac))
	}
	k, err := m.kernel()
	if err != nil {
		return nil, err
	}
	if err := writeInitramfs(filepath.Join(m.dir, "initramfs"), m.lab.program, k, spec); err != nil {
		return nil, err
	}

	var output strings.Builder
	p := &qemuProcess{cmd: exec.Command("qemu-system-x86_64", args...), exited: make(chan struct{})}
	p.cmd.ExtraFiles = files
	p.cmd.Stdout = &output
	p.cmd.Stderr = &output
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	go func() {
		// Pdeathsig fires when the parent thread exits, so keep this thread until
		// QEMU has ended.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := p.cmd.Start()
		started <- err
		if err != nil {
			return
		}
		_ = p.cmd.Wait()
		m.handleExit(p, output.String())
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start QEMU: %w", err)
	}
	p.channel = newChannel(channelEnd)
	p.monitor = newMonitor(monitorEnd)
	m.qemu = p
	return p, nil
}

// hasSELinux is false for a client, because it is systemd that loads the policy.
func (m *Machine) hasSELinux() bool { return m.lab.topology.SELinux != "" && !m.client }

// qemuArgs returns QEMU's arguments, except those for the network.
func (m *Machine) qemuArgs(monitorFD, channelFD int) []string {
	processor, clock := m.timekeeping()
	parameters := kernelCommandLine + clock
	if m.hasSELinux() {
		parameters += selinuxParameters
	} else {
		parameters += " audit=0"
	}
	args := []string{
		"-name", m.name, "-M", cmp.Or(m.watchdog().machineType, "pc"), "-nodefaults", "-no-user-config", "-display", "none", "-no-reboot",
		"-cpu", cpuModel, "-smp", "1", "-m", fmt.Sprint(m.lab.options.Memory),
		"-kernel", m.lab.kernel.image, "-initrd", filepath.Join(m.dir, "initramfs"), "-append", parameters,
		"-chardev", "file,id=console,append=on,path=" + m.consoleFile(), "-serial", "chardev:console",
		"-chardev", fmt.Sprintf("socket,id=monitor,fd=%d", monitorFD), "-mon", "chardev=monitor,mode=control",
		"-device", "virtio-serial-pci",
		"-chardev", fmt.Sprintf("socket,id=channel,fd=%d", channelFD),
		"-device", "virtserialport,chardev=channel,name=" + portName,
		"-chardev", "socket,id=shell,server=on,wait=off,path=" + m.shellSocket(),
		"-device", "virtconsole,chardev=shell",
		"-device", "virtio-rng-pci",
	}
	args = append(args, processor...)
	args = append(args, m.watchdog().args...)

	addDisk := func(serial, file, format, options string) {
		args = append(args, "-drive", fmt.Sprintf("if=none,id=%s,file=%s,format=%s%s", serial, file, format, options),
			"-device", fmt.Sprintf("virtio-blk-pci,drive=%s,serial=%s", serial, serial))
	}
	addDisk("root", filepath.Join(m.dir, "root.qcow2"), "qcow2", "")
	addDisk("modules", m.lab.kernel.modules, "raw", ",readonly=on")
	for i, file := range m.disks {
		// QEMU's writes are in the host's page cache, which survives when QEMU is
		// killed. Syncing would only be slower.
		addDisk(diskName(i), file, "raw", ",cache=unsafe")
	}
	return args
}

// timekeeping returns QEMU's arguments for the emulation of the processor, and the kernel's parameters for its clock.
func (m *Machine) timekeeping() (args []string, parameters string) {
	if m.lab.options.InstructionClock && !m.client {
		// QEMU counts instructions only with a single thread (QEMU documentation, "TCG Instruction Counting"). The time
		// stamp counter then runs at 1 GHz. The local APIC's timer is off, because a slow busy loop would calibrate it.
		return []string{"-accel", accelerator + ",thread=single", "-icount", "shift=0"}, " tsc_early_khz=1000000 tsc=nowatchdog nolapic_timer"
	}
	return []string{"-accel", accelerator + ",thread=multi"}, clockParameters()
}

// accelerator sets QEMU's translation cache to 1024 MiB, allocated as needed. QEMU flushes a full cache, which
// slows the machine and can delay heartbeats. A node with DRBD fills 256 MiB within two minutes.
const accelerator = "tcg,tb-size=1024"

// cpuModel leaves out the features that are slow when emulated: AVX, five levels of page
// tables, and string instructions that copy a byte at a time (ERMS).
const cpuModel = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+aes,+pclmulqdq,+rdrand,+rdtscp,+arat"

// kernelCommandLine has norandmaps, because with randomized addresses QEMU translates a
// program's code again each time it starts.
const kernelCommandLine = "console=ttyS0 loglevel=4 panic=-1 oops=panic mitigations=off net.ifnames=0 " +
	"random.trust_cpu=on norandmaps init_on_alloc=0 no_timer_check raid=noautodetect " +
	"systemd.show_status=false systemd.unit=multi-user.target systemd.default_timeout_start_sec=120"

// handleExit cleans up after QEMU has exited.
func (m *Machine) handleExit(p *qemuProcess, output string) {
	now := time.Now()
	m.mu.Lock()
	if m.qemu == p {
		m.qemu = nil
	}
	if !p.killed {
		m.resets = append(m.resets, now)
	}
	m.mu.Unlock()
	p.channel.conn.Close()
	p.monitor.conn.Close()
	if output != "" {
		f, err := os.OpenFile(m.consoleFile(), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		if err == nil {
			fmt.Fprintf(f, "QEMU: %s\n", output)
			f.Close()
		}
	}
	close(p.exited)
}

// Resets are the moments at which the machine went off by itself: it reset or
// turned itself off. It stays off until PowerOn.
func (m *Machine) Resets() []time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]time.Time{}, m.resets...)
}

// PowerCut implements scenario.Host: the links first, so that no last packet gets
// out, then QEMU.
func (m *Machine) PowerCut() error {
	m.mu.Lock()
	p := m.qemu
	if p == nil {
		m.mu.Unlock()
		return nil
	}
	p.killed = true
	for link := range m.cut {
		_ = m.lab.network.setTap(m.tap(link+1), false)
	}
	err := p.cmd.Process.Kill()
	m.mu.Unlock()
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("cut the power of %s: %w", m.name, err)
	}
	<-p.exited
	return nil
}

// Pause implements scenario.Host: the hypervisor stops the processor and the
// guest's clocks.
func (m *Machine) Pause() error { return m.monitorCommand("stop", nil) }

// Resume implements scenario.Host.
func (m *Machine) Resume() error { return m.monitorCommand("cont", nil) }

var _ scenario.Freezer = (*Machine)(nil)

// Freeze implements scenario.Freezer. QEMU does not notice that its process is stopped, so the guest's clocks follow the
// host's.
func (m *Machine) Freeze(ctx context.Context, duration time.Duration) error {
	p, err := m.currentProcess()
	if err != nil {
		return err
	}
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return fmt.Errorf("freeze %s: %w", m.name, err)
	}
	interrupted := process.Pause(ctx, duration)
	if err := p.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		return fmt.Errorf("thaw %s: %w", m.name, err)
	}
	return interrupted
}

func (m *Machine) monitorCommand(name string, args arguments) error {
	p, err := m.currentProcess()
	if err == nil {
		err = p.monitor.command(name, args)
	}
	if err != nil {
		return fmt.Errorf("tell QEMU of %s to %s: %w", m.name, name, err)
	}
	return nil
}

// Cut implements scenario.Host.
func (m *Machine) Cut(link int) error { return m.setCable(link, true) }

// Join implements scenario.Host.
func (m *Machine) Join(link int) error { return m.setCable(link, false) }

func (m *Machine) setCable(link int, cut bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if link < 1 || link > len(m.cut) {
		return fmt.Errorf("there is no link %d", link)
	}
	m.cut[link-1] = cut
	if m.qemu == nil || m.qemu.isEnding() {
		return nil
	}
	if err := m.lab.network.setTap(m.tap(link), !cut); err != nil {
		return fmt.Errorf("change link %d of %s: %w", link, m.name, err)
	}
	return nil
}

// Console implements scenario.Host.
func (m *Machine) Console() string {
	text, err := os.ReadFile(m.consoleFile())
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Shell implements scenario.Interactive.
func (m *Machine) Shell() string {
	return fmt.Sprintf("%s %s %s", m.lab.program, shellCommand, m.shellSocket())
}

func (m *Machine) shellSocket() string { return filepath.Join(m.dir, "shell") }

func (m *Machine) consoleFile() string { return filepath.Join(m.dir, "console") }

// tap is the name of the machine's end of a link in the lab's namespace.
func (m *Machine) tap(link int) string { return fmt.Sprintf("m%dlink%d", m.number, link) }

// socketPair makes a connection: our end, and the file of the other one.
func socketPair(name string) (net.Conn, *os.File, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("make the %s: %w", name, err)
	}
	ours := os.NewFile(uintptr(fds[0]), name)
	theirs := os.NewFile(uintptr(fds[1]), name)
	conn, err := net.FileConn(ours)
	ours.Close()
	if err != nil {
		theirs.Close()
		return nil, nil, fmt.Errorf("make the %s: %w", name, err)
	}
	return conn, theirs, nil
}

// tail is the last lines of a text.
func tail(text string, lines int) string {
	all := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

package lab

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// bootTimeout limits how long process 1 may take to set up the node.
const bootTimeout = 20 * time.Second

// Node is one host of a lab.
type Node struct {
	lab  *Lab
	spec NodeSpec
	dir  string

	mu             sync.Mutex
	init           *exec.Cmd
	initStdin      io.Closer // process 1 ends when this is closed
	ns             netns.NsHandle
	netlink        *netlink.Handle
	interfaceNames []string // of the interfaces, by link; "": removed
	bootID         string
	processes      []*Process
	watchdog       *fakeWatchdog // nil if the node has none or is off
	resets         chan time.Time
}

// Name is the node's host name.
func (n *Node) Name() string { return n.spec.Name }

// Dir is a directory of the host machine that survives reboots of the node.
func (n *Node) Dir() string { return n.dir }

// BootID is different after every PowerOn. Processes find it in HAVEN_BOOT_ID.
func (n *Node) BootID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.bootID
}

// Address is the node's own address on link i.
func (n *Node) Address(i int) netip.Addr { return n.lab.Address(i, n.spec.Host) }

// Address6 is the node's own IPv6 address on link i.
func (n *Node) Address6(i int) netip.Addr { return n.lab.Address6(i, n.spec.Host) }

// MAC is the hardware address of the node's interface on link i. It stays the
// same over reboots.
func (n *Node) MAC(i int) net.HardwareAddr {
	return net.HardwareAddr{0x02, 0x77, 0, 0, byte(i), byte(n.spec.Host)}
}

// PID is process 1 of the node as seen from outside, for nsenter(1); 0 while
// the power is off.
func (n *Node) PID() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.init == nil {
		return 0
	}
	return n.init.Process.Pid
}

// currentBoot returns the boot id, or "" while the node is off.
func (n *Node) currentBoot() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.init == nil {
		return ""
	}
	return n.bootID
}

// PowerOn turns the node on: new namespaces, a new boot id, interfaces with the
// node's own addresses, links up. No process but process 1 runs.
func (n *Node) PowerOn() error {
	if err := n.start(); err != nil {
		n.PowerCut()
		return fmt.Errorf("boot %s: %w", n.spec.Name, err)
	}
	return nil
}

func (n *Node) start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.init != nil {
		return errors.New("it is already on")
	}
	prepared := initSpec{
		Name:        n.spec.Name,
		Etc:         n.spec.Etc,
		EmptyDirs:   n.spec.EmptyDirs,
		OverlayDirs: n.spec.OverlayDirs,
		Dir:         n.dir,
	}
	if n.spec.Watchdog > 0 {
		prepared.Watchdog = n.Watchdog()
	}
	spec, err := json.Marshal(prepared)
	if err != nil {
		return err
	}

	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{roleVariable + "=" + roleInit, initVariable + "=" + string(spec)}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWUTS,
		Setpgid:    true, // Ctrl-C is for the program, which then cleans up
	}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start process 1: %w", err)
	}
	n.init = cmd
	n.initStdin = stdin
	n.bootID = newBootID()

	timer := time.AfterFunc(bootTimeout, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	line, _ := bufio.NewReader(stdout).ReadString('\n')
	if line != "ready\n" {
		return fmt.Errorf("process 1 is not ready: %s", strings.TrimSpace(line))
	}

	n.ns, err = netns.GetFromPath(fmt.Sprintf("/proc/%d/ns/net", cmd.Process.Pid))
	if err != nil {
		return fmt.Errorf("open network namespace: %w", err)
	}
	n.netlink, err = netlink.NewHandleAt(n.ns)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	if n.spec.Watchdog > 0 {
		n.watchdog, err = newFakeWatchdog(n)
		if err != nil {
			return err
		}
	}
	return n.connect()
}

// connect gives the node its interfaces and its own addresses.
func (n *Node) connect() error {
	if err := setLinkUp(n.netlink, "lo"); err != nil {
		return err
	}
	n.interfaceNames = make([]string, len(n.lab.links))
	for i := range n.lab.links {
		if err := n.makeInterface(i); err != nil {
			return err
		}
	}
	return nil
}

// configureInterface takes an interface up and gives it the node's own addresses, unless it has them.
func (n *Node) configureInterface(i int) error {
	name := n.interfaceNames[i]
	lk := n.lab.links[i]
	if err := setLinkUp(n.netlink, name); err != nil {
		return err
	}
	for _, p := range []netip.Prefix{
		netip.PrefixFrom(n.Address(i), lk.spec.IPv4.Bits()),
		netip.PrefixFrom(n.Address6(i), lk.spec.IPv6.Bits()),
	} {
		if err := addAddress(n.netlink, name, p); err != nil && !errors.Is(err, unix.EEXIST) {
			return err
		}
	}
	return nil
}

// PowerCut pulls the node's plug and returns the time of the cut. On return its
// links are down and its processes are dead. It does nothing if the node is
// off.
func (n *Node) PowerCut() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.powerCut()
}

func (n *Node) powerCut() time.Time {
	at := time.Now()
	if n.init == nil {
		return at
	}

	// The links first: no last packet, such as a connection reset, may get out.
	for _, lk := range n.lab.links {
		_ = lk.setPort(n.spec.Name, false)
	}
	_ = n.init.Process.Kill()
	n.initStdin.Close()
	_ = n.init.Wait() // returns when the namespace is empty: the kernel kills and reaps the rest first
	for _, p := range n.processes {
		<-p.done
	}

	n.init = nil
	n.processes = nil
	if n.watchdog != nil {
		n.watchdog.close()
		n.watchdog = nil
	}
	if n.netlink != nil {
		n.netlink.Close()
		n.netlink = nil
	}
	if n.ns.IsOpen() {
		n.ns.Close()
	}
	for _, lk := range n.lab.links {
		lk.unplug(n.spec.Name)
	}
	return at
}

// Pause stops every process of the node except process 1.
func (n *Node) Pause() error { return n.signalAll(unix.SIGSTOP) }

// Resume undoes Pause.
func (n *Node) Resume() error { return n.signalAll(unix.SIGCONT) }

func (n *Node) signalAll(s unix.Signal) error {
	return n.inside(func() error {
		// kill(-1) reaches every process of the caller's process namespace except
		// process 1 and the caller, here a shell started in the node.
		out, err := exec.Command("/bin/sh", "-c", fmt.Sprintf("kill -%d -1", s)).CombinedOutput()
		if err != nil && !strings.Contains(string(out), "No such process") { // there are no others
			return fmt.Errorf("signal all processes of %s: %w: %s", n.spec.Name, err, out)
		}
		return nil
	})
}

// inside runs f on a thread whose children start in the node.
func (n *Node) inside(f func() error) error {
	pid := n.PID()
	if pid == 0 {
		return fmt.Errorf("node %s is off", n.spec.Name)
	}
	return inThread(func() error { return enterAll(pid, nodeNamespaces) }, f)
}

// newBootID looks like /proc/sys/kernel/random/boot_id.
func newBootID() string {
	var b [16]byte
	_, _ = rand.Read(b[:])
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// Do calls f in the node's network namespace, so that the sockets that f opens belong to it. The node must be on.
func (n *Node) Do(f func() error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return inNetwork(n.ns, f)
}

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

// bootTime is how long a node may take to prepare itself.
const bootTime = 20 * time.Second

// Node is one host of a lab.
type Node struct {
	lab    *Lab
	spec   NodeSpec
	number int
	dir    string

	mu        sync.Mutex
	init      *exec.Cmd
	alive     io.Closer // process 1 ends when this is closed
	ns        netns.NsHandle
	netlink   *netlink.Handle
	boot      string
	processes []*Process
	hound     *hound // nil if the node has none or is off
	resets    chan time.Time
}

// Name is the node's host name.
func (n *Node) Name() string { return n.spec.Name }

// Dir is a directory of the host machine that survives reboots of the node.
func (n *Node) Dir() string { return n.dir }

// BootID is different after every PowerOn. Processes find it in HAVEN_BOOT_ID.
func (n *Node) BootID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.boot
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
func (n *Node) presentBoot() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.init == nil {
		return ""
	}
	return n.boot
}

// PowerOn turns the node on: new namespaces, a new boot id, interfaces with the
// node's own addresses, links up. No process but process 1 runs.
func (n *Node) Boot() error {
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
		return errors.New("it is on")
	}
	prepared := initSpec{Name: n.spec.Name, Etc: n.spec.Etc, Own: n.spec.Own, Over: n.spec.Over, Dir: n.dir}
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
	n.init, n.alive, n.boot = cmd, stdin, newBootID()
	late := time.AfterFunc(bootTime, func() { _ = cmd.Process.Kill() })
	defer late.Stop()
	if line, _ := bufio.NewReader(stdout).ReadString('\n'); line != "ready\n" {
		return fmt.Errorf("process 1 is not ready: %s", strings.TrimSpace(line))
	}
	if n.ns, err = netns.GetFromPath(fmt.Sprintf("/proc/%d/ns/net", cmd.Process.Pid)); err != nil {
		return fmt.Errorf("open network namespace: %w", err)
	}
	if n.netlink, err = netlink.NewHandleAt(n.ns); err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	if n.spec.Watchdog > 0 {
		if n.hound, err = newHound(n); err != nil {
			return err
		}
	}
	return n.connect()
}

// connect gives the node its interfaces and its own addresses.
func (n *Node) connect() error {
	if err := setUp(n.netlink, "lo"); err != nil {
		return err
	}
	for i, lk := range n.lab.links {
		name := InterfaceName(i)
		lk.unplug(n.spec.Name) // the end of a namespace is not immediate: its old port may still be there
		if err := lk.plug(n.spec.Name, n.ns, name, n.MAC(i)); err != nil {
			return err
		}
		if err := n.address(i); err != nil {
			return err
		}
	}
	return nil
}

// address takes an interface up and gives it the node's own addresses, unless it has them.
func (n *Node) address(i int) error {
	name, lk := InterfaceName(i), n.lab.links[i]
	if err := setUp(n.netlink, name); err != nil {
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
	n.alive.Close()
	_ = n.init.Wait() // returns when the namespace is empty: the kernel kills and reaps the rest first
	for _, p := range n.processes {
		<-p.done
	}
	n.init, n.processes = nil, nil
	if n.hound != nil {
		n.hound.close()
		n.hound = nil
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
func (n *Node) Continue() error { return n.signalAll(unix.SIGCONT) }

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

// Cut takes the node's port on link i (from 0) down: no carrier, no traffic.
func (n *Node) CutLink(i int) error { return n.lab.links[i].setPort(n.spec.Name, false) }

// Join undoes Cut.
func (n *Node) MendLink(i int) error { return n.lab.links[i].setPort(n.spec.Name, true) }

// CutUplink drops all traffic of the node on link i but keeps its carrier, as
// when its switch loses the uplink.
func (n *Node) CutUplink(i int) error { return n.lab.links[i].join(n.spec.Name, false) }

// JoinUplink undoes CutUplink.
func (n *Node) MendUplink(i int) error { return n.lab.links[i].join(n.spec.Name, true) }

// CutPath silently drops everything this node sends to the other's addresses on
// link i. The other direction is not touched.
func (n *Node) CutPath(to *Node, i int) error {
	return n.path(to, i, (*netlink.Handle).NeighSet)
}

// MendPath undoes CutPath.
func (n *Node) MendPath(to *Node, i int) error {
	return n.path(to, i, func(h *netlink.Handle, entry *netlink.Neigh) error {
		if err := h.NeighDel(entry); !errors.Is(err, unix.ENOENT) { // it went with a reboot
			return err
		}
		return nil
	})
}

func (n *Node) path(to *Node, i int, change func(*netlink.Handle, *netlink.Neigh) error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.netlink == nil {
		return fmt.Errorf("node %s is off", n.spec.Name)
	}
	dev, err := n.netlink.LinkByName(InterfaceName(i))
	if err != nil {
		return err
	}
	for _, a := range []netip.Addr{to.Address(i), to.Address6(i)} {
		entry := &netlink.Neigh{
			LinkIndex: dev.Attrs().Index, State: netlink.NUD_PERMANENT, IP: a.AsSlice(),
			HardwareAddr: net.HardwareAddr{0x02, 0x77, 0xde, 0xad, byte(i), byte(to.spec.Host)},
		}
		if err := change(n.netlink, entry); err != nil {
			return fmt.Errorf("change neighbour entry of %s for %s: %w", n.spec.Name, a, err)
		}
	}
	return nil
}

// StopNetwork takes the interface on link i down and removes all its addresses,
// as a restart of the network service does.
func (n *Node) TakeNetwork(i int) error {
	return n.interfaceOf(i, func(l netlink.Link) error {
		if err := n.netlink.LinkSetDown(l); err != nil {
			return err
		}
		all, err := n.netlink.AddrList(l, netlink.FAMILY_ALL)
		for _, a := range all {
			if err := n.netlink.AddrDel(l, &a); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
				return err
			}
		}
		return err
	})
}

// StartNetwork undoes StopNetwork. It restores only the node's own addresses.
func (n *Node) BringNetwork(i int) error {
	return n.interfaceOf(i, func(l netlink.Link) error { return n.address(i) })
}

// interfaceOf changes an interface of a node that is on.
func (n *Node) interfaceOf(i int, change func(netlink.Link) error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.netlink == nil {
		return nil
	}
	l, err := n.netlink.LinkByName(InterfaceName(i))
	if err == nil {
		err = change(l)
	}
	if err != nil {
		return fmt.Errorf("network %d of %s: %w", i, n.spec.Name, err)
	}
	return nil
}

// Addresses lists the addresses the node's kernel has, its own included,
// loopback and link-local ones left out.
func (n *Node) Addresses() ([]netlink.Addr, error) {
	n.mu.Lock()
	h := n.netlink
	n.mu.Unlock()
	if h == nil {
		return nil, nil
	}
	all, err := h.AddrList(nil, netlink.FAMILY_ALL)
	for range 10 {
		// Addresses changed while they were listed: some may be missing.
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
		all, err = h.AddrList(nil, netlink.FAMILY_ALL)
	}
	if err != nil {
		return nil, fmt.Errorf("list addresses of %s: %w", n.spec.Name, err)
	}
	var list []netlink.Addr
	for _, a := range all {
		if !a.IP.IsLoopback() && !a.IP.IsLinkLocalUnicast() {
			list = append(list, a)
		}
	}
	return list, nil
}

// HasAddress reports whether the node's kernel has the address. A node that is
// off has none.
func (n *Node) HasAddress(address netip.Addr) bool {
	list, err := n.Addresses()
	if err != nil {
		return false
	}
	for _, a := range list {
		if got, ok := netip.AddrFromSlice(a.IP); ok && got.Unmap() == address {
			return true
		}
	}
	return false
}

// AddAddress puts an address on the node's interface on link i.
func (n *Node) AddAddress(i int, p netip.Prefix) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.netlink == nil {
		return fmt.Errorf("node %s is off", n.spec.Name)
	}
	return addAddress(n.netlink, InterfaceName(i), p)
}

// RemoveAddress takes an address away, as a careless administrator does.
func (n *Node) RemoveAddress(address netip.Addr) error {
	list, err := n.Addresses()
	if err != nil {
		return err
	}
	for _, a := range list {
		if got, ok := netip.AddrFromSlice(a.IP); ok && got.Unmap() == address {
			dev, err := n.netlink.LinkByIndex(a.LinkIndex)
			if err != nil {
				return err
			}
			return n.netlink.AddrDel(dev, &netlink.Addr{IPNet: a.IPNet, Label: a.Label})
		}
	}
	return fmt.Errorf("node %s does not have %s", n.spec.Name, address)
}

// SetInterface takes the node's interface on link i down or up from inside.
func (n *Node) SetInterface(i int, up bool) error {
	dev, err := n.netlink.LinkByName(InterfaceName(i))
	if err != nil {
		return err
	}
	if up {
		return n.netlink.LinkSetUp(dev)
	}
	return n.netlink.LinkSetDown(dev)
}

func setUp(h *netlink.Handle, name string) error {
	dev, err := h.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find interface %s: %w", name, err)
	}
	if err := h.LinkSetUp(dev); err != nil {
		return fmt.Errorf("set interface %s up: %w", name, err)
	}
	return nil
}

func addAddress(h *netlink.Handle, name string, p netip.Prefix) error {
	dev, err := h.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find interface %s: %w", name, err)
	}
	address := &netlink.Addr{IPNet: &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}}
	if p.Addr().Is6() {
		address.Flags = unix.IFA_F_NODAD
	}
	if err := h.AddrAdd(dev, address); err != nil {
		return fmt.Errorf("add %s to %s: %w", p, name, err)
	}
	return nil
}

// newBootID looks like /proc/sys/kernel/random/boot_id.
func newBootID() string {
	var b [16]byte
	_, _ = rand.Read(b[:])
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// Package namespace lets tests change the network without root. It re-executes the test
// binary in new network and mount namespaces, and for an ordinary user in a user namespace too.
package namespace

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/test/support/machine"
)

// insideVariable is set for the test binary that runs in the new namespaces.
const insideVariable = "HAVEN_TEST_NAMESPACE"

// Main runs the tests in new namespaces. If the machine forbids that, it runs them directly,
// and tests that call Need are skipped. Call it from TestMain and exit with its result.
func Main(m *testing.M) int {
	if os.Getenv(insideVariable) != "" || machine.Probe(machine.Namespaces) != nil {
		return m.Run()
	}

	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), insideVariable+"=yes")
	cmd.SysProcAttr = machine.Isolation(syscall.CLONE_NEWNET | syscall.CLONE_NEWNS)
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	runtime.LockOSThread() // Pdeathsig is sent when this thread ends

	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return max(exit.ExitCode(), 1)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "run the tests in new namespaces:", err)
		return 1
	}
	return 0
}

// Need skips the test if Main could not create namespaces.
func Need(t testing.TB) {
	t.Helper()
	if os.Getenv(insideVariable) != "" {
		return
	}
	machine.Require(t, machine.Namespaces)
	t.Fatal("TestMain must call namespace.Main, or this test would change the machine's own network")
}

// Host is a second machine: a network namespace with one thread in it.
type Host struct {
	work chan func()
}

// NewHost creates a network namespace that lasts until the test ends.
func NewHost(t testing.TB) *Host {
	t.Helper()
	h := &Host{work: make(chan func())}
	ready := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		ready <- unix.Unshare(unix.CLONE_NEWNET)
		for f := range h.work {
			f()
		}
	}()
	if err := <-ready; err != nil {
		t.Fatalf("make a network namespace: %v", err)
	}
	t.Cleanup(func() { close(h.work) })
	return h
}

// Do runs f in the namespace. Goroutines that f starts are not in it.
func (h *Host) Do(f func()) {
	done := make(chan struct{})
	h.work <- func() {
		defer close(done)
		f()
	}
	<-done
}

// Connect joins the test's namespace and the host with a veth pair and brings both ends up.
// Addresses are in CIDR notation.
func Connect(t testing.TB, name string, addresses []string, h *Host, peer string, peerAddresses []string) {
	t.Helper()
	var tid int
	h.Do(func() { tid = unix.Gettid() })
	fd, err := unix.Open(fmt.Sprintf("/proc/self/task/%d/ns/net", tid), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)

	veth := netlink.NewVeth(netlink.LinkAttrs{Name: name})
	veth.PeerName = peer
	veth.PeerNamespace = netlink.NsFd(fd)
	if err := netlink.LinkAdd(veth); err != nil {
		t.Fatalf("add a veth pair: %v", err)
	}
	t.Cleanup(func() {
		if l, err := netlink.LinkByName(name); err == nil {
			_ = netlink.LinkDel(l)
		}
	})

	Configure(t, name, addresses)
	h.Do(func() { Configure(t, peer, peerAddresses) })
	Await(t, name)
	h.Do(func() { Await(t, peer) })
}

// Await waits until an interface and its IPv6 addresses with nodad are ready. The kernel activates both
// in the background. Until then it drops their packets, and has not announced the addresses over netlink.
func Await(t testing.TB, name string) {
	deadline := time.Now().Add(time.Minute)
	for !isReady(name) {
		if time.Now().After(deadline) {
			t.Errorf("%s or one of its addresses is not in use after a minute", name)
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// isReady looks for the local route of each address, which the kernel adds after it has announced the address.
func isReady(name string) bool {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return false
	}
	if name != "lo" && link.Attrs().OperState != netlink.OperUp {
		return false
	}

	addresses, err := netlink.AddrList(link, netlink.FAMILY_V6)
	if err != nil {
		return false
	}
	for _, address := range addresses {
		if address.Flags&unix.IFA_F_NODAD == 0 || address.IP.IsLinkLocalUnicast() {
			continue
		}
		routes, err := netlink.RouteGet(address.IP)
		if err != nil || len(routes) == 0 || routes[0].Type != unix.RTN_LOCAL {
			return false
		}
	}
	return true
}

// Configure adds addresses to an interface and brings it up.
func Configure(t testing.TB, name string, addresses []string) {
	l, err := netlink.LinkByName(name)
	if err != nil {
		t.Errorf("configure %s: %v", name, err)
		return
	}
	for _, address := range addresses {
		if err := addAddress(l, address); err != nil {
			t.Errorf("configure %s: %s: %v", name, address, err)
		}
	}
	if err := netlink.LinkSetUp(l); err != nil {
		t.Errorf("configure %s: %v", name, err)
	}
}

// addAddress skips IPv6's duplicate address detection, which would take a second.
func addAddress(link netlink.Link, cidr string) error {
	address, err := netlink.ParseAddr(cidr)
	if err != nil {
		return err
	}
	if address.IP.To4() == nil {
		address.Flags = unix.IFA_F_NODAD
	}
	return netlink.AddrAdd(link, address)
}

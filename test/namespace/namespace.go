// Package namespace lets tests change the network without root. It re-executes the test
// binary in a new network namespace, and for an ordinary user in user and mount namespaces too.
package namespace

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/test/machine"
)

const inside = "HAVEN_TEST_NAMESPACE"

// Main runs the tests in new namespaces. If the machine forbids that, it runs them directly,
// and tests that call Need are skipped. Call it from TestMain and exit with its result.
func Main(m *testing.M) int {
	if os.Getenv(inside) != "" {
		return m.Run()
	}
	attempts := []*syscall.SysProcAttr{{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, // so that it may mount
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
	}}
	if os.Geteuid() == 0 {
		// Real root may raise priorities, and root of a user namespace may not: prefer it.
		attempts = slices.Insert(attempts, 0, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET})
	}
	runtime.LockOSThread() // the signal comes when this thread ends
	var err error
	for _, attributes := range attempts {
		attributes.Pdeathsig = syscall.SIGKILL
		cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
		cmd.Args[0] = os.Args[0]
		cmd.Stdin = os.Stdin
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stderr
		cmd.Env = append(os.Environ(), inside+"=yes")
		cmd.SysProcAttr = attributes
		if err = cmd.Run(); err == nil {
			return 0
		}
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			return max(exit.ExitCode(), 1)
		}
	}
	fmt.Fprintln(os.Stderr, "no user and network namespaces here:", err)
	return m.Run()
}

// Need skips the test if Main could not create namespaces.
func Need(t testing.TB) {
	t.Helper()
	if os.Getenv(inside) == "" {
		machine.Skip(t, machine.Kernel, "needs user and network namespaces, which could not be made here")
	}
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
	h.work <- func() { defer close(done); f() }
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
	veth.PeerName, veth.PeerNamespace = peer, netlink.NsFd(fd)
	if err := netlink.LinkAdd(veth); err != nil {
		t.Fatalf("make a cable: %v", err)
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

// Await waits until the kernel has put an interface and its IPv6 addresses with nodad to use. It does both
// in the background. Until then it drops what is sent there, and has not reported the addresses.
func Await(t testing.TB, name string) {
	for end := time.Now().Add(time.Minute); !inUse(name); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Errorf("%s or one of its addresses is not in use after a minute", name)
			return
		}
	}
}

// inUse looks for the local route of each address, which the kernel adds after it has reported the address.
func inUse(name string) bool {
	l, err := netlink.LinkByName(name)
	if err != nil || l.Attrs().OperState != netlink.OperUp && name != "lo" {
		return false
	}
	addresses, err := netlink.AddrList(l, netlink.FAMILY_V6)
	return err == nil && !slices.ContainsFunc(addresses, func(a netlink.Addr) bool {
		if a.Flags&unix.IFA_F_NODAD == 0 || a.IP.IsLinkLocalUnicast() {
			return false
		}
		routes, err := netlink.RouteGet(a.IP)
		return err != nil || len(routes) == 0 || routes[0].Type != unix.RTN_LOCAL
	})
}

// Configure adds addresses to an interface and brings it up.
func Configure(t testing.TB, name string, addresses []string) {
	l, err := netlink.LinkByName(name)
	if err != nil {
		t.Errorf("configure %s: %v", name, err)
		return
	}
	for _, s := range addresses {
		a, err := netlink.ParseAddr(s)
		if err == nil {
			a.Flags = unix.IFA_F_NODAD
			if a.IP.To4() != nil {
				a.Flags = 0
			}
			err = netlink.AddrAdd(l, a)
		}
		if err != nil {
			t.Errorf("configure %s: %s: %v", name, s, err)
		}
	}
	if err := netlink.LinkSetUp(l); err != nil {
		t.Errorf("configure %s: %v", name, err)
	}
}

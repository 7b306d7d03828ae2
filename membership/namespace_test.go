package membership

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"haven/config"
	"haven/test/support/machine"
)

const inNamespace = "HAVEN_TEST_IN_NAMESPACE"

// alone reruns the calling test in a new network namespace, where lo is down and
// the test may configure it. It returns true in the inner run.
func alone(t *testing.T) bool {
	t.Helper()
	if os.Getenv(inNamespace) != "" {
		return true
	}
	machine.Require(t, machine.Namespaces)
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=60s")
	cmd.Env = append(os.Environ(), inNamespace+"=1")
	cmd.SysProcAttr = machine.Isolation(syscall.CLONE_NEWNET)
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("in the namespace: %v\n%s", err, out)
	}
	return false
}

func addAddress(t *testing.T, address string) {
	t.Helper()
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	a, err := netlink.ParseAddr(address)
	if err != nil {
		t.Fatal(err)
	}
	a.Flags = syscall.IFA_F_NODAD
	if err := netlink.AddrAdd(lo, a); err != nil {
		t.Fatalf("add %s: %v", address, err)
	}
}

func loopbackUp(t *testing.T) {
	t.Helper()
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// One link is IPv6, the other IPv4. The IPv4 addresses appear only after the nodes have
// started, as can happen at boot.
func TestIPv6AndLateAddress(t *testing.T) {
	if !alone(t) {
		return
	}
	runtime.LockOSThread()
	loopbackUp(t)
	addAddress(t, "fd00:1::1/128")
	addAddress(t, "fd00:1::2/128")
	l := newLab(t, 0, 0)
	l.port = 694
	l.nodes = []config.Node{
		{Name: "n1", Addresses: []string{"fd00:1::1", "10.9.0.1"}},
		{Name: "n2", Addresses: []string{"fd00:1::2", "10.9.0.2"}},
	}
	n1, n2 := l.start("n1", nil), l.start("n2", nil)
	n1.log.waitFor(t, "cannot open link 1 at 10.9.0.1:694: no local interface has this address; retrying every second")
	n1.waitLink(t, "n2", 0, true) // messages pass only after the nodes have heard each other
	n2.waitLink(t, "n1", 0, true)
	for i := range 10 {
		text := fmt.Sprint("over IPv6 ", i)
		n1.Send("n2", []byte(text))
		n2.expect(t, text)
	}
	large := strings.Repeat("large", 100_000)
	n1.Send("n2", []byte(large))
	n2.expect(t, large)
	n1.waitPeer(t, alive("n2"))
	n1.waitLink(t, "n2", 1, false)

	addAddress(t, "10.9.0.1/32")
	addAddress(t, "10.9.0.2/32")
	begin := time.Now()
	n1.log.waitFor(t, "link 1 is open at 10.9.0.1:694")
	n1.waitLink(t, "n2", 1, true)
	if d := time.Since(begin); d > 8*time.Second {
		t.Errorf("link came up %s after its address", d)
	}
	if n := strings.Count(n1.log.String(), "cannot open link"); n != 1 {
		t.Errorf("logged %d times that a link cannot open link", n)
	}
	l.both("n1", "n2", true, 0)
	n1.Send("n2", []byte("over IPv4"))
	n2.expect(t, "over IPv4")
}

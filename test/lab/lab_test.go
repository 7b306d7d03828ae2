package lab

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/test/support/machine"
)

func TestMain(m *testing.M) { Main(m.Run) }

// build makes a lab that ends with the test.
func build(t *testing.T, topology Topology) *Lab {
	t.Helper()
	machine.Require(t, machine.Namespaces)
	l, err := New(topology)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

func eventually(t *testing.T, what string, condition func() error) {
	t.Helper()
	if err := Eventually(10*time.Second, condition); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// give adds an address to a node's first interface, as an owner would.
func give(t *testing.T, n *Node, a netip.Addr) {
	t.Helper()
	bits := 24
	if a.Is6() {
		bits = 64
	}
	if err := addAddress(n.netlink, InterfaceName(0), netip.PrefixFrom(a, bits)); err != nil {
		t.Fatal(err)
	}
}

func answered(p *Probe, by string, since time.Time) func() error {
	return func() error {
		if r, ok := p.Last(); ok && r.Node == by && r.At.After(since) {
			return nil
		}
		return fmt.Errorf("no answer from %s since %v", by, since)
	}
}

func TestPowerCutMovesNothingByItself(t *testing.T) {
	for _, family := range []string{"IPv4", "IPv6"} {
		t.Run(family, func(t *testing.T) {
			l := build(t, Topology{Nodes: []NodeSpec{{Name: "n1"}, {Name: "n2"}}, Links: Links(2)})
			n1, n2 := l.Node("n1"), l.Node("n2")
			vip := l.Address(0, 100)
			if family == "IPv6" {
				vip = l.Address6(0, 100)
			}
			for _, n := range l.Nodes() {
				if _, err := n.StartEcho(); err != nil {
					t.Fatal(err)
				}
			}
			give(t, n1, vip)
			watch, err := l.Client().WatchAddress(vip, 2*time.Millisecond)
			if err != nil {
				t.Fatal(err)
			}
			defer watch.Stop()
			probe, err := l.Client().Probe(vip, time.Millisecond)
			if err != nil {
				t.Fatal(err)
			}
			defer probe.Stop()
			eventually(t, "the owner answers", answered(probe, "n1", time.Time{}))
			if !n1.HasAddress(vip) || n2.HasAddress(vip) {
				t.Error("address listing is wrong")
			}

			off := n1.PowerCut()
			if n1.HasAddress(vip) || n1.PID() != 0 {
				t.Error("a node without power still has its address or a process")
			}
			give(t, n2, vip) // without an announcement
			eventually(t, "the other answers ARP", func() error {
				if s, ok := watch.Last(); ok && l.NodeOf(s.MAC) == "n2" {
					return nil
				}
				return fmt.Errorf("n2 not seen")
			})
			probe.Stop()
			watch.Stop()
			for _, r := range probe.Replies() {
				if r.Node == "n1" && r.At.After(off.Add(time.Second)) {
					t.Errorf("n1 answered %v after its power cut", r.At.Sub(off))
				}
			}
			if o := probe.Outage(off); o <= 0 {
				t.Error("no outage seen")
			}
			if both := watch.Overlaps(50 * time.Millisecond); len(both) > 0 {
				t.Errorf("both answered: %v", both)
			}
		})
	}
}

func TestTwoHoldersAreSeen(t *testing.T) {
	l := build(t, Topology{Nodes: []NodeSpec{{Name: "n1"}, {Name: "n2"}}})
	vip := l.Address(0, 100)
	give(t, l.Node("n1"), vip)
	give(t, l.Node("n2"), vip)
	watch, err := l.Client().WatchAddress(vip, 2*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer watch.Stop()
	eventually(t, "an overlap", func() error {
		if both := watch.Overlaps(50 * time.Millisecond); len(both) != 1 || both[0].Length() < 20*time.Millisecond {
			return fmt.Errorf("%d overlaps", len(both))
		}
		return nil
	})
}

func TestRebootKeepsFilesAndChangesTheRest(t *testing.T) {
	l := build(t, Topology{Nodes: []NodeSpec{{Name: "n1", Etc: map[string]string{
		"hosts":                 "10.0.0.9 elsewhere\n",
		"ha.d/resource.d/thing": "#!/bin/sh\necho thing $1\n",
		"ha.d/authkeys":         "auth 1\n",
	}}}})
	n := l.Node("n1")
	vip := l.Address(0, 100)
	give(t, n, vip)
	out, err := n.Run(5*time.Second, "/bin/sh", "-c", "touch /run/mark; cat /etc/hosts; uname -n; /etc/ha.d/resource.d/thing start; "+
		"stat -c %a /etc/ha.d/authkeys; test -r /etc/passwd && echo passwd; echo $HAVEN_BOOT_ID; echo $$")
	if err != nil {
		t.Fatal(err, out)
	}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	want := []string{"10.0.0.9 elsewhere", "n1", "thing start", "600", "passwd", n.BootID()}
	if len(lines) != len(want)+1 || strings.Join(lines[:len(want)], "|") != strings.Join(want, "|") {
		t.Errorf("inside the node:\n%s", out)
	}
	if pid := lines[len(lines)-1]; len(pid) > 3 {
		t.Errorf("process %s is not in a process namespace of its own", pid)
	}
	if err := os.WriteFile(filepath.Join(n.Dir(), "kept"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	sleeper, err := n.Start(Command{Name: "sleep", Path: "/bin/sleep", Args: []string{"1000"}})
	if err != nil {
		t.Fatal(err)
	}
	boot := n.BootID()
	n.PowerCut()
	if sleeper.Running() {
		t.Error("a process outlived the power cut")
	}
	if err := n.PowerOn(); err != nil {
		t.Fatal(err)
	}
	if n.BootID() == boot || n.HasAddress(vip) {
		t.Error("the boot id or the addresses survived the reboot")
	}
	if out, err := n.Run(5*time.Second, "/bin/sh", "-c", "ls "+n.Dir()+"/kept; test ! -e /run/mark"); err != nil {
		t.Error("after the reboot:", err, out)
	}
}

func TestLinksAndPathsAreCutAndRestored(t *testing.T) {
	l := build(t, Topology{Nodes: []NodeSpec{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}})
	n1, n2 := l.Node("n1"), l.Node("n2")
	for _, n := range l.Nodes() {
		if _, err := n.StartEcho(); err != nil {
			t.Fatal(err)
		}
	}
	probe, err := l.Client().Probe(n1.Address(0), time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer probe.Stop()
	silent := func() error {
		if r, _ := probe.Last(); time.Since(r.At) < 100*time.Millisecond {
			return fmt.Errorf("it still answers")
		}
		return nil
	}
	eventually(t, "n1 answers", answered(probe, "n1", time.Time{}))
	if err := n1.Cut(0); err != nil {
		t.Fatal(err)
	}
	eventually(t, "n1 is cut off", silent)
	cut := time.Now()
	if err := n1.Join(0); err != nil {
		t.Fatal(err)
	}
	eventually(t, "n1 is back", answered(probe, "n1", cut))

	reach := func(from, to *Node) bool {
		_, err := from.Run(2*time.Second, "/bin/bash", "-c",
			fmt.Sprintf("exec 3<>/dev/udp/%s/%d; echo >&3 question; timeout 0.3 dd bs=512 count=1 <&3", to.Address(0), echoPort))
		return err == nil
	}
	if !reach(n1, n2) {
		t.Fatal("n1 does not reach n2 to begin with")
	}
	if err := n1.CutPath(n2, 0); err != nil {
		t.Fatal(err)
	}
	if reach(n1, n2) {
		t.Error("n1 reaches n2 over the cut path")
	}
	if !reach(n1, l.Node("n3")) || !reach(l.Node("n3"), n2) {
		t.Error("more than the path was cut")
	}
	if err := n1.JoinPath(n2, 0); err != nil {
		t.Fatal(err)
	}
	if !reach(n1, n2) {
		t.Error("the restored path does not work")
	}
}

func TestProcessesArePausedAndKilled(t *testing.T) {
	l := build(t, Topology{Nodes: []NodeSpec{{Name: "n1"}}})
	n := l.Node("n1")
	echo, err := n.StartEcho()
	if err != nil {
		t.Fatal(err)
	}
	probe, err := l.Client().Probe(n.Address(0), time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer probe.Stop()
	for _, stop := range []struct {
		what          string
		pause, resume func() error
	}{
		{"one process", echo.Pause, echo.Resume},
		{"the node", n.Pause, n.Resume},
	} {
		begin := time.Now()
		eventually(t, "it answers before "+stop.what+" is paused", answered(probe, "n1", begin))
		if err := stop.pause(); err != nil {
			t.Fatal(err)
		}
		eventually(t, stop.what+" is paused", func() error {
			if r, _ := probe.Last(); time.Since(r.At) < 100*time.Millisecond {
				return fmt.Errorf("it still answers")
			}
			return nil
		})
		begin = time.Now()
		if err := stop.resume(); err != nil {
			t.Fatal(err)
		}
		eventually(t, "it answers after "+stop.what+" was resumed", answered(probe, "n1", begin))
	}
	echo.Kill()
	if echo.Running() || echo.Err() == nil {
		t.Error("the process is not dead")
	}
	if err := unix.Kill(n.PID(), 0); err != nil {
		t.Error("the node died with its process:", err)
	}
}

// One node calls the fence agent against another, as a cluster manager would.
func TestFenceAgent(t *testing.T) {
	l := build(t, Topology{Nodes: []NodeSpec{{Name: "n1"}, {Name: "n2"}}})
	n1, n2 := l.Node("n1"), l.Node("n2")
	booted := make(chan string, 1)
	l.Power().Handle(func(n *Node) error { n.PowerCut(); return nil }, func(n *Node) error { booted <- n.Name(); return n.PowerOn() })
	fence := func(lines string) (string, int) {
		t.Helper()
		out, err := n1.Run(5*time.Second, "/bin/sh", "-c", "printf '"+lines+"' | "+FenceAgent)
		var exit *exec.ExitError
		if err != nil && !errors.As(err, &exit) {
			t.Fatal(err)
		}
		if exit != nil {
			return out, exit.ExitCode()
		}
		return out, 0
	}
	expect := func(code int, lines string) {
		t.Helper()
		if out, got := fence(lines); got != code {
			t.Fatalf("%q: exit code %d, not %d: %s", lines, got, code, out)
		}
	}
	if out, _ := fence(`action=metadata\n`); !strings.Contains(out, `<action name="off"/>`) {
		t.Errorf("metadata: %s", out)
	}
	expect(0, `action=monitor\n`)
	expect(0, `action=status\nport=n2\nunknown=yes\n`)
	expect(1, `action=off\nport=n9\n`)
	boot := n2.BootID()

	l.Power().SetFaults("lab", Faults{Fail: true})
	expect(1, `action=off\nport=n2\n`)
	if n2.PID() == 0 {
		t.Fatal("a device that fails has turned the node off")
	}
	l.Power().SetFaults("lab", Faults{Hang: true})
	if out, code := fence(`action=off\nport=n2\n`); code != -1 {
		t.Errorf("a device that hangs: exit code %d: %s", code, out)
	}
	l.Power().SetFaults("lab", Faults{Delay: 200 * time.Millisecond})
	begin := time.Now()
	expect(0, `action=off\nport=n2\n`)
	if took := time.Since(begin); took < 200*time.Millisecond {
		t.Errorf("a slow device took %v", took)
	}
	l.Power().SetFaults("lab", Faults{})
	if n2.PID() != 0 {
		t.Fatal("the node is on")
	}
	expect(2, `action=status\nplug=n2\n`)
	expect(0, `action=off\nport=n2\n`)
	expect(0, `action=on\nport=n2\n`)
	expect(0, `action=status\nport=n2\n`)
	select {
	case name := <-booted:
		if name != "n2" || n2.BootID() == boot {
			t.Errorf("%s was booted, boot %s, before %s", name, n2.BootID(), boot)
		}
	default:
		t.Error("the power-on handler was not called")
	}
	requests := l.Power().Requests()
	if last := requests[len(requests)-1]; last.Action != "on" || last.From != "n1" || last.Target != "n2" || last.Done.IsZero() || last.Boot != "" {
		t.Errorf("the last request: %+v", last)
	}
}

func TestAddressLogSeesExpiry(t *testing.T) {
	n := build(t, Topology{Nodes: []NodeSpec{{Name: "n1"}}}).Node("n1")
	kept, expiring := netip.MustParseAddr("10.78.0.1"), netip.MustParseAddr("10.78.1.1")
	give(t, n, kept)
	log, err := n.LogAddresses(netip.MustParsePrefix("10.78.0.0/16"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Stop()
	dev, err := n.netlink.LinkByName(InterfaceName(0))
	if err != nil {
		t.Fatal(err)
	}
	for _, seconds := range []int{3600, 1} { // a new lifetime is no change
		a := &netlink.Addr{IPNet: netlink.NewIPNet(expiring.AsSlice()), ValidLft: seconds, PreferedLft: seconds}
		if err := n.netlink.AddrReplace(dev, a); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the address comes and expires", func() error {
		c, complete := log.Changes()
		if len(c) != 2 || c[0].Address != expiring || !c[0].Added || c[1].Added || !complete || log.Count() != 1 {
			return fmt.Errorf("changes %v, complete: %v, %d addresses", c, complete, log.Count())
		}
		return nil
	})
}

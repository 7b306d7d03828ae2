package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"testing"

	"haven/test/lab"
	"haven/test/support/machine"
)

// TestLinesOfHaresources: a node has two lines in haresources, a disk and a service that
// needs it. They start in that order and stay on the same node.
func TestLinesOfHaresources(t *testing.T) {
	t.Parallel()
	slowUnlessListed(t)
	machine.Require(t, machine.Namespaces)
	const status = "status) [ ! -e /run/%s ] || echo running ;;\nesac\n"
	etc := map[string]string{
		"hosts":            "127.0.0.1 localhost\n10.80.1.1 n1\n10.80.1.2 n2\n",
		"ha.d/ha.cf":       "keepalive 200ms\ndeadtime 1\ninitdead 10\nbcast eth0\nauto_failback off\nnode n1 n2\n",
		"ha.d/haresources": "n1 disk\nn1 service\n",
		"ha.d/authkeys":    "auth 1\n1 sha1 of-a-test\n",
		// The scripts fail if they are started or stopped in the wrong order.
		"ha.d/resource.d/disk": "#!/bin/sh\ncase $1 in\nstart) sleep 1; touch /run/disk ;;\nstop) [ ! -e /run/service ] && rm -f /run/disk ;;\n" +
			fmt.Sprintf(status, "disk"),
		"ha.d/resource.d/service": "#!/bin/sh\ncase $1 in\nstart) [ -e /run/disk ] && touch /run/service ;;\nstop) rm -f /run/service ;;\n" +
			fmt.Sprintf(status, "service"),
	}
	dir := memoryDir(t)
	l, c := heartbeatLab(t, lab.Topology{
		Nodes: []lab.NodeSpec{{Name: "n1", Host: 1, Etc: etc}, {Name: "n2", Host: 2, Etc: etc}},
		Links: []lab.LinkSpec{{IPv4: netip.MustParsePrefix("10.80.1.0/24")}},
		Dir:   dir,
	})
	runs := func(owner string) {
		t.Helper()
		if err := lab.Eventually(heartbeatTimeout, func() error {
			for _, n := range l.Nodes() {
				for _, name := range []string{"disk", "service"} {
					_, err := os.Stat(fmt.Sprintf("/proc/%d/root/run/%s", n.PID(), name))
					if there := n.PID() != 0 && err == nil; there != (n.Name() == owner) {
						return fmt.Errorf("%s on %s: %v", name, n.Name(), there)
					}
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	runs("n1")
	if out, code, err := c.Haven("n1", "node", "standby"); err != nil || code != 0 {
		t.Fatalf("standby: code %d, %v\n%s", code, err, out)
	}
	runs("n2")
	if report, err := c.Status("n2"); err != nil || len(report.Groups) != 1 || report.Groups[0].Failures != nil {
		t.Errorf("%v %+v", err, report.Groups)
	}
}

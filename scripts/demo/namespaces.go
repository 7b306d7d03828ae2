package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"haven/test/lab"
	"haven/test/lab/testcluster"
	"haven/test/support/machine"
)

const namespaceConfig = settings + `
[nodes]                          # each has an address on both links
n1 = ["10.77.1.11", "10.77.2.11"]
n2 = ["10.77.1.12", "10.77.2.12"]
w1 = { addresses = ["10.77.1.13", "10.77.2.13"], witness = true }

[groups]                         # preferred node, then what runs there, in order
web1 = "n1 10.77.1.101/24 www1"
web2 = "n2 10.77.1.102/24 www2"
` + filesGroup

var namespaceNarration = narration{
	intro: `Two nodes n1 and n2, a witness w1 and a client, on this machine, in separate
network namespaces. Group web1 (10.77.1.101 and a web service) prefers n1,
group web2 (10.77.1.102 and another) prefers n2. Group files has only a virtual IP.`,
	crash:   "n1 loses power: its links go down and all its processes die.",
	reboot:  "n1 is powered on again and boots.",
	closing: "Cleaned up all processes, addresses, namespaces and files.",
}

// newNamespaceDemo prepares the demo with virtual IPs. self is the path of this program.
func newNamespaceDemo(programs testcluster.Programs, self string) (*demo, error) {
	nodes := []lab.NodeSpec{{Name: "n1"}, {Name: "n2"}, {Name: "w1"}}
	l, err := lab.New(lab.Topology{Nodes: nodes, Links: lab.Links(2)})
	if err != nil {
		return nil, err
	}
	services := map[string]string{"web1": "10.77.1.101:80", "web2": "10.77.1.102:80"}
	c, err := testcluster.New(l, programs, namespaceConfig+webResources(self, services))
	if err != nil {
		l.Close()
		return nil, err
	}
	d := &demo{cluster: namespaceCluster{c}, operator: c.Operator, services: services, text: namespaceNarration}
	d.homes = map[string]string{"web1": "n1", "web2": "n2", "files": "n2"}
	d.moreSteps = []func() error{func() error { return namespaceCluster{c}.download(d) }}
	return d, nil
}

type namespaceCluster struct{ *testcluster.Cluster }

func (c namespaceCluster) Crash(node string) time.Time { return c.Lab.Node(node).PowerCut() }

func (c namespaceCluster) Close() error { return c.Lab.Close() }

func (c namespaceCluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	var conn net.Conn
	err := c.Lab.Client().Do(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

func (c namespaceCluster) printAccess() {
	userFlags := ""
	if machine.InUserNamespace() {
		userFlags = "-U --preserve-credentials "
	}
	fmt.Print("\nThe cluster keeps running. From another terminal, enter a host:\n\n")
	for _, n := range c.Lab.Nodes() {
		fmt.Printf("   %s      nsenter -t %d %s-m -n -p -u\n", n.Name(), n.PID(), userFlags)
	}
	fmt.Printf("   client  nsenter -t %d %s-m --net=%s\n", os.Getpid(), userFlags, c.Lab.Client().Namespace())

	n1 := c.Lab.Node("n1")
	fmt.Printf(`
and try there, for example:

   %[1]s status --why
   %[1]s resource move web2 n1
   %[1]s history
   tail %[2]s

The client can fetch http://10.77.1.101/ and http://10.77.1.102/. To cut a node's
power, kill its process 1 (%[3]d is n1's). To stop the demo: Ctrl-C here, or
kill %[4]d.
`, c.Programs.Haven, filepath.Join(n1.Dir(), "havend.log"), n1.PID(), os.Getpid())
}

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"haven/test/lab/testcluster"
)

const loopbackConfig = settings + `
[groups]                         # preferred node, then what runs there
web1 = "n1 www1"
web2 = "n2 www2"
`

// loopbackWebPort is unusual, since a server of the user's on all addresses would block it.
const loopbackWebPort = "16980"

var loopbackNarration = narration{
	intro: `Two nodes n1 and n2, a witness w1 and a client, on this machine's loopback
interface, because network namespaces are not available. Group web1 (a web service)
prefers n1, group web2 (another) prefers n2.`,
	crash:   "n1 crashes: its daemon and its web service are killed.",
	reboot:  "n1 restarts.",
	closing: "Cleaned up all processes and files.\nFor the demo with a virtual IP, run sudo bin/demo; a container needs docker run --privileged.",
}

// newLoopbackDemo prepares the demo that needs no privilege. A service listens at the same
// address on either node, so the client finds it without a virtual IP.
func newLoopbackDemo(programs testcluster.Programs, self string) (*demo, error) {
	c, err := testcluster.NewLoopback(programs)
	if err != nil {
		return nil, err
	}
	services := map[string]string{
		"web1": net.JoinHostPort(c.Address(101).String(), loopbackWebPort),
		"web2": net.JoinHostPort(c.Address(102).String(), loopbackWebPort),
	}
	if err := c.Configure(loopbackConfig + webResources(self, services)); err != nil {
		c.Close()
		return nil, err
	}
	return &demo{
		cluster:  loopbackCluster{Loopback: c, haven: programs.Haven, services: services},
		operator: c.Operator,
		services: services,
		homes:    map[string]string{"web1": "n1", "web2": "n2"},
		text:     loopbackNarration,
	}, nil
}

type loopbackCluster struct {
	*testcluster.Loopback
	haven    string
	services map[string]string
}

func (c loopbackCluster) Reboot(node string) error { return c.Start(node) }

func (loopbackCluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, address)
}

func (c loopbackCluster) printAccess() {
	haven := c.haven + " --socket " + c.Socket("n2")
	fmt.Printf(`
The cluster keeps running. From another terminal, try for example:

   %[1]s status --why
   %[1]s resource move web2 n1
   %[1]s history
   tail %[2]s

You can fetch http://%[3]s/ and http://%[4]s/.
To crash n1: kill %[5]d. To stop the demo: Ctrl-C here, or kill %[6]d.
`, haven, filepath.Join(c.Dir("n2"), "havend.log"), c.services["web1"], c.services["web2"], c.PID("n1"), os.Getpid())
}

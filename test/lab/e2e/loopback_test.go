package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"haven/test/lab"
	"haven/test/lab/testcluster"
	"haven/test/support/machine"
)

// The tests in this file need no privilege: they also run in a container.

// loopbackConfig has one service. It holds a lock that all nodes share, so a second instance
// leaves the file "overlap". It records its own PID and that of its daemon.
const loopbackConfig = `cluster = "loopback"
keepalive = %q
deadtime = %q

[groups]
web = "n1 site"

[resources.site]
agent = "exec"
monitor = "500ms"

[resources.site.params]
directory = %q
command = "exec 9>lock; flock -n 9 || touch overlap; echo $$ $PPID >pids; exec sleep 100000"
`

type loopbackTest struct {
	*testcluster.Loopback
	t          *testing.T
	serviceDir string
}

// startLoopback returns a cluster whose service runs on n1.
func startLoopback(t *testing.T) *loopbackTest {
	t.Parallel()
	machine.Need(t, "flock")
	daemons, err := testcluster.NewLoopback(programs)
	if err != nil {
		t.Fatal(err)
	}
	c := &loopbackTest{Loopback: daemons, t: t, serviceDir: t.TempDir()}
	t.Cleanup(func() {
		if _, err := os.Stat(filepath.Join(c.serviceDir, "overlap")); err == nil {
			t.Error(twoOwners + "the service ran twice")
		}
		checkLogs(t, c.Logs(), c.serviceDir)
		c.must(c.Close())
		c.must(c.serviceIsDown())
	})

	c.must(c.Configure(fmt.Sprintf(loopbackConfig, keepalive, deadtime, c.serviceDir)))
	c.must(c.Start())
	c.awaitAllOnline()
	c.awaitService("n1")
	return c
}

func (c *loopbackTest) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// findService returns the PIDs of the service and its daemon, or an error if the service is dead.
func (c *loopbackTest) findService() (service, daemon int, err error) {
	text, err := os.ReadFile(filepath.Join(c.serviceDir, "pids"))
	if err != nil {
		return 0, 0, err
	}
	if _, err := fmt.Sscan(string(text), &service, &daemon); err != nil {
		return 0, 0, err
	}
	return service, daemon, syscall.Kill(service, 0)
}

func (c *loopbackTest) serviceIsDown() error {
	if _, _, err := c.findService(); err == nil {
		return errors.New("the service is still running")
	}
	return nil
}

// awaitService waits until the processes and the status agree that the service runs on a node.
func (c *loopbackTest) awaitService(node string) (service, daemon int) {
	c.t.Helper()
	c.must(lab.Eventually(soon, func() (err error) {
		service, daemon, err = c.findService()
		if err != nil {
			return fmt.Errorf("find the service: %w", err)
		}
		owner, err := testcluster.NodeOfDaemon(daemon)
		if err != nil {
			return err
		}
		if owner != node {
			return fmt.Errorf("the service runs on %s, want %s", owner, node)
		}
		return c.Runs(node, "web", node)
	}))
	return service, daemon
}

func (c *loopbackTest) awaitAllOnline() {
	c.t.Helper()
	c.must(lab.Eventually(soon, func() error { return c.Online("n2", testcluster.LoopbackNodes...) }))
}

func TestLoopbackFailover(t *testing.T) {
	c := startLoopback(t)
	c.Crash("n1")
	before, _ := c.awaitService("n2")

	c.must(c.Start("n1"))
	c.awaitAllOnline()
	if after, _ := c.awaitService("n2"); after != before {
		t.Error("the return of n1 has restarted the service")
	}
}

func TestLoopbackMoveSurvivesTotalOutage(t *testing.T) {
	c := startLoopback(t)
	out, code, err := c.Haven("n1", "resource", "move", "web", "n2")
	if err != nil || code != 0 {
		t.Fatalf("the move ended with %d, %v: %s", code, err, out)
	}
	c.awaitService("n2")

	for _, node := range testcluster.LoopbackNodes {
		c.Crash(node)
	}
	c.must(c.serviceIsDown())
	c.must(c.Start())
	c.awaitService("n2")
}

func TestLoopbackShutdownHandsOver(t *testing.T) {
	c := startLoopback(t)
	_, daemon := c.awaitService("n1")
	c.must(syscall.Kill(daemon, syscall.SIGTERM))
	c.awaitService("n2")
}

func TestLoopbackServiceIsRestarted(t *testing.T) {
	c := startLoopback(t)
	service, _ := c.awaitService("n1")
	c.must(os.Remove(filepath.Join(c.serviceDir, "pids")))
	c.must(syscall.Kill(service, syscall.SIGKILL))
	c.awaitService("n1")
}

func TestLoopbackNoFailoverWithoutQuorum(t *testing.T) {
	c := startLoopback(t)
	c.Crash("w1")
	c.Crash("n1")
	c.must(lab.Throughout(quiet, c.serviceIsDown))

	c.must(c.Start("w1"))
	c.awaitService("n2")
}

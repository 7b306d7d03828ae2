package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/test/lab/testcluster"
)

// onDisk runs a command on a node; %s stands for the directory of its store.
func (c *cluster) onDisk(node, command string) {
	c.Helper()
	n := c.Lab.Node(node)
	if out, err := n.Run(soon, "/bin/sh", "-c", strings.ReplaceAll(command, "%s", testcluster.StateDir(n))); err != nil {
		c.Fatalf("%s on %s: %v: %s", command, node, err, out)
	}
}

// shows checks what the asked node reports about a node, while the log can be written.
func (c *cluster) shows(asked, node string, want func(api.NodeStatus) bool) error {
	r, err := c.Status(asked)
	if err != nil {
		return err
	}
	if r.LogUnwritable != "" || !slices.ContainsFunc(r.Nodes, func(n api.NodeStatus) bool { return n.Name == node && want(n) }) {
		return fmt.Errorf("%s reports %+v %s", asked, r.Nodes, r.LogUnwritable)
	}
	return nil
}

// ownDisk mounts a separate file system of a given size for the store. fillDisk fills it.
//
// A remount must name the source too. Otherwise mount(8) repeats the options of
// /proc/mounts, whose uid= is not valid inside an ordinary user's namespace.
const (
	ownDisk  = "mkdir -p %s && mount -t tmpfs -o mode=700,size=%%s store %s"
	fillDisk = "dd if=/dev/zero of=%s/filler bs=4k 2>/dev/null; df %s | grep -q 100%"
)

// beginOnDisks starts a cluster with its stores on small file systems of their own.
func beginOnDisks(t *testing.T, shape topology, size string, deadtime time.Duration) *cluster {
	t.Helper()
	c := begin(t, shape, options{start: []string{}, deadtime: deadtime})
	for _, n := range shape.all() {
		c.onDisk(n, strings.Replace(ownDisk, "%%s", size, 1))
	}
	c.must(c.Start())
	c.formed()
	c.runsOn("n1", shape.all()...)
	return c
}

// All disks are full, and a request needs more space than the nodes have reserved. The
// groups keep running, and the request is carried out once there is disk space.
func TestAllDisksFull(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := beginOnDisks(t, shape, "600k", deadtime)
		pid, probe := c.pid("n1", "web"), c.probe()
		c.answers(probe, "n1", time.Time{})
		for _, n := range shape.all() {
			c.onDisk(n, fillDisk)
		}
		full := time.Now()
		// Pad the configuration with comments to get a large log entry.
		large := filepath.Join(c.dir, "large.toml")
		story := strings.Repeat("# "+strings.Repeat("story ", 20)+"\n", 2500)
		c.must(os.WriteFile(large,
			[]byte(story+c.configuration(options{links: 1, groups: map[string]string{"web": `"n1 10.77.1.100/24 site"`, "db": `"n2 db"`}})), 0o644))
		out := c.ends(106, "n1", "configure", "apply", "--force", large)
		if !strings.Contains(out, syscall.ENOSPC.Error()) || !strings.Contains(out, "the command is queued") {
			t.Errorf("the order is answered with:\n%s", out)
		}
		if out := c.ends(106, "n2", "resource", "move", "web", "n2"); !strings.Contains(out, syscall.ENOSPC.Error()) {
			t.Errorf("the second order is answered with:\n%s", out)
		}
		for _, n := range shape.all() {
			if out := c.ends(2, n, "status", "-s"); c.report(n).LogUnwritable == "" {
				t.Errorf("status on %s:\n%s", n, out)
			}
		}
		c.stays("web keeps running", func() error { return c.webIsOn("n1", shape.all()...) })
		for _, n := range shape.all() {
			c.onDisk(n, "mount -o remount,size=64m store %s")
		}
		c.soon("the order is carried out", func() error { return c.Runs("n1", "db", "n2") })
		c.soon("the status is healthy", func() error {
			if out, code, err := c.Haven("n1", "status", "-s"); err != nil || code != 0 {
				return fmt.Errorf("%s %w", out, err)
			}
			return nil
		})
		if c.pid("n1", "web") != pid {
			t.Error("the service was restarted")
		}
		if o := probe.Outage(full); o > blink {
			t.Errorf("the client waited %v", o)
		}
		c.ok("n1", "resource", "move", "web", "n2")
		c.runsOn("n2", shape.all()...)
	})
}

// The standby's disk is full and the owner loses power: the reserved disk space is enough
// for the failover.
func TestFullDiskTakesOver(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := beginOnDisks(t, shape, "32m", deadtime)
		c.soon("disk space is reserved", func() error {
			_, err := os.Stat(fmt.Sprintf("/proc/%d/root%s/reserve", c.Lab.Node("n2").PID(), testcluster.StateDir(c.Lab.Node("n2"))))
			return err
		})
		c.onDisk("n2", fillDisk)
		c.Lab.Node("n1").PowerCut()
		c.runsOn("n2", c.others("n1")...)
		c.soon("the full disk is reported", func() error {
			return c.shows("n2", "n2", func(n api.NodeStatus) bool { return n.HasProblem(api.ProblemDiskLow) && n.DiskFault == "" })
		})
		if out, _, err := c.Haven("n2", "doctor"); err != nil || !strings.Contains(out, "0 % of the file system") {
			t.Errorf("haven doctor does not show the full disk: %v\n%s", err, out)
		}
	})
}

// The owner's daemon restarts on a read-only disk: the group keeps running and can still
// be moved.
func TestReadOnlyDisk(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		c := beginOnDisks(t, shape, "32m", 3*deadtime) // the address must outlive the remount, for which the daemon is away
		pid := c.pid("n1", "web")
		c.Daemon("n1").Kill()
		c.onDisk("n1", "mount -o remount,ro store %s")
		c.must(c.Start("n1"))
		c.soon("the read-only disk is reported", func() error {
			return c.shows("n2", "n1", func(n api.NodeStatus) bool { return strings.Contains(n.DiskFault, syscall.EROFS.Error()) })
		})
		c.runsOn("n1", c.others("n1")...) // the new daemon may report its disk before its probes
		c.stays("the group stays", func() error { return c.webIsOn("n1", c.others("n1")...) })
		if c.pid("n1", "web") != pid {
			t.Error("the service was restarted")
		}
		c.ok("n1", "resource", "move", "web", "n2")
		c.runsOn("n2", shape.all()...)
		c.onDisk("n1", "mount -o remount,rw store %s")
		c.formed()
		c.soon("n1 votes again", func() error {
			if out, code, err := c.Haven("n1", "status", "-s"); err != nil || code != 0 {
				return fmt.Errorf("%s %w", out, err)
			}
			return nil
		})
	})
}

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// lvsGroups are the two ways to configure a director's address so that the standby nodes
// have it on lo.
var lvsGroups = map[string]struct {
	group string
	rest  string
}{
	"realserver": {group: `"n1 realserver::10.77.1.100 IPaddr::10.77.1.100/24"`},
	"lvs_support": {group: `"n1 vip"`,
		rest: "\n[resources.vip]\nagent = \"IPaddr2\"\nparams = { ip = \"10.77.1.100\", cidr_netmask = \"24\", lvs_support = \"true\" }\n"},
}

// inEveryForm runs a test on two nodes, once for each of lvsGroups.
func inEveryForm(t *testing.T, test func(t *testing.T, c *cluster)) {
	t.Parallel()
	for name, g := range lvsGroups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, begin(t, twoNodes, options{groups: map[string]string{"lvs": g.group}, rest: g.rest}))
		})
	}
}

// The results of place.
const (
	nowhere     = ""
	onLoopback  = "lo"
	onInterface = "link"
)

// place returns where a node's kernel has the address.
func (c *cluster) place(node string, address netip.Addr) string {
	list, err := c.Lab.Node(node).Addresses()
	if err != nil {
		return err.Error()
	}
	var places []string
	for _, x := range list {
		if ip, ok := netip.AddrFromSlice(x.IP); !ok || ip.Unmap() != address {
			continue
		}
		where := onInterface
		if x.LinkIndex == 1 { // lo has index 1 in every network namespace
			where = onLoopback
		}
		if ones, bits := x.Mask.Size(); ones != bits {
			where += " with a net"
		}
		places = append(places, where)
	}
	slices.Sort(places)
	return strings.Join(places, " and ")
}

// arpIgnore returns the node's arp_ignore for all interfaces. It runs cat on the node,
// because /proc/sys/net depends on the reader's network namespace.
func (c *cluster) arpIgnore(node string) string {
	out, err := c.Lab.Node(node).Run(5*time.Second, "/bin/cat", "/proc/sys/net/ipv4/conf/all/arp_ignore")
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(out)
}

// isDirector checks that the address is on the director's interface, and on lo on the
// other nodes.
func (c *cluster) isDirector(director string) error {
	for _, n := range c.shape.nodes {
		want := onLoopback
		if n == director {
			want = onInterface
		}
		if got := c.place(n, vip); got != want {
			return fmt.Errorf("the address is %q on %s, wanted %q", got, n, want)
		}
	}
	return nil
}

func (c *cluster) directs(director string) {
	c.Helper()
	c.soon(director+" is the director, the others are real servers", func() error { return c.isDirector(director) })
}

// The standby has the address on lo, although the group never ran there, and does not
// answer ARP for it. A move swaps the roles. An address removed from lo is restored.
func TestRealserver(t *testing.T) {
	inEveryForm(t, func(t *testing.T, c *cluster) {
		watch := c.watch()
		c.formed()
		c.directs("n1")
		if got := c.arpIgnore("n2"); got != "1" {
			t.Errorf("arp_ignore on n2, a real server, is %q", got)
		}
		c.holder(watch, "n1", time.Now())
		c.stays("n1 stays the director", func() error { return c.isDirector("n1") })

		c.ok("n1", "resource", "move", "lvs", "n2")
		c.directs("n2")
		moved := time.Now()
		c.holder(watch, "n2", moved)
		if got := c.arpIgnore("n1"); got != "1" {
			t.Errorf("arp_ignore on n1, a real server now, is %q", got)
		}

		removed := time.Now()
		c.must(c.Lab.Node("n1").RemoveAddress(vip))
		c.directs("n2")
		if took := time.Since(removed); took > 5*time.Second { // tens of milliseconds on an idle machine
			t.Errorf("it took %v to restore the address on lo", took)
		}

		requested := time.Now()
		c.ok("n1", "node", "standby", "n2")
		c.directs("n1") // a node in standby remains a real server
		c.atMostBoth(watch, 0)
		answered := false // by n2; earlier replies of n1 are read first
		for _, s := range watch.Claims() {
			answered = answered || s.At.After(moved) && c.Lab.NodeOf(s.MAC) == "n2"
			if answered && s.At.Before(requested) && c.Lab.NodeOf(s.MAC) == "n1" {
				t.Errorf("n1 answered ARP as a real server, %v after the move", s.At.Sub(moved))
			}
		}
	})
}

// The director loses power and the standby takes over. After booting, the previous
// director becomes a real server once its daemon has probed the resources.
func TestRealserverPowerCut(t *testing.T) {
	inEveryForm(t, func(t *testing.T, c *cluster) {
		watch := c.watch()
		c.formed()
		c.directs("n1")
		c.Lab.Node("n1").PowerCut()
		c.soon("n2 takes over", func() error {
			if got := c.place("n2", vip); got != onInterface {
				return fmt.Errorf("the address is %q on n2", got)
			}
			return nil
		})
		c.boot("n1")
		c.formed()
		c.directs("n2")
		c.atMostBoth(watch, 0)
	})
}

// The director's daemon is killed. The address expires and is not added to lo, because the
// IPVS table may still exist. The next daemon adds it to lo.
func TestRealserverDaemonKilled(t *testing.T) {
	inEveryForm(t, func(t *testing.T, c *cluster) {
		watch := c.watch()
		c.formed()
		c.directs("n1")
		c.must(c.Daemon("n1").Signal(unix.SIGKILL))
		c.soon("n2 takes over, the address expires on n1", func() error {
			if one, two := c.place("n1", vip), c.place("n2", vip); one != nowhere || two != onInterface {
				return fmt.Errorf("%q on n1, %q on n2", one, two)
			}
			return nil
		})
		c.must(c.Start("n1"))
		c.formed()
		c.directs("n2")
		// After a graceful stop of its daemon, the node remains a real server.
		c.must(c.Stop("n1", soon))
		c.stays("without a daemon", func() error { return c.isDirector("n2") })
		c.atMostBoth(watch, overlap)
	})
}

// Removing the group from the configuration removes the address from lo and restores the
// sysctls.
func TestRealserverRetired(t *testing.T) {
	inEveryForm(t, func(t *testing.T, c *cluster) {
		c.formed()
		c.directs("n1")
		file := filepath.Join(c.dir, "new.toml")
		c.must(os.WriteFile(file, []byte(c.configuration(options{links: 1, groups: map[string]string{"mail": `"n1 10.77.1.101/24"`}})), 0o644))
		c.ok("n1", "configure", "apply", "--force", file)
		c.soon("nothing is left", func() error {
			for _, n := range c.shape.nodes {
				if got := c.place(n, vip); got != nowhere {
					return fmt.Errorf("the address is %q on %s", got, n)
				}
				if got := c.arpIgnore(n); got != "0" {
					return fmt.Errorf("arp_ignore on %s is %q", n, got)
				}
			}
			return nil
		})
	})
}

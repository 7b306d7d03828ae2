package e2e

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"haven/test/lab"
)

// proxyVariable, if set in the environment, makes the test binary run proxy.
const proxyVariable = "HAVEN_E2E_PROXY"

// proxy sends one line to each client.
func proxy() int {
	l, err := net.Listen("tcp", ":8080")
	for err == nil {
		var c net.Conn
		if c, err = l.Accept(); err == nil {
			_, _ = io.WriteString(c, "well\n")
			c.Close()
		}
	}
	fmt.Println(err)
	return 1
}

// proxyBound limits the move after the proxy fails or recovers: two checks plus a second.
const (
	proxyInterval = 250 * time.Millisecond
	proxyTimeout  = 500 * time.Millisecond
	proxyBound    = 2*proxyInterval + time.Second
)

const needsProxy = `
[checks.proxy]
type = "simpletcp"
port = 8080
expect = "well"
interval = "250ms"
timeout = "500ms"
fall = 2
rise = 2
`

// A proxy runs on every node, and the address needs it. The address leaves a node whose
// proxy dies or hangs, and returns when it recovers. If all proxies fail, the address
// stays.
func TestAddressFollowsAService(t *testing.T) {
	inShapes(t, []topology{twoNodes, andWitness}, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{
			groups: map[string]string{"web": `{ line = "n1 10.77.1.100/24", needs = ["proxy"], auto_failback = true }`},
			rest:   needsProxy, start: []string{},
		})
		serve := func(node string) *lab.Process {
			t.Helper()
			p, err := c.Lab.Node(node).Start(lab.Command{Name: "proxy", Path: "/proc/self/exe", Env: []string{proxyVariable + "=yes"}})
			c.must(err)
			// The time that the proxy takes to start is not Haven's.
			c.soon("the proxy of "+node+" listens", func() error {
				return c.Lab.Node(node).Do(func() error {
					conn, err := net.DialTimeout("tcp", "127.0.0.1:8080", time.Second)
					if err != nil {
						return err
					}
					return conn.Close()
				})
			})
			return p
		}
		one, two := serve("n1"), serve("n2")
		c.must(c.Start())
		c.formed()
		probe, watch := c.probe(), c.watch()
		c.answers(probe, "n1", time.Time{})
		// moves waits until the node answers, and checks how long that took.
		moves := func(node string, since time.Time, limit time.Duration) {
			t.Helper()
			c.answers(probe, node, since)
			for _, r := range probe.Replies() {
				if took := r.At.Sub(since); took > 0 && r.Node == node {
					if took > limit {
						t.Errorf("%s answers after %v; the limit is %v", node, took, limit)
					}
					return
				}
			}
		}

		killed := time.Now()
		one.Kill()
		moves("n2", killed, proxyBound)
		one = serve("n1")
		moves("n1", time.Now(), proxyBound)
		hangs := time.Now()
		c.must(one.Pause())
		moves("n2", hangs, proxyBound+2*proxyTimeout)

		two.Kill()
		c.soon("the check fails on both nodes", func() error {
			for _, s := range c.report("n2").Checks {
				if s.State != "failed" {
					return fmt.Errorf("%s on %s is %s", s.Name, s.Node, s.State)
				}
			}
			return nil
		})
		c.stays("the address stays", func() error {
			if !c.Lab.Node("n2").HasAddress(vip) {
				return fmt.Errorf("it has left")
			}
			return nil
		})
		c.atMostBoth(watch, 0)
	})
}

// Only the owner passes a load balancer's health check, also after a move. The check fails
// while the owner's daemon is down. It passes again after the daemon restarts, without a
// restart of the other resources.
func TestLoadBalancerIsAnsweredByTheOwner(t *testing.T) {
	inShapes(t, []topology{andWitness}, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{deadtime: 3 * time.Second, groups: map[string]string{"web": `"n1 10.77.1.100/24 web answer::61000"`}})
		healthy := func(node string) bool {
			var probe net.Conn
			if c.Lab.Client().Do(func() (err error) {
				probe, err = net.DialTimeout("tcp", netip.AddrPortFrom(c.Lab.Node(node).Address(0), 61000).String(), time.Second)
				return err
			}) != nil {
				return false
			}
			defer probe.Close()
			c.must(probe.SetDeadline(time.Now().Add(time.Second)))
			fmt.Fprint(probe, "GET / HTTP/1.0\r\n\r\n")
			answer, _ := io.ReadAll(probe)
			return strings.HasPrefix(string(answer), "HTTP/1.0 200 OK")
		}
		sentTo := func(owner, other string) {
			t.Helper()
			c.soon("clients are sent to "+owner, func() error {
				if !healthy(owner) || healthy(other) {
					return fmt.Errorf("%s is healthy: %v, %s: %v", owner, healthy(owner), other, healthy(other))
				}
				return c.Runs(owner, "web", owner)
			})
		}
		c.formed()
		sentTo("n1", "n2")
		pid := c.pid("n1", "web")
		c.Daemon("n1").Kill()
		if healthy("n1") {
			t.Error("a node without a daemon is healthy")
		}
		c.must(c.Start("n1"))
		sentTo("n1", "n2")
		if c.pid("n1", "web") != pid {
			t.Error("the service was restarted")
		}
		for _, g := range c.report("n1").Groups {
			if len(g.Failures) > 0 {
				t.Errorf("the restart counts as a failure: %v", g.Failures)
			}
		}
		c.ok("n2", "resource", "move", "web", "n2")
		sentTo("n2", "n1")
	})
}

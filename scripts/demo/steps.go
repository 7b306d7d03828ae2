package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"haven/test/lab"
	"haven/test/lab/testcluster"
)

// settings begin the haven.toml of every node.
const settings = `cluster = "demo"
keepalive = "100ms"              # a heartbeat ten times a second
deadtime = "500ms"               # no heartbeat for half a second: the node is dead
`

// stepTimeout is how long any step may take before the demo gives up.
const stepTimeout = 20 * time.Second

// cluster is the hosts n1, n2 and w1: in namespaces, or on loopback.
type cluster interface {
	// Start starts the named daemons, or all.
	Start(nodes ...string) error
	// Crash ends a node without warning, and returns the time of that.
	Crash(node string) time.Time
	// Reboot brings a crashed node back.
	Reboot(node string) error
	Logs() string
	Close() error

	// dial connects from the client's host.
	dial(ctx context.Context, network, address string) (net.Conn, error)
	// printAccess tells the user how to work with the running cluster.
	printAccess()
}

// narration is the text that depends on the kind of cluster.
type narration struct {
	intro, crash, reboot, closing string
}

// demo plays the steps on a cluster.
type demo struct {
	cluster  cluster
	operator *testcluster.Operator
	services map[string]string // host:port, by group
	homes    map[string]string // the preferred node, by group
	text     narration

	moreSteps []func() error // those that only this kind of cluster can play

	step    int
	clients map[string]*client // by group
}

func (d *demo) play() error {
	began := time.Now()
	fmt.Println(d.text.intro)
	defer d.stopClients()
	for _, step := range append([]func() error{d.start, d.startClients, d.crash, d.reboot, d.move}, d.moreSteps...) {
		if err := step(); err != nil {
			return err
		}
	}
	fmt.Printf("\nThat took %.0f seconds.\n", time.Since(began).Seconds())
	return nil
}

func (d *demo) printTitle(title string) {
	d.step++
	fmt.Printf("\n%d. %s\n\n", d.step, title)
}

func (d *demo) start() error {
	d.printTitle("Starting the daemons.")
	began := time.Now()
	if err := d.cluster.Start(); err != nil {
		return err
	}
	for group, node := range d.homes {
		if err := d.awaitRunning(group, node); err != nil {
			return err
		}
	}
	fmt.Printf("   The groups are running after %s. The status on n1:\n\n", round(time.Since(began)))
	return d.printStatus("n1")
}

func (d *demo) startClients() error {
	d.printTitle("The client fetches a page from each group every 10 ms, over a new connection.")
	d.clients = map[string]*client{}
	for _, group := range []string{"web1", "web2"} {
		d.clients[group] = startClient(d.cluster, "http://"+d.services[group]+"/")
		page, err := d.clients[group].awaitPage(anyNode, time.Now())
		if err != nil {
			return err
		}
		fmt.Printf("   %s: %q\n", group, page)
	}
	return nil
}

func (d *demo) stopClients() {
	for _, c := range d.clients {
		c.stop()
	}
}

func (d *demo) crash() error {
	d.printTitle(d.text.crash)
	fmt.Println("   n2 takes over after deadtime, which is 500ms here and 2s by default.")
	crashedAt := d.cluster.Crash("n1")
	return d.reportDowntime(crashedAt, "n2")
}

func (d *demo) reboot() error {
	d.printTitle(d.text.reboot)
	began := time.Now()
	if err := d.cluster.Reboot("n1"); err != nil {
		return err
	}
	allOnline := func() error { return d.operator.Online("n2", "n1", "n2", "w1") }
	if err := lab.Eventually(stepTimeout, allOnline); err != nil {
		return err
	}
	fmt.Printf("   n1 rejoined the cluster after %s. There is no automatic failback: web1 stays on n2.\n",
		round(time.Since(began)))
	return d.awaitRunning("web1", "n2")
}

func (d *demo) move() error {
	d.printTitle("The operator moves web1 back:  haven resource move web1 n1")
	began := time.Now()
	if err := d.runCommand("resource", "move", "web1", "n1"); err != nil {
		return err
	}
	fmt.Printf("   The command took %s, including a 2s check that the service stays up.\n", round(time.Since(began)))
	return d.reportDowntime(began, "n1")
}

// runCommand runs haven on n2, and prints its output.
func (d *demo) runCommand(args ...string) error {
	out, code, err := d.operator.Haven("n2", args...)
	fmt.Print(indent(out))
	if err == nil && code != 0 {
		return fmt.Errorf("haven %s exited with code %d", strings.Join(args, " "), code)
	}
	return err
}

// reportDowntime waits until newOwner serves web1, and prints what the clients have seen.
func (d *demo) reportDowntime(since time.Time, newOwner string) error {
	if err := d.awaitRunning("web1", newOwner); err != nil {
		return err
	}
	page, err := d.clients["web1"].awaitPage(newOwner, since)
	if err != nil {
		return err
	}
	fmt.Printf("   web1 was down for %s (web2 kept answering, at most %s apart). Now: %q\n\n",
		round(d.clients["web1"].outage(since)), round(d.clients["web2"].outage(since)), page)
	return d.printStatus(newOwner)
}

// awaitRunning waits until the node reports that it runs the group.
func (d *demo) awaitRunning(group, node string) error {
	return lab.Eventually(stepTimeout, func() error { return d.operator.Runs(node, group, node) })
}

func (d *demo) printStatus(node string) error {
	out, code, err := d.operator.Haven(node, "status")
	fmt.Print(indent(out))
	if err != nil {
		return err
	}
	if code != 0 {
		return fmt.Errorf("haven status on %s exited with code %d", node, code)
	}
	return nil
}

func indent(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString("      " + line)
	}
	return b.String()
}

func round(d time.Duration) time.Duration {
	if d > time.Second {
		return d.Round(10 * time.Millisecond)
	}
	return d.Round(time.Millisecond)
}

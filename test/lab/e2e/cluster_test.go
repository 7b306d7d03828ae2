package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"haven/control"
	"haven/test/lab"
	"haven/test/lab/testcluster"
	"haven/test/support/machine"
)

// The timing of the tests. Deadtime allows for a busy machine: these tests check
// behaviour, and `make -C test bench` measures speed.
const (
	keepalive = 200 * time.Millisecond
	deadtime  = 1500 * time.Millisecond
	// blink is the longest outage allowed without a failover. It is shorter than any
	// failover, and long enough for a busy machine.
	blink = deadtime - keepalive
	// soon is the timeout for anything that takes a deadtime, a lease expiry or an election.
	soon = 30 * time.Second
	// quiet is how long a test checks that nothing changes. It is longer than a lease expiry plus
	// a failover.
	quiet = 4 * time.Second
	// leaseExpiry is longer than a node's grants hold without an echo.
	leaseExpiry = 3 * time.Second
	// overlap is the longest that two nodes may answer for an address after a
	// daemon died or froze: the kernel's lifetime of the address, and a tick.
	overlap = 3300 * time.Millisecond
	// maxARPGap is the largest gap at which answers of two nodes count as simultaneous. It
	// is shorter than any move there and back.
	maxARPGap = 30 * time.Millisecond
)

// twoOwners is the prefix for failures that a slow machine cannot explain.
const twoOwners = "two owners: "

// topology is a cluster layout in which tests run.
type topology struct {
	name    string
	nodes   []string // the nodes that run groups
	witness string
}

var (
	twoNodes   = topology{name: "two nodes", nodes: []string{"n1", "n2"}}
	andWitness = topology{name: "two and a witness", nodes: []string{"n1", "n2"}, witness: "w1"}
	threeNodes = topology{name: "three nodes", nodes: []string{"n1", "n2", "n3"}}
	everyShape = []topology{twoNodes, andWitness, threeNodes}
)

// inEveryShape runs a test once in each topology, all at the same time.
func inEveryShape(t *testing.T, test func(t *testing.T, shape topology)) {
	inShapes(t, everyShape, test)
}

func inShapes(t *testing.T, shapes []topology, test func(t *testing.T, shape topology)) {
	t.Parallel()
	for _, shape := range shapes {
		t.Run(shape.name, func(t *testing.T) {
			t.Parallel()
			test(t, shape)
		})
	}
}

// all returns the names of all nodes, including the witness.
func (s topology) all() []string {
	if s.witness == "" {
		return s.nodes
	}
	return append(slices.Clone(s.nodes), s.witness)
}

// cluster is a running test cluster.
type cluster struct {
	*testing.T
	*testcluster.Cluster
	shape   topology
	options options
	dir     string
}

type options struct {
	links    int
	deadtime time.Duration     // 0: the constant deadtime
	more     string            // lines at the top of the configuration
	groups   map[string]string // name → line or table, as TOML writes it
	rest     string            // further tables
	start    []string          // daemons to start; nil: all; empty: none
	// watchdog, if set, gives every node a watchdog with this timeout, and adds [watchdog]
	// to the configuration.
	watchdog time.Duration
	fencing  bool // a fence device for all nodes that run groups
}

// services are the resource scripts that exist on every node; see service.
// Haven treats Raid1 as storage because of its name.
var services = []string{"web", "db", "mail", "Raid1"}

// service is a Heartbeat-style resource script that runs a sleep process and logs its
// actions to the file "journal". A file faults/NODE.SERVICE.ACTION makes the start fail or
// the stop hang.
const service = `#!/bin/sh
# a service that consists of one process
dir=%s
name=$(basename "$0")
node=$(uname -n)
pidfile=/run/service.$name
note() { echo "$(date +%%s%%N) $node $name $1" >>"$dir/journal"; }
alive() { [ -s "$pidfile" ] && kill -0 "$(cat "$pidfile")" 2>/dev/null; }
case $1 in
start)
	alive && exit 0
	if [ -e "$dir/faults/$node.$name.start" ]; then
		note refused
		echo "$name: told to fail" >&2
		exit 1
	fi
	setsid sleep 1000000 </dev/null >/dev/null 2>&1 &
	echo $! >"$pidfile"
	note started
	;;
stop)
	if [ -e "$dir/faults/$node.$name.stop" ]; then
		note hangs
		sleep 1000000
	fi
	alive && kill "$(cat "$pidfile")" && note stopped
	rm -f "$pidfile"
	;;
status)
	if alive; then echo running; else echo stopped; fi
	;;
esac
`

// vip is the address of the group "web", mailAddress of "mail".
var (
	vip         = netip.MustParseAddr("10.77.1.100")
	mailAddress = netip.MustParseAddr("10.77.1.101")
)

// webGroup is the default group: an address and a monitored service, preferred on n1.
var webGroup = map[string]string{"web": `"n1 10.77.1.100/24 site"`}

const site = `
[resources.site]
agent = "web"
monitor = { interval = "500ms", timeout = "10s" }
start = { timeout = "20s" }
stop = { timeout = "5s" }
`

// fencing is the fence device of the lab.
const fencing = `
[fencing.power]
agent = "fence_lab"
targets = ["%s"]
timeout = "3s"
retries = 0
`

// firmware is the time from power-on to boot. It is longer than the other nodes need to
// continue without the node.
const firmware = 2500 * time.Millisecond

// begin builds a cluster and starts its daemons. The test's cleanup removes the cluster.
func begin(t *testing.T, shape topology, o options) *cluster {
	t.Helper()
	slowUnlessListed(t)
	machine.Require(t, machine.Namespaces)
	dir := memoryDir(t)
	if err := os.Mkdir(filepath.Join(dir, "faults"), 0o755); err != nil {
		t.Fatal(err)
	}
	o.links = max(o.links, 1)
	script := fmt.Sprintf(service, dir)
	etc := map[string]string{"alert.sh": fmt.Sprintf(alertScript, dir)}
	for _, name := range services {
		etc["ha.d/resource.d/"+name] = script
	}
	var specs []lab.NodeSpec
	for _, name := range shape.all() {
		specs = append(specs, lab.NodeSpec{Name: name, Etc: etc, Watchdog: o.watchdog})
	}
	l, err := lab.New(lab.Topology{Nodes: specs, Links: lab.Links(o.links), Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{T: t, shape: shape, options: o, dir: dir}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	c.Cluster, err = testcluster.New(l, programs, c.configuration(o))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkLogs(t, c.Logs(), dir) })
	l.Power().Handle(func(n *lab.Node) error { n.PowerCut(); return nil }, func(n *lab.Node) error {
		time.Sleep(firmware)
		if err := n.PowerOn(); err != nil {
			return err
		}
		return c.comesUp(n.Name())
	})
	for _, n := range l.Nodes() {
		if n.Name() != shape.witness {
			c.must(second(n.StartEcho()))
		}
	}
	if o.start == nil {
		o.start = shape.all()
	}
	for _, name := range o.start {
		c.must(c.Start(name))
	}
	return c
}

// checkLogs fails the test if a daemon logged a data race or a crash. It prints all logs
// if the test has failed.
func checkLogs(t *testing.T, logs, dir string) {
	for _, bad := range []string{"WARNING: DATA RACE", "panic: ", "fatal error: "} {
		if strings.Contains(logs, bad) {
			t.Errorf("a daemon printed %q", bad)
		}
	}
	if t.Failed() {
		journal, _ := os.ReadFile(filepath.Join(dir, "journal"))
		t.Logf("%s\n===== journal of the services\n%s", logs, journal)
	}
}

func memoryDir(t *testing.T) string {
	t.Helper()
	dir, remove, err := lab.MemoryDir()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := remove(); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// configuration returns the text of haven.toml.
func (c *cluster) configuration(o options) string {
	var b strings.Builder
	fmt.Fprintf(&b, "cluster = %q\nkeepalive = %q\ndeadtime = %q\ninitdead = \"5s\"\nrealtime = %v\n%s\n",
		"e2e", keepalive, cmp.Or(o.deadtime, deadtime), lab.Realtime(), o.more)
	b.WriteString(testcluster.NodesSection(c.shape.all(), c.shape.witness, o.links))
	if o.fencing {
		fmt.Fprintf(&b, fencing, strings.Join(c.shape.nodes, `", "`))
	}
	groups := o.groups
	if groups == nil {
		groups = webGroup
	}
	b.WriteString("\n[groups]\n")
	for name, line := range groups {
		fmt.Fprintf(&b, "%s = %s\n", name, line)
	}
	b.WriteString(o.rest)
	if o.watchdog > 0 {
		// The stop time is generous, so that a stop on a busy machine does not end with a reset.
		fmt.Fprintf(&b, "\n[watchdog]\ndevice = %q\ntimeout = %q\nstop_time = \"3s\"\n", lab.WatchdogDevice, o.watchdog)
	}
	if strings.Contains(b.String(), " site") {
		b.WriteString(site)
	}
	return b.String()
}

func second[T any](_ T, err error) error { return err }

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// soon waits until condition holds.
func (c *cluster) soon(what string, condition func() error) {
	c.Helper()
	if err := lab.Eventually(soon, condition); err != nil {
		c.Fatalf("%s: %v", what, err)
	}
}

// stays checks that condition holds throughout the quiet period.
func (c *cluster) stays(what string, condition func() error) {
	c.Helper()
	if err := lab.Throughout(quiet, condition); err != nil {
		c.Fatalf("%s: %v", what, err)
	}
}

// formed waits until the given nodes (default: all) see each other online.
func (c *cluster) formed(nodes ...string) {
	c.Helper()
	if len(nodes) == 0 {
		nodes = c.shape.all()
	}
	c.soon("the cluster forms", func() error {
		for _, n := range nodes {
			if err := c.Online(n, nodes...); err != nil {
				return err
			}
		}
		return nil
	})
}

// runsOn waits until only owner has the address and the service of the group "web", and
// the asked nodes report that owner.
func (c *cluster) runsOn(owner string, asked ...string) {
	c.Helper()
	c.soon("web runs on "+owner, func() error { return c.webIsOn(owner, asked...) })
}

func (c *cluster) webIsOn(owner string, asked ...string) error {
	if err := c.only(owner, vip, "web"); err != nil {
		return err
	}
	if asked == nil {
		asked = []string{owner}
	}
	for _, n := range asked {
		if err := c.Runs(n, "web", owner); err != nil {
			return err
		}
	}
	return nil
}

// only checks that owner, and no other node, has the address and the service. An empty
// owner means that no node has them.
func (c *cluster) only(owner string, address netip.Addr, service string) error {
	for _, n := range c.shape.nodes {
		if has := c.Lab.Node(n).HasAddress(address); has != (n == owner) {
			return fmt.Errorf("%s on %s: %v, wanted on %q", address, n, has, owner)
		}
		if serves := c.serves(n, service); serves != (n == owner) {
			return fmt.Errorf("service %s on %s: %v, wanted on %q (its process: %q)", service, n, serves, owner, c.pid(n, service))
		}
	}
	return nil
}

// pid returns the PID of a service in its node's namespace, or "" without a PID file.
func (c *cluster) pid(node, service string) string {
	root := fmt.Sprintf("/proc/%d/root", c.Lab.Node(node).PID())
	text, err := os.ReadFile(filepath.Join(root, "run/service."+service))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// serves reports whether the process of a service is alive on a node.
func (c *cluster) serves(node, service string) bool {
	pid := c.pid(node, service)
	if pid == "" || c.Lab.Node(node).PID() == 0 {
		return false
	}
	_, err := os.Stat(fmt.Sprintf("/proc/%d/root/proc/%s", c.Lab.Node(node).PID(), pid))
	return err == nil
}

// reboot cuts a node's power and starts it and its daemon again.
func (c *cluster) reboot(node string) {
	c.Helper()
	c.Lab.Node(node).PowerCut()
	c.boot(node)
}

// boot powers a node on, and starts its echo server and its daemon.
func (c *cluster) boot(node string) {
	c.Helper()
	c.must(c.Lab.Node(node).PowerOn())
	c.must(c.comesUp(node))
}

func (c *cluster) comesUp(node string) error {
	if node != c.shape.witness {
		if _, err := c.Lab.Node(node).StartEcho(); err != nil {
			return err
		}
	}
	return c.Start(node)
}

// up waits until the daemons have read their files.
func (c *cluster) up(nodes ...string) {
	c.Helper()
	for _, n := range nodes {
		c.soon(n+" is up", func() error { return second(c.Status(n)) })
	}
}

// count returns how often the journal lists an event of a service on a node. An empty node
// matches all nodes.
func (c *cluster) count(node, service, event string) int {
	return len(c.times(node, service, event))
}

// times returns the times of the matching events in the journal; see count.
func (c *cluster) times(node, service, event string) (times []time.Time) {
	text, err := os.ReadFile(filepath.Join(c.dir, "journal"))
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if len(f) == 4 && (node == "" || f[1] == node) && f[2] == service && f[3] == event {
			ns, _ := strconv.ParseInt(f[0], 10, 64)
			times = append(times, time.Unix(0, ns))
		}
	}
	return times
}

// fault makes the start of a service fail, or its stop hang, until fix is called.
func (c *cluster) fault(node, service, action string) (fix func()) {
	c.Helper()
	path := filepath.Join(c.dir, "faults", node+"."+service+"."+action)
	c.must(os.WriteFile(path, nil, 0o644))
	return func() { c.must(os.Remove(path)) }
}

// ok runs a command line that has to succeed.
func (c *cluster) ok(node string, args ...string) string {
	c.Helper()
	return c.ends(0, node, args...)
}

// ends runs haven and checks its exit code.
func (c *cluster) ends(code int, node string, args ...string) string {
	c.Helper()
	out, got, err := c.Haven(node, args...)
	c.must(err)
	if got != code {
		c.Fatalf("haven %s on %s ended with code %d, not %d:\n%s", strings.Join(args, " "), node, got, code, out)
	}
	return out
}

// decode reads the JSON at the beginning of a command's output.
func (c *cluster) decode(out string, v any) {
	c.Helper()
	if err := json.NewDecoder(strings.NewReader(out)).Decode(v); err != nil {
		c.Fatalf("%v in:\n%s", err, out)
	}
}

// report is a node's status.
func (c *cluster) report(node string) control.Report {
	c.Helper()
	r, err := c.Status(node)
	c.must(err)
	return r
}

// coordinator waits until the nodes agree on a coordinator, and returns its name.
func (c *cluster) coordinator(nodes ...string) (name string) {
	c.Helper()
	c.soon("the nodes agree on a coordinator", func() error {
		name = ""
		for _, n := range nodes {
			r, err := c.Status(n)
			if err != nil {
				return err
			}
			if r.Coordinator == "" || name != "" && r.Coordinator != name {
				return fmt.Errorf("%s reports coordinator %q, another node %q", n, r.Coordinator, name)
			}
			name = r.Coordinator
		}
		return nil
	})
	return name
}

// others returns all nodes except the given one.
func (c *cluster) others(without string) []string {
	return slices.DeleteFunc(slices.Clone(c.shape.all()), func(n string) bool { return n == without })
}

// watch records which nodes answer ARP for the group's address.
func (c *cluster) watch() *lab.Watch {
	c.Helper()
	w, err := c.Lab.Client().WatchAddress(vip, 5*time.Millisecond)
	c.must(err)
	c.Cleanup(w.Stop)
	return w
}

// probe records when the group's address is reachable.
func (c *cluster) probe() *lab.Probe {
	c.Helper()
	p, err := c.Lab.Client().Probe(vip, 5*time.Millisecond)
	c.must(err)
	c.Cleanup(p.Stop)
	return p
}

// answers waits until the client is answered by a node.
func (c *cluster) answers(p *lab.Probe, node string, since time.Time) {
	c.Helper()
	c.soon("the client is answered by "+node, func() error {
		if r, ok := p.Last(); ok && r.Node == node && r.At.After(since) {
			return nil
		}
		return fmt.Errorf("no answer")
	})
}

// announced waits until a node has sent a gratuitous ARP or an unsolicited neighbour
// advertisement.
func (c *cluster) announced(w *lab.Watch, node string, since time.Time) {
	c.Helper()
	c.soon(node+" announces the address", func() error {
		for _, s := range w.Announcements(since) {
			if c.Lab.NodeOf(s.MAC) == node {
				return nil
			}
		}
		return fmt.Errorf("no announcement")
	})
}

// holder waits until ARP is answered by a node.
func (c *cluster) holder(w *lab.Watch, node string, since time.Time) {
	c.Helper()
	c.soon("ARP is answered by "+node, func() error {
		if s, ok := w.Last(); ok && c.Lab.NodeOf(s.MAC) == node && s.At.After(since) {
			return nil
		}
		return fmt.Errorf("no answer")
	})
}

// atMostBoth fails the test if two nodes answered for the address at the same time for
// longer than limit.
func (c *cluster) atMostBoth(w *lab.Watch, limit time.Duration) {
	c.Helper()
	for _, both := range w.Overlaps(maxARPGap) {
		if both.Length() > limit {
			c.Errorf(twoOwners+"both answered for %v, from %s to %s; the limit is %v",
				both.Length().Round(time.Millisecond), both.From.Format(time.StampMilli), both.To.Format(time.StampMilli), limit)
		}
	}
}

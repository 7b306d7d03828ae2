package e2e

import (
	"cmp"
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
	"haven/scripts/lab"
	"haven/scripts/lab/trial"
)

// The timing of the tests. Deadtime leaves room for a busy machine: what is
// tested is what happens, not how fast; `make bench` measures.
const (
	keepalive = 200 * time.Millisecond
	deadtime  = 1500 * time.Millisecond
	// blink is the longest that a client may wait where nothing fails over: shorter
	// than any failover, and long enough for a busy machine.
	blink = deadtime - keepalive
	// soon is when everything has to have happened that takes a deadtime, a
	// lapse or an election.
	soon = 30 * time.Second
	// quiet is how long a test looks on where nothing may happen: longer than a
	// lapse and a failover after it.
	quiet = 4 * time.Second
	// lapse is longer than a node's grants hold without an echo.
	lapse = 3 * time.Second
	// overlap is the longest that two nodes may answer for an address after a
	// daemon died or froze: the kernel's lifetime of the address, and a tick.
	overlap = 3300 * time.Millisecond
	// together is how far apart the answers of two nodes may lie and still count
	// as given at the same time: shorter than any move there and back.
	together = 30 * time.Millisecond
)

// twoOwners begins the message of a failure that no lateness explains. A test that has
// said it is not run once more: scripts/gotest looks for these words.
const twoOwners = "two owners: "

// topology is one of the shapes every situation is tried in.
type topology struct {
	name    string
	nodes   []string // those that run groups come first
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

// all are the names of all nodes, the witness included.
func (s topology) all() []string {
	if s.witness == "" {
		return s.nodes
	}
	return append(slices.Clone(s.nodes), s.witness)
}

// cluster is a running cluster and what a test needs to know of it.
type cluster struct {
	*testing.T
	*trial.Cluster
	shape   topology
	options options
	dir     string
}

type options struct {
	links    int
	deadtime time.Duration     // 0: that of the others
	more     string            // lines at the top of the configuration
	groups   map[string]string // name → line or table, as TOML writes it
	rest     string            // further tables
	start    []string          // daemons to start; nil: all; empty: none
	// watchdog gives every node one with this timeout, and the configuration a
	// [watchdog].
	watchdog time.Duration
	fencing  bool // a fence device for all nodes that run groups
}

// services are the resource scripts that exist on every node; see service.
// Raid1 is storage by its name.
var services = []string{"web", "db", "mail", "Raid1"}

// service is a heartbeat-style resource script. Its process is a sleep; what it
// did is a line in the journal. Files in the directory "faults", NODE.SERVICE.X,
// make a start fail or a stop hang.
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

// webGroup is the group most tests are about: preferred on n1, an address and a
// watched service.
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

// firmware is how long a node takes from its power to its kernel: longer than
// the others need to go on without it.
const firmware = 2500 * time.Millisecond

// begin builds a cluster, starts its daemons and ends it with the test.
func begin(t *testing.T, shape topology, o options) *cluster {
	t.Helper()
	if err := lab.Available(); err != nil {
		t.Skip("no network namespaces here: ", err)
	}
	dir := memoryDir(t)
	if err := os.Mkdir(filepath.Join(dir, "faults"), 0o755); err != nil {
		t.Fatal(err)
	}
	o.links = max(o.links, 1)
	script := fmt.Sprintf(service, dir)
	etc := map[string]string{"alert.sh": fmt.Sprintf(teller, dir)}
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
	c.Cluster, err = trial.New(l, programs, c.configuration(o))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { judgeLogs(t, c.Cluster, dir) })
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

// judgeLogs fails the test for what no daemon may print, and shows everything
// when it has failed.
func judgeLogs(t *testing.T, c *trial.Cluster, dir string) {
	logs := c.Logs()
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

// configuration writes haven.toml.
func (c *cluster) configuration(o options) string {
	var b strings.Builder
	fmt.Fprintf(&b, "cluster = %q\nkeepalive = %q\ndeadtime = %q\ninitdead = \"5s\"\nrealtime = %v\n%s\n\n[nodes]\n", "e2e", keepalive, cmp.Or(o.deadtime, deadtime), lab.Realtime(), o.more)
	for i, name := range c.shape.all() {
		var addresses []string
		for link := range o.links {
			addresses = append(addresses, fmt.Sprintf("%q", fmt.Sprintf("10.77.%d.%d", link+1, 11+i)))
		}
		list := strings.Join(addresses, ", ")
		if name == c.shape.witness {
			fmt.Fprintf(&b, "%s = { addresses = [%s], witness = true }\n", name, list)
		} else {
			fmt.Fprintf(&b, "%s = [%s]\n", name, list)
		}
	}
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
		fmt.Fprintf(&b, "\n[watchdog]\ndevice = %q\ntimeout = %q\n", lab.WatchdogDevice, o.watchdog)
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

// stays looks on for a while.
func (c *cluster) stays(what string, condition func() error) {
	c.Helper()
	if err := lab.Throughout(quiet, condition); err != nil {
		c.Fatalf("%s: %v", what, err)
	}
}

// formed waits until every node that was started sees all of them.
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

// runsOn waits until the group "web" runs on a node and nowhere else: its
// address, its service, and what the given nodes' daemons say.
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

// only is nil when the address and the service are on this node alone; "" for
// nowhere.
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

// pid is the process of a service as its node numbers it, and 0 for none.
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

// boot boots a node that is off, and starts what starts by itself.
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

// count is how often the journal has an event of a service on a node; "" for
// any node.
func (c *cluster) count(node, service, event string) int {
	return len(c.times(node, service, event))
}

// times are when the events were.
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

// fault makes a script fail: the start or the stop of a service on a node.
// mend undoes it.
func (c *cluster) fault(node, service, action string) (mend func()) {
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

// ends runs a command line that has to end with a code.
func (c *cluster) ends(code int, node string, args ...string) string {
	c.Helper()
	out, got, err := c.Haven(node, args...)
	c.must(err)
	if got != code {
		c.Fatalf("haven %s on %s ended with code %d, not %d:\n%s", strings.Join(args, " "), node, got, code, out)
	}
	return out
}

// report is a node's status.
func (c *cluster) report(node string) control.Report {
	c.Helper()
	r, err := c.Status(node)
	c.must(err)
	return r
}

// coordinator waits for all the nodes to agree on one.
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
				return fmt.Errorf("%s says coordinator %q, another says %q", n, r.Coordinator, name)
			}
			name = r.Coordinator
		}
		return nil
	})
	return name
}

// others are all nodes without one.
func (c *cluster) others(without string) []string {
	return slices.DeleteFunc(slices.Clone(c.shape.all()), func(n string) bool { return n == without })
}

// watch follows who answers for the group's address.
func (c *cluster) watch() *lab.Watch {
	c.Helper()
	w, err := c.Lab.Client().WatchAddress(vip, 5*time.Millisecond)
	c.must(err)
	c.Cleanup(w.Stop)
	return w
}

// probe follows when the group's address is reachable.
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
		if r, ok := p.Last(); ok && r.Answer == node && r.At.After(since) {
			return nil
		}
		return fmt.Errorf("no answer")
	})
}

// announced waits until a node has announced the address unasked.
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

// atMostBoth fails when two nodes answered for the address for longer than a
// limit; 0 for not at all.
func (c *cluster) atMostBoth(w *lab.Watch, limit time.Duration) {
	c.Helper()
	for _, both := range w.Overlaps(together) {
		if both.Length() > limit {
			c.Errorf(twoOwners+"both answered for %v, from %s to %s; allowed are %v",
				both.Length().Round(time.Millisecond), both.From.Format(time.StampMilli), both.To.Format(time.StampMilli), limit)
		}
	}
}

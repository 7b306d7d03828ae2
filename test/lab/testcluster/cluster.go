// Package testcluster runs a cluster of real havend daemons on the nodes of a lab,
// and talks to them as an operator does. The demo, the benchmark and the
// end-to-end tests use it.
package testcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/config/key"
	"haven/control"
	"haven/internal/atomicfile"
	"haven/test/lab"
)

// Paths inside every node, the daemon's defaults.
const (
	runDir = "/run/haven"
	socket = runDir + "/haven.sock"
)

// Programs are the absolute paths of the programs under test.
type Programs struct{ Havend, Haven string }

// Find checks that the programs exist and makes their paths absolute.
func Find(havend, haven string) (p Programs, err error) {
	for _, f := range []struct {
		path string
		to   *string
	}{{havend, &p.Havend}, {haven, &p.Haven}} {
		*f.to, err = exec.LookPath(f.path)
		if err != nil {
			return p, fmt.Errorf("find the program %s (make build): %w", f.path, err)
		}
		*f.to, err = filepath.Abs(*f.to)
		if err != nil {
			return p, err
		}
	}
	return p, nil
}

// Cluster is havend on the nodes of a lab.
type Cluster struct {
	Lab      *lab.Lab
	Programs Programs

	heartbeat []string // --heartbeat DIR …; nil: each node has its own haven.toml
	key       string

	mu      sync.Mutex
	daemons map[string]*lab.Process
	clients map[string]*control.Client
}

// New writes the configuration and a new key, and starts nothing.
func New(l *lab.Lab, p Programs, configuration string) (*Cluster, error) {
	c := build(l, p)
	if err := c.SetConfig(configuration); err != nil {
		return nil, err
	}
	c.key = filepath.Join(l.Dir(), "key")
	if out, err := exec.Command(p.Haven, "key", "generate", c.key).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("generate key: %w: %s", err, out)
	}
	return c, nil
}

// NewHeartbeat runs havend from ha.cf, haresources and authkeys in a
// directory, as seen from the nodes.
func NewHeartbeat(l *lab.Lab, p Programs, dir string, more ...string) *Cluster {
	return build(l, p, append([]string{"--heartbeat", dir}, more...)...)
}

func build(l *lab.Lab, p Programs, heartbeat ...string) *Cluster {
	return &Cluster{Lab: l, Programs: p, heartbeat: heartbeat, daemons: map[string]*lab.Process{}, clients: map[string]*control.Client{}}
}

// NodesSection returns the [nodes] section of haven.toml for a lab with default addresses. The
// names are in the lab's order. witness is one of them, or empty.
func NodesSection(names []string, witness string, links int) string {
	var b strings.Builder
	b.WriteString("\n[nodes]\n")
	for i, name := range names {
		var addresses []string
		for link := range links {
			addresses = append(addresses, fmt.Sprintf(`"10.77.%d.%d"`, link+1, 11+i))
		}
		value := "[" + strings.Join(addresses, ", ") + "]"
		if name == witness {
			value = "{ addresses = " + value + ", witness = true }"
		}
		fmt.Fprintf(&b, "%s = %s\n", name, value)
	}
	return b.String()
}

// ConfigFile is a node's own haven.toml.
func ConfigFile(n *lab.Node) string { return filepath.Join(n.Dir(), "haven.toml") }

// SetConfig atomically replaces the configuration file of the named nodes, or
// of all. It does not reload the daemons.
func (c *Cluster) SetConfig(configuration string, nodes ...string) error {
	for _, n := range c.nodes(nodes) {
		file := ConfigFile(n)
		if err := atomicfile.Write(file, []byte(configuration), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// Start starts the daemons of the named nodes, or of all.
func (c *Cluster) Start(nodes ...string) error {
	for _, n := range c.nodes(nodes) {
		args := []string{"--config", ConfigFile(n)}
		if c.heartbeat != nil {
			args = slices.Clone(c.heartbeat)
		}
		args = append(args, "--node", n.Name(), "--state-dir", StateDir(n), "--run-dir", runDir, "--socket", socket)
		if c.key != "" {
			file, err := c.keyFile(n)
			if err != nil {
				return err
			}
			args = append(args, "--key", file)
		}
		p, err := n.Start(lab.Command{Name: "havend", Path: c.Programs.Havend, Args: args})
		if err != nil {
			return err
		}
		c.mu.Lock()
		c.daemons[n.Name()] = p
		c.mu.Unlock()
	}
	return nil
}

// keyFile returns the file that the nodes share; a witness gets its own, with the witness key.
func (c *Cluster) keyFile(n *lab.Node) (string, error) {
	own := filepath.Join(n.Dir(), "witness-key")
	if file, err := config.Load(ConfigFile(n)); err == nil {
		if node, _ := file.Cluster.Node(n.Name()); !node.Witness {
			return c.key, nil
		}
	} else if _, err := os.Stat(own); err != nil { // a test has broken the configuration
		return c.key, nil
	}
	keys, err := key.Read(c.key)
	if err != nil {
		return "", err
	}
	return own, keys.Witness().Replace(own)
}

// StateDir is where a node's daemon keeps its store.
func StateDir(n *lab.Node) string { return filepath.Join(n.Dir(), "state") }

func (c *Cluster) nodes(names []string) []*lab.Node {
	if len(names) == 0 {
		return c.Lab.Nodes()
	}
	var list []*lab.Node
	for _, name := range names {
		list = append(list, c.Lab.Node(name))
	}
	return list
}

// Daemon returns the node's most recently started daemon, or nil.
func (c *Cluster) Daemon(node string) *lab.Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.daemons[node]
}

// Reboot cuts the node's power, boots it and starts its daemon.
func (c *Cluster) Reboot(node string) error {
	n := c.Lab.Node(node)
	n.PowerCut()
	if err := n.PowerOn(); err != nil {
		return err
	}
	return c.Start(node)
}

// Stop ends a daemon as systemd does, and waits for it.
func (c *Cluster) Stop(node string, timeout time.Duration) error {
	p := c.Daemon(node)
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	if err := p.Wait(timeout); err != nil {
		return fmt.Errorf("stop havend on %s: %w", node, err)
	}
	return nil
}

// Client talks to a node's daemon. It stays valid until the node's next boot.
func (c *Cluster) Client(node string) *control.Client {
	path := c.Socket(node)
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.clients[node]; old != nil {
		if old.Socket() == path {
			return old
		}
		old.Close()
	}
	c.clients[node] = control.Dial(path)
	return c.clients[node]
}

// Socket is the node's control socket as seen from outside.
func (c *Cluster) Socket(node string) string {
	return fmt.Sprintf("/proc/%d/root%s", c.Lab.Node(node).PID(), socket)
}

// Status asks a node's daemon.
func (c *Cluster) Status(node string) (control.Report, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return c.Client(node).Status(ctx)
}

// Haven runs the command line against a node's daemon and returns what it
// printed, and its exit code.
func (c *Cluster) Haven(node string, args ...string) (string, int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.Programs.Haven, append([]string{"--socket", c.Socket(node)}, args...)...)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() >= 0 {
		return string(out), exit.ExitCode(), nil
	}
	if err != nil {
		return string(out), -1, fmt.Errorf("run haven %s: %w", strings.Join(args, " "), err)
	}
	return string(out), 0, nil
}

// Runs returns nil if node asked reports the group as running on owner.
func (c *Cluster) Runs(asked, group, owner string) error {
	report, err := c.Status(asked)
	if err != nil {
		return err
	}
	for _, g := range report.Groups {
		if g.Name != group {
			continue
		}
		if g.State == api.GroupRunning && g.Owner == owner {
			return nil
		}
		return fmt.Errorf("%s says: group %s is %s on %q, not running on %q", asked, group, g.State, g.Owner, owner)
	}
	return fmt.Errorf("%s knows no group %s", asked, group)
}

// Online returns nil if node asked has a coordinator and sees exactly these
// nodes online (witnesses included), and all are voters again.
func (c *Cluster) Online(asked string, nodes ...string) error {
	report, err := c.Status(asked)
	if err != nil {
		return err
	}
	if report.Coordinator == "" || report.Waiting != "" {
		return fmt.Errorf("%s has no coordinator: %s", asked, report.Waiting)
	}
	online := map[string]bool{}
	for _, n := range report.Nodes {
		if n.State == api.NodeOnline && n.Voter && !n.Learner {
			online[n.Name] = true
		}
	}
	for _, name := range nodes {
		if !online[name] {
			return fmt.Errorf("%s does not see %s online and voting: %+v", asked, name, report.Nodes)
		}
		delete(online, name)
	}
	if len(online) > 0 {
		return fmt.Errorf("%s sees %v online too", asked, online)
	}
	return nil
}

// Logs returns the output of all daemons.
func (c *Cluster) Logs() string {
	var b strings.Builder
	for _, n := range c.Lab.Nodes() {
		text, err := os.ReadFile(filepath.Join(n.Dir(), "havend.log"))
		if err == nil {
			fmt.Fprintf(&b, "===== havend on %s\n%s", n.Name(), text)
		}
	}
	return b.String()
}

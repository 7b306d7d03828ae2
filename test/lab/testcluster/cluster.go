// Package testcluster runs a cluster of real havend daemons, on the nodes of a lab
// ([Cluster]) or on loopback ([Loopback]), and talks to them as an operator does.
// The demo, the benchmark and the end-to-end tests use it.
package testcluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"haven/config/haventoml"
	"haven/config/key"
	"haven/internal/nodefile"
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
func Find(havend, haven string) (Programs, error) {
	havend, err := findProgram(havend)
	if err != nil {
		return Programs{}, err
	}
	haven, err = findProgram(haven)
	if err != nil {
		return Programs{}, err
	}
	return Programs{Havend: havend, Haven: haven}, nil
}

func findProgram(name string) (string, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("find the program %s (make build): %w", name, err)
	}
	return filepath.Abs(path)
}

// Cluster is havend on the nodes of a lab.
type Cluster struct {
	*Operator
	Lab      *lab.Lab
	Programs Programs

	heartbeatFlags []string // --heartbeat DIR …; nil: each node has its own haven.toml
	key            string

	mu      sync.Mutex
	daemons map[string]*lab.Process
}

// New writes the configuration and a new key, and starts nothing.
func New(l *lab.Lab, p Programs, configuration string) (*Cluster, error) {
	c := newCluster(l, p)
	if err := c.SetConfig(configuration); err != nil {
		return nil, err
	}
	c.key = filepath.Join(l.Dir(), "key")
	if err := c.generateKey(c.key); err != nil {
		return nil, err
	}
	return c, nil
}

// NewHeartbeat runs havend from ha.cf, haresources and authkeys in a
// directory, as seen from the nodes.
func NewHeartbeat(l *lab.Lab, p Programs, dir string, extraFlags ...string) *Cluster {
	c := newCluster(l, p)
	c.heartbeatFlags = append([]string{"--heartbeat", dir}, extraFlags...)
	return c
}

func newCluster(l *lab.Lab, p Programs) *Cluster {
	c := &Cluster{Lab: l, Programs: p, daemons: map[string]*lab.Process{}}
	c.Operator = newOperator(p.Haven, c.Socket)
	return c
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
		if err := nodefile.Volatile(file).WithMode(0o644).Write([]byte(configuration)); err != nil {
			return err
		}
	}
	return nil
}

// Start starts the daemons of the named nodes, or of all.
func (c *Cluster) Start(nodes ...string) error {
	for _, n := range c.nodes(nodes) {
		args := []string{"--config", ConfigFile(n)}
		if c.heartbeatFlags != nil {
			args = slices.Clone(c.heartbeatFlags)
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
	if !isWitness(n) {
		return c.key, nil
	}
	keys, err := key.Read(c.key)
	if err != nil {
		return "", err
	}
	file := witnessKeyFile(n)
	return file, keys.Witness().Replace(file)
}

func witnessKeyFile(n *lab.Node) string { return filepath.Join(n.Dir(), "witness-key") }

func isWitness(n *lab.Node) bool {
	file, err := haventoml.Load(ConfigFile(n))
	if err != nil {
		// A test has broken the configuration: go by the key of an earlier start.
		_, err := os.Stat(witnessKeyFile(n))
		return err == nil
	}
	node, _ := file.Cluster.Node(n.Name())
	return node.Witness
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

// Socket is the node's control socket as seen from outside.
func (c *Cluster) Socket(node string) string {
	return fmt.Sprintf("/proc/%d/root%s", c.Lab.Node(node).PID(), socket)
}

// Logs returns the output of all daemons.
func (c *Cluster) Logs() string {
	var b strings.Builder
	for _, n := range c.Lab.Nodes() {
		b.WriteString(daemonLog(n.Name(), n.Dir()))
	}
	return b.String()
}

// daemonLog returns the log in a node's directory with a heading, or "" if there is none.
func daemonLog(node, dir string) string {
	text, err := os.ReadFile(filepath.Join(dir, "havend.log"))
	if err != nil {
		return ""
	}
	return fmt.Sprintf("===== havend on %s\n%s", node, text)
}

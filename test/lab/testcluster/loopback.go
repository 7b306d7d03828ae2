package testcluster

import (
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/config/key"
	"haven/internal/process"
	"haven/test/lab"
)

// loopbackPort is the port between the nodes. The default, 694, takes a privilege.
const loopbackPort = 16940

// loopbackWitness is the last of LoopbackNodes.
const loopbackWitness = "w1"

// LoopbackNodes are the members of every Loopback: two nodes and a witness.
var LoopbackNodes = []string{"n1", "n2", loopbackWitness}

// Loopback is a cluster whose daemons are ordinary processes on the loopback
// interface. It needs no privilege, so it works where a lab does not. In return
// it has no virtual IPs and no network faults. The program must use [lab.Main].
//
// Its methods are safe for concurrent use.
type Loopback struct {
	*Operator

	havend  string
	dir     string
	network [2]byte // X and Y of 127.X.Y.0/24

	mu      sync.Mutex
	running map[string]*lab.ProcessTree
	closed  bool
}

// NewLoopback creates the cluster's directory. Call Configure, then Start, and in the end Close.
func NewLoopback(p Programs) (*Loopback, error) {
	dir, err := os.MkdirTemp("", "haven")
	if err != nil {
		return nil, err
	}
	c := &Loopback{
		havend: p.Havend,
		dir:    dir,
		// All of 127.0.0.0/8 is local. With a random part of it, clusters can run side by side.
		network: [2]byte{byte(1 + mathrand.N(254)), byte(mathrand.N(256))},
		running: map[string]*lab.ProcessTree{},
	}
	c.Operator = newOperator(p.Haven, c.Socket)
	return c, nil
}

// Address returns a loopback address that only this cluster uses. The nodes have
// the host numbers from 11.
func (c *Loopback) Address(host int) netip.Addr {
	return netip.AddrFrom4([4]byte{127, c.network[0], c.network[1], byte(host)})
}

// Dir is the directory with a node's configuration, store and havend.log.
func (c *Loopback) Dir(node string) string { return filepath.Join(c.dir, node) }

// Socket is a node's control socket.
func (c *Loopback) Socket(node string) string { return filepath.Join(c.runDir(node), "haven.sock") }

func (c *Loopback) runDir(node string) string { return filepath.Join(c.Dir(node), "run") }

// Configure writes a new key and haven.toml for every node. It adds port,
// realtime and [nodes] to the configuration.
func (c *Loopback) Configure(configuration string) error {
	var text strings.Builder
	fmt.Fprintf(&text, "port = %d\nrealtime = false\n%s\n[nodes]\n", loopbackPort, configuration)
	for i, node := range LoopbackNodes {
		fmt.Fprintf(&text, "%s = { addresses = [%q], witness = %t }\n", node, c.Address(11+i), node == loopbackWitness)
	}

	keyFile := filepath.Join(c.dir, "key")
	if err := c.generateKey(keyFile); err != nil {
		return err
	}
	clusterKeys, err := key.Read(keyFile)
	if err != nil {
		return err
	}

	for _, node := range LoopbackNodes {
		dir := c.Dir(node)
		if err := os.Mkdir(dir, 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, "haven.toml"), []byte(text.String()), 0o644); err != nil {
			return err
		}
		keys := clusterKeys
		if node == loopbackWitness {
			keys = clusterKeys.Witness()
		}
		if err := keys.Replace(filepath.Join(dir, "key")); err != nil {
			return err
		}
	}
	return nil
}

// Start boots the named nodes, or all. As after a real boot, a node has its store,
// but a new boot ID and an empty run directory.
func (c *Loopback) Start(nodes ...string) error {
	if len(nodes) == 0 {
		nodes = LoopbackNodes
	}
	for _, node := range nodes {
		if err := c.boot(node); err != nil {
			return fmt.Errorf("boot %s: %w", node, err)
		}
	}
	return nil
}

func (c *Loopback) boot(node string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return errors.New("the cluster is closed")
	}
	if c.running[node] != nil {
		return errors.New("it is already running")
	}
	if err := os.RemoveAll(c.runDir(node)); err != nil {
		return err
	}

	dir := c.Dir(node)
	tree, err := lab.StartProcessTree(dir, lab.Command{
		Name: "havend",
		Path: c.havend,
		Args: []string{
			"--node", node,
			"--config", filepath.Join(dir, "haven.toml"),
			"--key", filepath.Join(dir, "key"),
			"--state-dir", filepath.Join(dir, "state"),
			"--run-dir", c.runDir(node),
		},
		Env: []string{"PATH=" + process.Path, "HAVEN_BOOT_ID=" + rand.Text()},
	})
	if err != nil {
		return err
	}
	c.running[node] = tree
	return nil
}

// Crash kills a node's daemon and all its services, and returns when that began.
// It does nothing if the node is down.
func (c *Loopback) Crash(node string) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := time.Now()
	if tree := c.running[node]; tree != nil {
		tree.Kill()
		delete(c.running, node)
	}
	return at
}

// PID returns a process that crashes the node when it gets SIGTERM, or 0 if the node is down.
func (c *Loopback) PID(node string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if tree := c.running[node]; tree != nil {
		return tree.PID()
	}
	return 0
}

// Logs returns the output of all daemons.
func (c *Loopback) Logs() string {
	var b strings.Builder
	for _, node := range LoopbackNodes {
		b.WriteString(daemonLog(node, c.Dir(node)))
	}
	return b.String()
}

// Close kills all processes and removes all files. It is idempotent.
func (c *Loopback) Close() error {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	for _, node := range LoopbackNodes {
		c.Crash(node)
	}
	return os.RemoveAll(c.dir)
}

// NodeOfDaemon returns the node of a daemon that this package has started. On
// loopback all nodes share the host name, so a service's parent tells where it runs.
func NodeOfDaemon(pid int) (string, error) {
	cmdline, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return "", err
	}
	args := strings.Split(string(cmdline), "\x00")
	i := slices.Index(args, "--node")
	if i < 0 {
		return "", fmt.Errorf("process %d is not the daemon of a node", pid)
	}
	return args[i+1], nil
}

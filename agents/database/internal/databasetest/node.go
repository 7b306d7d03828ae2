// Package databasetest runs real database servers as child processes on the loopback interface, and
// tests that a dialect fulfils the contract of database.Server.
package databasetest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/backupstream"
	"haven/test/support/machine"
)

const (
	waitTimeout  = 2 * time.Minute // for anything that must happen; the machine may be very busy
	pollInterval = 20 * time.Millisecond
)

// Fixture is what a dialect's test knows of its kind of server.
type Fixture struct {
	Dialect database.Dialect
	// Install creates a stopped server below n.Instance.Root, with a new database and correct settings, that listens on
	// n.Address. It fills in n.Service and n.Instance.Unit, and may change the rest of n.Instance.
	Install func(t testing.TB, n *Node)
	// Write commits one row as an application would, over a new connection. It makes the table if there is none.
	Write func(ctx context.Context, n *Node, row int) error
	// Read returns the rows, in any order.
	Read func(ctx context.Context, n *Node) ([]int, error)
}

// Node is one server. Its methods that return no error fail the test instead.
type Node struct {
	database.Server
	Instance database.Instance
	// Address has a loopback address and a port of its own. Connections to this address come from 127.0.0.1.
	Address netip.AddrPort
	Peer    database.Peer
	Service *Service
	Trust   *Trust

	t testing.TB
	f Fixture
}

// Nodes installs stopped servers on the nodes n1, n2 and so on. The test's end kills and removes them.
func (f Fixture) Nodes(t testing.TB, count int) []*Node {
	t.Helper()
	var nodes []*Node
	var peers []database.Peer
	for i := 1; i <= count; i++ {
		n := &Node{Address: FreeAddress(t), t: t, f: f}
		n.Peer = database.Peer{
			Node:      fmt.Sprint("n", i),
			Number:    i,
			Addresses: []netip.Addr{n.Address.Addr()},
			Port:      n.Address.Port(),
		}
		n.Peer.ClusterPort = n.serveBackups()
		nodes = append(nodes, n)
		peers = append(peers, n.Peer)
	}

	trust := newTrust(nodes)
	for _, n := range nodes {
		n.Trust = trust
		root, err := os.MkdirTemp("", "db") // short enough for sockets, and open to the server's user
		n.must(err)
		n.Service = &Service{Log: filepath.Join(root, "output")}
		t.Cleanup(func() { n.remove(root) })
		n.Instance = database.Instance{
			Params:      map[string]string{},
			Replication: config.Synchronous,
			Node:        n.Peer.Node,
			Peers:       peers,
			Password:    func() string { return "Replication0Password" },
			Trust:       trust,
			Root:        root,
			Dir:         filepath.Join(root, "haven"),
			StateDir:    filepath.Join(root, "haven"),
			Service:     n.Service,
			Runner:      Runner{},
			Log:         slog.New(slog.NewTextHandler(t.Output(), nil)).With("node", n.Peer.Node),
		}
		n.must(errors.Join(os.Chmod(root, 0o755), os.Mkdir(n.Instance.Dir, 0o700)))
		f.Install(t, n)
		n.Server = f.Dialect.Open(n.Instance)
	}
	return nodes
}

// serveBackups does what the daemon does for the copies of other nodes, and returns its port.
func (n *Node) serveBackups() uint16 {
	at := netip.AddrPortFrom(n.Address.Addr(), 0)
	listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at))
	n.must(err)
	var serving sync.WaitGroup
	n.t.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})
	find := func(string) (backupstream.Source, bool) {
		source, ok := n.Server.(database.BackupSource)
		if !ok {
			return backupstream.Source{}, false
		}
		return backupstream.Source{Password: n.Instance.Password(), Answer: source.AnswerBackup}, true
	}
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer conn.Close()
				if _, err := conn.Read(make([]byte, 1)); err == nil {
					backupstream.Serve(n.t.Context(), conn, find)
				}
			})
		}
	})
	return uint16(listener.Addr().(*net.TCPAddr).Port)
}

func (n *Node) remove(root string) {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	err := n.Service.Kill(ctx)
	if output, _ := os.ReadFile(n.Service.Log); n.t.Failed() {
		n.t.Logf("the server of %s has said:\n%s", n.Peer.Node, output[max(0, len(output)-5000):])
	}
	n.must(errors.Join(err, os.RemoveAll(root)))
}

// FreeAddress returns a random loopback address, with a port that is free on all addresses. The port is
// below the ephemeral range, so that it stays free while its server is stopped.
func FreeAddress(t testing.TB) netip.AddrPort {
	t.Helper()
	address := netip.AddrFrom4([4]byte{127, 1 + rand.N[byte](250), rand.N[byte](255), 1 + rand.N[byte](250)})
	return netip.AddrPortFrom(address, machine.FreePort(t))
}

// Path returns a path of the distribution on this node.
func (n *Node) Path(name string) string { return filepath.Join(n.Instance.Root, name) }

// WriteFile writes a file at a path of the distribution, and makes its directories.
func (n *Node) WriteFile(name, text string) {
	n.t.Helper()
	n.must(os.MkdirAll(filepath.Dir(n.Path(name)), 0o755))
	n.must(os.WriteFile(n.Path(name), []byte(text), 0o644))
}

// MakeOwnedDir creates a directory at a path of the distribution if there is none, chowns it recursively to
// Service.User, and returns its Path.
func (n *Node) MakeOwnedDir(name string) string {
	n.t.Helper()
	as, err := credential(n.Service.User)
	n.must(errors.Join(err, os.MkdirAll(n.Path(name), 0o755)))
	if as != nil {
		n.must(filepath.WalkDir(n.Path(name), func(file string, _ fs.DirEntry, err error) error {
			return errors.Join(err, os.Lchown(file, int(as.Uid), int(as.Gid)))
		}))
	}
	return n.Path(name)
}

func (n *Node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatalf("%s: %v", n.Peer.Node, err)
	}
}

// Do calls do once, with a generous deadline.
func (n *Node) Do(what string, do func(context.Context) error) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), waitTimeout)
	defer cancel()
	if err := do(ctx); err != nil {
		n.t.Fatalf("%s: %s: %v", n.Peer.Node, what, err)
	}
}

// Until calls try until it returns nil.
func (n *Node) Until(what string, try func(context.Context) error) {
	n.t.Helper()
	n.Do(what, func(ctx context.Context) error {
		lastLogged := time.Now()
		for {
			err := try(ctx)
			if err == nil || ctx.Err() != nil {
				return err
			}
			if time.Since(lastLogged) > 5*time.Second {
				lastLogged = time.Now()
				n.t.Logf("%s: %s: still waiting: %v", n.Peer.Node, what, err)
			}
			time.Sleep(pollInterval)
		}
	})
}

// EnsureRunning boots the server if it is stopped, and waits for its state.
func (n *Node) EnsureRunning(superseded bool) (s database.State) {
	n.t.Helper()
	if n.Service.running() == nil {
		n.Do("Boot", func(ctx context.Context) error { return n.Boot(ctx, database.BootOptions{Superseded: superseded}) })
	}
	n.Until("Observe", func(ctx context.Context) (err error) {
		s, err = n.Observe(ctx)
		return err
	})
	return s
}

// Position detaches the server, and waits for its final position.
func (n *Node) Position(wasPrimary bool) (p replication.Position) {
	n.t.Helper()
	var err error
	n.Until("Detach", func(ctx context.Context) error {
		p, err = n.Detach(ctx, wasPrimary)
		if errors.Is(err, database.ErrStarting) {
			return err
		}
		return nil
	})
	if err != nil || !p.Known {
		n.t.Fatalf("%s: Detach: position %+v, error %v", n.Peer.Node, p, err)
	}
	return p
}

// MakePrimary promotes a detached server, as the agent does.
func (n *Node) MakePrimary(waitFor ...string) {
	n.t.Helper()
	n.Do("Promote", func(ctx context.Context) error {
		return n.Promote(ctx, database.Promotion{WaitFor: waitFor, Commit: func() error { return nil }})
	})
	n.SetWaitFor(waitFor...)
}

// SetWaitFor makes the primary's commits wait for these nodes.
func (n *Node) SetWaitFor(nodes ...string) {
	n.t.Helper()
	n.Do("WaitFor", func(ctx context.Context) error { return n.WaitFor(ctx, nodes) })
}

// Join calls Follow until the primary sees that this replica has caught up, and then returns nil. Or it
// returns the first ErrForeign, ErrDiverged or ErrNeedsCopy.
func (n *Node) Join(primary *Node) (refusal error) {
	n.t.Helper()
	n.Until("Follow", func(ctx context.Context) error {
		err := n.Follow(ctx, primary.Peer)
		if errors.Is(err, database.ErrForeign) || errors.Is(err, database.ErrDiverged) || errors.Is(err, database.ErrNeedsCopy) {
			refusal = err
			return nil
		}
		if err != nil {
			return err
		}
		position, replicas, err := primary.Replicas(ctx)
		caughtUp := func(r database.Replica) bool { return r.Node == n.Peer.Node && r.Received >= position }
		if err == nil && !slices.ContainsFunc(replicas, caughtUp) {
			return fmt.Errorf("the primary is at %d, and has the replicas %+v", position, replicas)
		}
		return err
	})
	return refusal
}

// Clone replaces the server's data with the primary's, and follows.
func (n *Node) Clone(primary *Node) {
	n.t.Helper()
	n.CopyFrom(primary)
	n.EnsureRunning(true)
	n.must(n.Join(primary))
}

// CopyFrom stops the server, deletes its data, and copies the primary's.
func (n *Node) CopyFrom(primary *Node) {
	n.t.Helper()
	n.Do("Stop", n.Service.Stop)
	n.Do("Copy", func(ctx context.Context) error {
		plan, err := n.PlanCopy(ctx, primary.Peer)
		if err != nil {
			return err
		}
		for _, dir := range plan.Directories {
			entries, _ := os.ReadDir(dir.Path) // the directory may be missing
			for _, e := range entries {
				if dir.Owns(e.Name()) {
					n.must(os.RemoveAll(filepath.Join(dir.Path, e.Name())))
				}
			}
		}
		return n.Copy(ctx, primary.Peer, plan, func(string, uint64, uint64) {})
	})
	if n.Service.running() != nil {
		n.t.Fatalf("%s: the server runs after Copy", n.Peer.Node)
	}
}

// Write commits a row.
func (n *Node) Write(row int) {
	n.t.Helper()
	n.Do(fmt.Sprint("write row ", row), func(ctx context.Context) error { return n.f.Write(ctx, n, row) })
}

// ExpectRows waits until the server has exactly these rows, which are in ascending order.
func (n *Node) ExpectRows(want ...int) {
	n.t.Helper()
	n.Until("read", func(ctx context.Context) error {
		rows, err := n.f.Read(ctx, n)
		slices.Sort(rows)
		if err == nil && !slices.Equal(rows, want) {
			return fmt.Errorf("it has the rows %v, want %v", rows, want)
		}
		return err
	})
}

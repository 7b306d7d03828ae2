package databasetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"haven/agents/database"
	"haven/cluster/replication"
)

// Conformance takes two servers through the whole life cycle that database.Server specifies.
func (f Fixture) Conformance(t *testing.T) {
	nodes := f.Nodes(t, 2)
	l := &scenario{t: t, f: f, primary: nodes[0], replica: nodes[1]}
	for _, step := range []struct {
		name string
		play func()
	}{
		{"two new servers", l.bootstrap},
		{"foreign data, and the first copy", l.replaceForeignData},
		{"commits wait, and are released", l.blockCommits},
		{"a planned move", l.switchover},
		{"and back", l.switchover},
		{"the primary is killed, and is promoted again", l.restart},
		{"the primary is killed, and the replica is promoted", l.failover},
		{"the primary has more than its successor", l.diverge},
	} {
		began := time.Now()
		step.play()
		l.write()
		l.primary.ExpectRows(l.rows...)
		t.Logf("passed in %s: %s", time.Since(began).Round(time.Millisecond), step.name)
	}
	l.replica.ExpectRows(l.rows...)
}

type scenario struct {
	t                *testing.T
	f                Fixture
	primary, replica *Node
	rows             []int // the rows that must survive
}

// Rows that must not survive.
const (
	refusedRow = 1000 + iota
	foreignRow
	divergedRow
	waitingRow
)

func (l *scenario) nextRow() int {
	l.rows = append(l.rows, len(l.rows)+1)
	return len(l.rows)
}

func (l *scenario) write() {
	l.t.Helper()
	l.primary.Write(l.nextRow())
}

// expectRole checks a server's role, and that only a primary takes writes. It boots a stopped server.
func (l *scenario) expectRole(n *Node, role replication.Role) {
	l.t.Helper()
	if s := n.EnsureRunning(false); s.Role != role || s.Engine == "" || s.Port != n.Address.Port() {
		l.t.Fatalf("%s: state %+v, want a %s on port %d", n.Peer.Node, s, role, n.Address.Port())
	}
	if role != replication.RolePrimary {
		l.expectReadOnly(n)
	}
}

func (l *scenario) expectReadOnly(n *Node) {
	l.t.Helper()
	if <-l.writeAsync(n, refusedRow) == nil {
		l.t.Fatalf("%s takes writes", n.Peer.Node)
	}
}

func (l *scenario) writeAsync(n *Node, row int) <-chan error {
	answer := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(l.t.Context(), waitTimeout)
		defer cancel()
		answer <- l.f.Write(ctx, n, row)
	}()
	return answer
}

// writeBlocked writes a row that must wait for the replica, which is detached. On a busy machine the commit may not
// have begun at the return: the test then proves less, but does not fail.
func (l *scenario) writeBlocked(row int) <-chan error {
	l.t.Helper()
	answer := l.writeAsync(l.primary, row)
	select {
	case err := <-answer:
		l.t.Fatalf("a commit has not waited for the replica: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	return answer
}

// pair makes the replica follow, and the primary wait for the replica.
func (l *scenario) pair() {
	l.t.Helper()
	l.replica.must(l.replica.Join(l.primary))
	l.primary.SetWaitFor(l.replica.Peer.Node)
	l.expectRole(l.primary, replication.RolePrimary)
	l.expectRole(l.replica, replication.RoleReplica)
	l.replica.expectApplier()
	if one, other := l.primary.EnsureRunning(false).Identity, l.replica.EnsureRunning(false).Identity; one != other {
		l.t.Fatalf("the primary has the identity %q, and its replica %q", one, other)
	}
}

func (l *scenario) demote(n *Node, drain ...string) {
	l.t.Helper()
	n.Do("Demote", func(ctx context.Context) error { return n.Demote(ctx, drain) })
	l.expectReadOnly(n)
}

func (l *scenario) bootstrap() {
	for _, n := range []*Node{l.primary, l.replica} {
		l.expectRole(n, replication.RoleDetached)
		n.Position(true) // before the first promotion, each server has the only copy of its data
		n.MakePrimary()
		l.expectRole(n, replication.RolePrimary)
		n.Do("Settings", func(ctx context.Context) error {
			unfit, err := n.Settings(ctx)
			if len(unfit) > 0 {
				return fmt.Errorf("unfit: %+v", unfit)
			}
			return err
		})
	}
}

func (l *scenario) replaceForeignData() {
	l.replica.Write(foreignRow)
	l.demote(l.replica)
	l.replica.EnsureRunning(true)
	if l.replica.Join(l.primary) == nil {
		l.t.Fatal("a server with other data follows")
	}
	l.replica.ExpectRows(foreignRow)
	l.replica.Clone(l.primary)
	l.pair()
	l.replica.ExpectRows(l.rows...)
}

func (l *scenario) blockCommits() {
	first := l.replica.Position(false)
	l.expectRole(l.replica, replication.RoleDetached)
	answer := l.writeBlocked(l.nextRow())
	l.primary.SetWaitFor()
	l.primary.must(<-answer)
	if again := l.replica.Position(false); again != first {
		l.t.Fatalf("the position of a detached server has gone from %+v to %+v", first, again)
	}
	l.pair()
}

func (l *scenario) switchover() {
	l.demote(l.primary, l.replica.Peer.Node)
	l.expectRole(l.primary, replication.RoleDetached)
	old := l.primary.Position(true)
	next := l.replica.Position(false)
	if old != next {
		l.t.Fatalf("after a drain the primary is at %+v, and the replica at %+v", old, next)
	}
	l.primary, l.replica = l.replica, l.primary
	l.primary.MakePrimary(l.replica.Peer.Node)
	l.pair()
}

func (l *scenario) restart() {
	l.primary.Do("Kill", l.primary.Service.Kill)
	l.expectRole(l.primary, replication.RoleDetached)
	old := l.primary.Position(true)
	other := l.replica.Position(false)
	if old.Offset < other.Offset {
		l.t.Fatalf("the restarted primary is at %+v, behind its replica at %+v", old, other)
	}
	l.primary.MakePrimary()
	l.rejoin()
}

func (l *scenario) failover() {
	l.primary.Do("Kill", l.primary.Service.Kill)
	l.replica.Position(false)
	l.primary, l.replica = l.replica, l.primary
	l.primary.MakePrimary()
	l.primary.ExpectRows(l.rows...)
	l.write()
	l.replica.EnsureRunning(true)
	l.rejoin()
}

func (l *scenario) diverge() {
	l.replica.Position(false)
	l.primary.SetWaitFor()
	l.primary.Write(divergedRow)
	l.primary.SetWaitFor(l.replica.Peer.Node)
	answer := l.writeBlocked(waitingRow)
	l.demote(l.primary, l.replica.Peer.Node)
	if <-answer == nil {
		l.t.Fatal("Demote has acknowledged a commit that no replica has")
	}
	l.primary, l.replica = l.replica, l.primary
	l.primary.MakePrimary()
	l.write()
	l.replica.EnsureRunning(true)
	repaired := l.rejoin()
	if !repaired {
		l.t.Fatal("a server follows that has a row which the primary has not")
	}
}

// rejoin makes the replica follow, and reports whether that needed a rewind or a copy.
func (l *scenario) rejoin() (repaired bool) {
	l.t.Helper()
	n := l.replica
	err := n.Join(l.primary)
	repaired = err != nil
	if errors.Is(err, database.ErrDiverged) {
		l.t.Logf("%s is rewound: %v", n.Peer.Node, err)
		n.Do("Stop", n.Service.Stop)
		n.Do("Rewind", func(ctx context.Context) error {
			aside := filepath.Join(n.MakeOwnedDir("aside"), fmt.Sprint(len(l.rows)))
			n.must(os.Mkdir(aside, 0o700))
			err = n.Rewind(ctx, l.primary.Peer, aside, func(string, uint64, uint64) {})
			if err == nil {
				if kept, _ := os.ReadDir(aside); len(kept) == 0 {
					return errors.New("nothing was moved aside")
				}
				n.EnsureRunning(true)
			}
			return nil
		})
	}
	if errors.Is(err, database.ErrNeedsCopy) {
		l.t.Logf("%s is copied: %v", n.Peer.Node, err)
		n.Clone(l.primary)
	} else {
		n.must(err)
	}
	l.pair()
	n.ExpectRows(l.rows...)
	return repaired
}

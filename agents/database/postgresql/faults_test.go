package postgresql

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"haven/agents/database"
	"haven/agents/database/internal/databasetest"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/config"
	"haven/internal/process"
	"haven/test/support/machine"
)

type node = databasetest.Node

// pair returns a primary with row 1, and its synchronous replica.
func pair(t *testing.T, debian bool, change func(*node)) (n1, n2 *node) {
	if !debian {
		// A copy moves away all files that tell the owner, so the agent acts as the user postgres.
		machine.Require(t, machine.SecondUser, machine.Chown)
	}
	t.Parallel()
	f := fixture
	f.Install = func(t testing.TB, n *node) { install(t, n, debian, n.Peer.Number == 1); change(n) }
	nodes := f.Nodes(t, 2)
	n1, n2 = nodes[0], nodes[1]
	n1.EnsureRunning(false)
	n1.MakePrimary()
	n1.Write(1)
	n2.Clone(n1)
	n1.SetWaitFor(n2.Peer.Node)
	return n1, n2
}

func sql(n *node, statement string) (rows []row) {
	n.Do(statement, func(ctx context.Context) (err error) { rows, err = query(ctx, n, statement); return err })
	return rows
}

func demote(n *node, drain ...string) {
	n.Do("Demote", func(ctx context.Context) error { return n.Demote(ctx, drain) })
}

// rewind expects that n has diverged, makes it a replica again, and returns where it has saved its WAL.
func rewind(t *testing.T, n, primary *node) (aside string) {
	t.Helper()
	n.EnsureRunning(true)
	if err := n.Join(primary); !errors.Is(err, database.ErrDiverged) {
		t.Fatalf("Follow: %v, want ErrDiverged", err)
	}
	aside = t.TempDir()
	n.Do("Stop", n.Service.Stop)
	n.Do("Rewind", func(ctx context.Context) error {
		return n.Rewind(ctx, primary.Peer, aside, func(string, uint64, uint64) {})
	})
	n.EnsureRunning(true)
	must(t, n.Join(primary))
	return aside
}

// awkwardDefaults would each break a session of Haven's. The tests' own sessions override them too.
const awkwardDefaults = `default_transaction_isolation = serializable
default_transaction_read_only = on
default_transaction_deferrable = on
statement_timeout = 1
lock_timeout = 1
standard_conforming_strings = off
client_encoding = SJIS
bytea_output = escape
exit_on_error = on
local_preload_libraries = missing
`

// The settings are in the data directory here, the nodes have awkward names, and the sessions awkward defaults.
func TestTimelineMadeTwice(t *testing.T) {
	n1, n2 := pair(t, false, func(n *node) {
		i := n.Peer.Number - 1
		name := []string{"DB-1.example.org", "Any." + strings.Repeat("long-", 15) + "2"}[i]
		n.Peer.Node, n.Instance.Node, n.Instance.Peers[i].Node = name, name, name
		n.AppendToFile("var/lib/pgsql/15/data/postgresql.conf", awkwardDefaults)
	})
	sql(n2, "alter system set work_mem = '5MB'")
	demote(n1, n2.Peer.Node)
	atRest := n1.Server.(database.OfflinePositioner).OfflinePosition(t.Context())
	n1.EnsureRunning(false)
	if one, other := n1.Position(true), n2.Position(false); one != other || atRest.Known && atRest != one {
		t.Fatalf("after the drain the positions are %v (%v before the boot) and %v", one, atRest, other)
	}
	n2.MakePrimary()
	n2.Write(666)
	n2.Do("Kill", n2.Service.Kill)
	n1.MakePrimary()
	n1.Write(2)
	sql(n1, "create table more as select generate_series(1, 5000)") // n2 is not even ahead

	aside := rewind(t, n2, n1)
	if left, _ := filepath.Glob(n2.Path("var/lib/pgsql/15/data/pg_wal/00000004*")); len(left) > 0 {
		t.Errorf("the rewind has left WAL of the next timeline's number: %v", left)
	}
	n1.SetWaitFor(n2.Peer.Node)
	n1.Write(3)
	n2.ExpectRows(1, 2, 3)
	if got := sql(n2, "show work_mem")[0][0]; got != "5MB" {
		t.Errorf("after the rewind work_mem is %s", got)
	}
	text, err := os.ReadFile(filepath.Join(aside, "README"))
	must(t, err)
	var records string
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); strings.HasPrefix(line, "    ") {
			out, err := n2.Instance.Runner.Run(t.Context(), process.Command{Path: f[0], Args: f[1:], Dir: aside})
			must(t, err)
			records += out.All
		}
	}
	if !strings.Contains(records, "COMMIT") {
		t.Errorf("the saved WAL has no commit:\n%s\n%s", text, records)
	}

	t.Log("the primary removes WAL that its replica needs")
	n2.Position(false)
	n1.SetWaitFor()
	sql(n1, "alter system set wal_keep_size = 0")
	sql(n1, "select pg_reload_conf()")
	first := sql(n1, "select pg_walfile_name(pg_current_wal_lsn())")[0][0]
	n1.Until("remove WAL", func(context.Context) error {
		sql(n1, "select pg_switch_wal(); checkpoint")
		if exists(n1.Path("var/lib/pgsql/15/data/pg_wal/" + first)) {
			return errors.New("it is still there")
		}
		return nil
	})
	if err := n2.Join(n1); !errors.Is(err, database.ErrNeedsCopy) {
		t.Fatalf("Follow: %v, want ErrNeedsCopy", err)
	}
	if log, _ := os.ReadFile(n2.Service.Log); strings.Contains(string(log), n2.Instance.Password()) {
		t.Error("the password is in the log")
	}
}

func TestAwkwardServers(t *testing.T) {
	n1, n2 := pair(t, true, func(*node) {})

	t.Log("ALTER SYSTEM does not switch the waiting off")
	sql(n1, "alter system set synchronous_standby_names = ''")
	sql(n1, "select pg_reload_conf()")
	n1.SetWaitFor("n2")
	if got := sql(n1, "show synchronous_standby_names")[0][0]; got != `ANY 1 ("n2")` {
		t.Errorf("commits wait for %q", got)
	}

	t.Log("a replica that has not replayed tells all that it has")
	sql(n2, "select pg_wal_replay_pause()")
	n1.Write(2)
	end := sql(n1, "select flush_lsn - '0/0' from pg_stat_replication where application_name = 'n2'")[0].number(0)
	if p := n2.Position(false); p.Offset < end {
		t.Errorf("the position is %d, want at least %d", p.Offset, end)
	}
	must(t, n2.Join(n1))

	t.Log("a hung replica does not hold the stop")
	receiver := int(sql(n2, "select pid from pg_stat_wal_receiver")[0].number(0))
	must(t, syscall.Kill(receiver, syscall.SIGSTOP))
	demote(n1)
	must(t, syscall.Kill(receiver, syscall.SIGCONT))
	n2.Position(false)

	t.Log("lower limits keep no server from starting")
	for _, n := range []*node{n1, n2} {
		n.WriteFile("etc/postgresql/15/main/conf.d/small.conf", "max_connections = 6\n")
	}
	n2.Do("Stop", n2.Service.Stop)
	n1.EnsureRunning(false)
	n2.EnsureRunning(true)
	n1.Position(true)
	n1.MakePrimary("n2")
	must(t, n2.Join(n1))
	n2.ExpectRows(1, 2)

	t.Log("Haven gets in when all connections are taken")
	n2.Position(false)
	for i := 0; ; i++ {
		c, err := login(t.Context(), n1)
		if hasCode(err, tooManyConnections) {
			break
		} else if must(t, err); i > 6 {
			t.Fatal("the lower limit is not in force")
		}
		defer c.close()
	}
	n1.EnsureRunning(false)
	n1.SetWaitFor()
	must(t, n2.Join(n1))
	n1.SetWaitFor("n2")

	t.Log("asynchronous commits wait for nobody")
	instance := n1.Instance
	instance.Replication = config.Asynchronous
	n1.Server = Dialect.Open(instance)
	n1.SetWaitFor("n2")
	noStandbys := pgconf.FormatLine("synchronous_standby_names", "")
	if text, _ := os.ReadFile(n1.Path("etc/postgresql/15/main/" + roleFile)); !strings.Contains(string(text), noStandbys) {
		t.Errorf("the settings are:\n%s", text)
	}
}

// Such a server lets nobody in as a standby.
func TestCrashWithManySubtransactions(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	n := fixture.Nodes(t, 1)[0]
	n.EnsureRunning(false)
	n.MakePrimary()
	n.Write(1)
	c, err := login(t.Context(), n)
	must(t, err)
	defer c.close()
	_, err = c.rows(t.Context(), "begin;"+strings.Repeat("savepoint s; insert into t values (666);", 100))
	must(t, err)
	sql(n, "checkpoint")
	n.Do("Kill", n.Service.Kill)
	n.EnsureRunning(false)
	n.Position(true)
	n.MakePrimary()
	n.ExpectRows(1)
}

func TestSmartShutdownDoesNotWaitForHaven(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	n := fixture.Nodes(t, 1)[0]
	n.EnsureRunning(false)
	n.MakePrimary()
	n.Do("Replicas", func(ctx context.Context) error {
		_, _, err := n.Replicas(ctx) // keeps its session
		return err
	})
	l, err := n.Server.(*server).locate()
	if err != nil {
		t.Fatal(err)
	}
	p, err := l.postmaster()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	n.Until("the shutdown", func(ctx context.Context) error {
		_, _ = n.Observe(ctx)
		if !p.Exited() {
			return errors.New("the server is still running")
		}
		return nil
	})
}

func TestStartingStandbyKeepsNoSession(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	n := fixture.Nodes(t, 1)[0]
	n.EnsureRunning(false)
	s := n.Server.(*server)
	n.Service.IsStarting.Store(true)
	n.Do("Bookmark and Commits", func(ctx context.Context) error {
		_, bookmarkErr := s.Bookmark(ctx, "")
		_, commitsErr := s.Commits(ctx)
		return errors.Join(bookmarkErr, commitsErr)
	})
	if s.cached.Load() != nil {
		t.Error("a session stays open, with which SIGTERM to all processes can hang the server")
	}
}

// The steps of a failover share one session. Once the server is the primary, each Observe proves the postmaster alive again.
func TestPromotionNeedsOneLogin(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	n := fixture.Nodes(t, 1)[0]
	n.EnsureRunning(false)
	s := n.Server.(*server)
	observe := func(ctx context.Context) error {
		_, err := s.Observe(ctx)
		return err
	}
	n.Do("Observe", observe)
	first := s.cached.Load()
	n.Do("Detach and Promote", func(ctx context.Context) error {
		_, err := s.Detach(ctx, false)
		return errors.Join(err, s.Promote(ctx, database.Promotion{Commit: func() error { return nil }}), s.WaitFor(ctx, nil))
	})
	if first == nil || s.cached.Load() != first {
		t.Error("the promotion has logged in again")
	}
	n.Do("Observe", observe)
	last := s.cached.Load()
	n.Do("Observe", observe)
	if s.cached.Load() == last {
		t.Error("Observe has not logged in to the primary")
	}
}

// A replica replies only to new WAL, so a commit that it has received before it was chosen needs some more.
func TestChosenReplicaReleasesWaitingCommits(t *testing.T) {
	machine.Slow(t)
	n1, n2 := pair(t, true, func(*node) {})
	n1.SetWaitFor("absent")
	answer := make(chan error, 1)
	go func() { answer <- fixture.Write(t.Context(), n1, 2) }()
	n2.ExpectRows(1, 2)

	before := sql(n1, "select pg_current_wal_flush_lsn()")[0][0]
	n1.SetWaitFor(n2.Peer.Node)
	if !sql(n1, "select pg_current_wal_flush_lsn() > '"+before+"'")[0].isTrue(0) {
		t.Error("the replica has got no WAL to reply to")
	}
	n1.Do("the waiting commit", func(ctx context.Context) error {
		select {
		case err := <-answer:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// A promoted server that cannot reload its settings would make all commits wait for ever.
func TestNoPromotionWithAnErrorInTheSettings(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	n := fixture.Nodes(t, 1)[0]
	n.EnsureRunning(false)
	s := n.Server.(*server)
	n.Do("Detach", func(ctx context.Context) error {
		_, err := s.Detach(ctx, false)
		return err
	})
	l, err := s.locate()
	if err == nil {
		err = l.owner.Write(l.autoFile(), "no setting at all\n")
	}
	if err != nil {
		t.Fatal(err)
	}
	commit := func() error {
		t.Error("the promotion can no longer be withdrawn")
		return errors.New("too late")
	}
	err = s.Promote(t.Context(), database.Promotion{WaitFor: []string{"n2"}, Commit: commit})
	if err == nil || !strings.Contains(err.Error(), "cannot reload") {
		t.Errorf("the promotion has ended with: %v", err)
	}
}

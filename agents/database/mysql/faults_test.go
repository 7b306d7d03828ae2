package mysql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"haven/agents/database"
	"haven/agents/database/internal/databasetest"
	"haven/cluster/replication"
	"haven/test/support/machine"
)

func sqlOn(n *node, statements ...string) {
	n.Do("run", func(ctx context.Context) error { return admin(ctx, n, statements...) })
}

func says(n *node, text, want string) {
	n.Until(text, func(ctx context.Context) error {
		got, err := query(ctx, n, text)
		if err == nil && got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	})
}

// waiting writes rows at once, and returns when one of the commits waits for a replica.
func waiting(t *testing.T, n *node, rows ...int) <-chan error {
	answers := make(chan error, len(rows))
	for _, row := range rows {
		go func() { answers <- write(t.Context(), n, row) }()
	}
	n.Until("a commit waits", func(ctx context.Context) error {
		return (&server{Instance: n.Instance}).withSession(ctx, func(c *session, _ status) error {
			semi, err := c.semiSyncStatus(ctx)
			if err == nil && semi["rpl_semi_sync_master_wait_sessions"] == "0" {
				return errors.New("none does")
			}
			return err
		})
	})
	return answers
}

func unfit(t *testing.T, n *node) {
	t.Helper()
	if p, err := n.Detach(t.Context(), false); !errors.Is(err, database.ErrIncomplete) {
		t.Fatalf("%s has the position %+v, and the error %v", n.Peer.Node, p, err)
	}
}

func joins(t *testing.T, primary *node, replicas ...*node) {
	t.Helper()
	for _, n := range replicas {
		check(t, n.Join(primary))
	}
}

// handMade returns a primary with the row 1, and replicas of it that were set up without Haven, and are writable.
func handMade(t *testing.T, f databasetest.Fixture, count int) []*node {
	nodes := f.Nodes(t, count)
	for _, n := range nodes {
		n.EnsureRunning(false)
		sqlOn(n, "set global read_only = 0")
	}
	sqlOn(nodes[0], "create user rep identified by 'rep'", "grant all on *.* to rep")
	nodes[0].Write(1)
	position := "master_use_gtid = slave_pos"
	if nodes[0].Instance.Unit == "mysql" {
		position = "master_auto_position = 1, get_master_public_key = 1"
	}
	for _, n := range nodes[1:] {
		sqlOn(n, fmt.Sprintf("change master to master_host = '%s', master_port = %d, master_user = 'rep', master_password = 'rep', %s",
			nodes[0].Address.Addr(), nodes[0].Address.Port(), position), "start slave")
		n.ExpectRows(1)
		if role := n.EnsureRunning(false).Role; role != replication.RoleReplica {
			t.Fatalf("a writable replica is a %s", role)
		}
	}
	return nodes
}

func TestReplica(t *testing.T) {
	both(t, func(t *testing.T, f databasetest.Fixture) {
		nodes := handMade(t, f, 2)
		n1, n2 := nodes[0], nodes[1]

		t.Log("an existing pair needs no copy")
		n1.SetWaitFor()
		joins(t, n1, n2)
		n1.SetWaitFor("n2")

		t.Log("a restarted replica has no position until it has met its primary")
		n2.Do("Kill", n2.Service.Kill)
		n2.EnsureRunning(true)
		unfit(t, n2)
		if _, _, err := n2.Replicas(t.Context()); err == nil || n2.WaitFor(t.Context(), nil) == nil {
			t.Fatal("a read-only server is taken for a primary")
		}

		t.Log("it can connect while commits queue up behind each other")
		answers := waiting(t, n1, 2, 3, 4)
		joins(t, n1, n2)
		check(t, errors.Join(<-answers, <-answers, <-answers))

		t.Log("semi-synchronous replication that was switched off by hand comes back, and the password changes")
		sqlOn(n1, "set global rpl_semi_sync_master_enabled = 0")
		for _, n := range nodes {
			n.Instance.Password = func() string { return "Another0Password" }
			n.Server = Dialect.Open(n.Instance)
		}
		n1.SetWaitFor("n2")
		n2.Position(false)
		answers = waiting(t, n1, 5)
		joins(t, n1, n2)
		check(t, <-answers)

		t.Log("what a replica has received and not applied survives a failover, also if the primary says nothing more")
		reader, err := application(t.Context(), n2)
		check(t, err)
		defer reader.close()
		n2.ExpectRows(1, 2, 3, 4, 5)
		check(t, reader.run(t.Context(), "lock tables app.t read"))
		n1.Write(6)
		position, _, err := n1.Replicas(t.Context())
		check(t, err)
		pid, _ := n1.Service.PID(t.Context())
		check(t, syscall.Kill(pid, syscall.SIGSTOP))
		if p := n2.Position(false); p.Offset != position {
			t.Fatalf("the replica is at %d, want %d", p.Offset, position)
		}
		n1.Do("Kill", n1.Service.Kill)
		n2.MakePrimary()
		n2.ExpectRows(1, 2, 3, 4, 5, 6)
		n1.EnsureRunning(true)
		joins(t, n2, n1)

		t.Log("used-up connections are no failure")
		sqlOn(n2, "set global max_connections = 10")
		var held []*session
		n2.Until("use up the connections", func(ctx context.Context) error {
			if c, err := (&server{Instance: n2.Instance}).connect(ctx); err == nil {
				held = append(held, c)
			}
			if _, err := n2.Observe(ctx); !errors.Is(err, database.ErrBusy) {
				return fmt.Errorf("the answer is: %w", err)
			}
			return nil
		})
		for _, c := range held {
			c.close()
		}

		t.Log("an errant transaction is seen")
		n1.Do("write", func(ctx context.Context) error {
			return (&server{Instance: n1.Instance}).withSession(ctx, func(c *session, _ status) error {
				return c.withoutSuperReadOnly(ctx, func() error { return c.run(ctx, "set sql_log_bin = 1", "insert into app.t values (99)") })
			})
		})
		unfit(t, n1)
		if err := n1.Join(n2); !errors.Is(err, database.ErrNeedsCopy) {
			t.Fatalf("Follow: %v", err)
		}
	})
}

func TestThreeNodes(t *testing.T) {
	machine.Slow(t)
	both(t, func(t *testing.T, f databasetest.Fixture) {
		nodes := handMade(t, f, 3)
		n1, n2, n3 := nodes[0], nodes[1], nodes[2]
		n1.SetWaitFor()
		joins(t, n1, n2, n3)

		t.Log("a replica that the log does not count on replicates, and cannot release a commit")
		n1.SetWaitFor("n2")
		n2.Position(false)
		answers := waiting(t, n1, 2)
		joins(t, n1, n3)
		n3.ExpectRows(1, 2)
		if len(answers) > 0 {
			t.Fatalf("the commit has ended: %v", <-answers)
		}

		t.Log("a demotion acknowledges none of the commits that wait")
		n3.Position(false)
		more := waiting(t, n1, 3, 4)
		n1.Until("a second commit is in the binary log", func(ctx context.Context) error {
			position, _, err := n1.Replicas(ctx)
			if err == nil && n1.Instance.Unit == "mariadb" && position == n3.Position(false).Offset {
				return errors.New("none is")
			}
			return err
		})
		n1.Do("Demote", func(ctx context.Context) error { return n1.Demote(ctx, []string{"n2"}) })
		if <-answers == nil || <-more == nil || <-more == nil {
			t.Fatal("a commit was acknowledged")
		}
		n3.MakePrimary("n2")
		joins(t, n3, n2)
		n3.Write(5)
		if n1.Instance.Unit == "mysql" {
			return // it commits them at its start
		}

		t.Log("the old primary cuts them off, keeps them aside, and fetches the one that its successor has")
		n1.EnsureRunning(true)
		joins(t, n3, n1)
		n1.ExpectRows(1, 2, 5)
		if kept, _ := filepath.Glob(n1.Path("/var/lib/mysql.aside-*/mysql-bin.*")); len(kept) != 1 {
			t.Errorf("kept aside: %v", kept)
		}

		t.Log("it acknowledges when the log counts on it")
		n3.SetWaitFor("n1")
		joins(t, n3, n1)
		n3.Write(6)
	})
}

// A server that has fetched its own transactions once writes with two server_ids: its older sessions keep the first.
func TestAFormerPrimaryFetchesTheTransactionsOfAllItsServerIDs(t *testing.T) {
	machine.Slow(t)
	both(t, func(t *testing.T, f databasetest.Fixture) {
		nodes := handMade(t, f, 2)
		n1, n2 := nodes[0], nodes[1]
		if n1.Instance.Unit == "mysql" {
			return // its sessions cannot have a server_id of their own
		}
		n1.SetWaitFor()
		joins(t, n1, n2)
		n2.Position(false)
		own, err := query(t.Context(), n1, "select @@global.server_id")
		check(t, err)
		n1.Do("Demote", func(ctx context.Context) error { return n1.Demote(ctx, nil) })
		n2.MakePrimary()
		for row, other := range []int{0, 1 << 24, 1 << 30} {
			sqlOn(n2, fmt.Sprintf("set session sql_log_bin = 1, server_id = %s ^ %d", own, other), fmt.Sprintf("insert into app.t values (%d)", row+2))
		}
		n2.Write(5)
		n2.SetWaitFor("n3") // a replica that acknowledges skips nothing
		n1.EnsureRunning(true)
		joins(t, n2, n1)
		n1.ExpectRows(1, 2, 3, 4, 5)
	})
}

// restoredFormerPrimary returns a primary, and a server that lacks the row 2, which was written under its own server_id.
func restoredFormerPrimary(t *testing.T, f databasetest.Fixture, option string) (primary, restored *node) {
	nodes := handMade(t, f, 3)
	former, primary, restored := nodes[0], nodes[1], nodes[2]
	former.SetWaitFor()
	joins(t, former, primary, restored)
	restored.Do("Stop", restored.Service.Stop)
	former.Write(2)
	primary.ExpectRows(1, 2)
	former.Do("Stop", former.Service.Stop)
	primary.Position(false)
	primary.MakePrimary()
	primary.Write(3)

	restored.AppendToFile("/etc/mysql/conf.d/zz-haven.cnf", "server_id = 1\n"+option+"\n")
	restored.EnsureRunning(false)
	restored.Until("Follow", func(ctx context.Context) error { return restored.Follow(ctx, primary.Peer) })
	return primary, restored
}

func TestARestoredFormerPrimaryFetchesItsOwnTransactions(t *testing.T) {
	machine.Slow(t)
	both(t, func(t *testing.T, f databasetest.Fixture) {
		_, restored := restoredFormerPrimary(t, f, "")
		restored.ExpectRows(1, 2, 3)
	})
}

func TestAReplicaThatHasSkippedTransactionsNeverCatchesUp(t *testing.T) {
	machine.Slow(t)
	primary, restored := restoredFormerPrimary(t, mySQL(t), "replicate_same_server_id = OFF")
	target, _, err := primary.Replicas(t.Context())
	check(t, err)
	primary.Write(4)
	restored.ExpectRows(1, 3, 4)
	primary.Until("the replica is seen behind", func(ctx context.Context) error {
		_, replicas, err := primary.Replicas(ctx)
		if len(replicas) != 1 || replicas[0].Received >= target || replicas[0].Applied >= target {
			return errors.Join(err, fmt.Errorf("got %+v, want one replica before %d", replicas, target))
		}
		return err
	})
}

func TestCommitsEndThatAReplicaGotBeforeItCouldAcknowledge(t *testing.T) {
	machine.Slow(t)
	both(t, func(t *testing.T, f databasetest.Fixture) {
		nodes := handMade(t, f, 2)
		n1, n2 := nodes[0], nodes[1]
		n1.SetWaitFor("n3") // which is not there
		joins(t, n1, n2)

		t.Log("two groups of commits are in the binary log, so no later write can get there")
		first := waiting(t, n1, 2)
		n2.ExpectRows(1, 2)
		second := waiting(t, n1, 3)
		if n1.Instance.Unit == "mariadb" {
			n2.ExpectRows(1, 2, 3)
		}

		t.Log("a replica that the log does not count on releases none")
		n1.Do("Replicas", func(ctx context.Context) error { _, _, err := n1.Replicas(ctx); return err })
		waiting(t, n1)
		if len(first)+len(second) > 0 {
			t.Fatal("a commit has ended")
		}

		t.Log("when the log counts on it they end, and later commits still wait")
		n1.SetWaitFor("n2")
		n1.Until("the commits end", func(ctx context.Context) error {
			if err := n2.Follow(ctx, n1.Peer); err != nil || len(first)+len(second) == 2 {
				return err
			}
			_, _, err := n1.Replicas(ctx)
			return errors.Join(err, errors.New("they wait"))
		})
		check(t, errors.Join(<-first, <-second))
		says(n1, "select count(*) from information_schema.processlist where command like 'Binlog%'", "1")
		n1.Write(4)
		n2.Position(false)
		waiting(t, n1, 5)
		says(n1, "select count(*) from app.t", "4")
	})
}

// Otherwise a primary that fails at that moment, as on a full disk, leaves no server that may be promoted.
func TestAReplicaKeepsItsPositionWhenItBeginsToAcknowledge(t *testing.T) {
	machine.Slow(t)
	nodes := handMade(t, mariaDB(t), 2)
	n1, n2 := nodes[0], nodes[1]
	n1.SetWaitFor("n3") // which is not there
	joins(t, n1, n2)
	n2.ExpectRows(1)

	t.Log("the primary has a transaction that does not arrive")
	sqlOn(n2, "set global read_binlog_speed_limit = 1")
	go func() {
		_ = admin(t.Context(), n1, "set session sql_log_bin = 1", "insert into app.t select seq from app.seq_2_to_100000")
	}()
	waiting(t, n1)

	n1.SetWaitFor("n2")
	n2.Do("Follow", func(ctx context.Context) error { return n2.Follow(ctx, n1.Peer) })
	says(n2, "select @@rpl_semi_sync_slave_enabled", "1")
	if _, err := n2.Detach(t.Context(), false); err != nil {
		t.Error(err)
	}
}

func TestAServerWhoseDiskWasFullSurvivesACrash(t *testing.T) {
	machine.Slow(t)
	machine.Require(t, machine.Root)
	nodes := handMade(t, mariaDB(t), 2)
	n1, n2 := nodes[0], nodes[1]
	n1.SetWaitFor()
	n2.Do("Stop", n2.Service.Stop)
	data := n2.Path("/var/lib/mysql")
	check(t, errors.Join(os.Rename(data, data+".old"), os.Mkdir(data, 0o700)))
	check(t, syscall.Mount("tmpfs", data, "tmpfs", 0, "size=64m"))
	t.Cleanup(func() { check(t, syscall.Unmount(data, syscall.MNT_DETACH)) })
	check(t, os.CopyFS(data, os.DirFS(data+".old")))
	n2.EnsureRunning(true)
	joins(t, n1, n2)
	n2.Position(false)

	t.Log("InnoDB fails to make a file that it makes again later, and the server is told to follow")
	ballast := filepath.Join(data, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 64<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	if _, err := query(t.Context(), n2, "truncate mysql.gtid_slave_pos"); err == nil || n2.Follow(t.Context(), n1.Peer) == nil {
		t.Fatal("a file was made on a full disk")
	}
	check(t, os.Remove(ballast))
	joins(t, n1, n2)
	n1.Write(2)
	n2.ExpectRows(1, 2)
	n2.Do("Kill", n2.Service.Kill)
	n2.EnsureRunning(true)
	joins(t, n1, n2)
	n2.ExpectRows(1, 2)
}

func TestCopyHasEverythingAndEventsRunOnlyOnThePrimary(t *testing.T) {
	machine.Slow(t)
	both(t, func(t *testing.T, f databasetest.Fixture) {
		nodes := f.Nodes(t, 2)
		n1, n2 := nodes[0], nodes[1]
		file := n1.Path("/etc/mysql/conf.d/events.cnf")
		check(t, os.WriteFile(file, []byte("[mysqld]\nevent_scheduler = ON\n"), 0o644))
		prepare(t, &server{Instance: n1.Instance})
		n1.EnsureRunning(false)
		says(n1, "select @@event_scheduler", "OFF")
		n1.MakePrimary()
		says(n1, "select @@event_scheduler", "ON")
		n1.Write(1)
		sqlOn(n1, "create procedure app.p() select 1", "create event app.e on schedule every 1 day do do 1", "create view app.v as select n from app.t",
			"create trigger app.g before insert on app.t for each row set new.n = new.n")
		n2.Clone(n1)
		says(n2, `select routine_name n from information_schema.routines where routine_schema = 'app' union all select event_name from information_schema.events
			union all select trigger_name from information_schema.triggers where trigger_schema = 'app' union all select count(*) from app.v`, "p e g 1")
		says(n2, "select @@event_scheduler", "OFF")
		n1.Do("Demote", func(ctx context.Context) error { return n1.Demote(ctx, nil) })
		if n1.EnsureRunning(false).Role != replication.RoleDetached {
			t.Fatal("the server is not detached")
		}
		says(n1, "select @@event_scheduler", "OFF")
	})
}

package mysql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/test/support/machine"
)

func TestInspect(t *testing.T) {
	machine.Slow(t)
	const file = "/etc/mysql/conf.d/zz-haven.cnf"
	n := mariaDB(t).Nodes(t, 1)[0]
	restore := n.AppendToFile(file, "binlog_ignore_db = billing\nslave_skip_errors = 1062\n")
	n.EnsureRunning(false)
	n.MakePrimary()
	n.ExpectInvalid("")
	n.ExpectFindings("loses-writes: binlog_ignore_db excludes", "loses-writes: slave_skip_errors excludes")
	restore()
	running := []string{"binlog_ignore_db in the running server", "slave_skip_errors in the running server"}
	if found := n.ExpectFindings(running...); !strings.HasPrefix(found.Version, "MariaDB 1") {
		t.Errorf("%+v", found)
	}

	restore = n.AppendToFile(file, "max_conections = 10\n")
	sqlOn(n, "set global replicate_wild_ignore_table = 'app.%'", "set global sync_binlog = 0", "set global innodb_flush_log_at_trx_commit = 2",
		"set global slave_exec_mode = IDEMPOTENT", "create database app", "create event app.e on schedule every 1 day do do 1")
	n.ExpectInvalid("unknown variable 'max_conections")
	n.ExpectFindings(append(running, "unknown variable 'max_conections", "replicate_wild_ignore_table in the running server",
		"SET GLOBAL slave_exec_mode = STRICT",
		"SET GLOBAL sync_binlog = 1", "loses-writes: innodb_flush_log_at_trx_commit is '2'", "no option file starts the event scheduler")...)
	restore()

	sqlOn(n, "create table app.cache (n int) engine = MEMORY")
	sqlOn(n, "create table app.old (n int) engine = MyISAM")
	sqlOn(n, "create table app.text (n int not null) engine = CSV")
	n.Until("the volatile tables", func(ctx context.Context) error {
		found, err := n.Volatile(ctx)
		if err == nil && fmt.Sprint(found.Memory, found.NonTransactional) != "[app.cache] [app.old app.text]" {
			return fmt.Errorf("%v", found)
		}
		return err
	})

	n.SetWaitFor("n2")
	go func() { _ = admin(t.Context(), n, "create table app.t (n int)") }()
	n.Until("a commit to wait", func(ctx context.Context) error {
		commits, err := n.Commits(ctx)
		if err == nil && (!commits.Synchronous || len(commits.Waits) == 0) {
			return fmt.Errorf("%+v", commits)
		}
		return err
	})
}

func TestEventsMoveWithThePrimary(t *testing.T) {
	machine.Slow(t)
	nodes := mariaDB(t).Nodes(t, 2)
	n1 := nodes[0]
	n2 := nodes[1]
	for _, n := range nodes {
		n.WriteFile("/etc/mysql/conf.d/events.cnf", "[mysqld]\nevent_scheduler = ON\n")
		prepare(t, &server{Instance: n.Instance})
	}
	n1.EnsureRunning(false)
	n1.MakePrimary()
	n1.Write(1)
	n2.Clone(n1)
	sqlOn(n1, "set names latin1", "create definer = app event app.active on schedule every 1 day do do 1",
		"create event app.paused on schedule every 1 day disable do do 1", "create event app.once on schedule at now() + interval 1 day do do 1")
	n1.ExpectFindings()

	const events = "select concat(event_name, ':', status) from information_schema.events order by 1"
	n2.Until("the events", func(ctx context.Context) error {
		if err := n2.Follow(ctx, n1.Peer); err != nil {
			return err
		}
		if got, _ := query(ctx, n2, events); got != "active:ENABLED once:SLAVESIDE_DISABLED paused:DISABLED" {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
	says(n2, "select concat(definer, character_set_client) from information_schema.events where event_name = 'active'", "app@%latin1")
	n2.ExpectFindings()

	n1.Do("Demote", func(ctx context.Context) error { return n1.Demote(ctx, []string{"n2"}) })
	n2.Position(false) // it fails if the replica has logged a write of its own
	n2.MakePrimary()
	found := n2.ExpectFindings("event `app`.`once` does not run")
	_, statement, _ := strings.Cut(found.Findings[0].Fix, ": ")
	sqlOn(n2, statement)
	n2.ExpectFindings()
}

func TestWritesThatTheReplicaWouldLack(t *testing.T) {
	nodes := mariaDB(t).Nodes(t, 2)
	n1 := nodes[0]
	n2 := nodes[1]
	refused := func(err error, filter string) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), filter+" is a replication filter") {
			t.Fatalf("%s is not refused: %v", filter, err)
		}
	}
	restore := n1.AppendToFile("/etc/mysql/conf.d/zz-haven.cnf", "binlog_ignore_db = billing\n")
	refused(n1.Server.(database.Checker).CheckManageable(), "binlog_ignore_db")
	n1.EnsureRunning(false)
	_, err := n1.Detach(t.Context(), true)
	refused(err, "binlog_ignore_db")
	n1.MakePrimary() // as another manager may have done
	n2.EnsureRunning(true)
	refused(n2.Follow(t.Context(), n1.Peer), "on n1: binlog_ignore_db")
	restore()
	check(t, n1.Server.(database.Checker).CheckManageable())
	n1.Do("Stop", n1.Service.Stop)
	n1.EnsureRunning(false)
	n1.MakePrimary()
	n1.Write(1)
	n2.Clone(n1)
	n2.ExpectFindings()

	setFilter := func(tables string) {
		sqlOn(n2, "stop slave", "set global replicate_wild_ignore_table = '"+tables+"'", "start slave")
	}
	setFilter("app.%")
	n2.ExpectFindings("replicate_wild_ignore_table in the running server")
	refused(n2.Follow(t.Context(), n1.Peer), "replicate_wild_ignore_table")
	if role := n2.EnsureRunning(true).Role; role != replication.RoleDetached {
		t.Errorf("a server with a filter has the role %s", role)
	}
	if _, err := n2.Detach(t.Context(), false); !errors.Is(err, database.ErrIncomplete) {
		t.Errorf("a server with a filter could be promoted: %v", err)
	}
	n1.Write(2)
	setFilter("")
	check(t, n2.Join(n1))
	n2.ExpectRows(1, 2)
	n2.ExpectFindings()

	n1.SetWaitFor("n2")
	sqlOn(n1, "create user backup identified by 'x'", "grant replication slave on *.* to backup")
	n1.ExpectFindings()
	says(n2, "select repl_slave_priv from mysql.user where user = 'backup'", "Y")
	sqlOn(n2, "stop slave", "change master to master_user = 'backup', master_password = 'x'", "start slave")
	n1.ExpectFindings("loses-writes: a semi-synchronous replica outside the group")
	sqlOn(n2, "set global rpl_semi_sync_slave_enabled = 0", "stop slave", "start slave")
	says(n1, "select count(*) from information_schema.processlist where user = 'backup' and command = 'Binlog Dump'", "1")
	n1.ExpectFindings()
}

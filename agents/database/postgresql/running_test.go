package postgresql

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"haven/agents/database/internal/databasetest"
	"haven/cluster/replication"
	"haven/test/support/machine"
)

const debianConf = "etc/postgresql/15/main/postgresql.conf"

func runLocally(n *databasetest.Node, statements ...string) (last []row) {
	n.Do("SQL", func(ctx context.Context) error {
		c, err := n.Server.(*server).connect(ctx)
		if err != nil {
			return err
		}
		defer c.close()
		for _, sql := range statements {
			last, err = c.rows(ctx, sql)
			if err != nil {
				return err
			}
		}
		return nil
	})
	return last
}

func TestInspectSettings(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	n := fixture.Nodes(t, 2)[0]
	n.AppendToFile(debianConf, "work_mem = 7MB\n")
	n.EnsureRunning(false)
	n.MakePrimary()
	if found := n.ExpectFindings(); !strings.HasPrefix(found.Version, "PostgreSQL 1") {
		t.Errorf("%+v", found)
	}

	for _, c := range []struct{ file, line, want string }{
		{debianConf, "work_men = 8MB", "postgresql.conf has an error, so PostgreSQL cannot start, reload its settings or change its role | work_men: "},
		{debianConf, "work_mem = 8 MB", "breaks-failover: line "},
		{debianConf, "work_mem = 'much'", "invalid value for work_mem"},
		{debianConf, "shared_buffers = 'much'", "invalid value for shared_buffers"},
		{debianConf, "shared_preload_libraries = 'plpgsql, pg_stat_statments'", `"pg_stat_statments" in shared_preload_libraries is not installed`},
		{debianConf, `shared_preload_libraries = '"plpgsql,pgoutput"'`, `"plpgsql,pgoutput" in shared_preload_libraries`},
		{debianConf, "session_preload_libraries = missing", "clients cannot log in"},
		{debianConf, "ssl_cert_file = 'server.crt'", "main/server.crt is missing"},
		{debianConf, "ssl = on\nssl_cert_file = 'PG_VERSION'\nssl_key_file = '/etc/shadow/key'", "ssl_key_file /etc/shadow/key is missing"},
		{debianConf, "synchronous_commit = local", "loses-writes: synchronous_commit is 'local'"},
		{"etc/postgresql/15/main/pg_hba.conf", "host all all 10.0.0.0/8 nonsense", "pg_hba.conf has an error"},
		{"etc/postgresql/15/main/pg_ident.conf", "incomplete", "pg_ident.conf has an error"},
	} {
		restore := n.AppendToFile(c.file, c.line+"\n")
		n.ExpectFindings(c.want)
		restore()
	}

	restore := n.AppendToFile(debianConf, `shared_preload_libraries = 'plpgsql , "$libdir/pgoutput",plpgsql.so'
		default_transaction_read_only = yes
`)
	if found := n.ExpectFindings(); !slices.Contains(found.Settings, replication.Setting{Name: "default_transaction_read_only", Value: "on"}) {
		t.Errorf("%+v", found.Settings)
	}
	restore()

	s := n.Server.(*server)
	edited, err := s.Service.StartCommand()
	must(t, err)
	edited.Args = append(slices.Clone(edited.Args), "-p", "1")
	_, err = s.readLayout(edited)
	if port := s.port.Load(); err != nil || port != uint32(n.Address.Port()) {
		t.Errorf("after an edit without a restart the port is %d: %v", port, err)
	}

	restore = n.AppendToFile(debianConf, "max_connections = 120\n")
	pending := replication.Setting{Name: "max_connections", Value: "100", Pending: "120", Rule: replication.AtLeast}
	if found := n.ExpectFindings(); !slices.Contains(found.Settings, pending) {
		t.Errorf("%+v", found.Settings)
	}
	restore()

	runLocally(n, "alter system set synchronous_commit = off", "select pg_reload_conf()")
	n.Until("the reload", func(ctx context.Context) error {
		rows, err := query(ctx, n, "show synchronous_commit")
		if err == nil && rows[0][0] != "off" {
			return fmt.Errorf("%v", rows)
		}
		return err
	})
	runLocally(n, "alter system reset synchronous_commit")
	n.ExpectFindings("loses-writes: synchronous_commit is still 'off' in the running server")
	runLocally(n, "select pg_reload_conf()", `create role "App"`, "alter database postgres set synchronous_commit = 0",
		`alter role "App" in database postgres set synchronous_commit = 'LOCAL'`, `alter role "App" set synchronous_commit = remote_apply`,
		"alter role all set synchronous_commit = off")
	found := n.ExpectFindings("for database postgres", `for role "App" in database postgres`, "for all roles")
	for _, f := range found.Findings {
		_, statement, _ := strings.Cut(f.Fix, ": ")
		runLocally(n, statement)
	}
	n.ExpectFindings()

	runLocally(n, `alter database postgres set role = "App"`, "alter database postgres set session_preload_libraries = missing")
	n.ExpectFindings()
	c, err := s.connect(t.Context())
	must(t, err)
	defer c.close()
	for statement, want := range map[string]bool{"select 1/0": true, "set statement_timeout = 1; select pg_sleep(9)": false} {
		if _, err := c.rows(t.Context(), statement); s.IsLastingError(err) != want {
			t.Errorf("%v: lasting is not %t", err, want)
		}
	}

	n.Do("connect with a node's name", func(ctx context.Context) error {
		s := n.Server.(*server)
		conf, err := clientConfig(s.endpoint(n.Peer) + " sslmode=prefer")
		must(t, err)
		conf.Password = s.Password()
		conf.RuntimeParams = map[string]string{"replication": "true", "application_name": "N2"}
		conn, err := pgconn.ConnectConfig(ctx, conf)
		must(t, err)
		defer conn.Close(ctx)
		n.ExpectFindings()
		runLocally(n, "alter role "+account+" rename to subscriber") // the session now belongs to a foreign role
		n.ExpectFindings("has the application_name N2")
		return nil
	})
}

// A line for which the server would ignore a reload is reported, and the file stays as its administrator has left it.
func TestATypoBlocksRoleChangesUntilCorrected(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	n := fixture.Nodes(t, 2)[0]
	n.EnsureRunning(false)
	n.MakePrimary("n2")

	committed := make(chan error, 1)
	go func() { committed <- fixture.Write(t.Context(), n, 1) }()
	n.Until("a commit to wait", func(ctx context.Context) error {
		commits, err := n.Commits(ctx)
		if err == nil && (!commits.Synchronous || len(commits.Waits) != 2) {
			return fmt.Errorf("%+v", commits)
		}
		return err
	})

	for _, line := range []string{"fsynk = on", "work_mem = 8 MB", "include 'missing.conf'"} {
		restore := n.AppendToFile(debianConf, line+"\n")
		before, err := os.ReadFile(n.Path(debianConf))
		must(t, err)
		n.ExpectFindings("breaks-failover: line ")
		if err := n.WaitFor(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "of "+n.Path(debianConf)) {
			t.Errorf("%s: the error does not name the line: %v", line, err)
		}
		if after, _ := os.ReadFile(n.Path(debianConf)); !bytes.Equal(after, before) {
			t.Errorf("%s: the file has been changed to:\n%s", line, after)
		}
		restore()
	}
	n.SetWaitFor()
	must(t, <-committed)
}

func TestValidateAndPausedReplay(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	n := fixture.Nodes(t, 2)[0]
	n.EnsureRunning(false)
	runLocally(n, "select pg_wal_replay_pause()")
	n.ExpectFindings("select pg_wal_replay_resume()")

	n.ExpectInvalid("")
	for _, c := range []struct{ file, line, want string }{
		{debianConf, "shared_buffers = 200 megs", "of " + n.Path(debianConf) + " has an error | syntax error"},
		{debianConf, "work_men = 8MB", "has an error | unrecognized configuration parameter"},
		{debianConf, "shared_buffers = 'much'", "postgresql.conf has an error | invalid value"},
		{debianConf, "max_connections = 50", ""},
		{"etc/postgresql/15/main/pg_hba.conf", "host all all 10.0.0.0/8 nonsense", "pg_hba.conf has an error"},
		{"etc/postgresql/15/main/pg_ident.conf", "incomplete", ""},
	} {
		restore := n.AppendToFile(c.file, c.line+"\n")
		n.ExpectInvalid(c.want)
		restore()
	}

	n.Do("Kill", n.Instance.Service.Kill)
	n.ExpectInvalid("")
	n.AppendToFile(debianConf, "shared_buffers = 200 megs\n")
	n.ExpectInvalid("syntax error")
}

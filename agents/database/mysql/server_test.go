package mysql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"
	"testing"

	"haven/agents/database/internal/databasetest"
	"haven/test/support/machine"
)

type node = databasetest.Node

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mariaDB(t *testing.T) databasetest.Fixture {
	machine.Need(t, "/usr/sbin/mariadbd", "mariadb-install-db", "mariadb-backup")
	t.Parallel()
	return fixture("mariadb", "/usr", "/usr/sbin/mariadbd", "innodb_log_file_size = 4M\ninnodb_flush_method = nosync\ndebug_no_sync\n")
}

// Debian has no MySQL, so its absence is not a lack of the machine.
func mySQL(t *testing.T) databasetest.Fixture {
	base := os.Getenv("HAVEN_TEST_MYSQL")
	if base == "" {
		t.Skip("HAVEN_TEST_MYSQL does not name the directory that has MySQL's bin/mysqld")
	}
	t.Parallel()
	return fixture("mysql", base, base+"/bin/mysqld", "mysqlx = OFF\ninnodb_redo_log_capacity = 8M\ninnodb_flush_method = nosync\n")
}

func both(t *testing.T, test func(*testing.T, databasetest.Fixture)) {
	t.Parallel()
	t.Run("MariaDB", func(t *testing.T) { test(t, mariaDB(t)) })
	t.Run("MySQL", func(t *testing.T) { test(t, mySQL(t)) })
}

// fixture's servers are made fit by the lines that Settings names.
func fixture(unit, base, program, more string) databasetest.Fixture {
	install := func(t testing.TB, n *node) {
		n.Instance.Unit = unit
		me, err := user.Current()
		check(t, err)
		if unit == "mariadb" {
			n.WriteFile(loginFile, "[client]\nuser = "+me.Username+"\n")
		}
		file := n.Path("/etc/mysql/my.cnf")
		n.WriteFile("/etc/mysql/my.cnf", fmt.Sprintf("[mysqld]\nbasedir = %s\ndatadir = %s\nsocket = %s/mysqld.sock\ntmpdir = %[3]s\n"+
			"bind-address = %s\nport = %d\ninnodb_buffer_pool_size = 16M\nperformance_schema = OFF\nskip-name-resolve\n"+
			"user = %s\nmax_connections = 20\n%s!includedir %s\n",
			base, n.MakeOwnedDir("/var/lib/mysql"), n.MakeOwnedDir("/run/mysqld"), n.Address.Addr(),
			n.Address.Port(), me.Username, more, n.MakeOwnedDir("/etc/mysql/conf.d")))
		n.Service.Command = []string{"sh", "-c", "exec " + program + " --defaults-file=" + file + " $MYSQLD_OPTS"}
		s := &server{Instance: n.Instance}
		prepare(t, s)
		o, err := s.readOptions()
		check(t, err)
		initialize := o.initializeCommand()
		if o.maria {
			initialize.Path = o.program("mariadb-install-db")
			initialize.Args = []string{"--defaults-file=" + file, "--skip-log-bin", "--skip-test-db", "--skip-name-resolve",
				"--auth-root-socket-user=" + me.Username}
		}
		check(t, s.runTool(t.Context(), initialize))
	}
	return databasetest.Fixture{Dialect: Dialect, Install: install, Write: write, Read: read}
}

func prepare(t testing.TB, s *server) {
	unfit, err := s.Settings(t.Context())
	check(t, err)
	for _, setting := range unfit {
		if setting.CreateCertificate != nil {
			check(t, setting.CreateCertificate())
		}
		if setting.Line != "" {
			text, _ := os.ReadFile(setting.File)
			check(t, os.WriteFile(setting.File, append(text, setting.Line+"\n"...), 0o644))
		}
	}
}

// admin runs statements as the administrator, and logs them.
func admin(ctx context.Context, n *node, statements ...string) error {
	return (&server{Instance: n.Instance}).withSession(ctx, func(c *session, _ status) error {
		return c.run(ctx, append([]string{"set sql_log_bin = 1"}, statements...)...)
	})
}

var app = login{user: "app", password: "app"}

// application logs in without privileges. On a primary it first makes its account and its table if there are none.
func application(ctx context.Context, n *node) (*session, error) {
	c, err := app.open(ctx, "tcp", n.Address.String())
	if !isAccessDenied(err) {
		return c, err
	}
	err = (&server{Instance: n.Instance}).withSession(ctx, func(c *session, st status) error {
		if st.on("read_only") {
			return errors.New("the server is read-only")
		}
		return c.run(ctx, "set sql_log_bin = 1", "create database app", "create table app.t (n int primary key)",
			"create user app identified by 'app'", "grant all on app.* to app")
	})
	if err != nil {
		return nil, err
	}
	return app.open(ctx, "tcp", n.Address.String())
}

func write(ctx context.Context, n *node, row int) error {
	c, err := application(ctx, n)
	if err != nil {
		return err
	}
	defer c.close()
	return c.exec(ctx, "insert into app.t values (?)", row)
}

func read(ctx context.Context, n *node) (rows []int, err error) {
	values, err := query(ctx, n, "select n from app.t")
	for value := range strings.FieldsSeq(values) {
		row, _ := strconv.Atoi(value)
		rows = append(rows, row)
	}
	return rows, err
}

func query(ctx context.Context, n *node, text string) (answer string, err error) {
	err = (&server{Instance: n.Instance}).withSession(ctx, func(c *session, _ status) error {
		values, err := c.column(ctx, text)
		answer = strings.Join(values, " ")
		return err
	})
	return answer, err
}

func TestConformance(t *testing.T) {
	both(t, func(t *testing.T, f databasetest.Fixture) { f.Conformance(t) })
}

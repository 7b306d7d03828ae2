package mysql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"haven/agents/database/internal/databasetest"
	"haven/config"
	"haven/test/support/machine"
)

func init() { blockageTimeout = 4 * time.Second }

// newPrimary returns a primary with the row 1, and a stopped server with another database.
func newPrimary(t *testing.T, f databasetest.Fixture) (primary, other *node) {
	machine.Slow(t)
	nodes := f.Nodes(t, 2)
	nodes[0].EnsureRunning(false)
	nodes[0].MakePrimary()
	nodes[0].Write(1)
	return nodes[0], nodes[1]
}

func isMariaDB(n *node) bool { return n.Instance.Unit == "mariadb" }

var commonData = []string{
	`create table types (id int primary key, a tinyint, b smallint unsigned, c mediumint, d bigint unsigned, e decimal(65,30),
		f float, g double, h bit(64), i date, j time(6), k datetime(6), l timestamp(6) null, m year, n char(3) charset latin1,
		o varchar(9) charset utf8mb4, p binary(3), q varbinary(9), r longblob, s text, t enum('x','y'), u set('x','y'), v json,
		w geometry, x point, y int as (id + 1) virtual, z int invisible default 7)`,
	`insert into types values (1, -128, 65535, -1, 18446744073709551615, 0.123456789012345678901234567891, 1234567,
		1.7976931348623157e308, ~0, '0000-00-00', '-838:59:58.999999', '9999-12-31 23:59:59.999999', '2001-02-03 04:05:06.7', 1901,
		x'e4ff', x'f09f9880', x'00ff', x'005c27', repeat(x'00fe', 99999), 'a\\b', 'y', 'x,y', '{"a": 1.10}',
		st_geomfromtext('polygon((0 0, 0.1 1, 1 1e-300, 0 0))'), point(52.520008, 13.404954), default)`,
	"insert into types (id, f) values (2, 52.520008), (3, 1.17549435e-38)",
	"create table parts (n int, f float) partition by hash (n) partitions 3",
	"insert into parts values (1, 1234567), (2, 2), (3, 3)",
	"create table packed (n int, words text, fulltext (words)) row_format = compressed",
	"insert into packed values (1, 'needle')",
}

var mariaDBData = []string{
	"create table more (a inet4, b inet6, c uuid, d text compressed)",
	"insert into more values ('192.0.2.1', '2001:db8::1', uuid(), repeat('x', 999))",
	"create table history (n int) with system versioning",
	"insert into history values (1)",
	"update history set n = 2",
	"create sequence numbers nocache",
	"do nextval(numbers)",
	"create table myisam engine = MyISAM select * from parts",
	"create table aria engine = Aria select * from parts",
	"create table csv (n int not null) engine = CSV select n from parts",
}

// contents returns all rows of the schema app, with FLOAT values in full.
func contents(t *testing.T, n *node) string {
	var all strings.Builder
	check(t, (&server{Instance: n.Instance}).withSession(t.Context(), func(c *session, _ status) error {
		queries := []string{
			"select cast(f as double) f, z from app.types",
			"select cast(f as double) f from app.parts",
			"select n from app.packed where match (words) against ('needle')",
		}
		if c.maria {
			queries = append(queries, "select n, row_start, row_end from app.history for system_time all")
		}
		tables, err := c.column(t.Context(), "show tables from app")
		for _, table := range tables {
			queries = append(queries, "select * from app."+table)
		}
		for _, q := range queries {
			rows, queryErr := c.rows(t.Context(), q)
			err = errors.Join(err, queryErr)
			fmt.Fprintf(&all, "%s: %q\n", q, rows)
		}
		return err
	}))
	return all.String()
}

// keepChanging writes rows and changes tables, until stop is called.
func keepChanging(t *testing.T, n *node) (stop func()) {
	stopped, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		var err error
		for row := 2; err == nil && stopped.Err() == nil; row++ {
			insert := fmt.Sprintf("insert into %%s (n) values (%d)", row)
			statements := []string{"use app", fmt.Sprintf(insert, "t"), fmt.Sprintf(insert, "parts")}
			if isMariaDB(n) {
				statements = append(statements, fmt.Sprintf(insert, "myisam"), fmt.Sprintf(insert, "aria"))
			}
			if row%5 == 0 {
				statements = append(statements, "create table draft (n int)", fmt.Sprintf(insert, "draft"),
					"drop table if exists final", "rename table draft to final", "alter table final add m int, force")
			}
			err = admin(t.Context(), n, statements...)
			time.Sleep(20 * time.Millisecond) // a rate that the replica can catch up with
		}
		done <- err
	}()
	return func() {
		cancel()
		check(t, <-done)
	}
}

func TestACopyIsExactAlthoughThePrimaryChanges(t *testing.T) {
	both(t, func(t *testing.T, f databasetest.Fixture) {
		n1, n2 := newPrimary(t, f)
		sqlOn(n1, append([]string{"use app"}, commonData...)...)
		if isMariaDB(n1) {
			sqlOn(n1, append([]string{"use app"}, mariaDBData...)...)
		} else { // as on machines from one image
			uuid, err := os.ReadFile(n1.Path("/var/lib/mysql/auto.cnf"))
			check(t, err)
			n2.WriteFile("/var/lib/mysql/auto.cnf", string(uuid))
		}
		sqlOn(n1, "xa start 'x'", "insert into app.t values (0)", "xa end 'x'", "xa prepare 'x'")

		stop := keepChanging(t, n1)
		n2.CopyFrom(n1)
		stop()
		n2.EnsureRunning(true)
		joins(t, n1, n2)
		sqlOn(n1, "xa commit 'x'")
		n1.Write(-1)
		says(n2, "select n from app.t where n < 1", "-1 0")
		if want, got := contents(t, n1), contents(t, n2); got != want {
			t.Errorf("the replica has\n%.5000s\nand the primary\n%.5000s", got, want)
		}
	})
}

func TestACopyBeginsAtThePrimarysPosition(t *testing.T) {
	n1, n2 := newPrimary(t, mariaDB(t))
	t.Log("the primary has been a replica, and writes in two domains, under another server_id too")
	sqlOn(n1, "set global gtid_slave_pos = concat(@@gtid_binlog_pos, ',7-9-5')",
		"set server_id = 77", "insert into app.t values (2)", "set gtid_domain_id = 3", "insert into app.t values (3)")
	want, err := query(t.Context(), n1, "select concat(@@gtid_binlog_pos, ',7-9-5')")
	check(t, err)
	n2.Clone(n1)
	says(n2, "select @@gtid_slave_pos", want)
	says(n2, "select @@gtid_binlog_state", want)
	n1.Write(4)
	n2.ExpectRows(1, 2, 3, 4)
}

func TestACopyHasTheFormatOfThePrimarysFiles(t *testing.T) {
	machine.Need(t, "/usr/sbin/mariadbd", "mariadb-install-db", "mariadb-backup")
	t.Parallel()
	n1, n2 := newPrimary(t, fixture("mariadb", "/usr", "/usr/sbin/mariadbd", "innodb_log_file_size = 4M\ninnodb_page_size = 8k\n"+
		"innodb_undo_tablespaces = 2\ninnodb_data_file_path = first:12M;second:4M:autoextend\nlower_case_table_names = 1\n"))
	n2.WriteFile("/etc/mysql/conf.d/undo.cnf", "[mysqld]\ninnodb_undo_directory = "+n2.MakeOwnedDir("/undo")+"\n")
	n2.Clone(n1)
	n2.ExpectRows(1)
}

func TestAMemoryTablePreventsACopy(t *testing.T) {
	n1, n2 := newPrimary(t, mariaDB(t))
	sqlOn(n1, "create table app.cache (n int) engine = MEMORY")
	refused(t, n2, n1, "app.cache (MEMORY)")
}

func TestATableThatThePrimaryCannotOpenDoesNotPreventACopy(t *testing.T) {
	both(t, func(t *testing.T, f databasetest.Fixture) {
		n1, n2 := newPrimary(t, f)
		sqlOn(n1, "create table app.`odd``name?` (n int)", "create table app.gone (n int)", "alter table app.gone discard tablespace")
		n2.Clone(n1)
		n2.ExpectRows(1)

		n1.Write(2)
		n2.ExpectRows(1, 2)
		found, err := n2.Inspect(t.Context())
		if want := n2.Position(false); err != nil || found.Received != want {
			t.Errorf("the replica has received %+v, want %+v: %v", found.Received, want, err)
		}
	})
}

func TestTheFilesShowWhetherAServerWasAReplica(t *testing.T) {
	n1, n2 := newPrimary(t, mariaDB(t))
	n2.Clone(n1)
	o, err := (&server{Instance: n2.Instance}).readOptions()
	check(t, err)
	n2.Position(false)
	if !o.wasReplica() {
		t.Error("after a crash, the replica's binary log would be reported as diverged data")
	}
	n2.MakePrimary()
	if o.wasReplica() {
		t.Error("after a crash, the primary's unacknowledged commits would not be saved")
	}
}

func refused(t *testing.T, n, primary *node, want string) {
	t.Helper()
	if _, err := n.PlanCopy(t.Context(), primary.Peer); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("the refusal is %v, want one with %q", err, want)
	}
}

func TestACopyThatCannotWorkIsRefusedBeforehand(t *testing.T) {
	both(t, func(t *testing.T, f databasetest.Fixture) {
		n1, n2 := newPrimary(t, f)
		if isMariaDB(n1) {
			sqlOn(n1, "create table app.odd (n int) engine = Aria data directory = '"+n1.MakeOwnedDir("/tables")+"'")
			refused(t, n2, n1, "odd.MAD")
		} else {
			sqlOn(n1, "create table app.odd (n int not null) engine = CSV", "create table app.cache (n int) engine = MEMORY")
			refused(t, n2, n1, "app.odd (CSV)")
			refused(t, n2, n1, "app.cache (MEMORY)")
		}
		sqlOn(n1, "drop table if exists app.odd, app.cache")

		n2.WriteFile("/etc/mysql/conf.d/pages.cnf", "[mysqld]\ninnodb_page_size = 8K\n")
		refused(t, n2, n1, "innodb_page_size = 16384")
		n2.WriteFile("/etc/mysql/conf.d/pages.cnf", "[mysqld]\ninnodb_page_size = 16k\n")
		n2.Instance.Replication = config.Strict
		n2.Server = Dialect.Open(n2.Instance)
		plan, err := n2.PlanCopy(t.Context(), n1.Peer)
		check(t, err)

		t.Log("commits wait for the replica that is to be copied")
		n1.SetWaitFor("n2")
		answers := waiting(t, n1, 2)
		refused(t, n2, n1, "replication=synchronous")

		t.Log("if they begin to wait later, the copy ends, and leaves no lock behind")
		check(t, plan.RemoveContents())
		if err := n2.Copy(t.Context(), n1.Peer, plan, func(string, uint64, uint64) {}); !errors.Is(err, errCommitsBlockCopy) {
			t.Errorf("Copy: %v", err)
		}
		says(n1, "select count(*) from information_schema.processlist where user = 'haven' and info like 'BACKUP%'", "0")
		n1.SetWaitFor()
		check(t, <-answers)
		n2.Clone(n1)
		n2.ExpectRows(1, 2)
	})
}

func TestACopyGivesUpOnALockedTable(t *testing.T) {
	n1, n2 := newPrimary(t, mariaDB(t))
	sqlOn(n1, "create table app.old (n int) engine = MyISAM")
	holder, err := application(t.Context(), n1)
	check(t, err)
	defer holder.close()
	check(t, holder.run(t.Context(), "lock tables app.old write"))

	plan, err := n2.PlanCopy(t.Context(), n1.Peer)
	check(t, errors.Join(err, plan.RemoveContents()))
	n2.Do("Copy", func(ctx context.Context) error {
		err := n2.Copy(ctx, n1.Peer, plan, func(string, uint64, uint64) {})
		if err == nil || !strings.Contains(err.Error(), "LOCK TABLES") {
			return fmt.Errorf("the error is %w", err)
		}
		return nil
	})
	sqlOn(n1, "create table app.later (n int)")
}

func TestCanReadFiles(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"10.11.6", "10.11.19"}: true,
		{"10.11.6", "11.8.6"}:   false,
		{"10.1.6", "10.11.6"}:   false,
		{"8.0.36", "8.0.36"}:    true,
		{"8.0.36", "8.0.37"}:    false,
		{"8.0.40", "8.0.37"}:    true,
		{"8.0.40", "8.4.0"}:     false,
		{"8.4.0", "8.4.5"}:      true,
	} {
		if canReadFiles(pair[0], pair[1]) != want {
			t.Errorf("%v: want %t", pair, want)
		}
	}
}

package checks

import (
	"context"
	"database/sql/driver"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"haven/config"
	"haven/test/support/machine"
)

// replicaServer answers one of replicaStatusQueries with rows, and understands no other.
type replicaServer struct {
	understands string
	columns     []string
	rows        [][]driver.Value
	asked       int
}

func (s *replicaServer) QueryContext(_ context.Context, query string, _ []driver.NamedValue) (driver.Rows, error) {
	s.asked++
	if query != s.understands {
		return nil, &mysql.MySQLError{Number: 1064, Message: "You have an error in your SQL syntax"}
	}
	return &replicaRows{s, 0}, nil
}

type replicaRows struct {
	*replicaServer
	next int
}

func (r *replicaRows) Columns() []string { return r.columns }

func (r *replicaRows) Close() error { return nil }

func (r *replicaRows) Next(row []driver.Value) error {
	if r.next == len(r.rows) {
		return io.EOF
	}
	copy(row, r.rows[r.next])
	r.next++
	return nil
}

func TestReplication(t *testing.T) {
	t.Parallel()
	text := func(s string) []byte { return []byte(s) }
	maria := []string{
		"Connection_name", "Slave_IO_Running", "Slave_SQL_Running", "Seconds_Behind_Master", "Last_IO_Errno",
		"Last_IO_Error", "Last_SQL_Error", "Slave_SQL_Running_State", "Last_SQL_Errno",
	}
	my := []string{"Replica_IO_Running", "Replica_SQL_Running", "Seconds_Behind_Source", "Last_IO_Error", "Last_SQL_Error", "Last_IO_Error_Timestamp"}
	for _, c := range []struct {
		server replicaServer
		want   string
	}{
		{replicaServer{understands: "SHOW ALL SLAVES STATUS", columns: maria, rows: [][]driver.Value{
			{text(""), text("Yes"), text("Yes"), int64(2), int64(0), text(""), text(""), text("Slave has read all relay log"), int64(0)},
			{text("b"), text("Yes"), text("Yes"), text("4"), int64(0), text(""), text(""), text(""), int64(0)},
		}}, "4 s behind"},
		{replicaServer{understands: "SHOW ALL SLAVES STATUS", columns: maria, rows: [][]driver.Value{
			{text(""), text("Yes"), text("No"), nil, int64(0), text(""), text("Duplicate entry '7' for key 'PRIMARY'"), text(""), int64(1062)},
		}}, `replication is not running (SQL thread: No) after error 1062: "Duplicate entry '7' for key 'PRIMARY'"`},
		{replicaServer{understands: "SHOW ALL SLAVES STATUS", columns: maria}, "the server is not a replica"},
		{replicaServer{understands: "SHOW REPLICA STATUS", columns: my, rows: [][]driver.Value{
			{text("Yes"), text("Yes"), int64(11), text(""), text(""), text("")},
		}}, "the replica is 11 s behind"},
		{replicaServer{understands: "SHOW REPLICA STATUS", columns: my, rows: [][]driver.Value{
			{text("Connecting"), text("Yes"), nil, text(""), text(""), text("261222 22:40:22")},
		}}, "replication is not running (IO thread: Connecting)"},
		{replicaServer{understands: "SHOW REPLICA STATUS", columns: my, rows: [][]driver.Value{
			{text("Yes"), text("Yes"), nil, text(""), text(""), text("")},
		}}, "the replication lag is unknown"},
		{replicaServer{understands: "SHOW SLAVE STATUS", columns: maria[1:4], rows: [][]driver.Value{{text("Yes"), text("Yes"), text("0")}}}, "0 s behind"},
		{replicaServer{understands: "something else"}, `error 1064: "You have an error in your SQL syntax"`},
	} {
		var r replicationCheck
		for range 2 {
			c.server.asked = 0
			got := fmt.Sprint(r.check(t.Context(), &c.server, 10*time.Second))
			if got == "<nil>" {
				got = r.detail
			}
			if !strings.HasSuffix(got, c.want) {
				t.Errorf("%s: %q, want %q", c.server.understands, got, c.want)
			}
		}
		if c.server.asked > 1 && c.server.columns != nil {
			t.Errorf("%s: the supported query was not remembered", c.server.understands)
		}
	}
}

// TestRealReplication: two MariaDBs, one the replica of the other.
func TestRealReplication(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	joe := []string{"set sql_log_bin=0;", "create user joe@'%' identified by 's3cret';", "grant slave monitor on *.* to joe@'%';"}
	one, source := mariaServer(t, append(joe, "create user copier@'%' identified by 's3cret';", "grant replication slave on *.* to copier@'%';"),
		"--server-id=1", "--log-bin")
	two, replica := mariaServer(t, joe, "--server-id=2", "--slave-net-timeout=2")
	sql := func(dir, text string) {
		t.Helper()
		asNobody(t, text, "/usr/bin/mariadb", "--no-defaults", "--user=root", "--socket="+dir+"/socket")
	}
	check := config.HealthCheck{Type: config.CheckMySQL, Login: "joe", Password: "s3cret", Behind: time.Second}
	// soon probes the replica until it gets the given result.
	soon := func(ok bool, reason string) {
		t.Helper()
		var v Result
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			if v = once(t, replica, check); v.OK == ok && strings.HasPrefix(v.Reason, reason) {
				return
			}
		}
		t.Fatalf("%+v, want %v: %s", v, ok, reason)
	}
	wantResult(t, once(t, source, check), "the server is not a replica")
	sql(two, fmt.Sprintf("change master to master_host='127.0.0.1', master_port=%d, master_user='copier', "+
		"master_password='s3cret', master_connect_retry=1, master_use_gtid=slave_pos", source.Port()))
	soon(false, "replication is not running (IO thread: No)")
	sql(two, "start slave")
	soon(true, "0 s behind")
	sql(two, "stop slave; change master to master_delay=600; start slave")
	sql(one, "create database shop")
	soon(false, "the replica is ")
	sql(two, "stop slave; change master to master_delay=0; start slave")
	soon(true, "0 s behind")
	sql(one, "shutdown")
	soon(false, "replication is not running (IO thread: Connecting): ")
}

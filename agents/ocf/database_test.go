package ocf_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/test/support/machine"
)

// TestDebianMysql runs MariaDB: killed, it comes back with what was committed.
// The agent starts it through su, which gives it another session and environment.
func TestDebianMysql(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	needAgents(t, "/usr/sbin/mariadbd", "/usr/bin/mariadb", "/usr/bin/mariadb-install-db")
	n := newNode(t)
	dir := serverDir(t)
	conf := write(t, filepath.Join(dir, "my.cnf"), "[mysqld]\nskip-networking\ntmpdir = "+dir+"\n")
	run(t, "chown", "nobody", dir)
	run(t, "mariadb-install-db", "--defaults-file="+conf, "--datadir="+dir+"/data",
		"--user=nobody", "--auth-root-authentication-method=normal", "--skip-test-db")
	params := []string{"binary=/usr/sbin/mariadbd", "client_binary=/usr/bin/mariadb",
		"config=" + conf, "datadir=" + dir + "/data", "user=nobody", "group=nogroup",
		"log=" + dir + "/log", "pid=" + dir + "/pid", "socket=" + dir + "/socket", "test_user=root", "test_table=mysql.db", "OCF_CHECK_LEVEL=10"}
	r := n.resource("mysql", params...)
	if r.StartTimeout != 2*time.Minute || r.Exclusive {
		t.Errorf("completed to %+v", r)
	}
	r.StartTimeout, r.StopTimeout, r.MonitorTimeout = time.Minute, time.Minute, time.Minute // less to wait for, should it not work
	n.cycle(r, true)
	sql := func(text string) string {
		return strings.TrimSpace(run(t, "mariadb", "--no-defaults", "--socket="+dir+"/socket", "-uroot", "-Ne", text))
	}
	sql("create database d; create table d.t (n int) engine=innodb; insert into d.t values (4711)")
	run(t, "sh", "-c", "pkill -9 mariadbd; while pgrep mariadbd >/dev/null; do sleep 0.05; done")
	n.want(api.Stopped, api.Monitor, r)
	n.want(api.Running, api.Start, r)
	if got := sql("select n from d.t"); got != "4711" {
		t.Errorf("committed was 4711, there is %q", got)
	}
	n.want(api.Stopped, api.Stop, r)
	nothingLeft(t, "mariadbd")

	// One that never comes up is ended with the rest at the deadline.
	never := filepath.Join(dir, "never")
	if err := os.WriteFile(never, []byte("#!/bin/sh\nsleep 4712\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	params[0] = "binary=" + never
	r = n.resource("mysql", params...)
	r.StartTimeout = 3 * time.Second
	n.want(api.Failed, api.Start, r, "start: timed out after 3s")
	nothingLeft(t, "sleep 4712")
}

// TestDebianPgsql is the same for PostgreSQL.
func TestDebianPgsql(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	postgres := machine.PostgreSQL(t)
	needAgents(t, postgres+"postgres", postgres+"psql")
	n := newNode(t)
	dir := serverDir(t)
	run(t, "chown", "postgres", dir)
	run(t, "su", "postgres", "-c", postgres+"initdb --auth=trust --no-sync "+dir+
		"/data && printf \"listen_addresses = ''\\nunix_socket_directories = '"+dir+"'\\n\" >> "+dir+"/data/postgresql.conf")
	r := n.resource("pgsql", "pgctl="+postgres+"pg_ctl", "psql="+postgres+"psql", "pgdata="+dir+"/data",
		"pgport=54321", "socketdir="+dir, "logfile="+dir+"/log", "tmpdir="+dir+"/tmp")
	r.StartTimeout, r.StopTimeout, r.MonitorTimeout = time.Minute, time.Minute, time.Minute // less to wait for, should it not work
	t.Cleanup(func() {
		if b, err := os.ReadFile(filepath.Join(dir, "log")); err == nil && t.Failed() {
			t.Logf("the server said: %s", b)
		}
	})
	n.cycle(r, true)
	sql := func(text string) string {
		return strings.TrimSpace(run(t, "su", "postgres", "-c", postgres+"psql -qAt -h "+dir+" -p 54321 -d postgres -c '"+text+"'"))
	}
	sql("create table t (n int); insert into t values (4711)")
	run(t, "sh", "-c", "pkill -9 postgres; while pgrep postgres >/dev/null; do sleep 0.05; done")
	n.want(api.Stopped, api.Monitor, r)
	n.want(api.Running, api.Start, r)
	if got := sql("select n from t"); got != "4711" {
		t.Errorf("committed was 4711, there is %q", got)
	}
	n.want(api.Stopped, api.Stop, r)
	nothingLeft(t, postgres)
}

package main

import (
	"context"
	"net"
)

// engine is one kind of server, from Debian's package. Its scripts run on a node, as root.
type engine struct {
	name string
	unit string
	port uint16

	archives bool // its transaction log is archived; otherwise a backup is a snapshot

	login func(context.Context, net.Conn) (session, error)

	// Statements of the client.
	inserts   []string // each adds the number %d to a table without a key, so that duplicates can be detected
	list      string   // returns all numbers
	checksums string   // returns a checksum of each table
	heavy     string   // keeps a CPU busy for a fraction of a second

	dataDisk string // a directory that is a file system of its own
	logDisk  string // prints a directory on the file system of the transaction log

	mainPID     string // prints the PID of the main process
	receiverPID string // prints the PID of a replica's replication receiver
	backendPID  string // prints the PID of a process that serves one client; empty if threads do that
	pauseApply  string // keeps a replica from applying what it receives
	resumeApply string // lets it continue
	bulkWrite   string // writes 30 MB on the primary, and deletes them
	log         string // prints the end of the server's log, unless that is in the journal
}

// Every other number goes to the tablespace. There a trigger also updates a document for every tenth.
var sqlInserts = []string{"insert into numbers_in_tablespace values (%d)", "insert into numbers values (%d)"}

const sqlList = "select n from numbers union all select n from numbers_in_tablespace"

const psql = "runuser -u postgres -- psql -qAt -v ON_ERROR_STOP=1 "

var postgresql = engine{
	name: "postgresql", unit: "postgresql@15-main", port: 5432,
	archives: true,
	login:    loginPostgres,
	inserts:  sqlInserts,
	list:     sqlList,
	checksums: `select sum(hashtext(d::text)) from documents d; select sum(hashtext(a::text)) from pgbench_accounts a;
		select sum(n) from numbers; select sum(n) from numbers_in_tablespace`,
	heavy: "select count(*) from (select generate_series(1, 2000000)) s",

	dataDisk: "/var/lib/postgresql", logDisk: "echo /var/lib/postgresql/15/main/pg_wal/",

	mainPID:     "head -1 /var/lib/postgresql/15/main/postmaster.pid",
	receiverPID: psql + "-c 'select pid from pg_stat_wal_receiver'",
	backendPID:  psql + `-c "select pid from pg_stat_activity where usename = 'app' limit 1"`,
	pauseApply:  psql + "-c 'select pg_wal_replay_pause()'",
	resumeApply: psql + "-c 'select pg_wal_replay_resume()' || true", // it may be the primary by now
	bulkWrite:   psql + `-c "create table ballast as select repeat('x', 1000) from generate_series(1, 30000); drop table ballast"`,
	log:         "cat /var/log/postgresql/*.log | grep -av ' app@app ' | tail -n 100",
}

var mariadb = engine{
	name: "mariadb", unit: "mariadb", port: 3306,
	login:   loginMariaDB,
	inserts: sqlInserts,
	list:    sqlList,
	checksums: `select sum(crc32(concat_ws(',', id, owner, revision, title, body))) from documents
		union all select sum(crc32(concat_ws(',', id, owner, revision, title, body))) from messages
		union all select sum(n) from numbers union all select sum(n) from numbers_in_tablespace`,
	heavy: "select benchmark(1000000, md5('x'))",

	dataDisk: "/var/lib/mysql", logDisk: `dirname "$(mariadb -Ne 'select @@log_bin_basename')"`,

	mainPID:     "systemctl show -P MainPID mariadb",
	receiverPID: "systemctl show -P MainPID mariadb",
	pauseApply:  "systemd-run --collect --unit hold mariadb -e 'lock tables app.numbers read; do sleep(600)'",
	resumeApply: `for id in $(mariadb -Ne "select id from information_schema.processlist where info like 'do sleep%'"); do mariadb -e "kill $id"; done; true`,
	bulkWrite:   `mariadb app -e "set binlog_format = row; insert into ballast select repeat('x', 10000) from seq_1_to_3000; truncate ballast"`,
	log:         "true",
}

var engines = []*engine{&postgresql, &mariadb}

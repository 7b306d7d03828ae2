package main

import (
	"context"
	"net"
)

// engine is one kind of server, from Debian's package if there is one. Its scripts run on a node, as root.
type engine struct {
	name string
	unit string
	port uint16

	packages []string // of Debian; engines with the same list share a root tree

	// forgetsReceived says that a replica discards at a restart what it has received, but not applied.
	forgetsReceived bool

	archives bool // its transaction log is archived; otherwise a backup is a snapshot

	login func(context.Context, net.Conn) (session, error)

	// Statements of the client.
	inserts   []string // each adds the number %d to a table without a key, so that duplicates can be detected
	list      string   // returns all numbers
	checksums string   // returns a checksum of each table
	samples   string   // returns a digest of each row of the tables that never change
	heavy     string   // keeps a CPU busy for a fraction of a second

	dataDisk string // a directory that is a file system of its own
	logDisk  string // prints a directory on the file system of the transaction log

	mainPID     string // prints the PID of the main process
	receiverPID string // prints the PID of a replica's replication receiver
	backendPID  string // prints the PID of a process that serves one client; empty if threads do that
	pauseApply  string // keeps a replica from applying what it receives
	resumeApply string // lets it continue
	obstruct    string // makes a replica fail when it applies a bulkWrite
	unobstruct  string // undoes what a new copy does not
	bulkWrite   string // writes 30 MB on the primary, and deletes them
	log         string // prints the end of the server's log, unless that is in the journal
}

// Every other number goes to the tablespace. There a trigger also updates a document for every tenth.
var sqlInserts = []string{"insert into numbers_in_tablespace values (%d)", "insert into numbers values (%d)"}

const sqlList = "select n from numbers union all select n from numbers_in_tablespace"

var debianServers = []string{"mariadb-server", "pgbackrest", "postgresql"}

const psql = "runuser -u postgres -- psql -qAt -v ON_ERROR_STOP=1 "

var postgresql = engine{
	name: "postgresql", unit: "postgresql@15-main", port: 5432,
	packages: debianServers,
	archives: true,
	login:    loginPostgres,
	inserts:  sqlInserts,
	list:     sqlList,
	checksums: `select sum(hashtext(d::text)) from documents d; select sum(hashtext(a::text)) from pgbench_accounts a;
		select sum(n) from numbers; select sum(n) from numbers_in_tablespace`,
	samples: "select ('x' || left(digest, 15))::bit(60)::bigint from sample_digests order by 1",
	heavy:   "select count(*) from (select generate_series(1, 2000000)) s",

	dataDisk: "/var/lib/postgresql", logDisk: "echo /var/lib/postgresql/15/main/pg_wal/",

	mainPID:     "head -1 /var/lib/postgresql/15/main/postmaster.pid",
	receiverPID: psql + "-c 'select pid from pg_stat_wal_receiver'",
	backendPID:  psql + `-c "select pid from pg_stat_activity where usename = 'app' limit 1"`,
	pauseApply:  psql + "-c 'select pg_wal_replay_pause()'",
	resumeApply: psql + "-c 'select pg_wal_replay_resume()' || true", // it may be the primary by now
	obstruct:    "chmod u-w /var/lib/postgresql/15/main/base/5",      // the replay cannot create a table in the database postgres
	unobstruct:  "chmod u+w /var/lib/postgresql/15/main/base/5",
	bulkWrite:   psql + `-c "create table ballast as select repeat('x', 1000) from generate_series(1, 30000); drop table ballast"`,
	log:         "cat /var/log/postgresql/*.log | grep -av ' app@app ' | tail -n 100",
}

const mySQLChecksums = `select sum(crc32(concat_ws(',', id, owner, revision, title, body))) from documents
	union all select sum(crc32(concat_ws(',', id, owner, revision, title, body))) from messages
	union all select coalesce(sum(crc32(concat_ws(',', n, cast(f as double)))), 0) from readings
	union all select sum(n) from numbers union all select sum(n) from numbers_in_tablespace`

var mariadb = engine{
	name: "mariadb", unit: "mariadb", port: 3306, forgetsReceived: true,
	packages:  debianServers,
	login:     loginMariaDB,
	inserts:   sqlInserts,
	list:      sqlList,
	checksums: mySQLChecksums,
	samples:   "select conv(left(digest, 15), 16, 10) from all_sample_digests order by 1",
	heavy:     "select benchmark(1000000, md5('x'))",

	dataDisk: "/var/lib/mysql", logDisk: `dirname "$(mariadb -Ne 'select @@log_bin_basename')"`,

	mainPID:     "systemctl show -P MainPID mariadb",
	receiverPID: "systemctl show -P MainPID mariadb",
	pauseApply:  "systemd-run --collect --unit hold mariadb -e 'lock tables app.numbers read; do sleep(600)'",
	resumeApply: `for id in $(mariadb -Ne "select id from information_schema.processlist where info like 'do sleep%'"); do mariadb -e "kill $id"; done; true`,
	obstruct:    "mariadb -e 'set sql_log_bin = 0; drop table app.ballast'",
	unobstruct:  "true",
	bulkWrite:   `mariadb app -e "set binlog_format = row; insert into ballast select repeat('x', 10000) from seq_1_to_3000; truncate ballast"`,
	log:         "true",
}

var mySQL = engine{
	name: "mysql", unit: "mysqld", port: 3306, forgetsReceived: true,
	login:     loginMariaDB,
	inserts:   sqlInserts,
	list:      sqlList,
	checksums: mySQLChecksums,
	samples:   "select conv(left(digest, 15), 16, 10) from sample_digests order by 1",
	heavy:     "select benchmark(1000000, md5('x'))",

	dataDisk: "/var/lib/mysql", logDisk: "echo /srv/log/binary",

	mainPID:     "systemctl show -P MainPID mysqld",
	receiverPID: "systemctl show -P MainPID mysqld",
	pauseApply:  "systemd-run --collect --unit hold mysql -e 'lock tables app.numbers read; do sleep(600)'",
	resumeApply: `for id in $(mysql -Ne "select id from information_schema.processlist where info like 'do sleep%'"); do
		mysql -e "kill $id"; done; true`,
	obstruct:   "mysql -e 'set sql_log_bin = 0; set global super_read_only = 0; drop table app.ballast; set global super_read_only = 1'",
	unobstruct: "true",
	bulkWrite:  `mysql app -e "insert into ballast select repeat('x', 10000) from messages a, messages b limit 3000; truncate ballast"`,
	log:        "tail -n 100 /var/log/mysqld.log",
}

var engines = []*engine{&postgresql, &mariadb, &mySQL}

#!/bin/sh
# The administrator's tasks on a production-like MariaDB. production.go describes them.
set -eu
data=/var/lib/mysql
directories="$data /srv/log/binary /srv/space/data"

configure() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$(hostname)" \
		-addext "subjectAltName = IP:$(hostname -I | cut -d ' ' -f 1)" -keyout /etc/mysql/server.key -out /etc/mysql/server.crt
	chown mysql: /etc/mysql/server.key
	cat >/etc/mysql/mariadb.conf.d/60-production.cnf <<-EOF
		[mysqld]
		innodb_buffer_pool_size = 256M
		log_bin = /srv/log/binary/binary
		ssl_cert = /etc/mysql/server.crt
		ssl_key = /etc/mysql/server.key
		require_secure_transport = ON
	EOF
	install -d -o mysql -g mysql /srv/log/binary /srv/space/data
}

# Half of the data is outside the data directory. Four rows fill a page.
populate() {
	systemctl start mariadb
	columns='id int primary key, owner int, revision bigint, title char(32), body text, key (owner), key (title)'
	rows="select seq, seq % 1000, 0, md5(seq), repeat(md5(seq), 110) from seq_1_to_$(($1 * 128))"
	mariadb <<-EOF
		set sql_log_bin = 0;
		create database app;
		create user app identified by 'app';
		grant all on app.* to app;
		use app;
		create table documents ($columns) data directory '/srv/space/data';
		create table messages ($columns);
		insert into documents $rows;
		insert into messages $rows;
		analyze table documents, messages;
		create table numbers (n bigint);
		create table numbers_in_tablespace (n bigint) data directory '/srv/space/data';
		create table ballast (t text);
		create trigger revise after insert on numbers_in_tablespace for each row
			update documents set revision = new.n where id = new.n % 5000 and new.n % 10 = 0;
		source /usr/local/share/samples-mysql.sql
		create table samples_myisam engine MyISAM select id, f from samples;
		create table samples_aria engine Aria select id, f from samples;
		create table samples_versioned (id int, f float, u uuid, v4 inet4, v6 inet6) with system versioning;
		insert into samples_versioned select id, f, uuid(), '10.0.0.1', '::1' from samples;
		update samples_versioned set f = f / 3;
		delete from samples_versioned where id = 1;
		create view all_sample_digests as select digest from sample_digests
			union all select md5(concat_ws('|', id, cast(f as double))) from samples_myisam
			union all select md5(concat_ws('|', id, cast(f as double))) from samples_aria
			union all select md5(concat_ws('|', id, cast(f as double), u, v4, v6, row_start, row_end))
				from samples_versioned for system_time all;
	EOF
	systemctl stop mariadb
}

size() { mariadb -Ne "select sum(data_length + index_length) from information_schema.tables where table_schema = 'app'"; }

check_access() { [ "$(mariadb -Ne 'select @@require_secure_transport')" = 1 ]; }

# The copy of a frozen server is crash-consistent, as a snapshot of its volumes would be.
back_up() {
	rm -rf /srv/backup/snapshot
	mkdir /srv/backup/snapshot
	pid=$(systemctl show -P MainPID mariadb | grep -vx 0)
	kill -STOP "$pid"
	cp -a --parents $directories /srv/backup/snapshot
	kill -CONT "$pid"
}

wipe_data() { find $data -mindepth 1 -delete; }

wipe_all() { find $directories -mindepth 1 -delete; }

restore() {
	wipe_all
	for directory in $directories; do
		cp -a "/srv/backup/snapshot$directory/." "$directory"
	done
}

restore_replica() {
	systemctl stop mariadb
	restore
}

# The server's own binary log has the transactions since the backup.
restore_primary() {
	systemctl stop mariadb
	saved=$(mktemp -d -p /var/tmp)
	mv /srv/log/binary/binary.*[0-9] "$saved" # not the .idx files of MariaDB 11.4
	restore
	systemctl start mariadb
	mariadb -e 'reset slave all'
	mariadb-binlog --start-position="$(mariadb -Ne 'select @@gtid_binlog_pos')" "$saved"/* >"$saved.sql"
	mariadb --binary-mode <"$saved.sql"
	rm -r "$saved" "$saved.sql"
}

"$@"

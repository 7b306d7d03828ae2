#!/bin/sh
# The administrator's tasks on a production-like MySQL. production.go describes them.
set -eu
data=/var/lib/mysql
directories="$data /srv/log/binary /srv/space/data"

configure() {
	mkdir -p /etc/mysql
	/opt/mysql/bin/openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$(hostname)" \
		-keyout /etc/mysql/server.key -out /etc/mysql/server.crt
	chown mysql: /etc/mysql/server.key
	cat >>/etc/my.cnf <<-EOF
		[mysqld]
		innodb_buffer_pool_size = 256M
		innodb_directories = /srv/space/data
		log_bin = /srv/log/binary/binary
		ssl_cert = /etc/mysql/server.crt
		ssl_key = /etc/mysql/server.key
		require_secure_transport = ON
	EOF
	install -d -o mysql -g mysql /srv/log/binary /srv/space/data
}

# Half of the data is outside the data directory. Four rows fill a page.
populate() {
	systemctl start mysqld
	columns='id int primary key, owner int, revision bigint, title char(32), body text, key (owner), key (title)'
	rows="with recursive s (seq) as (select 1 union all select seq + 1 from s where seq < $(($1 * 128)))
		select seq, seq % 1000, 0, md5(seq), repeat(md5(seq), 110) from s"
	mysql <<-EOF
		set sql_log_bin = 0, cte_max_recursion_depth = 100000000;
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
	EOF
	systemctl stop mysqld
}

size() { mysql -Ne "select sum(data_length + index_length) from information_schema.tables where table_schema = 'app'"; }

check_access() { [ "$(mysql -Ne 'select @@require_secure_transport')" = 1 ]; }

# The copy of a frozen server is crash-consistent, as a snapshot of its volumes would be. It is restored on any node, so
# it must have neither the server's UUID nor the lock with its process ID.
back_up() {
	rm -rf /srv/backup/snapshot
	mkdir /srv/backup/snapshot
	pid=$(systemctl show -P MainPID mysqld | grep -vx 0)
	kill -STOP "$pid"
	cp -a --parents $directories /srv/backup/snapshot
	kill -CONT "$pid"
	rm /srv/backup/snapshot$data/auto.cnf /srv/backup/snapshot$data/mysql.sock.lock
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
	systemctl stop mysqld
	restore
}

# The server's own binary log has the transactions since the backup. It skips the earlier ones by their GTIDs.
restore_primary() {
	systemctl stop mysqld
	saved=$(mktemp -d -p /var/tmp)
	mv /srv/log/binary/binary.*[0-9] "$saved"
	restore
	systemctl start mysqld
	mysql -e 'reset replica all; set global super_read_only = 0'
	mysqlbinlog --exclude-gtids="$(mysql -Nre 'select @@gtid_executed')" "$saved"/* >"$saved.sql"
	mysql --binary-mode <"$saved.sql"
	mysql -e 'set global super_read_only = 1'
	rm -r "$saved" "$saved.sql"
}

"$@"

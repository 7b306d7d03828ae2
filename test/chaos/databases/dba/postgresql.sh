#!/bin/sh
# The administrator's tasks on a production-like PostgreSQL. production.go describes them.
set -eu
bin=/usr/lib/postgresql/15/bin
etc=/etc/postgresql/15/main
data=/var/lib/postgresql/15/main

as_owner() { runuser -u postgres -- "$@"; }
sql() { as_owner $bin/psql -XqAt -v ON_ERROR_STOP=1 "$@"; }
start() { as_owner $bin/pg_ctl start -s -t 3600 -D $etc -l /var/log/postgresql/postgresql-15-main.log -o "$*"; }
stop() { as_owner $bin/pg_ctl stop -s -D $etc; }

configure() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$(hostname)" \
		-keyout $etc/server.key -out $etc/server.crt
	chown postgres: $etc/server.key
	cat >$etc/conf.d/production.conf <<-EOF
		listen_addresses = '*'
		shared_buffers = 256MB
		wal_log_hints = on
		wal_keep_size = 1GB
		ssl = on
		ssl_cert_file = '$etc/server.crt'
		ssl_key_file = '$etc/server.key'
		archive_mode = on
		archive_command = 'pgbackrest --stanza=main archive-push %p'
		restore_command = 'pgbackrest --stanza=main archive-get %f %p'
	EOF
	cat >$etc/pg_hba.conf <<-EOF
		local all postgres peer
		hostssl app app samenet scram-sha-256
	EOF
	cat >/etc/pgbackrest.conf <<-EOF
		[global]
		repo1-path=/srv/backup/repository
		repo1-retention-full=1
		compress-type=lz4
		start-fast=y
		link-all=y
		log-level-file=off

		[main]
		pg1-path=$data
	EOF

	install -d -o postgres -g postgres -m 700 /srv/log /srv/space /srv/space/data /srv/backup/repository
	mv $data/pg_wal /srv/log
	as_owner ln -s /srv/log/pg_wal $data/pg_wal
}

# Half of the data is pgbench's, with 15 MB for each unit of scale. The other half is in the tablespace, four rows to a page.
populate() {
	start -c wal_level=minimal -c max_wal_senders=0 -c archive_mode=off # the load writes no WAL
	sql <<-EOF
		create user app password 'app';
		create tablespace space owner app location '/srv/space/data';
		create database app owner app;
		\c app
		set role app;
		create table documents tablespace space as
			select id, id % 1000 as owner, 0::bigint as revision, md5(id::text) as title, repeat(md5(id::text), 56) as body
			from generate_series(1, $1 * 256) id;
		alter table documents add primary key (id) using index tablespace space;
		create index on documents (owner);
		create index on documents (title);
		create table numbers (n bigint);
		create table numbers_in_tablespace (n bigint) tablespace space;
		create function revise() returns trigger language plpgsql as
			'begin update documents set revision = new.n where id = new.n % 5000; return null; end';
		create trigger revise after insert on numbers_in_tablespace for each row when (new.n % 10 = 0) execute function revise();
		\i /usr/local/share/samples-postgresql.sql
	EOF
	PGPASSWORD=app $bin/pgbench --initialize --quiet --scale=$((($1 + 29) / 30)) --host=localhost --username=app app
	sql -d app -c 'vacuum (freeze, analyze) documents'
	stop

	start # a standby cannot start from a checkpoint with wal_level = minimal
	as_owner pgbackrest --stanza=main stanza-create
	stop
}

size() { sql -c "select pg_database_size('app')"; }

check_access() {
	! sql -c "select * from pg_hba_file_rules where type <> 'local' and auth_method <> 'reject'
		and (type, auth_method) <> ('hostssl', 'scram-sha-256')" | grep .
}

back_up() { as_owner pgbackrest --stanza=main --type=full backup; }

wipe_data() { find $data -mindepth 1 -delete; }

wipe_all() { find $data /srv/log/pg_wal/ /srv/space/data -mindepth 1 -delete; }

restore() {
	mkdir -p /srv/log/pg_wal
	wipe_all
	rmdir /srv/log/pg_wal
	as_owner pgbackrest --stanza=main restore "$@"
}

await_promotion() {
	until [ "$(sql -c 'select pg_is_in_recovery()')" = f ]; do
		as_owner $bin/pg_ctl status -D $etc >/dev/null
		sleep 0.2
	done
}

# Debian's unit is still starting for two seconds after the server is up. A stop would then send SIGTERM to all its
# processes at once instead of shutting it down, and that can hang.
stop_unit() {
	systemctl start postgresql@15-main
	systemctl stop postgresql@15-main
}

restore_replica() {
	stop_unit
	restore --type=standby
}

# As in docs/how-to/postgresql.md. A clean shutdown archives the last WAL segment.
restore_primary() {
	stop_unit
	restore
	systemctl start postgresql@15-main
	await_promotion
}

flush_archive() { as_owner pgbackrest --stanza=main check; }

roll_forward() {
	configure
	restore --archive-mode=off
	start
	await_promotion
}

"$@"

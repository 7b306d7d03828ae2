-- Rows that never change: every column type with awkward values, and a partitioned table. The view has a digest of each row.
create type choice as enum ('a', 'b');
create type pair as (n int, t text);
create domain positive as int check (value > 0);
create table samples (
	id int generated always as identity primary key,
	small smallint, big bigint, exact numeric, f real, d double precision, cash money, yes boolean, bits bit(3), varbits varbit,
	day date, clock time, zoned timetz, moment timestamp, stamp timestamptz, span interval,
	fixed char(4), varying varchar(8), t text, b bytea, u uuid, doc json, docb jsonb, path jsonpath, x xml,
	host inet, net cidr, mac macaddr, mac8 macaddr8, words tsvector, search tsquery, lsn pg_lsn, object oid,
	p point, l line, segment lseg, rectangle box, route path, area polygon, round circle,
	list real[], r numrange, ranges int4multirange, one choice, two pair, plus positive,
	twice double precision generated always as (f * 2) stored
);
insert into samples values (default,
	-32768, 9223372036854775807, 1e-40 + 1e40, 1234567, 0.1::float8 + 0.2, 0.01, true, '101', '1',
	'4713-01-01 BC', '24:00', '01:02:03.000004+05:45', 'infinity', '2038-01-19 03:14:08.999999Z', '1 month -1 day 0.000001 s',
	'a', '', e'a''b\\c\r\n' || repeat('long ', 20000), '\x00ff1a5c', gen_random_uuid(), '{"b": 1.0,  "b": 2}', '[null, 1e-7]', '$.a', '<a/>',
	'::1', '10.0.0.0/8', '02:00:00:00:00:01', '02:00:00:00:00:00:00:01', 'a:1 b:2', 'a & !b', 'FF/1', lo_from_bytea(0, '\x00ff'),
	'(0.1,1e-300)', '{1,2,3}', '(0,0),(1,1)', '(0,0),(1,1)', '[(0,0),(1,1)]', '(0,0),(1,0),(1,1)', '<(0,0),0.1>',
	'[0:1]={52.520008,NULL}', '(0.1,)', '{[1,2),[5,7)}', 'b', '(1,)', 1);
insert into samples (f, d) values (52.520008, 1.7976931348623157e308), ('-0', 5e-324), ('NaN', '-Infinity'), (null, null);

create table samples_partitioned (id int, f real) partition by range (id);
create table samples_low partition of samples_partitioned for values from (1) to (3);
create table samples_high partition of samples_partitioned default tablespace space;
insert into samples_partitioned select id, f from samples;

-- A failover empties it, so it has no digest. The operator has to acknowledge that.
create unlogged table samples_unlogged as select id, f from samples;

create view sample_digests (digest) as
	select md5(s::text || coalesce(lo_get(object)::text, '')) from samples s
	union all select md5(s::text) from samples_partitioned s;

-- Rows that never change, for MariaDB and MySQL: every column type with awkward values, and a partitioned table.
-- The view has a digest of each row. It reads FLOAT as DOUBLE, because the servers print only six digits of it.
create table samples (
	id int primary key auto_increment,
	tiny tinyint, small smallint, medium mediumint, big bigint unsigned, exact decimal(65, 30), f float, d double, bits bit(64),
	day date, clock time(6), moment datetime(6), stamp timestamp(6) null, y year,
	fixed char(4), latin varchar(8) character set latin1, wide varchar(8) character set utf8mb4,
	t1 tinytext, t2 text, t3 mediumtext, t4 longtext,
	bin binary(4), varbin varbinary(8), b1 tinyblob, b2 blob, b3 mediumblob, b4 longblob,
	one enum('a', 'b'), many set('a', 'b'), doc json,
	g geometry, p point, l linestring, area polygon,
	mp multipoint, ml multilinestring, ma multipolygon, gc geometrycollection,
	twice double as (f * 2) stored, half double as (f / 2) virtual, hidden float invisible default 7654321
);
insert into samples set tiny = -128, small = -32768, medium = 8388607, big = 18446744073709551615,
	exact = 12345678901234567890123456789012345.123456789012345678901234567891, f = 1234567, d = 0.1e0 + 0.2e0,
	bits = x'8000000000000001', day = '1000-01-01', clock = '-838:59:58.999999', moment = '9999-12-31 23:59:59.999999',
	stamp = '2038-01-19 03:14:07.999999', y = 2155, fixed = 'a', latin = x'e4ff', wide = x'f09f9098',
	t1 = '', t2 = 'a''b\\c\r\n', t3 = 'NULL', t4 = repeat('long ', 20000),
	bin = x'00', varbin = x'00ff1a5c', b1 = x'27', b2 = x'c328', b3 = '', b4 = repeat(x'00ff', 50000),
	one = 'b', many = 'a,b', doc = '{"b": 1.0, "a": [null, 1e-7]}',
	g = point(0.1, 1e-300), p = point(52.520008, 13.404954), l = st_geomfromtext('linestring(0 0, 1 1)'),
	area = st_geomfromtext('polygon((0 0, 1 0, 1 1, 0 0))'), mp = st_geomfromtext('multipoint(0 0, 1 1)'),
	ml = st_geomfromtext('multilinestring((0 0, 1 1))'), ma = st_geomfromtext('multipolygon(((0 0, 1 0, 1 1, 0 0)))'),
	gc = st_geomfromtext('geometrycollection(point(1 1))');
insert into samples (f, d) values (52.520008, 1.7976931348623157e308), (1.17549435e-38, 5e-324), (null, null);

create table samples_partitioned (id int, f float) partition by hash (id) partitions 3;
insert into samples_partitioned select id, f from samples;

create view sample_digests (digest) as
	select md5(concat_ws('|', id, tiny, small, medium, big, exact, cast(f as double), d, hex(bits), day, clock, moment, stamp, y,
		hex(fixed), hex(latin), hex(wide), hex(t1), hex(t2), hex(t3), hex(t4), hex(bin), hex(varbin), hex(b1), hex(b2), hex(b3), hex(b4),
		hex(one), hex(many), hex(doc), hex(g), hex(p), hex(l), hex(area), hex(mp), hex(ml), hex(ma), hex(gc),
		twice, half, cast(hidden as double))) from samples
	union all select md5(concat_ws('|', id, cast(f as double))) from samples_partitioned;

-- These rows reach the replicas through the binary log.
create table readings (n bigint, f float) partition by hash (n) partitions 3;
create trigger take_reading after insert on numbers_in_tablespace for each row
	insert into readings select new.n, new.n / 7e0 from dual where new.n % 10 = 0;

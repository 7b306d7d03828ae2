package postgresql

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/agents/database/postgresql/internal/pguser"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/phrase"
)

// source is what a copy needs to know of the primary.
type source struct {
	major       string // version
	identity    uint64
	bytes       uint64 // in the data directory
	tablespaces []tablespace
}

type tablespace struct {
	location string // on the primary
	local    string // on this node
	bytes    uint64
}

// sizesSQL lists the default tablespace and those outside the data directory, with their sizes. The account may not
// call pg_tablespace_size, but has the functions of pg_rewind. A location can have directories of other versions.
const sizesSQL = `with recursive files (oid, location, path, size, isdir, depth) as (
		select oid, pg_tablespace_location(oid),
			case spcname when 'pg_default' then 'base' else 'pg_tblspc/' || oid end, 0::bigint, true, 0
		from pg_tablespace where spcname = 'pg_default' or pg_tablespace_location(oid) like '/%'
	union all
		select f.oid, f.location, f.path || '/' || name, s.size, s.isdir, f.depth + 1
		from (select * from files where isdir) f, pg_ls_dir(f.path, true, false) name, pg_stat_file(f.path || '/' || name, true) s
		where f.depth > 0 or f.location = '' or starts_with(name, 'PG_' || current_setting('server_version_num')::int / 10000 || '_'))
	select oid, location, sum(size) from files group by 1, 2 order by 2`

// querySource asks the primary for its layout. A tablespace that this node already has stays where it is.
func (s *server) querySource(ctx context.Context, primary database.Peer, own placement) (from source, err error) {
	c, err := s.connectTo(ctx, primary, true) // gives a clearer error than pg_basebackup would
	if err != nil {
		return from, err
	}
	r, err := c.row(ctx, "IDENTIFY_SYSTEM")
	c.close()
	if err != nil {
		return from, err
	}
	from.identity = r.number(0)

	c, err = s.connectTo(ctx, primary, false)
	if err != nil {
		return from, err
	}
	defer c.close()
	r, err = c.row(ctx, "select current_setting('server_version_num')::int / 10000")
	if err != nil {
		return from, err
	}
	from.major = r[0]
	rows, err := c.rows(ctx, sizesSQL)
	for _, r := range rows {
		t := tablespace{location: r[1], local: r[1], bytes: r.number(2)}
		if own.Identity == from.identity {
			t.local = cmp.Or(own.Tablespaces[r[0]], t.location)
		}
		if t.location == "" {
			from.bytes = t.bytes
		} else {
			from.tablespaces = append(from.tablespaces, t)
		}
	}
	return from, err
}

// minWALBytes is the WAL that even the copy of an idle primary gets: two segments of the default size.
const minWALBytes = 32 << 20

// PlanCopy implements database.Server.
func (s *server) PlanCopy(ctx context.Context, primary database.Peer) (plan datadir.CopyPlan, err error) {
	l, err := s.locate()
	if err != nil {
		return plan, err
	}
	if err := s.savePlacement(l); err != nil {
		return plan, err
	}
	own := s.savedPlacement(l)
	from, err := s.querySource(ctx, primary, own)
	if err != nil {
		return plan, err
	}
	major, err := s.programVersion(ctx, l)
	if err != nil {
		return plan, err
	}
	if major != from.major {
		return plan, diag.Errorf("%s runs PostgreSQL %s, but the unit %s on this node runs PostgreSQL %s; install the same major version",
			primary.Node, from.major, s.Unit, major)
	}

	plan.Owner = l.owner.UID
	plan.Add(l.data, from.bytes)
	plan.Add(cmp.Or(own.WAL, l.data), minWALBytes)
	for _, t := range from.tablespaces {
		plan.Add(t.local, t.bytes, versionDirs(major))
	}
	for _, dir := range plan.Directories {
		if err := prepareTarget(l.owner, dir, plan.Directories); err != nil {
			return plan, err
		}
	}
	for _, location := range own.Tablespaces { // also those that the primary does not have
		plan.Add(location, 0, versionDirs(major))
	}

	// The configuration of another database would not suit the primary's roles and extensions.
	keep := l.certificateFiles()
	if own.Identity == from.identity {
		keep = append(keep, l.configFiles()...)
	}
	plan.Keep, err = plan.ReadKept(l.data, keep)
	return plan, err
}

// versionDirs returns the pattern for a server's own directory in the location of a tablespace.
func versionDirs(major string) string { return "PG_" + major + "_*" }

// prepareTablespaces checks that pg_rewind can write to the primary's tablespaces. pg_rewind would fail halfway at a
// missing directory, and delete files that are not the server's.
func (s *server) prepareTablespaces(ctx context.Context, l *layout, primary database.Peer) error {
	own, _ := l.readPlacement()
	from, err := s.querySource(ctx, primary, own)
	if err != nil {
		return err
	}
	for _, t := range from.tablespaces {
		dir := datadir.Directory{Path: datadir.RealPath(t.local), Patterns: []string{versionDirs(from.major)}}
		if err := prepareTarget(l.owner, dir, nil); err != nil {
			return err
		}
	}
	return l.removeLostAndFound()
}

// removeLostAndFound removes the empty lost+found of each of the server's directories that is a mount point. The
// server's user cannot read lost+found, which would make pg_rewind fail, on the primary as well as on the target.
func (l *layout) removeLostAndFound() error {
	p, _ := l.readPlacement()
	return l.owner.RunAs(func() (all error) {
		for _, dir := range append(p.directories(), l.data) {
			if err := os.Remove(filepath.Join(dir, lostAndFound)); !errors.Is(err, fs.ErrNotExist) {
				all = errors.Join(all, err)
			}
		}
		return all
	})
}

var versionOutput = database.LazyRegexp(`\(PostgreSQL\) (\d+)`)

// programVersion returns the major version of the programs that the unit runs.
func (s *server) programVersion(ctx context.Context, l *layout) (string, error) {
	out, err := s.run(ctx, l, "pg_basebackup", "--version")
	if err != nil {
		return "", err
	}
	m := versionOutput().FindStringSubmatch(out)
	if m == nil {
		return "", diag.Errorf("pg_basebackup in %s does not print its version", l.binDir)
	}
	return m[1], nil
}

// prepareTarget checks that pg_basebackup can write into a directory once the server's files have been moved aside.
// It creates the directory if that is missing.
func prepareTarget(owner pguser.User, dir datadir.Directory, all []datadir.Directory) error {
	for _, other := range all {
		if other.Path != dir.Path && datadir.IsInside(other.Path, dir.Path) {
			return diag.Errorf("pg_basebackup cannot copy %s, because it is inside %s; move it elsewhere", dir.Path, other.Path)
		}
	}

	// The owner chooses the path, so root must not create the directory. A missing directory may also be a disk that is
	// not mounted.
	err := owner.RunAs(func() error {
		if err := os.MkdirAll(dir.Path, 0o700); err != nil {
			return err
		}
		info, err := fileproxy.Stat(dir.Path)
		if err != nil {
			return err
		}
		return os.Chmod(dir.Path, info.Mode()) // only the owner may do that
	})
	if err != nil {
		return diag.Errorf("the server needs the directory %s; mount its disk if it has one, and run install -d -m 700 -o %s %s: %w",
			dir.Path, phrase.Shell(owner.Name), phrase.Shell(dir.Path), err)
	}

	entries, err := fileproxy.ReadDir(dir.Path)
	for _, e := range entries {
		path := filepath.Join(dir.Path, e.Name())
		if dir.Owns(e.Name()) || e.Name() == lostAndFound && isEmptyDir(path) {
			continue
		}
		return diag.Errorf("%s does not belong to this server, but a copy or rewind replaces the whole directory; move it out of %s", path, dir.Path)
	}
	return err
}

// lostAndFound is the directory that mkfs leaves in a mount point. fsck creates the directory again when necessary.
const lostAndFound = "lost+found"

func isEmptyDir(path string) bool {
	entries, err := fileproxy.ReadDir(path)
	return err == nil && len(entries) == 0
}

// makeEmpty makes an emptied directory acceptable to pg_basebackup and to the server, which refuses a mode above 0750.
func makeEmpty(owner pguser.User, dir string) error {
	return owner.RunAs(func() error {
		if err := os.Remove(filepath.Join(dir, lostAndFound)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		info, err := fileproxy.Stat(dir)
		if err != nil || info.Mode().Perm() == 0o750 {
			return err
		}
		return os.Chmod(dir, 0o700)
	})
}

package postgresql

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"haven/agents/database"
	"haven/internal/diag"
	"haven/internal/process"
)

const (
	minVersion   = 13 // the first that changes primary_conninfo without a restart
	defaultPort  = 5432
	unitNameHint = "the line needs primary::postgresql@VERSION-NAME, with a version and a name that pg_lsclusters lists"
)

// layout holds the paths of a server's files, and its current settings.
type layout struct {
	data     string // directory
	config   string // postgresql.conf
	binDir   string // directory
	debian   bool
	owner    owner
	settings settings
}

var (
	debianUnit = database.LazyRegexp(`^postgresql@(\d+)-(.+)$`)
	rpmUnit    = database.LazyRegexp(`^postgresql-(\d+)$`)
)

// locate finds the files from the name of the unit.
func (s *server) locate() (*layout, error) {
	at := func(parts ...string) string { return filepath.Join(cmp.Or(s.Root, "/"), filepath.Join(parts...)) }
	l := &layout{}
	version := minVersion
	if m := debianUnit().FindStringSubmatch(s.Unit); m != nil {
		version, _ = strconv.Atoi(m[1])
		l.debian = true
		l.config = at("etc/postgresql", m[1], m[2], "postgresql.conf")
		l.data = at("var/lib/postgresql", m[1], m[2])
		l.binDir = at("usr/lib/postgresql", m[1], "bin")
		if _, err := os.Stat(l.config); errors.Is(err, fs.ErrNotExist) {
			return nil, diag.Errorf("there is no %s: %s", l.config, diag.Own(unitNameHint))
		}
	} else if m := rpmUnit().FindStringSubmatch(s.Unit); m != nil {
		version, _ = strconv.Atoi(m[1])
		l.data = at("var/lib/pgsql", m[1], "data")
		l.binDir = at("usr/pgsql-"+m[1], "bin")
	} else if exists(at("etc/postgresql")) {
		return nil, diag.Errorf("the unit %s is not a PostgreSQL server on this node: %s", s.Unit, diag.Own(unitNameHint))
	} else {
		l.data = at("var/lib/pgsql/data")
		l.binDir = at("usr/bin")
	}
	if version < minVersion {
		return nil, diag.Errorf("PostgreSQL %d is too old: Haven needs %d or later", version, minVersion)
	}

	l.config = cmp.Or(l.config, l.dataPath("postgresql.conf"))
	if err := l.readSettings(); err != nil {
		return nil, err
	}
	if port, err := strconv.ParseUint(l.settings["port"].value, 10, 16); err == nil {
		s.port.Store(uint32(port))
	}
	var err error
	l.owner, err = ownerOf(l.data, l.config)
	return l, err
}

// readSettings reads the files in the server's order. Debian's exist without a data directory; the others need not.
func (l *layout) readSettings() error {
	l.settings = settings{}
	if err := l.settings.read(l.config, 0); err != nil && (l.debian || exists(l.config)) {
		return diag.Errorf("cannot read the settings of PostgreSQL: %w", err)
	}
	l.data = filepath.Clean(cmp.Or(l.settings["data_directory"].value, l.data))
	if err := l.settings.read(l.autoFile(), 0); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return diag.Errorf("cannot read the settings of PostgreSQL: %w", err)
	}
	return nil
}

// dataPath returns a path in the data directory.
func (l *layout) dataPath(parts ...string) string {
	return filepath.Join(l.data, filepath.Join(parts...))
}

// configPath returns a path in the directory of postgresql.conf.
func (l *layout) configPath(name string) string { return filepath.Join(filepath.Dir(l.config), name) }

func (l *layout) autoFile() string { return l.dataPath("postgresql.auto.conf") }
func (l *layout) hbaFile() string {
	return cmp.Or(l.settings["hba_file"].value, l.configPath("pg_hba.conf"))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Directories implements database.Server.
func (s *server) Directories(context.Context) ([]string, error) {
	l, err := s.locate()
	if err != nil {
		return nil, err
	}
	dirs := []string{l.data}
	tablespaces, _ := filepath.Glob(l.dataPath("pg_tblspc", "*"))
	for _, link := range slices.Concat([]string{l.dataPath("pg_wal")}, tablespaces) {
		if dir, err := os.Readlink(link); err == nil && filepath.IsAbs(dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs, nil
}

// run runs one of the server's programs as its owner, and returns its output. The password is passed in the
// environment, which other users cannot read.
func (s *server) run(ctx context.Context, l *layout, program string, args ...string) (string, error) {
	c := process.Command{Path: filepath.Join(l.binDir, program), Args: args, Env: []string{"LC_ALL=C"}}
	if slices.Contains(args, "--no-password") || program == "pg_rewind" {
		c.Env = append(c.Env, "PGPASSWORD="+s.Password())
	}
	if l.owner.isOtherUser() {
		c.User = l.owner.name
	}
	return process.RunChecked(ctx, s.Runner, c)
}

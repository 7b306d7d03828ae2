package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/agents/database/postgresql/internal/pguser"
	"haven/agents/systemd"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/phrase"
	"haven/internal/process"
)

const (
	minVersion  = 13 // the first version that changes primary_conninfo without a restart
	defaultPort = 5432
)

// layout holds the paths of a server's files, and its current settings.
type layout struct {
	data     string // directory
	config   string // postgresql.conf
	authDir  string // has pg_hba.conf unless hba_file is set
	binDir   string // directory
	debian   bool
	owner    pguser.User
	options  pgconf.Settings // of the command line
	settings pgconf.Settings // of the files and the command line
	included []string        // postgresql.conf, and the files and directories that it includes
	inUse    bool            // data is the directory of the running server, which the settings no longer name

	locatedAt   time.Time
	roleChanges int64 // how many of server.roleChanges the settings include
}

// locate finds the server's files from its unit and its process. It runs no program, and the unit is cached.
func (s *server) locate() (*layout, error) {
	command, err := s.Service.StartCommand()
	if err != nil {
		return nil, err
	}
	l, err := s.readLayout(command)
	if err != nil && !process.IsShortage(err) {
		err = diag.Errorf("%w: %w", database.ErrUnidentified, err)
	}
	if err != nil {
		return nil, err
	}
	return l, nil
}

func (s *server) readLayout(command systemd.Command) (*layout, error) {
	in, err := pgconf.ParseInvocation(command, s.Unit, s.Root)
	if err != nil {
		return nil, err
	}
	l := &layout{data: in.Dir, binDir: in.BinDir, debian: in.Debian, options: in.Options, locatedAt: time.Now(), roleChanges: s.roleChanges.Load()}
	l.config = cmp.Or(in.Options["config_file"].Value, l.dataPath("postgresql.conf"))
	l.authDir = in.Dir
	if in.Debian {
		l.authDir = filepath.Dir(l.config)
	}
	if err := l.readSettings(); err != nil {
		return nil, err
	}
	if err := l.followProcess(command.Main); err != nil {
		return nil, err
	}
	if err := l.checkSupported(); err != nil {
		return nil, err
	}

	running, _ := l.postmaster() // an edit of the port has no effect until a restart
	port := cmp.Or(running.port, l.settings["port"].Value, in.Port)
	if port == "" && !exists(l.config) {
		port = s.savedPlacement(l).Port
	}
	if number, err := strconv.ParseUint(port, 10, 16); err == nil {
		s.port.Store(uint32(number))
	}
	l.owner, err = pguser.Find(command.User, l.data, l.config)
	return l, err
}

// readSettings reads the files in the server's order. The files in the data directory may be missing, until a copy.
func (l *layout) readSettings() (err error) {
	l.settings = pgconf.Settings{}
	l.included, err = l.settings.Read(l.config, 0)
	_, statErr := fileproxy.Stat(l.config)
	awaitsCopy := os.IsNotExist(statErr) && datadir.IsInside(l.data, l.config)
	if !l.inUse {
		l.data = filepath.Clean(cmp.Or(l.options["data_directory"].Value, l.settings["data_directory"].Value, l.data))
	}
	if errors.Is(err, fs.ErrNotExist) && statErr == nil { // a running server reports a missing include itself
		if _, notRunning := l.postmaster(); notRunning == nil {
			err = nil
		}
	}
	if err != nil && !awaitsCopy {
		return diag.Errorf("cannot read the settings of PostgreSQL: %w", err)
	}
	if _, err := l.settings.Read(l.autoFile(), 0); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return diag.Errorf("cannot read the settings of PostgreSQL: %w", err)
	}
	maps.Copy(l.settings, l.options)
	return nil
}

// followProcess switches to the data directory of the running server, if the unit or the settings have been changed
// since the server started. The server works in that directory.
func (l *layout) followProcess(main process.ID) error {
	if exists(l.dataPath("postmaster.pid")) || main.PID == 0 || main.Exited() {
		return nil
	}
	dir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", main.PID))
	if err != nil || !exists(filepath.Join(dir, "postmaster.pid")) {
		return nil
	}
	if name, inside := strings.CutPrefix(l.config, l.data+"/"); inside {
		l.config = filepath.Join(dir, name)
	}
	if l.authDir == l.data {
		l.authDir = dir
	}
	l.data = dir
	l.inUse = true
	return l.readSettings()
}

// dataVersion returns the major version of the data, or 0 if the data directory has no database.
func (l *layout) dataVersion() int {
	text, _ := datadir.ReadFile(l.dataPath("PG_VERSION"))
	major, _, _ := strings.Cut(strings.TrimSpace(string(text)), ".")
	version, _ := strconv.Atoi(major)
	return version
}

// checkSupported returns an error if Haven could not control the server's role.
func (l *layout) checkSupported() error {
	if version := l.dataVersion(); version != 0 && version < minVersion { // without data, a copy compares the versions
		return diag.Errorf("PostgreSQL %d is too old: Haven needs %d or later", version, minVersion)
	}
	managed := detachedRole.settings(l.options)
	for _, name := range slices.Sorted(maps.Keys(l.options)) {
		if _, conflicts := managed[name]; conflicts {
			return diag.Errorf("its unit sets %s on the command line, but Haven manages that setting; remove the option", name)
		}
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
	return datadir.AbsPath(l.authDir, cmp.Or(l.settings["hba_file"].Value, "pg_hba.conf"))
}

func exists(path string) bool {
	_, err := fileproxy.Stat(path)
	return err == nil
}

// CheckManageable implements database.Checker. Haven writes the server's role beside postgresql.conf, as the server's
// user. If that failed, the server could be stopped but not started again.
func (s *server) CheckManageable() error {
	l, err := s.locate()
	if err != nil {
		return err
	}
	for _, dir := range []string{filepath.Dir(l.config), filepath.Dir(l.configPath(roleFile))} {
		if datadir.IsInside(l.data, dir) {
			continue
		}
		err := l.owner.RunAs(func() error { return unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK, unix.AT_EACCESS) })
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EROFS) {
			return diag.Errorf("Haven cannot manage the server, because its user cannot write to %s; run chown %s %s",
				dir, phrase.Shell(l.owner.Name), phrase.Shell(dir))
		}
	}
	return nil
}

// Directories implements database.Server.
func (s *server) Directories(context.Context) ([]string, error) {
	l, err := s.locate()
	if err != nil {
		return nil, err
	}
	p, _ := l.readPlacement()
	return append([]string{l.data}, p.directories()...), nil
}

// run runs one of the server's programs as its owner, and returns its output. The password is passed in the
// environment, which other users cannot read.
func (s *server) run(ctx context.Context, l *layout, program string, args ...string) (string, error) {
	c := l.command(program, args...)
	c.SeparateStdout = true
	if slices.Contains(args, "--no-password") || program == "pg_rewind" {
		c.Env = append(c.Env, "PGPASSWORD="+s.Password(), "PGOPTIONS="+clientOptions(l.dataVersion()))
	}
	return process.RunChecked(ctx, s.Runner, c)
}

// command returns the command that runs one of the server's programs as its owner.
func (l *layout) command(program string, args ...string) process.Command {
	c := process.Command{Path: filepath.Join(l.binDir, program), Args: args, Env: []string{"LC_ALL=C"}}
	if l.owner.IsOtherUser() {
		c.User = l.owner.Name
	}
	return c
}

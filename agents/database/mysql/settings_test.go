package mysql

import (
	"errors"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"haven/agents/database"
	"haven/agents/database/internal/databasetest"
)

func TestSettings(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "etc/mysql/conf.d")
	me, err := user.Current()
	check(t, err)
	check(t, os.MkdirAll(dir, 0o755))
	check(t, os.WriteFile(filepath.Join(dir, "../my.cnf"), []byte("[client-server]\nsocket = '/s' # here\n!includedir "+dir+"/\n"), 0o644))
	check(t, os.WriteFile(filepath.Join(dir, "50-server.cnf"), []byte("[mysqld]\nuser = "+me.Username+"\nbind-address = 127.0.0.1\n"+
		"loose-sync-binlog=1 # safe\n"+
		"[mariadb-10.11]\nlog-bin=/var/log/mysql/bin.log\nevent_scheduler\nbinlog-ignore-db = mysql\n[client]\nread_only\n"), 0o644))
	s := &server{Unit: "mariadb", Root: root, Service: unit(t), Runner: databasetest.Runner{}, Node: "n2",
		Peers: []database.Peer{{Node: "n1", Number: 1}, {Node: "n2", Number: 2, Addresses: []netip.Addr{netip.MustParseAddr("10.0.0.2")}}}}
	lines := func() (lines []string) {
		unfit, err := s.Settings(t.Context())
		check(t, err)
		for _, setting := range unfit {
			if lines = append(lines, setting.Line); setting.Line != "" && setting.File != filepath.Join(dir, "zz-haven.cnf") {
				t.Errorf("%+v", setting)
			}
		}
		return lines
	}
	pem := strconv.Quote(filepath.Join(dir, "haven-mariadb.pem"))
	want := "[mysqld]|server_id = 2|bind_address = *|log_slave_updates = ON|binlog_format = ROW|read_only = ON|skip_slave_start = ON|" +
		"event_scheduler = OFF|gtid_strict_mode = ON|ssl_cert = " + pem + "\nssl_key = " + pem + "|"
	if got := strings.Join(lines(), "|"); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	prepare(t, s)
	if left := lines(); !slices.Equal(left, []string{""}) {
		t.Errorf("only the filter should be left: %q", left)
	}
	o, err := s.readOptions()
	check(t, err)
	dirs, _ := s.Directories(t.Context())
	if !o.wantsEvents() || o.socket() != "/s" || o.binlogIndex() != "/var/log/mysql/bin.index" ||
		!slices.Equal(dirs, []string{root + "/var/lib/mysql", "/var/log/mysql"}) {
		t.Errorf("events %t, socket %s, index %s, directories %s", o.wantsEvents(), o.socket(), o.binlogIndex(), dirs)
	}
}

// unit returns a service whose executable is known to have MariaDB's defaults.
func unit(t *testing.T, args ...string) *databasetest.Service {
	bin := filepath.Join(t.TempDir(), "bin")
	check(t, os.Mkdir(bin, 0o755))
	for _, name := range []string{"mariadbd", "mariadb-backup", "mbstream"} {
		check(t, os.WriteFile(filepath.Join(bin, name), nil, 0o755))
	}
	program := filepath.Join(bin, "mariadbd")
	info, err := os.Stat(program)
	check(t, err)
	builtIns.Store(program, builtIn{
		maria: true, files: []string{"/etc/my.cnf", "/etc/mysql/my.cnf"}, groups: []string{"mysqld", "mariadb-10.11", "client-server"},
		defaultDataDir: "/var/lib/mysql/", defaultSocket: "/run/mysqld/mysqld.sock", modified: info.ModTime(),
	})
	return &databasetest.Service{Command: append([]string{program}, args...)}
}

func TestTheUnitLocatesTheServer(t *testing.T) {
	file := filepath.Join(t.TempDir(), "all.cnf")
	check(t, os.WriteFile(file, []byte("[mysqld.b]\ndatadir = /b\nsocket = b.sock\n[mariadb-10.5]\ndatadir = /old\n[mysqld]\nport = 1\n"), 0o644))
	s := &server{Service: unit(t, "--defaults-file="+file, "--defaults-group-suffix=.b", "-P", "2", "--sync-binlog=0")}
	o, err := s.readOptions()
	check(t, err)
	if o.dataDir() != "/b" || o.socket() != "/b/b.sock" || o.port() != 2 {
		t.Errorf("data %s, socket %s, port %d", o.dataDir(), o.socket(), o.port())
	}
	unfit, err := s.Settings(t.Context())
	check(t, err)
	if unfit[0].Line != "[mysqld.b]" || slices.ContainsFunc(unfit, func(s database.Setting) bool { return s.Line == "sync_binlog = 1" }) {
		t.Errorf("the lines would change other instances, or have no effect: %+v", unfit)
	}

	s.Service = &databasetest.Service{Command: []string{"/usr/local/bin/start-database"}}
	if _, err := s.Settings(t.Context()); !errors.Is(err, database.ErrUnidentified) {
		t.Errorf("a script: %v", err)
	}
}

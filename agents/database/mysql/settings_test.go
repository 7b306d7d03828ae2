package mysql

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/agents/database"
)

func TestSettings(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "etc/mysql/conf.d")
	check(t, os.MkdirAll(dir, 0o755))
	check(t, os.WriteFile(filepath.Join(dir, "../my.cnf"), []byte("[client-server]\nsocket = '/s' # here\n!includedir "+dir+"/\n"), 0o644))
	check(t, os.WriteFile(filepath.Join(dir, "50-server.cnf"), []byte("[mysqld]\nbind-address = 127.0.0.1\nloose-sync-binlog=1 # safe\n"+
		"[mariadb-10.11]\nlog-bin=/var/log/mysql/bin.log\nevent_scheduler\nbinlog-ignore-db = mysql\n[client]\nread_only\n"), 0o644))
	s := &server{database.Instance{Unit: "mariadb", Root: root, Node: "n2",
		Peers: []database.Peer{{Node: "n1", Number: 1}, {Node: "n2", Number: 2, Addresses: []netip.Addr{netip.MustParseAddr("10.0.0.2")}}}}}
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
	const want = "[mysqld]|server_id = 2|bind_address = *|log_slave_updates = ON|binlog_format = ROW|read_only = ON|skip_slave_start = ON|" +
		"event_scheduler = OFF|gtid_strict_mode = ON|"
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

package postgresql

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/agents/database"
	"haven/agents/database/internal/databasetest"
	"haven/agents/database/internal/datadir"
	"haven/agents/systemd"
	"haven/test/support/machine"
)

func TestTheUnitLocatesTheServer(t *testing.T) {
	root := t.TempDir()
	for file, text := range map[string]string{
		"etc/postgresql/17/a-b/postgresql.conf": "data_directory = '/srv/a'\nport = 1\n",
		"etc/postgresql/17/a-b/pg_ctl.conf":     "pg_ctl_options = '-o -p2'\n",
		"other.conf":                            "data_directory = '/srv/other'\n",
	} {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(root, file)), 0o755))
		must(t, os.WriteFile(filepath.Join(root, file), []byte(text), 0o644))
	}
	const refused = ""
	const debian = "/srv/a ROOT/etc/postgresql/17/a-b/postgresql.conf ROOT/usr/lib/postgresql/17/bin 2"
	for command, want := range map[string]string{ // data, configuration, programs, port
		"/opt/pg/bin/postmaster":                                              "/srv/env /srv/env/postgresql.conf /opt/pg/bin 9",
		"/opt/pg/bin/postgres -iD/srv/d -p 3":                                 "/srv/d /srv/d/postgresql.conf /opt/pg/bin 3",
		"/opt/pg/bin/postgres --config-file=ROOT/other.conf":                  "/srv/other ROOT/other.conf /opt/pg/bin 9",
		"/opt/pg/bin/pg_ctl start -s --pgdata /srv/d -o '-c port=4' -w -t 30": "/srv/d /srv/d/postgresql.conf /opt/pg/bin 4",
		"/usr/bin/pg_ctlcluster --skip-systemctl-redirect 17-a-b start":       debian,
		"/usr/bin/pg_ctlcluster 17-missing start":                             refused,
		"/opt/pg/bin/postgres -c config_file=ROOT/missing.conf":               refused,
		"/opt/pg/bin/postgres -c synchronous_standby_names=":                  refused,
		"/bin/true": refused,
	} {
		s := &server{Unit: "postgresql@15-main", Root: root}
		l, err := s.readLayout(systemd.Command{
			Args: systemd.SplitWords(strings.ReplaceAll(command, "ROOT", root)),
			Env:  map[string]string{"PGDATA": "/srv/env", "PGPORT": "9"},
			User: "nobody",
		})
		got := refused
		if err == nil {
			got = strings.ReplaceAll(fmt.Sprint(l.data, " ", l.config, " ", l.binDir, " ", s.port.Load()), root, "ROOT")
		}
		if got != want {
			t.Errorf("%s: got %q, %v; want %q", command, got, err, want)
		}
	}
}

func TestACopyKeepsTheLayout(t *testing.T) {
	machine.Slow(t)
	n1, n2 := pair(t, true, func(*node) {})
	data := n2.Path("var/lib/postgresql/15/main")
	n1.SetWaitFor()
	n2.Do("Stop", n2.Service.Stop)
	sql(n1, "create tablespace s location '"+n1.MakeOwnedDir("space")+"'")
	sql(n1, "alter table t set tablespace s")
	sql(n1, "alter system set work_mem = '7MB'")
	oid := sql(n1, "select oid from pg_tablespace where spcname = 's'")[0][0]

	// This node has its WAL and the tablespace on disks of its own.
	wal := filepath.Join(n2.MakeOwnedDir("disk"), "wal")
	must(t, os.Rename(data+"/pg_wal", wal))
	must(t, os.Symlink(wal, data+"/pg_wal"))
	must(t, os.Symlink(n2.MakeOwnedDir("space"), data+"/pg_tblspc/"+oid))
	must(t, os.Mkdir(n2.Path("space/lost+found"), 0o700))
	must(t, os.WriteFile(data+"/server.key", []byte("n2"), 0o600))
	must(t, os.WriteFile(n2.Path("space/foreign"), nil, 0o600))
	if _, err := n2.PlanCopy(t.Context(), n1.Peer); err == nil || !strings.Contains(err.Error(), "foreign") {
		t.Errorf("a file that is not the server's: %v", err)
	}
	must(t, os.Remove(n2.Path("space/foreign")))

	check := func() {
		t.Helper()
		n2.Clone(n1)
		n2.ExpectRows(1)
		if datadir.RealPath(data+"/pg_wal") != wal || datadir.RealPath(data+"/pg_tblspc/"+oid) != n2.Path("space") {
			t.Error("the WAL or the tablespace has left its disk")
		}
	}
	check()
	if key, _ := os.ReadFile(data + "/server.key"); string(key) != "n2" || sql(n2, "show work_mem")[0][0] != "7MB" {
		t.Errorf("the key is %q, or the primary's setting is missing", key)
	}

	must(t, os.Rename(data, data+".deleted"))
	if _, err := n2.Observe(t.Context()); !errors.Is(err, database.ErrWiped) {
		t.Errorf("without a data directory: %v", err)
	}
	n2.Do("Kill", n2.Service.Kill)
	check()
}

func TestAReadOnlyConfigurationIsRefused(t *testing.T) {
	machine.Require(t, machine.SecondUser, machine.Chown)
	dir, err := os.MkdirTemp("", "config") // open to another user
	must(t, err)
	defer os.RemoveAll(dir)
	config := filepath.Join(dir, "postgresql.conf")
	must(t, errors.Join(os.Chmod(dir, 0o755), os.WriteFile(config, nil, 0o644)))
	unit := &databasetest.Service{User: "nobody", Command: []string{"/opt/pg/bin/postgres", "-D", "/srv/d", "--config-file=" + config}}
	s := &server{Service: unit}
	if err := s.CheckManageable(); err == nil || !strings.Contains(err.Error(), "chown nobody "+dir) {
		t.Errorf("got %v", err)
	}
	l, err := s.locate()
	must(t, err)
	must(t, os.Chown(dir, l.owner.UID, l.owner.GID))
	must(t, s.CheckManageable())
}

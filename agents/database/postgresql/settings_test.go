package postgresql

import (
	"context"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/agents/database"
	"haven/agents/database/internal/databasetest"
	"haven/agents/database/postgresql/internal/pguser"
	"haven/internal/process"
	"haven/test/support/machine"
)

type noPrograms struct{}

func (noPrograms) Run(context.Context, process.Command) (process.Output, error) {
	return process.Output{}, os.ErrNotExist
}

func TestSettings(t *testing.T) {
	const (
		etc  = "etc/postgresql/15/main/"
		auto = "var/lib/postgresql/15/main/postgresql.auto.conf"
		fit  = "listen_addresses = '*'\nssl = on\nwal_log_hints on\nWAL_KEEP_SIZE=2GB # enough\n"
		hba  = "local all postgres peer\n"
		tls  = "ssl_cert_file = '/" + etc + "haven.pem'\nssl_key_file = '/" + etc + "haven.pem'\nssl = 'on'"
	)
	for name, c := range map[string]struct {
		files map[string]string
		want  []string
	}{
		"fit": {},
		"as installed": {
			map[string]string{etc + "postgresql.conf": "#listen_addresses = 'localhost'\n", etc + "start.conf": "# manual\nauto\n",
				etc + "pg_hba.conf": "local all postgres peer\nhost all all 0.0.0.0/0 md5\n"},
			[]string{
				"postgresql.conf: listen_addresses = '*'", "postgresql.conf: " + tls, "postgresql.conf: wal_log_hints = 'on'",
				"postgresql.conf: wal_keep_size = '1GB'", "start.conf: manual",
			},
		},
		"included, and altered": {
			map[string]string{etc + "postgresql.conf": "include_dir 'conf.d'\n", etc + "conf.d/a.conf": fit, etc + "conf.d/b.conf": "fsync = off\n",
				etc + "conf.d/b.conf.old": "wal_level = minimal\n", auto: "synchronous_commit = 'local'\n"},
			[]string{"postgresql.conf: fsync = 'on'", "postgresql.auto.conf: synchronous_commit = 'on'"},
		},
		"an unused certificate": {
			map[string]string{etc + "postgresql.conf": fit + "ssl = off\n", auto: "ssl_cert_file = 'gone.crt'\n"},
			[]string{"postgresql.auto.conf: " + tls},
		},
		"no local line":  {map[string]string{etc + "pg_hba.conf": "local app app md5\n"}, []string{"pg_hba.conf: local postgres postgres peer"}},
		"no local login": {map[string]string{etc + "pg_hba.conf": "local all all md5\n" + hba}, []string{"pg_hba.conf: "}},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			o, err := pguser.Find("", root)
			if err != nil {
				machine.Need(t, "pg_ctlcluster") // its package makes the user
			}
			files := map[string]string{etc + "postgresql.conf": fit, etc + "pg_hba.conf": hba, etc + "start.conf": "manual\n"}
			maps.Copy(files, c.files)
			for file, text := range files {
				must(t, os.MkdirAll(filepath.Dir(filepath.Join(root, file)), 0o755))
				must(t, os.WriteFile(filepath.Join(root, file), []byte(strings.ReplaceAll(text, "all postgres", "all "+o.Name)), 0o644))
			}
			a := netip.MustParseAddr
			dataOption := "--data-directory=" + filepath.Join(root, filepath.Dir(auto))
			service := &databasetest.Service{Command: []string{"/usr/bin/pg_ctlcluster", "15-main", "start", "-o", dataOption}}
			peers := []database.Peer{
				{Node: "n1", Addresses: []netip.Addr{a("10.0.0.1")}}, {Node: "n2", Addresses: []netip.Addr{a("10.0.0.2"), a("fd00::2")}},
			}
			instance := database.Instance{Unit: "postgresql@15-main", Root: root, Runner: noPrograms{}, Service: service, Node: "n1", Peers: peers}
			unfit, err := Dialect.Open(instance).Settings(t.Context())
			must(t, err)
			var got []string
			for _, s := range unfit {
				got = append(got, filepath.Base(s.File)+": "+strings.NewReplacer(root, "", o.Name+" peer", "postgres peer").Replace(s.Line))
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestShare(t *testing.T) {
	own, err := parseHistory(3, "1\t0/100\tno recovery target specified\n\n2\t1/200\tno recovery target specified\n")
	must(t, err)
	const second = 1<<32 | 0x200
	for _, c := range []struct {
		primary   history
		end, fork uint64
		shared    int
	}{
		{own, second + 9, second + 9, 3},
		{append(own[:3:3], timeline{4, second + 5}), second + 9, second + 5, 3},
		{history{{1, 0}, {2, 0x100}}, second + 9, second, 2},
		{history{{1, 0}, {2, 0x100}, {3, 0x900}}, second + 9, 0x900, 2},
		{history{{1, 0}, {4, 0x180}}, second + 9, 0x100, 1},
	} {
		if shared, fork := own.commonPrefix(c.primary, c.end); shared != c.shared || fork != c.fork {
			t.Errorf("with %q it shares %d timelines up to %s, want %d up to %s", c.primary, shared, lsn(fork), c.shared, lsn(c.fork))
		}
	}
}

// Haven rewrites postgresql.conf as the server's user, who can make that a link to any file.
func TestRootsFilesAreNotCopiedForTheOwner(t *testing.T) {
	machine.Require(t, machine.SecondUser, machine.Chown)
	dir, err := os.MkdirTemp("", "owner")
	must(t, err)
	defer os.RemoveAll(dir)
	l := &layout{data: dir, config: filepath.Join(dir, "postgresql.conf"), owner: pguser.User{Name: "nobody", UID: 65534, GID: 65534}}
	must(t, os.Chown(dir, l.owner.UID, l.owner.GID))
	must(t, os.WriteFile(l.dataPath("key"), []byte("secret\n"), 0o600))
	must(t, os.Symlink("key", l.config))
	err = (&server{}).ensurePrecedence(l, detachedRole, detachedRole.settings(nil))
	if text, _ := l.owner.Read(l.config); err == nil || len(text) > 0 {
		t.Errorf("the owner reads %q; error: %v", text, err)
	}
}

package servicefiles

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"haven/config"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// write creates a file and its directory.
func write(t *testing.T, name, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(name), 0o755))
	must(t, os.WriteFile(name, []byte(text), 0o644))
}

func TestPaths(t *testing.T) {
	for _, test := range []struct {
		resource config.Resource
		files    []string
		want     []string
	}{
		{config.Resource{Agent: "exec", Params: map[string]string{"command": "httpd"}}, nil, nil},
		{config.Resource{Agent: "nginx"}, []string{"!defaults", "/srv/a"}, []string{"/srv/a"}},
		{
			config.Resource{Agent: "systemd:nginx.service"}, []string{"/srv/a", "!*.x"},
			[]string{"/etc/systemd/system/nginx.service", "/etc/systemd/system/nginx.service.d", "/srv/a"},
		},
		{
			config.Resource{Agent: "primary", Args: []string{"postgresql@15-main"}}, nil,
			[]string{"/etc/postgresql/15/main/pg_hba.conf", "/etc/postgresql/15/main/pg_ident.conf"},
		},
		{
			config.Resource{Agent: "primary", Params: map[string]string{"unit": "postgresql-16.service"}}, nil,
			[]string{"/var/lib/pgsql/16/data/pg_hba.conf", "/var/lib/pgsql/16/data/pg_ident.conf"},
		},
	} {
		g := config.Group{Resources: []config.Resource{test.resource}, Files: test.files}
		if got := Of(&config.Cluster{Groups: []config.Group{g}})[g.Name].Paths(); !slices.Equal(got, test.want) {
			t.Errorf("%s with %q: got %q, want %q", test.resource.Agent, test.files, got, test.want)
		}
	}
}

func TestStamp(t *testing.T) {
	dir := t.TempDir()
	s := Set{Listed: []string{dir + "/etc"}, Local: []string{"own"}, Storage: []string{dir + "/data"}}
	write(t, dir+"/etc/own", "a")
	write(t, dir+"/archive/cert", "a")
	must(t, os.Symlink("../archive/cert", dir+"/etc/cert"))
	must(t, os.Symlink("../data/file", dir+"/etc/moves"))
	for _, test := range []struct {
		name    string
		changes bool
	}{{"etc/own", true}, {"etc/new", true}, {"archive/cert", true}, {"etc/.own.swp", false}, {"data/file", false}} {
		before := s.Stamp()
		write(t, dir+"/"+test.name, "longer")
		if changed := s.Stamp() != before; changed != test.changes {
			t.Errorf("a write to %s changes the stamp: %t", test.name, changed)
		}
	}
}

func TestScanStamp(t *testing.T) {
	dir := t.TempDir()
	s := Set{Listed: []string{dir + "/etc"}, Local: []string{"own"}}
	s.used.Required = []string{dir + "/program"}
	write(t, dir+"/etc/a", "a")
	for _, test := range []struct {
		name    string
		changes bool
	}{{"etc/a", true}, {"etc/new/b", true}, {"program", true}, {"program", false}, {"etc/own", false}, {"other", false}} {
		before := s.ScanStamp()
		write(t, dir+"/"+test.name, "longer")
		if changed := s.ScanStamp() != before; changed != test.changes {
			t.Errorf("a write to %s changes the stamp: %t", test.name, changed)
		}
	}
}

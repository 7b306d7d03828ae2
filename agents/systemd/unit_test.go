package systemd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/agents"
)

func TestUnitName(t *testing.T) {
	for _, c := range []struct{ name, want, wrong string }{
		{"nginx", "nginx.service", ""},
		{"nginx.service", "nginx.service", ""},
		{"export.mount", "export.mount", ""},
		{`srv-my\x2ddata.mount`, `srv-my\x2ddata.mount`, ""},
		{"web.target", "web.target", ""},
		{"backup.timer", "backup.timer", ""},
		{"db.socket", "db.socket", ""},
		{"spool.path", "spool.path", ""},
		{"org.example.app", "org.example.app.service", ""},
		{"postgresql@15-main", "postgresql@15-main.service", ""},
		{"getty@tty1.service", "getty@tty1.service", ""},
		{"getty@", "", "is a template: write getty@INSTANCE.service"},
		{"getty@.service", "", "is a template"},
		{"@x", "", "not a valid unit name"},
		{"", "", "not a valid unit name"},
		{".service", "", "not a valid unit name"},
		{"a/b", "", "not a valid unit name"},
		{"../x", "", "not a valid unit name"},
		{"user.slice", "", "a .slice unit cannot be run"},
		{"dev-sda.device", "", "a .device unit cannot be run"},
		{strings.Repeat("a", 250), "", "not a valid unit name"},
	} {
		got, err := unitName(c.name)
		if got != c.want || (err == nil) != (c.wrong == "") || err != nil && !strings.Contains(err.Error(), c.wrong) {
			t.Errorf("%q: %q, %v; want %q, %q", c.name, got, err, c.want, c.wrong)
		}
	}
}

func TestUnitFile(t *testing.T) {
	root := t.TempDir()
	put := func(path string) {
		t.Helper()
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	put("lib/systemd/system/nginx.service")
	put("lib/systemd/system/pg@.service")
	put("lib/systemd/system/both.service")
	put("etc/systemd/system/both.service")
	put("etc/systemd/system/pg@special.service")
	put("run/systemd/generator.late/old.service")
	if err := os.Symlink("/dev/null", filepath.Join(root, "etc/systemd/system/masked.service")); err != nil {
		t.Fatal(err)
	}
	u := &Units{Root: root}
	if _, _, err := u.Unit("nginx"); !errors.Is(err, agents.ErrNotFound) {
		t.Errorf("without systemd: %v", err)
	}
	if err := os.MkdirAll(filepath.Join(root, "run/systemd/system"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"nginx":         "/lib/systemd/system/nginx.service",
		"nginx.service": "/lib/systemd/system/nginx.service",
		"both":          "/etc/systemd/system/both.service",
		"pg@main":       "/lib/systemd/system/pg@.service",
		"pg@special":    "/etc/systemd/system/pg@special.service",
		"masked":        "/etc/systemd/system/masked.service",
		"old":           "", // generated from an init script
		"nowhere":       "",
	} {
		a, path, err := u.Unit(name)
		if err != nil || strings.TrimPrefix(path, root) != want || a == nil {
			t.Errorf("%s: %q, %v; want %q", name, path, err, want)
		}
	}
}

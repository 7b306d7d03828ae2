package startup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config/key"
)

// TestAtStart: a reload lists the changed settings that need a restart of the daemon.
func TestAtStart(t *testing.T) {
	dir := t.TempDir()
	s := Settings{ConfigFile: filepath.Join(dir, "haven.toml"), Key: filepath.Join(dir, "key"), Node: "n1", RunDir: dir}
	load := func(text string) *Files {
		t.Helper()
		if err := os.WriteFile(s.ConfigFile, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		src, err := s.Load()
		if err != nil {
			t.Fatal(err)
		}
		return src
	}
	if err := key.Generate(s.Key); err != nil {
		t.Fatal(err)
	}
	const text = "cluster = \"a\"\nport = 694\nkeepalive = \"1s\"\ndeadtime = \"9s\"\nrealtime = true\n[nodes]\nn1 = [\"10.0.0.1\"]\nn2 = [\"10.0.0.2\"]\n"
	first := load(text)
	for _, c := range []struct{ old, new, want string }{
		{"", "", ""},
		{"10.0.0.2", "10.0.0.3", ""},
		{`"a"`, `"b"`, "cluster"},
		{"694", "695", "port"},
		{`"1s"`, `"2s"`, ""},
		{`"9s"`, `"8s"`, ""},
		{"true", "false", "realtime"},
	} {
		if got := strings.Join(load(strings.Replace(text, c.old, c.new, 1)).SettingsNeedingRestart(&first.Loaded.Cluster), " "); got != c.want {
			t.Errorf("%s instead of %s: restart for %q, want %q", c.new, c.old, got, c.want)
		}
	}
}

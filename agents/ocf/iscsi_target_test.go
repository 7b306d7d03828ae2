package ocf

import (
	"os"
	"path/filepath"
	"testing"

	"haven/config"
)

func TestForeignTargets(t *testing.T) {
	const (
		iqn     = "iqn.2026-01.org.example:san"
		saved   = `{"targets": [{"wwn": "` + iqn + `"}]}`
		enabled = "/etc/systemd/system/multi-user.target.wants/target.service"
	)
	for _, c := range []struct {
		files map[string]string
		want  string
	}{
		{map[string]string{"/etc/tgt/conf.d/san.conf": "<target " + iqn + ">\n</target>"}, "tgt configures " + iqn + " on every start"},
		{map[string]string{"/etc/tgt/targets.conf": "#<target " + iqn + ">\n<target " + iqn + "2>\n</target>"}, ""},
		{map[string]string{"/etc/target/saveconfig.json": saved, enabled: ""}, "target restores " + iqn + " at boot"},
		{map[string]string{"/etc/target/saveconfig.json": saved}, ""},
	} {
		root := t.TempDir()
		for file, text := range c.files {
			if err := os.MkdirAll(filepath.Dir(root+file), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(root+file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got := ""
		for _, p := range foreignTargets(root, &config.Resource{Agent: target, Args: []string{"iqn=" + iqn}}) {
			got += p.Headline
		}
		if got != c.want {
			t.Errorf("%q: found %q, want %q", c.files, got, c.want)
		}
	}
}

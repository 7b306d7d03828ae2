package ipvs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config"
)

func TestMissing(t *testing.T) {
	dir := t.TempDir()
	at := func(name string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if mode != 0 {
			if err := os.WriteFile(path, []byte("#!/bin/sh\n"), mode); err != nil {
				t.Fatal(err)
			}
		}
		return path
	}
	good, plain, none := at("good.sh", 0o755), at("plain.sh", 0o644), at("none", 0)
	exec := func(path, user string) config.HealthCheck {
		return config.HealthCheck{Type: config.CheckExec, Command: []string{path, "fast"}, User: user}
	}
	own := exec(none, "")
	for name, c := range map[string]struct {
		d    config.Director
		want []string
	}{
		"all there":     {config.Director{Check: exec(good, "root"), Hooks: config.DirectorHooks{ServerDown: []string{good}}}, nil},
		"no program":    {config.Director{Check: exec(none, "")}, []string{"the check " + none + " was not found on this node"}},
		"no permission": {config.Director{Check: exec(plain, "")}, []string{plain + " is not executable"}},
		"no user":       {config.Director{Check: exec(good, "no-such-user")}, []string{"there is no user no-such-user on this node"}},
		"no password":   {config.Director{Check: config.HealthCheck{Type: config.CheckMySQL, PasswordFile: none}}, []string{"password_file " + none}},
		"no ca":         {config.Director{Check: config.HealthCheck{Type: config.CheckHTTPS, CA: none}}, []string{"ca " + none}},
		"no hook":       {config.Director{Hooks: config.DirectorHooks{QuorumDown: []string{none}}}, []string{"the hook " + none}},
		"a server's own, once": {config.Director{Check: exec(good, ""), Servers: []config.RealServer{{Check: &own}, {Check: &own}}},
			[]string{"the check " + none}},
	} {
		got := MissingFiles(c.d)
		if len(got) != len(c.want) {
			t.Errorf("%s: got %v, want %q", name, got, c.want)
			continue
		}
		for i, part := range c.want {
			if !strings.Contains(got[i].Headline, part) {
				t.Errorf("%s: %q is not in %q", name, part, got[i].Headline)
			}
		}
	}
}

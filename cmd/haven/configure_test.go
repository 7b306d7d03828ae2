package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/internal/configure"
	"haven/config/haventoml"
	"haven/control"
	"haven/problem"
)

func TestConfigureShowAndDiff(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	file := clitest.OfficeConfig()
	answer := control.Configuration{Active: clitest.OfficeConfig(), Source: "/etc/haven/haven.toml", File: &file}
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) { return answer, nil }

	var b strings.Builder
	b.WriteString(x.Show(t, "configure show", "configure diff"))
	text, _ := x.Haven(t, "configure", "show")
	if again, err := haventoml.Parse("shown", []byte(text)); err != nil || len(haventoml.Diff(&again.Cluster, &answer.Active)) > 0 {
		t.Errorf("what show prints differs from the configuration in force: %v", err)
	}
	file.FailbackDelay = time.Minute
	file.Groups = nil
	b.WriteString(x.Show(t, "configure diff", "--json configure diff"))
	answer.File, answer.FileError = nil, "/etc/haven/haven.toml:3: not TOML"
	b.WriteString(x.Show(t, "configure diff"))
	clitest.Golden(t, "configure", b.String())
}

func TestConfigureReload(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.ReloadFunc = func(context.Context, string, bool) (control.Reloaded, error) {
		return control.Reloaded{Text: "nothing has changed"}, nil
	}
	if text, code := x.Haven(t, "configure", "reload"); code != 0 || text != "nothing has changed\n" {
		t.Errorf("%d %q", code, text)
	}
	x.Daemon.ReloadFunc = func(context.Context, string, bool) (control.Reloaded, error) {
		return control.Reloaded{Code: 78, Text: "the configuration cannot be used"}, nil
	}
	if text, code := x.Haven(t, "configure", "reload"); code != 78 || text != "haven: the configuration cannot be used\n" {
		t.Errorf("a refused reload: %d %q", code, text)
	}
	x.Daemon.ReloadFunc = func(context.Context, string, bool) (control.Reloaded, error) {
		return control.Reloaded{Text: "done", Warnings: problem.List{{Headline: "one link"}}}, nil
	}
	if text, code := x.Haven(t, "configure", "reload"); code != 0 || text != "warning: one link\ndone\n" {
		t.Errorf("a reload with a warning: %d %q", code, text)
	}
}

func TestConfigureFiles(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good := write("good.toml", clitest.SmallConfig)
	bad := write("bad.toml", "deadtme = \"2s\"\n"+strings.Replace(clitest.SmallConfig, `"n2 10`, `"n9 10`, 1))
	storage := write("storage.toml", clitest.SmallConfig+"nfs = \"n1 Filesystem::/dev/sdb1::/export::ext4\"\n")
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		s := configure.Source{File: good}
		loaded, _, err := s.Load()
		if err != nil {
			return control.Configuration{}, err
		}
		return control.Configuration{Active: loaded.Cluster, Source: good}, nil
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"configure verify " + good, 0, good + " is valid: cluster office, 3 nodes, 1 group\n"},
		{"configure verify " + good, 0, "until the isolated node has stopped the group: web\n"},
		{"configure verify " + bad, 78, bad + ":"},
		{"configure verify " + bad, 78, "haven: " + bad + " has 2 errors\n"},
		{"configure verify " + filepath.Join(dir, "none"), 66, "no such file"},
		{"configure verify --heartbeat " + filepath.Join(dir, "none"), 66, "no such file"},
		{"configure verify --node n2 " + good, 0, "is valid"},
		{"configure verify --node n9 " + good, 78, good + ": there is no node n9"},
		{"configure verify " + storage, 78, storage},
		{"configure verify " + dir, 1, "not a regular file"},
		{"configure diff " + good, 0, good + " matches the active configuration\n"},
		{"configure diff " + bad, 78, bad + " cannot be compared, it has errors:\n" + bad + ":"},
		{"configure diff " + write("more.toml", clitest.SmallConfig+"mail = \"n1 10.0.0.102/24\"\n"), 1, "  + "},
	} {
		text, code := x.Haven(t, strings.Fields(c.args)...)
		if code != c.code || !strings.Contains(text, c.want) {
			t.Errorf("haven %s: exit code %d, want %d with %q:\n%s", c.args, code, c.code, c.want, text)
		}
	}
	for path, want := range map[string]bool{good: true, bad: false} {
		text, _ := x.Haven(t, "--json", "configure", "verify", path)
		var v configure.VerifyResult
		if err := json.Unmarshal([]byte(text), &v); err != nil || v.Valid != want || (len(v.Errors) == 0) != want {
			t.Errorf("--json verify %s: %v %s", path, err, text)
		}
	}
}

func TestConfigureVerifyHeartbeat(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"ha.cf":       "udpport 694\nkeepalive 2\ndeadtime 30\nmcast lo 225.0.0.1 694 1 0\nnode n1 n2\n",
		"haresources": "n1 10.0.0.100/24 nosuch\n",
		"authkeys":    "auth 1\n1 sha1 secret-of-the-office\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	x := clitest.NewFixture(t, clitest.Office())
	text, code := x.Haven(t, "configure", "verify", "--heartbeat", dir, "--node", "n3")
	if code != 78 || !strings.Contains(text, filepath.Join(dir, "ha.cf")+":") || !strings.Contains(text, "haven: "+dir+" has ") {
		t.Errorf("an unknown node: %d\n%s", code, text)
	}
	text, code = x.Haven(t, "convert", "heartbeat", dir, "--node", "n3")
	if code != 78 || !strings.Contains(text, filepath.Join(dir, "ha.cf")+":") || !strings.HasSuffix(text, ": nothing was converted\n") {
		t.Errorf("the same, converted: %d\n%s", code, text)
	}
}

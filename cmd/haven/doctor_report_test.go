package main

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/config"
	"haven/control"
	"haven/problem"
)

// unpacked returns the file names of a report, in order, and their contents.
func unpacked(t *testing.T, path string) (names []string, texts map[string]string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil {
		t.Error(err)
	} else if info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v", info.Mode())
	}
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	texts = map[string]string{}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return names, texts
		}
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		_, name, _ := strings.Cut(h.Name, "/")
		names, texts[name] = append(names, name), string(b)
	}
}

// entry begins a line of the daemon in the journal.
const entry = "2026-03-14T03:00:00+0000 n1 havend[42]: "

// TestReport: the archive starts with the summary, has the logs, configuration, history and
// metrics, and contains no secret.
func TestReport(t *testing.T) {
	s := clitest.Office()
	clitest.Group(&s, "web").Line = "n2 10.0.0.100/24 exec::/usr/bin/worker::CANARY-line"
	failed := &clitest.Group(&s, "db").Resources[0]
	failed.State = api.ResourceFailed
	failed.Output = "CANARY-row"
	x := clitest.NewFixture(t, s)
	clitest.FillJournal(x.Journal)
	x.Journal.Append(api.Notice{Kind: api.NoticeFailed, Group: "db", Text: "a query has failed", Output: "CANARY-row"})
	x.Daemon.DiagnoseFunc = func(files bool) []control.Diagnosis {
		all := clitest.Diagnoses()
		all[0].Files = map[string]string{
			"havend.log": entry + "fence_ipmilan: CANARY-pass is refused\n" +
				entry + "the server has a problem group=db problem=error 1062 output=Duplicate entry 'x node=CANARY-row'\n" +
				entry + "operation finished outcome=failed reason=exit code 1: CANARY-row\n" +
				"                                      CANARY-row in a second line\n" +
				"2026-03-14T03:00:00+0000 n1 mysqld[7]: Duplicate entry 'CANARY-row'\n",
			"routes.txt":                    "default via 10.0.0.1 dev eth0\n",
			"services/db+mysql.journal.log": "Duplicate entry 'CANARY-row'\n",
		}
		all[0].Findings = append(all[0].Findings, problem.Problem{Level: problem.Warn, Headline: "a query has failed", Output: "CANARY-row"})
		all[1].Files = map[string]string{"havend.log": entry + "havend is up\n"}
		return all
	}
	x.Daemon.MetricsText = "haven_cluster_quorum 1\n"
	c := clitest.OfficeConfig()
	c.Fencing = []config.FenceDevice{{Name: "ipmi", Agent: "fence_ipmilan", Targets: []string{"n1"}, Params: map[string]string{"passwd": "CANARY-pass"}}}
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		return control.Configuration{Active: c, File: &c, Digest: "1af8c87507d39a49", Source: "/etc/haven/haven.toml"}, nil
	}
	dir, text := t.TempDir(), ""
	t.Run("written", func(t *testing.T) {
		t.Chdir(dir)
		text = x.Show(t, "report", "report")
	})
	clitest.Golden(t, "report", text)

	names, texts := unpacked(t, filepath.Join(dir, "haven-report-20260314-030000.tar.gz"))
	if names[0] != "summary.txt" {
		t.Errorf("the first file is %s", names[0])
	}
	for name, text := range texts {
		if strings.Contains(text, "CANARY") {
			t.Errorf("%s has a secret:\n%s", name, text)
		}
	}
	for name, want := range map[string]string{
		"summary.txt": "havend is not enabled at boot", "n1/havend.log": "REMOVED is refused",
		"n2/havend.log": "havend is up", "haven.toml": "fence_ipmilan", "history.txt": "alice",
		"metrics.txt": "quorum 1",
	} {
		if !strings.Contains(texts[name], want) {
			t.Errorf("%s has no %q:\n%s", name, want, texts[name])
		}
	}

	if log := texts["n1/havend.log"]; !strings.Contains(log, "group=db problem=error 1062 output=REMOVED\n") {
		t.Errorf("the log lacks Haven's own words:\n%s", log)
	}

	var result struct {
		File  string
		Parts []struct{ Name string }
	}
	other := filepath.Join(dir, "other.tar.gz")
	if text, code := x.Haven(t, "--json", "report", other); code != 0 ||
		json.Unmarshal([]byte(text), &result) != nil || result.File != other || len(result.Parts) != len(names) {
		t.Errorf("--json: %d %s", code, text)
	}
}

// TestReportAlone: without a daemon the report covers the local machine.
func TestReportAlone(t *testing.T) {
	x := &clitest.Fixture{Machine: func(_ context.Context, files bool) (control.Diagnosis, error) {
		return control.Diagnosis{Files: map[string]string{"havend.log": entry + "/etc/haven/haven.toml has mistakes\n"}}, nil
	}}
	path := filepath.Join(t.TempDir(), "report.tar.gz")
	if text, code := x.Haven(t, "report", path); code != 0 {
		t.Fatalf("%d %s", code, text)
	}
	names, texts := unpacked(t, path)
	if len(names) != 2 || !strings.Contains(texts["summary.txt"], "cannot connect to havend") ||
		!strings.Contains(texts["machine/havend.log"], "has mistakes") {
		t.Errorf("%q", texts)
	}
}

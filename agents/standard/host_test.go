package standard

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config"
)

func TestHostNamesHaveNoCase(t *testing.T) {
	const text = "cluster = \"office\"\n[nodes]\nn1 = [\"10.0.0.11\"]\nN2 = [\"10.0.0.12\"]\n"
	for host, want := range map[string]string{"N1": "n1", "n1.example.com": "n1", "N1.example.com": "n1", "n2.example.com": "N2", "n12": ""} {
		r, err := Source{File: "haven.toml", Text: text, Node: host, RunDir: t.TempDir()}.Read()
		if err != nil {
			t.Fatal(err)
		}
		if r.Node != want || HostMatchesNode(host, "n1") != (want == "n1") {
			t.Errorf("%s is %q, want %q", host, r.Node, want)
		}
	}
}

func TestOnlyARunningClusterKeepsACutSecret(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "authkeys"), []byte("auth 1\n1 sha1 MD5(stdin)= 0123\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if errs := (Source{Heartbeat: dir}).checkSecrets(); !strings.Contains(errs.Error(), "authkeys:2: the secret of key 1 is followed") {
		t.Errorf("a new cluster: %v", errs)
	}
	if errs := (Source{Heartbeat: dir, Active: &config.Cluster{}}).checkSecrets(); errs != nil {
		t.Errorf("a reload: %v", errs)
	}
}

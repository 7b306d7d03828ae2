package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/membership"
	"haven/problem"
)

func TestWitnessSpeaksOnlyForItself(t *testing.T) {
	d := testDaemon("n1", new(startup.Settings))
	for from, want := range map[string]int{"w1": 1, "n2": 0} {
		payload, err := (&protocol.Message{From: from, Boot: "b", RunID: "s", Hello: &protocol.Hello{}}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		if got := d.receiver.decode(&membership.Message{From: "w1", Payload: payload}, nil); len(got) != want {
			t.Errorf("from w1 in the name of %s: %d events, want %d", from, len(got), want)
		}
	}
}

func TestWitnessDiagnosisIsOnlyShown(t *testing.T) {
	e := sanitizeDiagnosis("w1", control.Diagnosis{
		Node:     "../n1",
		Findings: []problem.Problem{{Fix: "\x1b[2Jreboot"}},
		Files:    map[string]string{"journal.txt": "", "../../.profile": "", "/etc/passwd": "", ".\x00./.profile": ""},
	})
	if _, kept := e.Files["journal.txt"]; e.Node != "w1" || !kept || len(e.Files) != 1 || strings.Contains(e.Findings[0].Fix, "\x1b") {
		t.Errorf("%+v", e)
	}
}

func TestSecondWitnessIsToldWhy(t *testing.T) {
	text := haventoml.InitialFile("office", "n1", []string{"10.0.0.1"}, "")
	for _, n := range []config.Node{
		{Name: "n2", Addresses: []string{"10.0.0.2"}, Votes: 1},
		{Name: "w1", Addresses: []string{"10.0.0.3"}, Votes: 1, Witness: true},
	} {
		var err error
		text, err = haventoml.AddNode(text, n)
		if err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(t.TempDir(), "haven.toml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded, err := haventoml.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	d := testDaemon("n1", &startup.Settings{ConfigFile: file, Node: "n1", RunDir: t.TempDir()})
	d.published.SetStatus(&api.Status{Quorum: true, Digest: loaded.Digest})
	d.published.SetActive(loaded.Cluster, loaded.Digest)
	d.file.SetActive(protocol.Configured{Digest: loaded.Digest})

	guest := config.Node{Name: "w2", Addresses: []string{"10.0.0.4"}, Votes: 1, Witness: true}
	told := d.admission.redactError(guest, d.admission.add(t.Context(), guest, "alice", nil))
	if told == nil || !strings.Contains(told.Error(), "w1 is already the witness") {
		t.Errorf("the second witness is told: %v", told)
	}
}

func TestJoiningWitnessIsQuotedNoLine(t *testing.T) {
	d := testDaemon("n1", new(startup.Settings))
	guest := config.Node{Name: "apache", Addresses: []string{"10.0.0.3"}, Witness: true, Votes: 1}
	_, err := haventoml.AddNode("name = \"office\"\n[nodes]\nn1 = [\"10.0.0.1\"]\n[groups]\nweb = \"apache exec::/bin/serve::hunter2\"\n", guest)
	if err == nil || !strings.Contains(err.Error(), "hunter2") {
		t.Fatalf("the name causes no mistake that quotes the line: %v", err)
	}
	if told := d.admission.redactError(guest, err); told == nil || strings.Contains(told.Error(), "hunter2") {
		t.Errorf("the witness is told: %v", told)
	}
}

package startup

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config/key"
	"haven/membership/store"
	"haven/test/repository/pinned"
)

// The samples are the stores that real daemons of 0.3.0 have left. PostgreSQL and MariaDB had been moved to n2, maria was
// banned from n1, and the group web was stopped. Then n1 lost its power, and the cluster was put into maintenance mode.
const legacySamples = "../../../../membership/store/testdata/v0.3.0/"

// resumeLegacy returns what a daemon starts with on a member that has the sample store.
func resumeLegacy(t *testing.T, member string) (Settings, State) {
	t.Helper()
	dir := t.TempDir()
	s := Settings{ConfigFile: filepath.Join(dir, "haven.toml"), Key: filepath.Join(dir, "key"), Node: member, RunDir: dir, StateDir: dir}
	packed, err := gzip.NewReader(bytes.NewReader(pinned.Read(t, legacySamples+member+".db.gz")))
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(packed)
	if err := errors.Join(err, key.Generate(s.Key), os.WriteFile(filepath.Join(dir, store.FileName), content, 0o600)); err != nil {
		t.Fatal(err)
	}
	stored, err := store.Peek(dir, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	state, err := s.Resume(nil, protocol.Options{Boot: "boot", RunID: "1", Stored: stored})
	if err != nil {
		t.Fatal(err)
	}
	return s, state
}

func TestStartsFromALegacyStore(t *testing.T) {
	_, witness := resumeLegacy(t, "w1")
	if !witness.IsWitness() || !witness.Core.Status().Maintenance {
		t.Errorf("the witness starts with %+v", witness.Core.Status())
	}

	_, node := resumeLegacy(t, "n2")
	status := node.Core.Status()
	owners := map[string]string{}
	for _, g := range status.Groups {
		owners[g.Name] = g.Owner
	}
	if !status.Maintenance || len(owners) != 3 || owners["pg"] != "n2" || owners["maria"] != "n2" || owners["web"] != "" {
		t.Errorf("maintenance is %t, and the owners are %v", status.Maintenance, owners)
	}
	isBan := func(n api.Notice) bool { return n.Verb == api.RequestBan && n.Group == "maria" }
	if !slices.ContainsFunc(node.Core.History(), isBan) {
		t.Errorf("the history lacks the ban: %v", node.Core.History())
	}
}

func TestUpgradeNeedsAValidFileAndMaintenance(t *testing.T) {
	s, _ := resumeLegacy(t, "n2")
	const valid = "cluster = \"office\"\n[nodes]\nn2 = [\"127.0.0.1\"]\n"
	for text, want := range map[string]string{valid: "", valid + "[quorum]\nno_quorum = \"stop\"\n": "no_quorum"} {
		if err := os.WriteFile(s.ConfigFile, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := s.DryRun(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}

	s = formed(t, "127.0.0.1")
	stored, err := store.Peek(s.StateDir, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	state, err := s.Resume(nil, protocol.Options{Boot: "boot", RunID: "2", Stored: stored})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.checkUpgrade(state); err == nil || !strings.Contains(err.Error(), "haven node maintenance --all") {
		t.Errorf("outside maintenance mode: got %v, want the steps of the upgrade", err)
	}
}

package store

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"haven/cluster/protocol"
)

// recovered opens the store as the daemon does.
func recovered(t *testing.T, dir, copied, boot string) (*Store, protocol.Stored, bool) {
	t.Helper()
	s, _ := mustOpen(t, dir)
	stored, returned, err := s.RecoverRollback(copied, boot)
	if err != nil {
		t.Fatal(err)
	}
	return s, stored, returned
}

func saveEntry(t *testing.T, s *Store, index uint64) {
	t.Helper()
	w := protocol.Store{HardState: fmt.Appendf(nil, "term %d", index), Entries: []protocol.Entry{{Index: index, Data: fmt.Appendf(nil, "entry %d", index)}}}
	if index%4 == 0 {
		w.Snapshot, w.Compact = fmt.Appendf(nil, "as of %d", index), index-2
	}
	if err := s.Save(w); err != nil {
		t.Fatal(err)
	}
}

// If a backup is restored while the machine is up, the copy from this boot replaces it.
// After a reboot there is no valid copy, so the backup is used.
func TestBackupPutBack(t *testing.T) {
	dir, copied := t.TempDir(), filepath.Join(t.TempDir(), "run", "store")
	if err := os.Mkdir(filepath.Dir(copied), 0o755); err != nil {
		t.Fatal(err)
	}
	s, _, returned := recovered(t, dir, copied, "b1")
	if returned {
		t.Error("a new store was replaced by the copy")
	}
	if err := s.Save(protocol.Store{Identity: &protocol.Identity{Format: protocol.StoreFormat, Node: "n1", Lineage: "l1"}}); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(5) {
		saveEntry(t, s, i+1)
	}
	backup, err := os.ReadFile(filepath.Join(dir, FileName))
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(6) {
		saveEntry(t, s, i+6)
	}
	want := s.state
	reopen := func(boot string) (protocol.Stored, bool) {
		t.Helper()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		var stored protocol.Stored
		s, stored, returned = recovered(t, dir, copied, boot)
		return stored, returned
	}
	restore := func() {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, FileName), backup, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	if got, returned := reopen("b1"); returned || diff(want, got) != "" {
		t.Errorf("a good store was replaced: %t; %s", returned, diff(want, got))
	}
	s.Close()
	restore()
	if got, returned := reopen("b1"); !returned || diff(want, got) != "" {
		t.Errorf("backup restored while the machine was up: detected %t; %s", returned, diff(want, got))
	}
	saveEntry(t, s, 12)
	want = s.state
	s.Close()
	restore() // again: the transaction count must not restart with the new file
	if got, returned := reopen("b1"); !returned || diff(want, got) != "" {
		t.Errorf("backup restored again: detected %t; %s", returned, diff(want, got))
	}
	s.Close()
	torn, err := os.OpenFile(copied, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(torn, `{"boot":"b1","count":99,"sto`)
	torn.Close()
	restore()
	if got, returned := reopen("b1"); !returned || diff(want, got) != "" {
		t.Errorf("backup restored, copy torn: detected %t; %s", returned, diff(want, got))
	}
	s.Close()
	restore()
	if got, returned := reopen("b2"); returned || diff(want, got) == "" {
		t.Error("the copy from another boot was used")
	}
}

// An operator who moves the state directory away wants a new node, so the copy is not
// used.
func TestStoreMovedAway(t *testing.T) {
	dir, copied := t.TempDir(), filepath.Join(t.TempDir(), "store")
	s, _, _ := recovered(t, dir, copied, "b1")
	if err := s.Save(protocol.Store{Identity: &protocol.Identity{Format: protocol.StoreFormat, Node: "n1", Lineage: "l1"}}); err != nil {
		t.Fatal(err)
	}
	s.Close()
	s, got, returned := recovered(t, t.TempDir(), copied, "b1")
	defer s.Close()
	if returned || got.Identity.Lineage != "" {
		t.Errorf("the store was moved away, but its identity is back: %+v", got.Identity)
	}
}

// A running machine does not become another node because that node's store was copied over its own.
func TestStoreOfAnotherNode(t *testing.T) {
	copied, dirs := filepath.Join(t.TempDir(), "store"), map[string]string{"n1": t.TempDir(), "n2": t.TempDir()}
	for node, path := range map[string]string{"n1": copied, "n2": copied + "-elsewhere"} {
		s, _, _ := recovered(t, dirs[node], path, "b1")
		if err := s.Save(protocol.Store{Identity: &protocol.Identity{Format: protocol.StoreFormat, Node: node, Lineage: "l1"}}); err != nil {
			t.Fatal(err)
		}
		if got, err := Peek(dirs[node], t.TempDir()); err != nil || got.Identity.Node != node {
			t.Errorf("a look at the open store of %s: %+v, %v", node, got.Identity, err)
		}
		s.Close()
	}
	s, got, returned := recovered(t, dirs["n2"], copied, "b1")
	defer s.Close()
	if aside, _ := filepath.Glob(filepath.Join(dirs["n2"], "aside-*")); !returned || got.Identity.Node != "n1" || len(aside) != 1 {
		t.Errorf("n1 goes on as %s; kept aside: %v", got.Identity.Node, aside)
	}
}

// The copy stands in for a file that was damaged under a running daemon, but only in that boot.
func TestDamagedFileIsRewrittenFromTheCopy(t *testing.T) {
	dir, copied := t.TempDir(), filepath.Join(t.TempDir(), "store")
	s, _, _ := recovered(t, dir, copied, "b1")
	if FromCopy(dir, copied, "b1") != nil {
		t.Error("a copy without a cluster was taken")
	}
	if err := s.Save(protocol.Store{Identity: &protocol.Identity{Format: protocol.StoreFormat, Node: "n1", Lineage: "l1"}}); err != nil {
		t.Fatal(err)
	}
	saveEntry(t, s, 1)
	s.Close()
	if err := os.WriteFile(filepath.Join(dir, FileName), []byte("rubbish"), 0o600); err != nil {
		t.Fatal(err)
	}
	if FromCopy(dir, copied, "b2") != nil {
		t.Error("the copy of another boot was taken")
	}
	if s = FromCopy(dir, copied, "b1"); s == nil {
		t.Fatal("the copy of this boot was not taken")
	}
	saveEntry(t, s, 2)
	s.Close()
	if _, stored := mustOpen(t, dir); stored.Identity.Lineage != "l1" || len(stored.Entries) != 2 {
		t.Errorf("the rewritten store has %+v", stored)
	}
}

func TestCopyOfAnotherFormatIsNotTaken(t *testing.T) {
	dir, copied := t.TempDir(), filepath.Join(t.TempDir(), "store")
	s, _, _ := recovered(t, dir, copied, "b1")
	older := &protocol.Identity{Format: protocol.StoreFormat040 - 1, Node: "n1", Lineage: "l1"}
	if err := s.Save(protocol.Store{Identity: older}); err != nil {
		t.Fatal(err)
	}
	s.Close()
	if FromCopy(dir, copied, "b1") != nil {
		t.Error("the copy was taken")
	}
}

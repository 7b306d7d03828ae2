package store

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"pgregory.net/rapid"

	"haven/cluster/protocol"
	"haven/internal/clock"
	"haven/test/support/machine"
)

// model is the store as documented, in memory.
type model struct{ protocol.Stored }

func (m *model) save(w protocol.Store) {
	if w.Reset {
		m.Snapshot, m.HardState, m.Entries = nil, nil, nil
	}
	if w.Identity != nil {
		m.Identity = *w.Identity
	}
	if w.Intent != nil {
		m.Intent = *w.Intent
	}
	if w.Snapshot != nil {
		m.Snapshot = w.Snapshot
	}
	if w.HardState != nil {
		m.HardState = w.HardState
	}
	if len(w.Entries) > 0 {
		first := w.Entries[0].Index
		m.Entries = slices.DeleteFunc(slices.Clone(m.Entries), func(e protocol.Entry) bool { return e.Index >= first })
		m.Entries = append(m.Entries, w.Entries...)
	}
	m.Entries = slices.DeleteFunc(slices.Clone(m.Entries), func(e protocol.Entry) bool { return e.Index <= w.Compact })
}

// next returns the range of indexes at which the next append may start.
func (m *model) next() (lowest, highest uint64) {
	if len(m.Entries) == 0 {
		return 1, 1000
	}
	return m.Entries[0].Index, m.Entries[len(m.Entries)-1].Index + 1
}

// draw generates a Store effect that the core could emit.
func (m *model) draw(t *rapid.T) protocol.Store {
	var w protocol.Store
	w.Aside = rapid.IntRange(0, 20).Draw(t, "aside") == 0
	w.Reset = rapid.IntRange(0, 9).Draw(t, "reset") == 0
	if rapid.IntRange(0, 4).Draw(t, "with identity") == 0 {
		w.Identity = &protocol.Identity{
			Format: protocol.StoreFormat, Node: "n1",
			Lineage: rapid.StringMatching(`[0-9a-f]{32}`).Draw(t, "lineage"), RaftID: rapid.Uint64().Draw(t, "raft id"),
		}
	}
	if rapid.IntRange(0, 4).Draw(t, "with intent") == 0 {
		w.Intent = &protocol.FenceIntent{} // clears the intent
		if rapid.Bool().Draw(t, "with target") {
			w.Intent = &protocol.FenceIntent{Target: "n2", TargetBoot: rapid.StringMatching(`[0-9a-f]{8}`).Draw(t, "boot"), Boot: "b1"}
		}
	}
	blob := rapid.SliceOfN(rapid.Byte(), 1, 9000)
	if rapid.IntRange(0, 4).Draw(t, "with snapshot") == 0 {
		w.Snapshot = blob.Draw(t, "snapshot")
	}
	if rapid.Bool().Draw(t, "with hard state") {
		w.HardState = rapid.SliceOfN(rapid.Byte(), 1, 30).Draw(t, "hard state")
	}
	after := model{m.Stored}
	after.save(protocol.Store{Reset: w.Reset})
	if n := rapid.IntRange(0, 40).Draw(t, "entries"); n > 0 {
		lowest, highest := after.next()
		first := rapid.Uint64Range(lowest, highest).Draw(t, "first")
		for i := range n {
			data := bytes.Repeat([]byte{byte(first + uint64(i))}, rapid.IntRange(1, 600).Draw(t, "size"))
			w.Entries = append(w.Entries, protocol.Entry{Index: first + uint64(i), Data: data})
		}
	}
	after.save(protocol.Store{Entries: w.Entries})
	if len(after.Entries) > 0 && rapid.IntRange(0, 3).Draw(t, "with compact") == 0 {
		lowest, highest := after.next()
		w.Compact = rapid.Uint64Range(lowest, highest-1).Draw(t, "compact")
	}
	return w
}

func mustOpen(t interface {
	Helper()
	Fatal(...any)
}, dir string) (*Store, protocol.Stored) {
	t.Helper()
	s, stored, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return s, stored
}

// diff describes the first difference, or returns "". Empty and nil slices are equal.
func diff(want, got protocol.Stored) string {
	switch {
	case want.Identity != got.Identity:
		return fmt.Sprintf("identity %+v, want %+v", got.Identity, want.Identity)
	case want.Intent != got.Intent:
		return fmt.Sprintf("intent %+v, want %+v", got.Intent, want.Intent)
	case !bytes.Equal(want.Snapshot, got.Snapshot):
		return fmt.Sprintf("snapshot %.40q, want %.40q", got.Snapshot, want.Snapshot)
	case !bytes.Equal(want.HardState, got.HardState):
		return fmt.Sprintf("hard state %q, want %q", got.HardState, want.HardState)
	case len(want.Entries) != len(got.Entries):
		return fmt.Sprintf("%d entries, want %d", len(got.Entries), len(want.Entries))
	}
	for i, e := range want.Entries {
		if g := got.Entries[i]; g.Index != e.Index || !bytes.Equal(g.Data, e.Data) {
			return fmt.Sprintf("entry %d is %d with %.20q, want %d with %.20q", i, g.Index, g.Data, e.Index, e.Data)
		}
	}
	return ""
}

func TestAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp("", "store")
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(dir)
		var m model
		s, _ := mustOpen(t, dir)
		defer func() { s.Close() }()
		for range rapid.IntRange(1, 12).Draw(t, "saves") {
			w := m.draw(t)
			if err := s.Save(w); err != nil {
				t.Fatal(err)
			}
			m.save(w)
			if rapid.Bool().Draw(t, "reopen") {
				s.Close()
				var stored protocol.Stored
				s, stored = mustOpen(t, dir)
				if d := diff(m.Stored, stored); d != "" {
					t.Fatalf("stored:\n%s", d)
				}
			}
		}
		s.Close()
		var stored protocol.Stored
		s, stored = mustOpen(t, dir)
		if d := diff(m.Stored, stored); d != "" {
			t.Fatalf("stored:\n%s", d)
		}
	})
}

func TestManySavesWithoutReopening(t *testing.T) {
	dir := t.TempDir()
	s, _ := mustOpen(t, dir)
	var m model
	for i := uint64(1); i <= 300; i++ {
		w := protocol.Store{HardState: fmt.Append(nil, "hard ", i), Entries: []protocol.Entry{{Index: i, Data: fmt.Append(nil, "entry ", i)}}}
		if i%100 == 0 {
			w.Snapshot, w.Compact = fmt.Append(nil, "snapshot ", i), i-50
		}
		if err := s.Save(w); err != nil {
			t.Fatal(err)
		}
		m.save(w)
	}
	s.Close()
	s, stored := mustOpen(t, dir)
	defer s.Close()
	if d := diff(m.Stored, stored); d != "" {
		t.Fatalf("stored:\n%s", d)
	}
}

// TestPowerCut applies only some of a transaction's writes. bbolt writes the changed
// pages, syncs, writes one of the two meta pages and syncs again (Commit in bbolt's
// tx.go). So before the first sync any part of the pages may be on the disk, and after it
// the meta page may be, whose content lies within one sector.
func TestPowerCut(t *testing.T) {
	const sector = 512
	page := os.Getpagesize()
	rapid.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp("", "store")
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(dir)
		var m model
		s, _ := mustOpen(t, dir)
		defer s.Close()
		path := filepath.Join(dir, FileName)
		for range rapid.IntRange(0, 5).Draw(t, "saves before") {
			w := m.draw(t)
			if err := s.Save(w); err != nil {
				t.Fatal(err)
			}
			m.save(w)
		}
		before, old := m.Stored, readFile(t, path)
		w := m.draw(t)
		w.Aside = false
		if err := s.Save(w); err != nil {
			t.Fatal(err)
		}
		m.save(w)
		after, full := m.Stored, readFile(t, path)

		for range 8 {
			image := slices.Clone(old)
			metas := rapid.Bool().Draw(t, "pages were synced")
			grown := metas || rapid.Bool().Draw(t, "file had grown")
			if grown && len(full) > len(old) {
				image = append(image, make([]byte, len(full)-len(old))...)
			}
			keep := rapid.SliceOfN(rapid.Bool(), 64, 64).Draw(t, "sectors written")
			for at := 0; at < len(image); at += sector {
				isMeta := at < 2*page
				isWritten := keep[at/sector%len(keep)]
				if metas && !isMeta || isWritten && metas == isMeta {
					copy(image[at:at+sector], full[at:])
				}
			}
			cut := filepath.Join(dir, "after the cut")
			os.RemoveAll(cut)
			if err := os.Mkdir(cut, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(cut, FileName), image, 0o600); err != nil {
				t.Fatal(err)
			}
			again, stored := mustOpen(t, cut)
			again.Close()
			isOld, isNew := diff(before, stored) == "", diff(after, stored) == ""
			if !isOld && !(isNew && metas) {
				t.Fatalf("neither the old nor the new state (pages synced: %t):\n%s", metas, diff(before, stored))
			}
		}
	})
}

func readFile(t *rapid.T, path string) []byte {
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// sample returns a directory with a closed, non-empty store, and the store's content.
func sample(t testing.TB) (dir string, content protocol.Stored) {
	t.Helper()
	dir = t.TempDir()
	s, _ := mustOpen(t, dir)
	var m model
	w := protocol.Store{
		Identity: &protocol.Identity{Format: 1, Node: "n1", Lineage: "0123456789abcdef", RaftID: 7},
		Snapshot: bytes.Repeat([]byte("snapshot "), 1000), HardState: []byte("hard state"),
	}
	for i := uint64(5); i < 100; i++ {
		w.Entries = append(w.Entries, protocol.Entry{Index: i, Data: bytes.Repeat([]byte("entry "), int(i))})
	}
	if err := s.Save(w); err != nil {
		t.Fatal(err)
	}
	m.save(w)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return dir, m.Stored
}

func TestTruncatedFile(t *testing.T) {
	dir, content := sample(t)
	path := filepath.Join(dir, FileName)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for size := 0; size < len(whole); size += 1024 {
		if err := os.WriteFile(path, whole[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		s, stored, err := Open(dir)
		if err == nil {
			s.Close()
			// bbolt may have allocated more than it uses.
			if d := diff(content, stored); d != "" {
				t.Errorf("cut to %d of %d bytes, opened with other content:\n%s", size, len(whole), d)
			}
			continue
		}
		if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), path) {
			t.Errorf("cut to %d of %d bytes: %v", size, len(whole), err)
		}
	}
	if err := os.WriteFile(path, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	s, _, err := Open(dir) // a failed Open must not keep the lock
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
}

func TestDamagedBytes(t *testing.T) {
	machine.Slow(t)
	dir, content := sample(t)
	path := filepath.Join(dir, FileName)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for at := 0; at < len(whole); at += 13 {
		damaged := slices.Clone(whole)
		for i := at; i < min(at+4, len(damaged)); i++ {
			damaged[i] ^= 0xa5
		}
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		s, stored, err := Open(dir)
		if err == nil {
			s.Close()
			// The damage hit unused bytes or the older meta page.
			if d := diff(content, stored); d != "" {
				t.Errorf("damaged at %d, opened with other content:\n%s", at, d)
			}
			continue
		}
		found++
		if !strings.Contains(err.Error(), dir) {
			t.Errorf("damaged at %d: %v", at, err)
		}
	}
	if found == 0 {
		t.Error("no damage was found")
	}
}

// Damage to a meta page never undoes the newest transaction unnoticed.
func TestDamagedMetaPage(t *testing.T) {
	dir, content := sample(t)
	path := filepath.Join(dir, FileName)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const metaEnd = 80
	for page := range 2 {
		for at := range metaEnd {
			damaged := slices.Clone(whole)
			damaged[page*os.Getpagesize()+at] ^= 1
			if err := os.WriteFile(path, damaged, 0o600); err != nil {
				t.Fatal(err)
			}
			s, stored, err := Open(dir)
			if err == nil {
				s.Close()
			}
			if !errors.Is(err, ErrDamaged) && diff(content, stored) != "" {
				t.Errorf("byte %d of page %d: opened with other content: %v", at, page, err)
			}
		}
	}
}

func TestGarbageFile(t *testing.T) {
	for name, content := range map[string][]byte{
		"empty": {}, "text": []byte("this is no database\n"), "zeros": make([]byte, 65536), "noise": bytes.Repeat([]byte{0xed, 0x0c, 0xda, 0xed}, 20000),
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, FileName), content, 0o600); err != nil {
			t.Fatal(err)
		}
		s, _, err := Open(dir)
		if err == nil {
			s.Close()
			t.Errorf("%s: opened", name)
		} else if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), FileName) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestInUse(t *testing.T) {
	dir := t.TempDir()
	s, _ := mustOpen(t, dir)
	_, _, err := Open(dir)
	if !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), dir) {
		t.Fatalf("second open: %v", err)
	}
	if want := fmt.Sprintf("(process %d)", os.Getpid()); !strings.Contains(err.Error(), want) {
		if _, statErr := os.Stat("/proc/locks"); statErr == nil {
			t.Errorf("second open: %v, want %q in it", err, want)
		}
	}
	s.Close()
	s, _ = mustOpen(t, dir)
	s.Close()
	s.Close()
}

func TestRefusals(t *testing.T) {
	t.Run("newer identity", func(t *testing.T) {
		dir := t.TempDir()
		s, _ := mustOpen(t, dir)
		if err := s.Save(protocol.Store{Identity: &protocol.Identity{Format: protocol.StoreFormat + 1, Node: "n1"}}); err != nil {
			t.Fatal(err)
		}
		s.Close()
		_, _, err := Open(dir)
		if !errors.Is(err, ErrNewerFormat) || !strings.Contains(err.Error(), "install the version that wrote it") {
			t.Fatal(err)
		}
	})
	t.Run("newer file", func(t *testing.T) {
		dir := t.TempDir()
		s, _ := mustOpen(t, dir)
		err := s.db.Update(func(tx *bbolt.Tx) error {
			return errors.Join(tx.DeleteBucket(bucketLog), putJSON(tx.Bucket(bucketMeta), keyHeader, fileHeader{Format: protocol.StoreFormat + 1}))
		})
		if err != nil {
			t.Fatal(err)
		}
		s.Close()
		if _, _, err := Open(dir); !errors.Is(err, ErrNewerFormat) {
			t.Fatal(err)
		}
	})
	t.Run("hole", func(t *testing.T) {
		dir := t.TempDir()
		s, _ := mustOpen(t, dir)
		defer s.Close()
		entry := func(i uint64) []protocol.Entry { return []protocol.Entry{{Index: i, Data: []byte("x")}} }
		if err := s.Save(protocol.Store{Entries: entry(1)}); err != nil {
			t.Fatal(err)
		}
		if err := s.Save(protocol.Store{Entries: entry(3)}); err == nil {
			t.Fatal("a hole in the log was stored")
		}
		if err := s.Save(protocol.Store{Entries: append(entry(2), entry(4)...)}); err == nil {
			t.Fatal("non-consecutive entries were stored")
		}
		if err := s.Save(protocol.Store{Entries: entry(2)}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestArchiveKeepsTheOldStore(t *testing.T) {
	dir, content := sample(t)
	s, _ := mustOpen(t, dir)
	if err := s.Save(protocol.Store{Aside: true, Reset: true, Identity: &protocol.Identity{Format: 1, Node: "n1"}}); err != nil {
		t.Fatal(err)
	}
	s.Close()
	s, stored := mustOpen(t, dir)
	if d := diff(protocol.Stored{Identity: protocol.Identity{Format: 1, Node: "n1"}}, stored); d != "" {
		t.Errorf("after a reset:\n%s", d)
	}
	copies, err := filepath.Glob(filepath.Join(dir, "aside-0123456789abcdef-*.db"))
	if err != nil || len(copies) != 1 {
		t.Fatalf("copies %v, %v", copies, err)
	}
	if info, err := os.Stat(copies[0]); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	other := t.TempDir()
	if err := os.Rename(copies[0], filepath.Join(other, FileName)); err != nil {
		t.Fatal(err)
	}
	kept, stored := mustOpen(t, other)
	kept.Close()
	if d := diff(content, stored); d != "" {
		t.Errorf("the copy differs:\n%s", d)
	}
	for range maxArchives + 3 {
		if err := s.Save(protocol.Store{Aside: true}); err != nil {
			t.Fatal(err)
		}
	}
	s.Close()
	if copies, _ := filepath.Glob(filepath.Join(dir, "aside-*")); len(copies) != maxArchives {
		t.Errorf("%d copies kept, want %d", len(copies), maxArchives)
	}
}

func TestModesAndMeasure(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	s, stored := mustOpen(t, dir)
	defer s.Close()
	if d := diff(protocol.Stored{}, stored); d != "" {
		t.Errorf("a new store holds:\n%s", d)
	}
	for path, want := range map[string]os.FileMode{dir: 0o700, filepath.Join(dir, FileName): 0o600} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v", path, info.Mode(), err)
		}
	}
	p99, err := s.MeasureCommit(20)
	if err != nil || p99 <= 0 {
		t.Errorf("measured %s, %v", p99, err)
	}
	t.Logf("99th percentile of a commit here: %s", p99)
	if _, err := s.MeasureCommit(0); err == nil {
		t.Error("MeasureCommit(0) returned no error")
	}
}

func TestLeaseFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "run", "lease")
	want := clock.Instant{Boot: 5, Raw: 6, Wall: 7}
	if got := ReadLease(path, "b1"); !got.IsZero() {
		t.Errorf("without a file: %+v", got)
	}
	file := NewLeaseFile(path, "b1")
	defer file.Close()
	write := func(want clock.Instant) {
		t.Helper()
		if err := file.Write(want); err != nil {
			t.Fatal(err)
		}
		if got := ReadLease(path, "b1"); got != want {
			t.Errorf("read %+v, want %+v", got, want)
		}
	}
	write(clock.Instant{Boot: math.MaxInt64, Raw: math.MaxInt64, Wall: math.MaxInt64})
	write(want)
	if err := os.RemoveAll(filepath.Dir(path)); err != nil { // as a cleanup of /run would
		t.Fatal(err)
	}
	write(want)
	// Overwrite a longer file.
	if err := os.WriteFile(path, []byte(strings.Repeat("x", 1000)), 0o600); err != nil {
		t.Fatal(err)
	}
	write(want)
	if got := ReadLease(path, "b2"); !got.IsZero() {
		t.Errorf("after a reboot: %+v", got)
	}
	if got := ReadLease(path, ""); !got.IsZero() {
		t.Errorf("without a boot id: %+v", got)
	}
	negative := fmt.Sprintf(`{"format":%d,"boot_id":"b1","until":{"boot":-1,"raw":5}}`, protocol.StoreFormat)
	ofNewerVersion := fmt.Sprintf(`{"format":%d,"boot_id":"b1","until":{"boot":5,"raw":5}}`, protocol.StoreFormat+1)
	for _, garbage := range []string{"", "{", "null", negative, ofNewerVersion, `{"boot_id":1}`, strings.Repeat("x", 1<<20)} {
		if err := os.WriteFile(path, []byte(garbage), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := ReadLease(path, "b1"); !got.IsZero() {
			t.Errorf("from %.20q: %+v", garbage, got)
		}
	}
}

func BenchmarkSave(b *testing.B) {
	s, _ := mustOpen(b, b.TempDir())
	defer s.Close()
	data := make([]byte, 300)
	i := uint64(0)
	b.ReportAllocs()
	for b.Loop() {
		i++
		if err := s.Save(protocol.Store{HardState: data[:20], Entries: []protocol.Entry{{Index: i, Data: data}}}); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkWriteLease(b *testing.B) {
	path := filepath.Join(b.TempDir(), "lease")
	file := NewLeaseFile(path, "b1")
	defer file.Close()
	b.ReportAllocs()
	for b.Loop() {
		if err := file.Write(clock.Instant{Boot: 1, Raw: 2, Wall: 3}); err != nil {
			b.Fatal(err)
		}
	}
}

package blockdev

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestReadCounters(t *testing.T) {
	const ms = time.Millisecond
	old := Counters{Reads: 1, BytesRead: 3 * 512, ReadTime: 4 * ms, Writes: 5, BytesWritten: 7 * 512, WriteTime: 8 * ms}
	current := old
	current.DiscardTime = 15 * ms
	current.FlushTime = 17 * ms
	for stat, want := range map[string]Counters{
		"":                            {},
		"  1 2 3 4 5 6 7 8 9 10 11\n": old,
		"  1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17\n": current,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "stat"), []byte(stat), 0o644); err != nil {
			t.Fatal(err)
		}
		if got := ReadCounters(dir); got != want {
			t.Errorf("%q gives %+v, want %+v", stat, got, want)
		}
	}
}

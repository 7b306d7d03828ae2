package configfile

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestStamp(t *testing.T) {
	path := filepath.Join(t.TempDir(), "haven.toml")
	synctest.Test(t, func(t *testing.T) {
		var s stamp
		for _, text := range []string{"first", "the second"} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			// A second change may have the time of the first, so the file is read once more when that is over.
			for second, want := range []bool{false, false, false, false, true, true} {
				if got := s.unchanged(path); got != want {
					t.Errorf("%s, after %d s: unchanged is %v", text, second, got)
				}
				time.Sleep(time.Second)
			}
		}
	})
}

package pgconf

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/test/support/capped"
)

func TestLimits(t *testing.T) {
	for name, c := range map[string]struct {
		files      int
		text, want string
	}{
		"depth": {1, "include '0.conf'\n", "0.conf includes itself"},
		"files": {12, "include_dir '.'\n", "more than 1000 files and directories"},
		"size":  {1, "#" + strings.Repeat(" ", 2<<20) + "\ninclude '0.conf'\n", "longer than 16 MiB together"},
	} {
		dir := t.TempDir()
		for i := range c.files {
			if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".conf")), []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		capped.Run(t, func() {
			if _, err := (Settings{}).Read(filepath.Join(dir, "0.conf"), 0); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

package rehearsal

import (
	"os"
	"testing"
)

func TestSettingsFollowOnlyTheTextThatWasRead(t *testing.T) {
	dir := t.TempDir()
	f := Footprint{Read: []string{dir, dir + "/app.conf", dir + "/lib.so"}}
	for _, step := range []struct {
		file, content string
		changes       bool
	}{
		{"app.conf", "one error", true},
		{"app.conf", "one error", false},
		{"unrelated.conf", "text", false},
		{"lib.so", "\x00", false},
		{"app.conf", "another error", true},
	} {
		before := f.Settings()
		must(t, os.WriteFile(dir+"/"+step.file, []byte(step.content), 0o644))
		if changed := f.Settings() != before; changed != step.changes {
			t.Errorf("%+v: changed is %t", step, changed)
		}
	}
}

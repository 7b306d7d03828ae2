package mountinfo

import (
	"strings"
	"testing"
)

func FuzzParse(f *testing.F) {
	f.Add("36 35 98:0 / /srv/a\\040b rw,noatime master:1 - ext4 /dev/sda1 rw\n")
	f.Add("1 2 0:3 / / rw - tmpfs  rw\n\n1 2")
	f.Fuzz(func(t *testing.T, text string) {
		lines := strings.FieldsFunc(text, func(c rune) bool { return c == '\n' })
		if mounts, err := Parse(text); err == nil && len(mounts) != len(lines) {
			t.Errorf("%d lines have become %d mounts", len(lines), len(mounts))
		}
	})
}

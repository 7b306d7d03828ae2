package redact_test

import (
	"testing"

	"haven/config/redact"
)

// The caret of an error needs a masked line of the same length.
func FuzzMask(f *testing.F) {
	f.Add(`params = { password = "ä", url = 'https://a:b@c/d' } # -p x --token=y`)
	f.Fuzz(func(t *testing.T, line string) {
		redact.Text(line)
		if masked := redact.MaskURLs(redact.MaskLine(line)); len(masked) != len(line) {
			t.Errorf("%q has become %q", line, masked)
		}
	})
}

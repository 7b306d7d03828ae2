package setup

import (
	"strings"
	"testing"

	"haven/test/support/capped"
)

func TestSavedFormsAndLimitOfAToken(t *testing.T) {
	for _, input := range []string{"ab", "ab\nc", "\ufeffab\r\n", "\xff\xfea\x00b\x00\r\x00\n\x00"} {
		if token, _ := readToken(strings.NewReader(input)); strings.TrimSpace(token) != "ab" {
			t.Errorf("%q has become %q", input, token)
		}
	}
	capped.Run(t, func() {
		if token, _ := readToken(strings.NewReader(strings.Repeat("a", 1<<20))); len(token) != 4096 {
			t.Errorf("%d bytes have been read", len(token))
		}
	})
}

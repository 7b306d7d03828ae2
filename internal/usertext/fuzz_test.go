package usertext

import (
	"testing"
	"unicode/utf8"
)

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"a", "\xef\xbb\xbf“a”", "\xff\xfea\x00\x00\xd8", "\xfe\xff\x00", "gr\xfc\xdfe"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		text := string(Decode(content))
		if got := Decode(append([]byte("\ufeff"), content...)); string(got) != string(content) {
			t.Errorf("with a mark: %q", got)
		}
		if odd := OddCharacters(text); !utf8.ValidString(odd) || !utf8.ValidString(text) && odd == "" {
			t.Errorf("%q has %q", text, odd)
		}
	})
}

package usertext

import "testing"

func TestDecode(t *testing.T) {
	for content, want := range map[string]string{
		"":                        "",
		"a":                       "a",
		"\xef\xbb\xbfä":           "ä",
		"\xff\xfea\x00\xe4\x00":   "aä",
		"\xfe\xff\x00a\x00\xe4":   "aä",
		"gr\xfc\xdfe":             "gr\xfc\xdfe",
		"a\x00b\x00":              "a\x00b\x00",
		"\xef\xbb\xbfgr\xfc\xdfe": "gr\xfc\xdfe",
	} {
		if got := Decode([]byte(content)); string(got) != want {
			t.Errorf("%q: got %q, want %q", content, got, want)
		}
	}
}

func TestOddCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"killall -0 'a' \"b\"\t": "",
		"Grüße 正常 …":             "",
		"killall –0 –q":          "the typographic dash – (U+2013)",
		"−5":                     "the typographic dash − (U+2212)",
		"“a”":                    "the typographic quote “ (U+201C) and the typographic quote ” (U+201D)",
		"a\u00a0b":               "the special space U+00A0",
		"a\u200bb":               "the invisible character U+200B",
		"a\ufeffb":               "the invisible character U+FEFF",
		"a＝b":                    "the full-width character ＝ (U+FF1D)",
		"\x1b[m":                 "the control character U+001B",
		"gr\xfc\xdfe":            "bytes that are not UTF-8",
		"a\x00b\x00":             "null bytes, as in UTF-16 without a byte order mark",
	} {
		if got := OddCharacters(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

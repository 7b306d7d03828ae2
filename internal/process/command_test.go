package process

import (
	"strings"
	"testing"
)

func TestTail(t *testing.T) {
	for in, want := range map[string]string{
		"":                             "",
		"\n\n":                         "",
		"one":                          "one",
		"1\n2\n3\n4\n":                 "2 | 3 | 4",
		" a \r\n\n b ":                 "a | b",
		strings.Repeat("x", 300):       strings.Repeat("x", 200) + "…",
		strings.Repeat("ä", 150):       strings.Repeat("ä", 100) + "…",
		"x" + strings.Repeat("ä", 150): "x" + strings.Repeat("ä", 99) + "…",
	} {
		if got := (Output{All: in}).Tail(); string(got) != want {
			t.Errorf("%q: got %q, want %q", in, got, want)
		}
	}
}

func TestTailIsPrintable(t *testing.T) {
	if got := (Output{All: "\x1b[1;31mred\x1b[0m\tä\x1b]0;title\a\u009b\u202e\x9b\x00"}).Tail(); got != "red ä]0;title\ufffd" {
		t.Errorf("%q", got)
	}
}

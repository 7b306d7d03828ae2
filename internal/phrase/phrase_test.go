package phrase

import (
	"testing"
	"time"
)

func TestPhrases(t *testing.T) {
	for _, c := range [][2]string{
		{Count(1, "node"), "1 node"},
		{Count(0, "node"), "0 nodes"},
		{Count(2, "witness"), "2 witnesses"},
		{Count(3, "try"), "3 tries"},
		{Count(2, "key"), "2 keys"},
		{Size(int64(10<<30 - 1)), "10239 MiB"},
		{Size(int64(10 << 30)), "10 GiB"},
		{Times(1), "once"},
		{Times(2), "2 times"},
		{And(nil), ""},
		{And([]string{"a"}), "a"},
		{And([]string{"a", "b", "c"}), "a, b and c"},
		{Or([]string{"a", "b"}), "a or b"},
		{Duration(123_456 * time.Nanosecond), "120µs"},
		{Duration(15_400 * time.Microsecond), "15ms"},
		{Duration(1234 * time.Millisecond), "1.2s"},
		{Duration(754_300 * time.Millisecond), "12m34s"},
		{Tenths(754_300 * time.Millisecond), "12m34.3s"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}

func TestTruncate(t *testing.T) {
	for text, want := range map[string]string{"abc": "abc", "abcd": "abc…", "abä": "ab…"} {
		if got := Truncate(text, 3); got != want {
			t.Errorf("Truncate(%q, 3) = %q, want %q", text, got, want)
		}
	}
}

package systemd

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"haven/internal/phrase"
)

func FuzzEnvironment(f *testing.F) {
	f.Add("# comment\nOPTS=\"-a 'b c'\" \\\n -d\n A = 1\n=\n")
	f.Fuzz(func(t *testing.T, text string) {
		for name := range parseEnvironment(text) {
			if strings.ContainsAny(name, "#= \n") {
				t.Errorf("%q is not the name of a variable", name)
			}
		}
	})
}

func FuzzSplitWords(f *testing.F) {
	f.Add(`a "b c" 'd' e\ f; $g #h`, "it's")
	f.Fuzz(func(t *testing.T, text, word string) {
		SplitWords(text)
		if word == "" || !utf8.ValidString(word) || strings.ContainsFunc(word, func(c rune) bool { return c < ' ' }) {
			return
		}
		if got := SplitWords(phrase.Shell("echo", word)); !slices.Equal(got, []string{"echo", word}) {
			t.Errorf("%q has become %q", word, got)
		}
	})
}

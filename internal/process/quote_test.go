package process

import (
	"os/exec"
	"testing"
)

func TestQuote(t *testing.T) {
	for _, word := range []string{"", "n1", "a b", "it's", `it's "$HOME"`, "`id`;\\n"} {
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", "printf %s "+Quote(word)).Output(); err != nil || string(out) != word {
			t.Errorf("%q: %q, %v", word, out, err)
		}
	}
}

func TestQuoteSetsNoVariable(t *testing.T) {
	if got, want := Quote("a=b", "c=d", "e f"), "'a=b' c=d 'e f'"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

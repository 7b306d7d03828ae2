package phrase

import (
	"os/exec"
	"testing"
)

func TestShell(t *testing.T) {
	for _, word := range []string{"", "n1", "a b", "it's", `it's "$HOME"`, "`id`;\\n"} {
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", "printf %s "+Shell(word)).Output(); err != nil || string(out) != word {
			t.Errorf("%q: %q, %v", word, out, err)
		}
	}
}

func TestShellSetsNoVariable(t *testing.T) {
	if got, want := Shell("a=b", "c=d", "e f"), "'a=b' c=d 'e f'"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

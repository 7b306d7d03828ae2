package status

import (
	"testing"

	"haven/cmd/haven/internal/cli"
)

// Long output is cut, so that the verdict does not scroll off the screen.
func TestWatchFitsTheTerminal(t *testing.T) {
	env := &cli.Env{TerminalSize: func() (int, int) { return 5, 10 }}
	for text, want := range map[string]string{
		"1\n2\n3\n4\n":                    "1\n2\n3\n4\n",
		"1\n2\n3\n4\n5\n":                 "1\n2\n3\n… 2 more lines: haven status\n",
		"a line of 20 letters\n2\n3\n":    "a line of 20 letters\n2\n3\n",
		"a line of 20 letters\n2\n3\n4\n": "a line of 20 letters\n2\n… 2 more lines: haven status\n",
	} {
		if got := fitToTerminal(env, text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	env.TerminalSize = func() (int, int) { return 0, 0 } // not known
	if got := fitToTerminal(env, "1\n2\n"); got != "1\n2\n" {
		t.Errorf("%q", got)
	}
}

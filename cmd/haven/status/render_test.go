package status

import (
	"slices"
	"strings"
	"testing"

	"haven/cmd/haven/cli"
	"haven/control/health"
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

// TestManyProblemsWithOneRemedy: they do not hide the one that is different.
func TestManyProblemsWithOneRemedy(t *testing.T) {
	problems := slices.Repeat([]health.Problem{{Group: "g", Headline: "no carrier", Fix: "plug it in"}}, 100)
	text := statusText{env: &cli.Env{}}
	text.writeVerdict(health.Verdict{Problems: append(problems, health.Problem{Headline: "disk full"})})
	if got := text.b.String(); strings.Count(got, "\n") != 6 || !strings.Contains(got, "98 more groups") || !strings.Contains(got, "disk full") {
		t.Error(got)
	}
}

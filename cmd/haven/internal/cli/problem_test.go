package cli

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/problem"
)

func terminal(columns int) *Env {
	return &Env{Terminal: true, TerminalSize: func() (int, int) { return 24, columns }}
}

var longProblem = problem.Problem{
	Level:    problem.Crit,
	Headline: "web has not failed over, and may still be running on n2",
	Cause:    "the data on n2 is Diskless; when it is repaired: haven drbd resync r0 n2",
	Output:   "bind() failed",
	Fix: "check the cables, the switch ports and their load\n" +
		"only if you have verified that n2 is powered off: haven node confirm-fenced n2\n" +
		"on n2: firewall-cmd --permanent --add-port=694/udp; firewall-cmd --reload",
}

func TestProblemIsWrappedOnATerminal(t *testing.T) {
	want := `CRIT: web has not failed over, and may still be
      running on n2
  cause: the data on n2 is Diskless; when it is
           repaired: haven drbd resync r0 n2
 output: bind() failed
    fix: check the cables, the switch ports and
           their load
         only if you have verified that n2 is
           powered off:
           haven node confirm-fenced n2
         on n2:
           firewall-cmd --permanent --add-port=694/udp; firewall-cmd --reload
`
	env := terminal(50)
	if diff := cmp.Diff(want, env.FormatProblem(longProblem)); diff != "" {
		t.Error(diff)
	}
	env.Color = true
	colored := env.FormatProblem(longProblem)
	if colored == want || colorPattern.ReplaceAllString(colored, "") != want {
		t.Errorf("colors are missing, or change the layout:\n%s", colored)
	}
}

func TestNoWidthBreaksACommand(t *testing.T) {
	for columns := range 120 {
		text := terminal(columns).FormatProblem(longProblem)
		for _, command := range []string{"haven drbd resync r0 n2\n", "haven node confirm-fenced n2\n",
			"firewall-cmd --permanent --add-port=694/udp; firewall-cmd --reload\n"} {
			if !strings.Contains(text, command) {
				t.Fatalf("%d columns break %q:\n%s", columns, command, text)
			}
		}
	}
}

func TestPipedProblemIsNotWrapped(t *testing.T) {
	env := terminal(50)
	env.Terminal = false
	if text := env.FormatProblem(longProblem); strings.Count(text, "\n") != 6 {
		t.Error(text)
	}
}

func TestColorsKeepATableAligned(t *testing.T) {
	var b strings.Builder
	env := &Env{Out: &b, Color: true}
	env.PrintTable([]string{"STATE", "NODE"}, []string{env.Paint(problem.OK, "up"), "n1"})
	if got := colorPattern.ReplaceAllString(b.String(), ""); got != "STATE  NODE\nup     n1\n" {
		t.Errorf("got %q", got)
	}
}

package standard

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/config"
	"haven/problem"
)

// TestProblems: problems that agents find are shown with their position, like the
// file's own errors.
func TestProblems(t *testing.T) {
	r, err := Source{File: "haven.toml", RunDir: t.TempDir(), Text: `cluster = "office"
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
[groups]
web = "n1 10.0.0.100/24 Dleay::1 db exec::/usr/bin/no-such exec::/etc/passwd exec::/bin/true"
[resources.db]
agent = "exec"
params = { comand = "sleep 1" }
`}.Read()
	var mistakes problem.List
	if !errors.As(err, &mistakes) || r == nil {
		t.Fatalf("%v", err)
	}
	var got []string
	for _, p := range append(r.Warnings, mistakes...) {
		got = append(got, p.String())
	}
	want := []string{
		`haven.toml:6: web/Dleay: agent "Dleay": no such agent: ` +
			`it is not a native agent, and was not found in /etc/ha.d/resource.d, /etc/init.d; did you mean Delay?
    web = "n1 10.0.0.100/24 Dleay::1 db exec::/usr/bin/no-such exec::/etc/passwd exec::/bin/true"
                            ^^^^^^^^`,
		`haven.toml:6: web/exec: /usr/bin/no-such was not found on this node
    web = "n1 10.0.0.100/24 Dleay::1 db exec::/usr/bin/no-such exec::/etc/passwd exec::/bin/true"
                                        ^^^^^^^^^^^^^^^^^^^^^^`,
		`haven.toml:6: web/exec-2: exec: /etc/passwd is not executable: chmod +x /etc/passwd
    web = "n1 10.0.0.100/24 Dleay::1 db exec::/usr/bin/no-such exec::/etc/passwd exec::/bin/true"
                                                               ^^^^^^^^^^^^^^^^^`,
		`haven.toml:7: web/db: exec: comand = "sleep 1": unknown parameter; known: command, user, directory, settle, stop_wait, log
    [resources.db]
    ^^^^^^^^^^^^^^`,
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

// TestEveryProblemHasACode: that holds for the errors and warnings of the syntax, the rules and the agents.
func TestEveryProblemHasACode(t *testing.T) {
	const head = "cluster = 'c'\n[nodes]\nn1 = ['10.0.0.11']\nn2 = ['10.0.0.12']\n[groups]\n"
	for _, text := range []string{
		"cluster = ", "colour = 1\n" + head, head + "web = 'n1 Delay::x'", head + "web = 'n1 no-such-agent answer::80 mongod'",
		head + "a = 'n1 drbddisk::r0'\nb = 'n1 drbddisk::r0'",
	} {
		r, err := Source{File: "haven.toml", Text: text, Node: "n1", RunDir: t.TempDir()}.Read()
		found, _ := errors.AsType[problem.List](err)
		if r != nil {
			found = append(found, r.Warnings...)
		}
		if len(found) == 0 {
			t.Errorf("no problem in %q: %v", text, err)
		}
		for _, p := range found {
			if !p.Code.Known() || p.Level == problem.OK && p.Code != config.Consequence {
				t.Errorf("code %q, level %v: %s", p.Code, p.Level, p.Headline)
			}
		}
	}
}

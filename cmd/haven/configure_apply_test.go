package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/agents"
	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/config"
	"haven/control"
	"haven/problem"
)

const newDigest = "55aa0c1d22e3f401"

// applying makes the daemon answer apply requests as if it had checked the file, and
// records them. After a request that is no dry run, each read of the status advances to the
// next step of after.
func applying(x *clitest.Fixture, changes []api.Transition, after ...func(s *api.Status)) *[]control.ApplyRequest {
	var got []control.ApplyRequest
	x.Daemon.Versions = []api.ConfigVersion{{Number: 7, Digest: newDigest}}
	x.Daemon.ApplyFunc = func(_ context.Context, by string, a control.ApplyRequest) (control.Applied, error) {
		got = append(got, a)
		out := control.Applied{DryRun: a.DryRun, Base: clitest.Office().Digest, Digest: newDigest}
		switch {
		case by == "":
			return out, fmt.Errorf("nobody gave the order")
		case strings.Contains(a.Text, "deadtme"):
			out.Code, out.Text = api.CodeBadConfig, a.File+" has errors: nothing was changed"
			out.Errors = problem.List{
				{Code: config.Invalid, Level: problem.Crit,
					File: a.File, Line: 2, Excerpt: `deadtme = "3s"`, Column: 1, Length: 7,
					Headline: `unknown key "deadtme"`, Fix: "deadtime"},
			}
			return out, nil
		case a.Text == "same":
			out.Digest = out.Base
			out.Version = 6
			out.RequestResult = api.RequestResult{Text: "nothing has changed", Unchanged: true}
			return out, nil
		}
		if strings.Contains(a.Text, "ngnix") {
			out.MissingDependencies = problem.List{agents.Lack("web", "n1", `ngnix: agent "ngnix": no such agent; did you mean nginx?`)}
		}
		out.Changed = true
		out.Diff = []config.Change{
			{Kind: config.ChangeSettings, What: "failback_delay: 0s → 1m"},
			{Kind: config.ChangeAdded, Group: "mail", What: "group mail added: n1 10.0.0.102"},
		}
		if len(changes) > 0 && changes[0].What == api.TransitionStop && !strings.Contains(a.Text, "strand") {
			out.Diff = append(out.Diff, config.Change{Kind: config.ChangeRemoved, Group: "web", What: "group web removed"})
		}
		for _, l := range out.MissingDependencies {
			out.Diff = append(out.Diff, config.Change{Kind: config.ChangeChanged, Group: l.Group, What: "group " + l.Group + " changed"})
		}
		out.RequestResult = api.RequestResult{Text: "done", Index: 300, Changes: changes}
		if !a.DryRun {
			go func() {
				<-x.Daemon.Read()
				for i, f := range after {
					s := clitest.Office()
					s.Index = 300
					f(&s)
					if i < len(after)-1 {
						x.Daemon.Show(s)
					} else {
						x.Daemon.Set(s)
					}
				}
			}()
		}
		return out, nil
	}
	for len(x.Daemon.Read()) > 0 {
		<-x.Daemon.Read()
	}
	return &got
}

func TestApply(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("haven.toml", "deadtime")
	write("same.toml", "same")
	write("bad.toml", "deadtme")
	pending := func(s *api.Status) { s.Pending, s.Nodes[1].State = newDigest, "offline" }
	inForce := func(s *api.Status) {
		s.Digest = newDigest
		clitest.Group(s, "db").Name = "mail"
	}
	removed := func(s *api.Status) {
		inForce(s)
		s.Groups = slices.DeleteFunc(s.Groups, func(g api.GroupStatus) bool { return g.Name == "web" })
	}
	overtaken := func(s *api.Status) { s.Digest = "00000000" }
	start := []api.Transition{{Group: "mail", What: "start", To: "n1", Text: "mail will start on n1, or be adopted where it is already running"}}
	joining := append(slices.Clone(start), api.Transition{What: "join", To: "n3",
		Text: "n3 will join the cluster when havend starts there with this file and the cluster key"})
	stop := append([]api.Transition{{Group: "web", What: "stop", From: "n2", Text: "web will be stopped on n2 and removed"}}, start...)

	var b strings.Builder
	for _, c := range []struct {
		command, typed string
		changes        []api.Transition
		after          []func(*api.Status)
		code, asked    int
	}{
		{"configure apply --dry-run haven.toml", "", start, nil, 0, 1},
		{"configure apply haven.toml", "", start, []func(*api.Status){inForce}, 0, 2},
		{"configure apply --from 1af8c87507d39a49 --to 55aa0c1d22e3f401 haven.toml", "", start, []func(*api.Status){inForce}, 0, 2},
		{"configure apply --from 1af8c87507d39a49 --to 00000000 haven.toml", "", start, nil, 75, 1},
		{"configure apply haven.toml", "", joining, []func(*api.Status){pending, inForce}, 0, 2},
		{"configure apply haven.toml --timeout 15s", "", joining, []func(*api.Status){pending}, 124, 2},
		{"configure apply haven.toml", "", joining, []func(*api.Status){pending, overtaken}, 1, 2},
		{"configure apply haven.toml", "", stop, nil, 107, 1},
		{"configure apply haven.toml", "no\n", stop, nil, 1, 1},
		{"configure apply haven.toml", "yes\n", stop, []func(*api.Status){removed}, 0, 2},
		{"configure apply haven.toml --force", "", stop, []func(*api.Status){removed}, 0, 2},
		{"configure apply --no-wait haven.toml", "", start, nil, 0, 2},
		{"configure apply same.toml", "", nil, nil, 0, 2},
		{"configure apply --exit-code same.toml", "", nil, nil, 0, 2},
		{"configure apply --exit-code haven.toml", "", start, []func(*api.Status){inForce}, 2, 2},
		{"configure apply --exit-code --dry-run haven.toml", "", start, nil, 2, 1},
		{"configure apply --exit-code haven.toml --timeout 15s", "", joining, []func(*api.Status){pending}, 124, 2},
		{"configure apply bad.toml", "", nil, nil, 78, 1},
		{"configure apply none.toml", "", nil, nil, 66, 0},
		{"--json configure apply same.toml", "", nil, nil, 0, 2},
		{"--json configure apply haven.toml", "", start, []func(*api.Status){inForce}, 0, 2},
		{"--json configure apply bad.toml", "", nil, nil, 78, 1},
	} {
		x := clitest.NewFixture(t, clitest.Office())
		x.Typed = c.typed
		if c.code == int(api.CodeTimeout) {
			x.TimesOutAt = "pending: "
		}
		got := applying(x, c.changes, c.after...)
		words := strings.Fields(c.command)
		for i, w := range words {
			if strings.HasSuffix(w, ".toml") {
				words[i] = filepath.Join(dir, w)
			}
		}
		text, code := x.Haven(t, words...)
		if code != c.code || len(*got) != c.asked {
			t.Errorf("%s: exit code %d and %d requests, want %d and %d:\n%s", c.command, code, len(*got), c.code, c.asked, text)
		}
		for i, a := range *got {
			if a.DryRun != (i == 0) || a.Text == "" || i == 1 && a.Base != clitest.Office().Digest {
				t.Errorf("%s: request %d is %+v", c.command, i, a)
			}
		}
		if strings.HasPrefix(c.command, "--json") {
			var v map[string]any
			if err := json.Unmarshal([]byte(text), &v); err != nil || v["changed"] != strings.Contains(c.command, "haven.toml") {
				t.Errorf("%s: %v:\n%s", c.command, err, text)
			}
		}
		if c.typed != "" {
			b.WriteString("(on a terminal, " + strings.TrimSpace(c.typed) + " is typed)\n")
		}
		fmt.Fprintf(&b, "$ haven %s\n%s", c.command, strings.ReplaceAll(text, dir+"/", ""))
		if code != 0 {
			fmt.Fprintf(&b, "[exit code %d]\n", code)
		}
	}
	clitest.Golden(t, "apply", b.String())
}

// TestApplyATypingError: changing a running group so that it cannot run on this node needs
// --force. The command then warns about each node that lacks something.
func TestApplyATypingError(t *testing.T) {
	file := filepath.Join(t.TempDir(), "haven.toml")
	if err := os.WriteFile(file, []byte("ngnix"), 0o600); err != nil {
		t.Fatal(err)
	}
	restart := []api.Transition{{Group: "web", What: "restart", From: "n2", To: "n2", Text: "web will restart on n2: its resources change"}}
	x := clitest.NewFixture(t, clitest.Office())
	got := applying(x, restart)
	text, code := x.Haven(t, "configure", "apply", file)
	if code != int(api.CodeUnsafe) || len(*got) != 1 ||
		!strings.Contains(text, "Group web is running, but as defined in "+file+" it could not run on n1: ngnix: agent") {
		t.Errorf("exit code %d after %d requests:\n%s", code, len(*got), text)
	}

	x = clitest.NewFixture(t, clitest.Office())
	applying(x, restart, func(s *api.Status) {
		s.Digest = newDigest
		clitest.Group(s, "web").Why = []api.Reason{{Node: "n2", Code: "owner", Text: "it runs here"},
			clitest.ReasonOn("n1", "lacks", "it cannot run", "ngnix is missing")}
	})
	text, code = x.Haven(t, "configure", "apply", "--force", file)
	if code != 0 || !strings.Contains(text, "warning: web: it cannot run on n1: ngnix is missing\n") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}

func TestApplyFromStandardInput(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	got := applying(x, nil)
	x.Typed = "same"
	if text, code := x.Haven(t, "configure", "apply", "-"); code != 0 || len(*got) != 2 || (*got)[0].File != "standard input" || (*got)[0].Text != "same" {
		t.Errorf("%d %q: %+v", code, text, *got)
	}
	x.Typed = strings.Repeat("#", config.MaxFileSize+1)
	if text, code := x.Haven(t, "configure", "apply", "-"); code != 1 || !strings.Contains(text, "more than") || len(*got) != 2 {
		t.Errorf("a file that is too large: %d %q", code, text)
	}
}

func TestApplyReportsAStrandedGroup(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	applying(x, []api.Transition{{Group: "web", What: api.TransitionStop, From: "n2", Text: "web will stop on n2"}}, func(s *api.Status) {
		s.Digest = newDigest
		clitest.SetUnplaced(clitest.Group(s, "web"), clitest.ReasonOn("n1", "apart", "it cannot run", "db is there"))
	})
	x.Typed = "strand"
	if text, code := x.Haven(t, "configure", "apply", "--yes", "-"); code != int(api.CodeUnsatisfied) || !strings.Contains(text, "no node can run web") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}

// The group never starts, so only the options end these waits.
func TestApplyWaitsAsOtherCommands(t *testing.T) {
	for _, c := range []struct {
		hook, flag string
		code       int
	}{{"start", "--yes", 0}, {"", "--wait=1", 124}, {"start", "--wait=100ms", 124}, {"", "--timeout=-1s", int(api.CodeUsage)}} {
		t.Setenv("HAVEN_HOOK", c.hook)
		x := clitest.NewFixture(t, clitest.Office())
		applying(x, []api.Transition{{Group: "web", What: api.TransitionRestart}}, func(s *api.Status) {
			s.Digest = newDigest
			clitest.Group(s, "web").State = api.GroupStarting
		})
		x.Typed = "deadtime"
		if text, code := x.Haven(t, "configure", "apply", c.flag, "-"); code != c.code {
			t.Errorf("%+v: exit code %d:\n%s", c, code, text)
		}
	}
}

func TestGuardsOfApplyWithoutAFile(t *testing.T) {
	source := filepath.Join(t.TempDir(), "haven.toml")
	if err := os.WriteFile(source, []byte("same"), 0o600); err != nil {
		t.Fatal(err)
	}
	digest := clitest.Office().Digest
	for _, c := range []struct {
		flags                string
		heartbeat, unchanged bool
		code, reloads        int
	}{
		{"--exit-code", true, false, 2, 1},
		{"--exit-code", true, true, 0, 1},
		{"--exit-code", false, true, 0, 1},
		{"--from " + digest, true, false, int(api.CodeUsage), 0},
		{"--to " + newDigest, true, false, int(api.CodeUsage), 0},
		{"--from " + digest + " --to " + newDigest, false, true, 75, 0}, // the edit was reverted after the dry run
	} {
		x := clitest.NewFixture(t, clitest.Office())
		applying(x, nil)
		x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
			return control.Configuration{Digest: digest, FileBase: digest, Source: source, Heartbeat: c.heartbeat}, nil
		}
		reloads := 0
		x.Daemon.ReloadFunc = func(context.Context, string, bool) (control.Reloaded, error) {
			reloads++
			return control.Reloaded{Text: "reloaded", Unchanged: c.unchanged}, nil
		}
		if text, code := x.Haven(t, strings.Fields("configure apply "+c.flags)...); code != c.code || reloads != c.reloads {
			t.Errorf("%+v: exit code %d after %d reloads:\n%s", c, code, reloads, text)
		}
	}
}

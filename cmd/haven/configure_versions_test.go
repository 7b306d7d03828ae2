package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/config/haventoml"
	"haven/control"
	"haven/control/controltest"
)

// versioned is a daemon that keeps versions as the cluster does.
type versioned struct {
	*clitest.Fixture
	file    api.FileState
	changes []api.Transition // of every preview
}

func newVersioned(t *testing.T) *versioned {
	x := &versioned{Fixture: clitest.NewFixture(t, clitest.Office())}
	x.store("", control.ApplyRequest{Text: clitest.SmallConfig})
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		v := x.active()
		return control.Configuration{Digest: v.Digest, Text: v.Text, Source: "/etc/haven/haven.toml", FileState: x.file}, nil
	}
	x.Daemon.ApplyFunc = func(_ context.Context, _ string, a control.ApplyRequest) (control.Applied, error) {
		return x.store("alice", a), nil
	}
	return x
}

func (x *versioned) active() api.ConfigVersion { return x.Daemon.Versions[len(x.Daemon.Versions)-1] }

func (x *versioned) store(by string, a control.ApplyRequest) control.Applied {
	loaded, err := haventoml.Parse(a.File, []byte(a.Text))
	if err != nil {
		return control.Applied{Code: api.CodeBadConfig, Text: a.File + " has errors: nothing was changed"}
	}
	out := control.Applied{Changes: x.changes, Changed: true, DryRun: a.DryRun, Base: a.Base, Digest: loaded.Digest}
	v := api.ConfigVersion{Number: len(x.Daemon.Versions) + 1, Digest: loaded.Digest, Text: a.Text, By: by, Node: "n1", Timestamp: controltest.Now.UnixMilli()}
	if v.Number > 1 {
		old, _ := haventoml.Parse("", []byte(x.active().Text))
		out.Diff = haventoml.Diff(&old.Cluster, &loaded.Cluster)
	}
	for _, change := range out.Diff {
		v.Changes = append(v.Changes, change.What)
	}
	if !a.DryRun {
		x.Daemon.Versions = append(x.Daemon.Versions, v)
		s := clitest.Office()
		s.Digest = v.Digest
		x.Daemon.Set(s)
	}
	return out
}

const mailLine = "mail = \"n1 10.0.0.102/24\"\n"

var digestPattern = regexp.MustCompile(`\b[0-9a-f]{16}\b`)

func TestHistoryAndRollback(t *testing.T) {
	x := newVersioned(t)
	x.Daemon.DiscardEditsFunc = func(context.Context) (api.RequestResult, error) {
		x.file = ""
		return api.RequestResult{Text: "the configuration file on n1 matches the active configuration"}, nil
	}
	text := x.Show(t, "configure rollback")
	x.store("bob", control.ApplyRequest{Text: "failback_delay = \"1m\"\n" + clitest.SmallConfig + mailLine})
	text += x.Show(t, "configure rollback --dry-run", "configure rollback", "configure history", "--json configure history", "configure show 2",
		"configure diff 2", "configure diff 1 3", "configure diff 1 2", "configure show 9", "configure rollback latest")
	if x.active().Text != clitest.SmallConfig {
		t.Errorf("after the rollback the configuration is\n%s", x.active().Text)
	}

	x.file = api.FileEdited
	text += x.Show(t, "configure rollback", "configure rollback current")
	x.changes = []api.Transition{{What: api.TransitionLeave, From: "n2", Text: "n2 leaves the cluster"}}
	text += x.Show(t, "configure rollback 2")
	if x.active().Number != 3 {
		t.Errorf("a refused rollback has made version %d", x.active().Number)
	}
	clitest.Golden(t, "versions", digestPattern.ReplaceAllString(text, newDigest))
}

func TestRollbackCancelsAPendingChange(t *testing.T) {
	x := newVersioned(t)
	x.store("bob", control.ApplyRequest{Text: clitest.SmallConfig + mailLine})
	s := clitest.Office()
	s.Digest = x.active().Digest
	s.Pending = newDigest
	x.Daemon.Set(s)
	if text, code := x.Haven(t, "configure", "delete", "mail"); code != 75 || !strings.Contains(text, "cancel it: haven configure rollback") {
		t.Errorf("delete: exit code %d:\n%s", code, text)
	}
	text, code := x.Haven(t, "configure", "rollback")
	if code != 0 || !strings.Contains(text, "cancels the pending configuration "+newDigest) || x.active().Digest != s.Digest {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}

// useEditor makes a shell script the editor. The file is $1.
func useEditor(t *testing.T, script string) {
	t.Setenv("VISUAL", "")
	t.Setenv("EDITOR", "edit() { "+script+"; }; edit")
}

// drafts returns the saved edits, and checks that they are private.
func drafts(t *testing.T) []string {
	paths, _ := filepath.Glob(os.Getenv("XDG_STATE_HOME") + "/haven-edits/*")
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
			t.Errorf("%s is not private: %v", path, err)
		}
	}
	return paths
}

func TestEdit(t *testing.T) {
	addMail := fmt.Sprintf(`printf '%s' >>"$1"`, mailLine)
	for _, c := range []struct {
		name, editor, typed, flag string
		code, versions            int
		saved                     bool
		want                      string
	}{
		{"in a script", addMail, "", "", 0, 2, false, "+ group mail added"},
		{"confirmed", addMail, "y\n", "", 0, 2, false, "Apply these changes? [y/N]"},
		{"declined", addMail, "n\n", "", 1, 1, true, "canceled"},
		{"dry run", addMail, "", "--dry-run", 0, 1, true, "would change"},
		{"untouched", "true", "", "", 0, 1, false, "nothing has changed"},
		{"comment", `echo '# mine' >>"$1"`, "", "", 0, 2, false, "only comments"},
		{"error", `echo typo >>"$1"`, "", "", 78, 1, true, "has errors"},
		{"error at a terminal", `echo typo >>"$1"`, "n\n", "", 78, 1, true, "Edit it again? [y/N]"},
		{"second round", `if grep -q typo "$1"; then sed -i s/typo/#/ "$1"; else echo typo >>"$1"; fi`, "y\n", "--force", 0, 2, false, "is active"},
		{"editor fails", addMail + "; false", "", "", 1, 1, true, "failed (exit status 1)"},
		{"editor fails at once", "false", "", "", 1, 1, false, "failed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv("XDG_STATE_HOME", t.TempDir())
			useEditor(t, c.editor)
			x := newVersioned(t)
			x.Typed = c.typed
			text, code := x.Haven(t, strings.Fields("configure edit "+c.flag)...)
			saved := drafts(t)
			if code != c.code || !strings.Contains(text, c.want) || x.active().Number != c.versions || (len(saved) == 1) != c.saved {
				t.Fatalf("exit code %d, version %d, drafts %v:\n%s", code, x.active().Number, saved, text)
			}
			if c.saved && !strings.Contains(text, "To continue: haven configure edit --resume ") {
				t.Errorf("no word of the saved edit:\n%s", text)
			}
		})
	}
}

func TestEditMeetsANewComment(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	x := newVersioned(t)
	useEditor(t, fmt.Sprintf(`printf '%s' >>"$1"`, mailLine))
	configuration := x.Daemon.ConfigurationFunc
	x.Daemon.ConfigurationFunc = func(ctx context.Context) (control.Configuration, error) {
		if len(drafts(t)) == 1 && x.active().Number == 1 {
			x.store("bob", control.ApplyRequest{Text: "# ask bob first\n" + clitest.SmallConfig})
		}
		return configuration(ctx)
	}
	if text, code := x.Haven(t, "configure", "edit"); code != 75 || !strings.Contains(text, "comments or layout") || len(drafts(t)) != 1 {
		t.Fatalf("exit code %d:\n%s", code, text)
	}
}

// An edit undoes a concurrent change only after the operator has been told of it, and has agreed.
func TestEditMeetsAnotherChange(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	x := newVersioned(t)
	useEditor(t, fmt.Sprintf(`printf '%s' >>"$1"`, mailLine))
	configuration := x.Daemon.ConfigurationFunc
	x.Daemon.ConfigurationFunc = func(ctx context.Context) (control.Configuration, error) {
		if len(drafts(t)) == 1 && x.active().Number == 1 {
			x.store("bob", control.ApplyRequest{Text: "failback_delay = \"1m\"\n" + clitest.SmallConfig})
		}
		return configuration(ctx)
	}
	const told = "version 2, by bob on n1: failback_delay: 0s → 1m"
	if text, code := x.Haven(t, "configure", "edit"); code != 75 || !strings.Contains(text, told) || len(drafts(t)) != 1 {
		t.Fatalf("exit code %d:\n%s", code, text)
	}

	draft := drafts(t)[0]
	useEditor(t, "true")
	if text, _ := x.Haven(t, "configure", "edit"); !strings.Contains(text, "unfinished edit") {
		t.Errorf("a new edit does not mention the old one:\n%s", text)
	}
	if text, code := x.Haven(t, "configure", "edit", "--resume", draft); code != 107 || !strings.Contains(text, told) {
		t.Fatalf("resumed without confirmation: exit code %d:\n%s", code, text)
	}
	x.Typed = "yes\n"
	text, code := x.Haven(t, "configure", "edit", "--resume", draft)
	if code != 0 || !strings.HasSuffix(x.active().Text, mailLine) || len(drafts(t)) != 0 {
		t.Errorf("resumed: exit code %d:\n%s", code, text)
	}
}

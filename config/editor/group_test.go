package editor

import (
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"haven/config/haventoml"
	"haven/internal/tomltext"

	"github.com/BurntSushi/toml"
	"github.com/google/go-cmp/cmp"
)

const editPrefix = "cluster = 'a' # ours\nnodes = { n1 = ['10.0.0.11'] }\n"

func isValid(text string) bool {
	_, err := haventoml.Parse("haven.toml", []byte(text))
	return err == nil
}

// groupForms has the rest of a file, and the same after group web has been set to "n1 new", or removed.
var groupForms = []struct{ name, text, set, removed string }{
	{"no groups", "", "\n[groups]\nweb = \"n1 new\"\n", ""},
	{"no last line break", "[groups]", "[groups]\nweb = \"n1 new\"", "[groups]"},
	{"before another table",
		"[groups]\n  db = 'n1 db' # x\n\n# y\n[watchdog]\n",
		"[groups]\n  db = 'n1 db' # x\n  web = \"n1 new\"\n\n# y\n[watchdog]\n",
		"[groups]\n  db = 'n1 db' # x\n\n# y\n[watchdog]\n"},
	{"only tables",
		"[groups.db]\nline = 'n1 db'\n",
		"[groups.db]\nline = 'n1 db'\n\n[groups]\nweb = \"n1 new\"\n",
		"[groups.db]\nline = 'n1 db'\n"},
	{"quoted key",
		"[groups]\n# x\n'web'  = 'n1 old'  # y\n\"web.2\" = 'n1 db'\n",
		"[groups]\n# x\n'web'  = \"n1 new\"  # y\n\"web.2\" = 'n1 db'\n",
		"[groups]\n# x\n\"web.2\" = 'n1 db'\n"},
	{"several lines", "[groups]\nweb = '''\nn1\n old''' # x\n", "[groups]\nweb = \"n1 new\" # x\n", "[groups]\n"},
	{"inline table",
		"[groups]\nweb = { nodes = ['n1'], line = 'n1 old' }\n",
		"[groups]\nweb = { nodes = ['n1'], line = \"n1 new\" }\n",
		"[groups]\n"},
	{"sub-tables",
		"\n[groups.web]\nline = 'n1 old'\n\n# x\n[watchdog]\n\n[groups . \"web\".hooks]\nstart = '/bin/true'\n",
		"\n[groups.web]\nline = \"n1 new\"\n\n# x\n[watchdog]\n\n[groups . \"web\".hooks]\nstart = '/bin/true'\n",
		"\n# x\n[watchdog]\n"},
	{"inline, empty", "groups = {}\n", "groups = { web = \"n1 new\" }\n", "groups = {}\n"},
	{"inline, first",
		"groups = { web = 'n1 old', db = 'n1 db' }\n",
		"groups = { web = \"n1 new\", db = 'n1 db' }\n",
		"groups = { db = 'n1 db' }\n"},
	{"inline, last",
		"groups = { db = 'n1 db', web = { line = 'n1 old' } }\n",
		"groups = { db = 'n1 db', web = { line = \"n1 new\" } }\n",
		"groups = { db = 'n1 db' }\n"},
	{"resources",
		"[groups]\nweb = 'n1 old'\n[resources.old]\nagent = 'x'\n[resources.old.params]\na = 'b'\n[resources.z]\nagent = 'z'\n",
		"[groups]\nweb = \"n1 new\"\n[resources.old]\nagent = 'x'\n[resources.old.params]\na = 'b'\n[resources.z]\nagent = 'z'\n",
		"[groups]\n[resources.z]\nagent = 'z'\n"},
}

func TestEditGroupKeepsLayout(t *testing.T) {
	unix := func(rest string) string { return editPrefix + rest }
	windows := func(rest string) string { return "\ufeff" + strings.ReplaceAll(unix(rest), "\n", "\r\n") }
	for _, file := range []func(string) string{unix, windows} {
		for _, c := range groupForms {
			if got, err := SetGroup(file(c.text), "web", "n1 new"); got != file(c.set) || !isValid(got) {
				t.Errorf("%s: set: %q, %v", c.name, got, err)
			}
			if got, _, _ := RemoveGroup(file(c.text), "web"); got != file(c.removed) {
				t.Errorf("%s: removed: %q", c.name, got)
			}
		}
	}
}

func TestRemoveGroupKeepsSharedResources(t *testing.T) {
	got, removed, _ := RemoveGroup("[groups]\na = 'n1 own mail'\nb = 'n1 mail'\n[resources.own]\n[resources.mail]\n", "a")
	if got != "[groups]\nb = 'n1 mail'\n[resources.mail]\n" || !slices.Equal(removed, []string{"own"}) {
		t.Errorf("removed %v, left %q", removed, got)
	}
}

func TestTableOfExportsGoesWithTheLastOne(t *testing.T) {
	const text = "[groups]\nfiles = 'n1 nfs::/a::* nfs::/b::* cron'\n[resources.nfs]\n[resources.cron]\n"
	if _, removed, err := RemoveGroup(text, "files"); !slices.Equal(removed, []string{"nfs", "cron"}) {
		t.Errorf("removed %q, %v", removed, err)
	}
	one, _ := RemoveResource(text, "files", "nfs::/a::*")
	none, err := RemoveResource(one, "files", "nfs::/b::*")
	if err != nil || !strings.Contains(one, "[resources.nfs]") || strings.Contains(none, "nfs") {
		t.Errorf("got %q, and then %q, %v", one, none, err)
	}
}

func TestRequireWatchdog(t *testing.T) {
	for text, want := range map[string]string{
		"": "\n[watchdog]\ntimeout = \"5s\"\n",
		"[watchdog]\nmode = 'off'\ntimeout = '9s'\n": "[watchdog]\nmode = \"required\"\ntimeout = '9s'\n",
	} {
		if got := RequireWatchdog(editPrefix+text, 5*time.Second); got != editPrefix+want {
			t.Errorf("%q has become %q", text, got)
		}
	}
}

// decodeGroups returns the groups of a file, and all its other values.
func decodeGroups(t *testing.T, text string) (groups, rest map[string]any) {
	t.Helper()
	if _, err := toml.Decode(text, &rest); err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	groups, ok := rest["groups"].(map[string]any)
	if !ok {
		groups = map[string]any{}
	}
	delete(rest, "groups")
	return groups, rest
}

// An edit changes no other value, whatever the layout, the name and the line.
func FuzzEditGroup(f *testing.F) {
	for _, c := range groupForms {
		f.Add(c.text, "web", "n1 new")
		f.Add(c.text, "a.b", "\"\n[quorum]\\")
	}
	f.Add("groups = {\n db = 'n1 db', # x\n web = 'n1 old' # y\n}", "web", "n1 new")
	f.Fuzz(func(t *testing.T, text, name, line string) {
		text = editPrefix + text
		if !isValid(text) || !utf8.ValidString(name) || !utf8.ValidString(line) {
			return
		}
		if k, _ := keyAt(text, []string{"groups", name, "line"}); k.has(line) || !tomltext.Fits(line) {
			return // SetGroup keeps or chooses the spaces of such a line
		}
		wantGroups, wantRest := decodeGroups(t, text)
		check := func(edited string) {
			groups, rest := decodeGroups(t, edited)
			if diff := cmp.Diff(wantGroups, groups) + cmp.Diff(wantRest, rest); diff != "" {
				t.Fatalf("%q:\n%s", edited, diff)
			}
		}

		if table, ok := wantGroups[name].(map[string]any); ok {
			table["line"] = line
		} else {
			wantGroups[name] = line
		}
		edited, _ := SetGroup(text, name, line)
		check(edited)
		if again, _ := SetGroup(edited, name, line); again != edited {
			t.Errorf("repeating the edit turns %q into %q", edited, again)
		}

		delete(wantGroups, name)
		edited, removed, _ := RemoveGroup(edited, name)
		if len(removed) > 0 {
			return
		}
		check(edited)
	})
}

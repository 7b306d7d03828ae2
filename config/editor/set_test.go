package editor

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"haven/config"
	"haven/config/haventoml"
)

// edit applies KEY=VALUE, KEY+=VALUE or KEY-=VALUE, or unsets a KEY.
func edit(text, change string) (string, Key, error) {
	name, value, isSet := strings.Cut(change, "=")
	k, err := FindKey(text, new(config.Cluster), strings.TrimRight(name, "+-"))
	switch {
	case err != nil:
	case !isSet:
		text, err = Unset(text, k.Path...)
	case strings.HasSuffix(name, "+"):
		text, err = Add(text, value, k.Path...)
	case strings.HasSuffix(name, "-"):
		text, err = Remove(text, value, k.Path...)
	default:
		text, err = Set(text, value, k.Path...)
	}
	return text, k, err
}

const (
	pool     = "[ipvs.d]\nvirtual = '10.0.0.100:80'\n"
	twoLines = "servers = [\n  '10.0.0.21:80 weight=2', # a\n  '10.0.0.22:80', # b\n]\n"
)

// edits has the rest of a file, a change, and the result.
var edits = []struct{ text, change, want string }{
	{"# x\n[groups]\n", "deadtime=3s", "deadtime = \"3s\"\n# x\n[groups]\n"},
	{"deadtime  = '2s' # x\n", "deadtime=3s", "deadtime  = \"3s\" # x\n"},
	{"deadtime = '3s'\n", "deadtime=3s", "deadtime = '3s'\n"},
	{"", "ping=10.0.0.1, 10.0.0.2", "ping = [\"10.0.0.1\", \"10.0.0.2\"]\n"},
	{"ping = ['10.0.0.1', '10.0.0.2']\n", "ping-=10.0.0.1", "ping = ['10.0.0.2']\n"},
	{"ping = ['10.0.0.1', '10.0.0.2']\n", "ping-=10.0.0.2,10.0.0.1", ""},
	{"[watchdog]\ntimeout = '5s'\n", "watchdog.timeout", "[watchdog]\n"},
	{"[groups]\na = 'n1 a' # x\nb = 'n1 b'\n", "groups.a.after+=b", "[groups]\na = { line = 'n1 a', after = [\"b\"] } # x\nb = 'n1 b'\n"},
	{"[groups]\na = { line = 'n1 a', hooks = { start = '/a' } } # x\n", "groups.a.hooks.start", "[groups]\na = 'n1 a' # x\n"},
	{"[groups]\na = '''\nn1\n a'''\n", "groups.a.preference=1", "[groups]\na = { line = '''\nn1\n a''', preference = 1 }\n"},
	{"[groups]\na = '''\nn1\n a'''\n", "groups.a=n1 a", "[groups]\na = '''\nn1\n a'''\n"},
	{"[groups.a]\nline = 'n1 a'\n", "groups.a=n1 b", "[groups.a]\nline = \"n1 b\"\n"},
	{"[groups]\na = 'n1 a'\n", `groups."a.b"=n1 b`, "[groups]\na = 'n1 a'\n\"a.b\" = \"n1 b\"\n"},
	{"[groups.a]\nline = 'n1 a'\n", `groups.a.hooks.stop=/a -x="b c" ''`, "[groups.a]\nline = 'n1 a'\nhooks = { stop = [\"/a\", \"-x=b c\", \"\"] }\n"},
	{"[groups.a]\nneeds = 'c'\n", "groups.a.needs.c.weight=5", "[groups.a]\nneeds = [{ check = \"c\", weight = 5 }]\n"},
	{"[groups.a]\nneeds = [{ check = 'c', weight = 5 }]\n", "groups.a.needs+=c,d", "[groups.a]\nneeds = [{ check = 'c', weight = 5 }, \"d\"]\n"},
	{"[groups.a]\nneeds = [{ check = 'c', weight = 5 }]\n", "groups.a.needs.c.weight", "[groups.a]\nneeds = ['c']\n"},
	{"", "resources.a.service.params.b.c=1", "\n[resources.\"a.service\"]\nparams = { \"b.c\" = \"1\" }\n"},
	{"resources = {}\n", "resources.a.agent=b", "resources = { a = { agent = \"b\" } }\n"},
	{"[resources.a.params]\nb = 'c'\n", "resources.a.agent=b", "[resources.a.params]\nb = 'c'\n\n[resources.a]\nagent = \"b\"\n"},
	{"[resources.a]\n[resources.a.params]\nb = 'c'\n", "resources.a.params={ d = 'e' }", "[resources.a]\n[resources.a.params]\nd = \"e\"\n"},
	{"[resources.a.monitor]\ninterval = '9s' # x\n", "resources.a.monitor={ interval = '5s', timeout = '1s' }",
		"[resources.a.monitor]\ninterval = \"5s\" # x\ntimeout = \"1s\"\n"},
	{"[groups.a]\nnodes = [\n  'n1', # x\n  # y\n  'n2', # z\n]\n", "groups.a.nodes=n2,n3", "[groups.a]\nnodes = [\n  # y\n  'n2', # z\n  \"n3\",\n]\n"},
	{"[groups.a]\nnodes = [\n  'n1',\n  'n2', # x\n]\n", "groups.a.nodes=n2,n1", "[groups.a]\nnodes = [\n  'n2', # x\n  'n1',\n]\n"},
	{"[groups.a]\nnodes = [ # w\n  # x\n  'n1', # y\n\n  'n2' # z\n]\n", "groups.a.nodes=n3,n2,n1",
		"[groups.a]\nnodes = [ # w\n  \"n3\",\n\n  'n2', # z\n  # x\n  'n1', # y\n]\n"},
	{"[groups.a]\nnodes = [\n  'n1', # x\n  'n2', # y\n]\n", "groups.a.nodes=n3,n2", "[groups.a]\nnodes = [\n  \"n3\",\n  'n2', # y\n]\n"},
	{"[groups.a]\nnodes = [\n  'n1', # x\n  'n2' # y\n]\n", "groups.a.nodes=n2,n1", "[groups.a]\nnodes = [\n  'n2', # y\n  'n1', # x\n]\n"},
	{"[groups.a]\nnodes = [\n  # x\n  'n1',\n  'n2',\n]\n", "groups.a.nodes=n2", "[groups.a]\nnodes = [\n  # x\n  'n2',\n]\n"},
	{"[groups.a]\nnodes = ['n1', 'n2', # x\n  'n3']\n", "groups.a.nodes=n2,n1,n3", "[groups.a]\nnodes = ['n2', 'n1', # x\n  'n3']\n"},
	{"[resources.a]\nmonitor = '9s'\n", "resources.a.monitor.interval=1s", "[resources.a]\nmonitor = { interval = \"1s\", timeout = \"9s\" }\n"},
	{"[resources.a]\nstart = '9s'\n", "resources.a.start.timeout", ""},
	{"[checks.c]\n", "checks.c.match=[0]", "[checks.c]\nmatch = \"[0]\"\n"},
	{"[checks.c]\n", "checks.c.also./a.html.status=200", "[checks.c]\nalso = [{ path = \"/a.html\", status = [\"200\"] }]\n"},
	{pool, "ipvs.d.virtual+=[2001:db8::1]:80", "[ipvs.d]\nvirtual = [\"10.0.0.100:80\", \"[2001:db8::1]:80\"]\n"},
	{pool + "sync = true\n", "ipvs.d.sync.id=7", pool + "sync = { id = 7 }\n"},
	{pool + twoLines, "ipvs.d.servers-=10.0.0.21:80", pool + "servers = [\n  '10.0.0.22:80', # b\n]\n"},
	{pool + twoLines, "ipvs.d.servers+=10.0.0.23:80", pool + strings.Replace(twoLines, "]", "  \"10.0.0.23:80\",\n]", 1)},
	{pool + twoLines, "ipvs.d.servers.10.0.0.21:80.upper=9",
		pool + "servers = [\n  { address = \"10.0.0.21:80\", upper = 9, weight = 2 }, # a\n  '10.0.0.22:80', # b\n]\n"},
}

func TestEditsKeepTheLayout(t *testing.T) {
	for _, eol := range []string{"\n", "\r\n"} {
		for _, c := range edits {
			want := strings.ReplaceAll(editPrefix+c.want, "\n", eol)
			for _, text := range []string{strings.ReplaceAll(editPrefix+c.text, "\n", eol), want} {
				if got, _, err := edit(text, c.change); got != want {
					t.Errorf("%s in %q:\ngot  %q, %v\nwant %q", c.change, text, got, err, want)
				}
			}
		}
	}
}

// leaves returns every setting below k, with one new entry wherever the operator chooses the name.
func leaves(k Key) (all []Key) {
	children := k.children()
	if k.Entry != nil {
		entry, _ := k.child("10.0.0.77")
		children = append(children, entry)
	}
	if len(children) == 0 && !k.namesMember() {
		return []Key{k}
	}
	for _, child := range children {
		all = append(all, leaves(child)...)
	}
	return all
}

// writtenValues returns the settings that a text has, except those at and below k.
func writtenValues(t *testing.T, text string, k Key) map[string]string {
	t.Helper()
	top, err := FindKey(text, new(config.Cluster), "")
	if err != nil {
		t.Fatalf("%s: %v in %q", k, err, text)
	}
	all := map[string]string{}
	var walk func(Key)
	walk = func(at Key) {
		if at.written == nil || slices.Equal(at.Path, k.Path) {
			return
		}
		if len(at.Keys) == 0 && at.Entry == nil && !at.namesMember() {
			all[at.String()] = at.formatTyped(at.written)
		}
		for _, child := range at.children() {
			walk(child)
		}
	}
	walk(top)
	return all
}

// Each key can be set, read back and unset. The loader knows it and accepts its type, and nothing else changes.
func TestEveryKeyCanBeSet(t *testing.T) {
	const text = editPrefix + "[groups]\ng = 'n1 r ipvs::d' # x\n[resources.r] # y\nagent = 'a'\ncheck = 'http'\n" +
		"[alerts.a]\nemail = 'a@b'\n" + pool + twoLines
	wrongType := regexp.MustCompile(`unknown key|invalid TOML|too deeply|(is|contains) (the string|the number|a list|a table|true)`)
	top, _ := FindKey(text, new(config.Cluster), "")
	for _, k := range leaves(top) {
		if len(k.Path) > 4 && k.Path[0] == "ipvs" && !slices.Contains(k.Path, "10.0.0.21:80") && k.Name != "weight" && k.Name != "path" {
			continue // one server's check stands for those of the others
		}
		typed := map[haventoml.Kind]string{
			haventoml.KindText: "7s", haventoml.KindLiteral: "7", haventoml.KindList: "a,'b,c'", haventoml.KindCommand: "/a 'b c'",
		}[k.Kind]
		if len(k.Choices) > 0 {
			typed = k.Choices[0]
		}
		set, found, err := edit(text, k.String()+"="+typed)
		if err != nil || !slices.Equal(found.Path, k.Path) {
			t.Fatalf("%s: found %q, %v", k, found.Path, err)
		}
		if _, err := haventoml.Parse("", []byte(set)); wrongType.MatchString(fmt.Sprint(err)) {
			t.Errorf("%s=%s: %v", k, typed, err)
		}
		again, found, _ := edit(set, k.String()+"="+typed)
		if again != set || found.formatTyped(found.written) != typed || strings.Count(set, "#") != strings.Count(text, "#") {
			t.Errorf("%s=%s gives\n%s\nand then\n%s", k, typed, set, again)
		}
		unset, _ := Unset(set, k.Path...)
		if found, err := keyAt(unset, k.Path); err != nil || found.written != nil {
			t.Errorf("%s is still set (%v):\n%s", k, err, unset)
		}
		others := writtenValues(t, text, k)
		if !maps.Equal(others, writtenValues(t, set, k)) || !maps.Equal(others, writtenValues(t, unset, k)) {
			t.Errorf("%s changes other keys:\n%s\nand then\n%s", k, set, unset)
		}
	}
}

// What get prints is true: setting it changes nothing in the configuration.
func TestValuesCanBeSetAgain(t *testing.T) {
	files, _ := filepath.Glob("../../etc/examples/*/haven.toml")
	if len(files) == 0 {
		t.Fatal("no examples")
	}
	tried := map[string]bool{}
	for _, file := range files {
		l, err := haventoml.Load(file)
		if err != nil {
			t.Fatal(err)
		}
		top, _ := FindKey(l.Source.Text, &l.Cluster, "")
		for _, v := range top.values() {
			section, _, _ := strings.Cut(v.Key, ".")
			sample := fmt.Sprint(section, filepath.Ext(v.Key), v.Default)
			if tried[sample] || strings.Contains(v.Text, "REMOVED") {
				continue
			}
			tried[sample] = true
			text, k, _ := edit(l.Source.Text, v.Key+"="+v.Text)
			after, err := haventoml.Parse(file, []byte(text))
			if err != nil {
				t.Errorf("%s=%s: %v", v.Key, v.Text, err)
			} else if diff := haventoml.Diff(&l.Cluster, &after.Cluster); len(diff) > 0 && !k.DefaultsToAll {
				t.Errorf("%s: %s=%s: %v", file, v.Key, v.Text, diff)
			}
		}
	}
}

// Whatever is typed, the result is TOML, no other setting changes, and repeating a valid change does nothing.
func FuzzSet(f *testing.F) {
	for _, c := range edits {
		f.Add(c.text, c.change)
	}
	f.Add("", "ping=[]\n[quorum]")
	f.Add("", "nodes.n1.addresses+=10.0.1.11")
	f.Add("groups = {\n a = 'n1 a', # x\n b = 'n1 b' # y\n}", "groups.b.apart.a.weight=1")
	f.Fuzz(func(t *testing.T, text, change string) {
		text = editPrefix + text
		if !isValid(text) {
			return
		}
		edited, k, err := edit(text, change)
		if err != nil {
			return
		}
		ChangedLines(text, edited, nil)
		others := writtenValues(t, edited, k)
		if !isValid(edited) {
			return
		}
		if diff := cmp.Diff(writtenValues(t, text, k), others); diff != "" {
			t.Fatalf("%q:\n%s", edited, diff)
		}
		if again, _, err := edit(edited, change); again != edited {
			t.Errorf("repeating it turns %q into %q, %v", edited, again, err)
		}
	})
}

func TestAddAndRemoveResource(t *testing.T) {
	const line = "n1 fs::a fs::b 10.0.0.100/24 app"
	file := func(line string) string { return editPrefix + "[groups]\ng = \"" + line + "\" # x\n" }
	for _, c := range []struct {
		add, remove string
		at          Position
		want        string // empty: an error
	}{
		{add: "new", want: line + " new"},
		{add: "new", at: Position{Before: "fs"}, want: "n1 new fs::a fs::b 10.0.0.100/24 app"},
		{add: "new", at: Position{After: "fs"}, want: "n1 fs::a fs::b new 10.0.0.100/24 app"},
		{add: "app", at: Position{Before: "10.0.0.100"}, want: "n1 fs::a fs::b app 10.0.0.100/24"},
		{add: "fs::a", at: Position{After: "fs::b"}, want: "n1 fs::b fs::a 10.0.0.100/24 app"},
		{add: "fs::a", at: Position{Before: "app"}, want: line},
		{add: "app", at: Position{After: "fs::a"}, want: line},
		{add: "fs::b", want: line},
		{add: "new", at: Position{Before: "n1"}},
		{add: "a b"},
		{remove: "10.0.0.100", want: "n1 fs::a fs::b app"},
		{remove: "fs::a", want: "n1 fs::b 10.0.0.100/24 app"},
		{remove: "n1", want: line},
		{remove: "fs"},
	} {
		got, err := AddResource(file(line), "g", c.add, c.at)
		if c.remove != "" {
			got, err = RemoveResource(file(line), "g", c.remove)
		}
		if (err != nil) != (c.want == "") || err == nil && got != file(c.want) {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}

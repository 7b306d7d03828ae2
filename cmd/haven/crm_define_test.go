package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/internal/crm"
	"haven/cmd/haven/root"
	"haven/config/haventoml"
	"haven/control"
	"haven/convert/pacemaker"
)

const pair = `cluster = "office"

[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]

[groups]
mail = "n2 10.0.0.25/24 postfix" # by hand
`

var tree = root.Command(&cli.Env{})

var transcripts = []string{"pcs", "crmsh", "storage", "existing"}

func read(t testing.TB, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func commandsOf(t testing.TB, transcript string) (commands []string) {
	for line := range strings.Lines(read(t, "testdata/define/"+transcript+".txt")) {
		if command, ok := strings.CutPrefix(line, "$ haven "); ok {
			commands = append(commands, strings.TrimSpace(command))
		}
	}
	return commands
}

// The commands of each transcript are typed in turn. One that fails, or is repeated, must change nothing.
func TestDefinitions(t *testing.T) {
	for _, name := range transcripts {
		file := filepath.Join(t.TempDir(), "copy")
		if err := os.WriteFile(file, []byte(pair), 0o600); err != nil {
			t.Fatal(err)
		}
		var x clitest.Fixture
		var transcript strings.Builder
		for _, command := range commandsOf(t, name) {
			args := append([]string{"-f", file}, strings.Fields(command)...)
			want := read(t, file)
			output, code := x.Haven(t, args...)
			fmt.Fprintf(&transcript, "$ haven %s\n%s", command, strings.ReplaceAll(output, file, "copy"))
			if code == 0 {
				want = read(t, file)
				output, code = x.Haven(t, args...)
				if code != 0 && !slices.Contains(args, "delete") && !slices.Contains(args, "rename") {
					t.Errorf("%s cannot be repeated: %s", command, output)
				}
			}
			if got := read(t, file); got != want {
				t.Errorf("%s has changed\n%s\nto\n%s", command, want, got)
			}
		}
		clitest.Golden(t, "define/"+name, transcript.String())
	}
}

// define applies a command line to a text. It reports whether that gives a valid file.
func define(text, command string) (*haventoml.Loaded, bool) {
	args, _ := crm.Translate(tree, strings.Fields(command), noGroups)
	if len(args) < 2 || args[0] != "define" {
		return nil, false
	}
	made, err := pacemaker.Define(text, args[1], args[2:], standard.New(standard.Options{}), nil)
	if err != nil {
		return nil, false
	}
	loaded, err := haventoml.Parse("haven.toml", []byte(made.Text))
	if err != nil {
		return nil, false
	}
	loaded.Source.Text = made.Text
	return loaded, true
}

func TestConstraintsInAnyOrder(t *testing.T) {
	var play func(text string, typed, rest []string)
	play = func(text string, typed, rest []string) {
		if len(rest) == 0 && !strings.Contains(text, `"n2 vip app proxy"`) {
			t.Errorf("%q gives\n%s", typed, text)
		}
		for i, command := range rest {
			loaded, ok := define(text, "constraint "+command)
			if !ok {
				t.Fatalf("%s fails after %q", command, typed)
			}
			play(loaded.Source.Text, append(typed, command), slices.Concat(rest[:i], rest[i+1:]))
		}
	}
	play(pair+"proxy = 'n1 proxy'\napp = 'n1 app'\nvip = 'n1 vip'\n", nil, []string{
		"colocation add app with vip", "colocation add proxy with vip", "order vip then app", "order app then proxy", "location app prefers n2=50",
	})
}

func TestMergeKeepsProtection(t *testing.T) {
	const groups = "[groups.a]\nline = 'n1 drbddisk::a'\nsplit_brain = 'accepted'\n[groups.b]\nline = 'n1 drbddisk::b'\nrequires = 'fencing'\n" +
		"[fencing.ask]\nagent = 'manual'\ntargets = ['n1', 'n2']\n"
	for _, command := range []string{"constraint colocation add a with b", "constraint colocation add b with a"} {
		loaded, ok := define(pair+groups, command)
		if !ok {
			t.Fatalf("%s fails", command)
		}
		if g := loaded.Cluster.Groups[1]; len(g.Resources) != 2 || g.SplitBrain || g.Requires != "fencing" {
			t.Errorf("%s gives\n%s", command, loaded.Source.Text)
		}
	}
}

func TestRenameKeepsHooks(t *testing.T) {
	const group = "web = { line = 'n1 10.0.0.80/24 nginx', hooks = { start = '/usr/local/bin/up' } }\n"
	loaded, ok := define(pair+group, "configure rename web shop")
	if !ok {
		t.Fatal("a group with hooks cannot be renamed")
	}
	if g, _ := loaded.Cluster.Group("shop"); !slices.Equal(g.Hooks.Start, []string{"/usr/local/bin/up"}) {
		t.Errorf("the rename gives\n%s", loaded.Source.Text)
	}
}

func TestMergeStartsNoStoppedGroup(t *testing.T) {
	s := clitest.Office()
	clitest.Group(&s, "web").Wanted = false
	x := clitest.NewFixture(t, s)
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		return control.Configuration{Text: pair + "web = 'n1 nginx'\ndb = 'n1 mysql'\n"}, nil
	}
	text, code := x.Haven(t, "constraint", "colocation", "add", "web", "with", "db")
	if code != int(api.CodeUnsafe) || !strings.Contains(text, "haven resource start web") {
		t.Errorf("exit code %d: %s", code, text)
	}
}

func TestStoppedResourcesStayStopped(t *testing.T) {
	for command, want := range map[string]string{
		"resource create new Dummy":                              "started",
		"resource create new Dummy --disabled":                   "stopped",
		"configure primitive new Dummy meta target-role=Stopped": "stopped",
		"resource create new Dummy --disabled --group web":       "stopped",
		"resource create new Dummy --disabled --group db":        "refused",
		"resource group add all nginx":                           "stopped",
		"resource group add all mysql":                           "started",
		"resource group add all nginx mysql":                     "refused",
		"resource group add db nginx":                            "refused",
		"resource clone nginx":                                   "refused",
		"configure rename web shop":                              "stopped",
	} {
		s := clitest.Office()
		clitest.Group(&s, "web").Wanted = false
		x := clitest.NewFixture(t, s)
		x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
			return control.Configuration{Text: pair + "web = 'n1 nginx'\ndb = 'n1 mysql'\n[resources.nginx]\nagent = 'systemd:nginx'\n"}, nil
		}
		got := "refused"
		x.Daemon.ApplyFunc = func(_ context.Context, _ string, r control.ApplyRequest) (control.Applied, error) {
			got = map[bool]string{false: "started", true: "stopped"}[r.Stopped]
			return control.Applied{}, nil
		}
		if text, _ := x.Haven(t, strings.Fields(command+" --dry-run")...); got != want {
			t.Errorf("%s: %s, want %s: %s", command, got, want, text)
		}
	}
}

// No commands cause a panic, put a resource into two groups, or lose one unless they delete or clone it.
func FuzzDefine(f *testing.F) {
	for _, name := range transcripts {
		for commands := range slices.Chunk(commandsOf(f, name), 3) {
			f.Add(strings.Join(commands, "\n"))
		}
	}
	f.Fuzz(func(t *testing.T, script string) {
		text := pair + "web = 'n1 vip site'\na = 'n1 a b'\nc = { line = 'n2 c', after = ['a'] }\n"
		count := 7
		for command := range strings.Lines(script) {
			loaded, ok := define(text, command)
			if !ok {
				continue
			}
			text = loaded.Source.Text
			var words []string
			for _, g := range loaded.Cluster.Groups {
				words = append(words, g.ResourceWords()...)
			}
			slices.Sort(words)
			args, _ := crm.Translate(tree, strings.Fields(command), noGroups)
			mayLose := slices.Contains(args, "delete") || slices.Contains(args, "clone")
			if len(slices.Compact(words)) != len(words) || len(words) < count && !mayLose {
				t.Fatalf("%s gives\n%s", command, text)
			}
			count = len(words)
		}
	})
}

package main

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/control"
	"haven/internal/version"
)

func TestUsage(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	var b strings.Builder
	for _, args := range []string{
		"", "frobnicate", "statsu", "cluster", "resource frobnicate", "resource mvoe web", "resource frobnicate --wait web", "resource frobnicate --help",
		"help resource frobnicate", "help nonsense", "node shoot n1", "agent tset", "completion powershell",
		"resource move", "resource move web n1 n2", "resource move web nosuch", "resource move nosuch", "resource move web n1 P5M", "resource ban web n1 PT5M",
		"resource cleanup web/nosuch", "resource stop web --timeout -1s", "resource stop web --tiemout 1s", "node standby n9", "node list n9",
		"status now", "list", "link n2", "history a b", "history nosuch",
		"history -n -1", "agent test IPaddr2", "agent test IPaddr2 restart",
		"configure verify a b", "configure verify --heartbeat /etc/ha.d file", "configure verify --split-brain accepted",
		"resource maintenance", "resource maintenance web maybe",
		"node maintenance --all n1", "node ready n9", "node fence", "node fence n1 n2", "node fence n9",
		"node confirm-fenced n9", "node forget", "configure apply --timeout -1s x",
		"resource stop web --wait=abc", "resource stop web --timeout soon", "history -n many",
		"join", "join 10.0.0.11 TOKEN", "init 10.0.0.100 10.0.0.101", "drill", "what-if n1",
		"ipvs", "ipvs drian 10.0.0.21", "ipvs drain", "ipvs drain web1", "ipvs drain 10.0.0.21:0",
		"ipvs enable fe80::1%eth0", "ipvs disable 10.0.0.21 --timeout -1s", "ipvs status a b", "ipvs status www",
	} {
		text, code := x.Haven(t, strings.Fields(args)...)
		if code != 64 && code != 105 {
			t.Errorf("haven %s: exit code %d", args, code)
		}
		if !strings.HasPrefix(text, "haven: ") {
			t.Errorf("haven %s: %q", args, text)
		}
		fmt.Fprintf(&b, "$ haven %s\n%s[exit code %d]\n", args, text, code)
	}
	clitest.Golden(t, "usage", b.String())
}

// A command with a missing or wrong noun either works or suggests the right command.
func TestNaturalGuesses(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	got := x.Obey(func(*api.Status, api.Request) api.RequestResult {
		return api.RequestResult{Text: "done", Bare: true, Index: 300, Unchanged: true} // so that nothing waits
	})
	for command, want := range map[string]api.Request{
		"move web n1": {Verb: api.RequestMove, Group: "web", Node: "n1"},
		"migrate web": {Verb: api.RequestMove, Group: "web"},
		"stop web":    {Verb: api.RequestStop, Group: "web"},
		"standby n2":  {Verb: api.RequestStandby, Node: "n2"},
	} {
		text, code := x.Haven(t, strings.Fields(command)...)
		if n := len(*got); code != 0 || n == 0 || (*got)[n-1].Verb != want.Verb || (*got)[n-1].Group != want.Group || (*got)[n-1].Node != want.Node {
			t.Errorf("haven %s: %d %s: %+v", command, code, text, *got)
		}
	}
	whole, _ := x.Haven(t, "status")
	for _, command := range []string{"resource status", "resource show"} {
		if text, code := x.Haven(t, strings.Fields(command)...); code != 0 || text != whole {
			t.Errorf("haven %s: %d\n%s", command, code, text)
		}
	}
	s := clitest.Office()
	s.Nodes[1].State = "offline"
	clitest.FailedEverywhere(clitest.Group(&s, "web"))
	clitest.Golden(t, "guesses", clitest.NewFixture(t, s).Show(t, "status db", "status web", "status -s db", "resource status web db", "node status n1",
		"status n1", "status nosuch", "maintenance web", "resource standby n1", "node stop web", "move n1 web", "diff"))
}

func TestHelp(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	for _, args := range []string{"--help", "help", "resource --help", "help resource", "resource move --help",
		"resource help move", "help ra", "help resource move", "status -h"} {
		if text, code := x.Haven(t, strings.Fields(args)...); code != 0 || !strings.Contains(text, "Usage:") {
			t.Errorf("haven %s: exit code %d:\n%s", args, code, text)
		}
	}
	clitest.Golden(t, "help", x.Show(t, "help", "resource help", "help cluster stop"))
}

func TestVersion(t *testing.T) {
	if text, code := (&clitest.Fixture{}).Haven(t, "--version"); code != 0 || text != "haven "+version.Full()+"\n" {
		t.Errorf("%d %q", code, text)
	}
}

func TestCompletion(t *testing.T) {
	mail := clitest.KeepServers(clitest.Pool(), 4)
	mail.Name = "mail"
	s := clitest.Office()
	clitest.AddChecks(&s)
	x := clitest.DirectorFixture(t, s, clitest.KeepServers(clitest.Pool(), 0, 1), mail)
	x.Daemon.AgentsFunc = func(context.Context) ([]control.AgentSummary, error) {
		return []control.AgentSummary{{Name: "IPaddr2"}, {Name: "exec"}}, nil
	}
	for _, c := range []struct{ words, want string }{
		{"resource move |", "web db"},
		{"resource move w|", "web"},
		{"resource migrate web |", "n1 n2"},
		{"resource move web n1 |", ""},
		{"resource stop web |", "db"},
		{"resource cleanup db|", "db"},
		{"resource cleanup db/|", "db/10.0.0.101 db/Filesystem db/mysql"},
		{"resource cleanup db/m|", "db/mysql"},
		{"node standby |", "n1 n2 w1"},
		{"node standby n1 |", "n2 w1"},
		{"history |", "web db"},
		{"agent info |", "IPaddr2 exec"},
		{"agent test IPaddr2 |", "probe start stop monitor conformance"},
		{"resource l|", "list locate"},
		{"node |", "confirm-fenced fence forget list maintenance online ready reboot renew standby test-watchdog"},
		{"node fence |", "n1 n2 w1"},
		{"node fence n1 |", ""},
		{"node confirm-fenced n|", "n1 n2"},
		{"node clearstate w|", "w1"},
		{"node forget |", "n1 n2 w1"},
		{"node maintenance n1 |", "n2 w1"},
		{"resource maintenance |", "web db"},
		{"resource maintenance web |", "on off"},
		{"resource unmanage web |", "db"},
		{"status |", "web db"},
		{"check |", "haproxy replica"},
		{"check r|", "replica"},
		{"check replica |", ""},
		{"ipvs d|", "disable drain"},
		{"ipvs status |", "www mail"},
		{"ipvs status www |", ""},
		{"ipvs drain |", "10.0.0.21:80 10.0.0.22:80 10.0.0.25:80"},
		{"ipvs drain 10.0.0.21:80 10.0.0.2|", "10.0.0.22:80 10.0.0.25:80"},
		{"ipvs enable --director mail |", "10.0.0.25:80"},
		{"ipvs enable --director |", "www mail"},
	} {
		words := strings.Fields(c.words)
		last := len(words) - 1
		words[last] = strings.TrimSuffix(words[last], "|")
		text, _ := x.Haven(t, append([]string{"__complete", "--socket", x.Socket}, words...)...)
		var got []string
		for line := range strings.Lines(text) {
			name, _, _ := strings.Cut(strings.TrimSpace(line), "\t")
			if name == "" || name[0] == ':' || strings.HasPrefix(name, "Completion ended") {
				continue
			}
			got = append(got, name)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s offers %q, want %q", c.words, strings.Join(got, " "), c.want)
		}
		if strings.Contains(c.words, "|") && !strings.Contains(text, ":4\n") {
			t.Errorf("%s offers files: %q", c.words, text)
		}
	}
	none := &clitest.Fixture{}
	if text, code := none.Haven(t, "__complete", "resource", "move", ""); code != 0 || !strings.HasPrefix(text, ":4\n") {
		t.Errorf("without a daemon: %d %q", code, text)
	}
	for shell, want := range map[string]string{"bash": "__start_haven", "zsh": "#compdef haven", "fish": "complete -c haven"} {
		if text, code := none.Haven(t, "completion", shell); code != 0 || !strings.Contains(text, want) {
			t.Errorf("completion %s: exit code %d, no %q in it", shell, code, want)
		}
	}
}

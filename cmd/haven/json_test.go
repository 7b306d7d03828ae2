package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/root"
	"haven/control"
	"haven/control/controltest"
)

// otherwise lists the commands that have no JSON form, with the reason. docs/reference/json.md names them.
var otherwise = map[string]string{
	"run":               "the daemon's log",
	"configure edit":    "it is interactive",
	"convert preflight": "it needs root, and prints what doctor does",
	"convert compare":   "it needs root, and prints what doctor does",
	"database prepare":  "the exit code tells",
	"database copy":     "the exit code tells",
	"database restart":  "the exit code tells",
	"drbd create":       "the exit code tells",
	"drbd resync":       "the exit code tells",
	"drbd delete":       "the exit code tells",
	"drbd grow":         "the exit code tells",
	"drbd fence-peer":   "DRBD reads the exit code",
	"drbd unfence-peer": "DRBD reads the exit code",
	"completion bash":   "a script", "completion zsh": "a script", "completion fish": "a script",
}

// TestListedCommandsPrintJSON: every command has its JSON output in a golden file, and an example in its help.
func TestListedCommandsPrintJSON(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	x := clitest.DrillFixture(t)
	clitest.FillJournal(x.Journal)
	x.Obey(func(_ *api.Status, req api.Request) api.RequestResult {
		return api.RequestResult{Text: string(req.Verb) + ": accepted", Index: 215, Unchanged: true} // so that nothing waits
	})
	x.Restart = func(context.Context) error { return nil }
	x.Daemon.DiscardEditsFunc = func(context.Context) (api.RequestResult, error) {
		return api.RequestResult{Text: "the configuration file on n1 matches the active configuration"}, nil
	}
	x.Daemon.ReloadFunc = func(context.Context, string, bool) (control.Reloaded, error) {
		return control.Reloaded{Text: "nothing has changed", Unchanged: true}, nil
	}
	x.Daemon.TestAlertsFunc = func(context.Context, string, string) ([]control.AlertTested, error) {
		return []control.AlertTested{{Alert: "ops", Via: "mail", To: "ops@example.org"}}, nil
	}
	x.Daemon.AgentsFunc = func(context.Context) ([]control.AgentSummary, error) {
		return []control.AgentSummary{{Name: "IPaddr2", Kind: "native", Text: "an IP address"}}, nil
	}
	x.Daemon.AgentFunc = func(_ context.Context, name string) (control.AgentInfo, error) {
		return control.AgentInfo{Name: name, Kind: "native", Text: "an IP address", Timeouts: map[string]int64{"start": 20_000}, Interval: 5_000}, nil
	}
	write("ha.cf", "keepalive 2\ndeadtime 30\nucast eth99 10.0.0.12\nnode n1 n2\n")
	write("haresources", "n1 10.0.0.100/24\n")
	at := clitest.StartService(t, "127.0.0.1:0").Addr().String()
	text := ""
	t.Run("printed", func(t *testing.T) {
		t.Chdir(dir)
		text = x.Show(t, "--json status", "--json history web", "--json link", "--json report", "--json profile goroutine",
			"--json resource start web", "--json resource stop web", "--json resource restart web",
			"--json resource move web n1", "--json resource ban web n1", "--json resource clear web", "--json resource cleanup web",
			"--json resource maintenance web", "--json resource unmanage web", "--json resource manage web",
			"--json resource list", "--json resource failcount", "--json resource constraints web", "--json cluster quorum",
			"--json cluster stop --all --no-wait", "--json cluster start --all --no-wait", "--json cluster restart",
			"--json node list", "--json node standby n1", "--json node online n1", "--json node maintenance n1", "--json node ready n1", "--json node renew",
			"--json drill web --dry-run --at "+at,
			"--json configure show", "--json configure reload", "--json configure rollback current",
			"--json configure verify "+write("haven.toml", clitest.SmallConfig),
			"--json agent list", "--json agent info IPaddr2", "--json alerts test",
			"--json key generate "+filepath.Join(dir, "key"), "--json convert heartbeat --node n1 "+dir)
	})
	dead := clitest.Office()
	dead.Nodes[1].State = "offline"
	dead.Nodes[1].Boot = "b"
	dead.Nodes[1].Watchdog = 5000
	dead.Acknowledgements = []api.Acknowledgement{{Code: "node-offline", Node: "w1"}}
	lost := clitest.NewFixture(t, dead)
	lost.Daemon.RequestFunc = x.Daemon.RequestFunc
	text += lost.Show(t, "--json problem list", "--json problem ack node-offline n2 --reason known", "--json problem unack node-offline")
	text += lost.Show(t, "--json node reboot --cancel n2", "--json node test-watchdog n2 --yes")
	text += lost.Show(t, "--json node confirm-fenced n2 --force", "--json node forget n2 --force")
	x.Daemon.MetricsText = `# TYPE haven_cluster_quorum gauge
haven_cluster_quorum 1
haven_group_state{group="web",state="running"} 1
escaped{text="a \"b\"} 2,\n\\n",le="+Inf"} 1.5e+09
undefined NaN
`
	text += x.Show(t, "--json metrics")
	x.Socket = controltest.Serve(t, clitest.InvitingDaemon{Daemon: x.Daemon}, x.Journal)
	text += x.Show(t, "--json invite")
	balancer := clitest.DirectorFixture(t, clitest.Balanced(), clitest.Pool())
	balancer.Daemon.RequestFunc = x.Daemon.RequestFunc
	text += balancer.Show(t, "--json ipvs disable 10.0.0.21:80 --no-wait", "--json ipvs enable 10.0.0.21:80 --no-wait")
	text = strings.NewReplacer(dir+"/", "", dir, "/etc/ha.d", at, "10.0.0.100:80").Replace(text)
	clitest.Golden(t, "json", regexp.MustCompile(`"size":\d+`).ReplaceAllString(text, `"size":1000`))

	kept := ""
	for _, file := range append(goldenFiles("*"), goldenFiles("*/*")...) {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		kept += "\n" + string(b)
	}
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
		path := strings.TrimPrefix(cmd.CommandPath(), "haven ")
		if cmd.HasSubCommands() || cmd.Name() == "help" || !isDocumented(cmd) {
			return
		}
		if !regexp.MustCompile(`\n\$ haven --json `+path+`[ \n]`).MatchString(kept) && otherwise[path] == "" {
			t.Errorf("no golden file has what haven --json %s prints", path)
		}
		if cmd.Example == "" {
			t.Errorf("the help of haven %s has no example", path)
		}
	}
	walk(root.Command(&cli.Env{}))
}

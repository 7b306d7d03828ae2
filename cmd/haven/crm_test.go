package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/internal/crm"
	"haven/cmd/haven/root"
	"haven/control"
)

// example is a command line as its users type it, and what must come of it. want begins with
//
//	">" for the requests and the actions on the daemon that it causes,
//	"=" for the command of Haven that prints the same, or
//	"?" for a part of the hint that it gets.
type example struct{ typed, want string }

// fromMemory are forty commands that an administrator of Pacemaker clusters has typed without reading Haven's manual.
var fromMemory = []example{
	{"status", "= status"},
	{"resource status", "= status"},
	{"resource list", "= resource list"},
	{"resource locate web", "= resource locate web"},
	{"resource move web n1", "> move web n1"},
	{"resource unmove web", "> clear web"},
	{"resource ban web n1", "> ban web n1"},
	{"resource clear web", "> clear web"},
	{"resource stop web", "> stop web"},
	{"resource start web", "> start web"},
	{"resource cleanup web", "> cleanup web"},
	{"resource unmanage web", "> unmanage web"},
	{"resource manage web", "> manage web"},
	{"node standby n2", "> standby n2"},
	{"node online n2", "> online n2"},
	{"node show", "= node list"},
	{"configure show", "= configure show"},
	{"configure verify", "= configure verify"},
	{"standby", "> standby n1"},
	{"config", "= configure show"},
	{"resource restart nginx", "> restart-resource web nginx"},
	{"resource cleanup", "> cleanup web, cleanup db"},
	{"node unstandby n2", "> online n2"},
	{"resource disable web", "> stop web"},
	{"ra info ocf:heartbeat:IPaddr2", "= agent info IPaddr2"},
	{"configure edit --help", "= help configure edit"},
	{"configure property maintenance-mode=true", "> maintenance"},
	{"resource create vip ocf:heartbeat:IPaddr2 ip=10.0.0.5 --help", "= define --help"},
	{"resource failcount web show n1", "= resource failcount web n1"},
	{"resource migrate web n1 PT5M", "> move web n1 5m0s"},
	{"cluster status", "= status"},
	{"cluster stop --all", "> stop-all"},
	{"quorum status", "= cluster quorum"},
	{"constraint", "= resource constraints"},
	{"mon -1", "= status"},
	{"status -1Arf", "= status"},
	{"status --full", "= status --why"},
	{"status full", "= status --why"},
	{"status resources", "= status"},
	{"takeover", "? haven resource move GROUP NODE"},
}

var crmsh = []example{
	{"resource show nginx", "= status web"},
	{"resource stop web db", "> stop web, stop db"},
	{"resource start web/nginx 10.0.0.100", "> start web"},
	{"resource move nginx n1", "> move web n1"},
	{"resource move web force", "> move web"},
	{"resource move web n1 PT1H30M force", "> move web n1 1h30m0s"},
	{"resource move web P1DT1S", "> move web 24h0m1s"},
	{"resource move web n1 10min", "> move web n1 10m0s"},
	{"resource move web n1 1h30m", "> move web n1 1h30m0s"},
	{"resource move web n1 300", "> move web n1 5m0s"},
	{"resource move web n1 P5M", "? PT5M"},
	{"resource move web n1 PT0S", "? invalid lifetime"},
	{"resource ban web n2 PT5M", "? haven resource move web NODE PT5M"},
	{"resource ban web n2 force", "> ban web n2"},
	{"resource unmigrate web", "> clear web"},
	{"resource cleanup nginx n2", "> cleanup web nginx n2"},
	{"resource cleanup n2", "> cleanup web n2"},
	{"resource refresh", "> cleanup web, cleanup db"},
	{"resource reprobe db n1 force", "> cleanup db n1"},
	{"resource failcount nginx set n2 0", "> cleanup web nginx n2"},
	{"resource failcount nginx delete n2", "> cleanup web nginx n2"},
	{"resource failcount nginx set n2 5", "? haven resource ban nginx n2"},
	{"resource maintenance nginx off", "> ready web"},
	{"resource meta web set target-role Stopped", "> stop web"},
	{"resource constraints nginx", "= resource constraints web"},
	{"resource locate", "= resource locate web db"},
	{"resource operations web n1", "= history web"},
	{"resource scores", "= status --why"},
	{"resource promote db", "? haven resource move db NODE"},
	{"resource promote --wait", "? haven resource move GROUP NODE"},
	{"resource trace nginx", "? haven agent test nginx monitor"},
	{"resource meta web delete target-role", "> start web"},
	{"resource meta web set maintenance true", "> maintenance web"},
	{"cib new drbd", "? haven cluster cib drbd"},
	{"configure show type:primitive", "= configure show"},
	{"crm_simulate -sL", "= status --why"},
	{"cluster stop n1 --yes", "> stop havend"},
	{"node standby n2 reboot", "> standby n2 until reboot"},
	{"node standby reboot", "> standby n1 until reboot"},
	{"node standby n2 forever", "> standby n2"},
	{"node standby --all", "> standby n1, standby n2"},
	{"node standby --all reboot", "> standby n1 until reboot, standby n2 until reboot"},
	{"node online --all", "> online n1, online n2"},
	{"node maintenance n2", "> maintenance n2"},
	{"node maintenance n2 off", "> ready n2"},
	{"node ready n2", "> ready n2"},
	{"node status", "= node list"},
	{"-F node fence n2", "> fence n2"},
	{"-F node clearstate w1", "> confirm w1"},
	{"node confirm-fenced w1 --yes", "> confirm w1"},
	{"-F node delete w1", "> forget w1"},
	{"node attribute n1 set rack 1", "? no node attributes"},
	{"-w resource stop web", "> stop web"},
	{"-F -w resource move web n1", "> move web n1"},
	{"--force resource move web n1", "> move web n1"},
	{"--force node standby n2", "> standby n2"},
	{"--force node fence n2", "> fence n2"},
	{"resource move web n1 --force", "> move web n1 by force"},
	{"-w status", "= status"},
	{"maintenance on", "> maintenance"},
	{"maintenance off", "> ready"},
	{"maintenance on nginx", "> maintenance web"},
	{"maintenance off web", "> ready web"},
	{"maintenance on web --dry-run", "> "},
	{"configure property maintenance-mode=false", "> ready"},
	{"configure property maintenance-mode=maybe", "? true or false"},
	{"configure show web", "= configure show"},
	{"configure edit web --help", "= configure edit --help"},
	{"verify", "= configure verify"},
	{"verify new.toml", "= configure verify new.toml"},
	{"cluster verify --full new.toml", "= configure verify new.toml"},
	{"crm_verify -LV", "= configure verify"},
	{"crm_verify -V -x new.toml", "= configure verify new.toml"},
	{"crm_verify --xml-file=new.toml", "= configure verify new.toml"},
	{"crm_node -R n2", "? haven node forget"},
	{"crm_node --force -R n2", "? unknown flag"},
	{"corosync-quorumtool -s", "= cluster quorum"},
	{"corosync-quorumtool -e 1", "? haven node confirm-fenced"},
	{"corosync link remove 1", "? haven configure edit"},
	{"ra classes", "= agent classes"},
	{"ra list ocf heartbeat", "= agent list ocf:heartbeat"},
	{"ra meta ocf::heartbeat:apache", "= agent info ocf:heartbeat:apache"},
	{"ra info apache ocf heartbeat", "= agent info ocf:heartbeat:apache"},
	{"ra info stonith:fence_ipmilan", "? man fence_"},
	{"cluster start --all", "> start-all"},
	{"cluster restart --all", "> stop-all, start-all"},
	{"cluster restart --all --dry-run", "> "},
	{"cluster stop --yes", "> stop havend"},
	{"cluster stop --dry-run", "> "},
	{"cluster restart --yes", "> hand-over havend"},
	{"cluster enable", "> enable havend"},
	{"cluster disable --all", "? on each node: haven cluster disable"},
	{"cluster stop n2", "? on n2: haven cluster stop"},
	{"cluster health", "= doctor"},
	{"cluster init -y --help", "= init --help"},
	{"cluster join -y -c --help", "= join --help"},
	{"cluster remove n2", "? haven leave"},
	{"corosync status", "= cluster quorum"},
	{"corosync status ring", "= link"},
	{"status bynode", "= status"},
	{"status simple", "= status -s"},
	{"crm_mon -1 -r -i 5", "= status"},
	{"crm_mon --one-shot --inactive", "= status"},
	{"mon -ncrft1", "= status"},
	{"status -s -t 5", "= status -s"},
	{"version", "= --version"},
	{"crm res mig web n1", "> move web n1"},
	{"res clean web", "> cleanup web"},
	{"st", "= status"},
	{"conf sh", "= configure show"},
	{"config prop maintenance-mode=true", "> maintenance"},
	{"res st web", "? ambiguous: start, status, stop"},
	{"history log", "= history"},
	{"resource re web", "? unknown command"},
}

var pcs = []example{
	{"pcs status", "= status"},
	{"status nodes", "= node list"},
	{"status quorum", "= cluster quorum"},
	{"status xml", "? --json"},
	{"resource", "= status"},
	{"resource status --full", "= status --why"},
	{"resource enable web --wait=30", "> start web"},
	{"resource move-with-constraint web n1 lifetime=PT30M", "> move web n1 30m0s"},
	{"resource cleanup nginx node=n2", "> cleanup web nginx n2"},
	{"resource failcount show", "= resource failcount"},
	{"resource failcount reset nginx", "> cleanup web nginx"},
	{"resource describe IPaddr2", "= agent info IPaddr2"},
	{"resource list ocf:heartbeat", "= agent list ocf heartbeat"},
	{"resource config web", "= configure show"},
	{"resource debug-start web/nginx --full", "= agent test web/nginx start"},
	{"resource debug-stop web/nginx --dry-run", "= agent test web/nginx stop --dry-run"},
	{"node unmaintenance --all", "> ready"},
	{"cluster standby n2", "> standby n2"},
	{"cluster unstandby n2", "> online n2"},
	{"cluster setup office n1 n2", "? haven init"},
	{"cluster node add n3", "? haven invite"},
	{"property set maintenance-mode=true", "> maintenance"},
	{"property unset maintenance-mode", "> ready"},
	{"property", "= configure show"},
	{"constraint location config --full", "= resource constraints"},
	{"resource group list", "= status"},
	{"config checkpoint view 1 --help", "= configure show --help"},
	{"stonith", "= status"},
	{"stonith fence n2 --force", "> fence n2"},
	{"stonith confirm w1 --force", "> confirm w1"},
	{"quorum device add model net", "? --witness"},
	{"quorum unblock", "? haven node confirm-fenced"},
	{"config --json", "= --json configure show"},
	{"constraint remove cli-prefer-nginx", "> clear web"},
	{"-f copy resource disable web", "? only commands that define"},
	{"--json resource bundle", `? {"code":64`},
}

var heartbeat = []example{
	{"hb_standby", "? haven node standby"},
	{"hb_takeover all", "? haven resource move"},
	{"cl_status listnodes", "= node list"},
	{"cl_status nodestatus n2", "= node list n2"},
	{"cl_status hblinkstatus n2 eth0", "= link"},
	{"cl_status rscstatus", "= status"},
}

func TestCommandsFromMemory(t *testing.T) {
	working := 0
	for _, e := range fromMemory {
		if t.Run(e.typed, e.check) && e.want[0] != '?' {
			working++
		}
	}
	if len(fromMemory) != 40 || working < 34 {
		t.Errorf("%d of %d commands work, want at least 34 of 40", working, len(fromMemory))
	}
}

func TestCommandsFromTheManuals(t *testing.T) {
	for _, e := range slices.Concat(crmsh, pcs, heartbeat) {
		t.Run(e.typed, e.check)
	}
}

func (e example) check(t *testing.T) {
	x := newFixture(t)
	var effects []string
	x.Daemon.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
		effects = append(effects, describe(req))
		return api.RequestResult{Text: "done", Unchanged: true}, nil
	}
	text, code := x.Haven(t, strings.Fields(e.typed)...)
	for _, action := range x.Actions {
		effects = append(effects, action+" havend")
	}

	kind, want := e.want[0], e.want[2:]
	wantEffects := ""
	switch kind {
	case '>':
		wantEffects = want
		if code != 0 {
			t.Errorf("exit code %d: %s", code, text)
		}
	case '=':
		same, sameCode := x.Haven(t, strings.Fields(want)...)
		if text != same || code != sameCode || code == int(api.CodeUsage) || code == int(api.CodeNoSuch) {
			t.Errorf("exit code %d:\n%s\nhaven %s has exit code %d:\n%s", code, text, want, sameCode, same)
		}
	case '?':
		if code != int(api.CodeUsage) || !strings.Contains(text, want) {
			t.Errorf("exit code %d: %s\nwant a hint with %q", code, text, want)
		}
	}
	if got := strings.Join(effects, ", "); got != wantEffects {
		t.Errorf("effects %q, want %q", got, wantEffects)
	}
}

func describe(req api.Request) string {
	words := []string{string(req.Verb), req.Group, req.Resource, req.Node}
	if req.For > 0 {
		words = append(words, req.For.String())
	}
	if req.UntilReboot {
		words = append(words, "until reboot")
	}
	if req.Force {
		words = append(words, "by force")
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

// newFixture returns a cluster in which web has been moved and has failed once, and whose witness is offline.
func newFixture(t *testing.T) *clitest.Fixture {
	s := clitest.Office()
	s.Nodes[2].State = api.NodeOffline
	web := clitest.Group(&s, "web")
	web.Moved = "n2"
	web.After = []string{"db"}
	web.Failures = []api.Failure{{Resource: "nginx", Node: "n2", Count: 1, Limit: 3, Action: api.Monitor, Timestamp: clitest.Now3am}}
	x := clitest.NewFixture(t, s)
	x.AddFenceDevices()

	agents := []control.AgentSummary{{Name: "IPaddr2", Kind: "native"}, {Name: "ocf:heartbeat:apache", Kind: "ocf"}}
	x.Daemon.AgentsFunc = func(context.Context) ([]control.AgentSummary, error) { return agents, nil }
	x.Daemon.AgentFunc = func(_ context.Context, name string) (control.AgentInfo, error) {
		if !slices.ContainsFunc(agents, func(a control.AgentSummary) bool { return a.Name == name }) {
			return control.AgentInfo{}, control.NotFound("no agent %s", name)
		}
		return control.AgentInfo{Name: name}, nil
	}
	x.Daemon.TestAgentFunc = func(_ context.Context, _ string, _ control.AgentCall) (control.AgentRun, error) {
		return control.AgentRun{Outcome: api.Running}, nil
	}
	x.Daemon.DiagnoseFunc = func(bool) []control.Diagnosis { return clitest.Diagnoses() }
	return x
}

func TestOutput(t *testing.T) {
	clitest.Golden(t, "crm", newFixture(t).Show(t, "quorum status", "constraint", "resource failcount nginx show n2",
		"resource failcount db show n2", "ra classes", "ra list ocf", "ra list systemd", "resource unclone web",
		"resource stop nginx --dry-run", "resource move nginx --dry-run",
		"cluster start"))
}

func TestLiveView(t *testing.T) {
	for _, typed := range []string{"mon", "crm_mon -Arf", "mon -i 2", "mon -i2 -t"} {
		args, err := crm.Translate(root.Command(&cli.Env{}), strings.Fields(typed), noGroups)
		if got := strings.Join(args, " "); err != nil || got != "status --watch" {
			t.Errorf("%s becomes %q, %v", typed, got, err)
		}
	}
}

func noGroups([]string) api.Status { return api.Status{} }

func TestArgumentsAreKept(t *testing.T) {
	for typed, want := range map[string]string{
		"cluster reload corosync":             "configure reload",
		"cluster reload --dry-run":            "configure apply --dry-run",
		"configure delete web":                "configure delete web",
		"configure delete a b --force":        "define --yes delete a b",
		"cluster cib-push copy --config":      "configure apply copy",
		"configure location l a -inf: n1 -n":  "define -n location l a -inf: n1",
		"cluster diff new.toml":               "configure diff new.toml",
		"config checkpoint diff 3 4":          "configure diff 3 4",
		"crm_report -f 03:00 -t 04:00 out.gz": "report out.gz",
	} {
		args, err := crm.Translate(root.Command(&cli.Env{}), strings.Fields(typed), noGroups)
		if got := strings.Join(args, " "); err != nil || got != want {
			t.Errorf("%s becomes %q, %v; want %q", typed, got, err, want)
		}
	}
}

func TestGroupWinsOverStatusKeyword(t *testing.T) {
	for _, name := range []string{"nodes", "full", "cluster", "quorum", "xml", "simple"} {
		s := clitest.Office()
		clitest.Group(&s, "web").Name = name
		x := clitest.NewFixture(t, s)
		got, code := x.Haven(t, "status", name)
		if want, _ := x.Haven(t, "status", "--", name); code != 0 || got != want {
			t.Errorf("haven status %s has exit code %d:\n%s\nwant:\n%s", name, code, got, want)
		}
	}
}

// opposites lists, for each level, the verbs that undo each other: Haven's, and those that other tools have.
var opposites = []struct{ level, these, those string }{
	{"resource", "start enable", "stop disable"},
	{"resource", "move migrate ban", "clear unmove unmigrate unban"},
	{"resource", "manage", "unmanage"},
	{"node", "standby offline", "online unstandby"},
	{"node", "maintenance", "ready unmaintenance"},
	{"node", "fence", "unfence"},
	{"cluster", "start enable", "stop disable"},
	{"ipvs", "enable", "disable drain"},
	{"", "start online ready manage clear", "stop standby offline maintenance unmanage ban"},
	{"", "join", "leave"},
}

// No typo or negation of a verb runs or suggests a verb with the opposite effect.
func TestNeverTheOpposite(t *testing.T) {
	tree := root.Command(&cli.Env{})
	check := func(level, typed string, forbidden []string) {
		args, err := crm.Translate(tree, append(strings.Fields(level), typed), noGroups)
		if err != nil {
			return // the hints are written by hand, and tested above
		}
		cmd, rest, _ := tree.Find(args)
		results := []string{cmd.CommandPath()}
		if cmd.HasSubCommands() && len(rest) > 0 {
			results = crm.Suggest(cmd, rest[0])
		}
		for _, result := range results {
			if verb := result[strings.LastIndex(result, " ")+1:]; slices.Contains(forbidden, verb) {
				t.Errorf("haven %s %s leads to %s", level, typed, result)
			}
		}
	}
	for _, o := range opposites {
		these, those := strings.Fields(o.these), strings.Fields(o.those)
		for _, pair := range [][2][]string{{these, those}, {those, these}} {
			for _, verb := range pair[0] {
				for _, typed := range typos(verb) {
					check(o.level, typed, pair[1])
				}
				for _, negation := range []string{"un", "un-", "de", "dis", "no", "non"} {
					check(o.level, negation+verb, []string{verb})
				}
			}
		}
	}
}

// typos returns the word, its beginnings, and each variant with one letter missing, added, wrong or swapped.
func typos(word string) (all []string) {
	for i := range len(word) {
		all = append(all, word[:i+1], word[:i]+word[i+1:])
		for _, letter := range "adefnoprstu" { // those in which the opposites differ
			all = append(all, fmt.Sprintf("%s%c%s", word[:i], letter, word[i:]), fmt.Sprintf("%s%c%s", word[:i], letter, word[i+1:]))
		}
		if i > 0 {
			all = append(all, word[:i-1]+word[i:i+1]+word[i-1:i]+word[i+1:])
		}
	}
	return all
}

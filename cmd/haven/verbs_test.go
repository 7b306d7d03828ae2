package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/config/haventoml"
	"haven/config/key"
	"haven/control"
	"haven/control/health"
	"haven/control/server"
	"haven/internal/version"
)

func TestLocate(t *testing.T) {
	s := office()
	setGroupState(group(&s, "db"), "starting", "n1")
	group(&s, "db").Resources[0].State = "running"
	x := newFixture(t, s)
	text := x.show(t, "resource locate web", "resource locate db",
		"resource locate db/10.0.0.101 db/mysql", "--json resource locate web db", "resource locate nosuch")
	setGroupState(group(&s, "web"), "unknown", "")
	setGroupState(group(&s, "db"), "stopped", "")
	s.Quorum = false
	text += newFixture(t, s).show(t, "resource locate web web/nginx", "resource locate web db", "--json resource locate web")
	golden(t, "locate", text)
}

func TestLink(t *testing.T) {
	x := newFixture(t, office())
	x.daemon.LinksFunc = func() []health.Link {
		l := links()
		l[1].Up, l[1].RTT, l[1].LastHeard, l[1].Lost = false, 0, now3am-12*minute, 722
		l[2].MTU = 9000
		l[3].Sent, l[3].LastHeard, l[3].PathMTU = 0, 0, 0
		l[1].DownReason = "unreachable"
		return l
	}
	golden(t, "link", x.show(t, "link"))
	var l []health.Link
	if text, code := x.haven(t, "link", "--json"); code != 0 || json.Unmarshal([]byte(text), &l) != nil || len(l) != 4 || l[1].Up {
		t.Errorf("--json: %d %s", code, text)
	}
	x.daemon.LinksFunc = nil
	if text, _ := x.haven(t, "link"); text != "this node has no links: it is the only one\n" {
		t.Errorf("without links: %q", text)
	}
}

// night fills a journal with a move, a resource failure and a failover.
func night(j *server.Journal) {
	for _, n := range []api.Notice{
		{Timestamp: now3am - 200*minute, Level: "info", Kind: "order", Index: 170, Group: "web", By: "alice", Text: "group web is to run on n2"},
		{Timestamp: now3am - 200*minute + 4, Level: "info", Kind: "grant", Index: 171, Group: "web", Node: "n2", Text: "group web goes to n2: moved by hand"},
		{Timestamp: now3am - 30*minute, Level: "warn", Kind: "failure", Index: 176, Group: "web",
			Resource: "nginx", Node: "n2", Text: "monitor failed on n2: its process has ended"},
		{Timestamp: now3am - 13*minute, Level: "error", Kind: "silent", Node: "n2", Text: "n2 has been silent for deadtime"},
		{Timestamp: now3am - 13*minute + 2, Level: "info", Kind: "grant", Index: 180, Group: "web", Node: "n1", Text: "group web goes to n1: n2 is silent"},
	} {
		j.Append(n)
	}
}

func TestHistory(t *testing.T) {
	x := newFixture(t, office())
	if text, code := x.haven(t, "history"); code != 0 || text != "no events recorded\n" {
		t.Errorf("an empty history: %d %q", code, text)
	}
	night(x.journal)
	golden(t, "history",
		x.show(t, "history", "history web", "history -n 1", "history db", "history --since 02:30", "history --since 2m", "history --since soon"))
	var records []control.Record
	if text, code := x.haven(t, "history", "web", "--json"); code != 0 ||
		json.Unmarshal([]byte(text), &records) != nil || len(records) != 4 || records[0].By != "alice" {
		t.Errorf("--json: %d %s", code, text)
	}
	x.journal.Append(api.Notice{Timestamp: now3am - minute, Level: "warn", Kind: "check", Node: "n1", Text: "check haproxy fails on n1: " + refused})
	if text, _ := x.haven(t, "history", "-n", "1"); text != "2026-03-14 02:59:00.000  WARN check haproxy fails on n1: "+refused+"\n" {
		t.Errorf("a check in the history: %q", text)
	}
	x.journal.Append(api.Notice{Timestamp: now3am - 20*minute, Level: "info", Kind: "in", Text: "n2 has joined"})
	if text, _ := x.haven(t, "history"); strings.Index(text, "n2 has joined") > strings.Index(text, "n2 has been silent") ||
		!strings.Contains(text, "n2 has joined") {
		t.Errorf("a late record is not sorted by its time:\n%s", text)
	}
}

// The history shows the user who gave an order, and the node of an event.
func TestHistoryNamesWhoAndWhere(t *testing.T) {
	x := newFixture(t, office())
	for i, n := range []api.Notice{
		{Level: "info", Kind: "order", Node: "n2", By: "alice as root", Text: "n2 is to be fenced by order"},
		{Level: "warn", Kind: "fencing", Node: "n2", Text: "n2 has been fenced: ipmi2"},
		{Level: "warn", Kind: "order", Node: "n2", By: "bob", Text: "n2 is off: confirmed by an operator"},
		{Level: "info", Kind: "order", By: "root", Text: "the whole cluster: maintenance"},
		{Level: "info", Kind: "stopped", Node: "n2", Group: "web", Resource: "nginx", Text: "web/nginx stopped"},
		{Level: "error", Kind: "start", Node: "n1", Group: "web", Resource: "nginx", Cause: "exit code 1", Text: "web/nginx: start failed: exit code 1"},
		{Level: "error", Kind: "failure", Index: 7, Node: "n1", Group: "web", Resource: "nginx",
			Cause: "exit code 1", Text: "web/nginx: start failed on n1 (failure 1): exit code 1"},
		{Level: "error", Kind: "start", Node: "n1", Group: "web", Resource: "nginx", Cause: "exit code 2", Text: "web/nginx: start failed: exit code 2"},
	} {
		n.Timestamp = now3am + int64(i)
		x.journal.Append(n)
	}
	golden(t, "history-orders", x.show(t, "history", "events"))
}

func TestVersion(t *testing.T) {
	if text, code := (&fixture{}).haven(t, "--version"); code != 0 || text != "haven "+version.Full()+"\n" {
		t.Errorf("%d %q", code, text)
	}
}

func TestEventsFollow(t *testing.T) {
	x := newFixture(t, office())
	night(x.journal)
	golden(t, "events", x.show(t, "events"))
	ctx, cancel := timeoutContext(t)
	out := &watchedBuffer{want: "silent for deadtime", seen: make(chan struct{})}
	later := &watchedBuffer{want: `"text":"something new"`, seen: make(chan struct{})}
	var errs bytes.Buffer
	go func() {
		<-out.seen
		x.journal.Append(api.Notice{Kind: "test", Level: "info", Text: "something new"})
	}()
	go func() {
		<-later.seen
		cancel()
	}()
	env := &Env{Out: both{out, later}, Err: &errs, zone: time.UTC}
	if code := Run(ctx, env, []string{"--socket", x.socket, "--json", "events", "--follow"}); code != 0 {
		t.Errorf("an interrupted stream ends with %d: %s", code, &errs)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != 6 {
		t.Fatalf("%d lines:\n%s", len(lines), out)
	}
	for i, line := range lines {
		var r control.Record
		if err := json.Unmarshal([]byte(line), &r); err != nil || r.Seq != uint64(i+1) {
			t.Errorf("line %d: %v: %s", i, err, line)
		}
	}
}

// both writes to two gates.
type both struct{ a, b *watchedBuffer }

func (w both) Write(p []byte) (int, error) {
	w.a.Write(p)
	return w.b.Write(p)
}

func TestAgent(t *testing.T) {
	x := newFixture(t, office())
	x.daemon.AgentsFunc = func(context.Context) ([]control.AgentSummary, error) {
		return []control.AgentSummary{
			{Name: "IPaddr2", Kind: "native", Text: "an IP address"},
			{Name: "exec", Kind: "native", Text: "a program that is kept running"}, {Name: "nginx", Kind: "lsb"},
		}, nil
	}
	x.daemon.AgentFunc = func(_ context.Context, name string) (control.AgentInfo, error) {
		switch name {
		case "IPaddr2":
			return control.AgentInfo{Name: name, Kind: "native", Text: "an IP address",
				Usage: "IPaddr2::10.0.0.100/24/eth0, or just 10.0.0.100/24/eth0", Address: true,
				Params: []control.AgentParam{
					{Name: "ip", Required: true, Text: "the address"},
					{Name: "cidr_netmask", Default: "that of the connected route", Text: "bits of the network"},
				},
				Timeouts: map[string]int64{"start": 20_000, "stop": 20_000, "monitor": 5_000}, Interval: 5_000}, nil
		case "exec":
			return control.AgentInfo{Name: name, Kind: "native", Text: "one command, kept running and watched"}, nil
		case "lvsDR":
			return control.AgentInfo{
				Name: name, Kind: "heartbeat", Path: "/etc/ha.d/resource.d/lvsDR",
				Warning: "its status says nothing: it is not monitored",
			}, nil
		}
		return control.AgentInfo{}, control.NotFound("agent %q: not native and not in /etc/ha.d/resource.d, /etc/init.d", name)
	}
	var asked []string
	x.daemon.TestAgentFunc = func(_ context.Context, name string, call control.AgentCall) (control.AgentRun, error) {
		asked = append(asked, fmt.Sprintln(name, call.Action, call.Args, call.Params))
		switch call.Action {
		case api.Start:
			return control.AgentRun{
				Outcome: api.Failed, Reason: "exit code 1", Output: "bind() to 10.0.0.100:80 failed\n",
				Took: 120 * time.Millisecond,
			}, nil
		case api.Monitor:
			return control.AgentRun{Outcome: api.Running, Took: 3 * time.Millisecond}, nil
		}
		return control.AgentRun{Outcome: api.Stopped, Took: 1_500 * time.Millisecond}, nil
	}
	x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		in := officeConfig()
		in.Groups[0].Resources = append(in.Groups[0].Resources, config.Resource{Name: "www", Agent: "exec",
			Params: map[string]string{"command": "exec /usr/sbin/nginx -g 'daemon off;'"},
			Check: &config.ResourceCheck{HealthCheck: config.HealthCheck{
				Type: config.CheckHTTP, Interval: time.Second, Timeout: time.Second, Fall: 1, Rise: 1, Path: "/", Method: "GET",
			}},
			StartTimeout: 20 * time.Second, StopTimeout: 30 * time.Second, MonitorInterval: 10 * time.Second, MonitorTimeout: 5 * time.Second,
			OnFailure: config.FailRestart, FailureLimit: 3, FailureTimeout: 10 * time.Minute})
		return control.Configuration{InForce: in}, nil
	}
	golden(t, "agent", x.show(t, "agent list", "agent info IPaddr2", "agent info www", "agent info lvsDR", "agent info nosuch",
		"agent test nginx start port=80 www", "agent test nginx monitor", "agent test nginx probe", "agent test nginx stop", "--json agent test nginx start"))
	if asked[0] != "nginx start [www] map[port:80]\n" {
		t.Errorf("the agent is called with %s", asked[0])
	}
	for _, command := range []string{"agent list", "agent info IPaddr2", "agent info www"} {
		var v any
		if text, code := x.haven(t, strings.Fields("--json "+command)...); code != 0 || json.Unmarshal([]byte(text), &v) != nil {
			t.Errorf("--json %s: %d %s", command, code, text)
		}
	}
}

func TestConfigureShowAndDiff(t *testing.T) {
	x := newFixture(t, office())
	file := officeConfig()
	answer := control.Configuration{InForce: officeConfig(), Source: "/etc/haven/haven.toml", File: &file}
	x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) { return answer, nil }

	var b strings.Builder
	b.WriteString(x.show(t, "configure show", "configure diff"))
	text, _ := x.haven(t, "configure", "show")
	if again, err := haventoml.Parse("shown", []byte(text)); err != nil || len(haventoml.Diff(&again.Cluster, &answer.InForce)) > 0 {
		t.Errorf("what show prints differs from the configuration in force: %v", err)
	}
	file.FailbackDelay = time.Minute
	file.Groups = nil
	b.WriteString(x.show(t, "configure diff", "--json configure diff"))
	answer.File, answer.FileError = nil, "/etc/haven/haven.toml:3: not TOML"
	b.WriteString(x.show(t, "configure diff"))
	golden(t, "configure", b.String())
}

const smallConfig = `cluster = "office"
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
w1 = { addresses = ["10.0.0.13"], witness = true }
[groups]
web = "n2 10.0.0.100/24"
`

func TestConfigureReload(t *testing.T) {
	x := newFixture(t, office())
	x.daemon.ReloadFunc = func(context.Context, string, bool) (control.Reloaded, error) {
		return control.Reloaded{OrderResult: api.OrderResult{Text: "nothing has changed"}}, nil
	}
	if text, code := x.haven(t, "configure", "reload"); code != 0 || text != "nothing has changed\n" {
		t.Errorf("%d %q", code, text)
	}
	x.daemon.ReloadFunc = func(context.Context, string, bool) (control.Reloaded, error) {
		return control.Reloaded{OrderResult: api.OrderResult{Code: 78, Text: "the configuration cannot be used"}}, nil
	}
	if text, code := x.haven(t, "configure", "reload"); code != 78 || text != "haven: the configuration cannot be used\n" {
		t.Errorf("a refused reload: %d %q", code, text)
	}
	x.daemon.ReloadFunc = func(context.Context, string, bool) (control.Reloaded, error) {
		return control.Reloaded{OrderResult: api.OrderResult{Text: "done"}, Warnings: config.Problems{{What: "one link"}}}, nil
	}
	if text, code := x.haven(t, "configure", "reload"); code != 0 || text != "warning: one link\ndone\n" {
		t.Errorf("a reload with a warning: %d %q", code, text)
	}
}

func TestConfigureFiles(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good := write("good.toml", smallConfig)
	bad := write("bad.toml", "deadtme = \"2s\"\n"+strings.Replace(smallConfig, `"n2 10`, `"n9 10`, 1))
	storage := write("storage.toml", smallConfig+"nfs = \"n1 Filesystem::/dev/sdb1::/export::ext4\"\n")
	x := newFixture(t, office())
	x.daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		s := source{file: good}
		loaded, _, err := s.load()
		if err != nil {
			return control.Configuration{}, err
		}
		return control.Configuration{InForce: loaded.Cluster, Source: good}, nil
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"configure verify " + good, 0, good + " is valid: cluster office, 3 nodes, 1 group\n"},
		{"configure verify " + good, 0, "start elsewhere after:\n  web  1.5s to 2.2s\n"},
		{"configure verify " + bad, 78, bad + ":"},
		{"configure verify " + bad, 78, "haven: " + bad + " has 2 mistakes: it cannot be used\n"},
		{"configure verify " + filepath.Join(dir, "none"), 66, "no such file"},
		{"configure verify --heartbeat " + filepath.Join(dir, "none"), 66, "no such file"},
		{"configure verify --node n2 " + good, 0, "is valid"},
		{"configure verify --node n9 " + good, 78, good + ": there is no node n9"},
		{"configure verify " + storage, 78, storage},
		{"configure verify " + dir, 1, "not a regular file"},
		{"configure diff " + good, 0, good + " matches the configuration in force\n"},
		{"configure diff " + bad, 78, bad + " cannot be compared, it has mistakes:\n" + bad + ":"},
		{"configure diff " + write("more.toml", smallConfig+"mail = \"n1 10.0.0.102/24\"\n"), 1, "  + "},
	} {
		text, code := x.haven(t, strings.Fields(c.args)...)
		if code != c.code || !strings.Contains(text, c.want) {
			t.Errorf("haven %s: exit code %d, want %d with %q:\n%s", c.args, code, c.code, c.want, text)
		}
	}
	for path, want := range map[string]bool{good: true, bad: false} {
		text, _ := x.haven(t, "--json", "configure", "verify", path)
		var v VerifyResult
		if err := json.Unmarshal([]byte(text), &v); err != nil || v.Good != want || (len(v.Mistakes) == 0) != want {
			t.Errorf("--json verify %s: %v %s", path, err, text)
		}
	}
}

func TestConfigureVerifyHeartbeat(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"ha.cf":       "udpport 694\nkeepalive 2\ndeadtime 30\nmcast lo 225.0.0.1 694 1 0\nnode n1 n2\n",
		"haresources": "n1 10.0.0.100/24 nosuch\n",
		"authkeys":    "auth 1\n1 sha1 secret-of-the-office\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	x := newFixture(t, office())
	text, code := x.haven(t, "configure", "verify", "--heartbeat", dir, "--node", "n3")
	if code != 78 || !strings.Contains(text, filepath.Join(dir, "ha.cf")+":") || !strings.Contains(text, "haven: "+dir+" has ") {
		t.Errorf("an unknown node: %d\n%s", code, text)
	}
	text, code = x.haven(t, "convert", "heartbeat", dir, "--node", "n3")
	if code != 78 || !strings.Contains(text, filepath.Join(dir, "ha.cf")+":") || !strings.HasSuffix(text, ": nothing is converted\n") {
		t.Errorf("the same, converted: %d\n%s", code, text)
	}
}

func TestKeyGenerate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	x := &fixture{}
	if text, code := x.haven(t, "key", "generate", path); code != 0 ||
		text != path+" made, mode 0600: copy it to every node; anyone who has it can act as a node\n" {
		t.Errorf("%d %q", code, text)
	}
	k, err := key.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	if text, code := x.haven(t, "key", "generate", path); code != 1 || !strings.Contains(text, "never overwritten") {
		t.Errorf("a second time: %d %q", code, text)
	}
	if again, err := key.Read(path); err != nil || again[0] != k[0] {
		t.Errorf("the key has changed: %v", err)
	}
}

func init() { CompletionTimeout = time.Minute } // the machine may be busy

func TestCompletion(t *testing.T) {
	mail := without(pool(), 4)
	mail.Name = "mail"
	s := office()
	addChecks(&s)
	x := directorFixture(t, s, without(pool(), 0, 1), mail)
	x.daemon.AgentsFunc = func(context.Context) ([]control.AgentSummary, error) {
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
		{"agent test IPaddr2 |", "probe start stop monitor"},
		{"resource l|", "locate"},
		{"node |", "confirm-fenced fence forget list maintenance online ready renew standby"},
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
		text, _ := x.haven(t, append([]string{"__complete", "--socket", x.socket}, words...)...)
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
	none := &fixture{}
	if text, code := none.haven(t, "__complete", "resource", "move", ""); code != 0 || !strings.HasPrefix(text, ":4\n") {
		t.Errorf("without a daemon: %d %q", code, text)
	}
	for shell, want := range map[string]string{"bash": "__start_haven", "zsh": "#compdef haven", "fish": "complete -c haven"} {
		if text, code := none.haven(t, "completion", shell); code != 0 || !strings.Contains(text, want) {
			t.Errorf("completion %s: exit code %d, no %q in it", shell, code, want)
		}
	}
}

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/config"
	"haven/control"
)

func TestAgent(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.AgentsFunc = func(context.Context) ([]control.AgentSummary, error) {
		return []control.AgentSummary{
			{Name: "IPaddr2", Kind: "native", Text: "an IP address"},
			{Name: "exec", Kind: "native", Text: "a program that is kept running"}, {Name: "nginx", Kind: "lsb"},
		}, nil
	}
	x.Daemon.AgentFunc = func(_ context.Context, name string) (control.AgentInfo, error) {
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
		case "postfix":
			return control.AgentInfo{
				Name: name, Kind: "systemd", Timeouts: map[string]int64{"start": 60_000, "stop": 60_000, "monitor": 20_000}, Interval: 20_000,
			}, nil
		case "lvsDR":
			return control.AgentInfo{
				Name: name, Kind: "heartbeat", Path: "/etc/ha.d/resource.d/lvsDR",
				Warning: "its status says nothing: it is not monitored",
			}, nil
		}
		return control.AgentInfo{}, control.NotFound("agent %q: not native and not in /etc/ha.d/resource.d, /etc/init.d", name)
	}
	var asked []string
	x.Daemon.TestAgentFunc = func(_ context.Context, name string, call control.AgentCall) (control.AgentRun, error) {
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
	x.Daemon.ConfigurationFunc = func(context.Context) (control.Configuration, error) {
		in := clitest.OfficeConfig()
		in.Groups[0].Resources = append(in.Groups[0].Resources, config.Resource{Name: "www", Agent: "exec",
			Params: map[string]string{"command": "exec /usr/sbin/nginx -g 'daemon off;'"},
			Check: &config.ResourceCheck{
				Type: config.CheckHTTP, Interval: time.Second, Timeout: time.Second, Fall: 1, Rise: 1, Path: "/", Method: "GET"},
			StartTimeout: 20 * time.Second, StopTimeout: 30 * time.Second, MonitorInterval: 10 * time.Second, MonitorTimeout: 5 * time.Second,
			OnFailure: config.FailRestart, FailureLimit: 3, FailureTimeout: 10 * time.Minute})
		return control.Configuration{Active: in}, nil
	}
	clitest.Golden(t, "agent", x.Show(t, "agent list", "agent info IPaddr2", "agent info www", "agent info lvsDR", "agent info nosuch",
		"agent info postfix",
		"agent test nginx start port=80 www --force", "agent test nginx monitor", "agent test nginx probe", "agent test nginx stop",
		"--json agent test nginx start --force", "agent test web/nginx start", "agent test mysql stop"))
	if asked[0] != "nginx start [www] map[port:80]\n" {
		t.Errorf("the agent is called with %s", asked[0])
	}
	for _, command := range []string{"agent list", "agent info IPaddr2", "agent info www"} {
		var v any
		if text, code := x.Haven(t, strings.Fields("--json "+command)...); code != 0 || json.Unmarshal([]byte(text), &v) != nil {
			t.Errorf("--json %s: %d %s", command, code, text)
		}
	}
}

// The commands run on n1, which runs db; web runs on n2.
func TestManualActionsSpareRunningGroups(t *testing.T) {
	healthy := func(*api.Status) {}
	maintenance := func(s *api.Status) { s.Maintenance = true }
	for _, c := range []struct {
		typed  string
		change func(*api.Status)
		runs   bool
	}{
		{"resource debug-start nginx", healthy, false},
		{"resource debug-start nginx", maintenance, false},
		{"resource debug-start nginx --force", healthy, true},
		{"resource debug-start nginx", func(s *api.Status) { clitest.SetGroupState(clitest.Group(s, "web"), "stopped", "") }, true},
		{"resource debug-stop nginx", healthy, true},
		{"resource debug-stop mysql", healthy, false},
		{"resource debug-stop mysql", maintenance, true},
		{"agent test db/mysql start", healthy, false},
		{"agent test db/mysql monitor", healthy, true},
		{"agent test db/mysql stop", func(s *api.Status) { clitest.Group(s, "db").State = api.GroupBlocked }, true},
		{"agent test other start", healthy, true},
	} {
		s := clitest.Office()
		c.change(&s)
		x := clitest.NewFixture(t, s)
		ran := false
		x.Daemon.TestAgentFunc = func(context.Context, string, control.AgentCall) (control.AgentRun, error) {
			ran = true
			return control.AgentRun{Outcome: api.Running}, nil
		}
		text, code := x.Haven(t, strings.Fields(c.typed)...)
		if refused := code == int(api.CodeUnsafe); ran != c.runs || refused == c.runs {
			t.Errorf("%s: ran %v, want %v; exit code %d: %s", c.typed, ran, c.runs, code, text)
		}
	}
}

func TestConformance(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.TestAgentFunc = func(_ context.Context, name string, _ control.AgentCall) (control.AgentRun, error) {
		start := control.AgentStep{Name: "start", Output: "started\n", Took: 120 * time.Millisecond}
		stop := control.AgentStep{Name: "stop", Violations: []string{"it reports running instead of stopped"}, Output: "busy\x1b\n"}
		switch name {
		case "good":
			return control.AgentRun{Outcome: api.Stopped, Steps: []control.AgentStep{start}}, nil
		case "bad":
			return control.AgentRun{Outcome: api.Failed, Steps: []control.AgentStep{start, stop}}, nil
		}
		return control.AgentRun{}, control.Errorf(api.CodeUnsafe, "it is running")
	}
	clitest.Golden(t, "conformance", x.Show(t, "agent test good conformance", "agent test bad conformance",
		"--json agent test bad conformance", "agent test used conformance --force"))
}

package clitest

import (
	"net/netip"
	"time"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/control/health"
	"haven/control/server"
	"haven/problem"
)

// Diagnoses returns sample findings of haven doctor.
func Diagnoses() []control.Diagnosis {
	silent := problem.Problem{Code: "silence",
		Level: problem.Warn, Impact: "a failure goes unnoticed until a second failure takes the service down",
		Headline: "failures are not reported", Cause: "there are no [alerts] and no metrics",
		Fix: "haven configure set alerts.me.email=YOU@example.org, then haven alerts test"}
	disabled := problem.Problem{Code: "daemon",
		Level: problem.Crit, Impact: "this node is not in the cluster, so no group can fail over to it",
		Headline: "havend is not enabled at boot", Fix: "systemctl enable havend"}
	return []control.Diagnosis{
		{Node: "n1", Version: "1.2.3", Timestamp: Now3am, Findings: []problem.Problem{silent}},
		{Node: "n2", Version: "1.2.3", Timestamp: Now3am, Findings: []problem.Problem{disabled, silent}},
		{Node: "w1", Unknown: "it is offline"},
	}
}

// Times in milliseconds.
const (
	Minute = 60 * 1000
	Now3am = 1773457200000 // 2026-03-14 03:00:00 UTC, controltest.Now
)

// Office is a cluster in which everything is fine. Each call makes a new one.
func Office() api.Status {
	resource := func(name, agent, node string) api.ResourceStatus {
		return api.ResourceStatus{Name: name, Agent: agent, Node: node, State: "running"}
	}
	return api.Status{
		Cluster: "office",
		Node:    "n1", Coordinator: "n1", Term: 3, Index: 214, Quorum: true, LogID: "8a41c0de", Digest: "1af8c87507d39a49",
		Nodes: []api.NodeStatus{
			{Name: "n1", State: "online", Voter: true},
			{Name: "n2", State: "online", Voter: true},
			{Name: "w1", State: "online", Voter: true, Witness: true},
		},
		Groups: []api.GroupStatus{
			{Name: "web", Line: "n2 10.0.0.100/24 nginx", State: "running", Owner: "n2",
				Grant: 180, Wanted: true, Requires: "nothing",
				Resources: []api.ResourceStatus{resource("10.0.0.100", "IPaddr2", "n2"), resource("nginx", "nginx", "n2")},
				Why: []api.Reason{
					{Node: "n2", Code: "owner", Text: "it is assigned here and has no reason to move"},
					{Node: "n1", Code: "ready", Text: "n1 could run it"},
				}},
			{Name: "db", Line: "n1 10.0.0.101/24/eth0 Filesystem::/dev/vg0/db::/var/lib/mysql::xfs mysql",
				State: "running", Owner: "n1", Grant: 97, Wanted: true, Requires: "quorum",
				Resources: []api.ResourceStatus{
					resource("10.0.0.101", "IPaddr2", "n1"), resource("Filesystem", "Filesystem", "n1"),
					resource("mysql", "mysql", "n1"),
				},
				Why: []api.Reason{
					{Node: "n1", Code: "owner", Text: "it is assigned here and has no reason to move"},
					{Node: "n2", Code: "ready", Text: "n2 could run it"},
				}},
		},
	}
}

// AddChecks makes the office's groups depend on checks, all of which pass.
func AddChecks(s *api.Status) {
	Group(s, "web").Needs = []config.Need{{Check: "haproxy"}}
	Group(s, "db").Needs = []config.Need{{Check: "replica", Weight: 5}}
	for _, x := range []struct{ name, words string }{{"haproxy", "200 OK"}, {"replica", "0 s behind"}} {
		for _, n := range []string{"n1", "n2"} {
			s.Checks = append(s.Checks,
				api.CheckStatus{Name: x.name, Node: n, State: "ok", Reason: x.words, Since: Now3am - 200*Minute})
		}
	}
}

// Refused is the message of a failed check.
const Refused = "127.0.0.1:80: connection refused"

// SetCheck sets the state of a check on a node.
func SetCheck(s *api.Status, name, node, state, words string) {
	for i, x := range s.Checks {
		if x.Name == name && x.Node == node {
			s.Checks[i] = api.CheckStatus{Name: name, Node: node, State: api.CheckState(state), Reason: words,
				Since: Now3am - 5*Minute}
			if state == "unknown" {
				s.Checks[i].Since = 0
			}
		}
	}
}

// Links returns the links of n1, all up.
func Links() []health.Link {
	link := func(peer string, n int, last string, rtt time.Duration) health.Link {
		net := []string{"10.0.0.", "192.168.9."}[n]
		return health.Link{
			Peer: peer, Link: n, Local: net + "11", Remote: net + last, Up: true, RTT: rtt, LastHeard: Now3am,
			Sent: 3600, Lost: 2, Port: 694, PathMTU: 1500, MTU: 1500,
		}
	}
	return []health.Link{
		link("n2", 0, "12", 210*time.Microsecond), link("n2", 1, "12", 340*time.Microsecond),
		link("w1", 0, "13", 1100*time.Microsecond), link("w1", 1, "13", 1230*time.Microsecond),
	}
}

// Group returns the named group of s, and panics if there is none.
func Group(s *api.Status, name string) *api.GroupStatus {
	for i := range s.Groups {
		if s.Groups[i].Name == name {
			return &s.Groups[i]
		}
	}
	panic("no group " + name)
}

// SetGroupState sets the state and node of a group and all its resources.
func SetGroupState(g *api.GroupStatus, state, node string) {
	g.State, g.Owner = api.GroupState(state), node
	for i := range g.Resources {
		g.Resources[i].State, g.Resources[i].Node = api.ResourceState(state), node
	}
}

// SetUnplaced marks a group as waiting because no node can run it.
func SetUnplaced(g *api.GroupStatus, why ...api.Reason) {
	SetGroupState(g, "stopped", "")
	g.State, g.Why = "waiting", why
}

// OfficeConfig returns a configuration with the nodes of Office.
func OfficeConfig() config.Cluster {
	loaded, err := haventoml.Parse("haven.toml", []byte(`cluster = "office"
[nodes]
n1 = ["10.0.0.11", "192.168.9.11"]
n2 = ["10.0.0.12", "192.168.9.12"]
w1 = { addresses = ["10.0.0.13", "192.168.9.13"], witness = true }
[groups]
web = "n2 10.0.0.100/24 nginx"
`))
	if err != nil {
		panic(err)
	}
	return loaded.Cluster
}

// StoredHere is the core's caveat for a request that only one of two nodes has stored.
const StoredHere = "; stored on this node only, because its peer is offline"

// ReasonOn makes a reason about a node as the core does.
func ReasonOn(node string, code placement.ReasonCode, what, cause string) api.Reason {
	return api.Reason{Node: node, Code: code, What: what, Cause: cause, Text: what + " on " + node + ": " + cause}
}

// WithCommand adds the command that ends a reason.
func WithCommand(r api.Reason, command string) api.Reason {
	r.Command, r.Text = command, r.Text+" (`"+command+"`)"
	return r
}

// Pool is a director with every kind of server. Each call makes a new one.
func Pool() status.Director {
	server := func(address string, state status.ServerState, weight, configured, active int) status.Server {
		return status.Server{Address: netip.MustParseAddrPort(address), Forward: config.ForwardRoute, State: state,
			Since:   Now3am - 200*Minute,
			InTable: true, Weight: weight, Configured: configured, Active: active, Inactive: 3 * active,
			Traffic: &status.Traffic{Connections: 40_000, PerSecond: float64(active) * 1.25}}
	}

	web := status.Service{Virtual: config.Virtual{Protocol: "tcp", Address: netip.MustParseAddrPort("10.0.0.100:80")},
		Scheduler:   "wrr",
		Persistence: 300, Weight: 1, Quorum: 1, Fallback: "10.0.0.77:80",
		Traffic: &status.Traffic{Connections: 120_000, PerSecond: 15, BytesInPS: 4_000, BytesOutPS: 3_400_000},
		Servers: []status.Server{server("10.0.0.21:80", status.ServerUp, 1, 1, 12),
			server("10.0.0.22:80", status.ServerDown, 0, 2, 0),
			server("10.0.0.23:80", status.ServerUp, 0, 1, 2), server("10.0.0.24:80", status.ServerUp, 0, 1, 0),
			server("10.0.0.25:80", status.ServerUnproven, 0, 1, 0)}}
	web.Servers[1].Reason, web.Servers[1].Since = "connect: connection refused", Now3am-5*Minute

	drained := &web.Servers[2]
	drained.Override = "drain"
	drained.OverrideBy = "alice"
	drained.OverrideAt = Now3am - 10*Minute

	disabled := &web.Servers[3]
	disabled.InTable = false
	disabled.Traffic = nil
	disabled.Inactive = 0
	disabled.Override = "disable"
	disabled.OverrideBy = "bob as root"
	disabled.OverrideAt = Now3am - 20*Minute

	unchecked := &web.Servers[4]
	unchecked.InTable = false
	unchecked.Traffic = nil
	unchecked.Since = 0

	dns := status.Service{Virtual: config.Virtual{Mark: 7, IPv6: true}, Scheduler: "mh",
		Flags: []string{"fallback", "port"}, OnePacket: true, Quorum: 2, QuorumLost: true,
		Servers: []status.Server{{Address: netip.MustParseAddrPort("[fd00::21]:0"),
			Forward: config.ForwardTunnel, State: status.ServerDown, Since: Now3am - Minute, Configured: 1,
			InTable: true, Reason: "timed out", Traffic: &status.Traffic{}}}}
	return status.Director{Name: "www", Group: "web", Resource: "ipvs",
		Role: status.RoleActive, Services: []status.Service{web, dns},
		Sync: &status.Sync{State: "master", Interface: "eth0",
			ID: 1}, Repaired: Now3am - 90*Minute, Drift: "service tcp 10.0.0.100:80 was gone"}
}

// Balanced is the cluster of Office with a director.
func Balanced() api.Status {
	s := Office()
	web := Group(&s, "web")
	web.Line = "n1 10.0.0.100/24 ipvs::www"
	web.Resources[1].Name, web.Resources[1].Agent = "ipvs", "ipvs"
	SetGroupState(web, "running", "n1")
	return s
}

// FailedEverywhere marks a group as failed on all its nodes.
func FailedEverywhere(g *api.GroupStatus) {
	SetUnplaced(g,
		WithCommand(ReasonOn("n2", "failed", "start of nginx failed", "exit code 1: bind() to 10.0.0.100:80 failed"),
			"haven resource cleanup web"),
		WithCommand(ReasonOn("n1", "failed", "start of nginx failed", "exit code 1: bind() to 10.0.0.100:80 failed"),
			"haven resource cleanup web"))
	g.State = "failed"
	for _, node := range []string{"n2", "n1"} {
		g.Failures = append(g.Failures,
			api.Failure{Resource: "nginx", Node: node, Count: 1, Limit: 3, Fatal: true, Action: api.Start,
				Reason: "exit code 1: bind() to 10.0.0.100:80 failed", Timestamp: Now3am - 4*Minute, Until: Now3am + 6*Minute})
	}
}

// FillJournal fills a journal with a move, a resource failure and a failover.
func FillJournal(j *server.Journal) {
	for _, n := range []api.Notice{
		{Timestamp: Now3am - 200*Minute, Level: "info", Kind: "order", Index: 170, Group: "web", By: "alice",
			Text: "move web to n2"},
		{Timestamp: Now3am - 200*Minute + 4, Level: "info", Kind: "grant", Index: 171, Group: "web", Node: "n2",
			Text: "starting web on n2: moved to n2 manually"},
		{Timestamp: Now3am - 30*Minute, Level: "warn", Kind: "failure", Index: 176, Group: "web",
			Resource: "nginx", Node: "n2", Text: "monitor failed on n2: its process has exited"},
		{Timestamp: Now3am - 13*Minute, Level: "error", Kind: "silent", Node: "n2",
			Text: "no heartbeat from n2 for 2s"},
		{Timestamp: Now3am - 13*Minute + 2, Level: "info", Kind: "grant", Index: 180, Group: "web", Node: "n1",
			Text: "web is failing over from n2 to n1: no heartbeat from n2 for 2s"},
	} {
		j.Append(n)
	}
}

// SmallConfig is a valid haven.toml.
const SmallConfig = `cluster = "office"
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
w1 = { addresses = ["10.0.0.13"], witness = true }
[groups]
web = "n2 10.0.0.100/24"
`

// KeepServers keeps only some servers of a director's first service.
func KeepServers(d status.Director, keep ...int) status.Director {
	d.Services = d.Services[:1]
	var servers []status.Server
	for _, i := range keep {
		servers = append(servers, d.Services[0].Servers[i])
	}
	d.Services[0].Servers = servers
	return d
}

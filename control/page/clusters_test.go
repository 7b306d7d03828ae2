package page

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
	"haven/control/controltest"
	"haven/control/health"
	"haven/control/server"
	"haven/internal/phrase"
)

// story makes the status and the journal of a cluster, with the records that real daemons write.
type story struct {
	api.Status
	journal   *server.Journal
	directors []status.Director
}

func ago(d time.Duration) int64 { return controltest.Now.Add(-d).UnixMilli() }

func newStory() *story {
	return &story{journal: server.NewJournal(5000), Cluster: "office", Node: "n1", Coordinator: "n1", Term: 4, Index: 190, Quorum: true,
		Overrides: map[string]api.OverrideOrigin{},
		Nodes: []api.NodeStatus{{Name: "n1", State: "online", Voter: true}, {Name: "n2", State: "online", Voter: true},
			{Name: "w1", State: "online", Voter: true, Witness: true}}}
}

func (s *story) daemon() *controltest.Daemon {
	d := controltest.New(s.Status)
	d.LinksFunc = func() []health.Link {
		return []health.Link{{Peer: "n2", Local: "10.0.0.11", Remote: "10.0.0.12", Up: s.Nodes[1].SilentSince == 0, RTT: 210 * time.Microsecond},
			{Peer: "w1", Local: "10.0.0.11", Remote: "10.0.0.13", Up: true, RTT: 3 * time.Millisecond}}
	}
	d.DirectorsFunc = func() []status.Director { return s.directors }
	return d
}

func (s *story) tell(n api.Notice, format string, a ...any) {
	if n.Text = fmt.Sprintf(format, a...); n.Level == "" {
		n.Level = api.LevelInfo
	}
	s.journal.Append(n)
}

func (s *story) group(name string) *api.GroupStatus {
	for i := range s.Groups {
		if s.Groups[i].Name == name {
			return &s.Groups[i]
		}
	}
	panic(name)
}

// place puts a group on a node, or nowhere.
func (s *story) place(name, node string) {
	g := s.group(name)
	g.Owner, g.State, g.Why = node, api.GroupRunning, nil
	state := api.ResourceRunning
	if node == "" {
		g.State, state = api.GroupWaiting, api.ResourceStopped
	}
	for i := range g.Resources {
		g.Resources[i].Node, g.Resources[i].State = node, state
	}
	for _, n := range s.Nodes[:2] {
		switch {
		case n.SilentSince > 0:
			g.Why = append(g.Why, api.Reason{Node: n.Name, Code: placement.ReasonSilent, Text: "no heartbeat from " + n.Name + " within deadtime"})
		case n.Name != node && node != "":
			g.Why = append(g.Why, api.Reason{Node: n.Name, Code: placement.ReasonReady, Text: n.Name + " could run it"})
		}
	}
}

// add starts a group 40 hours ago.
func (s *story) add(name, node string, resources ...string) {
	g := api.GroupStatus{Name: name, Wanted: true}
	for _, r := range resources {
		g.Resources = append(g.Resources, api.ResourceStatus{Name: r})
	}
	s.Groups = append(s.Groups, g)
	s.place(name, node)
	s.tell(api.Notice{Timestamp: ago(40 * time.Hour), Kind: "grant", Group: name, Node: node},
		"starting %s on %s: first eligible node", name, node)
	s.tell(api.Notice{Timestamp: ago(40*time.Hour) + 90, Kind: "up", Group: name, Node: node}, "%s is running on %s", name, node)
}

func (s *story) addDatabase(name, engine, address string) *api.DatabaseStatus {
	s.add(name, "n1", "primary", address)
	d := controltest.Database().Database
	d.Engine, s.group(name).Database = engine, d
	return d
}

func (s *story) down(at int64, name string) {
	node := s.group(name).Owner
	s.tell(api.Notice{Timestamp: at, Kind: "down", Group: name, Node: node}, "%s is no longer running on %s", name, node)
}

func (s *story) up(since, at int64, name, node string) {
	s.tell(api.Notice{Timestamp: at, Kind: "up", Group: name, Node: node, Since: since},
		"%s is running on %s after %s of downtime", name, node, phrase.Duration(time.Duration(at-since)*time.Millisecond))
	s.place(name, node)
}

func (s *story) move(at, outage int64, name, to string) {
	from := s.group(name).Owner
	s.tell(api.Notice{Timestamp: at - 12, Kind: "order", Group: name, Node: to, By: "alice"}, "move %s to %s", name, to)
	why := fmt.Sprintf("moved to %s manually (`haven resource clear %s`)", to, name)
	s.tell(api.Notice{Timestamp: at - 10, Kind: "release", Group: name, Node: from}, "moving %s from %s to %s: %s", name, from, to, why)
	s.down(at, name)
	s.tell(api.Notice{Timestamp: at + 3, Kind: "grant", Group: name, Node: to}, "starting %s on %s: %s", name, to, why)
	s.up(at, at+outage, name, to)
}

func (s *story) stop(at int64, name string) {
	g := s.group(name)
	s.tell(api.Notice{Timestamp: at, Kind: "order", Verb: api.RequestStop, Group: name, By: "alice"}, "stop %s", name)
	s.tell(api.Notice{Timestamp: at + 4, Kind: "release", Group: name, Node: g.Owner}, "stopping %s on %s", name, g.Owner)
	s.down(at+10, name)
	s.place(name, "")
	g.State, g.Wanted, g.Why, s.Overrides["stop "+name] = api.GroupStopped, false, nil, api.OverrideOrigin{By: "alice", Timestamp: at}
}

// cutAll cuts the power of all machines for 12 seconds.
func (s *story) cutAll(at int64) {
	for _, n := range s.Nodes {
		s.tell(api.Notice{Timestamp: at + 11_980, Kind: "in", Node: n.Name}, "%s has joined", n.Name)
	}
	s.tell(api.Notice{Timestamp: at + 11_985, Kind: "contact", Node: "n1"}, "in contact with a coordinator")
	s.tell(api.Notice{Timestamp: at + 11_990, Level: "error", Kind: "outage", Since: at},
		"the whole cluster was down for up to 12s: havend has started again on n1, n2 and w1, and found no group running")
	for _, g := range s.Groups {
		if g.Owner != "" {
			s.tell(api.Notice{Timestamp: at + 12_000, Kind: "up", Group: g.Name, Node: g.Owner}, "%s is running on %s", g.Name, g.Owner)
		}
	}
}

// cutN2 cuts the power of n2 for good. n1 takes its groups over, but one fails to start.
func (s *story) cutN2(at int64, fails, resource string, output api.Output) {
	const cause = "exit code 1"
	s.Nodes[1] = api.NodeStatus{Name: "n2", State: "offline", Voter: true, Boot: "b", SilentSince: at, Silent: ago(0) - at}
	s.Checks = slices.DeleteFunc(s.Checks, func(c api.CheckStatus) bool { return c.Node == "n2" })
	s.tell(api.Notice{Timestamp: at + 2000, Kind: "coordinator", Node: "n1"}, "coordinator of term 4")
	s.tell(api.Notice{Timestamp: at + 2000, Level: "error", Kind: "silent", Node: "n1", Peer: "n2"}, "no heartbeat from n2 for 2s on any link (deadtime)")
	for _, g := range s.Groups {
		if g.Owner == "n2" {
			s.down(at, g.Name)
			s.tell(api.Notice{Timestamp: at + 2001, Kind: "grant", Group: g.Name, Node: "n1"},
				"%s is failing over from n2 to n1: no heartbeat from n2 for 2s", g.Name)
			if g.Name != fails {
				s.up(at, at+2100, g.Name, "n1")
			}
		} else if g.Owner != "" {
			s.place(g.Name, g.Owner)
		}
	}
	s.tell(api.Notice{Timestamp: at + 6000, Index: 182, Level: "error", Kind: "failure", Group: fails, Resource: resource, Node: "n1",
		Cause: cause, Output: output},
		"%s/%s: start failed on n1 (failure 1): %s", fails, resource, cause)
	s.tell(api.Notice{Timestamp: at + 6001, Kind: "release", Group: fails, Node: "n1"}, "stopping %s on n1", fails)
	s.place(fails, "")
	g := s.group(fails)
	g.Why = append(g.Why, placement.ReasonOn("n1", placement.ReasonFailed, resource+" failed to start", cause).Quoting(output))
	g.Failures = []api.Failure{{Resource: resource, Node: "n1", Count: 1, Fatal: true, Reason: cause, Output: output}}
}

func office() *story {
	s := newStory()
	s.add("web", "n1", "10.0.0.100", "nginx")
	s.add("db", "n2", "10.0.0.101", "mariadb")
	s.add("mail", "n2", "10.0.0.102", "postfix")
	s.addDatabase("shop", "PostgreSQL 15", "10.0.0.110")
	s.add("test", "n1", "10.0.0.103")
	web := s.group("web")
	web.Needs = []config.Need{{Check: "uplink"}}
	web.Resources[1].Check = api.CheckOK
	for _, node := range []string{"n1", "n2"} {
		s.Checks = append(s.Checks, api.CheckStatus{Name: "uplink", Node: node, State: api.CheckOK, Since: ago(40 * time.Hour)})
	}
	return s
}

// goodDay is a cluster in which all is well. Nine hours ago a group was moved five times within ten minutes.
func goodDay() *story {
	s := office()
	for i, minute := range []int64{0, 1, 4, 5, 9} {
		s.move(ago(9*time.Hour)+minute*60_000, 110+17*minute, "web", []string{"n2", "n1"}[i%2])
	}
	return s
}

// badNight is a cluster after a power cut of all, and then of one node: a group has moved, another runs nowhere.
func badNight() *story {
	s := office()
	s.stop(ago(30*time.Hour), "test")
	s.cutAll(ago(9 * time.Hour))
	s.move(ago(2*time.Hour), 130, "web", "n2")
	s.cutN2(ago(13*time.Minute), "db", "mariadb", "no space left on device")
	d := s.group("shop").Database
	d.Exposure, d.Servers[1] = api.ExposureAlone, api.DatabaseServer{Node: "n2"}
	return s
}

// crowd is a cluster of many groups that has lost a node. Its last group runs nowhere.
func crowd(groups int) *story {
	s := newStory()
	for i := range groups {
		s.add(fmt.Sprint("site", i+1), []string{"n1", "n2"}[i%2], fmt.Sprintf("10.0.%d.%d", 1+i/200, 1+i%200), "haproxy")
	}
	s.cutN2(ago(4*time.Minute), fmt.Sprint("site", groups), "haproxy", "cannot bind socket")
	return s
}

// databases has one that is well, one that lags, and one whose replica needs a new copy. It also has a director.
func databases() *story {
	s := newStory()
	s.addDatabase("shop", "PostgreSQL 15", "10.0.0.110")
	d := s.addDatabase("sessions", "MySQL 8.4", "10.0.0.111")
	d.Replication, d.Exposure, d.Servers[1].Lag = config.Asynchronous, api.ExposureLag, 3000
	lone := controltest.LoneDatabase().Database
	d = s.addDatabase("billing", "MariaDB 10.11", "10.0.0.112")
	d.Exposure, d.Servers = lone.Exposure, lone.Servers
	d.Servers[1].Fix, d.Servers[1].DivergedBackups = "haven database copy billing", []string{"/var/lib/mysql.aside"}
	s.move(ago(3*time.Hour), 1400, "shop", "n2")
	s.move(ago(170*time.Minute), 1200, "shop", "n1")
	s.add("web", "n2", "10.0.0.100", "ipvs")
	server := func(address string, state status.ServerState, weight int, reason string) status.Server {
		return status.Server{Address: netip.MustParseAddrPort(address), State: state, InTable: true, Weight: weight, Configured: 1,
			Active: 12 * weight, Reason: reason}
	}
	s.directors = []status.Director{{Name: "www", Group: "web", Resource: "ipvs", Role: status.RoleEverywhere, Services: []status.Service{{
		Virtual: config.Virtual{Protocol: "tcp", Address: netip.MustParseAddrPort("10.0.0.100:80")}, Weight: 1, Quorum: 1,
		Servers: []status.Server{server("10.0.0.21:80", status.ServerUp, 1, ""),
			server("10.0.0.22:80", status.ServerDown, 0, "connect: connection refused")}}}}}
	return s
}

// longNames has five nodes, and names that do not fit.
func longNames() *story {
	s := newStory()
	for _, n := range []string{"frankfurt-application-03", "frankfurt-application-04", "amsterdam-application-05"} {
		s.Nodes = append(s.Nodes, api.NodeStatus{Name: n, State: "online", Voter: true})
	}
	s.add("customer-portal-production", "frankfurt-application-03", "2001:db8:4f8:c17:5054:ff:fe12:3456", "customer-portal-backend.service")
	s.move(ago(time.Hour), 800, "customer-portal-production", "amsterdam-application-05")
	return s
}

// cutOff is a node that has lost the others.
func cutOff() *story {
	s := office()
	s.Quorum, s.Coordinator, s.Unreachable = false, "", []string{"n2", "w1"}
	s.tell(api.Notice{Timestamp: ago(time.Minute), Level: "error", Kind: "lapse", Node: "n1"}, "no contact with a coordinator for 1.5s")
	for i := range s.Groups {
		g := &s.Groups[i]
		g.State, g.Why = api.GroupUnknown, []api.Reason{{Code: placement.ReasonNoCoordinator, Text: "no coordinator is in contact with this node"}}
		for i := range g.Resources {
			g.Resources[i].State = api.ResourceUnknown
		}
	}
	return s
}

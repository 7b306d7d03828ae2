package metrics

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/agents/ipvs/director/status"
	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/control/alerts"
	"haven/control/controltest"
	"haven/control/health"
	"haven/problem"
)

// full is a source with a value for everything.
func full() Source {
	www := status.Service{Virtual: config.Virtual{Protocol: "tcp", Address: netip.MustParseAddrPort("10.0.0.100:80")},
		Weight: 3, Quorum: 2, FallbackInUse: true,
		Traffic: &status.Traffic{Connections: 7, BytesIn: 100, BytesOut: 200, PacketsIn: 3, PacketsOut: 4},
		Servers: []status.Server{
			{Address: netip.MustParseAddrPort("10.0.0.21:80"), State: status.ServerUp, InTable: true, Weight: 3,
				Configured: 3, Active: 5, Inactive: 6, Traffic: &status.Traffic{Connections: 7, BytesIn: 1, BytesOut: 2}},
			{Address: netip.MustParseAddrPort("10.0.0.22:80"), State: status.ServerDown, Weight: 9, Configured: 1},
		}}
	mark := status.Service{Virtual: config.Virtual{Mark: 1}, QuorumLost: true,
		Servers: []status.Server{{Address: netip.MustParseAddrPort("10.0.0.22:0"), State: status.ServerUp, Override: "drain"}}}
	return Source{
		Version: "1.2",
		Status: func() api.Status {
			return api.Status{Cluster: "office", Node: "n1", Coordinator: "n1", Term: 4, Index: 99, Quorum: true, Pending: "abc",
				Acknowledgements: []api.Acknowledgement{{Code: "config-pending", Level: problem.Warn}},
				Nodes: []api.NodeStatus{
					{Name: "n1", State: "online", Voter: true, Boot: "b", Problems: []problem.Problem{{Code: api.ProblemFileDiffers}}},
					{Name: "n2", State: "offline", Voter: true, Late: 3, Fencing: &api.FencingStatus{}},
				},
				Groups: []api.GroupStatus{{Name: "web", State: "running", Owner: "n1", Takeover: "n2",
					Evidence: api.Evidence{Kind: api.EvidenceRan, Timestamp: 1_773_450_000_000},
					Wanted:   true, Resources: []api.ResourceStatus{{Name: "site", State: "running"}},
					Failures: []api.Failure{{Resource: "site", Node: "n2", Count: 2}}}, {Name: "db", State: "stopped"},
					controltest.Database()},
				Checks: []api.CheckStatus{
					{Name: "haproxy", Node: "n1", State: "ok"}, {Name: "haproxy", Node: "n2", State: "failed"},
					{Name: "new", Node: "n1", State: "unknown"},
				},
				Devices: []api.DeviceStatus{{Name: "pdu", Agent: "fence_apc", State: "failed"}, {Name: "new", State: "unknown"}},
			}
		},
		Links: func() []health.Link {
			return []health.Link{
				{Peer: "n2", Link: 0, Up: true, RTT: 1500 * time.Microsecond, Sent: 10, Lost: 1, PathMTU: 1500, MTU: 9000},
				{Peer: "n2", Link: 1},
			}
		},
		Directors: func() []status.Director {
			return []status.Director{
				{Name: "www", Role: status.RoleActive, Repaired: 1500, Error: "x",
					Sync: &status.Sync{State: "master"}, Services: []status.Service{www, mark}},
			}
		},
		Checks: func() checks.Stats { return checks.Stats{Targets: 3, Running: 1, Probes: 8, Failed: 2} },
		Alerts: func() []alerts.Count {
			return []alerts.Count{{Alert: "ops", Via: "mail", Sent: 5, Failed: 1, Dropped: 2, Waiting: 3}}
		},
	}
}

func scrape(t *testing.T, m *Metrics) string {
	t.Helper()
	w := httptest.NewRecorder()
	m.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if w.Code != http.StatusOK {
		t.Fatalf("%d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

func filled() *Metrics {
	m := New(full())
	m.ObserveLateness(3 * time.Millisecond)
	m.ProbeBegan(7 * time.Millisecond)
	m.CountMove("web")
	m.ObserveStatus(&api.Status{Groups: []api.GroupStatus{{Name: "web", Owner: "n1"}}})
	m.CountRepair("www")
	m.ObserveOperation(protocol.Operation{Action: api.Start, Resource: config.Resource{Agent: "IPaddr2"}}, api.Running, time.Millisecond)
	return m
}

func TestValues(t *testing.T) {
	lines := strings.Split(scrape(t, filled()), "\n")
	for _, want := range []string{
		`haven_build_info{cluster="office",node="n1",version="1.2"} 1`,
		`haven_health 2`,
		`haven_cluster_quorum 1`, `haven_cluster_alone 0`, `haven_cluster_coordinator{node="n1"} 1`,
		`haven_coordinator 1`, `haven_cluster_term 4`, `haven_cluster_log_index 99`,
		`haven_loop_lateness_seconds_bucket{le="0.002"} 0`, `haven_loop_lateness_seconds_bucket{le="0.004"} 1`,
		`haven_configuration_pending 1`, `haven_configuration_file_differs 1`,
		`haven_node_state{node="n2",state="offline"} 1`, `haven_node_reachable{node="n1"} 1`,
		`haven_node_reachable{node="n2"} 0`, `haven_node_late_heartbeats{node="n2"} 3`,
		`haven_node_fencing_pending{node="n2"} 1`, `haven_fence_device_ok{agent="fence_apc",device="pdu"} 0`,
		`haven_check_ok{check="haproxy",node="n1"} 1`, `haven_check_ok{check="haproxy",node="n2"} 0`,
		`haven_group_state{group="web",state="running"} 1`, `haven_group_owner{group="web",node="n1"} 1`,
		`haven_group_takeover{group="web",node="n2"} 1`, `haven_group_failover_ready{group="web"} 1`,
		`haven_node_disk_slow{node="n1"} 0`,
		`haven_group_here{group="web"} 1`, `haven_group_here{group="db"} 0`,
		`haven_group_moves_total{group="web"} 1`, `haven_resource_failures{group="web",node="n2",resource="site"} 2`,
		`haven_link_up{link="0",peer="n2"} 1`, `haven_link_rtt_seconds{link="0",peer="n2"} 0.0015`,
		`haven_link_up{link="1",peer="n2"} 0`, `haven_link_probes_lost_total{link="0",peer="n2"} 1`,
		`haven_link_packet_bytes{link="0",peer="n2"} 1500`, `haven_link_mtu_bytes{link="0",peer="n2"} 9000`,
		`haven_operation_duration_seconds_count{action="start",agent="IPaddr2",outcome="running"} 1`,
		`haven_alerts_sent_total{alert="ops",via="mail"} 5`, `haven_alerts_dropped_total{alert="ops",via="mail"} 2`,
		`haven_alerts_waiting{alert="ops",via="mail"} 3`,
		`haven_director_role{director="www",role="active"} 1`, `haven_director_servers{director="www",state="all"} 3`,
		`haven_director_service_weight{director="www",service="tcp 10.0.0.100:80"} 3`,
		`haven_director_service_quorum_lost{director="www",service="fwmark 1"} 1`,
		`haven_director_server_up{director="www",server="10.0.0.21:80",service="tcp 10.0.0.100:80"} 1`,
		`haven_director_server_up{director="www",server="10.0.0.22:80",service="tcp 10.0.0.100:80"} 0`,
		`haven_director_server_weight{director="www",server="10.0.0.22:80",service="tcp 10.0.0.100:80"} 0`,
		`haven_director_server_admin_down{director="www",server="10.0.0.22",service="fwmark 1"} 1`,
		`haven_director_server_connections{director="www",server="10.0.0.21:80",service="tcp 10.0.0.100:80",state="active"} 5`,
		`haven_director_repairs_total{director="www"} 1`,
		`haven_director_repaired_timestamp_seconds{director="www"} 1.5`, `haven_director_error{director="www"} 1`,
		`haven_check_targets 3`, `haven_checks_total 8`, `haven_checks_failed_total 2`, `haven_check_lateness_seconds_count 1`,
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("missing: %s", want)
		}
	}
	for _, line := range lines {
		if strings.Contains(line, `="new"`) || strings.HasPrefix(line, `haven_link_rtt_seconds{link="1"`) ||
			strings.HasPrefix(line, `haven_link_packet_bytes{link="1"`) {
			t.Errorf("an unknown value is exported: %s", line)
		}
	}
}

// An invalid or duplicate label value does not hide the other metrics.
func TestInvalidLabels(t *testing.T) {
	s := full()
	s.Directors = func() []status.Director { return []status.Director{{Name: "bad\xff"}, {Name: "www"}, {Name: "www"}} }
	text := scrape(t, New(s))
	if !strings.Contains(text, "\nhaven_cluster_quorum 1\n") || !strings.Contains(text, `haven_director_error{director="www"} 0`) {
		t.Errorf("the rest is missing:\n%s", text)
	}
}

func TestNothingToShow(t *testing.T) {
	if text := scrape(t, New(Source{})); strings.Contains(text, "haven_cluster") || !strings.Contains(text, "go_gc_heap_live_bytes") {
		t.Error(text)
	}
}

// The move counter is exported as 0 before the first move. Otherwise Prometheus would miss
// that move.
func TestNotMovedYet(t *testing.T) {
	m := New(full())
	scrape(t, m)
	if text := scrape(t, m); !strings.Contains(text, "haven_group_moves_total{group=\"web\"} 0\n") {
		t.Error(text)
	}
}

func TestRemovedGroupLeavesNoSeries(t *testing.T) {
	m := New(full())
	m.CountMove("old")
	m.CountMove("web")
	m.ObserveNotice(api.Notice{Kind: api.NoticeForget, Group: "old"})
	m.ObserveNotice(api.Notice{Kind: api.NoticeRelease, Group: "web"})
	text := scrape(t, m)
	if strings.Contains(text, `group="old"`) || !strings.Contains(text, `haven_group_moves_total{group="web"} 1`) {
		t.Error(text)
	}
}

func TestOperationsAreTimed(t *testing.T) {
	m := New(Source{})
	m.ObserveOperation(protocol.Operation{Action: api.Stop, Resource: config.Resource{Agent: "db"}}, api.Failed, 3*time.Second)
	text := scrape(t, m)
	for _, want := range []string{
		`haven_operation_duration_seconds_sum{action="stop",agent="db",outcome="failed"} 3`,
		`haven_operation_duration_seconds_count{action="stop",agent="db",outcome="failed"} 1`,
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
}

// Every metric has a value in filled, so the other tests see all of them.
func TestListedMetricsHaveValues(t *testing.T) {
	found := shown(t)
	for name, kind := range found {
		if strings.HasPrefix(kind, "counter ") != strings.HasSuffix(name, "_total") {
			t.Errorf("%s: a counter, and only a counter, ends in _total", name)
		}
	}
	for _, f := range defined() {
		if found[f] == "" {
			t.Errorf("%s has no value in this test", f)
		}
	}
}

// shown maps each Haven metric that has a value in filled to its type and labels.
func shown(t *testing.T) map[string]string {
	t.Helper()
	families, err := filled().registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]string{}
	for _, f := range families {
		if !strings.HasPrefix(f.GetName(), "haven_") {
			continue
		}
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, l.GetName())
		}
		found[f.GetName()] = strings.ToLower(f.GetType().String()) + " " + strings.Join(labels, ", ")
		if f.GetHelp() == "" {
			t.Errorf("%s has no help", f.GetName())
		}
	}
	return found
}

func defined() (names []string) {
	for _, f := range families {
		names = append(names, f.name)
	}
	return names
}

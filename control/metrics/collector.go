package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/control/health"
	"haven/problem"
)

// family describes one metric.
type family struct {
	name, help string
	kind       prometheus.ValueType
	labels     []string
	desc       *prometheus.Desc
}

var families []*family

func define(kind prometheus.ValueType, name, help string, labels ...string) *family {
	f := &family{name: "haven_" + name, help: help, kind: kind, labels: labels}
	f.desc = prometheus.NewDesc(f.name, help, labels, nil)
	families = append(families, f)
	return f
}

func gauge(name, help string, labels ...string) *family {
	return define(prometheus.GaugeValue, name, help, labels...)
}

func counter(name, help string, labels ...string) *family {
	return define(prometheus.CounterValue, name, help, labels...)
}

var (
	buildInfo    = gauge("build_info", "Always 1, labelled with the version of the daemon.", "version", "cluster", "node")
	verdict      = gauge("health", "Cluster health as in haven status: 0 OK, 1 WARN, 2 CRIT (a group is down, or quorum is lost).")
	problemLevel = gauge("problem", "Level of each problem in haven status that is not acknowledged: 1 WARN, 2 CRIT.",
		"code", "group", "resource", "node", "peer", "part")
	problemAcknowledged = gauge("problem_acknowledged", "Level of each problem that an operator has acknowledged.",
		"code", "group", "resource", "node", "peer", "part")

	quorum        = gauge("cluster_quorum", "1 if this node has quorum.")
	alone         = gauge("cluster_alone", "1 if one node of a two-node cluster is running without its peer.")
	coordinator   = gauge("cluster_coordinator", "1 for the coordinator, as seen by this node.", "node")
	isCoordinator = gauge("coordinator", "1 if this node is the coordinator.")
	term          = gauge("cluster_term", "Election term; increases with every coordinator election.")
	index         = gauge("cluster_log_index", "Index of the last cluster state change applied on this node.")
	maintenance   = gauge("cluster_maintenance", "1 if the whole cluster is in maintenance mode.")
	pending       = gauge("configuration_pending", "1 if a new configuration is stored but not yet active.")
	fileDiffers   = gauge("configuration_file_differs", "1 if this node's configuration file differs from the active configuration.")

	nodeState   = gauge("node_state", "1 for the current state of a node.", "node", "state")
	nodeUp      = gauge("node_reachable", "1 if a node is reachable.", "node")
	nodeLate    = gauge("node_late_heartbeats", "Heartbeat gaps longer than warntime since the last coordinator election.", "node")
	nodeFencing = gauge("node_fencing_pending", "1 if fencing of a node is pending.", "node")
	nodeDisk    = gauge("node_disk_ok", "1 if a node can write the cluster state to disk.",
		"node")
	nodeDiskLow  = gauge("node_disk_low", "1 if the disk that holds the cluster state is almost full.", "node")
	nodeDiskSlow = gauge("node_disk_slow", "1 if the disk that holds the cluster state hangs or is slow enough to delay a failover.", "node")
	deviceUp     = gauge("fence_device_ok",
		"1 if this node's last check of a fence device passed; absent before the first check.", "device", "agent")
	checkOK = gauge("check_ok",
		"1 if a health check (NAME or GROUP/RESOURCE) passes on a node; absent if unknown.", "check", "node")
	groupState    = gauge("group_state", "1 for the current state of a group.", "group", "state")
	groupOwner    = gauge("group_owner", "1 for the node that owns a group.", "group", "node")
	groupTakeover = gauge("group_takeover", "1 for the node to which a running group would fail over now.", "group", "node")
	groupReady    = gauge("group_failover_ready",
		"1 if a group would survive the loss of any one node with no known risk; absent if it is not running.", "group")
	groupEvidence = gauge("group_failover_evidence_timestamp_seconds",
		"When a group last ran or was rehearsed on the node to which it would fail over; absent if neither has happened.", "group", "node", "kind")
	groupHere        = gauge("group_here", "1 if this node owns a group.", "group")
	groupWanted      = gauge("group_wanted", "1 if a group should be running.", "group")
	groupMaintenance = gauge("group_maintenance", "1 if a group is in maintenance mode or unmanaged.", "group")
	resource         = gauge("resource_state", "1 for the current state of a resource on its owner.", "group",
		"resource", "state")
	failures = gauge("resource_failures",
		"Fail count of a resource on a node.", "group", "resource", "node")

	databaseExposure = gauge("database_exposure",
		"1 for the current risk if the primary fails: none, lag, unsafe, alone or waiting; absent without a primary.", "group", "exposure")
	databaseRole   = gauge("database_role", "1 for the role of the database server on a node.", "group", "node", "role")
	databaseInSync = gauge("database_replica_in_sync", "1 if a replica is connected and in sync.", "group", "node")
	databaseLag    = gauge("database_replica_lag_seconds",
		"Replication lag: the age of the oldest unapplied write; absent if the replica is disconnected.", "group", "node")
	databaseTakeover = gauge("database_replica_can_take_over", "1 if a replica can be promoted.", "group", "node")
	databaseAside    = gauge("database_diverged_backups",
		"Number of backups on a node that hold writes which the primary may not have.", "group", "node")

	linkUp  = gauge("link_up", "1 if a link to a peer is up.", "peer", "link")
	linkRTT = gauge("link_rtt_seconds", "Latest round-trip time of a link; absent before the first measurement.", "peer",
		"link")
	linkSize = gauge("link_packet_bytes", "Size of the largest packet that reaches the peer; absent until measured.",
		"peer", "link")
	linkMTU    = gauge("link_mtu_bytes", "Path MTU assumed by this node; large packets are lost if the real MTU is lower.", "peer", "link")
	linkProbes = counter("link_probes_total", "Probes sent on a link.", "peer", "link")
	linkLost   = counter("link_probes_lost_total", "Unanswered probes on a link.", "peer", "link")

	alertSent   = counter("alerts_sent_total", "Alert events delivered.", "alert", "via")
	alertFailed = counter("alerts_failed_total", "Alert events that were still undelivered after the last retry.",
		"alert", "via")
	alertDropped = counter("alerts_dropped_total", "Alert events dropped because the queue was full.", "alert", "via")
	alertWaiting = gauge("alerts_waiting", "Alert events queued for delivery.", "alert", "via")

	directorRole = gauge("director_role", "1 for this node's role in a director: active, standby, everywhere.",
		"director", "role")
	directorServers = gauge("director_servers",
		"Number of real servers of a director by state: all, up, drained, disabled.", "director", "state")
	directorError  = gauge("director_error", "1 if the kernel's IPVS table cannot be updated.", "director")
	directorRepair = gauge("director_repaired_timestamp_seconds",
		"Time when an external change to the IPVS table was last reverted; absent if never.", "director")
	directorSync = gauge("director_sync_state", "1 for the current state of IPVS connection synchronization.",
		"director", "state")

	serviceWeight = gauge("director_service_weight", "Total weight of the available real servers of a virtual service.",
		"director", "service")
	serviceQuorum = gauge("director_service_quorum",
		"Minimum total weight that a virtual service requires.", "director", "service")
	serviceLost     = gauge("director_service_quorum_lost", "1 if the total weight of a virtual service is below its quorum.", "director", "service")
	serviceFallback = gauge("director_service_fallback_in_use", "1 if the fallback server is in use.", "director",
		"service")
	serviceConns = counter("director_service_connections_total",
		"Connections to a virtual service since it was added to this node's IPVS table.", "director", "service")
	serviceBytes = counter("director_service_bytes_total",
		"Bytes through a virtual service since it was added to this node's IPVS table.", "director", "service", "direction")
	servicePackets = counter("director_service_packets_total",
		"Packets through a virtual service since it was added to this node's IPVS table.", "director", "service", "direction")

	serverUp = gauge("director_server_up",
		"1 if a real server passes its health check; 0 if it is down or not yet checked.", "director", "service", "server")
	serverWeight = gauge("director_server_weight",
		"Weight of a real server in the IPVS table; 0 if it is not in the table.", "director", "service", "server")
	serverConfigured = gauge("director_server_configured_weight",
		"Configured weight of a real server.", "director", "service", "server")
	serverOverride = gauge("director_server_admin_down", "1 if an operator has drained or disabled a real server.",
		"director", "service", "server")
	serverOpen = gauge("director_server_connections", "Current connections to a real server on this node.",
		"director", "service", "server", "state")
	serverConns = counter("director_server_connections_total",
		"Connections to a real server since it was added to this node's IPVS table.", "director", "service", "server")
	serverBytes = counter("director_server_bytes_total",
		"Bytes to and from a real server since it was added to this node's IPVS table.", "director", "service", "server", "direction")

	checkTargets  = gauge("check_targets", "Distinct pairs of real server and health check on this node.")
	checkRunning  = gauge("checks_running", "Probes in progress.")
	checkWaiting  = gauge("checks_waiting", "Probes that are due and waiting for a free slot.")
	checksStarted = counter("checks_total", "Probes started, including retries.")
	checksFailed  = counter("checks_failed_total", "Failed probes.")
)

// collector reads the source at each scrape.
type collector struct {
	source Source
	moves  *prometheus.CounterVec
}

func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, f := range families {
		ch <- f.desc
	}
}

func (c *collector) Collect(ch chan<- prometheus.Metric) {
	// A label that is not UTF-8 invalidates only its own sample.
	put := func(f *family, value float64, labels ...string) {
		m, err := prometheus.NewConstMetric(f.desc, f.kind, value, labels...)
		if err != nil {
			m = prometheus.NewInvalidMetric(f.desc, err)
		}
		ch <- m
	}

	var links []health.Link
	if c.source.Links != nil {
		links = c.source.Links()
	}
	var directors []status.Director
	if c.source.Directors != nil {
		directors = c.source.Directors()
	}
	if c.source.Status != nil {
		c.collectCluster(put, links, directors)
	}

	for _, l := range links {
		labels := []string{l.Peer, strconv.Itoa(l.Link)}
		put(linkUp, boolValue(l.Up), labels...)
		if l.RTT > 0 {
			put(linkRTT, l.RTT.Seconds(), labels...)
		}
		if l.PathMTU > 0 {
			put(linkSize, float64(l.PathMTU), labels...)
			put(linkMTU, float64(l.MTU), labels...)
		}
		put(linkProbes, float64(l.Sent), labels...)
		put(linkLost, float64(l.Lost), labels...)
	}
	if c.source.Alerts != nil {
		for _, a := range c.source.Alerts() {
			put(alertSent, float64(a.Sent), a.Alert, a.Via)
			put(alertFailed, float64(a.Failed), a.Alert, a.Via)
			put(alertDropped, float64(a.Dropped), a.Alert, a.Via)
			put(alertWaiting, float64(a.Waiting), a.Alert, a.Via)
		}
	}

	for i := range directors {
		collectDirector(put, &directors[i])
	}
	if c.source.Checks != nil {
		s := c.source.Checks()
		put(checkTargets, float64(s.Targets))
		put(checkRunning, float64(s.Running))
		put(checkWaiting, float64(s.Waiting))
		put(checksStarted, float64(s.Probes))
		put(checksFailed, float64(s.Failed))
	}
}

type emitter func(f *family, value float64, labels ...string)

func (c *collector) collectCluster(put emitter, links []health.Link, directors []status.Director) {
	s := c.source.Status()
	put(buildInfo, 1, c.source.Version, s.Cluster, s.Node)
	collectVerdict(put, health.Assess(s, links, directors...))
	put(quorum, boolValue(s.Quorum))
	put(alone, boolValue(s.Alone))
	if s.Coordinator != "" {
		put(coordinator, 1, s.Coordinator)
	}
	put(isCoordinator, boolValue(s.Coordinator == s.Node && s.Node != ""))
	put(term, float64(s.Term))
	put(index, float64(s.Index))
	put(maintenance, boolValue(s.Maintenance))
	put(pending, boolValue(s.Pending != ""))
	put(fileDiffers, boolValue(s.FileDiffers()))

	for _, n := range s.Nodes {
		put(nodeState, 1, n.Name, string(n.State))
		put(nodeUp, boolValue(n.IsPresent()), n.Name)
		put(nodeLate, float64(n.Late), n.Name)
		put(nodeFencing, boolValue(n.Fencing != nil), n.Name)
		if n.IsPresent() {
			put(nodeDisk, boolValue(n.DiskFault == ""), n.Name)
			put(nodeDiskLow, boolValue(n.HasProblem(api.ProblemDiskLow)), n.Name)
			put(nodeDiskSlow, boolValue(n.DiskSlow != ""), n.Name)
		}
	}
	for _, d := range s.Devices {
		if d.State == api.CheckOK || d.State == api.CheckFailed {
			put(deviceUp, boolValue(d.State == api.CheckOK), d.Name, d.Agent)
		}
	}
	for _, x := range s.AllChecks() {
		if x.State == api.CheckOK || x.State == api.CheckFailed {
			put(checkOK, boolValue(x.State == api.CheckOK), x.Name, x.Node)
		}
	}

	c.collectGroups(put, s)
}

func collectVerdict(put emitter, v health.Verdict) {
	put(verdict, float64(v.Level))
	exported := map[problem.Key]bool{}
	export := func(f *family, p problem.Problem) {
		if !exported[p.Key()] { // the worst come first, and a repeated sample would be an error
			exported[p.Key()] = true
			put(f, float64(p.Level), string(p.Code), p.Group, p.Resource, p.Node, p.Peer, p.Part)
		}
	}
	for _, p := range v.Problems {
		export(problemLevel, p)
	}
	for _, x := range v.Acknowledged {
		export(problemAcknowledged, x.Problem)
	}
}

func (c *collector) collectGroups(put emitter, s api.Status) {
	for _, g := range s.Groups {
		// Export 0 too: Prometheus sees no increase in a counter that starts at
		// 1.
		_, _ = c.moves.GetMetricWithLabelValues(g.Name)
		put(groupState, 1, g.Name, string(g.State))
		if g.Owner != "" {
			put(groupOwner, 1, g.Name, g.Owner)
		}
		if g.Takeover != "" {
			put(groupTakeover, 1, g.Name, g.Takeover)
		}
		if e := g.Evidence; e.Kind != "" {
			put(groupEvidence, float64(e.Timestamp)/1000, g.Name, g.Takeover, string(e.Kind))
		}
		if g.State == api.GroupRunning {
			put(groupReady, boolValue(health.Ready(g)), g.Name)
		}
		put(groupHere, boolValue(g.Owner == s.Node), g.Name)
		put(groupWanted, boolValue(g.ShouldRun()), g.Name)
		put(groupMaintenance, boolValue(g.Maintenance || g.Unmanaged), g.Name)
		for _, r := range g.Resources {
			put(resource, 1, g.Name, r.Name, string(r.State))
		}
		for _, f := range g.Failures {
			put(failures, float64(f.Count), g.Name, f.Resource, f.Node)
		}
	}
	for _, d := range health.Databases(s) {
		collectDatabase(put, d)
	}
}

func collectDatabase(put emitter, d health.Database) {
	if d.Exposure != "" {
		put(databaseExposure, 1, d.Group, string(d.Exposure))
	}
	for _, x := range d.Servers {
		put(databaseRole, 1, d.Group, x.Node, x.RoleText())
		put(databaseAside, float64(len(x.DivergedBackups)), d.Group, x.Node)
		if x.Node == d.Primary {
			continue
		}
		put(databaseInSync, boolValue(x.InSync && x.Connected), d.Group, x.Node)
		put(databaseTakeover, boolValue(x.CanTakeOver), d.Group, x.Node)
		if x.Connected {
			put(databaseLag, float64(x.Lag)/1000, d.Group, x.Node)
		}
	}
}

func collectDirector(put emitter, d *status.Director) {
	put(directorRole, 1, d.Name, string(d.Role))
	n := d.Count()
	put(directorServers, float64(n.Servers), d.Name, "all")
	put(directorServers, float64(n.Up), d.Name, "up")
	put(directorServers, float64(n.Drained), d.Name, "drained")
	put(directorServers, float64(n.Disabled), d.Name, "disabled")
	put(directorError, boolValue(d.Error != ""), d.Name)
	if d.Repaired > 0 {
		put(directorRepair, float64(d.Repaired)/1000, d.Name)
	}
	if d.Sync != nil {
		put(directorSync, 1, d.Name, d.Sync.State)
	}

	for _, v := range d.Services {
		service := v.Virtual.String()
		put(serviceWeight, float64(v.Weight), d.Name, service)
		put(serviceQuorum, float64(v.Quorum), d.Name, service)
		put(serviceLost, boolValue(v.QuorumLost), d.Name, service)
		put(serviceFallback, boolValue(v.FallbackInUse), d.Name, service)
		if t := v.Traffic; t != nil {
			put(serviceConns, float64(t.Connections), d.Name, service)
			put(serviceBytes, float64(t.BytesIn), d.Name, service, "in")
			put(serviceBytes, float64(t.BytesOut), d.Name, service, "out")
			put(servicePackets, float64(t.PacketsIn), d.Name, service, "in")
			put(servicePackets, float64(t.PacketsOut), d.Name, service, "out")
		}
		for _, r := range v.Servers {
			labels := []string{d.Name, service, r.Name()}
			and := func(more string) []string { return append(labels[:3:3], more) }
			put(serverUp, boolValue(r.State == status.ServerUp), labels...)
			weight := 0
			if r.InTable {
				weight = r.Weight
			}
			put(serverWeight, float64(weight), labels...)
			put(serverConfigured, float64(r.Configured), labels...)
			put(serverOverride, boolValue(r.Override != ""), labels...)
			put(serverOpen, float64(r.Active), and("active")...)
			put(serverOpen, float64(r.Inactive), and("inactive")...)
			if t := r.Traffic; t != nil {
				put(serverConns, float64(t.Connections), labels...)
				put(serverBytes, float64(t.BytesIn), and("in")...)
				put(serverBytes, float64(t.BytesOut), and("out")...)
			}
		}
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

package config

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// This file lists every key of haven.toml, one table per section. Parse, Validate, Format and
// Diff all work from these tables, and a test compares them with docs/reference/configuration.md and checks.md.
// field.go has the kinds of rows. Rules that involve several keys are in the validator.

// sectionNames are the tables of the top level.
var sectionNames = []string{"quorum", "watchdog", "fencing", "alerts", "nodes", "groups", "resources", "checks", "ipvs"}

// clusterKeys is the top level.
var clusterKeys = section[Cluster]{
	textKey("cluster", func(c *Cluster) *string { return &c.Name }, "office").alwaysWritten(),
	choiceKey("profile", func(c *Cluster) *string { return &c.Profile }, profileNames...).withDefault("normal").alwaysWritten(),
	durationKey("keepalive", func(c *Cluster) *time.Duration { return &c.Keepalive }, 0, MaxDuration).alwaysWritten().
		withDefaultFunc(func(c *Cluster) time.Duration { return profiles[c.Profile].keepalive }),
	durationKey("deadtime", func(c *Cluster) *time.Duration { return &c.Deadtime }, 0, MaxDuration).alwaysWritten().
		withDefaultFunc(func(c *Cluster) time.Duration { return profiles[c.Profile].deadtime }),
	durationKey("warntime", func(c *Cluster) *time.Duration { return &c.Warntime }, 0, MaxDuration).alwaysWritten().
		withDefaultFunc(func(c *Cluster) time.Duration { return c.Deadtime / 2 }),
	durationKey("initdead", func(c *Cluster) *time.Duration { return &c.Initdead }, 0, MaxDuration).alwaysWritten().
		withDefaultFunc(func(c *Cluster) time.Duration { return DefaultInitdead(c.Deadtime) }),
	rangeKey("port", func(c *Cluster) *int { return &c.Port }, 1, 65535).withDefault(DefaultPort).alwaysWritten(),
	boolKey("realtime", func(c *Cluster) *bool { return &c.Realtime }).withDefault(true).alwaysWritten(),
	custom[Cluster]{name: "auto_failback"}, // stored in each group
	durationKey("failback_delay", func(c *Cluster) *time.Duration { return &c.FailbackDelay }, 0, MaxDuration).readBy(table.durationOrZero).alwaysWritten(),
	listKey("ping", func(c *Cluster) *[]string { return &c.Ping }, table.pingHosts),
	textKey("metrics", func(c *Cluster) *string { return &c.Metrics }, ":9694"),
	textKey("page", func(c *Cluster) *string { return &c.Page }, ":9695"),
	listKey("page_names", func(c *Cluster) *[]string { return &c.PageNames }, stringList(`page_names = ["n1.example.org"]`)),
}

// quorumKeys is [quorum]. Defaults are not written: some would cause a warning unless two nodes vote.
var quorumKeys = section[Cluster]{
	choiceKey("two_node", func(c *Cluster) *TwoNode { return &c.TwoNode }, Takeover, TwoNodeFence, StopAlone).withDefaultFunc(DefaultTwoNode),
	choiceKey("boot_alone", func(c *Cluster) *BootAlone { return &c.BootAlone }, BootWait, BootTakeover, BootFence).withDefault(BootWait),
	choiceKey("no_quorum", func(c *Cluster) *NoQuorum { return &c.NoQuorum }, QuorumStop, QuorumFreeze, QuorumIgnore).
		withDefaultFunc(func(c *Cluster) NoQuorum { return DefaultNoQuorum(c, c.Groups) }),
	durationKey("fence_delay", func(c *Cluster) *time.Duration { return &c.FenceDelay }, 0, MaxDuration+FenceDelayMargin).withDefaultFunc(DefaultFenceDelay).omitZero(),
}

// nodeKeys is one entry of [nodes].
var nodeKeys = section[Node]{
	listKey("addresses", func(n *Node) *[]string { return &n.Addresses }, stringList(`addresses = ["10.0.0.11"]`)).alwaysWritten(),
	boolKey("witness", func(n *Node) *bool { return &n.Witness }),
	numberKey("votes", func(n *Node) *int { return &n.Votes }).withDefault(1),
	rangeKey("port", func(n *Node) *int { return &n.Port }, 0, 65535),
	boolKey("nat", func(n *Node) *bool { return &n.NAT }),
}

// groupKeys is one entry of [groups]. file.groups reads line and nodes, which need the rest of the file.
var groupKeys = section[Group]{
	custom[Group]{name: "line", format: func(g *Group) string { return Quote(g.Text) }, compare: diffLine},
	boolKey("auto_failback", func(g *Group) *bool { return &g.AutoFailback }),
	choiceKey("requires", func(g *Group) *Requires { return &g.Requires }, RequiresNothing,
		RequiresQuorum, RequiresFencing).withDefault(RequiresNothing).alwaysWritten(),
	custom[Group]{name: "nodes", format: func(g *Group) string { return quoteList(g.Nodes) }},
	valueKey("needs", func(g *Group) *[]Need { return &g.Needs }, table.needs, formatNeeds),
	rangeKey("preference", func(g *Group) *int { return &g.Preference }, 0, MaxNeedWeight),
	valueKey("apart", func(g *Group) *[]Apart { return &g.Apart }, table.apart, formatApart),
	listKey("after", func(g *Group) *[]string { return &g.After }, table.after),
	boolKey("move_by_weight", func(g *Group) *bool { return &g.MoveByWeight }),
	// table.reads turns this shorthand into the keys above.
	custom[Group]{name: "reads", format: func(*Group) string { return "" }},
	valueKey("split_brain", func(g *Group) *bool { return &g.SplitBrain }, table.accepted, formatAccepted),
	valueKey("hooks", func(g *Group) *GroupHooks { return &g.Hooks }, table.groupHooks, formatGroupHooks).comparedBy(diffGroupHooks),
}

// groupHookKeys is a group's hooks.
var groupHookKeys = section[GroupHooks]{
	hookKey(HookStart, func(h *GroupHooks) *[]string { return &h.Start }),
	hookKey(HookStop, func(h *GroupHooks) *[]string { return &h.Stop }),
	hookKey(HookStandby, func(h *GroupHooks) *[]string { return &h.Standby }),
	hookKey(HookFailed, func(h *GroupHooks) *[]string { return &h.Failed }),
	hookKey(HookShutdown, func(h *GroupHooks) *[]string { return &h.Shutdown }),
	textKey("user", func(h *GroupHooks) *string { return &h.User }, "postgres"),
	durationKey("timeout", func(h *GroupHooks) *time.Duration { return &h.Timeout }, time.Second, maxHookTimeout).zeroIsUnset(),
}

// resourceKeys is [resources.NAME].
var resourceKeys = section[Resource]{
	textKey("agent", func(r *Resource) *string { return &r.Agent }, "exec").alwaysWritten(),
	valueKey("args", func(r *Resource) *[]string { return &r.Args }, stringList(`args = ["r0"]`), quoteList).normalized(withoutEmpty).comparedBy(diffArgs),
	mapKey("params", func(r *Resource) *map[string]string { return &r.Params }, "parameter", `params = { key = "value" }`).comparedBy(diffParams),
	timeoutKey("start", func(r *Resource) *time.Duration { return &r.StartTimeout }),
	timeoutKey("stop", func(r *Resource) *time.Duration { return &r.StopTimeout }),
	custom[Resource]{name: "monitor", parse: table.monitor, format: formatMonitor, compare: diffMonitor},
	custom[Resource]{name: "check", parse: table.resourceCheck, format: func(r *Resource) string { return formatResourceCheck(r.Check) }, compare: diffResourceCheck},
	choiceKey("on_failure", func(r *Resource) *OnFailure { return &r.OnFailure },
		FailRestart, FailMove, FailStop, FailIgnore, FailBlock, FailFence).withDefault(FailRestart),
	rangeKey("failure_limit", func(r *Resource) *int { return &r.FailureLimit }, 1, maxFailureLimit).withDefault(DefaultFailureLimit),
	durationKey("failure_timeout", func(r *Resource) *time.Duration { return &r.FailureTimeout },
		0, MaxDuration).readBy(table.durationOrZero).withDefault(DefaultFailureTimeout),
}

// deviceKeys is [fencing.NAME].
var deviceKeys = section[FenceDevice]{
	textKey("agent", func(d *FenceDevice) *string { return &d.Agent }, "fence_ipmilan").alwaysWritten(),
	listKey("targets", func(d *FenceDevice) *[]string { return &d.Targets }, table.targets).alwaysWritten(),
	mapKey("ports", func(d *FenceDevice) *map[string]string { return &d.Ports }, "port of", `ports = { n1 = "3" }`),
	mapKey("params", func(d *FenceDevice) *map[string]string { return &d.Params }, "parameter", `params = { ip = "10.0.9.1" }`),
	rangeKey("level", func(d *FenceDevice) *int { return &d.Level }, 1, maxFenceLevel).withDefault(1),
	choiceKey("action", func(d *FenceDevice) *string { return &d.Action }, FenceReboot, fenceOff).withDefault(FenceReboot),
	durationKey("timeout", func(d *FenceDevice) *time.Duration { return &d.Timeout }, minFenceTimeout, maxFenceTimeout).withDefault(DefaultFenceTimeout),
	rangeKey("retries", func(d *FenceDevice) *int { return &d.Retries }, 0, maxFenceRetries).withDefault(DefaultFenceRetries),
	valueKey("monitor", func(d *FenceDevice) *time.Duration { return &d.MonitorInterval }, table.deviceMonitor, formatDeviceMonitor).withDefault(DefaultFenceInterval),
}

// watchdogKeys is [watchdog].
var watchdogKeys = section[Watchdog]{
	textKey("device", func(w *Watchdog) *string { return &w.Device }, DefaultWatchdog).withDefault(DefaultWatchdog).alwaysWritten(),
	choiceKey("mode", func(w *Watchdog) *WatchdogMode { return &w.Mode }, WatchdogRequired,
		WatchdogAutomatic, WatchdogOff).withDefault(WatchdogRequired).alwaysWritten(),
	durationKey("timeout", func(w *Watchdog) *time.Duration { return &w.Timeout }, minWatchdogTimeout, maxWatchdogTimeout).zeroIsUnset(),
	durationKey("stop_time", func(w *Watchdog) *time.Duration { return &w.StopTime }, MinStopTime, maxStopTime).zeroIsUnset(),
}

// alertKeys is [alerts.NAME].
var alertKeys = section[Alert]{
	valueKey("exec", func(a *Alert) *[]string { return &a.Exec },
		oneOrMore(`exec = "/etc/haven/alert.sh", or exec = ["/etc/haven/alert.sh", "argument"]`), quoteOneOrMore),
	listKey("email", func(a *Alert) *[]string { return &a.Email }, oneOrMore(`email = ["ops@example.org"]`)),
	textKey("webhook", func(a *Alert) *string { return &a.Webhook }, "https://chat.example.org/hooks/…"),
	textKey("webhook_file", func(a *Alert) *string { return &a.WebhookFile }, "/etc/haven/chat.url"),
	textKey("from", func(a *Alert) *string { return &a.From }, "haven@example.org"),
	textKey("smtp", func(a *Alert) *string { return &a.SMTP }, "mail.example.org:25").withDefault(DefaultSMTP).when(sendsMail).omitZero().
		normalized(func(server string) string { return cmp.Or(server, DefaultSMTP) }),
	textKey("user", func(a *Alert) *string { return &a.User }, "haven"),
	textKey("password_file", func(a *Alert) *string { return &a.PasswordFile }, "/etc/haven/smtp.pass"),
	choiceKey("tls", func(a *Alert) *MailTLS { return &a.TLS }, mailTLS...).withDefaultFunc((*Alert).DefaultTLS).when(sendsMail).omitZero(),
	valueKey("events", func(a *Alert) *[]AlertKind { return &a.Events }, table.events, formatEvents),
	choiceKey("level", func(a *Alert) *AlertLevel { return &a.Level }, alertLevels...).withDefault(AlertWarn),
	durationKey("repeat", func(a *Alert) *time.Duration { return &a.Repeat }, minAlertRepeat, MaxDuration).readBy(table.durationOrZero).zeroIsUnset(),
	durationKey("timeout", func(a *Alert) *time.Duration { return &a.Timeout }, time.Second, maxAlertTimeout).withDefault(DefaultAlertTimeout),
}

// directorKeys is [ipvs.NAME]. The custom keys depend on each other; directorReader.read reads them.
var directorKeys = section[Director]{
	custom[Director]{name: "virtual", format: formatVirtual, compare: diffVirtual},
	custom[Director]{name: "protocol"}, // stored in each virtual service
	textKey("scheduler", func(d *Director) *string { return &d.Scheduler }, DefaultScheduler).withDefault(DefaultScheduler).alwaysWritten(),
	listKey("flags", func(d *Director) *[]string { return &d.Flags }, stringList(`flags = ["port"]`)).normalized(sortedSet),
	durationKey("persistence", func(d *Director) *time.Duration { return &d.Persistence }, 0, maxPersistence).readBy(table.durationOrZero),
	custom[Director]{name: "persistence_netmask", format: formatNetmask, compare: diffNetmask},
	boolKey("one_packet", func(d *Director) *bool { return &d.OnePacket }),
	// forward is stored in each server.
	custom[Director]{name: "forward", format: func(d *Director) string { return quoted(poolForward(d)) }},
	custom[Director]{name: "servers", format: formatServers, compare: diffServers},
	custom[Director]{name: "fallback", format: formatFallback, compare: diffFallback},
	custom[Director]{name: "check", format: func(d *Director) string { return formatCheck(&d.Check) }, compare: diffPoolCheck},
	boolKey("quiescent", func(d *Director) *bool { return &d.Quiescent }),
	numberKey("quorum", func(d *Director) *int { return &d.Quorum }).withDefault(1),
	numberKey("hysteresis", func(d *Director) *int { return &d.Hysteresis }),
	durationKey("slow_start", func(d *Director) *time.Duration { return &d.SlowStart }, 0, maxSlowStart).readBy(table.durationOrZero),
	boolKey("everywhere", func(d *Director) *bool { return &d.Everywhere }),
	custom[Director]{name: "sync", format: formatSync, compare: diffSync},
	boolKey("leave", func(d *Director) *bool { return &d.Leave }),
	valueKey("timeouts", func(d *Director) *IdleTimeouts { return &d.Timeouts }, table.idleTimeouts, formatIdleTimeouts),
	valueKey("hooks", func(d *Director) *DirectorHooks { return &d.Hooks }, table.hooks, formatHooks).comparedBy(diffHooks),
}

// serverKeys is the table form of a real server. parseServer and serverText handle the string form.
var serverKeys = section[RealServer]{
	custom[RealServer]{name: "address", format: func(s *RealServer) string { return Quote(s.String()) }, compare: diffAddress},
	rangeKey("weight", func(s *RealServer) *int { return &s.Weight }, 0, maxWeight).withDefault(1),
	choiceKey("forward", func(s *RealServer) *Forward { return &s.Forward }, forwards...).readBy(table.forward),
	valueKey("upper", func(s *RealServer) *uint32 { return &s.Upper }, table.connections, sprint[uint32]),
	valueKey("lower", func(s *RealServer) *uint32 { return &s.Lower }, table.connections, sprint[uint32]),
	custom[RealServer]{name: "check", format: func(s *RealServer) string { return formatCheck(s.Check) }, compare: diffOwnCheck},
}

// idleKeys is a director's timeouts.
var idleKeys = section[IdleTimeouts]{
	durationKey("tcp", func(t *IdleTimeouts) *time.Duration { return &t.TCP }, time.Second, maxIdleTimeout).zeroIsUnset(),
	durationKey("tcpfin", func(t *IdleTimeouts) *time.Duration { return &t.TCPFin }, time.Second, maxIdleTimeout).zeroIsUnset(),
	durationKey("udp", func(t *IdleTimeouts) *time.Duration { return &t.UDP }, time.Second, maxIdleTimeout).zeroIsUnset(),
}

// hookKeys is a director's hooks.
var hookKeys = section[DirectorHooks]{
	listKey("server_up", func(h *DirectorHooks) *[]string { return &h.ServerUp }, table.command),
	listKey("server_down", func(h *DirectorHooks) *[]string { return &h.ServerDown }, table.command),
	listKey("quorum_up", func(h *DirectorHooks) *[]string { return &h.QuorumUp }, table.command),
	listKey("quorum_down", func(h *DirectorHooks) *[]string { return &h.QuorumDown }, table.command),
	listKey("fallback", func(h *DirectorHooks) *[]string { return &h.Fallback }, table.command),
}

// checkKeys is a director's check, and the first part of [checks.NAME]. The defaults are in
// DefaultCheck, not here, because a server's check inherits missing keys from the pool's.
var checkKeys = section[HealthCheck]{
	// table.check reads the type first.
	custom[HealthCheck]{name: "type", format: func(c *HealthCheck) string { return quoted(c.Type) }},
	durationKey("interval", func(c *HealthCheck) *time.Duration { return &c.Interval }, minCheckInterval, maxCheckInterval).alwaysWritten(),
	durationKey("timeout", func(c *HealthCheck) *time.Duration { return &c.Timeout }, minCheckTimeout, MaxCheckTimeout).alwaysWritten(),
	rangeKey("fall", func(c *HealthCheck) *int { return &c.Fall }, 1, maxCheckCount),
	rangeKey("rise", func(c *HealthCheck) *int { return &c.Rise }, 1, maxCheckCount),
	onlyFor(rangeKey("retry", func(c *HealthCheck) *int { return &c.Retry }, 0, maxCheckCount), retryTypes...),
	onlyFor(durationKey("retry_delay", func(c *HealthCheck) *time.Duration { return &c.RetryDelay }, 0, MaxCheckTimeout).readBy(table.durationOrZero),
		retryTypes...),
	onlyFor(rangeKey("connects", func(c *HealthCheck) *int { return &c.Connects }, 0, maxCheckCount), tcpTypes...),
	onlyFor(addressKey("address", func(c *HealthCheck) *netip.Addr { return &c.Address }), typesExcept(CheckOn, CheckOff)...),
	onlyFor(valueKey("addresses", func(c *HealthCheck) *[]netip.Addr { return &c.Addresses }, table.addressList, formatAddressList), CheckPing),
	onlyFor(rangeKey("port", func(c *HealthCheck) *int { return &c.Port }, 0, 65535), portTypes...),
	onlyFor(addressKey("source", func(c *HealthCheck) *netip.Addr { return &c.Source }), typesExcept(CheckExec, CheckOn, CheckOff)...),
	onlyFor(textKey("path", func(c *HealthCheck) *string { return &c.Path }, "/alive"), CheckHTTP, CheckHTTPS),
	onlyFor(textKey("host", func(c *HealthCheck) *string { return &c.Host }, "www.example.com"), CheckHTTP, CheckHTTPS, CheckSMTP, CheckSIP),
	onlyFor(textKey("method", func(c *HealthCheck) *string { return &c.Method }, "GET").normalized(strings.ToUpper), CheckHTTP, CheckHTTPS),
	onlyFor(textKey("digest", func(c *HealthCheck) *string { return &c.Digest }, "sha256:…").normalized(strings.ToLower), CheckHTTP, CheckHTTPS),
	onlyFor(textKey("proxy", func(c *HealthCheck) *string { return &c.Proxy }, "10.0.0.8:3128"), CheckHTTP, CheckHTTPS),
	onlyFor(textKey("server_name", func(c *HealthCheck) *string { return &c.ServerName }, "www.example.com"), tlsTypes...),
	onlyFor(textKey("ca", func(c *HealthCheck) *string { return &c.CA }, "/etc/haven/ca.pem"), tlsTypes...),
	onlyFor(textKey("send", func(c *HealthCheck) *string { return &c.Send }, "PING"), sendTypes...),
	onlyFor(textKey("expect", func(c *HealthCheck) *string { return &c.Expect }, "PONG"), replyTypes...),
	onlyFor(textKey("match", func(c *HealthCheck) *string { return &c.Match }, "^[0-9]+$"), replyTypes...),
	onlyFor(textKey("login", func(c *HealthCheck) *string { return &c.Login }, "haven"), append(slices.Clone(loginTypes), CheckSIP)...),
	onlyFor(textKey("password", func(c *HealthCheck) *string { return &c.Password }, "…"), loginTypes...),
	onlyFor(textKey("password_file", func(c *HealthCheck) *string { return &c.PasswordFile }, "/etc/haven/check.pass"), loginTypes...),
	onlyFor(textKey("database", func(c *HealthCheck) *string { return &c.Database }, "shop"), CheckMySQL, CheckPgSQL),
	onlyFor(textKey("secret", func(c *HealthCheck) *string { return &c.Secret }, "…"), CheckRadius),
	onlyFor(textKey("secret_file", func(c *HealthCheck) *string { return &c.SecretFile }, "/etc/haven/radius.secret"), CheckRadius),
	onlyFor(textKey("record", func(c *HealthCheck) *string { return &c.Record }, "A").normalized(strings.ToUpper), CheckDNS),
	onlyFor(textKey("convention", func(c *HealthCheck) *string { return &c.Convention }, ConventionPlain), CheckExec),
	onlyFor(textKey("user", func(c *HealthCheck) *string { return &c.User }, "nobody"), CheckExec),
	onlyFor(durationKey("behind", func(c *HealthCheck) *time.Duration { return &c.Behind }, time.Second, 24*time.Hour).zeroIsUnset(),
		CheckMySQL, CheckReplica),
	onlyFor(listKey("status", func(c *HealthCheck) *[]string { return &c.Status }, table.status), CheckHTTP, CheckHTTPS),
	onlyFor(boolKey("redirects", func(c *HealthCheck) *bool { return &c.Redirects }), CheckHTTP, CheckHTTPS),
	onlyFor(valueKey("also", func(c *HealthCheck) *[]Page { return &c.Also }, table.pages, formatPages), CheckHTTP, CheckHTTPS),
	onlyFor(boolKey("verify", func(c *HealthCheck) *bool { return &c.Verify }), tlsTypes...),
	onlyFor(listKey("command", func(c *HealthCheck) *[]string { return &c.Command }, table.command), CheckExec),
	onlyFor(boolKey("daemonizes", func(c *HealthCheck) *bool { return &c.Daemonizes }), CheckExec),
}

// serviceCheckKeys is the rest of [checks.NAME]. table.validateServiceCheck reads the subjects and everywhere together.
var serviceCheckKeys = section[ServiceCheck]{
	subjectKey(CheckProcess),
	subjectKey(CheckInterface),
	subjectKey(CheckRoute),
	subjectKey(CheckFile),
	subjectKey(CheckReplica),
	subjectKey(CheckUnit),
	listKey("nodes", func(s *ServiceCheck) *[]string { return &s.Nodes }, stringList(`nodes = ["n1"]`)),
	custom[ServiceCheck]{name: "everywhere", format: formatEverywhere},
}

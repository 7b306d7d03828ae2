package haventoml

import (
	"cmp"
	"net/netip"
	"strings"
	"time"

	"haven/config"
	"haven/config/internal/ipvstext"
	"haven/internal/tomltext"
)

// This file lists every key of haven.toml, one table per section. Parse, Validate, Format, Diff and
// Set all work from these tables, and a test compares them with docs/reference/configuration.md and checks.md.
// field.go has the kinds of rows. Rules that involve several keys are in the validator.

// sectionNames are the tables of the top level.
var sectionNames = []string{"quorum", "watchdog", "fencing", "alerts", "nodes", "groups", "resources", "checks", "ipvs"}

// clusterKeys is the top level.
var clusterKeys = section[config.Cluster]{
	textKey("cluster", func(c *config.Cluster) *string { return &c.Name }, "office").alwaysWritten(),
	choiceKey("profile", func(c *config.Cluster) *string { return &c.Profile }, profileNames...).withDefault("normal"),
	durationKey("keepalive", func(c *config.Cluster) *time.Duration { return &c.Keepalive }, 0, config.MaxDuration).
		withDefaultFunc(defaultKeepalive),
	durationKey("deadtime", func(c *config.Cluster) *time.Duration { return &c.Deadtime }, 0, config.MaxDuration).
		withDefaultFunc(func(c *config.Cluster) time.Duration { return profiles[c.Profile].deadtime }),
	durationKey("warntime", func(c *config.Cluster) *time.Duration { return &c.Warntime }, 0, config.MaxDuration).
		withDefaultFunc(func(c *config.Cluster) time.Duration { return c.Deadtime / 2 }),
	durationKey("initdead", func(c *config.Cluster) *time.Duration { return &c.Initdead }, 0, config.MaxDuration).
		withDefaultFunc(func(c *config.Cluster) time.Duration { return config.DefaultInitdead(c.Deadtime) }),
	rangeKey("port", func(c *config.Cluster) *int { return &c.Port }, 1, 65535).withDefault(config.DefaultPort),
	boolKey("realtime", func(c *config.Cluster) *bool { return &c.Realtime }).withDefault(true),
	boolKey("rehearse", func(c *config.Cluster) *bool { return &c.Rehearse }),
	custom[config.Cluster]{name: "auto_failback", format: formatCommonFailback}, // stored in each group
	durationKey("failback_delay", func(c *config.Cluster) *time.Duration { return &c.FailbackDelay }, 0, config.MaxDuration).
		readBy(table.durationOrZero),
	durationKey("storage_timeout", func(c *config.Cluster) *time.Duration { return &c.StorageTimeout }, config.MinStorageTimeout,
		config.MaxDuration).zeroIsUnset(),
	listKey("ping", func(c *config.Cluster) *[]string { return &c.Ping }, table.pingHosts),
	textKey("metrics", func(c *config.Cluster) *string { return &c.Metrics }, ":9694"),
	textKey("page", func(c *config.Cluster) *string { return &c.Page }, ":9695"),
	listKey("page_names", func(c *config.Cluster) *[]string { return &c.PageNames },
		stringList(`use page_names = ["n1.example.org"]`)),
}

// quorumKeys is [quorum].
var quorumKeys = section[config.Cluster]{
	choiceKey("two_node", func(c *config.Cluster) *config.TwoNode { return &c.TwoNode }, config.Takeover,
		config.TwoNodeFence).
		withDefaultFunc(config.DefaultTwoNode).zeroIsUnset(),
	choiceKey("boot_alone", func(c *config.Cluster) *config.BootAlone { return &c.BootAlone }, config.BootWait,
		config.BootTakeover, config.BootFence).
		withDefault(config.BootWait),
	durationKey("fence_delay", func(c *config.Cluster) *time.Duration { return &c.FenceDelay }, 0, time.Hour).
		withDefaultFunc(config.DefaultFenceDelay).omitZero(),
}

// nodeKeys is one entry of [nodes].
var nodeKeys = section[config.Node]{
	listKey("addresses", func(n *config.Node) *[]string { return &n.Addresses }, stringList(`use addresses = ["10.0.0.11"]`)).
		alwaysWritten(),
	boolKey("witness", func(n *config.Node) *bool { return &n.Witness }),
	numberKey("votes", func(n *config.Node) *int { return &n.Votes }).withDefault(1),
	rangeKey("port", func(n *config.Node) *int { return &n.Port }, 0, 65535),
	boolKey("nat", func(n *config.Node) *bool { return &n.NAT }),
}

// groupKeys is one entry of [groups]. readGroups reads line and nodes, which need the rest of the file.
var groupKeys = section[config.Group]{
	custom[config.Group]{
		name:    "line",
		format:  func(g *config.Group) string { return tomltext.Quote(g.Text) },
		compare: diffLine,
	},
	boolKey("auto_failback", func(g *config.Group) *bool { return &g.AutoFailback }).alwaysWritten(),
	choiceKey("requires", func(g *config.Group) *config.Requires { return &g.Requires }, config.RequiresNothing,
		config.RequiresQuorum, config.RequiresFencing).withDefault(config.RequiresNothing).alwaysWritten(),
	custom[config.Group]{name: "nodes", format: func(g *config.Group) string { return quoteList(g.Nodes) }},
	valueKey("needs", func(g *config.Group) *[]config.Need { return &g.Needs }, table.needs, formatNeeds),
	rangeKey("preference", func(g *config.Group) *int { return &g.Preference }, 0, config.MaxNeedWeight),
	valueKey("apart", func(g *config.Group) *[]config.Apart { return &g.Apart }, table.apart, formatApart),
	listKey("after", func(g *config.Group) *[]string { return &g.After }, table.after),
	filesKey(),
	boolKey("move_by_weight", func(g *config.Group) *bool { return &g.MoveByWeight }),
	// table.reads turns this shorthand into the keys above.
	custom[config.Group]{name: "reads", format: func(*config.Group) string { return "" }},
	valueKey("split_brain", func(g *config.Group) *bool { return &g.SplitBrain }, table.accepted, formatAccepted),
	drainTimeoutKey(),
	boolKey("shared_data", func(g *config.Group) *bool { return &g.SharedData }),
	valueKey("hooks", func(g *config.Group) *config.GroupHooks { return &g.Hooks }, table.groupHooks, formatGroupHooks).
		comparedBy(diffGroupHooks),
}

// drainTimeoutKey is a group's drain_timeout, whose default depends on the group's services.
func drainTimeoutKey() field[config.Group, *time.Duration] {
	limits := durationKey[config.Group]("drain_timeout", nil, 0, config.MaxDrainTimeout)
	read := func(t table, key string) *time.Duration { return new(t.durationOrZero(key, 0)) }
	format := func(d *time.Duration) string {
		if d == nil {
			return ""
		}
		return quoteDuration(*d)
	}
	f := valueKey(limits.name, func(g *config.Group) **time.Duration { return &g.DrainTimeout }, read, format)
	f.invalid = func(d *time.Duration) (problem, fix string) {
		if d == nil {
			return "", ""
		}
		return limits.invalid(*d)
	}
	return f
}

// filesKey is a group's files.
func filesKey() field[config.Group, []string] {
	const example = `use files = ["/etc/shop", "!/etc/shop/*.local"]`
	f := listKey("files", func(g *config.Group) *[]string { return &g.Files }, stringList(example))
	f.invalid = func(entries []string) (problem, fix string) {
		for _, entry := range entries {
			if fault := config.CheckFilesEntry(entry); fault != "" {
				return "is invalid: " + tomltext.Quote(entry) + " " + fault, example
			}
		}
		return "", ""
	}
	return f
}

// groupHookKeys is a group's hooks.
var groupHookKeys = section[config.GroupHooks]{
	hookKey(config.HookStart, func(h *config.GroupHooks) *[]string { return &h.Start }),
	hookKey(config.HookStop, func(h *config.GroupHooks) *[]string { return &h.Stop }),
	hookKey(config.HookStandby, func(h *config.GroupHooks) *[]string { return &h.Standby }),
	hookKey(config.HookFailed, func(h *config.GroupHooks) *[]string { return &h.Failed }),
	hookKey(config.HookShutdown, func(h *config.GroupHooks) *[]string { return &h.Shutdown }),
	textKey("user", func(h *config.GroupHooks) *string { return &h.User }, "postgres"),
	durationKey("timeout", func(h *config.GroupHooks) *time.Duration { return &h.Timeout }, time.Second, maxHookTimeout).
		zeroIsUnset(),
}

// resourceKeys is [resources.NAME].
var resourceKeys = section[config.Resource]{
	textKey("agent", func(r *config.Resource) *string { return &r.Agent }, "exec").alwaysWritten(),
	valueKey("args", func(r *config.Resource) *[]string { return &r.Args }, stringList(`use args = ["r0"]`), quoteList).
		normalized(withoutEmpty).comparedBy(diffArgs),
	mapKey("params", func(r *config.Resource) *map[string]string { return &r.Params }, "parameter",
		`use params = { key = "value" }`).
		comparedBy(diffParams),
	timeoutKey("start", func(r *config.Resource) (*time.Duration, bool) { return &r.StartTimeout, r.OwnStartTimeout }),
	timeoutKey("stop", func(r *config.Resource) (*time.Duration, bool) { return &r.StopTimeout, r.OwnStopTimeout }),
	custom[config.Resource]{name: "monitor", parse: table.readMonitor, format: formatMonitor, compare: diffMonitor},
	custom[config.Resource]{
		name:    "check",
		parse:   table.resourceCheck,
		format:  func(r *config.Resource) string { return formatResourceCheck(r.Check) },
		compare: diffResourceCheck,
	},
	boolKey("everywhere", func(r *config.Resource) *bool { return &r.Everywhere }),
	choiceKey("on_failure", func(r *config.Resource) *config.OnFailure { return &r.OnFailure },
		config.FailRestart, config.FailMove, config.FailStop, config.FailIgnore, config.FailBlock, config.FailFence).
		withDefault(config.FailRestart),
	rangeKey("failure_limit", func(r *config.Resource) *int { return &r.FailureLimit }, 1, maxFailureLimit).
		withDefault(config.DefaultFailureLimit),
	durationKey("failure_timeout", func(r *config.Resource) *time.Duration { return &r.FailureTimeout },
		0, config.MaxDuration).readBy(table.durationOrZero).withDefault(config.DefaultFailureTimeout),
}

// deviceKeys is [fencing.NAME].
var deviceKeys = section[config.FenceDevice]{
	textKey("agent", func(d *config.FenceDevice) *string { return &d.Agent }, "fence_ipmilan").alwaysWritten(),
	listKey("targets", func(d *config.FenceDevice) *[]string { return &d.Targets }, table.targets).alwaysWritten(),
	mapKey("ports", func(d *config.FenceDevice) *map[string]string { return &d.Ports }, "port of", `use ports = { n1 = "3" }`),
	mapKey("params", func(d *config.FenceDevice) *map[string]string { return &d.Params }, "parameter",
		`use params = { ip = "10.0.9.1" }`),
	rangeKey("level", func(d *config.FenceDevice) *int { return &d.Level }, 1, config.MaxFenceLevel).withDefault(1),
	choiceKey("action", func(d *config.FenceDevice) *string { return &d.Action }, config.FenceReboot, config.FenceOff).
		withDefault(config.FenceReboot),
	durationKey("timeout", func(d *config.FenceDevice) *time.Duration { return &d.Timeout }, minFenceTimeout,
		maxFenceTimeout).
		withDefault(config.DefaultFenceTimeout),
	rangeKey("retries", func(d *config.FenceDevice) *int { return &d.Retries }, 0, maxFenceRetries).
		withDefault(config.DefaultFenceRetries),
	valueKey("monitor", func(d *config.FenceDevice) *time.Duration { return &d.MonitorInterval }, table.deviceMonitor,
		formatDeviceMonitor).
		withDefault(config.DefaultFenceInterval),
}

// watchdogKeys is [watchdog].
var watchdogKeys = section[config.Watchdog]{
	textKey("device", func(w *config.Watchdog) *string { return &w.Device }, config.DefaultWatchdog).
		withDefault(config.DefaultWatchdog),
	choiceKey("mode", func(w *config.Watchdog) *config.WatchdogMode { return &w.Mode }, config.WatchdogRequired,
		config.WatchdogAutomatic, config.WatchdogOff).withDefault(config.WatchdogRequired),
	durationKey("timeout", func(w *config.Watchdog) *time.Duration { return &w.Timeout }, minWatchdogTimeout,
		maxWatchdogTimeout).
		zeroIsUnset(),
	durationKey("stop_time", func(w *config.Watchdog) *time.Duration { return &w.StopTime }, config.MinStopTime, maxStopTime).
		zeroIsUnset(),
}

// alertKeys is [alerts.NAME].
var alertKeys = section[config.Alert]{
	valueKey("exec", func(a *config.Alert) *[]string { return &a.Exec },
		oneOrMore(`use exec = "/etc/haven/alert.sh", or exec = ["/etc/haven/alert.sh", "argument"]`), quoteOneOrMore).asCommand(),
	listKey("email", func(a *config.Alert) *[]string { return &a.Email }, oneOrMore(`use email = ["ops@example.org"]`)),
	textKey("webhook", func(a *config.Alert) *string { return &a.Webhook }, "https://chat.example.org/hooks/…"),
	textKey("webhook_file", func(a *config.Alert) *string { return &a.WebhookFile }, "/etc/haven/chat.url"),
	textKey("from", func(a *config.Alert) *string { return &a.From }, "haven@example.org"),
	textKey("smtp", func(a *config.Alert) *string { return &a.SMTP }, "mail.example.org:25").
		withDefault(config.DefaultSMTP).when(sendsMail).omitZero().
		normalized(func(server string) string { return cmp.Or(server, config.DefaultSMTP) }),
	textKey("user", func(a *config.Alert) *string { return &a.User }, "haven"),
	textKey("password_file", func(a *config.Alert) *string { return &a.PasswordFile }, "/etc/haven/smtp.pass"),
	choiceKey("tls", func(a *config.Alert) *config.MailTLS { return &a.TLS }, mailTLS...).
		withDefaultFunc((*config.Alert).DefaultTLS).when(sendsMail).omitZero(),
	valueKey("events", func(a *config.Alert) *[]config.AlertKind { return &a.Events }, table.events, formatEvents),
	choiceKey("level", func(a *config.Alert) *config.AlertLevel { return &a.Level }, config.AlertLevels...).
		withDefault(config.AlertWarn),
	durationKey("repeat", func(a *config.Alert) *time.Duration { return &a.Repeat }, minAlertRepeat, config.MaxDuration).
		readBy(table.durationOrZero).zeroIsUnset(),
	durationKey("timeout", func(a *config.Alert) *time.Duration { return &a.Timeout }, time.Second, maxAlertTimeout).
		withDefault(config.DefaultAlertTimeout),
}

// directorKeys is [ipvs.NAME]. The custom keys depend on each other; directorReader.read reads them.
var directorKeys = section[config.Director]{
	custom[config.Director]{name: "virtual", kind: KindList, format: formatVirtual, compare: diffVirtual},
	custom[config.Director]{name: "protocol"}, // stored in each virtual service
	textKey("scheduler", func(d *config.Director) *string { return &d.Scheduler }, config.DefaultScheduler).
		withDefault(config.DefaultScheduler),
	listKey("flags", func(d *config.Director) *[]string { return &d.Flags }, stringList(`use flags = ["port"]`)).
		normalized(sortedSet),
	durationKey("persistence", func(d *config.Director) *time.Duration { return &d.Persistence }, 0, maxPersistence).
		readBy(table.durationOrZero),
	custom[config.Director]{name: "persistence_netmask", kind: KindLiteral, format: formatNetmask, compare: diffNetmask},
	boolKey("one_packet", func(d *config.Director) *bool { return &d.OnePacket }),
	// forward is stored in each server.
	custom[config.Director]{name: "forward", format: formatForward},
	custom[config.Director]{name: "servers", format: formatServers, compare: diffServers},
	custom[config.Director]{name: "fallback", format: formatFallback, compare: diffFallback},
	custom[config.Director]{
		name:    "check",
		format:  formatPoolCheck,
		compare: diffPoolCheck,
	},
	boolKey("quiescent", func(d *config.Director) *bool { return &d.Quiescent }),
	numberKey("quorum", func(d *config.Director) *int { return &d.Quorum }).withDefault(1),
	numberKey("hysteresis", func(d *config.Director) *int { return &d.Hysteresis }),
	durationKey("slow_start", func(d *config.Director) *time.Duration { return &d.SlowStart }, 0, maxSlowStart).
		readBy(table.durationOrZero),
	boolKey("everywhere", func(d *config.Director) *bool { return &d.Everywhere }),
	custom[config.Director]{name: "sync", format: formatSync, compare: diffSync},
	boolKey("leave", func(d *config.Director) *bool { return &d.Leave }),
	valueKey("timeouts", func(d *config.Director) *config.IdleTimeouts { return &d.Timeouts }, table.idleTimeouts,
		formatIdleTimeouts),
	valueKey("hooks", func(d *config.Director) *config.DirectorHooks { return &d.Hooks }, table.hooks, formatHooks).
		comparedBy(diffHooks),
}

// serverKeys is the table form of a real server. Package ipvstext handles the string form.
var serverKeys = section[config.RealServer]{
	custom[config.RealServer]{
		name:    "address",
		format:  func(s *config.RealServer) string { return tomltext.Quote(s.String()) },
		compare: diffAddress,
	},
	rangeKey("weight", func(s *config.RealServer) *int { return &s.Weight }, 0, maxWeight).withDefault(1),
	choiceKey("forward", func(s *config.RealServer) *config.Forward { return &s.Forward }, ipvstext.Forwards...).
		readBy(table.forward),
	valueKey("upper", func(s *config.RealServer) *uint32 { return &s.Upper }, table.connections, sprint[uint32]),
	valueKey("lower", func(s *config.RealServer) *uint32 { return &s.Lower }, table.connections, sprint[uint32]),
	custom[config.RealServer]{
		name:    "check",
		format:  func(s *config.RealServer) string { return formatCheck(s.Check) },
		compare: diffOwnCheck,
	},
}

// idleKeys is a director's timeouts.
var idleKeys = section[config.IdleTimeouts]{
	durationKey("tcp", func(t *config.IdleTimeouts) *time.Duration { return &t.TCP }, time.Second, maxIdleTimeout).
		zeroIsUnset(),
	durationKey("tcpfin", func(t *config.IdleTimeouts) *time.Duration { return &t.TCPFin }, time.Second, maxIdleTimeout).
		zeroIsUnset(),
	durationKey("udp", func(t *config.IdleTimeouts) *time.Duration { return &t.UDP }, time.Second, maxIdleTimeout).
		zeroIsUnset(),
}

// hookKeys is a director's hooks.
var hookKeys = section[config.DirectorHooks]{
	listKey("server_up", func(h *config.DirectorHooks) *[]string { return &h.ServerUp }, table.command).asCommand(),
	listKey("server_down", func(h *config.DirectorHooks) *[]string { return &h.ServerDown }, table.command).asCommand(),
	listKey("quorum_up", func(h *config.DirectorHooks) *[]string { return &h.QuorumUp }, table.command).asCommand(),
	listKey("quorum_down", func(h *config.DirectorHooks) *[]string { return &h.QuorumDown }, table.command).asCommand(),
	listKey("fallback", func(h *config.DirectorHooks) *[]string { return &h.Fallback }, table.command).asCommand(),
}

// checkKeys is a director's check, and the first part of [checks.NAME]. The defaults are in
// DefaultCheck, not here, because a server's check inherits missing keys from the pool's. The row of a type in
// config/check_type.go says which of these keys the type has.
var checkKeys = section[config.HealthCheck]{
	// table.check reads the type first.
	custom[config.HealthCheck]{name: "type", format: func(c *config.HealthCheck) string { return quoted(c.Type) }},
	durationKey("interval", func(c *config.HealthCheck) *time.Duration { return &c.Interval }, minCheckInterval,
		maxCheckInterval).
		alwaysWritten(),
	durationKey("timeout", func(c *config.HealthCheck) *time.Duration { return &c.Timeout }, minCheckTimeout,
		config.MaxCheckTimeout).
		alwaysWritten(),
	rangeKey("fall", func(c *config.HealthCheck) *int { return &c.Fall }, 1, maxCheckCount),
	rangeKey("rise", func(c *config.HealthCheck) *int { return &c.Rise }, 1, maxCheckCount),
	rangeKey("retry", func(c *config.HealthCheck) *int { return &c.Retry }, 0, maxCheckCount),
	durationKey("retry_delay", func(c *config.HealthCheck) *time.Duration { return &c.RetryDelay }, 0, config.MaxCheckTimeout).readBy(table.durationOrZero),
	rangeKey("connects", func(c *config.HealthCheck) *int { return &c.Connects }, 0, maxCheckCount),
	addressKey("address", func(c *config.HealthCheck) *netip.Addr { return &c.Address }),
	valueKey("addresses", func(c *config.HealthCheck) *[]netip.Addr { return &c.Addresses }, table.addressList, formatAddressList),
	rangeKey("port", func(c *config.HealthCheck) *int { return &c.Port }, 0, 65535),
	addressKey("source", func(c *config.HealthCheck) *netip.Addr { return &c.Source }),
	textKey("path", func(c *config.HealthCheck) *string { return &c.Path }, "/alive"),
	textKey("host", func(c *config.HealthCheck) *string { return &c.Host }, "www.example.com"),
	textKey("method", func(c *config.HealthCheck) *string { return &c.Method }, "GET").normalized(strings.ToUpper),
	textKey("digest", func(c *config.HealthCheck) *string { return &c.Digest }, "sha256:…").normalized(strings.ToLower),
	textKey("proxy", func(c *config.HealthCheck) *string { return &c.Proxy }, "10.0.0.8:3128"),
	textKey("server_name", func(c *config.HealthCheck) *string { return &c.ServerName }, "www.example.com"),
	textKey("ca", func(c *config.HealthCheck) *string { return &c.CA }, "/etc/haven/ca.pem"),
	textKey("send", func(c *config.HealthCheck) *string { return &c.Send }, "PING"),
	textKey("expect", func(c *config.HealthCheck) *string { return &c.Expect }, "PONG"),
	textKey("match", func(c *config.HealthCheck) *string { return &c.Match }, "^[0-9]+$"),
	textKey("login", func(c *config.HealthCheck) *string { return &c.Login }, "haven"),
	textKey("password", func(c *config.HealthCheck) *string { return &c.Password }, "…"),
	textKey("password_file", func(c *config.HealthCheck) *string { return &c.PasswordFile }, "/etc/haven/check.pass"),
	textKey("database", func(c *config.HealthCheck) *string { return &c.Database }, "shop"),
	textKey("secret", func(c *config.HealthCheck) *string { return &c.Secret }, "…"),
	textKey("secret_file", func(c *config.HealthCheck) *string { return &c.SecretFile }, "/etc/haven/radius.secret"),
	textKey("record", func(c *config.HealthCheck) *string { return &c.Record }, "A").normalized(strings.ToUpper),
	textKey("convention", func(c *config.HealthCheck) *string { return &c.Convention }, config.ConventionPlain),
	textKey("user", func(c *config.HealthCheck) *string { return &c.User }, "nobody"),
	durationKey("behind", func(c *config.HealthCheck) *time.Duration { return &c.Behind }, time.Second, 24*time.Hour).zeroIsUnset(),
	listKey("status", func(c *config.HealthCheck) *[]string { return &c.Status }, table.status),
	boolKey("redirects", func(c *config.HealthCheck) *bool { return &c.Redirects }),
	valueKey("also", func(c *config.HealthCheck) *[]config.Page { return &c.Also }, table.pages, formatPages),
	newVerifyKey(),
	listKey("command", func(c *config.HealthCheck) *[]string { return &c.Command }, table.command).asCommand(),
	boolKey("daemonizes", func(c *config.HealthCheck) *bool { return &c.Daemonizes }),
}

// serviceCheckKeys is the rest of [checks.NAME]. table.serviceCheck reads the subjects.
var serviceCheckKeys = section[config.ServiceCheck]{
	subjectKey(config.CheckProcess),
	subjectKey(config.CheckInterface),
	subjectKey(config.CheckRoute),
	subjectKey(config.CheckFile),
	subjectKey(config.CheckReplica),
	subjectKey(config.CheckUnit),
	listKey("nodes", func(s *config.ServiceCheck) *[]string { return &s.Nodes }, stringList(`use nodes = ["n1"]`)),
}

var pageKeys = section[config.Page]{
	textKey("path", func(p *config.Page) *string { return &p.Path }, "/alive"),
	textKey("host", func(p *config.Page) *string { return &p.Host }, "www.example.com"),
	listKey("status", func(p *config.Page) *[]string { return &p.Status }, table.status),
	textKey("digest", func(p *config.Page) *string { return &p.Digest }, "sha256:…").normalized(strings.ToLower),
	textKey("match", func(p *config.Page) *string { return &p.Match }, "^[0-9]+$"),
}

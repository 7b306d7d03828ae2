package postgresql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/cluster/replication"
	"haven/config"
	"haven/problem"
)

// Settings implements database.Server. What Haven sets by itself is not among the results: see role.settings.
func (s *server) Settings(ctx context.Context) ([]database.Setting, error) {
	l, err := s.locate()
	if err != nil || !exists(l.config) { // a copy will bring the primary's files
		return nil, err
	}
	set := l.settings
	checksums := false
	if !set.On("wal_log_hints") {
		_, checksums, _ = s.rewindSupport(ctx, l) // without data there are no checksums
	}

	var problems []database.Setting
	for _, rule := range s.rules(set, checksums) {
		if !rule.broken {
			continue
		}
		current := "not set"
		file := l.config
		if now, ok := set[rule.name]; ok {
			current = "'" + now.Value + "'"
			if now.File == l.autoFile() {
				file = now.File
			}
		}
		if _, isOption := l.options[rule.name]; isOption {
			reason := fmt.Sprintf("the unit %s sets %s to %s, so %s", s.Unit, rule.name, current, rule.reason)
			problems = append(problems, database.Setting{Name: rule.name, Reason: reason, Fix: "remove that option", Code: rule.code})
			continue
		}
		setting := database.Setting{
			Reason:  fmt.Sprintf("%s is %s, so %s", rule.name, current, rule.reason),
			File:    file,
			Line:    pgconf.FormatLine(rule.name, rule.value),
			Restart: rule.restart,
			Opens:   rule.name == "listen_addresses",
			Code:    rule.code,
		}
		if rule.name == "ssl" {
			setting = s.withCertificate(l, setting)
		}
		problems = append(problems, setting)
	}

	access, err := l.checkLocalLogin()
	return slices.Concat(problems, access, l.checkStartConf()), err
}

// settingRule is a requirement on one setting, with the value that satisfies the requirement.
type settingRule struct {
	broken      bool
	name, value string
	restart     bool
	reason      string
	code        problem.Code // see database.Setting
}

// rules evaluates the requirements. checksums tells whether the data has page checksums.
func (s *server) rules(set pgconf.Settings, checksums bool) []settingRule {
	senders, err := strconv.Atoi(set["max_wal_senders"].Value)
	return []settingRule{
		{
			broken: !s.listensOnAllLinks(set),
			name:   "listen_addresses", value: "*", restart: true,
			reason: "the other nodes cannot connect",
			code:   replication.BreaksFailover,
		},
		{
			broken: !set.On("ssl"),
			name:   "ssl", value: "on",
			reason: "the replication cannot be encrypted",
		},
		{
			broken: set.IsOneOf("wal_level", "minimal"),
			name:   "wal_level", value: "replica", restart: true,
			reason: "the server can neither have replicas nor be a replica",
		},
		{
			broken: err == nil && senders < len(s.Peers)+3,
			name:   "max_wal_senders", value: "10", restart: true,
			reason: "too few connections are available for replicas and a base backup",
		},
		{
			broken: !set.On("wal_log_hints") && !checksums,
			name:   "wal_log_hints", value: "on", restart: true,
			reason: "a former primary cannot be rewound, and needs a new copy",
		},
		{
			broken: set.Off("full_page_writes"),
			name:   "full_page_writes", value: "on",
			reason: "a former primary cannot be rewound, and a power failure can damage pages",
		},
		{
			broken: parseMegabytes(set["wal_keep_size"].Value) == 0,
			name:   "wal_keep_size", value: "1GB",
			reason: "a replica needs a new copy after a short outage",
		},
		{
			broken: set.Off("fsync"),
			name:   "fsync", value: "on",
			reason: "a power failure can destroy the data",
			code:   replication.LosesWrites,
		},
		{
			broken: s.Replication != config.Asynchronous && weakCommits(set),
			name:   "synchronous_commit", value: "on",
			reason: "commits do not wait until a replica has flushed them to disk",
			code:   replication.LosesWrites,
		},
	}
}

// weakCommits reports whether a commit returns before a replica has it on disk.
func weakCommits(s pgconf.Settings) bool {
	return s.Off("synchronous_commit") || s.IsOneOf("synchronous_commit", "local", "remote_write")
}

// checkStartConf checks start.conf, by which Debian starts a server at boot even if its unit is disabled.
func (l *layout) checkStartConf() []database.Setting {
	if !l.debian {
		return nil
	}
	text, _ := datadir.ReadFile(l.configPath("start.conf"))
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		if strings.TrimSpace(line) == "manual" {
			return nil
		}
		if strings.TrimSpace(line) != "" {
			break
		}
	}
	return []database.Setting{{
		Reason:  "start.conf lets the server start outside Haven's control",
		File:    l.configPath("start.conf"),
		Line:    "manual",
		Replace: true,
	}}
}

var sizePattern = database.LazyRegexp(`^(\d+)\s*(|B|kB|MB|GB|TB)$`)

// parseMegabytes reads a size whose default unit is MB. It returns 0 for anything else.
func parseMegabytes(value string) uint64 {
	m := sizePattern().FindStringSubmatch(value)
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseUint(m[1], 10, 64)
	shifts := map[string]int{"B": 0, "kB": 10, "": 20, "MB": 20, "GB": 30, "TB": 40}
	bytes := n << shifts[m[2]]
	return bytes >> 20
}

var (
	hintsOn     = database.LazyRegexp(`(?m)^wal_log_hints setting: +on$`)
	checksumsOn = database.LazyRegexp(`(?m)^Data page checksum version: +[1-9]`)
)

// rewindSupport reports whether the data was last written with wal_log_hints, and whether it has checksums. pg_rewind
// needs either.
func (s *server) rewindSupport(ctx context.Context, l *layout) (hints, checksums bool, err error) {
	out, err := s.run(ctx, l, "pg_controldata", l.data)
	return hintsOn().MatchString(out), checksumsOn().MatchString(out), err
}

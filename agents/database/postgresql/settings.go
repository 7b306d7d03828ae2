package postgresql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/agents/database"
	"haven/config"
)

// Settings implements database.Server. What Haven sets by itself is not among them: see role.settings.
func (s *server) Settings(ctx context.Context) ([]database.Setting, error) {
	l, err := s.locate()
	if err != nil || !exists(l.config) { // then a copy brings the primary's
		return nil, err
	}
	set := l.settings
	checksums := false
	if !set.on("wal_log_hints") {
		_, checksums, _ = s.logsHints(ctx, l) // without data there are none
	}

	var unfit []database.Setting
	for _, rule := range s.rules(set, checksums) {
		if !rule.broken {
			continue
		}
		is := "not set"
		file := l.config
		if now, ok := set[rule.name]; ok {
			is = "'" + now.value + "'"
			if now.file == l.autoFile() {
				file = now.file
			}
		}
		unfit = append(unfit, database.Setting{
			Why:     fmt.Sprintf("%s is %s, so %s", rule.name, is, rule.why),
			File:    file,
			Line:    formatLine(rule.name, rule.value),
			Restart: rule.restart,
		})
	}

	access, err := s.unfitAccess(l)
	return slices.Concat(unfit, access, l.unfitStart()), err
}

// settingRule is a requirement on one setting, with the value that satisfies it.
type settingRule struct {
	broken      bool
	name, value string
	restart     bool
	why         string
}

// rules evaluates the requirements. checksums tells whether the data has page checksums.
func (s *server) rules(set settings, checksums bool) []settingRule {
	senders, err := strconv.Atoi(set["max_wal_senders"].value)
	weakCommits := set.off("synchronous_commit") || set.among("synchronous_commit", "local", "remote_write")
	return []settingRule{
		{
			broken: !s.listens(set),
			name:   "listen_addresses", value: "*", restart: true,
			why: "the other nodes cannot connect",
		},
		{
			broken: set.among("wal_level", "minimal"),
			name:   "wal_level", value: "replica", restart: true,
			why: "the server can neither have a replica nor be one",
		},
		{
			broken: err == nil && senders < len(s.Peers)+3,
			name:   "max_wal_senders", value: "10", restart: true,
			why: "too few connections are left for replicas and a copy",
		},
		{
			broken: !set.on("wal_log_hints") && !checksums,
			name:   "wal_log_hints", value: "on", restart: true,
			why: "a former primary cannot be rewound, and needs a new copy",
		},
		{
			broken: set.off("full_page_writes"),
			name:   "full_page_writes", value: "on",
			why: "a former primary cannot be rewound, and a power cut can damage pages",
		},
		{
			broken: megabytes(set["wal_keep_size"].value) == 0,
			name:   "wal_keep_size", value: "1GB",
			why: "a replica needs a new copy after a short absence",
		},
		{
			broken: set.off("fsync"),
			name:   "fsync", value: "on",
			why: "a power cut can destroy the data",
		},
		{
			broken: s.Replication != config.Asynchronous && weakCommits,
			name:   "synchronous_commit", value: "on",
			why: "commits do not wait until a replica has them on its disk",
		},
	}
}

// listens reports whether the server listens on all of this node's links.
func (s *server) listens(set settings) bool {
	listed := strings.FieldsFunc(set["listen_addresses"].value, func(r rune) bool { return r == ',' || r == ' ' })
	for _, p := range s.Peers {
		for _, a := range p.Addresses {
			wildcard := "::"
			if a.Is4() {
				wildcard = "0.0.0.0"
			}
			covers := func(entry string) bool { return entry == "*" || entry == wildcard || entry == a.String() }
			if p.Node == s.Node && !slices.ContainsFunc(listed, covers) {
				return false
			}
		}
	}
	return true
}

// unfitStart checks start.conf, by which Debian starts a server at boot even if its unit is disabled.
func (l *layout) unfitStart() []database.Setting {
	if !l.debian {
		return nil
	}
	text, _ := database.ReadFile(l.beside("start.conf"))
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
		Why:     "start.conf does not leave the start of the server to Haven",
		File:    l.beside("start.conf"),
		Line:    "manual",
		Replace: true,
	}}
}

var size = database.Pattern(`^(\d+)\s*(|B|kB|MB|GB|TB)$`)

// megabytes reads a size whose default unit is MB. It returns 0 for anything else.
func megabytes(value string) uint64 {
	m := size().FindStringSubmatch(value)
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseUint(m[1], 10, 64)
	shifts := map[string]int{"B": 0, "kB": 10, "": 20, "MB": 20, "GB": 30, "TB": 40}
	bytes := n << shifts[m[2]]
	return bytes >> 20
}

var (
	hintsOn     = database.Pattern(`(?m)^wal_log_hints setting: +on$`)
	checksumsOn = database.Pattern(`(?m)^Data page checksum version: +[1-9]`)
)

// logsHints reports whether the data was last written with wal_log_hints, and whether it has checksums. pg_rewind needs either.
func (s *server) logsHints(ctx context.Context, l *layout) (hints, checksums bool, err error) {
	out, err := s.run(ctx, l, "pg_controldata", l.data)
	return hintsOn().MatchString(out), checksumsOn().MatchString(out), err
}

package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/agents/database"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// runningSetting is a row of pg_settings.
type runningSetting struct {
	value, byDefault string
	pendingRestart   bool
	onCommandLine    bool
	perSession       bool // the value comes from a setting for this session's role or database
}

// runningSettings has the settings of a running server, by their names in lower case.
type runningSettings map[string]runningSetting

func (c *session) runningSettings(ctx context.Context) (runningSettings, error) {
	// Unlike the column setting, reset_val is never replaced by a text for display.
	rows, err := c.rows(ctx, `select lower(name), reset_val, boot_val, pending_restart,
		source in ('global', 'database', 'user', 'database user'), source = 'command line' from pg_settings`)
	running := runningSettings{}
	for _, r := range rows {
		running[r[0]] = runningSetting{value: r[1], byDefault: r[2], pendingRestart: r.isTrue(3), perSession: r.isTrue(4), onCommandLine: r.isTrue(5)}
	}
	return running, err
}

func (r runningSettings) versionNumber() int {
	n, _ := strconv.Atoi(r["server_version_num"].value)
	return n
}

func (r runningSettings) major() int { return r.versionNumber() / 10000 }

// inspectSettings compares what the running server uses with its files and with Haven's requirements.
func (s *server) inspectSettings(ctx context.Context, c *session) (result database.Inspection, err error) {
	entries, err := c.fileEntries(ctx)
	if err != nil {
		return result, err
	}
	running, err := c.runningSettings(ctx)
	if err != nil {
		return result, err
	}
	result.Unfit, err = s.Settings(ctx)
	if err != nil {
		result.Unfit = nil // the server's own view of its files says why they cannot be read
	}
	authentication, err := c.inspectAuthentication(ctx, running, hbaRules, identMappings)
	if err != nil {
		return result, err
	}
	result.Version = fmt.Sprintf("PostgreSQL %d.%d", running.major(), running.versionNumber()%10000)
	result.Findings = slices.Concat(entries.findings(running), authentication, s.staleSettings(running, result.Unfit))
	result.Settings, err = c.sharedSettings(ctx, entries, running)
	return result, err
}

// staleSettings reports the requirements that the files meet, but the running server does not.
func (s *server) staleSettings(running runningSettings, unfit []database.Setting) (findings []problem.Problem) {
	set := pgconf.Settings{}
	for name, now := range running {
		if !now.perSession {
			set[name] = pgconf.Setting{Value: now.value}
		}
	}
	for _, rule := range s.rules(set, set.On("data_checksums")) {
		line := pgconf.FormatLine(rule.name, rule.value)
		inFiles := slices.ContainsFunc(unfit, func(u database.Setting) bool { return strings.HasSuffix(u.Line, line) })
		if !rule.broken || inFiles || running[rule.name].onCommandLine {
			continue
		}
		fix := "systemctl reload " + phrase.Shell(s.Unit)
		if rule.restart {
			fix = "haven database restart"
		}
		findings = append(findings, problem.Problem{
			Code:     cmp.Or(rule.code, replication.Degrades),
			Part:     "running/" + rule.name,
			Headline: rule.name + " is not in effect yet",
			Cause:    fmt.Sprintf("%s is still '%s' in the running server, so %s", rule.name, set[rule.name].Value, rule.reason),
			Fix:      fix,
		})
	}
	return findings
}

// sharedSettings returns the settings that must agree between the servers.
func (c *session) sharedSettings(ctx context.Context, entries fileEntries, running runningSettings) (shared []replication.Setting, err error) {
	for _, limit := range limits {
		now := running[limit.name]
		s := replication.Setting{Name: limit.name, Value: now.value, Rule: replication.AtLeast}
		if now.pendingRestart && !now.onCommandLine {
			s.Pending = now.byDefault
			for _, e := range entries {
				if e.name == limit.name {
					s.Pending = e.value
				}
			}
		}
		shared = append(shared, s)
	}
	for _, name := range []string{"port", "wal_level"} {
		shared = append(shared, replication.Setting{Name: name, Value: running[name].value})
	}

	libraries := strings.FieldsFunc(running["shared_preload_libraries"].value, func(r rune) bool { return r == ',' || r == ' ' || r == '"' })
	slices.Sort(libraries)
	// The commands are not compared: they may have a secret, or the name of their node.
	archiving := "off"
	if running["archive_mode"].value != "off" && running["archive_command"].value+running["archive_library"].value != "" {
		archiving = "on"
	}
	// Haven's session overrides this setting. The files count anyway, because a promotion reloads the files.
	readOnly := "off"
	if c.settings.On("default_transaction_read_only") {
		readOnly = "on"
	}
	shared = append(shared,
		replication.Setting{Name: "default_transaction_read_only", Value: readOnly},
		replication.Setting{Name: "shared_preload_libraries", Value: strings.Join(libraries, ",")},
		replication.Setting{Name: "WAL archiving (archive_mode with archive_command)", Value: archiving})

	if running.major() < 15 {
		return shared, nil
	}
	// Indexes on text are corrupt for a server that sorts differently. The locale C has no version.
	r, err := c.row(ctx, "select pg_database_collation_actual_version(oid) from pg_database where datname = current_database()")
	if err == nil && r[0] != "" {
		shared = append(shared, replication.Setting{Name: "the collation library", Value: "collation version " + r[0], Rule: replication.SameVersion})
	}
	return shared, err
}

// inspectCommitOverrides reports the roles and databases whose commits do not wait for a replica. The catalog is
// replicated, so only the primary reports them.
func (s *server) inspectCommitOverrides(ctx context.Context, c *session) (findings []problem.Problem, err error) {
	if s.Replication == config.Asynchronous {
		return nil, nil
	}
	rows, err := c.rows(ctx, `select quote_ident(r.rolname), quote_ident(d.datname), split_part(item, '=', 2)
		from pg_db_role_setting s cross join unnest(s.setconfig) item
		left join pg_roles r on r.oid = s.setrole left join pg_database d on d.oid = s.setdatabase
		where item ilike 'synchronous\_commit=%' and not pg_is_in_recovery() order by 1, 2`)
	for _, r := range rows {
		role := r[0]
		db := r[1]
		value := r[2]
		if !weakCommits(pgconf.Settings{"synchronous_commit": {Value: value}}) {
			continue
		}
		object := "ROLE " + cmp.Or(role, "ALL")
		scope := "role " + role
		switch {
		case role != "" && db != "":
			object += " IN DATABASE " + db
			scope += " in database " + db
		case db != "":
			object = "DATABASE " + db
			scope = "database " + db
		case role == "":
			scope = "all roles"
		}
		findings = append(findings, problem.Problem{
			Code:  replication.LosesWrites,
			Part:  "synchronous_commit/" + role + "@" + db,
			Cause: fmt.Sprintf("synchronous_commit is '%s' for %s, so those commits do not wait until a replica has flushed them to disk", value, scope),
			Fix:   "run this SQL, then reconnect those clients: ALTER " + object + " RESET synchronous_commit",
		})
	}
	return findings, err
}

// Commits implements database.Server. Commits hang if the replicas flush nothing, even though clients give up and try
// again; or if a single commit keeps waiting, as can happen with remote_apply.
func (s *server) Commits(ctx context.Context) (database.Commits, error) {
	c, err := s.borrowSession(ctx)
	if err != nil {
		return database.Commits{}, err
	}
	defer s.returnSession(ctx, c)
	r, err := c.row(ctx, `select current_setting('synchronous_standby_names') <> '', count(*) > 0, min(backend_xid::text::bigint),
		(select max(flush_lsn) from pg_stat_replication where sync_priority > 0)
		from pg_stat_activity where wait_event = 'SyncRep'`)
	if err != nil {
		return database.Commits{}, err
	}
	commits := database.Commits{Synchronous: r.isTrue(0)}
	if r.isTrue(1) {
		commits.Waits = append(commits.Waits, "WAL after "+r[3])
	}
	if r[2] != "" {
		commits.Waits = append(commits.Waits, "transaction "+r[2])
	}
	return commits, nil
}

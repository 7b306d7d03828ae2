package mysql

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
)

// Inspect implements database.Server.
func (s *server) Inspect(ctx context.Context) (result database.Inspection, err error) {
	o, err := s.readOptions()
	if err != nil {
		return result, err
	}
	result.Unfit = append(s.unfitOptions(o), s.checkCertificateNames(o, s.Trust.Known(s.Node).Certificates)...)
	err = s.withSession(ctx, func(c *session, st status) error {
		// A blocked statement outlives its client, and may occupy the only connection that is left for administrators.
		if err := c.run(ctx, "set lock_wait_timeout = 1"); err != nil {
			return err
		}
		result.Received, err = s.received(ctx, c, st)
		if err != nil {
			return err
		}
		running, err := c.runningOptions(ctx, st)
		if err != nil {
			return err
		}
		events, err := c.events(ctx)
		if err != nil {
			return err
		}
		outsiders, err := s.inspectAcknowledgers(ctx, c, st)
		if err != nil {
			return err
		}
		privileges, err := c.inspectPrivileges(ctx)
		if err != nil {
			return err
		}
		plugins, err := s.readPlugins(ctx, c)
		product, _, _ := strings.Cut(c.engine(), " ")
		result.Version = product + " " + releaseOf(c.version)
		result.Findings = slices.Concat(privileges, activeFilters(o, running), outsiders, s.changedAtRunTime(o, running), eventFindings(o, st, events))
		if c.maria && st.role() != replication.RolePrimary {
			result.Findings = append(result.Findings, s.tables.inspect(ctx, s, c)...)
		}
		result.Settings = sharedSettings(running)
		result.Validation = database.Validation{
			Key: fmt.Sprint(result.Version, plugins, datadir.FilesKey(o.filesRead)),
			Run: func(ctx context.Context) ([]problem.Problem, error) { return s.validateOptions(ctx, o, plugins) },
		}
		return err
	})
	return result, err
}

// received returns Inspection.Received. Writes on the replica itself do not count, because they are not the primary's.
func (s *server) received(ctx context.Context, c *session, st status) (p replication.Position, err error) {
	if st.role() == replication.RolePrimary {
		return p, nil
	}
	h, err := c.transactions(ctx, st)
	if err != nil {
		return p, err
	}
	if !st.isApplying() && st.slave["last_sql_errno"] != "0" {
		h.retrieved = nil // a forced promotion discards what the server cannot apply
	}

	var errant uint64
	if c.maria && isHavenAccount(st.slave["master_user"]) {
		replicated, err := c.column(ctx, "select @@global.gtid_slave_pos")
		if err != nil {
			return p, err
		}
		if h.executed, err = parseGTIDSet(replicated...); err != nil {
			return p, err
		}
	} else if m, ok := s.readLastConnect(); ok && !c.maria && st.slave != nil {
		errant = max(h.executed.countFrom(h.self), m.OwnTransactions) - m.OwnTransactions
	}
	return replication.Position{Known: true, Offset: h.received() - errant, Unit: replication.Transactions}, nil
}

// runningOptions returns the options in effect. Some filters are not variables, and appear only in a status.
func (c *session) runningOptions(ctx context.Context, st status) (*options, error) {
	vars, err := c.variables(ctx, "show global variables")
	if err != nil {
		return nil, err
	}
	binlog, err := c.binlogStatus(ctx)
	if err != nil {
		return nil, err
	}

	running := &options{maria: c.maria, values: map[string][]string{}}
	for _, source := range []map[string]string{vars, binlog, st.slave} {
		for name, value := range source {
			if value != "" {
				running.values[name] = []string{value}
			}
		}
	}
	return running, nil
}

// inspectAcknowledgers reports semi-synchronous replicas that Haven has not chosen. The primary accepts the
// acknowledgement of any replica, and does not tell which ones are semi-synchronous, only how many.
func (s *server) inspectAcknowledgers(ctx context.Context, c *session, st status) ([]problem.Problem, error) {
	if st.on("read_only") || !st.on("rpl_semi_sync_master_enabled") || s.Replication == config.Asynchronous {
		return nil, nil
	}
	sessions, err := c.rows(ctx, "select user, host, command from information_schema.processlist where id <> connection_id()")
	if err != nil {
		return nil, err
	}
	explained := 0
	var suspects []string
	for _, other := range sessions {
		dumps := slices.Contains([]string{"Binlog Dump", "Binlog Dump GTID"}, other["command"])
		portAt := strings.LastIndex(other["host"], ":")
		switch {
		case nodeAccountPattern().MatchString(other["user"]): // also a stale or killed session, which still counts
			explained++
		case dumps && portAt < 0: // a replica cannot use the socket, but requestBinlog does
			explained++
		case !dumps || other["user"] == sharedAccount: // that account is for the replicas that do not acknowledge
		case database.IsPeer(s.Peers, other["host"][:portAt]): // a replica that predates Haven still has its own account
			explained++
		default:
			suspects = append(suspects, other["user"]+"@"+other["host"][:portAt])
		}
	}
	if len(suspects) == 0 {
		return nil, nil
	}
	semi, err := c.semiSyncStatus(ctx)
	clients, _ := strconv.Atoi(semi["rpl_semi_sync_master_clients"])
	if err != nil || clients <= explained {
		return nil, err
	}
	slices.Sort(suspects)
	return []problem.Problem{{
		Code:   replication.LosesWrites,
		Part:   "other-replica",
		Cause:  "a semi-synchronous replica outside the group acknowledges commits, so a failover can lose them",
		Output: diag.Output("other replicas: " + strings.Join(slices.Compact(suspects), ", ")),
		Fix: c.translate("on each replica outside the group, turn rpl_semi_sync_slave_enabled off, also in its option files, " +
			"and run this SQL there: stop slave; start slave"),
	}}, nil
}

// changedAtRunTime reports the requirements that the files meet, but the running server does not.
func (s *server) changedAtRunTime(files, running *options) (findings []problem.Problem) {
	configured := s.runTimeRules(files)
	for i, r := range s.runTimeRules(running) {
		if r.satisfied || !configured[i].satisfied {
			continue
		}
		name, _, _ := strings.Cut(r.line, " ")
		fix := "haven database restart"
		if r.dynamic {
			fix = "run this SQL: SET GLOBAL " + r.line
		}
		findings = append(findings, problem.Problem{
			Code:     cmp.Or(r.code, replication.Degrades),
			Part:     "running/" + name,
			Headline: name + " has an unsafe value",
			Cause:    fmt.Sprintf("%s is '%s' in the running server, so %s", name, running.get(name), r.reason),
			Fix:      fix,
		})
	}

	const waitPoint = "rpl_semi_sync_master_wait_point"
	waits := running.on("rpl_semi_sync_master_enabled") && !running.on("read_only") && s.Replication != config.Asynchronous
	if waits && running.get(waitPoint) != "AFTER_SYNC" {
		statement := "SET GLOBAL " + waitPoint + " = 'AFTER_SYNC'"
		if !running.maria {
			statement = toMySQL.Replace(statement)
		}
		findings = append(findings, problem.Problem{
			Code:     replication.Degrades,
			Part:     "running/" + waitPoint,
			Headline: "the semi-synchronous wait point is unsafe",
			Cause:    "the semi-synchronous wait point is not AFTER_SYNC, so clients can read writes that a failover loses",
			Fix:      "run this SQL: " + statement,
		})
	}
	return findings
}

// runTimeRules returns the requirements that a running server's variables must meet too. MySQL's own requirements
// cannot be broken while the server replicates.
func (s *server) runTimeRules(o *options) []rule {
	rules := s.commonRules(o)
	if o.maria {
		rules = append(rules, o.mariaDBRules()...)
	}
	return slices.DeleteFunc(rules, func(r rule) bool { return r.atBoot })
}

// sharedSettings returns the settings that must agree between the servers.
func sharedSettings(running *options) (shared []replication.Setting) {
	for _, name := range []string{"port", "lower_case_table_names", "sql_mode", "character_set_server", "collation_server", "time_zone"} {
		shared = append(shared, replication.Setting{Name: name, Value: running.get(name)})
	}
	for _, name := range []string{"max_allowed_packet", "max_connections"} {
		shared = append(shared, replication.Setting{Name: name, Value: running.get(name), Rule: replication.AtLeast})
	}
	return shared
}

// readPlugins returns the libraries of the running server's plugins, and remembers them.
func (s *server) readPlugins(ctx context.Context, c *session) ([]string, error) {
	plugins, err := c.column(ctx, "select distinct plugin_library from information_schema.plugins where plugin_library is not null order by 1")
	if err == nil {
		s.plugins.Store(plugins)
	}
	return plugins, err
}

// Validate implements database.Server.
func (s *server) Validate(ctx context.Context) ([]problem.Problem, error) {
	o, err := s.readOptions()
	if err != nil {
		return nil, err
	}
	pid, err := s.Service.PID(ctx)
	if err == nil && pid != 0 {
		err = s.withSession(ctx, func(c *session, _ status) error {
			_, err := s.readPlugins(ctx, c)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	plugins, _ := s.plugins.Load().([]string)
	return s.validateOptions(ctx, o, plugins)
}

// validateOptions lets the server's program parse the option files. The program gets no data directory, so that it
// cannot touch the running server's. Without a data directory the program does not know the installed plugins and their
// options, so the command line loads the plugins.
func (s *server) validateOptions(ctx context.Context, o *options, plugins []string) ([]problem.Problem, error) {
	if !o.maria { // MySQL does not check its options for its help text
		return nil, nil
	}
	command := process.Command{Path: o.executable, Args: append(slices.Clone(o.args), "--datadir=/nonexistent")}
	for _, name := range []string{"MARIADB_HOME", "MYSQL_HOME", "MARIADB_GROUP_SUFFIX", "MYSQL_GROUP_SUFFIX"} {
		if value := o.env[name]; value != "" {
			command.Env = append(command.Env, name+"="+value)
		}
	}
	if os.Geteuid() == 0 {
		command.User = o.owner()
	}
	configured := strings.Join(slices.Concat(o.values["plugin_load"], o.values["plugin_load_add"]), ";")
	for _, library := range plugins {
		if !strings.Contains(configured, strings.TrimSuffix(library, ".so")) {
			command.Args = append(command.Args, "--plugin-load-add="+library)
		}
	}
	command.Args = append(command.Args, "--help", "--verbose")
	out, err := s.Runner.Run(ctx, command)
	if err != nil || out.Exit == 0 || out.Killed {
		return nil, err
	}

	var said []string
	for line := range strings.Lines(out.All) {
		if _, message, ok := strings.Cut(line, "[ERROR] "); ok { // without the timestamp, and without the help text
			said = append(said, strings.TrimSpace(message))
		} else if strings.HasPrefix(line, "error: ") {
			said = append(said, strings.TrimSpace(line))
		}
	}
	return []problem.Problem{{
		Code:     replication.Degrades,
		Part:     "option-files",
		Headline: replication.ConfigurationError,
		Cause:    "the option files have an error, so the server cannot start again",
		Output:   diag.Output(strings.Join(said, " ")),
		Fix:      "correct the option; verify with: " + command.Path + " --help --verbose >/dev/null",
	}}, nil
}

// Volatile implements database.Server. The query opens every table's definition.
func (s *server) Volatile(ctx context.Context) (database.Volatile, error) {
	found := database.Volatile{Fix: "run ALTER TABLE … ENGINE = InnoDB"}
	err := s.withSession(ctx, func(c *session, _ status) error {
		limit := "max_execution_time = 10000" // a statement outlives its client
		if c.maria {
			limit = "max_statement_time = 10"
		}
		if err := c.run(ctx, "set lock_wait_timeout = 1, "+limit); err != nil {
			return err
		}
		tables, err := c.rows(ctx, "select concat(table_schema, '.', table_name) name, engine"+userTables+
			" and engine in ('MEMORY', 'MyISAM', 'Aria', 'CSV', 'ARCHIVE') order by 1")
		for _, t := range tables {
			if t["engine"] == "MEMORY" {
				found.Memory = append(found.Memory, t["name"])
			} else {
				found.NonTransactional = append(found.NonTransactional, t["name"])
			}
		}
		return err
	})
	return found, err
}

// Commits implements database.Server.
func (s *server) Commits(ctx context.Context) (commits database.Commits, err error) {
	err = s.withSession(ctx, func(c *session, _ status) error {
		semi, err := c.semiSyncStatus(ctx)
		commits.Synchronous = semi["rpl_semi_sync_master_status"] == "ON"
		if waitingCommits(semi) > 0 {
			commits.Waits = []string{"the acknowledgement after " + semi["rpl_semi_sync_master_yes_tx"]}
		}
		return err
	})
	return commits, err
}

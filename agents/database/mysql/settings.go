package mysql

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/problem"
)

// rule is a requirement on the option files, with the line that satisfies the requirement.
type rule struct {
	satisfied    bool
	line, reason string
	atBoot       bool         // the rule matters only when the server starts
	dynamic      bool         // SET GLOBAL can satisfy the rule
	opens        bool         // see database.Setting
	code         problem.Code // see database.Setting

	createCertificate func() error // see database.Setting
}

// Settings implements database.Server.
func (s *server) Settings(ctx context.Context) ([]database.Setting, error) {
	o, err := s.readOptions()
	if err != nil {
		return nil, err
	}
	problems := s.unfitOptions(o)
	if o.lacksBackupProgram() {
		const reason = "without mariadb-backup, this server can neither receive nor send a copy of the data"
		problems = append(problems, database.Setting{Name: "mariadb-backup", Reason: reason, Fix: installBackup, Code: replication.Advisory})
	}
	// Most installations have a remote administrator, so this is not worth a lasting warning in the status.
	if users := privilegedAccounts(ctx, o); len(users) > 0 {
		reason := strings.Join(users, ", ") + " can write to a replica from remote hosts, after which the replica needs a new copy of the data"
		problems = append(problems, database.Setting{Name: "privileges", Reason: reason, Fix: "revoke READ_ONLY ADMIN"})
	}
	return slices.Concat(problems, checkAnonymous(ctx, o), s.checkCertificateNames(o, o.configuredChain())), nil
}

func (s *server) unfitOptions(o *options) (problems []database.Setting) {
	rules := slices.Concat(s.commonRules(o), o.bootRules())
	if o.maria {
		rules = append(rules, o.mariaDBRules()...)
	} else {
		rules = append(rules, o.mySQLRules()...)
	}

	for _, r := range append(rules, s.certificateRule(o)) {
		if r.satisfied {
			continue
		}
		if !o.maria && r.createCertificate == nil { // a path is not translated
			r.line = toMySQL.Replace(r.line)
		}
		name, _, _ := strings.Cut(r.line, " ")
		if o.isOnCommandLine(name) {
			reason := fmt.Sprintf("the unit %s sets %s on the command line, and %s", s.Unit, name, r.reason)
			problems = append(problems, database.Setting{Name: name, Reason: reason, Fix: "remove that option", Code: r.code})
			continue
		}
		if file := o.overrides[fromMySQL.Replace(name)]; file != "" {
			reason := fmt.Sprintf("%s sets %s after %s, and %s", file, name, filepath.Base(o.lastFile), r.reason)
			fix := "remove that line, or move it to a file that is read earlier"
			problems = append(problems, database.Setting{Name: name, Reason: reason, Fix: fix, Code: r.code})
			continue
		}
		problems = append(problems, database.Setting{
			Reason: r.reason, File: o.lastFile, Line: r.line, Restart: !r.atBoot, Opens: r.opens, Code: r.code,
			CreateCertificate: r.createCertificate,
		})
	}
	if len(problems) > 0 && !o.inSection[o.lastFile] {
		section := database.Setting{Reason: "the settings need a section header", File: o.lastFile, Line: "[" + o.section + "]", Preamble: true}
		problems = slices.Insert(problems, 0, section)
	}

	for _, filter := range filters {
		if isFilter(filter, o.get(filter)) {
			fix := "remove it from the option files, and run haven database restart" + recopy
			problems = append(problems, database.Setting{Name: filter, Reason: filter + filterReason, Fix: fix, Code: replication.LosesWrites})
		}
	}
	return problems
}

func (s *server) commonRules(o *options) []rule {
	me := s.self()
	const lost = "a power failure can lose commits, or leave the binary log inconsistent with the tables"
	logs := o.get("log_bin") != valueOff && (o.get("log_bin") != "" || !o.maria)
	return []rule{
		{
			satisfied: o.get("server_id") != "",
			line:      fmt.Sprint("server_id = ", me.Number),
			reason:    "each server needs a unique server_id",
		},
		{
			satisfied: o.listensOn(me.Addresses),
			line:      "bind_address = *",
			reason:    "the other nodes cannot reach the server",
			opens:     true,
			code:      replication.BreaksFailover,
		},
		{
			satisfied: !o.on("skip_networking"),
			line:      "skip_networking = OFF",
			reason:    "the server does not listen on the network",
			opens:     true,
			code:      replication.BreaksFailover,
		},
		{
			satisfied: logs,
			line:      "log_bin = mysql-bin",
			reason:    "replication requires a binary log",
			code:      replication.BreaksFailover,
		},
		{
			satisfied: o.hasValue("log_slave_updates", "OFF", "ON", "ON"),
			line:      "log_slave_updates = ON",
			reason:    "a promoted replica could not replicate to the others",
		},
		{
			satisfied: o.hasValue("binlog_format", "MIXED", "ROW", "ROW"),
			line:      "binlog_format = ROW",
			reason:    "a statement can have a different result on a replica",
			dynamic:   true,
		},
		{
			satisfied: o.hasValue("slave_exec_mode", "STRICT", "STRICT", "STRICT"),
			line:      "slave_exec_mode = STRICT",
			reason:    "a replica would ignore missing and duplicate rows, which hides diverged data",
			dynamic:   true,
		},
		{
			satisfied: o.hasValue("sync_binlog", "0", "1", "1"),
			line:      "sync_binlog = 1",
			reason:    lost,
			dynamic:   true,
			code:      replication.LosesWrites,
		},
		{
			satisfied: o.hasValue("innodb_flush_log_at_trx_commit", "1", "1", "1"),
			line:      "innodb_flush_log_at_trx_commit = 1",
			reason:    lost,
			dynamic:   true,
			code:      replication.LosesWrites,
		},
	}
}

func (o *options) bootRules() []rule {
	const events = "events would write on a replica; Haven starts the scheduler on the primary"
	return []rule{
		{
			satisfied: o.on("read_only"),
			line:      "read_only = ON",
			reason:    "a server started outside the cluster's control would accept writes",
			atBoot:    true,
		},
		{
			satisfied: o.on("skip_slave_start"),
			line:      "skip_slave_start = ON",
			reason:    "a server started outside the cluster's control would replicate from a former primary",
			atBoot:    true,
		},
		// MySQL's default is made explicit, or the next line would hide the default from wantsEvents.
		{
			satisfied: o.maria || o.get("event_scheduler") != "",
			line:      "event_scheduler = ON",
			reason:    "the primary should run events, which is the default",
			atBoot:    true,
		},
		{
			satisfied: !o.hasValue("event_scheduler", "OFF", "ON", "ON"),
			line:      "event_scheduler = OFF",
			reason:    events,
			atBoot:    true,
		},
	}
}

func (o *options) mariaDBRules() []rule {
	const cut = "after a crash the primary would drop commits that its replicas have"
	return []rule{
		{
			satisfied: o.on("gtid_strict_mode"),
			line:      "gtid_strict_mode = ON",
			reason:    "a replica with diverged data would continue replicating",
			dynamic:   true,
		},
		{
			satisfied: !o.on("rpl_semi_sync_slave_enabled"),
			line:      "rpl_semi_sync_slave_enabled = OFF",
			reason:    cut,
			atBoot:    true,
		},
		{
			satisfied: o.hasValue("init_rpl_role", "MASTER", "", "MASTER"),
			line:      "init_rpl_role = MASTER",
			reason:    cut,
			atBoot:    true,
		},
	}
}

func (o *options) mySQLRules() []rule {
	const gtids = "positions cannot be compared without GTIDs"
	const semi = "semi-synchronous replication requires these plugins"
	plugins := strings.Join(slices.Concat(o.values["plugin_load"], o.values["plugin_load_add"]), ";")
	return []rule{
		{
			satisfied: o.on("gtid_mode"),
			line:      "gtid_mode = ON",
			reason:    gtids,
		},
		{
			satisfied: o.on("enforce_gtid_consistency"),
			line:      "enforce_gtid_consistency = ON",
			reason:    gtids,
		},
		{
			satisfied: o.on("replicate_same_server_id"),
			line:      "replicate_same_server_id = ON",
			reason:    "restored from a backup, the server would skip the transactions that it wrote as the primary",
		},
		{
			satisfied: o.on("super_read_only"),
			line:      "super_read_only = ON",
			reason:    "privileged accounts could write to a server started outside the cluster's control",
			atBoot:    true,
		},
		{
			satisfied: strings.Contains(plugins, "semisync_source"),
			line:      "plugin_load_add = semisync_source.so",
			reason:    semi,
		},
		{
			satisfied: strings.Contains(plugins, "semisync_replica"),
			line:      "plugin_load_add = semisync_replica.so",
			reason:    semi,
		},
		{
			satisfied: strings.Contains(plugins, "mysql_clone"),
			line:      "plugin_load_add = mysql_clone.so",
			reason:    "a copy of the data requires this plugin",
		},
	}
}

// hasValue reports whether an option has the wanted value, given the defaults of the two servers.
func (o *options) hasValue(name, mariaDB, mySQL, want string) bool {
	value := cmp.Or(o.get(name), mySQL)
	if o.maria {
		value = cmp.Or(o.get(name), mariaDB)
	}
	return strings.EqualFold(value, want) || want == "ON" && isOn(value)
}

// privilegedAccounts returns the non-local accounts that can bypass MariaDB's read_only. It returns nil if the server
// does not respond.
func privilegedAccounts(ctx context.Context, o *options) []string {
	return o.peek(ctx, `select grantee from information_schema.user_privileges
		where privilege_type = 'READ_ONLY ADMIN' and grantee not regexp '@.(localhost|127.0.0.1|::1|).$' order by 1`)
}

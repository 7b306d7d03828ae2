package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"haven/agents/database"
	"haven/agents/database/datadir"
	"haven/internal/diag"
	"haven/internal/process"
)

// Copy implements database.Server. It loads a dump of one snapshot, which needs no program on the primary's node and
// does not block its writes. The identity is written last, so an interrupted copy never follows.
func (s *server) Copy(ctx context.Context, primary database.Peer, plan datadir.CopyPlan, progress database.Progress) error {
	o, err := s.readOptions()
	if err != nil {
		return err
	}
	from, err := s.queryPrimary(ctx, primary, o.port())
	if err != nil {
		return err
	}
	total, err := s.measureTables(ctx, from)
	if err != nil {
		return err
	}

	progress("creating a new data directory", 0, 0)
	// MySQL initializes only an empty directory, and would then have created certificates of its own.
	if o.maria {
		_ = plan.RestoreKept() // a directory that is missing or root's is usable only after initialize
	}
	as, err := s.initialize(ctx, o)
	if err != nil {
		return err
	}
	if err := plan.RestoreKept(); err != nil {
		return err
	}
	err = s.start(ctx, o, as)
	if err == nil {
		err = s.restore(ctx, o, as, from, func() func() { return watchProgress(o.dataDir(), total, progress) })
	}
	if err != nil {
		return errors.Join(err, s.Service.Kill(context.WithoutCancel(ctx)))
	}
	progress("stopping the server", total, total)
	return s.Service.Stop(ctx)
}

// userTables ends a query on all tables but the server's own.
const userTables = " from information_schema.tables " +
	"where table_schema not in ('mysql', 'sys', 'information_schema', 'performance_schema')"

// measureTables returns the size of the primary's tables in bytes. It fails if some of them are not transactional.
func (s *server) measureTables(ctx context.Context, from source) (uint64, error) {
	c, err := s.connectRemote(ctx, from.address)
	if err != nil {
		return 0, err
	}
	defer c.close()

	nonTransactional, err := c.column(ctx,
		"select concat(table_schema, '.', table_name)"+userTables+" and engine in ('MyISAM', 'Aria') limit 5")
	if err != nil {
		return 0, err
	}
	if len(nonTransactional) > 0 {
		return 0, diag.Errorf("non-transactional tables cannot be copied while they are in use, "+
			"and do not survive a crash: run ALTER TABLE … ENGINE = InnoDB on the "+
			"primary for %s", strings.Join(nonTransactional, ", "))
	}
	row, err := c.row(ctx, "select sum(data_length + index_length) size"+userTables)
	size, _ := strconv.ParseUint(row["size"], 10, 64)
	return size, err
}

// initialize makes an empty database, and returns the login for it.
func (s *server) initialize(ctx context.Context, o *options) (login, error) {
	// The options that choose the files must come first. The others decide the format of the data.
	var args []string
	for _, prefix := range []string{"--defaults-", "--innodb", "--aria", "--lower"} {
		for _, arg := range o.args {
			if strings.HasPrefix(arg, prefix) {
				args = append(args, arg)
			}
		}
	}
	args = append(args, "--datadir="+datadir.RealPath(o.dataDir()), "--skip-log-bin")
	if os.Geteuid() == 0 {
		args = append(args, "--user="+o.owner())
	}
	if o.maria {
		args = append(args, "--skip-test-db", "--skip-name-resolve", "--auth-root-socket-user="+o.login.user)
		return login{user: o.login.user}, s.runTool(ctx, "mariadb-install-db", o.program("mariadb-install-db"), args...)
	}
	return login{user: "root"}, s.runTool(ctx, "mysqld", o.executable, append(args, "--initialize-insecure")...)
}

func (s *server) runTool(ctx context.Context, name, path string, args ...string) error {
	if path == "" {
		return diag.Errorf("%s is not installed", name)
	}
	_, err := process.RunChecked(ctx, s.Runner, process.Command{Path: path, Args: args})
	return err
}

// owner returns the user that runs the server. The data directory may be missing, or new and owned by root: the
// server's tools fix both.
func (o *options) owner() string {
	if o.user != "" && o.user != "root" {
		return o.user
	}
	return cmp.Or(o.get("user"), "mysql")
}

// restore loads the primary's data into the running, empty server. The copied accounts take effect at the next start.
func (s *server) restore(ctx context.Context, o *options, as login, from source, watch func() (stop func())) error {
	c, err := s.connectAs(ctx, o, as)
	if err != nil {
		return err
	}
	defer c.close()
	if !c.maria { // its root has no password yet
		as.password = s.password()
		err := errors.Join(
			c.run(ctx, "set global super_read_only = 0"),
			c.exec(ctx, "alter user user() identified by ?", as.password),
		)
		if err != nil {
			return err
		}
	}

	// Binary logs outside the data directory have survived. MySQL 8.4 has renamed the statement.
	_, err = c.conn.ExecContext(ctx, "reset master")
	if hasErrorNumber(err, errSyntax) {
		err = c.run(ctx, "reset binary logs and gtids")
	}
	if err != nil {
		return diag.Errorf("cannot empty the binary log: %w", err)
	}

	err = c.run(ctx,
		"set wait_timeout = 2000000",
		"set global max_allowed_packet = 1073741824, global innodb_flush_log_at_trx_commit = 2")
	if err != nil {
		return err
	}
	stop := watch()
	err = s.loadDump(ctx, o, as, from)
	stop()
	if err != nil {
		return err
	}

	if c.maria {
		if err := c.initBinlogState(ctx); err != nil {
			return err
		}
	}
	return c.setIdentity(ctx, from.identity)
}

// initBinlogState lets MariaDB's binary log begin at the copy's position, so that it refuses a replica that is older.
func (c *session) initBinlogState(ctx context.Context) error {
	h, err := c.transactions(ctx, status{})
	if err != nil {
		return err
	}
	if err := c.run(ctx, "reset slave all"); err != nil {
		return err
	}
	return c.exec(ctx, "set global gtid_binlog_state = ?", h.executed.String())
}

// loadDump pipes the dump into the local server. The passwords are in files that only root can read.
func (s *server) loadDump(ctx context.Context, o *options, as login, from source) error {
	dir, err := os.MkdirTemp(s.Dir, "copy")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	remoteConfig := filepath.Join(dir, "there.cnf")
	localConfig := filepath.Join(dir, "here.cnf")
	done := filepath.Join(dir, "done")
	const client = "[client]\nuser = %s\npassword = '%s'\n"
	err = errors.Join(
		os.WriteFile(remoteConfig, fmt.Appendf(nil, client, sharedAccount, s.password()), 0o600),
		os.WriteFile(localConfig, fmt.Appendf(nil, client, as.user, as.password), 0o600),
	)
	if err != nil {
		return err
	}

	dump := []string{
		o.program("mariadb-dump", "mysqldump"), "--defaults-file=" + remoteConfig,
		"--protocol=tcp", "--host=" + from.address.Addr().String(), fmt.Sprint("--port=", from.address.Port()),
		"--all-databases", "--single-transaction", "--routines", "--events", "--hex-blob", "--max-allowed-packet=1G",
	}
	ignored := []string{identityTable, "mysql.gtid_slave_pos", "mysql.innodb_table_stats", "mysql.innodb_index_stats"}
	for _, table := range ignored {
		dump = append(dump, "--ignore-table="+table)
	}
	if o.maria {
		dump = append(dump, "--master-data", "--gtid", "--ignore-database=#mysql50#lost+found")
		// As for replication. Before 10.10 the client uses no TLS by default, and since 11.4 it verifies the certificate.
		dump = append(dump, fmt.Sprint("--ssl=", from.tls), "--skip-ssl-verify-server-cert")
	} else {
		dump = append(dump, "--set-gtid-purged=ON", "--source-data=2", "--get-server-public-key")
	}
	load := []string{
		o.program("mariadb", "mysql"), "--defaults-file=" + localConfig, "--socket=" + o.socket(),
		"--binary-mode", "--max-allowed-packet=1G", "--init-command=set sql_log_bin = 0",
	}

	// A pipeline has the exit status of its last command, so a file records the success of the dump.
	script := fmt.Sprintf("{ %s && : >%s; } | %s && test -e %[2]s",
		process.Quote(dump...), process.Quote(done), process.Quote(load...))
	if err := s.runTool(ctx, "sh", "/bin/sh", "-c", script); err != nil {
		return diag.Errorf("load the dump of %s: %w", from.Node, err)
	}
	return nil
}

// watchProgress reports how a directory grows, until stop is called. The total is an estimate.
func watchProgress(dir string, total uint64, progress database.Progress) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	initial := directorySize(dir)
	watching.Go(func() {
		for {
			copied := max(directorySize(dir), initial) - initial
			progress("copying", min(copied, total), total)
			if err := process.Pause(ctx, time.Second); err != nil {
				return
			}
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

func directorySize(dir string) (size uint64) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(_ string, entry fs.DirEntry, err error) error {
		if err == nil {
			if info, err := entry.Info(); err == nil {
				size += uint64(info.Size())
			}
		}
		return nil // files come and go
	})
	return size
}

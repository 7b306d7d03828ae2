package mysql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/internal/backupstream"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/process"
)

// MariaDB is copied by mariadb-backup, which reads the primary's files. So the primary's daemon runs that program, and
// streams its output to the replica's job. All programs run as the server's user, who controls the links in the
// directories.

const installBackup = "install the package mariadb-backup"

var errNoBackupProgram = diag.New("a copy needs mariadb-backup on both nodes; " + installBackup)

func (o *options) lacksBackupProgram() bool {
	return o.maria && (o.program("mariadb-backup") == "" || o.program("mbstream") == "")
}

// tool returns the command for one of the server's programs.
func (o *options) tool(name string, args ...string) process.Command {
	command := process.Command{Path: o.program(name), Args: args}
	if os.Geteuid() == 0 {
		command.User = o.owner()
	}
	return command
}

// backupCommand reads only the given option file, or none. The node's option files may be set up for the operator's own
// backups, which can be partial.
func (o *options) backupCommand(optionFile string, args ...string) process.Command {
	var files syscall.Rlimit
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) // zero leaves the limit as it is
	// mariadb-backup keeps the files of all tables open.
	common := []string{"--no-defaults", fmt.Sprint("--open-files-limit=", files.Max)}
	if optionFile != "" {
		common[0] = "--defaults-file=" + optionFile
	}
	return o.tool("mariadb-backup", append(common, args...)...)
}

// AnswerBackup implements database.BackupSource.
func (s *server) AnswerBackup(ctx context.Context, request backupstream.Request, pipe *os.File) error {
	o, err := s.readOptions()
	if err != nil {
		return err
	}
	if err := o.checkBackup(); err != nil || request != backupstream.Backup {
		return err
	}
	self, err := s.queryPrimary(ctx, s.self(), o.port())
	if err != nil {
		return err
	}

	// mariadb-backup logs in as a replica does: at the socket, an anonymous account would take precedence. The
	// connection does not leave this node, so the server needs no verification.
	command := o.backupCommand("", "--backup", "--stream=mbstream", "--databases-exclude=lost+found",
		"--user="+sharedAccount, "--protocol=tcp", "--host="+self.address.Addr().String(), fmt.Sprint("--port=", self.address.Port()),
		fmt.Sprint("--ssl=", self.tls), "--skip-ssl-verify-server-cert")
	command.Env = []string{"MYSQL_PWD=" + s.password()}
	command.StdoutFile = pipe
	s.Log.Info("sending a backup to a replica")
	return s.runTool(ctx, command)
}

// checkBackup returns an error if mariadb-backup is known to fail on this node.
func (o *options) checkBackup() error {
	if o.lacksBackupProgram() {
		return errNoBackupProgram
	}
	ariaFiles, _ := fileproxy.Glob(o.inDataDir("*/*.MA[DI]"))
	for _, file := range ariaFiles {
		if info, err := fileproxy.Lstat(file); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			return diag.Errorf("mariadb-backup cannot read %s, an Aria table with DATA DIRECTORY or INDEX DIRECTORY; "+
				"run ALTER TABLE … ENGINE = InnoDB for it", file)
		}
	}
	return nil
}

// fetch sends a request to the primary's daemon.
func (s *server) fetch(ctx context.Context, from source, request backupstream.Request, w io.Writer) error {
	at := netip.AddrPortFrom(from.address.Addr(), from.ClusterPort)
	if err := backupstream.Fetch(ctx, at, s.Unit, s.Password(), request, w); err != nil {
		return diag.Errorf("no backup from %s: %w", from.Node, err)
	}
	return nil
}

// restoreBackup fills the directories, and leaves the server running.
func (c *copier) restoreBackup(ctx context.Context) error {
	if err := c.plan.RestoreKept(); err != nil { // an encrypted backup needs the keys
		return err
	}
	var position gtidSet
	err := c.plan.WithScratch(func(dir string) (err error) {
		if err := c.watch(ctx, func(ctx context.Context) error { return c.extract(ctx, dir) }); err != nil {
			return err
		}
		position, err = c.backupPosition(ctx, dir)
		if err != nil {
			return err
		}
		c.progress("applying the redo log", 0, 0)
		format := filepath.Join(dir, "backup-my.cnf") // has the page size, the encryption and the like
		if err := c.runTool(ctx, c.options.backupCommand(format, "--prepare", "--target-dir="+dir)); err != nil {
			return err
		}
		return c.runTool(ctx, c.options.moveBackCommand(dir))
	})
	if err != nil {
		return err
	}
	if err := c.recordVersion(); err != nil {
		return err
	}

	c.progress("starting the server", 0, 0)
	if err := c.start(ctx, c.options, c.options.login); err != nil {
		return err
	}
	// The binary log begins at the copy's position, so that the server refuses a replica that is older.
	return c.withSession(ctx, func(local *session, _ status) error {
		if err := local.run(ctx, "reset master"); err != nil {
			return err
		}
		return local.exec(ctx, "set global gtid_slave_pos = ?, global gtid_binlog_state = ?", position.String(), position.String())
	})
}

// extract writes the files of a new backup into a directory.
func (c *copier) extract(ctx context.Context, dir string) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	fetched := make(chan error, 1)
	go func() {
		defer w.Close()
		fetched <- c.fetch(ctx, c.from, backupstream.Backup, w)
	}()

	command := c.options.tool("mbstream", "--extract", "--directory="+dir)
	command.StdinFile = r
	err = c.runTool(ctx, command)
	r.Close()
	fetchErr := <-fetched
	if fetchErr == nil || err != nil && errors.Is(fetchErr, syscall.EPIPE) {
		return err
	}
	return fetchErr
}

// backupPosition returns the transactions that a backup has.
//
// The backup records gtid_current_pos, which overlooks transactions that were written under another server_id, as after
// adjustServerID. So the primary translates the position in its binary log too. The translated position alone would
// lack the domains that the primary has replicated without logging them.
func (c *copier) backupPosition(ctx context.Context, dir string) (gtidSet, error) {
	text, err := datadir.ReadFile(filepath.Join(dir, "mariadb_backup_binlog_info"))
	if errors.Is(err, fs.ErrNotExist) { // before 11.1
		text, err = datadir.ReadFile(filepath.Join(dir, "xtrabackup_binlog_info"))
	}
	if err != nil {
		return nil, err
	}
	fields := strings.Split(strings.TrimSuffix(string(text), "\n"), "\t")
	if len(fields) < 2 {
		return nil, diag.New("the backup has no position in the binary log")
	}

	remote, err := c.connectRemote(ctx, c.from.Node, c.from.address)
	if err != nil {
		return nil, err
	}
	defer remote.close()
	logged, err := remote.column(ctx, "select p from (select binlog_gtid_pos(?, ?) p) t where p is not null", fields[0], fields[1])
	if err != nil {
		return nil, err
	}
	if len(logged) == 0 {
		return nil, diag.Errorf("%s has purged the binary log that follows the backup; configure that server to keep its binary logs longer", c.from.Node)
	}
	position, err := parseGTIDSet(append(logged, fields[2:]...)...)
	return position.latestPerDomain(), err
}

// moveBackCommand moves the files of a prepared backup to the locations that this node's options specify.
func (o *options) moveBackCommand(dir string) process.Command {
	args := []string{"--move-back", "--force-non-empty-directories", "--target-dir=" + dir, "--datadir=" + o.dataDir()}
	for _, name := range []string{"innodb_data_home_dir", "innodb_log_group_home_dir", "innodb_undo_directory", "aria_log_dir_path"} {
		if value := o.get(name); value != "" {
			args = append(args, "--"+name+"="+o.inDataDir(value))
		}
	}
	if files := o.get("innodb_data_file_path"); files != "" {
		args = append(args, "--innodb_data_file_path="+files)
	}
	return o.backupCommand("", args...)
}

// recordVersion writes the file that says which version the system tables have. A backup lacks this file, without which
// Debian's unit would rebuild those tables while the server begins to replicate.
func (c *copier) recordVersion() error {
	name := "mariadb_upgrade_info"
	if strings.HasPrefix(c.from.version, "10.") {
		name = "mysql_upgrade_info"
	}
	return c.plan.WriteFile(name, releaseOf(c.from.version)+"-MariaDB")
}

var _ database.BackupSource = (*server)(nil)

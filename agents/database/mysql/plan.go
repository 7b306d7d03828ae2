package mysql

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/config"
	"haven/internal/backupstream"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/phrase"
	"haven/internal/process"
)

// Directories implements database.Server.
func (s *server) Directories(context.Context) (dirs []string, err error) {
	o, err := s.readOptions()
	if err != nil {
		return nil, err
	}
	dirs = []string{o.dataDir()}
	for _, pattern := range o.filePatterns() {
		if dir := filepath.Dir(pattern); !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return append(dirs, o.externalSchemas()...), nil
}

// externalSchemas returns the directories of MySQL's tables with DATA DIRECTORY. Unlike MariaDB, MySQL leaves no link
// to such tables in the data directory, but allows the tables only below innodb_directories.
func (o *options) externalSchemas() (dirs []string) {
	for parent := range strings.FieldsFuncSeq(o.get("innodb_directories"), func(r rune) bool { return r == ';' }) {
		tables, _ := fileproxy.Glob(filepath.Join(o.inDataDir(parent), "*", "*.ibd"))
		for _, table := range tables {
			if dir := filepath.Dir(table); !strings.Contains(filepath.Base(dir), datadir.AsideSuffix) {
				dirs = append(dirs, dir)
			}
		}
	}
	return slices.Compact(dirs)
}

// filePatterns returns patterns for the server's files that can be outside the data directory. Their directories may
// hold other files too, such as the error log or another instance's binary log.
func (o *options) filePatterns() (patterns []string) {
	add := func(dir string, names ...string) {
		for _, name := range names {
			patterns = append(patterns, datadir.AbsPath(o.inDataDir(dir), name))
		}
	}
	home := o.get("innodb_data_home_dir")
	add(home, "ib_buffer_pool")
	files := cmp.Or(o.get("innodb_data_file_path"), "ibdata1")
	for file := range strings.FieldsFuncSeq(files, func(r rune) bool { return r == ';' }) {
		name, _, _ := strings.Cut(file, ":")
		add(home, name)
	}
	add(o.get("innodb_log_group_home_dir"), "ib_logfile*", "#innodb_redo")
	add(o.get("innodb_undo_directory"), "undo[0-9_]*", "*.ibu")
	add(cmp.Or(o.get("innodb_doublewrite_dir"), home), "#ib_*.dblwr")
	add(o.get("aria_log_dir_path"), "aria_log*")
	for _, log := range []string{"log_bin", "relay_log", "log_bin_index", "relay_log_index"} {
		if name := o.get(log); strings.Contains(name, "/") {
			base := strings.TrimSuffix(name, filepath.Ext(name))
			add("", name, base+".[0-9]*", base+".index", base+".state")
		}
	}

	// A table with DATA DIRECTORY leaves a file with the table's path.
	links, _ := fileproxy.Glob(o.inDataDir("*/*.isl"))
	for _, link := range links {
		text, _ := datadir.ReadFile(link) // the table may have been dropped
		if path := strings.TrimSpace(string(text)); filepath.IsAbs(path) && filepath.Ext(path) == ".ibd" {
			add("", path)
		}
	}
	return patterns
}

// PlanCopy implements database.Server.
func (s *server) PlanCopy(ctx context.Context, primary database.Peer) (plan datadir.CopyPlan, err error) {
	o, err := s.readOptions()
	if err != nil {
		return plan, err
	}
	if err := s.checkReplaceable(ctx, o); err != nil {
		return plan, err
	}
	from, err := s.queryPrimary(ctx, primary, o.port())
	if err != nil {
		return plan, err
	}
	remote, err := s.connectRemote(ctx, from.Node, from.address)
	if err != nil {
		return plan, err
	}
	defer remote.close()
	if err := s.checkSource(ctx, o, remote, from); err != nil {
		return plan, err
	}
	total, err := remote.dataSize(ctx)
	if err != nil {
		return plan, err
	}
	external, err := remote.externalTables(ctx)
	if err != nil {
		return plan, err
	}
	return o.planDirectories(total, external)
}

// planDirectories returns the plan for a primary with total bytes of data, including its external tables.
func (o *options) planDirectories(total uint64, external map[string]uint64) (plan datadir.CopyPlan, err error) {
	owner, err := user.Lookup(o.owner())
	if err != nil {
		return plan, err
	}
	plan.Owner, _ = strconv.Atoi(owner.Uid)
	plan.Group, _ = strconv.Atoi(owner.Gid)

	data := datadir.RealPath(o.dataDir())
	var keep []string
	add := func(pattern string, bytes uint64) {
		if dir := datadir.RealPath(filepath.Dir(pattern)); datadir.IsInside(data, dir) {
			keep = append(keep, dir)
		} else {
			plan.Add(dir, bytes, filepath.Base(pattern))
			keep = append(keep, filepath.Dir(pattern)) // the directory may be a link in the data directory
			if !o.maria {                              // a backup is first extracted in the data directory
				total -= min(total, bytes)
			}
		}
	}
	plan.Add(data, 0)
	needed := o.filePatterns()
	for _, pattern := range needed {
		add(pattern, 0)
	}
	for path, bytes := range external {
		add(path, bytes)
		needed = append(needed, filepath.Dir(path)) // the server creates the directory of the schema
	}
	plan.Add(data, total)
	for _, path := range needed {
		dir := filepath.Dir(path)
		if filepath.Ext(path) != ".ibd" && !datadir.IsInside(data, datadir.RealPath(dir)) && !exists(dir) {
			return plan, diag.Errorf("the copy needs the directory %s; mount its disk if it has one, and run install -d -o %s %s",
				dir, phrase.Shell(o.owner()), phrase.Shell(dir))
		}
	}
	plan.Keep, err = plan.ReadKept(o.dataDir(), append(keep, o.keyFiles()...))
	return plan, err
}

// keyFiles returns the paths at which the server may have certificates and keys.
func (o *options) keyFiles() []string {
	paths, _ := fileproxy.Glob(o.inDataDir("*.pem"))
	for _, name := range []string{"ssl_ca", "ssl_cert", "ssl_key", "ssl_crl", "file_key_management_filename", "keyring_file_data"} {
		paths = append(paths, o.inDataDir(o.get(name)))
	}
	return append(paths, o.inDataDir(strings.TrimPrefix(o.get("file_key_management_filekey"), "FILE:")))
}

// checkReplaceable returns an error if this node could not create a new database in place of the old one.
func (s *server) checkReplaceable(ctx context.Context, o *options) error {
	for file := range o.inSection {
		if datadir.IsInside(datadir.RealPath(o.dataDir()), datadir.RealPath(file)) {
			return diag.Errorf("the option file %s is inside the data directory, which a copy must empty; move it elsewhere", file)
		}
	}
	for _, name := range []string{"innodb_data_home_dir", "innodb_log_group_home_dir"} {
		dir := o.inDataDir(o.get(name))
		if !o.maria && dir != o.dataDir() && datadir.IsInside(o.dataDir(), dir) {
			return diag.Errorf("%s is inside the data directory, but MySQL initializes only an empty one; move it elsewhere", dir)
		}
	}
	if o.lacksBackupProgram() {
		return diag.Errorf("%w on %s", errNoBackupProgram, s.Node)
	}

	c, err := s.connect(ctx)
	if err != nil {
		return nil // the server is stopped
	}
	defer c.close()
	vars, err := c.variables(ctx, "show global variables like 'datadir'")
	if err == nil && datadir.RealPath(vars["datadir"]) != datadir.RealPath(o.dataDir()) {
		return diag.Errorf("the server is running in %s, but its options name %s; correct them, or stop it", vars["datadir"], o.dataDir())
	}
	return err
}

// checkSource returns an error if the primary's files cannot be fetched, or this node's server could not use them.
func (s *server) checkSource(ctx context.Context, o *options, remote *session, from source) error {
	if !canReadFiles(o.release, releaseOf(from.version)) {
		return diag.Errorf("the server has version %s on %s, but %s on this node, which cannot use a copy of the primary's files; install the same version",
			releaseOf(from.version), from.Node, o.release)
	}
	if err := o.checkFileFormat(ctx, remote); err != nil {
		return err
	}
	if s.Replication == config.Strict {
		if err := s.checkCommitsEnd(ctx, remote, from); err != nil {
			return err
		}
	}
	if !o.maria {
		return checkDonor(ctx, remote, from)
	}
	if err := remote.refuseMemoryTables(ctx); err != nil {
		return err
	}
	return s.fetch(ctx, from, backupstream.Check, io.Discard)
}

// releaseOf returns the numbers of a version, such as 10.11.6.
func releaseOf(version string) string {
	release, _, _ := strings.Cut(version, "-")
	return release
}

// canReadFiles reports whether two releases can use physical copies of each other. They must be of one series. MySQL has
// allowed different releases of a series since 8.0.37.
func canReadFiles(a, b string) bool {
	split := func(release string) (series string, patch int) {
		suffix := filepath.Ext(release)
		patch, _ = strconv.Atoi(strings.TrimPrefix(suffix, "."))
		return strings.TrimSuffix(release, suffix), patch
	}
	seriesA, patchA := split(a)
	seriesB, patchB := split(b)
	if seriesA == "8.0" && min(patchA, patchB) < 37 {
		return a == b
	}
	return seriesA == seriesB
}

// fileFormat has the settings that are fixed when a database is created, with their defaults.
var fileFormat = map[string]string{
	"innodb_page_size":       "16384",
	"innodb_data_file_path":  "ibdata1:12M:autoextend",
	"lower_case_table_names": "0",
}

// checkFileFormat returns an error if the server would not start with the primary's files.
func (o *options) checkFileFormat(ctx context.Context, remote *session) error {
	for name, standard := range fileFormat {
		primary, err := remote.row(ctx, "select @@"+name+" value")
		if err != nil {
			return err
		}
		own := cmp.Or(o.get(name), standard)
		if kibibytes, ok := strings.CutSuffix(strings.ToLower(own), "k"); ok {
			n, _ := strconv.Atoi(kibibytes)
			own = strconv.Itoa(n << 10)
		}
		if !strings.EqualFold(own, primary["value"]) {
			return diag.Errorf("the primary's files need %s = %s, but this server has %s; change it in %s", name, primary["value"], own, o.lastFile)
		}
	}
	return nil
}

// checkCommitsEnd returns an error if the primary is being written to, and only this node could acknowledge the commits.
func (s *server) checkCommitsEnd(ctx context.Context, remote *session, from source) error {
	others, err := remote.column(ctx, "select user from information_schema.processlist where command like 'Binlog Dump%' "+
		"and user regexp ? and user <> ?", nodeAccountPattern().String(), nodeAccount(s.self()))
	if err != nil || len(others) > 0 {
		return err
	}
	written, err := process.Await(ctx, time.Second, func() (bool, error) {
		semi, semiErr := remote.semiSyncStatus(ctx)
		now, err := remote.transactions(ctx, status{})
		return waitingCommits(semi) > 0 || now.applied() > from.transactions.applied(), errors.Join(semiErr, err)
	})
	if written {
		return errCommitsBlockCopy
	}
	return err
}

// userTables ends a query on all tables but the server's own.
const userTables = " from information_schema.tables " +
	"where table_schema not in ('mysql', 'sys', 'information_schema', 'performance_schema')"

// dataSize returns the size of the server's tables in bytes.
func (c *session) dataSize(ctx context.Context) (uint64, error) {
	tablespaces := "innodb_tablespaces"
	if c.maria {
		tablespaces = "innodb_sys_tablespaces"
	}
	row, err := c.row(ctx, "select sum(size) size from (select file_size size from information_schema."+tablespaces+
		" union all select data_length + index_length"+userTables+" and engine not in ('InnoDB', 'MEMORY')) files")
	size, _ := strconv.ParseUint(row["size"], 10, 64)
	return size, err
}

// externalTables returns the sizes of the server's table files outside its data directory, by path. A copy has these
// files at the same paths.
func (c *session) externalTables(ctx context.Context) (map[string]uint64, error) {
	files := "select filename path, file_size size from information_schema.innodb_sys_tablespaces"
	if !c.maria {
		files = "select file_name path, total_extents * extent_size size from information_schema.files"
	} else if strings.HasPrefix(c.version, "10.5.") {
		files = "select path, 0 size from information_schema.innodb_sys_datafiles"
	}
	rows, err := c.rows(ctx, "select * from ("+files+") f where path like '/%.ibd' and locate(@@datadir, path) <> 1")
	sizes := map[string]uint64{}
	for _, row := range rows {
		sizes[filepath.Clean(row["path"])], _ = strconv.ParseUint(row["size"], 10, 64)
	}
	return sizes, err
}

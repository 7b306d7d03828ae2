package mysql

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/process"
)

// loginFile may have the administrator's password, as for the server's own client.
const loginFile = "/root/.my.cnf"

// options are the server's option files. See "Configuring MariaDB with Option Files".
type options struct {
	invocation
	builtIn
	root      string
	values    map[string][]string // in the order read, by MariaDB's names; the last one counts
	lastFile  string              // the file for Haven's lines
	section   string              // the section for Haven's lines
	inSection map[string]bool     // for each file with a section: whether appended lines would be in the right section
	networks  *string             // the option of that name in Haven's own section; nil if it is not set
	login     login
	filesRead []string
	includes  datadir.Includes

	// overrides has the file of each option that is set after the end of lastFile, where Haven's line would have no effect.
	overrides      map[string]string
	isPastLastFile bool
}

// readOptions reads what the server reads at its start: the files that its unit or its executable names, and then the
// server's command line. readOptions runs a program only once for each executable.
func (s *server) readOptions() (*options, error) {
	in, err := s.readInvocation()
	if err != nil {
		return nil, err
	}
	o := &options{invocation: in, root: s.Root, values: map[string][]string{}, inSection: map[string]bool{}}
	o.builtIn, err = s.readBuiltIn(in.executable)
	if err == nil {
		err = o.readServerOptions()
	}
	if err != nil && !process.IsShortage(err) {
		return nil, diag.Errorf("%w: %w", database.ErrUnidentified, err)
	}
	if err != nil {
		return nil, err
	}

	o.login, err = readLogin(o.path(loginFile))
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		return nil, err
	}
	return o, nil
}

func (o *options) readServerOptions() error {
	if slices.Contains(o.args, "--no-defaults") {
		return diag.New("its unit passes --no-defaults, but Haven's settings need an option file")
	}
	var files []string
	for _, file := range o.files {
		files = append(files, o.path(file))
	}
	if home := cmp.Or(o.env["MARIADB_HOME"], o.env["MYSQL_HOME"]); home != "" {
		files = append(files, filepath.Join(home, "my.cnf"))
	}
	if extra := o.argument("--defaults-extra-file"); extra != "" {
		files = append(files, extra)
	}
	if only := o.argument("--defaults-file"); only != "" {
		files = []string{only}
		if _, err := fileproxy.Stat(only); err != nil {
			return diag.Errorf("cannot read the server's settings: %w", err)
		}
	}

	sections := slices.Clone(o.groups)
	suffix := strings.ToLower(o.groupSuffix())
	for _, group := range o.groups {
		sections = append(sections, group+suffix)
	}
	o.section = "mysqld" + o.groupSuffix()
	o.lastFile = files[0]
	for _, file := range files {
		if err := o.read(file, sections, 0); err != nil {
			return err
		}
	}

	shortForms := map[string]string{"-h": "datadir", "-P": "port", "-u": "user"}
	for i, arg := range o.args {
		option, isLong := strings.CutPrefix(arg, "--")
		if name := shortForms[arg[:min(2, len(arg))]]; name != "" {
			option = name + "=" + arg[2:]
		} else if !isLong {
			continue
		}
		if next := i + 1; next < len(o.args) && !strings.HasPrefix(o.args[next], "-") {
			option = strings.TrimSuffix(option, "=") + "=" + o.args[next]
		}
		o.set(strings.Cut(option, "="))
	}
	return nil
}

// isOnCommandLine reports whether the unit passes an option, which then overrides all files.
func (o *options) isOnCommandLine(name string) bool {
	given := &options{values: map[string][]string{}}
	for _, arg := range o.args {
		given.set(strings.Cut(strings.TrimPrefix(arg, "--"), "="))
	}
	return given.values[fromMySQL.Replace(name)] != nil
}

// groupSuffix returns the suffix of the sections that only this instance reads, or "".
func (o *options) groupSuffix() string {
	return cmp.Or(o.argument("--defaults-group-suffix"), o.env["MARIADB_GROUP_SUFFIX"], o.env["MYSQL_GROUP_SUFFIX"])
}

func (o *options) path(name string) string { return filepath.Join("/", o.root, name) }

// switches are the options of interest that skip-, disable- or enable- may precede.
var switches = []string{
	"log_bin", "log_slave_updates", "read_only", "super_read_only", "gtid_strict_mode", "enforce_gtid_consistency",
	"event_scheduler", "replicate_same_server_id", "rpl_semi_sync_slave_enabled", "skip_networking", "skip_slave_start",
}

// set records an option in any of its spellings, and returns its name in values.
func (o *options) set(name, value string, hasValue bool) string {
	name = strings.ReplaceAll(strings.ToLower(name), "-", "_")
	name = fromMySQL.Replace(strings.TrimPrefix(name, "loose_"))
	prefix, rest, _ := strings.Cut(name, "_")
	switch {
	case len(name) >= len("pas") && strings.HasPrefix("password", name):
		name = "password" // MariaDB's client accepts an abbreviation; without a value, it asks for the password
	case prefix == "enable" && slices.Contains(switches, rest):
		name = rest
		value = cmp.Or(value, valueOn)
	case (prefix == "skip" || prefix == "disable") && slices.Contains(switches, rest):
		name = rest
		isNegatedTwice := value == "0"
		value = valueOff
		if isNegatedTwice {
			value = valueOn
		}
	case !hasValue:
		value = valueOn
	}
	o.values[name] = append(o.values[name], value)
	return name
}

const (
	valueOn  = "ON"  // of an option that is given without a value
	valueOff = "OFF" // of a negated option
)

// get returns "" if the option is not set.
func (o *options) get(name string) string {
	if values := o.values[name]; len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

func isOn(value string) bool {
	return slices.Contains([]string{"ON", "1", "TRUE"}, strings.ToUpper(value))
}

func (o *options) on(name string) bool { return isOn(o.get(name)) }

// wantsEvents reports whether the primary should run events. The last line must turn the scheduler off for the boot, so
// any line that turns the scheduler on counts.
func (o *options) wantsEvents() bool {
	values := o.values["event_scheduler"]
	return slices.ContainsFunc(values, isOn) || !o.maria && len(values) == 0
}

func (o *options) socket() string {
	return o.inDataDir(cmp.Or(o.get("socket"), o.env["MYSQL_UNIX_PORT"], o.path(o.defaultSocket)))
}

func (o *options) port() uint16 {
	port, _ := strconv.ParseUint(cmp.Or(o.get("port"), o.env["MYSQL_TCP_PORT"], "3306"), 10, 16)
	return uint16(port)
}

func (o *options) dataDir() string {
	return datadir.AbsPath(cmp.Or(o.get("basedir"), "/"), cmp.Or(o.get("datadir"), o.path(o.defaultDataDir)))
}

func (o *options) inDataDir(name string) string { return datadir.AbsPath(o.dataDir(), name) }

// binlogIndex returns the file that lists the binary logs, or "".
func (o *options) binlogIndex() string {
	if name := cmp.Or(o.get("log_bin_index"), o.get("log_bin")); name != valueOn {
		return o.inDataDir(strings.TrimSuffix(name, filepath.Ext(name)) + ".index")
	}
	found, _ := fileproxy.Glob(o.inDataDir(cmp.Or(o.get("log_basename"), "*") + "-bin.index"))
	found = slices.DeleteFunc(found, func(f string) bool { return strings.HasSuffix(f, "-relay-bin.index") })
	if len(found) == 1 {
		return found[0]
	}
	return ""
}

// program returns the path of a tool that is installed with the server's executable, or "".
func (o *options) program(name string) string {
	base := filepath.Dir(filepath.Dir(datadir.RealPath(o.executable)))
	for _, dir := range []string{"bin", "sbin", "libexec"} {
		if path := filepath.Join(base, dir, name); exists(path) {
			return path
		}
	}
	return ""
}

func exists(path string) bool {
	_, err := fileproxy.Stat(path)
	return err == nil
}

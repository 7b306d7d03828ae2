package mysql

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"haven/agents/database"
	"haven/internal/diag"
	"haven/internal/process"
)

// loginFile may have the administrator's password, as for the server's own client.
const loginFile = "/root/.my.cnf"

type login struct{ user, password string }

// options are the server's option files. See "Configuring MariaDB with Option Files".
type options struct {
	root       string
	configFile string              // the parameter config
	values     map[string][]string // in the order read, by MariaDB's names; the last one counts
	lastFile   string              // the file with the highest precedence
	inSection  map[string]bool     // the files that end in a section of the server
	maria      bool
	login      login
}

var serverSections = database.LazyRegexp(`^(client-server|server|(mysqld|mariadbd?)(-[\d.]+)?)$`)

func (s *server) readOptions() (*options, error) {
	o := &options{root: s.Root, configFile: s.Params["config"], values: map[string][]string{}, inSection: map[string]bool{}}
	files := []string{o.path("/etc/my.cnf"), o.path("/etc/mysql/my.cnf")}
	if o.configFile != "" {
		files = []string{o.configFile}
	}
	o.lastFile = files[0]
	for _, file := range files {
		if err := o.read(file, serverSections(), 0); err != nil {
			return nil, err
		}
	}
	o.maria = s.Unit == "mariadb" || o.program("mariadbd") != ""

	client := &options{values: map[string][]string{}, inSection: map[string]bool{}}
	err := client.read(o.path(loginFile), regexp.MustCompile(`^client$`), 0)
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		return nil, err
	}
	o.login = login{cmp.Or(client.get("user"), "root"), client.get("password")}
	return o, nil
}

func (o *options) path(name string) string { return filepath.Join("/", o.root, name) }

func (o *options) read(file string, sections *regexp.Regexp, depth int) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) || depth > 10 { // the server stops at that depth too
		return nil
	}
	if err != nil {
		return diag.Errorf("cannot read the server's settings: %w", err)
	}
	if depth == 0 {
		o.lastFile = file
	}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
		case line[0] == '!':
			if err := o.include(strings.Fields(line), sections, depth); err != nil {
				return err
			}
		case line[0] == '[':
			name, _, _ := strings.Cut(line[1:], "]")
			o.inSection[file] = sections.MatchString(strings.ToLower(strings.TrimSpace(name)))
		case o.inSection[file]:
			o.set(line)
			if depth == 0 {
				o.lastFile = file
			}
		}
	}
	return nil
}

func (o *options) include(words []string, sections *regexp.Regexp, depth int) error {
	files := words[1:]
	if words[0] == "!includedir" && len(words) > 1 {
		files, _ = filepath.Glob(filepath.Join(words[1], "*.cnf"))
		if depth == 0 {
			o.lastFile = filepath.Join(words[1], "zz-haven.cnf")
		}
	}
	for _, file := range files {
		if err := o.read(file, sections, depth+1); err != nil {
			return err
		}
	}
	return nil
}

var optionLine = database.LazyRegexp(`^([\w-]+)\s*(=\s*(?:"([^"]*)"|'([^']*)'|([^#]*)))?`)

func (o *options) set(line string) {
	m := optionLine().FindStringSubmatch(line)
	if m == nil {
		return
	}
	name := strings.ReplaceAll(strings.ToLower(m[1]), "-", "_")
	name = fromMySQL.Replace(strings.TrimPrefix(name, "loose_"))
	value := m[3] + m[4] + strings.TrimSpace(m[5])
	if name == "skip_log_bin" || name == "disable_log_bin" {
		name = "log_bin"
		value = valueOff
	} else if m[2] == "" {
		value = valueOn
	}
	o.values[name] = append(o.values[name], value)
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

// wantsEvents reports whether the primary should run events. The last line must turn the scheduler off for the boot,
// so any line that turns it on counts.
func (o *options) wantsEvents() bool {
	values := o.values["event_scheduler"]
	return slices.ContainsFunc(values, isOn) || !o.maria && len(values) == 0
}

func (o *options) socket() string {
	if socket := o.get("socket"); socket != "" {
		return socket
	}
	if _, err := os.Stat(o.path("/run/mysqld")); err == nil {
		return o.path("/run/mysqld/mysqld.sock")
	}
	return o.path("/var/lib/mysql/mysql.sock")
}

func (o *options) port() uint16 {
	port, _ := strconv.ParseUint(cmp.Or(o.get("port"), "3306"), 10, 16)
	return uint16(port)
}

func (o *options) dataDir() string {
	return filepath.Clean(cmp.Or(o.get("datadir"), o.path("/var/lib/mysql")))
}

func (o *options) inDataDir(name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(o.dataDir(), name)
}

// binlogIndex returns the file that lists the binary logs, or "".
func (o *options) binlogIndex() string {
	if name := cmp.Or(o.get("log_bin_index"), o.get("log_bin")); name != valueOn {
		return o.inDataDir(strings.TrimSuffix(name, filepath.Ext(name)) + ".index")
	}
	found, _ := filepath.Glob(o.inDataDir(cmp.Or(o.get("log_basename"), "*") + "-bin.index"))
	found = slices.DeleteFunc(found, func(f string) bool { return strings.HasSuffix(f, "-relay-bin.index") })
	if len(found) == 1 {
		return found[0]
	}
	return ""
}

// program returns the path of the first of these programs of the server that is installed, or "".
func (o *options) program(names ...string) string {
	base := o.get("basedir")
	for _, name := range names {
		for _, dir := range []string{"bin", "sbin", "libexec", "scripts"} {
			if path := filepath.Join(cmp.Or(base, "/usr"), dir, name); exists(path) {
				return path
			}
		}
		if path := process.Find(name); path != "" && (base == "" || base == "/usr") {
			return path
		}
	}
	return ""
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

package pgconf

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/agents/systemd"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/process"
)

// commandLine stands for the file of a setting that the unit passes as an option. Such an option overrides all files.
const commandLine = "the unit's command line"

const unitHint = "name the unit of a single server; on Debian that is postgresql@VERSION-NAME, as pg_lsclusters lists it"

// invocation is what a unit passes to the program postgres.
type invocation struct {
	BinDir  string
	Dir     string   // -D or PGDATA: has postgresql.conf unless config_file is set, and the data unless data_directory is
	Options Settings // of the command line
	Port    string   // PGPORT, which the files override
	Debian  bool     // the unit's command goes through pg_ctlcluster
}

// ParseInvocation follows a unit's command through pg_ctlcluster and pg_ctl. root is prefixed to Debian's paths.
func ParseInvocation(c systemd.Command, unit, root string) (*invocation, error) {
	args, env := c.Find("postgres", "postmaster", "pg_ctl", "pg_ctlcluster")
	if args == nil {
		return nil, diag.Errorf("ExecStart= of %s does not run postgres, pg_ctl or pg_ctlcluster; %s", unit, diag.Own(unitHint))
	}
	in := &invocation{Dir: env["PGDATA"], Port: env["PGPORT"], Options: Settings{}}
	in.setProgram(args[0])
	switch filepath.Base(args[0]) {
	case "pg_ctlcluster":
		confRoot := cmp.Or(env["PG_CLUSTER_CONF_ROOT"], filepath.Join("/", root, "etc/postgresql"))
		if err := in.parseCtlCluster(args[1:], root, confRoot); err != nil {
			return nil, err
		}
	case "pg_ctl":
		in.parseCtl(args[1:])
	default:
		in.parsePostgres(args[1:])
	}

	config := in.Options["config_file"].Value
	if in.Dir == "" && config == "" {
		return nil, diag.Errorf("the unit %s sets neither -D nor PGDATA", unit)
	}
	workDir := cmp.Or(c.Dir, "/")
	in.Dir = datadir.AbsPath(workDir, cmp.Or(in.Dir, filepath.Dir(config)))
	if config != "" {
		in.Options["config_file"] = Setting{datadir.AbsPath(workDir, config), commandLine}
	}
	return in, nil
}

// setProgram takes the directory of the server's tools from the path of one tool, which may be a link in /usr/bin.
func (in *invocation) setProgram(path string) {
	if !filepath.IsAbs(path) {
		path = process.Find(path)
	}
	in.BinDir = filepath.Dir(datadir.RealPath(path))
}

// option is an option of a command line. The name has its dashes; an argument that is no option has none.
type option struct{ name, value string }

// parseOptions splits a command line as getopt_long(3) does. valued lists the options that take a value.
func parseOptions(args []string, valued ...string) (options []option) {
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		o := option{value: arg}
		hasValue := true
		switch {
		case strings.HasPrefix(arg, "--"):
			o.name, o.value, hasValue = strings.Cut(arg, "=")
		case strings.HasPrefix(arg, "-") && len(arg) > 1:
			o = option{arg[:2], arg[2:]}
			hasValue = o.value != ""
			if hasValue && !slices.Contains(valued, o.name) { // several letters after one dash
				args = append([]string{"-" + o.value}, args...)
			}
		}
		if !hasValue && slices.Contains(valued, o.name) && len(args) > 0 {
			o.value = args[0]
			args = args[1:]
		}
		options = append(options, o)
	}
	return options
}

// parsePostgres reads the options of postgres(1).
func (in *invocation) parsePostgres(args []string) {
	set := func(name, value string) {
		in.Options[strings.ReplaceAll(strings.ToLower(name), "-", "_")] = Setting{value, commandLine}
	}
	shortForms := map[string]string{
		"-B": "shared_buffers", "-h": "listen_addresses", "-k": "unix_socket_directories", "-N": "max_connections", "-p": "port",
	}
	for _, o := range parseOptions(args, "-B", "-c", "-D", "-d", "-f", "-h", "-k", "-N", "-p", "-r", "-S", "-t", "-W") {
		switch {
		case o.name == "-D":
			in.Dir = o.value
		case o.name == "-c":
			name, value, _ := strings.Cut(o.value, "=")
			set(name, value)
		case o.name == "-i":
			set("listen_addresses", "*")
		case o.name == "-F":
			set("fsync", "off")
		case shortForms[o.name] != "":
			set(shortForms[o.name], o.value)
		case strings.HasPrefix(o.name, "--"):
			set(o.name[2:], o.value)
		}
	}
}

// parseCtl reads the options of pg_ctl(1).
func (in *invocation) parseCtl(args []string) {
	for _, o := range parseOptions(args, "-D", "--pgdata", "-l", "--log", "-m", "--mode", "-o", "--options", "-p", "-t", "--timeout") {
		switch o.name {
		case "-D", "--pgdata":
			in.Dir = o.value
		case "-o", "--options":
			in.parsePostgres(systemd.SplitWords(o.value))
		case "-p":
			in.setProgram(o.value)
		}
	}
}

var debianCluster = database.LazyRegexp(`^(?:start )?(\d+)[-/ ](\S+)(?: start)?$`)

// parseCtlCluster reads the options of Debian's pg_ctlcluster(1), and the files that add further options.
func (in *invocation) parseCtlCluster(args []string, root, confRoot string) error {
	var ctlArgs, words, postgresArgs []string
	if i := slices.Index(args, "--"); i >= 0 {
		ctlArgs = args[i+1:]
		args = args[:i]
	}
	binDir := ""
	for _, o := range parseOptions(args, "-o", "--options", "-m", "--mode", "--bindir") {
		switch o.name {
		case "":
			words = append(words, o.value)
		case "-o", "--options":
			postgresArgs = append(postgresArgs, systemd.SplitWords(o.value)...)
		case "--bindir":
			binDir = o.value
		}
	}
	m := debianCluster().FindStringSubmatch(strings.Join(words, " "))
	if m == nil {
		return diag.Errorf("the unit gives pg_ctlcluster no version and name; %s", diag.Own(unitHint))
	}

	confDir := filepath.Join(confRoot, m[1], m[2])
	config := filepath.Join(confDir, "postgresql.conf")
	if _, err := fileproxy.Stat(config); os.IsNotExist(err) {
		return diag.Errorf("there is no %s; %s", config, diag.Own(unitHint))
	}
	in.Debian = true
	in.BinDir = cmp.Or(binDir, filepath.Join("/", root, "usr/lib/postgresql", m[1], "bin"))
	in.Dir = confDir
	link := filepath.Join(confDir, "pgdata")
	if _, err := fileproxy.Stat(link); err == nil {
		in.Dir = datadir.RealPath(link)
	}

	wrapper := Settings{} // both files are optional
	_, _ = wrapper.Read(filepath.Join(confDir, "environment"), 0)
	_, _ = wrapper.Read(filepath.Join(confDir, "pg_ctl.conf"), 0)
	in.Port = wrapper["pgport"].Value
	in.parseCtl(slices.Concat(ctlArgs, strings.Fields(wrapper["pg_ctl_options"].Value)))
	in.parsePostgres(append([]string{"--config_file=" + config}, postgresArgs...))
	return nil
}

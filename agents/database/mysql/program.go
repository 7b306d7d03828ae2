package mysql

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/phrase"
	"haven/internal/process"
)

// builtIn holds the defaults that are compiled into a server's executable.
type builtIn struct {
	maria                         bool
	release                       string   // such as 10.11.6
	files                         []string // the option files, in the order read
	groups                        []string // the sections that the server reads in those files
	defaultDataDir, defaultSocket string
	modified                      time.Time // of the executable
}

// builtIns caches the defaults by executable, because the defaults are needed for every connection.
var builtIns sync.Map

const helpTimeout = 30 * time.Second

var (
	helpRelease = database.LazyRegexp(` Ver ([\d.]+)`)
	helpFiles   = database.LazyRegexp(`(?m)^Default options are read from.*\n(.*)`)
	helpGroups  = database.LazyRegexp(`(?m)^The following groups are read:(.*)`)
	helpDataDir = database.LazyRegexp(`(?m)^datadir +(/.*)`)
	helpSocket  = database.LazyRegexp(`(?m)^socket +(/.*)`)
)

// readBuiltIn asks an executable for its defaults. While a package is being upgraded, the previous answer stands.
func (s *server) readBuiltIn(program string) (builtIn, error) {
	cached, known := builtIns.Load(program)
	info, err := fileproxy.Stat(program)
	if known && (err != nil || cached.(builtIn).modified.Equal(info.ModTime())) {
		return cached.(builtIn), nil
	}
	if err != nil {
		return builtIn{}, err
	}
	b, err := s.askBuiltIn(program)
	if err != nil && known {
		return cached.(builtIn), nil
	}
	if err == nil {
		b.modified = info.ModTime()
		builtIns.Store(program, b)
	}
	return b, err
}

func (s *server) askBuiltIn(program string) (builtIn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), helpTimeout)
	defer cancel()
	// The whole text is more than a Runner keeps.
	const filter = `grep -E -A1 ' Ver |^(Default options|The following groups|datadir |socket )'`
	script := fmt.Sprintf("%s --no-defaults --help --verbose 2>/dev/null | %s", phrase.Shell(program), filter)
	command := process.Command{Path: "/bin/sh", Args: []string{"-c", script}, SeparateStdout: true}
	if os.Geteuid() == 0 {
		command.User = "nobody" // some versions open files in the default data directory
	}
	out, err := process.RunChecked(ctx, s.Runner, command)
	if err != nil {
		return builtIn{}, diag.Errorf("%s --help --verbose does not print the server's defaults: %w", program, err)
	}
	field := func(match []string) string {
		if match == nil {
			return ""
		}
		return strings.TrimSpace(match[1])
	}
	b := builtIn{
		maria:          strings.Contains(out, "MariaDB"),
		release:        field(helpRelease().FindStringSubmatch(out)),
		files:          strings.Fields(field(helpFiles().FindStringSubmatch(out))),
		groups:         strings.Fields(field(helpGroups().FindStringSubmatch(out))),
		defaultDataDir: field(helpDataDir().FindStringSubmatch(out)),
		defaultSocket:  field(helpSocket().FindStringSubmatch(out)),
	}
	// ~/.my.cnf belongs to the server's user, who must not choose the paths that root passes to the server's tools.
	b.files = slices.DeleteFunc(b.files, func(file string) bool { return !filepath.IsAbs(file) })
	if len(b.files) == 0 || len(b.groups) == 0 || b.defaultDataDir == "" || b.defaultSocket == "" {
		return b, diag.Errorf("%s --help --verbose does not print the server's defaults", program)
	}
	return b, nil
}

// invocation is how a unit starts the server.
type invocation struct {
	executable string
	args       []string // without the executable
	env        map[string]string
	user       string // of the unit; empty: root
}

func (s *server) readInvocation() (invocation, error) {
	command, err := s.Service.StartCommand()
	if err != nil {
		return invocation{}, err
	}
	args, env := command.Find("mariadbd", "mysqld")
	if args == nil && s.Params["config"] != "" {
		args = []string{cmp.Or(process.Find("mariadbd"), "mysqld"), "--defaults-file=" + s.Params["config"]}
		env = command.Env
	}
	if args == nil {
		return invocation{}, diag.Errorf("%w: ExecStart= of %s does not run mariadbd or mysqld; "+
			"if a script does that, name the server's option file in the parameter config", database.ErrUnidentified, s.Unit)
	}
	if !filepath.IsAbs(args[0]) {
		args = append([]string{cmp.Or(process.Find(args[0]), args[0])}, args[1:]...)
	}
	return invocation{executable: args[0], args: args[1:], env: env, user: command.User}, nil
}

// argument returns the value of an option that only the command line can have, or "".
func (in invocation) argument(name string) string {
	for _, arg := range in.args {
		if value, ok := strings.CutPrefix(arg, name+"="); ok {
			return value
		}
	}
	return ""
}

// listeningSocket returns a path to the Unix socket on which a server process listens, or "" (proc_pid_net(5)).
func listeningSocket(pid int) string {
	const acceptsConnections = "00010000"
	dir := fmt.Sprint("/proc/", pid)
	open := process.Sockets([]int{pid})
	table, _ := os.ReadFile(dir + "/net/unix") // the process may have exited
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) != 8 || f[3] != acceptsConnections {
			continue
		}
		inode, err := strconv.ParseUint(f[6], 10, 64)
		if err == nil && open[inode] && filepath.IsAbs(f[7]) && !strings.Contains(f[7], "mysqlx") {
			return dir + "/root" + f[7]
		}
	}
	return ""
}

// checkNotWiped returns ErrWiped if the data directory of the running server, its working directory, has been deleted
// or emptied. The server itself does not notice, and continues with its open files.
func (s *server) checkNotWiped() error {
	command, _ := s.Service.StartCommand() // without the command there is no process to check
	p, err := process.Read(command.Main.PID)
	if err != nil || p.ID != command.Main || p.Command != "mariadbd" && p.Command != "mysqld" {
		return nil
	}
	if !lacksSystemSchema(p.PID) {
		return nil // the usual case needs no option file
	}
	o, err := s.readOptions()
	if err == nil && isWiped(p.PID, o.dataDir()) {
		return database.ErrWiped
	}
	return nil
}

// isWiped reports whether a process works in a deleted directory, or in dataDir without the system schema. A server that
// is starting has not changed to its data directory yet.
func isWiped(pid int, dataDir string) bool {
	if !lacksSystemSchema(pid) {
		return false
	}
	dir, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	return err == nil && (dir == datadir.RealPath(dataDir) || strings.HasSuffix(dir, " (deleted)"))
}

// lacksSystemSchema reports whether the working directory of a process is known to have no such schema.
func lacksSystemSchema(pid int) bool {
	_, err := fileproxy.Stat(fmt.Sprintf("/proc/%d/cwd/mysql", pid))
	return os.IsNotExist(err)
}

package redis

import (
	"cmp"
	"context"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"haven/agents/database"
	"haven/agents/database/datadir"
	"haven/cluster/replication"
	"haven/internal/diag"
)

// conf is a server's configuration file, with those that it includes.
type conf struct {
	path    string
	workDir string // the unit's WorkingDirectory=, if it has one
	program string // the executable, as the unit names it; empty if the unit runs a script
	user    string // the unit's User=, if it has one
	lines   []directive
	files   []string // all that have been read
}

type directive struct {
	name     string
	args     []string
	included bool
}

// readConf reads the file that the unit gives to the server, and then the options that follow it.
func (s *server) readConf() (*conf, error) {
	command, err := s.Service.StartCommand()
	if err != nil {
		return nil, err
	}
	args, _ := command.Find("redis-server", "valkey-server")
	c := &conf{path: s.Params["config"], workDir: command.Dir, user: command.User}
	if len(args) > 0 {
		c.program = args[0]
	}
	if len(args) > 1 && !strings.HasPrefix(args[1], "-") {
		c.path = datadir.AbsPath(cmp.Or(command.Dir, "/"), args[1])
	}
	if c.path == "" {
		return nil, diag.Errorf("%w: ExecStart= of %s does not run redis-server or valkey-server with a configuration file; "+
			"if a script does that, name the file in the parameter config", database.ErrUnidentified, s.Unit)
	}
	if err := c.read(c.path, 0); err != nil {
		return nil, diag.Errorf("%w: cannot read its configuration: %w", database.ErrUnidentified, err)
	}

	var options []directive
	for _, arg := range args {
		if name, ok := strings.CutPrefix(arg, "--"); ok {
			options = append(options, directive{name: directiveName(name)})
		} else if len(options) > 0 {
			last := &options[len(options)-1]
			last.args = append(last.args, arg)
		}
	}
	for _, d := range options {
		if len(d.args) == 0 {
			d.args = []string{""}
		}
		if d.name == "replicaof" {
			return nil, diag.Errorf("%w: ExecStart= of %s sets replicaof, which Haven manages; remove that option", database.ErrUnidentified, s.Unit)
		}
		if err := c.add(d, 0); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func directiveName(word string) string {
	return strings.Replace(strings.ToLower(word), "slave", "replica", 1)
}

func (c *conf) read(path string, depth int) error {
	if depth > 8 {
		return diag.Errorf("%s includes itself", path)
	}
	text, err := datadir.ReadFile(path)
	if err != nil {
		return err
	}
	c.files = append(c.files, path)
	for line := range strings.Lines(string(text)) {
		words := splitLine(line)
		if len(words) < 2 {
			continue
		}
		if err := c.add(directive{name: directiveName(words[0]), args: words[1:], included: depth > 0}, depth); err != nil {
			return err
		}
	}
	return nil
}

// add appends a directive, and the files that it includes.
func (c *conf) add(d directive, depth int) error {
	c.lines = append(c.lines, d)
	if d.name != "include" {
		return nil
	}
	files, _ := filepath.Glob(d.args[0]) // the server itself complains of a bad name
	for _, file := range files {
		if err := c.read(file, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// splitLine returns the words of a line. They may be in quotes, and have escapes in double quotes.
func splitLine(line string) (words []string) {
	line = strings.TrimSpace(line)
	if strings.HasPrefix(line, "#") {
		return nil
	}
	for line != "" {
		var word string
		if quote := line[0]; quote == '"' || quote == '\'' {
			word, line = unquote(line[1:], quote)
		} else {
			word = strings.Fields(line)[0]
			line = line[len(word):]
		}
		words = append(words, word)
		line = strings.TrimSpace(line)
	}
	return words
}

// unquote parses text that follows an opening quote. It returns the word, and what follows the closing quote.
func unquote(text string, quote byte) (word, rest string) {
	var b []byte
	for text != "" && text[0] != quote {
		next, rest := text[0], text[1:]
		escapable := rest != "" && (quote == '"' || rest[0] == quote)
		if next == '\\' && escapable {
			next, rest = rest[0], rest[1:]
			r, _, after, err := strconv.UnquoteChar(text, quote)
			if err == nil && strings.IndexByte("xnrtba", next) >= 0 {
				next, rest = byte(r), after
			}
		}
		b = append(b, next)
		text = rest
	}
	return string(b), strings.TrimPrefix(text, string(quote))
}

// args returns the arguments of the last directive with that name, which overrides earlier ones.
func (c *conf) args(name string) []string {
	for _, d := range slices.Backward(c.lines) {
		if d.name == name {
			return d.args
		}
	}
	return nil
}

// get returns "" if the file does not set it.
func (c *conf) get(name string) string { return strings.Join(c.args(name), " ") }

func (c *conf) port() string { return cmp.Or(c.get("port"), "6379") }

// bindAddresses returns the addresses on which the server listens.
func (c *conf) bindAddresses() (addresses []netip.Addr) {
	aliases := strings.NewReplacer("::*", "::", "*", "0.0.0.0", "localhost", "127.0.0.1")
	for word := range strings.FieldsSeq(cmp.Or(c.get("bind"), "* ::*")) {
		word = aliases.Replace(strings.TrimPrefix(word, "-"))
		if a, err := netip.ParseAddr(word); err == nil {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

// localAddress returns how this node reaches the server.
func (c *conf) localAddress() (network, address string) {
	if socket := c.get("unixsocket"); socket != "" {
		return "unix", socket
	}
	host := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	bound := c.bindAddresses()
	// Prefer loopback: another address may be the group's virtual IP, which can be on the other node.
	if len(bound) > 0 && !slices.Contains(bound, host) && !slices.Contains(bound, netip.IPv4Unspecified()) {
		host = bound[0]
	}
	port, _ := strconv.ParseUint(c.port(), 10, 16)
	return "tcp", netip.AddrPortFrom(host, uint16(port)).String()
}

// locate returns the configuration and the data directory.
func (s *server) locate() (*conf, string, error) {
	c, err := s.readConf()
	if err != nil {
		return nil, "", err
	}
	dir := datadir.AbsPath(c.workDir, c.get("dir"))
	if !filepath.IsAbs(dir) {
		return nil, "", diag.Errorf("%w: %s does not give the data directory (dir) as an absolute path", database.ErrUnidentified, c.path)
	}
	// The server's user can write the file, and must not make root move other people's files by that.
	if uid := ownerUID(c.path); uid > 0 && ownerUID(dir) >= 0 && ownerUID(dir) != uid {
		return nil, "", diag.Errorf("%s and its data directory %s have different owners", c.path, dir)
	}
	return c, filepath.Clean(dir), nil
}

// ownerUID returns the UID of a file's owner, or -1 if the file is missing.
func ownerUID(path string) int {
	file, err := os.Stat(path)
	if err != nil {
		return -1
	}
	return int(file.Sys().(*syscall.Stat_t).Uid)
}

// serverUID returns the UID of the server's user. That user can choose dir, so its owner counts only if the unit names
// no user.
func (c *conf) serverUID(dir string) int {
	id := c.user
	if account, err := user.Lookup(c.user); err == nil {
		id = account.Uid
	}
	if uid, err := strconv.Atoi(id); err == nil && uid != 0 {
		return uid
	}
	return ownerUID(dir)
}

// dataFiles returns the names in the data directory under which the server keeps its data, the snapshot first.
func (c *conf) dataFiles() []string {
	name := func(key, fallback string) string { return filepath.Base(cmp.Or(c.get(key), fallback)) }
	return []string{
		name("dbfilename", "dump.rdb"),
		name("appenddirname", "appendonlydir"),
		name("appendfilename", "appendonly.aof"),
	}
}

// Directories implements database.Server.
func (s *server) Directories(context.Context) ([]string, error) {
	_, dir, err := s.locate()
	if err != nil {
		return nil, err
	}
	return []string{dir}, nil
}

// Settings implements database.Server.
func (s *server) Settings(context.Context) ([]database.Setting, error) {
	c, err := s.readConf()
	if err != nil {
		return nil, err
	}
	problems := s.unfitSettings(c)
	// These do not affect a failover, and may be intended, as for a cache.
	if !c.durable() {
		reason := "the server has persistence disabled, so a restart without a replica loses all data; set save, as in save 300 1"
		problems = append(problems, database.Setting{Reason: reason, File: c.path})
	}
	usesDefaultDir := slices.Contains([]string{"/var/lib/redis", "/var/lib/valkey"}, filepath.Clean(c.get("dir")))
	if strings.Contains(s.Unit, "@") && usesDefaultDir {
		reason := "dir is shared with other instances, whose data a new copy would move aside too; use a separate directory"
		problems = append(problems, database.Setting{Reason: reason, File: c.path})
	}
	return problems, nil
}

func (s *server) unfitSettings(c *conf) []database.Setting {
	problems := append(c.checkStartsDetached(), s.checkReachable(c)...)
	add := func(wrong bool, reason, line string) {
		if wrong {
			problems = append(problems, database.Setting{Reason: reason, File: c.path, Line: line, Restart: line != ""})
		}
	}

	add(c.get("replica-read-only") == "no",
		"a replica accepts writes, which are later lost", c.ifDurable("replica-read-only yes"))
	add(c.get("cluster-enabled") == "yes", "cluster-enabled is set, and a Redis Cluster fails over by itself", "")
	add(c.port() == "0", "port is 0, and Haven does not replicate over TLS", "")

	requiredCommands := []string{"acl", "bgsave", "client", "config", "info", "replicaof"}
	for _, d := range c.lines {
		required := slices.Contains(requiredCommands, strings.ToLower(d.args[0]))
		add(d.name == "rename-command" && required,
			"rename-command disables "+d.args[0]+", which Haven needs; restrict clients with an ACL instead", "")
	}
	return problems
}

// checkStartsDetached checks that the server starts as a detached replica. The line is in a file of its own, because
// CONFIG REWRITE on a primary takes it out of the main file.
func (c *conf) checkStartsDetached() (problems []database.Setting) {
	const reason = "a server started outside the cluster's control accepts writes, and may replicate old or empty data"
	target := strings.Join(replicaOf(noPrimary)[1:], " ")
	included := slices.ContainsFunc(c.lines, func(d directive) bool { return d.name == "replicaof" && d.included })
	if c.get("replicaof") == target && included {
		return nil
	}
	own := &conf{path: filepath.Join(filepath.Dir(c.path), "haven-boot.conf")}
	err := own.read(own.path, 0)
	if err != nil || own.get("replicaof") != target {
		problems = append(problems, database.Setting{Reason: reason, File: own.path, Line: "replicaof " + target})
	}
	return append(problems, database.Setting{Reason: reason, File: c.path, Line: "include " + own.path})
}

// checkReachable checks that the server listens for the other nodes. Opening a server without a password to the network
// is left to the operator.
func (s *server) checkReachable(c *conf) []database.Setting {
	listens := slices.ContainsFunc(c.bindAddresses(), func(b netip.Addr) bool {
		return slices.ContainsFunc(s.self().Addresses, func(a netip.Addr) bool {
			return a == b || b.IsUnspecified() && a.Is4() == b.Is4()
		})
	})
	const open = "bind * -::*"
	switch {
	case !c.hasPassword() && (!listens || c.get("protected-mode") != "no"):
		return []database.Setting{{
			Reason: "the server has no password, so Haven does not open it to the other nodes; set requirepass PASSWORD, " +
				"the same on all nodes (or, if everybody on the network may use it, protected-mode no and " + open + ")",
			File: c.path,
			Code: replication.BreaksFailover,
		}}
	case !listens:
		return []database.Setting{{
			Reason:  "the server does not listen on this node's address (" + open + ")",
			File:    c.path,
			Line:    c.ifDurable(open),
			Restart: true,
			Code:    replication.BreaksFailover,
		}}
	}
	return nil
}

// hasPassword reports whether a client must log in. The rules of the user "default" overrule requirepass.
func (c *conf) hasPassword() bool {
	users := &conf{lines: slices.Clone(c.lines)}
	if file := c.get("aclfile"); file != "" {
		if err := users.read(file, 0); err != nil {
			return false
		}
	}
	for _, d := range slices.Backward(users.lines) {
		if d.name == "user" && d.args[0] == "default" {
			return !slices.Contains(d.args, "nopass") || !slices.Contains(d.args, "on")
		}
	}
	return c.get("requirepass") != "" && c.get("aclfile") == ""
}

func (c *conf) durable() bool {
	return c.get("appendonly") == "yes" || c.args("save") == nil || c.get("save") != ""
}

// ifDurable returns a line that needs a restart. If a restart would lose the data, it returns "": the operator decides.
func (c *conf) ifDurable(line string) string {
	if c.durable() {
		return line
	}
	return ""
}

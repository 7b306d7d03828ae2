package drbd

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"haven/config"
	"haven/internal/diag"
)

// Conf holds the parts of drbd.conf that matter to a cluster. The parser accepts the
// grammars of DRBD 8.2 to 9 (drbd.conf(5)). It keeps unknown statements as words and leaves
// their validation to drbdadm.
type Conf struct {
	Files     []string
	Resources []ConfResource
	// Problems lists syntax that no version accepts. Parsing continues after each.
	Problems []ConfProblem

	global, common []statement
}

// ConfProblem is a syntax error and its position.
type ConfProblem struct {
	File string
	Line int
	Text string
}

// String returns "FILE:LINE: text".
func (p ConfProblem) String() string { return fmt.Sprintf("%s:%d: %s", p.File, p.Line, p.Text) }

// ConfResource is one resource section.
type ConfResource struct {
	Name  string
	File  string
	Line  int
	Hosts []ConfHost

	body   []statement
	common []statement
}

// ConfHost is one "on HOST" section.
type ConfHost struct {
	Names     []string // as in uname -n; empty: floating
	Addresses []netip.Addr
	Devices   []string // /dev/drbd0
	Minors    []int    // parallel to Devices; -1: not given in drbd.conf
	File      string
	Line      int
}

// statement is words up to a semicolon, or up to a block.
type statement struct {
	words []string
	block []statement
	file  string
	line  int
}

func (s *statement) word(i int) string {
	if i < len(s.words) {
		return s.words[i]
	}
	return ""
}

// These limits also end include loops.
const (
	maxDepth    = 16
	maxFiles    = 1000
	maxFileSize = 4 << 20
)

// maxProblems limits the syntax errors that are recorded.
const maxProblems = 50

// Conf reads /etc/drbd.conf and its includes. The error concerns the main file only, and
// wraps os.ErrNotExist if that is missing.
func (k *Kernel) Conf() (*Conf, error) {
	c := new(Conf)
	r := confReader{conf: c, root: k.Root}
	top, err := r.readFile("/etc/drbd.conf", 0)
	if err != nil {
		return c, diag.Errorf("read drbd.conf: %w", err)
	}
	c.collect(top)
	return c, nil
}

// parseConf reads the text of one file; includes in it are not followed.
func parseConf(name, text string) *Conf {
	c := new(Conf)
	r := confReader{conf: c, skipIncludes: true}
	c.Files = []string{name}
	c.collect(r.parse(name, text, 0))
	return c
}

// confReader reads configuration files into a Conf.
type confReader struct {
	conf         *Conf
	root         string
	skipIncludes bool
}

func (r *confReader) readFile(path string, depth int) ([]statement, error) {
	if depth > maxDepth || len(r.conf.Files) >= maxFiles {
		return nil, diag.Errorf("%s: too many files include each other", path)
	}
	fullPath := filepath.Join(r.root, path)
	info, err := os.Stat(fullPath)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileSize {
		return nil, diag.Errorf("%s is not a regular file of at most %d MiB", path, maxFileSize>>20)
	}
	b, err := os.ReadFile(fullPath)
	if err != nil {
		return nil, err
	}
	r.conf.Files = append(r.conf.Files, path)
	return r.parse(path, string(b), depth), nil
}

// token is a word, or one of { } ;
type token struct {
	text   string
	quoted bool
	line   int
}

func (t token) is(mark string) bool { return !t.quoted && t.text == mark }

// tokenize splits a file into tokens. An unclosed quote runs to the end of the file.
//
//nolint:gocyclo // one case for each kind of token
func tokenize(text string) []token {
	var all []token
	line := 1
	for i := 0; i < len(text); {
		switch c := text[i]; {
		case c == '\n':
			line++
			i++
		case c == ' ' || c == '\t' || c == '\r':
			i++
		case c == '#':
			for i < len(text) && text[i] != '\n' {
				i++
			}
		case c == '{' || c == '}' || c == ';':
			all = append(all, token{text: string(c), line: line})
			i++
		case c == '"' || c == '\'':
			t := token{quoted: true, line: line}
			var b strings.Builder
			for i++; i < len(text) && text[i] != c; i++ {
				if text[i] == '\\' && i+1 < len(text) {
					i++
				}
				if text[i] == '\n' {
					line++
				}
				b.WriteByte(text[i])
			}
			i++
			t.text = b.String()
			all = append(all, t)
		default:
			begin := i
			for i < len(text) && !strings.ContainsRune(" \t\r\n{};#\"'", rune(text[i])) {
				i++
			}
			all = append(all, token{text: text[begin:i], line: line})
		}
	}
	return all
}

func (r *confReader) addProblem(file string, line int, format string, args ...any) {
	if len(r.conf.Problems) < maxProblems {
		r.conf.Problems = append(r.conf.Problems, ConfProblem{file, line, fmt.Sprintf(format, args...)})
	}
}

// parse reads the statements of a file.
func (r *confReader) parse(file, text string, depth int) []statement {
	p := parser{r: r, file: file, tokens: tokenize(text), depth: depth}
	top := p.parseBlock(0)
	for p.next < len(p.tokens) { // an unmatched closing brace
		r.addProblem(file, p.tokens[p.next].line, "unmatched }")
		p.next++
		top = append(top, p.parseBlock(0)...)
	}
	return top
}

// parser parses the tokens of one file.
type parser struct {
	r      *confReader
	file   string
	tokens []token
	next   int
	depth  int
}

// parseBlock reads statements up to the end or a closing brace, which it does not consume.
func (p *parser) parseBlock(nested int) []statement {
	var all []statement
	var current statement
	begin := func(t token) {
		if len(current.words) == 0 {
			current.file = p.file
			current.line = t.line
		}
	}
	for p.next < len(p.tokens) {
		t := p.tokens[p.next]
		switch {
		case t.is("}"):
			if len(current.words) > 0 {
				p.r.addProblem(p.file, current.line, "missing semicolon after %q", strings.Join(current.words, " "))
				all = append(all, current)
			}
			return all
		case t.is(";"):
			p.next++
			if len(current.words) > 0 {
				all = append(all, p.expandInclude(current)...)
			}
			current = statement{}
		case t.is("{"):
			begin(t)
			p.next++
			if nested >= maxDepth {
				p.r.addProblem(p.file, t.line, "blocks are nested too deeply")
				p.next = len(p.tokens)
				return all
			}
			current.block = p.parseBlock(nested + 1)
			if current.block == nil {
				current.block = []statement{}
			}
			if p.next < len(p.tokens) {
				p.next++ // the closing brace
			} else {
				p.r.addProblem(p.file, current.line, "missing } after %q", strings.Join(current.words, " "))
			}
			all = append(all, current)
			current = statement{}
		case len(current.words) == 0 && !t.quoted && strings.HasPrefix(t.text, "("):
			p.skipRemark(t)
		default:
			begin(t)
			p.next++
			current.words = append(current.words, t.text)
		}
	}
	if len(current.words) > 0 {
		p.r.addProblem(p.file, current.line, "missing semicolon after %q", strings.Join(current.words, " "))
		all = append(all, current)
	}
	return all
}

// skipRemark reports and skips a note in parentheses, as copied from DRBD tutorials. drbdadm
// would read it as the next statement.
func (p *parser) skipRemark(t token) {
	text := ""
	for ; p.next < len(p.tokens); p.next++ {
		w := p.tokens[p.next]
		if w.line != t.line || w.is("{") || w.is("}") || w.is(";") {
			break
		}
		text = strings.TrimSpace(text + " " + w.text)
	}
	p.r.addProblem(p.file, t.line, "%q is not a comment: write # before it", text)
}

// expandInclude expands an include statement, and returns any other unchanged.
func (p *parser) expandInclude(s statement) []statement {
	if s.words[0] != "include" || len(s.words) != 2 || p.r.skipIncludes {
		return []statement{s}
	}
	pattern := s.words[1]
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(filepath.Dir(p.file), pattern)
	}
	paths, err := filepath.Glob(filepath.Join(p.r.root, pattern))
	if err != nil {
		p.r.addProblem(p.file, s.line, "include %q: %v", s.words[1], err)
	}
	if len(paths) == 0 && !strings.ContainsAny(pattern, "*?[") {
		p.r.addProblem(p.file, s.line, "include %q: no such file", s.words[1])
	}
	var all []statement
	for _, path := range paths {
		if p.r.root != "" {
			path = strings.TrimPrefix(path, filepath.Clean(p.r.root))
		}
		found, err := p.r.readFile(path, p.depth+1)
		if err != nil {
			p.r.addProblem(p.file, s.line, "include %q: %v", s.words[1], err)
		}
		all = append(all, found...)
	}
	return all
}

// collect finds the sections of a whole configuration.
func (c *Conf) collect(top []statement) {
	for _, s := range top {
		switch s.word(0) {
		case "global":
			c.global = append(c.global, s.block...)
		case "common":
			c.common = append(c.common, s.block...)
		}
	}
	for _, s := range top {
		if s.word(0) != "resource" || s.block == nil {
			continue
		}
		r := ConfResource{Name: s.word(1), File: s.file, Line: s.line, body: s.block, common: c.common}
		r.collectHosts()
		c.Resources = append(c.Resources, r)
	}
}

// collectHosts finds the hosts: "on n1 { … }", floating, stacked, and the connections of DRBD 9.
func (r *ConfResource) collectHosts() {
	shared, sharedMinors := parseDevices(r.body)
	for _, s := range r.body {
		switch s.word(0) {
		case "on", "floating", "stacked-on-top-of":
			h := ConfHost{File: s.file, Line: s.line}
			h.Devices, h.Minors = parseDevices(s.block)
			switch {
			case s.word(0) == "on":
				h.Names = s.words[1:]
			case s.word(0) == "floating":
				h.Addresses = parseAddress(s.words[1:])
			}
			for _, inner := range s.block {
				if inner.word(0) == "address" {
					h.Addresses = append(h.Addresses, parseAddress(inner.words[1:])...)
				}
			}
			if len(h.Devices) == 0 {
				h.Devices = shared
				h.Minors = sharedMinors
			}
			r.Hosts = append(r.Hosts, h)
		}
	}

	for _, s := range r.body {
		if s.word(0) != "connection" {
			continue
		}
		for _, inner := range slices.Concat(s.block, pathStatements(s.block)) {
			if inner.word(0) != "host" {
				continue
			}
			for i := range r.Hosts {
				if h := &r.Hosts[i]; slices.Contains(h.Names, inner.word(1)) {
					h.Addresses = append(h.Addresses, parseAddress(inner.words[2:])...)
				}
			}
		}
	}
}

// pathStatements returns the statements in a connection's path sections.
func pathStatements(block []statement) []statement {
	var all []statement
	for _, s := range block {
		if s.word(0) == "path" {
			all = append(all, s.block...)
		}
	}
	return all
}

// parseDevices returns the devices and minors declared in a block or its volumes.
func parseDevices(block []statement) (names []string, minors []int) {
	for _, s := range block {
		switch s.word(0) {
		case "volume":
			n, m := parseDevices(s.block)
			names = append(names, n...)
			minors = append(minors, m...)
		case "device":
			// device /dev/drbd0; device /dev/drbd0 minor 0; device minor 0;
			name := s.word(1)
			var number string
			switch {
			case name == "minor":
				number = s.word(2)
				name = "/dev/drbd" + number
			case s.word(2) == "minor":
				number = s.word(3)
			default:
				number, _ = strings.CutPrefix(name, "/dev/drbd")
			}
			minor, err := strconv.Atoi(number)
			if err != nil || minor < 0 {
				minor = -1
			}
			names = append(names, name)
			minors = append(minors, minor)
		}
	}
	return names, minors
}

// parseAddress reads "ipv4 10.0.0.1:7788", "[fd00::1]:7788" or "address 10.0.0.1 port 7788".
func parseAddress(words []string) []netip.Addr {
	for _, w := range words {
		if ap, err := netip.ParseAddrPort(w); err == nil {
			return []netip.Addr{ap.Addr()}
		}
		if a, err := netip.ParseAddr(w); err == nil {
			return []netip.Addr{a}
		}
	}
	return nil
}

// Resource returns the named resource. c may be nil.
func (c *Conf) Resource(name string) (ConfResource, bool) {
	if c == nil {
		return ConfResource{}, false
	}
	for _, r := range c.Resources {
		if r.Name == name {
			return r, true
		}
	}
	return ConfResource{}, false
}

// hostSection returns the section "on HOST".
func (r *ConfResource) hostSection(host string) (ConfHost, bool) {
	for _, h := range r.Hosts {
		if slices.Contains(h.Names, host) {
			return h, true
		}
	}
	return ConfHost{}, false
}

// NodeOf returns the cluster node that "on HOST" stands for. DRBD knows a machine by uname -n, which need not be its
// node name, so the short name and the host's addresses count too. Without a match it returns host.
func (r *ConfResource) NodeOf(c *config.Cluster, host string) string {
	short, _, _ := strings.Cut(host, ".")
	for _, name := range []string{host, short, strings.ToLower(host)} {
		if _, ok := c.Node(name); ok {
			return name
		}
	}
	section, ok := r.hostSection(host)
	if !ok {
		return host
	}
	for _, n := range c.Nodes {
		for _, endpoint := range n.Endpoints(0) {
			if slices.Contains(section.Addresses, endpoint.Addr()) {
				return n.Name
			}
		}
	}
	return host
}

// peer returns the other host of a two-host resource; empty if unknown.
func (c *Conf) peer(resource, host string) string {
	r, ok := c.Resource(resource)
	if !ok || len(r.Hosts) != 2 {
		return ""
	}
	for i, h := range r.Hosts {
		if slices.Contains(h.Names, host) && len(r.Hosts[1-i].Names) > 0 {
			return r.Hosts[1-i].Names[0]
		}
	}
	return ""
}

// minors returns a resource's minors on a host. ok is false if drbd.conf is ambiguous; ask
// the kernel then.
func (c *Conf) minors(resource, host string) (minors []int, ok bool) {
	if c == nil || len(c.Problems) > 0 {
		return nil, false
	}
	found := 0
	for _, r := range c.Resources {
		if r.Name != resource {
			continue
		}
		for _, h := range r.Hosts {
			if slices.Contains(h.Names, host) {
				found++
				minors = h.Minors
			}
		}
	}
	return minors, found == 1 && len(minors) > 0 && !slices.Contains(minors, -1)
}

// option returns an option from the resource, or else from common. A flag has the value
// "yes". section is disk, net, handlers, startup, options, or empty for the top level.
func (r *ConfResource) option(section, key string) (value string, at statement, ok bool) {
	for _, body := range [][]statement{r.body, r.common} {
		value, at, ok = findOption(body, section, key)
		if ok {
			return value, at, true
		}
	}
	return "", statement{}, false
}

// findOption returns the last setting of key in a section of body; see ConfResource.option.
func findOption(body []statement, section, key string) (value string, at statement, ok bool) {
	for _, s := range body {
		if section != "" {
			if s.word(0) == section && s.block != nil && len(s.words) == 1 {
				if v, inner, found := findOption(s.block, "", key); found {
					value = v
					at = inner
					ok = true
				}
			}
			continue
		}
		if s.word(0) != key {
			continue
		}
		value = "yes"
		at = s
		ok = true
		if len(s.words) > 1 {
			value = strings.Join(s.words[1:], " ")
		}
	}
	return value, at, ok
}

// findAll returns the statements that begin with a word, at any depth of a block.
func findAll(block []statement, word string) (found []statement) {
	for _, s := range block {
		if s.word(0) == word {
			found = append(found, s)
		}
		found = append(found, findAll(s.block, word)...)
	}
	return found
}

// flag reports whether a flag is set: "allow-two-primaries;" or "… yes;".
func (r *ConfResource) flag(section, key string) (statement, bool) {
	v, at, ok := r.option(section, key)
	return at, ok && v != "no"
}

// fencing returns the policy, which is in the disk section in DRBD 8 and in net in DRBD 9.
func (r *ConfResource) fencing() (policy string, at statement) {
	for _, section := range []string{"net", "disk"} {
		if v, at, ok := r.option(section, "fencing"); ok {
			return v, at
		}
	}
	return "dont-care", statement{}
}

// Fencing returns the policy of the resource: dont-care (the default), resource-only
// or resource-and-stonith.
func (r *ConfResource) Fencing() string {
	policy, _ := r.fencing()
	return policy
}

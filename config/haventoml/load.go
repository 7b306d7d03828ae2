package haventoml

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"haven/config"
	"haven/internal/tomltext"
	"haven/internal/usertext"
	"haven/problem"
)

// fileDigest is like Cluster.Digest, but distinguishes an explicit requires = "nothing" from the default,
// because DefaultRequires treats them differently.
func fileDigest(c *config.Cluster) string {
	var written []string
	for _, g := range c.Groups {
		if g.RequiresExplicit && g.Requires == config.RequiresNothing {
			written = append(written, g.Name)
		}
	}
	if len(written) == 0 {
		return c.Digest()
	}
	sum := sha256.Sum256([]byte(c.Digest() + pathSeparator + joinPath(written)))
	return hex.EncodeToString(sum[:8])
}

// Loaded is a checked configuration. It lacks only the defaults and traits that the agents add.
type Loaded struct {
	Cluster  config.Cluster
	Warnings problem.List // problems that do not prevent its use
	// Digest is Cluster.Digest as loaded, before the agents' defaults are
	// filled in: two nodes with the same files have the same digest.
	Digest string
	Source Source
	// At locates parts of the configuration in its files, for problems found after loading.
	At config.Locate

	// Node is this node's name if the files or the reader's options set one; empty means the host name.
	Node string
	// AutoFailback is the value of auto_failback at the top of a haven.toml, which is the default of its groups.
	AutoFailback bool
}

// Source describes the files that a configuration was read from.
type Source struct {
	Files []string // as opened, the main one first
	Text  string   // of a haven.toml; empty for heartbeat's files
}

// profiles are the default timings, by name.
var profiles = map[string]struct{ keepalive, deadtime time.Duration }{
	"normal":  {500 * time.Millisecond, 2 * time.Second},
	"fast":    {50 * time.Millisecond, 200 * time.Millisecond},
	"classic": {2 * time.Second, 30 * time.Second},
}

var profileNames = []string{"normal", "fast", "classic"}

// Load reads a haven.toml. If the file is readable but invalid, the error is of type problem.List and lists the
// errors, up to config.MaxProblems.
func Load(path string) (*Loaded, error) {
	text, err := config.ReadLimited(path)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	return Parse(path, text)
}

// Parse reads the text of a haven.toml; name is the file name for messages. It never panics. See
// Load for the error.
func Parse(name string, text []byte) (*Loaded, error) {
	text = usertext.Decode(text)
	if err := CheckEncoding(name, text); err != nil {
		return nil, err
	}
	if err := checkLimits(name, string(text)); err != nil {
		return nil, err
	}
	doc := newDocument(name, string(text))
	r := &reader{doc: doc, skip: map[string]bool{}, suppressed: map[string]bool{}}
	intended := r.validateRawKeys()

	var values map[string]any
	if _, err := toml.Decode(doc.text, &values); err != nil {
		// The scan has a better message for a duplicate key. Any other syntax error comes first.
		if p := doc.syntaxProblem(err); len(r.errs) == 0 || !strings.Contains(p.Headline, "already") {
			r.errs = append(problem.List{p}, r.errs...)
		}
		r.errs = config.LimitProblems(r.errs)
		doc.annotateSyntaxErrors(r.errs)
		return nil, invalidFile(r.errs)
	}
	if errs := doc.checkCounts(values); errs != nil {
		return nil, invalidFile(errs)
	}

	top := table{reader: r, values: values}
	f := fileReader{table: top, intended: intended}
	c := f.readCluster()
	settleVerify(&c)
	errs, warnings := Validate(&c, f.locate)
	errs = slices.DeleteFunc(errs, func(p problem.Problem) bool { return f.suppressed[p.Headline] })
	r.errs = append(r.errs, errs...)
	odd := doc.oddLines()
	odd.Annotate(r.errs)
	r.warnings = slices.Concat(r.warnings, warnings, odd.Warnings())
	r.errs.Sort()
	r.warnings.Sort()
	r.warnings = config.LimitProblems(r.warnings).Classify(config.Doubtful, problem.Warn)
	if len(r.errs) > 0 {
		return nil, invalidFile(r.errs)
	}
	source := Source{Files: []string{name}, Text: string(text)}
	return &Loaded{Cluster: c, Warnings: r.warnings, Digest: fileDigest(&c), Source: source, At: f.locate, AutoFailback: values["auto_failback"] == true}, nil
}

// syntaxProblem converts the decoder's error to a Problem.
func (d *document) syntaxProblem(err error) problem.Problem {
	var pe toml.ParseError
	if !errors.As(err, &pe) {
		return problem.Problem{File: d.file, Headline: strings.TrimPrefix(err.Error(), "toml: ")}
	}
	begin := max(0, min(pe.Position.Start, len(d.text)))
	end := max(begin, min(begin+pe.Position.Len, len(d.text)))
	p := d.place(tomltext.Span{Begin: begin, End: end})
	if p.Line != pe.Position.Line && pe.Position.Line >= 1 && pe.Position.Line <= len(d.lines) {
		p = problem.Place{File: d.file, Line: pe.Position.Line, Excerpt: strings.TrimSuffix(d.lines[pe.Position.Line-1], "\r")}
	}
	if fix := d.haresourcesFix(p.Line); fix != "" {
		return problem.Problem{Place: p, Headline: "a haresources line needs a group name and quotes", Fix: fix}
	}
	what := pe.Message
	if what == "" {
		what = strings.TrimPrefix(pe.Error(), "toml: ")
	}
	return problem.Problem{
		Place:    p,
		Headline: "invalid TOML: " + what,
		Fix:      `use key = "text", key = 1, key = true, key = ["a", "b"], or a [table]; strings need quotes`,
	}
}

// validateRawKeys reports errors that decoding would hide: unquoted dots, duplicate keys, and keys
// that differ only in case. It returns the intended names of keys with unquoted dots, by table
// path.
func (r *reader) validateRawKeys() map[string][]string {
	type first struct {
		entry tomltext.Entry
		line  int
	}
	intended := map[string][]string{}
	exact := map[string]first{}
	folded := map[string]first{}
	for _, e := range r.doc.entries {
		if len(e.Path) > 3 && r.skip[joinPath(e.Path[:3])] {
			continue // [[ipvs.NAME.servers]], reported as a whole
		}
		p := r.doc.place(e.Key)
		if e.List && len(e.Path) == 3 && e.Path[0] == "ipvs" && e.Path[2] == "servers" {
			if !r.skip[joinPath(e.Path)] {
				r.fail(p, fmt.Sprintf("%s: servers must be a single list", p.Excerpt),
					`use servers = [{ address = "10.0.0.21:80", weight = 2 }, "10.0.0.22:80"] below `+fmt.Sprintf("[ipvs.%s]",
						tomltext.QuoteKey(e.Path[1])))
				r.skip[joinPath(e.Path)] = true
			}
			continue
		}
		if !e.Header && e.Parts > 1 {
			table := e.Path[:len(e.Path)-e.Parts]
			name := strings.Join(e.Path[len(table):], ".")
			written := p.Excerpt[p.Column-1 : min(p.Column-1+p.Length, len(p.Excerpt))]
			r.fail(p, fmt.Sprintf("the dots in %s are not quoted: TOML reads it as nested tables", written),
				fmt.Sprintf("use %s = … for a name with dots; for a key in a table, write [table] with the key below it",
					tomltext.Quote(name)))
			r.skip[joinPath(e.Path[:len(table)+1])] = true
			intended[joinPath(table)] = append(intended[joinPath(table)], name)
			continue
		}
		if e.Header && len(e.Path) > headerDepth(e.Path) {
			name := strings.Join(e.Path[1:], ".")
			r.fail(p, fmt.Sprintf("[%s] is nested too deeply", strings.Join(e.Path, ".")),
				fmt.Sprintf("use [%s.%s] if the name has dots in it", e.Path[0], tomltext.Quote(name)))
			r.skip[joinPath(e.Path[:2])] = true
			intended[e.Path[0]] = append(intended[e.Path[0]], name)
			continue
		}
		key := joinPath(e.Path)
		isListMember := strings.HasPrefix(e.Path[len(e.Path)-1], "[")
		if before, ok := exact[key]; ok {
			isTableArray := e.List && before.entry.List
			if !isTableArray && !isListMember {
				r.fail(p, fmt.Sprintf("%s is defined twice, first in line %d", strings.Join(e.Path, "."), before.line),
					duplicateKeyFix(e, before.entry))
			}
			continue
		}
		exact[key] = first{e, p.Line}
		if slices.ContainsFunc(parents(e.Path), func(p string) bool { return r.skip[p] }) {
			continue // the key's table has been reported
		}
		fold := strings.ToLower(key)
		// A header of a sub-table names the enclosing tables again.
		if before, ok := folded[fold]; ok && !isListMember {
			r.fail(p,
				fmt.Sprintf("%s and %s (line %d) differ only in case", strings.Join(e.Path, "."),
					strings.Join(before.entry.Path, "."), before.line),
				"write keys in lower case, and use names that differ in more than case")
			r.skip[key] = true
			continue
		}
		folded[fold] = first{e, p.Line}
	}
	return intended
}

// parents returns the joined paths of all tables that contain an entry.
func parents(path []string) []string {
	var all []string
	for n := 1; n < len(path); n++ {
		all = append(all, joinPath(path[:n]))
	}
	return all
}

// headerDepth returns how many parts a table's header can have.
func headerDepth(path []string) int {
	switch path[0] {
	case "groups":
		if len(path) == 3 && path[2] == "hooks" {
			return 3
		}
		return 2
	case "nodes", "alerts", "checks":
		return 2
	case "resources", "fencing", "ipvs":
		tables := resourceTables
		switch path[0] {
		case "fencing":
			tables = deviceTables
		case "ipvs":
			tables = directorTables
		}
		if len(path) == 3 && slices.Contains(tables, path[2]) {
			return 3
		}
		return 2
	case "quorum", "watchdog":
		return 1
	}
	return len(path)
}

// duplicateKeyFix returns the fix for a duplicate key.
func duplicateKeyFix(a, b tomltext.Entry) string {
	if a.Header != b.Header {
		return "use either key = \"…\" or [table], not both"
	}
	return "keep one of the two"
}

// fileReader converts a decoded haven.toml to a Cluster.
type fileReader struct {
	table
	// intended has the names that were written with unquoted dots, by the path of their table.
	intended map[string][]string
	// entryPaths maps the path of a director's server or service to its path in the file.
	entryPaths map[string][]string
}

// locate finds the values of a Cluster in the file.
func (f *fileReader) locate(path ...string) problem.Place {
	if len(path) == 0 {
		return problem.Place{File: f.doc.file}
	}
	if len(path) == 3 && path[0] == "nodes" && strings.HasPrefix(path[2], "[") {
		nested := []string{path[0], path[1], "addresses", path[2]}
		if _, ok := f.doc.index[joinPath(nested)]; ok {
			path = nested
		}
	}
	if len(path) > 3 && path[0] == "ipvs" {
		if filePath, ok := f.entryPaths[joinPath(path[:4])]; ok {
			path = slices.Concat(filePath, path[4:])
		}
	}
	p := f.doc.at(path...)
	if p.Line == 0 && slices.Contains([]string{"keepalive", "deadtime", "warntime", "initdead"}, path[0]) {
		for _, key := range []string{"deadtime", "keepalive", "profile"} {
			p = f.doc.at(key)
			if p.Line > 0 {
				break
			}
		}
	}
	return p
}

// reportMisplaced reports a top-level key under [nodes] or [groups], where any name is allowed. In TOML
// the top level ends at the first [table].
func (f *fileReader) reportMisplaced(t table, name string) bool {
	if !slices.Contains(clusterKeys.names(), name) {
		return false
	}
	switch v := t.values[name].(type) {
	case map[string]any:
		return false
	case string:
		if len(strings.Fields(v)) > 1 {
			return false // a group's line
		}
	case []any:
		if t.path[0] == "nodes" && name != "ping" {
			return false // a node's addresses
		}
	}
	t.fail(t.keyAt(name), fmt.Sprintf("%s is misplaced under [%s]", name, t.path[0]), t.suggestPlace(name))
	return true
}

func (f *fileReader) readCluster() config.Cluster {
	var c config.Cluster
	clusterKeys.read(f.table, &c, sectionNames...)
	if c.StorageTimeout == config.DefaultStorageTimeout {
		c.StorageTimeout = 0 // writing the default changes no digest
	}
	if !f.has("keepalive") {
		c.Keepalive = defaultKeepalive(&c) // again, now that deadtime is known
	}
	if _, ok := f.values["cluster"].(string); !ok && f.has("cluster") {
		c.Name = "unnamed" // already reported
	}
	c.Nodes = f.readNodes()
	c.Fencing = f.readFencing()
	c.Watchdog = f.readWatchdog()
	c.Alerts = f.readAlerts()
	c.Checks = f.readChecks()
	c.Directors = f.readDirectors(c.Name)
	defined, unused := f.readResources()
	c.Groups = f.readGroups(&c, defined, unused)
	f.reportUnused(unused, defined, c.Groups)
	c.Checks = append(c.Checks, everywhereChecks(defined)...)
	f.readQuorum(&c)
	return c
}

func (f *fileReader) readNodes() []config.Node {
	const example = `use n1 = ["10.0.0.11"], or n1 = { addresses = ["10.0.0.11"], witness = true }`
	var nodes []config.Node
	t, ok := f.subtable("nodes", "add [nodes] with one line per node; "+example)
	if !ok {
		f.suppressed[noNodesMessage] = f.has("nodes")
		return nil
	}
	for _, name := range t.keys() {
		if f.reportMisplaced(t, name) {
			continue
		}
		before := len(f.errs)
		n := config.Node{Name: name}
		nested := table{reader: t.reader, path: slices.Concat(t.path, []string{name})}
		nested.values, _ = t.values[name].(map[string]any)
		nodeKeys.read(nested, &n)
		switch v := t.values[name].(type) {
		case map[string]any:
		case string:
			t.fail(t.at(name), fmt.Sprintf("the addresses of node %q must be a list, not a string", name),
				fmt.Sprintf("use %s = [%q]", tomltext.QuoteKey(name), v))
			n.Addresses = []string{v}
		default:
			n.Addresses = t.texts(name, v, example)
		}
		if len(f.errs) > before {
			f.suppressed[noAddressMessage(name)] = true
		}
		for i, a := range n.Addresses {
			if addr, err := netip.ParseAddr(a); err == nil {
				n.Addresses[i] = addr.String()
			}
		}
		nodes = append(nodes, n)
	}
	// Unquoted dots are already reported. Keep the node, so that groups may name it.
	for _, name := range f.intended["nodes"] {
		nodes = append(nodes, config.Node{Name: name, Votes: 1})
		f.suppressed[noAddressMessage(name)] = true
	}
	return nodes
}

// readQuorum runs after the nodes and fence devices are read, because the defaults of [quorum] depend on both.
func (f *fileReader) readQuorum(c *config.Cluster) {
	t, _ := f.subtable("quorum", "add [quorum] with two_node, boot_alone or fence_delay below it")
	quorumKeys.read(t, c)
	if voters := len(c.Voters()); voters != 2 && t.has("boot_alone") {
		verb := "vote"
		if voters < 2 {
			verb = "votes"
		}
		t.warn(t.at("boot_alone"), fmt.Sprintf("boot_alone applies only to two voting nodes; in this cluster, %d %s", voters, verb),
			"remove it")
	}
	if len(c.Voters()) < 2 {
		for _, key := range []string{"two_node", "fence_delay"} {
			if t.has(key) {
				t.warn(t.at(key), key+" has no effect with a single voting node", "remove it")
			}
		}
	} else if t.has("fence_delay") && len(c.Fencing) == 0 {
		t.warn(t.at("fence_delay"), "fence_delay has no effect: there is no [fencing]", "remove it")
	}
}

// readGroups reads [groups]. It deletes the resources that a line names from unused.
func (f *fileReader) readGroups(c *config.Cluster, defined map[string]config.Resource, unused map[string]bool) []config.Group {
	failback := f.boolean("auto_failback", false)
	t, ok := f.subtable("groups", `add [groups] with one line per group: web = "n1 10.0.0.100/24"`)
	if !ok {
		return nil
	}
	var groups []config.Group
	const example = `"NODE RESOURCE…", or { line = "NODE RESOURCE…", auto_failback = true }`
	for _, name := range t.keys() {
		if f.reportMisplaced(t, name) {
			continue
		}
		var line string
		nested := table{reader: t.reader, path: slices.Concat(t.path, []string{name})}
		switch v := t.values[name].(type) {
		case string:
			line = v
		case map[string]any:
			nested.values = v
			nested.allowKeys(groupKeys.names()...)
			if !nested.has("line") {
				nested.fail(t.at(name), fmt.Sprintf("group %q has no line", name), `use line = "NODE RESOURCE…"`)
				continue
			}
			line, ok = v["line"].(string)
			if !ok {
				nested.failType("line", v["line"], "a string", `use line = "NODE RESOURCE…"`)
				continue
			}
		default:
			fix := "use " + tomltext.QuoteKey(name) + " = " + example
			if slices.Contains(groupKeys.names(), name) {
				fix = fmt.Sprintf(`set %s inside a group: web = { line = "NODE RESOURCE…", %[1]s = … }`, name)
			}
			t.failType(name, v, "a line or a table", fix)
			continue
		}
		where := nested.at("line")
		g, errs := config.NewGroup(name, line, where.Line, c.Nodes, defined)
		for _, m := range errs {
			f.errs = append(f.errs, m.At(where))
		}
		for _, word := range slices.Concat(g.ResourceWords(), g.Everywhere) {
			delete(unused, word)
		}
		g.AutoFailback = failback
		g.RequiresExplicit = nested.has("requires")
		groupKeys.fill(nested, &g)
		nested.expandReads(c, &g)
		nested.needEverywhere(&g)
		if nested.has("nodes") {
			f.restrictNodes(nested, &g, c.Nodes)
		}
		if len(errs) > 0 {
			// Let Validate see the rest of the group.
			if len(g.Nodes) == 0 || len(g.Resources) == 0 {
				continue
			}
			g.Preferred = max(g.Preferred, 1)
		}
		groups = append(groups, g)
	}
	return groups
}

// accepted reads a key whose only value is "accepted".
func (t table) accepted(key string) bool {
	return choice(t, key, "accepted", []string{"accepted"}) == "accepted"
}

// restrictNodes applies nodes = […].
func (f *fileReader) restrictNodes(t table, g *config.Group, nodes []config.Node) {
	names := t.texts("nodes", t.values["nodes"], `use nodes = ["n1", "n2"]`)
	if list, ok := t.values["nodes"].([]any); ok && len(list) == 0 {
		t.fail(t.at("nodes"), fmt.Sprintf("group %q cannot run anywhere: nodes is empty", g.Name),
			"list at least one node, or remove the key to allow all nodes")
		return
	}
	if len(names) == 0 {
		return
	}
	before := len(f.errs)
	for i, name := range names {
		where := t.at("nodes", fmt.Sprintf("[%d]", i))
		k := slices.IndexFunc(nodes, func(n config.Node) bool { return n.Name == name })
		switch {
		case k < 0:
			t.fail(where, fmt.Sprintf("group %q lists %q, which is not a node", g.Name, name),
				config.SuggestNode(nodes, name))
		case nodes[k].Witness:
			t.fail(where, fmt.Sprintf("group %q lists the witness %q, which cannot run resources", g.Name, name),
				config.SuggestNode(nodes, name))
		case slices.Contains(names[:i], name):
			t.fail(where, fmt.Sprintf("group %q lists node %q twice", g.Name, name), "list each node once")
		}
	}
	for _, name := range g.Nodes[:g.Preferred] {
		if !slices.Contains(names, name) {
			t.fail(t.at("nodes"), fmt.Sprintf("group %q prefers node %q, which is not in its nodes list", g.Name, name),
				fmt.Sprintf("add %q to nodes, or name another node first in the line", name))
		}
	}
	if len(f.errs) == before {
		g.Nodes = slices.DeleteFunc(g.Nodes, func(n string) bool { return !slices.Contains(names, n) })
	}
}

func defaultKeepalive(c *config.Cluster) time.Duration {
	profile := profiles[c.Profile]
	return config.DefaultKeepalive(profile.keepalive, cmp.Or(c.Deadtime, profile.deadtime))
}

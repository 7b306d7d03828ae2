package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"haven/agents"
	"haven/agents/standard"
	"haven/config"
)

// agentFree lists the folders that know no agent by name or type. They ask an agent's Metadata, the Describe of a
// resource, or an optional interface of package agents. The commands of haven and the converters may know their agents.
var agentFree = []string{"config", "resources", "control", "readiness", "cmd/havend"}

// agentException allows the files within some paths to know one agent, by its package or by its names.
type agentException struct {
	paths, known []string
	why          string
}

var agentExceptions = []agentException{
	{
		paths: []string{"config/address.go", "config/export.go", "config/route.go", "config/syntax.go"},
		known: []string{
			"IPaddr", "IPaddr2", "IPv6addr", "answer", "primary", "Dummy", "exec", "Filesystem", "ldirectord", "realserver",
			"LVSSyncDaemonSwap", "route", "IPsrcaddr", "ocf:heartbeat:IPsrcaddr", "nfs",
		},
		why: "their words are part of the syntax of a file, which must not depend on what a program links",
	},
	{
		paths: []string{"config/director_resource.go", "config/consistency/directors.go"},
		known: []string{"ipvs", "config.DirectorAgent"},
		why:   "ipvs::NAME refers to [ipvs.NAME], a section of the configuration",
	},
	{
		paths: []string{"cmd/havend/daemon/database.go"},
		known: []string{"haven/agents/database"},
		why:   "databases stay inside havend: the core assigns their tasks, and decides on their reports",
	},
	{
		paths: []string{
			"cmd/havend/daemon", "cmd/havend/internal/instances", "cmd/havend/internal/jobs", "readiness/doctor/trial.go",
			"readiness/rehearsal/rehearsal.go", "cmd/havend/internal/units",
		},
		known: []string{"haven/agents/systemd"},
		why:   "it is also the client of the init system, under which havend runs its programs, checks and rehearsals",
	},
	{
		paths: []string{"control/volume.go", "control/server/server.go"},
		known: []string{"drbd"},
		why:   "the API has this route for haven drbd; havend only relays it",
	},
}

// homonyms are the names of agents or their folders that also mean something else: a type of check, a section, a role,
// a program. They count only where the code uses them as the name of an agent.
var homonyms = []string{
	"address", "answer", "database", "delay", "exec", "ipvs", "ldirectord", "mailto", "ocf", "primary", "route", "script",
	"systemd",
}

// agentNames returns the names of the native agents, and those of the agents' folders.
func agentNames(t *testing.T) []string {
	t.Helper()
	var names []string
	registry := standard.New(standard.Options{})
	for _, name := range registry.Names() {
		if a := registry.Native(name); a != nil {
			names = append(names, name, strings.TrimPrefix(a.Metadata(config.Resource{}).Name, agents.NativePrefix))
		}
	}
	entries, err := fs.ReadDir(os.DirFS(root), "agents")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		if entry.IsDir() && !slices.Contains([]string{"standard", "internal", "examples"}, entry.Name()) {
			names = append(names, entry.Name())
		}
	}
	return names
}

func TestOnlyAgentsKnowAgents(t *testing.T) {
	names := agentNames(t)
	used := map[string]bool{}
	for _, f := range productFiles(t) {
		if !withinAny(f.path, agentFree) {
			continue
		}
		for _, known := range knownAgents(f, names) {
			i := slices.IndexFunc(agentExceptions, func(e agentException) bool {
				return withinAny(f.path, e.paths) && slices.Contains(e.known, known)
			})
			if i < 0 {
				t.Errorf("%s knows the agent %s: ask its Metadata, Resource.Describe or an optional interface instead", f.path, known)
				continue
			}
			used[agentExceptions[i].why] = true
		}
	}
	for _, e := range agentExceptions {
		if !used[e.why] {
			t.Errorf("%s no longer needs its exception (%s): remove it", e.paths, e.why)
		}
	}
}

func withinAny(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return within(name, dir) })
}

// knownAgents returns the agents' packages that a file imports, and the names that its strings have. A name counts if it
// is the whole string, a part of a path, or the agent of a word. Advice in a message may mention an agent.
func knownAgents(f sourceFile, names []string) []string {
	var known []string
	for _, imported := range f.imports() {
		// The director is no agent: it is a service of the daemon, which the agents ipvs and ldirectord start and stop.
		isDirector := within(imported, "haven/agents/ipvs/director")
		if strings.HasPrefix(imported, "haven/agents/") && imported != "haven/agents/standard" && !isDirector {
			known = append(known, imported)
		}
	}
	ast.Inspect(f.tree, func(n ast.Node) bool {
		text := stringOf(n)
		agent, _, _ := strings.Cut(text, "::")
		for part := range strings.SplitSeq(agent, "/") {
			if slices.Contains(names, part) && !slices.Contains(homonyms, part) {
				known = append(known, part)
			}
		}
		for _, value := range usedAsAgent(n) {
			if name := stringOf(value); slices.Contains(names, name) || strings.HasPrefix(name, "ocf:heartbeat:") {
				known = append(known, name)
			}
		}
		if name := agentConstant(n); name != "" {
			known = append(known, name)
		}
		_, isImport := n.(*ast.ImportSpec)
		return !isImport
	})
	slices.Sort(known)
	return slices.Compact(known)
}

// agentConstant returns the name of a constant such as config.ExecAgent, and "" for any other node.
func agentConstant(n ast.Node) string {
	selector, ok := n.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	name := types.ExprString(selector)
	if !strings.HasPrefix(name, "config.") || !strings.HasSuffix(name, "Agent") || name == "config.IsAddressAgent" {
		return ""
	}
	return name
}

// stringOf returns the value of a string literal, and "" for any other node.
func stringOf(n ast.Node) string {
	literal, ok := n.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	text, _ := strconv.Unquote(literal.Value)
	return text
}

// usedAsAgent returns the expressions that a node compares with the name of an agent, assigns to one, or looks up.
func usedAsAgent(n ast.Node) []ast.Expr {
	var parts []ast.Expr
	switch n := n.(type) {
	case *ast.BinaryExpr:
		parts = []ast.Expr{n.X, n.Y}
	case *ast.KeyValueExpr:
		parts = []ast.Expr{n.Key, n.Value}
	case *ast.AssignStmt:
		parts = slices.Concat(n.Lhs, n.Rhs)
	case *ast.CallExpr:
		parts = append([]ast.Expr{n.Fun}, n.Args...)
	case *ast.ValueSpec:
		parts = append([]ast.Expr{n.Names[0]}, n.Values...)
	case *ast.SwitchStmt:
		parts = []ast.Expr{n.Tag}
		for _, clause := range n.Body.List {
			parts = append(parts, clause.(*ast.CaseClause).List...)
		}
	}
	if !slices.ContainsFunc(parts, standsForAgent) {
		return nil
	}
	for _, part := range parts {
		if list, ok := part.(*ast.CompositeLit); ok {
			parts = append(parts, list.Elts...)
		}
	}
	return parts
}

// standsForAgent reports whether an expression is named like the name of an agent, or like a lookup in a registry.
func standsForAgent(e ast.Expr) bool {
	if selector, ok := e.(*ast.SelectorExpr); ok {
		e = selector.Sel
	}
	id, ok := e.(*ast.Ident)
	if !ok {
		return false
	}
	name := strings.TrimSuffix(strings.ToLower(id.Name), "s")
	return strings.HasSuffix(name, "agent") || name == "find" || name == "native"
}

func TestKnownAgents(t *testing.T) {
	names := []string{"exec", "drbddisk"}
	for code, want := range map[string]bool{
		`import "haven/agents/drbd/volume"`:                    true,
		`const disk = "drbddisk"`:                              true,
		`var word = "drbddisk::r0"`:                            true,
		`const commandAgent = "exec"`:                          true,
		`var b = r.Agent != "exec"`:                            true,
		`var b = slices.Contains([]string{"exec"}, r.Agent)`:   true,
		`var a = registry.Native("exec")`:                      true,
		`func f() { switch r.Agent { case "other", "exec": }}`: true,
		`var b = r.Agent == config.ExecAgent`:                  true,
		`const CheckExec = "exec"`:                             false,
		`var fix = "add drbddisk::RESOURCE to the line"`:       false,
		`import "haven/agents/standard"`:                       false,
	} {
		tree, err := parser.ParseFile(token.NewFileSet(), "", "package p\n"+code, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := knownAgents(sourceFile{tree: tree}, names); len(got) > 0 != want {
			t.Errorf("%s: found %q", code, got)
		}
	}
}

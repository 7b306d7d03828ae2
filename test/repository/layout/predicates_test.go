package layout

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// decidingPackages are the packages in cluster/internal that hold the state of the core's state machines.
var decidingPackages = []string{"step", "consensus", "local", "database", "coordinator", "status"}

// permittedWrites has the only functions that write and that a predicate may call, with the reason.
var permittedWrites = map[string]string{
	"step.Context.SurelyElapsed": "remembers the deadline, which no rule reads",
	"step.Context.MaybeElapsed":  "remembers the deadline, which no rule reads",
	"step.Context.IsDue":         "remembers the deadline, which no rule reads",

	"step.Memo[T].Get":         "fills a memo",
	"consensus.roster.current": "fills a memo",
	"local.Node.sortedGroups":  "fills a memo",

	"coordinator.Coordinator.copyWithout":  "writes to a new copy",
	"coordinator.Rules.WithState":          "writes to a new copy",
	"consensus.Member.witnessSnapshot":     "writes to a new copy",
	"database.ballot.assumeInitialPrimary": "completes a new ballot",

	"consensus.Member.seal": "ends the daemon if the key is unusable",
}

// A predicate only answers. Otherwise the order of the operands in a condition matters, and building the status can
// change a decision. See docs/internals/daemon.md.
func TestPredicatesChangeNothing(t *testing.T) {
	functions := loadCoreFunctions(t)
	predicates := 0
	for _, name := range slices.Sorted(maps.Keys(functions)) {
		if !functions[name].isPredicate {
			continue
		}
		predicates++
		if path := functions.pathToWrite(name, map[string]bool{}); path != "" {
			t.Errorf("a predicate has a side effect: %s (if it is an action, its name and comment must say so first)", path)
		}
	}
	t.Logf("checked %d predicates", predicates)
	for name := range permittedWrites {
		if functions[name] == nil {
			t.Errorf("permittedWrites lists %s, which does not exist", name)
		}
	}
	if predicates == 0 || functions.pathToWrite("coordinator.Coordinator.Decide", map[string]bool{}) == "" {
		t.Error("the analysis is broken: it finds no predicate, or no side effect of Decide")
	}
}

// coreFunction is what the analysis knows of a function, including the function literals in it.
type coreFunction struct {
	isPredicate bool
	writes      []string // the expressions that outlive the call and that it changes
	calls       []string // the functions that it mentions
}

// coreFunctions has the functions by qualifiedName.
type coreFunctions map[string]*coreFunction

// pathToWrite returns a chain of calls from a function to a write, or "". It does not enter other predicates, because
// each of them is checked by itself.
func (all coreFunctions) pathToWrite(name string, visited map[string]bool) string {
	f := all[name]
	if _, permitted := permittedWrites[name]; permitted || visited[name] {
		return ""
	}
	visited[name] = true
	if len(f.writes) > 0 {
		return name + " changes " + strings.Join(f.writes, ", ")
	}
	for _, callee := range f.calls {
		if all[callee] == nil || all[callee].isPredicate {
			continue
		}
		if path := all.pathToWrite(callee, visited); path != "" {
			return name + " → " + path
		}
	}
	return ""
}

// loadCoreFunctions analyzes decidingPackages.
func loadCoreFunctions(t *testing.T) coreFunctions {
	t.Helper()
	positions := token.NewFileSet()
	checker := types.Config{Importer: compiledPackages(t, positions)}
	functions := coreFunctions{}
	for _, name := range decidingPackages {
		files := parsePackage(t, positions, filepath.Join(root, "cluster/internal", name))
		info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
		if _, err := checker.Check("haven/cluster/internal/"+name, positions, files, info); err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			for _, decl := range file.Decls {
				if decl, ok := decl.(*ast.FuncDecl); ok {
					functions[qualifiedName(info.Defs[decl.Name].(*types.Func))] = analyzeFunction(decl, info)
				}
			}
		}
	}
	return functions
}

// compiledPackages returns an importer of the core's dependencies from the build cache.
func compiledPackages(t *testing.T, positions *token.FileSet) types.Importer {
	t.Helper()
	list, err := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", root+"/cluster").Output()
	if err != nil {
		t.Fatal(err)
	}
	archives := map[string]string{}
	for line := range strings.Lines(string(list)) {
		path, archive, _ := strings.Cut(strings.TrimSpace(line), " ")
		archives[path] = archive
	}
	return importer.ForCompiler(positions, "gc", func(path string) (io.ReadCloser, error) { return os.Open(archives[path]) })
}

// parsePackage parses the files of a folder, without its tests.
func parsePackage(t *testing.T, positions *token.FileSet, folder string) (files []*ast.File) {
	t.Helper()
	paths, err := filepath.Glob(folder + "/*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}

// qualifiedName returns a name such as coordinator.placer.place.
func qualifiedName(f *types.Func) string {
	return strings.NewReplacer("(", "", ")", "", "*", "", "haven/cluster/internal/", "").Replace(f.Origin().FullName())
}

var (
	predicateName    = regexp.MustCompile(`^(?i:is|has|may|can|must|needs|awaits|why|explain|describe)[A-Z]`)
	predicateComment = regexp.MustCompile(`^\w+ (reports|returns|explains) `)
)

// isPredicate reports whether the name of a function, or the first verb of its comment, promises only an answer. So does
// a result without any comment.
func isPredicate(decl *ast.FuncDecl) bool {
	if predicateName.MatchString(decl.Name.Name) {
		return true
	}
	if decl.Type.Results == nil || decl.Name.Name == "New" {
		return false
	}
	return decl.Doc == nil || predicateComment.MatchString(decl.Doc.Text())
}

// analyzeFunction finds the writes and calls of a function.
func analyzeFunction(decl *ast.FuncDecl, info *types.Info) *coreFunction {
	f := &coreFunction{isPredicate: isPredicate(decl)}
	created := map[types.Object]bool{}
	for node := range ast.Preorder(decl.Body) {
		if name, ok := node.(*ast.Ident); ok {
			if callee, ok := info.Uses[name].(*types.Func); ok {
				f.calls = append(f.calls, qualifiedName(callee))
			}
		}
		if name := createdBy(node); name != nil {
			created[info.ObjectOf(name)] = true
		}
		for _, target := range writtenBy(node) {
			if variable, shared := sharedThrough(target, info); shared && !created[variable] {
				f.writes = append(f.writes, types.ExprString(target))
			}
		}
	}
	return f
}

// createdBy returns the variable that a statement declares with a composite literal or its address, or nil.
func createdBy(node ast.Node) *ast.Ident {
	assignment, ok := node.(*ast.AssignStmt)
	if !ok || assignment.Tok != token.DEFINE {
		return nil
	}
	value := assignment.Rhs[0]
	if address, ok := value.(*ast.UnaryExpr); ok {
		value = address.X
	}
	if _, ok := value.(*ast.CompositeLit); !ok {
		return nil
	}
	return assignment.Lhs[0].(*ast.Ident)
}

// writtenBy returns the expressions that a statement changes.
func writtenBy(node ast.Node) []ast.Expr {
	switch node := node.(type) {
	case *ast.AssignStmt:
		return node.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{node.X}
	case *ast.CallExpr:
		if name, ok := node.Fun.(*ast.Ident); ok && (name.Name == "delete" || name.Name == "clear") {
			return []ast.Expr{&ast.IndexExpr{X: node.Args[0], Index: ast.NewIdent("_")}}
		}
	}
	return nil
}

// sharedThrough returns the variable with which an expression begins. shared means that the expression is a part of a
// value whose type is declared in cluster/internal, and is reached through a pointer, a map or a slice.
func sharedThrough(expr ast.Expr, info *types.Info) (variable types.Object, shared bool) {
	var isIndirect, isOfCore bool
	for {
		switch part := ast.Unparen(expr).(type) {
		case *ast.SelectorExpr:
			expr = part.X
		case *ast.IndexExpr:
			expr = part.X
		case *ast.StarExpr:
			expr = part.X
		case *ast.Ident:
			return info.ObjectOf(part), isIndirect && isOfCore
		default:
			return nil, isIndirect && isOfCore
		}
		container := info.TypeOf(expr)
		_, isStruct := container.Underlying().(*types.Struct)
		isIndirect = isIndirect || !isStruct
		isOfCore = isOfCore || strings.HasPrefix(strings.TrimPrefix(container.String(), "*"), "haven/cluster/internal/")
	}
}

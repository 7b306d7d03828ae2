package layout

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
)

// The status explains a placement to people by reasons and their codes. Code that acted on those would be a second
// supervisor, which the simulator does not see, and which a better explanation would break.

// executorFolders carry out the core's effects or observe the machine, and must not touch an explanation.
var executorFolders = []string{"checks", "resources", "agents", "membership"}

const (
	apiPackage       = "haven/cluster/api"
	placementPackage = "haven/cluster/placement"
	localPackage     = "haven/cluster/internal/local"
)

func TestNoExecutorDecidesByExplanations(t *testing.T) {
	program := loadProgram(t)
	checked := 0
	for name := range program.sources {
		if !withinAny(strings.TrimPrefix(name, "haven/"), executorFolders) {
			continue
		}
		checked++
		for ident, object := range program.explanationsIn(t, name, program.parse(t, name)) {
			t.Errorf("%s: %s explains the status; let the core decide, and emit an effect", program.fset.Position(ident.Pos()), object)
		}
	}
	if checked < len(executorFolders) {
		t.Fatalf("only %d packages were found", checked)
	}
}

// A node's own rules read the states in the coordinator's view. They may use reasons that come from the log.
func TestNoNodeDecidesByExplanationsInItsView(t *testing.T) {
	program := loadProgram(t)
	for ident, object := range program.explanationsIn(t, localPackage, program.parse(t, localPackage)) {
		if object.Pkg().Path() == apiPackage {
			t.Errorf("%s: %s explains the status; decide by a state or by the log", program.fset.Position(ident.Pos()), object)
		}
	}
}

func TestExplanationsAreFound(t *testing.T) {
	program := loadProgram(t)
	for expression, want := range map[string]bool{
		`len(g.Why)`:               true,
		`g.HasReason("old-line")`:  true,
		`g.AwaitsFencing()`:        true, // it reads Why through another method
		`g.IsExcludedEverywhere()`: true,
		`api.Reason{}.Excludes()`:  true,
		`placement.ReasonNeeds`:    true,
		`g.ShouldRun()`:            false,
		`api.Failure{}.Excludes()`: false,
		`api.FencingStatus{}.Why`:  false,
	} {
		source := `package p; import ("` + apiPackage + `"; "` + placementPackage + `"); var g api.GroupStatus; var _ placement.Fitness; var _ = `
		file, err := parser.ParseFile(program.fset, "", source+expression, 0)
		if err != nil {
			t.Fatal(err)
		}
		if found := program.explanationsIn(t, "p", []*ast.File{file}); (len(found) > 0) != want {
			t.Errorf("%s: found %v", expression, found)
		}
	}
}

// typedProgram checks the types of single packages against the compiled packages that they import.
type typedProgram struct {
	fset     *token.FileSet
	importer types.Importer
	sources  map[string][]string // the files of each package of this module
	readers  map[string]bool     // the full names of the API's functions that read an explanation
}

var listPackages = sync.OnceValues(func() ([]byte, error) {
	args := []string{"list", "-export", "-deps", "-f", `{{.ImportPath}} {{or .Export "none"}} {{join .GoFiles " "}}`, localPackage}
	for _, folder := range executorFolders {
		args = append(args, "./"+folder+"/...")
	}
	list := exec.Command("go", args...)
	list.Dir = root
	list.Stderr = os.Stderr
	return list.Output()
})

func loadProgram(t *testing.T) *typedProgram {
	t.Helper()
	list, err := listPackages()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	p := &typedProgram{fset: token.NewFileSet(), sources: map[string][]string{}, readers: map[string]bool{}}
	exports := map[string]string{}
	for line := range strings.Lines(string(list)) {
		fields := strings.Fields(line)
		exports[fields[0]] = fields[1]
		if within(fields[0], "haven") {
			p.sources[fields[0]] = fields[2:]
		}
	}
	p.importer = importer.ForCompiler(p.fset, "gc", func(name string) (io.ReadCloser, error) { return os.Open(exports[name]) })
	p.findReaders(t)
	return p
}

func (p *typedProgram) parse(t *testing.T, name string) (files []*ast.File) {
	t.Helper()
	for _, source := range p.sources[name] {
		file, err := parser.ParseFile(p.fset, path.Join(root, strings.TrimPrefix(name, "haven/"), source), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}

func (p *typedProgram) check(t *testing.T, name string, files []*ast.File) *types.Info {
	t.Helper()
	info := &types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	if _, err := (&types.Config{Importer: p.importer}).Check(name, p.fset, files, info); err != nil {
		t.Fatal(err)
	}
	return info
}

// findReaders finds the API's functions that read an explanation, directly or through each other.
func (p *typedProgram) findReaders(t *testing.T) {
	t.Helper()
	info := p.check(t, apiPackage, p.parse(t, apiPackage))
	var functions []*types.Func
	for _, object := range info.Defs {
		if function, ok := object.(*types.Func); ok && function.Scope() != nil {
			functions = append(functions, function)
		}
	}
	for known := -1; known < len(p.readers); {
		known = len(p.readers)
		for ident, object := range info.Uses {
			if !p.isExplanation(object) {
				continue
			}
			if i := slices.IndexFunc(functions, func(f *types.Func) bool { return f.Scope().Contains(ident.Pos()) }); i >= 0 {
				p.readers[functions[i].FullName()] = true
			}
		}
	}
}

// explanationsIn returns the names in a package that refer to explanations.
func (p *typedProgram) explanationsIn(t *testing.T, name string, files []*ast.File) map[*ast.Ident]types.Object {
	t.Helper()
	found := map[*ast.Ident]types.Object{}
	for ident, object := range p.check(t, name, files).Uses {
		if p.isExplanation(object) {
			found[ident] = object
		}
	}
	return found
}

// isExplanation reports whether an object is, contains, returns or reads a reason of a placement, or its code.
func (p *typedProgram) isExplanation(object types.Object) bool {
	function, isFunction := object.(*types.Func)
	if !isFunction {
		return isReason(object.Type())
	}
	signature := function.Signature()
	variables := slices.Collect(signature.Results().Variables())
	if signature.Recv() != nil {
		variables = append(variables, signature.Recv())
	}
	return p.readers[function.FullName()] || slices.ContainsFunc(variables, func(v *types.Var) bool { return isReason(v.Type()) })
}

// isReason reports whether a type is a reason or its code, or a collection of those.
func isReason(t types.Type) bool {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		name := t.Obj()
		return name.Pkg() != nil && name.Pkg().Path() == placementPackage && (name.Name() == "Reason" || name.Name() == "ReasonCode")
	case interface{ Elem() types.Type }:
		return isReason(t.Elem())
	}
	return false
}

package pinned

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// module is the prefix of all of Haven's import paths.
var module = strings.TrimSuffix(reflect.TypeFor[filler]().PkgPath(), "test/repository/pinned")

// risingConstants get a new value with each minor version, and are therefore not pinned.
var risingConstants = []string{"PreviousVersion", "NewestVersion"}

// Constants returns the values of those constants in the test's package whose type has the given name or, if they have
// no type of that package, whose names begin with it. Strings are quoted. There must be one.
func Constants(t testing.TB, typeOrPrefix string) (values []string) {
	t.Helper()
	for _, c := range constantsIn(t, ".") {
		name := typeName(c)
		matchesPrefix := name == "" && strings.HasPrefix(c.Name(), typeOrPrefix)
		if name == typeOrPrefix || matchesPrefix {
			values = append(values, c.Val().ExactString())
		}
	}
	if len(values) == 0 {
		t.Fatalf("this package has no constant of the type or with the prefix %s", typeOrPrefix)
	}
	return values
}

// pinConstants pins the constants of Haven's own types among named, one type per line. A constant may be
// renamed, but no value may be removed or be reassigned to another constant of the sample.
func pinConstants(t *testing.T, named map[reflect.Type]bool) {
	t.Helper()
	names := map[string][]string{} // of the types, by directory
	for typ := range named {
		if dir, ok := strings.CutPrefix(typ.PkgPath(), module); ok {
			names[dir] = append(names[dir], typ.Name())
		}
	}

	current := map[string][]string{} // Name=value, by type
	for dir, wanted := range names {
		for _, c := range constantsIn(t, filepath.Join(moduleRoot(t), dir)) {
			if slices.Contains(wanted, typeName(c)) && !slices.Contains(risingConstants, c.Name()) {
				key := filepath.Base(dir) + "." + typeName(c)
				current[key] = append(current[key], c.Name()+"="+c.Val().ExactString())
			}
		}
	}
	if len(current) == 0 {
		if Writing() {
			Remove(t, "constants.txt")
		}
		return
	}

	var lines, all []string
	for _, key := range slices.Sorted(maps.Keys(current)) {
		lines = append(lines, key+"\t"+strings.Join(current[key], "\t"))
		all = append(all, current[key]...)
	}
	for _, line := range Samples(t, "constants.txt", lines) {
		fields := strings.Split(line, "\t")
		now, ok := current[fields[0]]
		if !ok {
			now = all // the type was renamed
		}
		before := slices.DeleteFunc(fields[1:], func(pair string) bool {
			name, _, _ := strings.Cut(pair, "=")
			return slices.Contains(risingConstants, name)
		})
		reportLost(t, "constants.txt, "+fields[0], lostConstants(before, now))
	}
}

// lostConstants returns the pairs Name=value of before that have changed or are gone, unless only the name is new.
func lostConstants(before, now []string) []string {
	has := func(pairs []string, name string) bool {
		return slices.ContainsFunc(pairs, func(pair string) bool { return strings.HasPrefix(pair, name+"=") })
	}
	ofNewNames := map[string]bool{}
	for _, pair := range now {
		if name, value, _ := strings.Cut(pair, "="); !has(before, name) {
			ofNewNames[value] = true
		}
	}
	return slices.DeleteFunc(missing(before, now), func(pair string) bool {
		name, value, _ := strings.Cut(pair, "=")
		return ofNewNames[value] && !has(now, name)
	})
}

func typeName(c *types.Const) string {
	if named, ok := c.Type().(*types.Named); ok {
		return named.Obj().Name()
	}
	return ""
}

// constantsIn reads the constants of a package from its source, which is the only list of them.
func constantsIn(t testing.TB, dir string) (constants []*types.Const) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("there is no Go file in %s: %v", dir, err)
	}
	set := token.NewFileSet()
	var files []*ast.File
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(set, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}

	// Without its imports the package has type errors, but they do not affect these constants.
	checker := types.Config{IgnoreFuncBodies: true, Error: func(error) {}}
	pkg, _ := checker.Check(dir, set, files, nil)
	for _, name := range pkg.Scope().Names() {
		if c, ok := pkg.Scope().Lookup(name).(*types.Const); ok {
			constants = append(constants, c)
		}
	}
	return constants
}

// moduleRoot is the top of the repository.
func moduleRoot(t testing.TB) string {
	t.Helper()
	for dir := "."; len(dir) < 30; dir = filepath.Join(dir, "..") {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	t.Fatal("there is no go.mod above the test")
	return ""
}

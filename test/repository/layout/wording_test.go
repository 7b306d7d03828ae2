package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// readsWords lists the files that may match words, and whose words they are. Those offer nothing else.
var readsWords = map[string]string{
	"agents/database/mysql/demote.go":         "the server's list of sessions",
	"agents/database/mysql/privileges.go":     "the SQL statements that SHOW GRANTS returns",
	"agents/database/postgresql/serverlog.go": "the server's log",
	"agents/drbd/history.go":                  "the kernel's log",
	"agents/drbd/drbdtest/kernel.go":          "the arguments of drbdadm and drbdsetup",
	"agents/drbd/kernel.go":                   "drbdadm",
	"agents/drbd/status_v9.go":                "drbdsetup",
	"agents/filesystem/start.go":              "mount",
	"agents/ocf/iscsi_cache.go":               "tgtadm",
	"agents/script/script.go":                 "a script's status",
	"cmd/haven/internal/history/since.go":     "what an operator types",
	"cmd/havend/internal/jobs/period.go":      "systemd-analyze",
	"config/ldirectord/pattern.go":            "package regexp",
	"config/haventoml/load.go":                "the TOML decoder",
	"fencing/watchdog/discover.go":            "the kernel",
	"readiness/doctor/addresses.go":           "networkctl",
	"readiness/doctor/scripts.go":             "an operator's scripts",
	"agents/ipvs/director/ipvs/module.go":     "modprobe",
	"fencing/call.go":                         "fence agents",
	"readiness/internal/servicefiles/node.go": "the labels of PEM",
}

var (
	matchers     = regexp.MustCompile(`^(Contains|Has|Cut|Trim|Index|LastIndex|Replace|Split|Count|EqualFold)`)
	regexpCalls  = regexp.MustCompile(`^(Match|Find.*|ReplaceAll)String`)
	messages     = regexp.MustCompile(`^(Text|Reason|Why|Waiting|Detail|Summary|Cause|Caveat|Fix|Error)$`)
	oneWord      = regexp.MustCompile(`\pL\pL`)
	severalWords = regexp.MustCompile(`\pL\pL:? \pL\pL`)
)

// No program decides by the wording of a message, so every message can be reworded. To look for
// a name in a message is allowed: that is data.
func TestNoCodeMatchesWording(t *testing.T) {
	files := token.NewFileSet()
	packages := map[string][]*ast.File{}
	err := filepath.WalkDir("../../..", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == "../../../test" || name == "../../../scripts" || name != "../../.." && entry.IsDir() && entry.Name()[0] == '.':
			return filepath.SkipDir
		case filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		packages[filepath.Dir(name)] = append(packages[filepath.Dir(name)], file)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	needed := map[string]bool{}
	for _, pkg := range packages {
		for _, match := range wordMatches(pkg) {
			at := files.Position(match)
			name := strings.TrimPrefix(at.Filename, "../../../")
			if needed[name] = true; readsWords[name] == "" {
				t.Errorf("%s:%d matches words: use a kind, a field or errors.Is", name, at.Line)
			}
		}
	}
	for name := range readsWords {
		if !needed[name] {
			t.Errorf("%s matches no words: remove it from readsWords", name)
		}
	}
}

func TestWordMatchesAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`strings.HasPrefix(r.Reason, prefix)`:      1,
		`strings.Contains(err.Error(), "busy")`:    1,
		`strings.Cut(text, "not heard: ")`:         1,
		`pattern.MatchString(n.Text)`:              1,
		`_ = r.Text == "done"`:                     1,
		`switch why { case prefix: }`:              1,
		`strings.Contains(n.Text, n.Node+": ")`:    0,
		`strings.HasPrefix(agent, "ocf:")`:         0,
		`_ = r.Reason == "" || r.Reason == before`: 0,
	} {
		source := `package p; const prefix = "it cannot be: "; func f() { ` + code + ` }`
		file, err := parser.ParseFile(token.NewFileSet(), "", source, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(wordMatches([]*ast.File{file})); got != want {
			t.Errorf("%s: %d matches, want %d", code, got, want)
		}
	}
}

// wordMatches finds where a package compares a message with a fixed word, or any text with several.
func wordMatches(pkg []*ast.File) (found []token.Pos) {
	constants := stringConstants(pkg)
	compare := func(subject, pattern ast.Expr) {
		words := fixedText(pattern, constants)
		if severalWords.MatchString(words) || isMessage(subject) && oneWord.MatchString(words) {
			found = append(found, pattern.Pos())
		}
	}
	for _, file := range pkg {
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.BinaryExpr:
				if n.Op == token.EQL || n.Op == token.NEQ {
					compare(n.X, n.Y)
				}
			case *ast.CaseClause:
				for _, value := range n.List {
					compare(nil, value)
				}
			case *ast.CallExpr:
				f, ok := n.Fun.(*ast.SelectorExpr)
				if !ok || len(n.Args) == 0 {
					continue
				}
				if x, ok := f.X.(*ast.Ident); ok && x.Name == "strings" && len(n.Args) > 1 && matchers.MatchString(f.Sel.Name) {
					compare(n.Args[0], n.Args[1])
				} else if regexpCalls.MatchString(f.Sel.Name) && isMessage(n.Args[0]) {
					found = append(found, n.Pos())
				}
			}
		}
	}
	return found
}

// stringConstants returns the package's constants that are untyped texts. One with a type is a kind.
func stringConstants(pkg []*ast.File) map[string]string {
	constants := map[string]string{}
	for _, file := range pkg {
		for node := range ast.Preorder(file) {
			if decl, ok := node.(*ast.GenDecl); ok && decl.Tok == token.CONST {
				for _, spec := range decl.Specs {
					if v := spec.(*ast.ValueSpec); v.Type == nil && len(v.Values) == 1 {
						constants[v.Names[0].Name] = fixedText(v.Values[0], constants)
					}
				}
			}
		}
	}
	return constants
}

// fixedText returns the literals and constants of a sum of texts.
func fixedText(e ast.Expr, constants map[string]string) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.Ident:
		return constants[e.Name]
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			return fixedText(e.X, constants) + fixedText(e.Y, constants)
		}
	}
	return ""
}

func isMessage(e ast.Expr) bool {
	return e != nil && slices.ContainsFunc(slices.Collect(ast.Preorder(e)), func(n ast.Node) bool {
		field, ok := n.(*ast.SelectorExpr)
		return ok && messages.MatchString(field.Sel.Name)
	})
}

package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
)

// mutant is the core without one operand of a condition.
type mutant struct {
	id       int    // the operand's number for package probe
	file     string // with its package's name, such as state/grant.go
	function string
	operand  string // the operator or keyword, the operand's text, and a counter if the function repeats both
	line     int
}

// name identifies the mutant in lists. It outlasts edits of other conditions.
func (m *mutant) name() string { return m.file + ":" + m.function + ": " + m.operand }

// generator instruments one file.
type generator struct {
	file, source string
	positions    *token.File
	function     string // the declaration that is being visited
	firstID      int
	mutants      []*mutant
	insertions   []insertion
	names        map[string]int    // how often each name was given
	visited      map[ast.Expr]bool // the parts of the conditions found so far
}

type insertion struct {
	offset int
	text   string
}

// instrument returns the mutants of a file, numbered from firstID, and a source in which package probe can switch each on.
func instrument(file, source string, firstID int) ([]*mutant, string, error) {
	positions := token.NewFileSet()
	tree, err := parser.ParseFile(positions, file, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, "", err
	}
	g := &generator{
		file:      path.Join(path.Base(path.Dir(file)), path.Base(file)),
		source:    source,
		positions: positions.File(tree.Pos()),
		firstID:   firstID,
		names:     map[string]int{},
		visited:   map[ast.Expr]bool{},
	}
	for _, declaration := range tree.Decls {
		g.function = "var"
		ast.Inspect(declaration, g.visit)
	}
	if len(g.mutants) > 0 {
		g.insert(tree.Name.End(), `; import _probe "haven/test/core/mutants/operands/probe"`)
	}

	slices.SortStableFunc(g.insertions, func(a, b insertion) int { return cmp.Compare(a.offset, b.offset) })
	var out strings.Builder
	done := 0
	for _, next := range g.insertions {
		out.WriteString(source[done:next.offset] + next.text)
		done = next.offset
	}
	return g.mutants, out.String() + source[done:], nil
}

func (g *generator) visit(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.FuncDecl:
		g.function = n.Name.Name
		if n.Recv != nil {
			g.function = strings.TrimPrefix(g.text(n.Recv.List[0].Type), "*") + "." + g.function
		}
		g.lastReturn(n.Body)
	case *ast.IfStmt:
		g.guard("if", n.Cond)
	case *ast.SwitchStmt:
		if n.Tag != nil {
			break
		}
		for _, clause := range n.Body.List {
			for _, condition := range clause.(*ast.CaseClause).List {
				g.guard("case", condition)
			}
		}
	case *ast.BinaryExpr:
		if !g.visited[n] {
			g.chain(n, nil)
		}
	}
	return true
}

var errorCheck = regexp.MustCompile(`^(err|\w+Err) [!=]= nil$`)

// guard adds the mutant that never takes a branch, if the branch's condition is a single operand.
func (g *generator) guard(keyword string, condition ast.Expr) {
	if asChain(condition) == nil && !errorCheck.MatchString(g.text(condition)) {
		g.add(keyword, condition, token.LOR, nil)
	}
}

// lastReturn adds the mutant for the last operand of a predicate that is written with early returns:
// "if a { return false }; return b" means "!a && b".
func (g *generator) lastReturn(body *ast.BlockStmt) {
	result := finalResult(body)
	if result == nil || asChain(result) != nil || g.text(result) == "true" || g.text(result) == "false" {
		return
	}
	for _, statement := range slices.Backward(body.List) {
		guard, ok := statement.(*ast.IfStmt)
		if !ok || finalResult(guard.Body) == nil {
			continue
		}
		switch g.text(finalResult(guard.Body)) {
		case "false":
			g.add("return", result, token.LAND, nil)
			return
		case "true":
			g.add("return", result, token.LOR, nil)
			return
		}
	}
}

// finalResult returns the single value that a block's last statement returns, or nil.
func finalResult(block *ast.BlockStmt) ast.Expr {
	if len(block.List) == 0 {
		return nil
	}
	last, ok := block.List[len(block.List)-1].(*ast.ReturnStmt)
	if !ok || len(last.Results) != 1 {
		return nil
	}
	return last.Results[0]
}

// asChain returns the && or || expression that e is, apart from parentheses and negations, or nil.
func asChain(e ast.Expr) *ast.BinaryExpr {
	switch e := ast.Unparen(e).(type) {
	case *ast.UnaryExpr:
		return asChain(e.X)
	case *ast.BinaryExpr:
		if e.Op == token.LAND || e.Op == token.LOR {
			return e
		}
	}
	return nil
}

// chain adds a mutant for each operand of e, if e has any. The conditions in outer hold if a change of e's value
// changes the value of the expression around e.
func (g *generator) chain(e ast.Expr, outer []string) {
	root := asChain(e)
	if root == nil {
		return
	}
	operands := g.flatten(root, root.Op)
	negation := ""
	if root.Op == token.LOR {
		negation = "!"
	}
	for i, operand := range operands {
		var differs []string
		for _, later := range operands[i+1:] {
			differs = append(differs, negation+"("+g.text(later)+")")
		}
		g.add(root.Op.String(), operand, root.Op, append(differs, outer...))
	}
}

// flatten returns the operands that op joins in e.
func (g *generator) flatten(e ast.Expr, op token.Token) []ast.Expr {
	binary, ok := ast.Unparen(e).(*ast.BinaryExpr)
	if !ok || binary.Op != op {
		return []ast.Expr{e}
	}
	g.visited[binary] = true
	return append(g.flatten(binary.X, op), g.flatten(binary.Y, op)...)
}

// action matches calls that change the core, so that probe.Exactly must not try them. A missing name costs time: the
// tests that the call disturbs are watched again with probe.Roughly.
var action = regexp.MustCompile(`\.(accept|admit|decide|elect|follow|keep|propose|stop|try|wait)[A-Z]\w*\(|\.yield\(`)

// add adds the mutant that takes an operand of && for true, or one of || for false. The mutant still evaluates the
// operand, so it behaves like the real core for as long as the operand is not decisive.
func (g *generator) add(label string, operand ast.Expr, op token.Token, differs []string) {
	m := &mutant{
		id:       g.firstID + len(g.mutants),
		file:     g.file,
		function: g.function,
		operand:  label + " " + strings.Join(strings.Fields(g.text(operand)), " "),
		line:     g.positions.Line(operand.Pos()),
	}
	g.names[m.name()]++
	if n := g.names[m.name()]; n > 1 {
		m.operand += fmt.Sprintf(" #%d", n)
	}
	g.mutants = append(g.mutants, m)

	harmless := differs
	if i := slices.IndexFunc(differs, action.MatchString); i >= 0 {
		harmless = differs[:i]
	}
	joint := "|| "
	if op == token.LOR {
		joint = "&& !"
	}
	g.insert(operand.Pos(), "((")
	g.chain(operand, differs)
	// The line directive keeps the compiler's errors and a panic's stack true to the source.
	g.insert(operand.End(), fmt.Sprintf(") %s(_probe.Active[%d] && _probe.Ignores(%[2]d, func() bool { return %s })) /*line :%d:1*/)",
		joint, m.id, cmp.Or(strings.Join(harmless, " && "), "true"), g.positions.Line(operand.End())))
}

func (g *generator) insert(at token.Pos, text string) {
	g.insertions = append(g.insertions, insertion{g.positions.Offset(at), text})
}

func (g *generator) text(n ast.Node) string {
	return g.source[g.positions.Offset(n.Pos()):g.positions.Offset(n.End())]
}

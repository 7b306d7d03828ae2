package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// hole stands for a value that the program inserts into a text.
const hole = "\x00"

// message is a text of the product, with the values for its holes.
type message struct {
	text   string
	values []ast.Expr // nil for a number
}

// concatenation returns the message that a chain of + builds.
func concatenation(e ast.Expr) message {
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		left, right := concatenation(sum.X), concatenation(sum.Y)
		return message{left.text + right.text, slices.Concat(left.values, right.values)}
	}
	if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		return message{text: strings.ReplaceAll(stringOf(literal), hole, "")}
	}
	return message{hole, []ast.Expr{e}}
}

var verbOrHole = regexp.MustCompile(`%%|%(?:\[(\d+)\])?[+#.\d]*([a-z])|` + hole)

// formatted returns the message that results if m is the format for the given arguments.
func (m message) formatted(args []ast.Expr) message {
	var values []ast.Expr
	next := 0
	text := verbOrHole.ReplaceAllStringFunc(m.text, func(verb string) string {
		parts := verbOrHole.FindStringSubmatch(verb)
		if index, err := strconv.Atoi(parts[1]); err == nil {
			next = index - 1
		}
		switch {
		case verb == "%%":
			return "%"
		case verb == hole:
			values = append(values, m.values[0])
			m.values = m.values[1:]
			return hole
		case parts[2] == "d", parts[2] == "o":
			values = append(values, nil)
		case next < len(args):
			values = append(values, args[next])
		default:
			values = append(values, ast.NewIdent(verb)) // the arguments are elsewhere
		}
		next++
		return hole
	})
	return message{text, values}
}

// messagesIn returns the texts within a declaration.
func messagesIn(declaration ast.Node) []message {
	var messages []message
	arguments := map[ast.Node][]ast.Expr{} // what follows an argument of a call
	isPart := map[ast.Node]bool{}
	ast.Inspect(declaration, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			for i, argument := range n.Args {
				arguments[argument] = n.Args[i+1:]
			}
		case *ast.BinaryExpr, *ast.BasicLit:
			if !isPart[n] {
				messages = append(messages, concatenation(n.(ast.Expr)).formatted(arguments[n]))
			}
			if sum, ok := n.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
				isPart[sum.X] = true
				isPart[sum.Y] = true
			}
		}
		return true
	})
	return messages
}

// programs are those whose command lines Haven prints or runs.
const programs = `haven|systemctl|journalctl|networkctl|nmcli|drbdadm|drbdsetup|exportfs|pcs|crm|crm_\w+|cibadmin|ipvsadm|` +
	`ip (?:-\w+|addr\w*|link|route|rule)|ssh|scp|chmod|chown|chgrp|mkdir|rm|mv|cp|ln|ls|cat|sed|grep|touch|(?:install|mount|find) -\w+|` +
	`umount|e2fsck|tune2fs|xfs_\w+|wipefs|blkid|lsblk|fuser|sysctl|modprobe|apt|apt-get|dnf|useradd|usermod|groupadd|groupmod|sudo|` +
	`runuser|psql|pg_ctl\w*|lvchange|vgchange|lvextend|docker|podman|nft|iptables|firewall-cmd|ufw|restorecon|semanage|sg_persist|` +
	`tgtadm|targetcli|update-rc\.d`

var (
	commandStart = regexp.MustCompile("(?:^|[\\s(`])(?:" + programs + ") ")
	// commandEnd matches the punctuation or the English word with which a sentence goes on after a command.
	commandEnd = regexp.MustCompile("[`\n()]|[;,:.](?:\\s|$)| (?:on|to|and|or|in|as|is|for|there|first|shows|says|has|of|at|if|while) ")
)

// operands returns the values that a message inserts into command lines. Names of nodes are always plain words.
func (m message) operands() []ast.Expr {
	var operands []ast.Expr
	for _, start := range commandStart.FindAllStringIndex(m.text, -1) {
		command := m.text[start[0]+1:]
		if end := commandEnd.FindStringIndex(command); end != nil {
			command = command[:end[0]]
		}
		if !strings.Contains(m.text[start[0]:][:1]+command, "haven node ") {
			first := strings.Count(m.text[:start[0]+1], hole)
			operands = append(operands, m.values[first:first+strings.Count(command, hole)]...)
		}
	}
	return operands
}

// isQuoted reports whether a value is a number, a literal or a result of phrase.Shell, directly or through a variable of
// the declaration.
func isQuoted(value ast.Expr, declaration ast.Node) bool {
	switch value := value.(type) {
	case nil, *ast.BasicLit:
		return true
	case *ast.CallExpr:
		function := types.ExprString(value.Fun)
		return function == "phrase.Shell" || function == "diag.Own" && isQuoted(value.Args[0], declaration)
	case *ast.Ident:
		assigned := assignedTo(value.Name, declaration)
		isUnquoted := func(e ast.Expr) bool { return !isQuoted(e, &ast.BlockStmt{}) }
		return len(assigned) > 0 && !slices.ContainsFunc(assigned, isUnquoted)
	}
	return false
}

// assignedTo returns the values that a declaration assigns to a variable.
func assignedTo(name string, declaration ast.Node) []ast.Expr {
	var values []ast.Expr
	ast.Inspect(declaration, func(n ast.Node) bool {
		if assignment, ok := n.(*ast.AssignStmt); ok {
			for i, left := range assignment.Lhs {
				if types.ExprString(left) == name {
					values = append(values, assignment.Rhs[min(i, len(assignment.Rhs)-1)])
				}
			}
		}
		return true
	})
	return values
}

// unquotedOperands returns the values that a file inserts into command lines without quoting them.
func unquotedOperands(file *ast.File) []ast.Expr {
	var unquoted []ast.Expr
	for _, declaration := range file.Decls {
		for _, m := range messagesIn(declaration) {
			unquoted = append(unquoted, slices.DeleteFunc(m.operands(), func(e ast.Expr) bool { return isQuoted(e, declaration) })...)
		}
	}
	return unquoted
}

// ownOperands lists, by file, the values in command lines that are no user's text, or that are quoted elsewhere.
var ownOperands = map[string][]string{
	"agents/database/mysql/settings.go": {"recopy"},
	"agents/drbd/volume/file.go":        {"%[1]s"},
	"agents/drbd/standby.go":            {"command"},
	"cluster/api/verbs.go":              {"pattern"},
	"convert/changeover/addresses.go":   {"sshTarget(n.Name)", "show", "file", "strings.Join(c.examples, `\"' -e '\"`)"},
	"convert/changeover/steps.go": {
		"sshTarget(first)", "sshTarget(n)", "sshTarget(n.Name)", "ConfigFile", "keyFile", "remote", "a.IP", "bits", "label",
	},
	"cmd/haven/internal/configure/group.go": {"cli.Name(cmd)"},
	"convert/heartbeat/plan.go":             {"resourcesFile", "file", "backup"},
	"convert/keepalived/plan.go": {
		"dropIn", "dropInContent", "parkedAddressesFile", "stop", "family", `strings.Join(h.markers, "/' -e ' ")`,
	},
	"convert/pacemaker/plan.go":                  {"corosyncUnits(c.corosync)", "handlers", "n", "%.p"},
	"convert/pacemaker/define_resources.go":      {"constraintIDs"},
	"cmd/haven/internal/database/database.go":    {"db.cluster.Nodes[0].Name"},
	"cmd/haven/internal/doctor/report.go":        {"version.Full()"},
	"cmd/haven/internal/key/key.go":              {"defaultKey"},
	"cmd/havend/internal/configurator/reload.go": {"r.Caveat"},
}

// People paste the commands in Haven's messages into a root shell, and a name such as r&d;id is valid.
func TestListedCommandsQuoteTheirOperands(t *testing.T) {
	for _, f := range productFiles(t) {
		for _, operand := range unquotedOperands(f.tree) {
			if value := types.ExprString(operand); !slices.Contains(ownOperands[f.path], value) {
				t.Errorf("%s inserts %s into a command line: write phrase.Shell(%[2]s), or add it to ownOperands", f.path, value)
			}
		}
	}
}

func TestUnquotedOperandsAreFound(t *testing.T) {
	for code, want := range map[string]int{
		`_ = "then: haven resource cleanup " + g`:                                1,
		`_ = "then: haven resource cleanup " + phrase.Shell(g)`:                  0,
		`fail(code, "%s is down; run haven resource move %[1]s %s", g, node)`:    2,
		`fail("%s: %d; "+"run chmod 600 %s on %s", g, 1, phrase.Shell(path), n)`: 0,
		`const format = "see systemctl status %s"`:                               1,
		`q := phrase.Shell(g); _ = "haven drill " + q`:                           0,
		`q := phrase.Shell(g); q = g; _ = "haven drill " + q`:                    1,
		`_ = "haven node ready " + node + "; then haven resource cleanup " + g`:  1,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := unquotedOperands(file); len(got) != want {
			t.Errorf("%s: found %d operands, want %d", code, len(got), want)
		}
	}
}

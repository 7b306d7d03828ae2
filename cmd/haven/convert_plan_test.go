package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/internal/convert"
)

// planInputs are files that make the converters print their rarer steps.
var planInputs = map[string]string{
	"k.conf": `global_defs {
  vrrp_strict
}
vrrp_instance one {
  interface eth0
  use_vmac
  @n1 priority 100
  @n2 priority 90
  virtual_ipaddress {
    10.0.0.100/24
  }
  virtual_routes {
    10.9.0.0/16 via 10.0.0.1
    blackhole 10.8.0.0/16
  }
  virtual_rules {
    from 10.0.0.100 table 7
  }
  notify_master /opt/elsewhere.sh
}
vrrp_instance two {
  interface eth0
  virtual_router_id 2
  @n1 priority 90
  @n2 priority 100
  virtual_ipaddress {
    fd00::100/64
  }
}
`,
	"ha.cf": "bcast eth0\nnode n1 n2\nauto_failback on\nrespawn hacluster /usr/lib/heartbeat/dopd\nrespawn nobody /opt/watch\n",
	"haresources": "n1 drbddisk::r0 Filesystem::/dev/drbd0::/srv::ext4 10.0.0.100 IPv6addr::fd00::100/64 nfs-kernel-server\n" +
		"n2 IPaddr2::10.0.0.101/24 ldirectord::ldirectord.cf\n",
	"ldirectord.cf": "virtual=10.0.0.101:80\n    real=10.0.0.31:80 gate\n",
}

// Every plan runs the preflight before its first impact, and none of its commands hides a failure.
func TestPlansHideNoFailure(t *testing.T) {
	dir := t.TempDir()
	for name, text := range planInputs {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	glob := func(pattern string) []string {
		paths, err := filepath.Glob(pattern)
		if err != nil || len(paths) == 0 {
			t.Fatalf("there is no sample %s: %v", pattern, err)
		}
		return paths
	}
	conversions := [][]string{{"heartbeat", dir}, {"keepalived", "n1=" + dir + "/k.conf", "n2=" + dir + "/k.conf"}}
	for _, pair := range glob("../../convert/keepalived/testdata/*") {
		conversions = append(conversions, append([]string{"keepalived"}, glob(pair+"/*.conf")...))
	}
	for _, cib := range glob("../../convert/pacemaker/testdata/*.xml") {
		conversions = append(conversions, []string{"pacemaker", cib}, []string{"pacemaker", cib, filepath.Dir(cib) + "/two.conf"})
	}

	for _, args := range conversions {
		var out, said bytes.Buffer
		var made convert.Conversion
		new(clitest.Fixture).Run(t, &out, &said, append([]string{"--json", "convert"}, args...)...)
		if err := json.Unmarshal(out.Bytes(), &made); err != nil || len(made.Plan.Steps) == 0 {
			t.Errorf("%s: no plan: %s%s", args, &out, &said)
		}
		checked := false
		for _, step := range slices.Concat(made.Plan.Steps, made.Plan.Rollback) {
			if step.Impact != "" && !checked {
				t.Errorf("%s: %q comes before the preflight", args, step.Description)
			}
			for _, command := range step.Commands {
				checked = checked || strings.HasPrefix(command, "haven convert preflight "+args[0])
				if why := hiddenFailure(command, false); why != "" {
					t.Errorf("%s: %s in: %s", args, why, command)
				}
			}
		}
	}
}

func TestHiddenFailuresAreFound(t *testing.T) {
	for _, command := range []string{
		"a || true", "a 2>/dev/null || :", "a; b", "a | b", "a &", "! a", "! a | grep x", "a | grep x || b", "if a; then b; fi",
		"for x in 1 2; do a; done", "a | while read x; do b; done", `[ "$(a)" = x ] || b`, "[ -e x ] || { a; b; }",
		"sh -c 'a; b'", "ssh n2 'a || true'", `c='a; b' && sh -c "$c"`, "bash -eo pipefail -c 'a && b; c'",
	} {
		if hiddenFailure(command, false) == "" {
			t.Errorf("%s is accepted", command)
		}
	}
}

// hiddenFailure returns the construct by which shell code can exit with 0 although a part has failed, or "".
// errexit means that the code is in a changeover.Script.
func hiddenFailure(code string, errexit bool) (why string) {
	file, err := syntax.NewParser().Parse(strings.NewReader(code), "")
	if err != nil {
		return err.Error()
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		if loop, ok := node.(*syntax.WhileClause); ok && loop.Until {
			return false // it waits for a success
		}
		if why == "" {
			why = hiddenByNode(node, errexit)
		}
		return true
	})
	return why
}

func hiddenByNode(node syntax.Node, errexit bool) string {
	for _, list := range statementLists(node) {
		if len(list) > 1 && !errexit && !alwaysFails(list[len(list)-1]) {
			return "a list"
		}
	}
	switch n := node.(type) {
	case *syntax.Stmt:
		if n.Background || n.Negated && !isTest(n) {
			return "& or !"
		}
	case *syntax.IfClause:
		examinesError := n.Else != nil && program(n.Else.Then[0]) == "echo|grep"
		if len(n.Cond) > 0 && !isTest(n.Cond[0]) && !examinesError {
			return "a condition that is no test"
		}
	case *syntax.ForClause:
		if !errexit && !exitsOnFailure(n.Do[0]) {
			return "a loop"
		}
	case *syntax.WhileClause:
		if !errexit {
			return "a loop"
		}
	case *syntax.BinaryCmd:
		switch {
		case n.Op == syntax.OrStmt && !isTest(n.X) && !alwaysFails(n.Y) && program(n.Y) != "echo|grep": // that examines the error
			return "||"
		case n.Op == syntax.AndStmt && errexit:
			return "&& under set -e"
		case n.Op == syntax.Pipe && !errexit && program(n.Y) != "grep": // grep fails without input
			return "a pipeline"
		}
	case *syntax.CallExpr:
		return hiddenByCall(n)
	}
	return ""
}

func hiddenByCall(call *syntax.CallExpr) string {
	var words []string
	for _, arg := range call.Args {
		for node := range syntax.Preorder(arg) {
			if sub, ok := node.(*syntax.CmdSubst); ok && program(sub.Stmts[0]) != "command" {
				return "a command substitution outside an assignment"
			}
		}
		words = append(words, literal(arg))
	}
	switch {
	case len(call.Assigns) > 0 && call.Assigns[0].Name.Value == "c": // see changeover.OnAllNodes
		return hiddenFailure(literal(call.Assigns[0].Value), false)
	case slices.Contains(words, "sh"), slices.Contains(words, "bash"), slices.Contains(words, "ssh"):
		return hiddenFailure(words[len(words)-1], slices.Contains(words, "pipefail"))
	}
	return ""
}

func literal(word *syntax.Word) string {
	fields, _ := expand.Fields(nil, word)
	return strings.Join(fields, " ")
}

func statementLists(node syntax.Node) [][]*syntax.Stmt {
	switch n := node.(type) {
	case *syntax.File:
		return [][]*syntax.Stmt{n.Stmts}
	case *syntax.Block:
		return [][]*syntax.Stmt{n.Stmts}
	case *syntax.Subshell:
		return [][]*syntax.Stmt{n.Stmts}
	case *syntax.CmdSubst:
		return [][]*syntax.Stmt{n.Stmts}
	case *syntax.CaseItem:
		return [][]*syntax.Stmt{n.Stmts}
	case *syntax.ForClause:
		return [][]*syntax.Stmt{n.Do}
	case *syntax.IfClause:
		return [][]*syntax.Stmt{n.Cond, n.Then}
	}
	return nil
}

// program returns the name of a simple command, or the first and the last of a pipeline, as in "echo|grep".
func program(s *syntax.Stmt) string {
	switch cmd := s.Cmd.(type) {
	case *syntax.CallExpr:
		if len(cmd.Args) > 0 {
			return cmd.Args[0].Lit()
		}
	case *syntax.BinaryCmd:
		if cmd.Op == syntax.Pipe {
			first, _, _ := strings.Cut(program(cmd.X), "|")
			return first + "|" + program(cmd.Y)
		}
	}
	return ""
}

// isTest reports whether a statement's exit code is an answer rather than a failure.
func isTest(s *syntax.Stmt) bool {
	return slices.Contains([]string{"[", "test", "command", "getent", "grep", "echo|grep"}, program(s))
}

func alwaysFails(s *syntax.Stmt) bool {
	if block, ok := s.Cmd.(*syntax.Block); ok {
		return alwaysFails(block.Stmts[len(block.Stmts)-1])
	}
	return program(s) == "false" || program(s) == "exit"
}

func exitsOnFailure(s *syntax.Stmt) bool {
	or, ok := s.Cmd.(*syntax.BinaryCmd)
	return ok && or.Op == syntax.OrStmt && program(or.Y) == "exit"
}

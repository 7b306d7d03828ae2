package keepalived

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"haven/config"
)

// nativeCommands are the commands that mean exactly what a native check means. Each pattern matches a whole command,
// and captures a process, a unit, or a host and perhaps a port.
var nativeCommands = []struct {
	kind    config.CheckType
	pattern *regexp.Regexp
}{
	{config.CheckProcess, regexp.MustCompile(`^(?:killall (?:-q )?(?:-0|-s ?0)|pidof(?: -[sq])?|pgrep -x) (\w[\w.-]*)$`)},
	{config.CheckUnit, regexp.MustCompile(`^systemctl (?:-q |--quiet )?is-active (?:-q |--quiet )?(\w[\w@.-]*)(?: -q| --quiet)?$`)},
	{config.CheckTCP, regexp.MustCompile(`^nc (?:-v |-w ?\d+ )*-v?zv? (?:-v |-w ?\d+ )*([\w.:]+) (\d+)$`)},
	{config.CheckTCP, regexp.MustCompile(`^(?:: |echo |true |exec )?/dev/tcp/([\w.:]+)/(\d+)$`)},
	{config.CheckPing, regexp.MustCompile(`^ping6? (?:-[qn] |-[wW] ?\d+ )*-c ?1 (?:-[qn] |-[wW] ?\d+ )*([\w.:]+)$`)},
}

// native returns the native check for a program that is one such command and nothing else.
func (p *program) native() (config.ServiceCheck, bool) {
	words := p.argv
	for range 2 { // sh -c "bash -c '…'" has two
		if s := scriptOf(words, p.place.File); s != nil && s.shell != nil {
			words = s.shell.onlyCommand()
		}
	}
	if len(words) > 0 && words[0] == "/usr/bin/env" {
		words = words[1:]
	}
	if len(words) == 0 || slices.ContainsFunc(words, func(w string) bool { return strings.Contains(w, " ") || isKeepalived(w) }) {
		return config.ServiceCheck{}, false
	}
	text := systemDirectory.ReplaceAllString(strings.Join(words, " "), "")
	for _, n := range nativeCommands {
		if m := n.pattern.FindStringSubmatch(text); m != nil {
			return nativeCheck(n.kind, m[1:])
		}
	}
	return config.ServiceCheck{}, false
}

var systemDirectory = regexp.MustCompile(`^(?:/usr)?/s?bin/`)

func nativeCheck(kind config.CheckType, found []string) (config.ServiceCheck, bool) {
	c := newLocalCheck(kind)
	if kind == config.CheckProcess || kind == config.CheckUnit {
		c.Subject = found[0]
		return c, true
	}
	if found[0] != "localhost" && found[0] != "127.0.0.1" {
		var err error
		c.Address, err = netip.ParseAddr(found[0])
		if err != nil || c.Address.IsUnspecified() {
			return c, false // Haven does not look names up
		}
	}
	if kind == config.CheckPing {
		return c, true
	}
	c.Port, _ = strconv.Atoi(found[1])
	return c, c.Port > 0 && c.Port < 65536
}

// onlyCommand returns the command of a script that does nothing but run it and end with its result, or nil.
func (s *shell) onlyCommand() []string {
	stmts := s.tree.Stmts
	if len(stmts) == 2 && s.isCommand(stmts[1], "exit", "$?") {
		stmts = stmts[:1]
	}
	if len(stmts) != 1 {
		return nil
	}

	stmt := s.trimExit(stmts[0], syntax.OrStmt, "1")
	stmt = s.trimExit(stmt, syntax.AndStmt, "0")
	words, known := s.words(stmt)
	onlyRedirects := stmt.Cmd == nil
	if !known && !onlyRedirects {
		return nil
	}
	if stmt.Negated || stmt.Background {
		return nil
	}
	for _, r := range stmt.Redirs {
		switch target, _ := s.word(r.Word); {
		case strings.HasPrefix(target, "/dev/tcp/"):
			words = append(words, target)
		case target != "/dev/null" && r.Op != syntax.DplOut:
			return nil
		}
	}
	return words
}

// trimExit removes "|| exit 1" or "&& exit 0" from the end of a statement.
func (s *shell) trimExit(stmt *syntax.Stmt, operator syntax.BinCmdOperator, code string) *syntax.Stmt {
	if b, ok := stmt.Cmd.(*syntax.BinaryCmd); ok && b.Op == operator && s.isCommand(b.Y, "exit", code) {
		return b.X
	}
	return stmt
}

func (s *shell) isCommand(stmt *syntax.Stmt, words ...string) bool {
	own, _ := s.words(stmt)
	return slices.Equal(own, words)
}

package keepalived

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// state is the state of a VRRP instance, as keepalived passes it to a notify script.
type state string

const (
	master   state = "MASTER"
	backup   state = "BACKUP"
	faulty   state = "FAULT"
	stopping state = "STOP"
	// leaving is not a keepalived state: the node releases the addresses, for whatever reason.
	leaving state = "leaving"
)

// notifier is a program that runs when an instance enters a state.
type notifier struct {
	*program
	state        state
	getsPriority bool // as its last argument
}

// readsPriority matches a script that may look beyond its first three arguments.
var readsPriority = regexp.MustCompile(`\$\{?[4-9@*#!]|\bshift\b|\bgetopts\b|(?i:argv)|\bfor +\w+ *(;|\n|do)`)

// readNotifiers reads the notify scripts of a vrrp_instance, or of a vrrp_sync_group, whose priority is 0.
func (r *reader) readNotifiers(s *statement, priority int) (all []notifier) {
	kind := "INSTANCE"
	if priority == 0 {
		kind = "GROUP"
	}
	general := r.readProgram(r.firstOnly(s, "notify"), nil)
	for _, to := range []state{master, backup, faulty, stopping} {
		if p := r.readProgram(r.firstOnly(s, "notify_"+strings.ToLower(string(to))), nil); p != nil {
			all = append(all, notifier{program: p, state: to})
		}
		if general == nil || to == stopping && kind == "GROUP" {
			continue
		}
		p := *general
		args := []string{kind, s.word(1), string(to), strconv.Itoa(priority)}
		if p.shell {
			p.argv = []string{p.argv[0], "-c", p.argv[2] + " " + phrase.Shell(args...)}
		} else {
			p.argv = slices.Concat(p.argv, args)
		}
		all = append(all, notifier{program: &p, state: to, getsPriority: !p.shell})
	}
	return all
}

// firstOnly returns the first statement with the keyword, and warns about the others, which keepalived ignores.
func (r *reader) firstOnly(s *statement, keyword string) *statement {
	all := s.all(keyword)
	if len(all) == 0 {
		return nil
	}
	for _, other := range all[1:] {
		r.warn(other.place, fmt.Sprintf("keepalived runs only the first %s of a block: %s is omitted", keyword,
			other.text()), "")
	}
	return all[0]
}

// notifiers returns what the group's instances run on a node when they come into these states.
func (g *group) notifiers(node string, states ...state) (all []notifier) {
	for _, to := range states {
		for _, i := range g.instancesOn(node) {
			all = append(all, slices.DeleteFunc(slices.Clone(i.notifiers), func(n notifier) bool { return n.state != to })...)
		}
	}
	return all
}

// convertHooks converts what the group's instances run when their state changes.
func (r *reader) convertHooks(g *group, nodes []candidate) config.GroupHooks {
	var h config.GroupHooks
	var sleeps time.Duration
	for _, c := range nodes {
		for _, n := range g.notifiers(c.node, master, backup, faulty, stopping, leaving) {
			sleeps = max(sleeps, r.totalSleep(n.program))
			if h.User != "" && h.User != n.user {
				h.User = "root"
			} else {
				h.User = n.user
			}
		}
	}

	h.Start = r.buildHook(g, nodes, h.User, master)
	h.Stop = r.buildHook(g, nodes, h.User, leaving)
	h.Standby = r.buildHook(g, nodes, h.User, backup)
	h.Failed = r.buildHook(g, nodes, h.User, faulty)
	h.Shutdown = r.buildHook(g, nodes, h.User, stopping)
	if !h.Any() {
		return config.GroupHooks{}
	}
	if h.User == "root" {
		h.User = ""
	}
	if sleeps > config.DefaultHookTimeout/3 {
		h.Timeout = min(config.DefaultHookTimeout+sleeps, time.Hour).Round(time.Second)
	}
	what := "notify scripts become hooks. They run one at a time, and are killed after " + config.FormatDuration(h.EffectiveTimeout())
	if h.Failed != nil {
		what += ". If a node loses its link while the other nodes are shut down, it runs no hook"
	}
	r.warn(problem.Place{}, what, "")
	return h
}

// buildHook returns the command that runs each node's programs for a state, in turn.
func (r *reader) buildHook(g *group, nodes []candidate, user string, to state) []string {
	var cases, lines []string
	var first [][]string
	for _, c := range nodes {
		var own [][]string
		for k, n := range g.notifiers(c.node, to) {
			argv := n.commandFor(user)
			if n.getsPriority && k < len(first) && differOnlyInLast(first[k], argv) {
				r.warnFixedPriority(n.program, nodes[0].node)
				argv = first[k]
			}
			own = append(own, argv)
		}
		if lines == nil {
			first = own
		}
		lines = append(lines, joinCommands(own))
		if len(own) > 0 {
			cases = append(cases, fmt.Sprintf("%s) %s;;", phrase.Shell(c.node), joinCommands(own)))
		}
	}
	switch {
	case len(slices.Compact(lines)) > 1:
		return inShell(fmt.Sprintf("case $HAVEN_NODE in %s esac", strings.Join(cases, " ")))
	case len(first) == 0:
		return nil
	case len(first) == 1:
		return first[0]
	}
	return inShell(joinCommands(first))
}

// differOnlyInLast reports whether two commands differ in their last argument, and in no other.
func differOnlyInLast(a, b []string) bool {
	last := len(a) - 1
	return len(a) == len(b) && slices.Equal(a[:last], b[:last]) && a[last] != b[last]
}

// warnFixedPriority warns that a notify script gets one node's priority on all nodes, unless the script is known not to
// read the priority.
func (r *reader) warnFixedPriority(p *program, node string) {
	texts := r.scriptTexts(p)
	if len(texts) == 0 || slices.ContainsFunc(texts, readsPriority.MatchString) {
		r.warn(p.place, fmt.Sprintf("on every node, the notify script gets the priority of %s as its last argument", node),
			"if the script uses the priority to tell the nodes apart, use $HAVEN_NODE instead")
	}
}

// commandFor returns the command that runs a program in a hook that runs as user.
func (p *program) commandFor(user string) []string {
	if p.user != user {
		return append([]string{"/usr/bin/env", "runuser", "-u", p.user, "--"}, p.argv...)
	}
	return p.argv
}

// joinCommands returns a line that runs all commands, whether they succeed or not.
func joinCommands(commands [][]string) string {
	var lines []string
	for _, argv := range commands {
		if argv[0] == "/usr/bin/env" {
			argv = argv[1:]
		}
		lines = append(lines, phrase.Shell(argv...))
	}
	return strings.Join(lines, "; ")
}

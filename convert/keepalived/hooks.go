package keepalived

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/internal/process"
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
	state state
	// ignoresPriority is true if its last argument is the priority, and it never reads that.
	ignoresPriority bool
}

// readsPriority matches a script that may look beyond its first three arguments.
var readsPriority = regexp.MustCompile(`\$\{?[4-9@*#!]|\bshift\b|\bgetopts\b|\bfor +\w+ *(;|\n|do)`)

// readNotifiers reads the notify scripts of a vrrp_instance, or of a vrrp_sync_group, whose priority is 0.
func (r *reader) readNotifiers(s *statement, priority int) (all []notifier) {
	kind := "INSTANCE"
	if priority == 0 {
		kind = "GROUP"
	}
	general := r.readProgram(r.firstOnly(s, "notify"))
	for _, to := range []state{master, backup, faulty, stopping} {
		if p := r.readProgram(r.firstOnly(s, "notify_"+strings.ToLower(string(to)))); p != nil {
			all = append(all, notifier{program: p, state: to})
		}
		if general == nil || to == stopping && kind == "GROUP" {
			continue
		}
		p := *general
		args := []string{kind, s.word(1), string(to), strconv.Itoa(priority)}
		text := scriptOf(p.argv, p.place.File)
		p.argv = slices.Concat(p.argv, args)
		if text != nil && text.path == "" {
			p.argv = slices.Clone(general.argv)
			p.argv[text.words-1] += " " + process.Quote(args...)
		}
		isShellFile := text != nil && text.path != "" && text.shell != nil
		ignores := isShellFile && !readsPriority.MatchString(text.text)
		all = append(all, notifier{program: &p, state: to, ignoresPriority: ignores})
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
			sleeps = max(sleeps, n.totalSleep())
			if h.User != "" && h.User != n.user {
				h.User = "root"
			} else {
				h.User = n.user
			}
		}
	}

	// Where a check stopped keepalived, notify_stop ran.
	stops := slices.ContainsFunc(nodes, func(c candidate) bool { return slices.ContainsFunc(c.tracks, func(t track) bool { return t.stops }) })
	failed := []state{faulty}
	if stops {
		failed = append(failed, stopping)
	}
	h.Start = r.buildHook(g, nodes, h.User, master)
	h.Stop = r.buildHook(g, nodes, h.User, leaving)
	h.Standby = r.buildHook(g, nodes, h.User, backup)
	h.Failed = r.buildHook(g, nodes, h.User, failed...)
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
	r.warn(config.Place{}, fmt.Sprintf("notify scripts become hooks. They run one at a time, and are killed after %s",
		config.FormatDuration(h.EffectiveTimeout())), "")
	return h
}

// buildHook returns the command that runs each node's programs for these states, in turn.
func (r *reader) buildHook(g *group, nodes []candidate, user string, states ...state) []string {
	var cases, lines []string
	var first [][]string
	for _, c := range nodes {
		var own [][]string
		for k, n := range g.notifiers(c.node, states...) {
			argv := r.hookCommand(n.program, user)
			if n.ignoresPriority && k < len(first) && equalExceptLast(first[k], argv) {
				argv = first[k]
			}
			own = append(own, argv)
		}
		if lines == nil {
			first = own
		}
		lines = append(lines, joinCommands(own))
		if len(own) > 0 {
			cases = append(cases, fmt.Sprintf("%s) %s;;", process.Quote(c.node), joinCommands(own)))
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

// equalExceptLast reports whether two commands differ at most in their last argument.
func equalExceptLast(a, b []string) bool {
	last := len(a) - 1
	return len(a) == len(b) && slices.Equal(a[:last], b[:last])
}

// hookCommand returns the command for a program in a hook that runs as user.
func (r *reader) hookCommand(p *program, user string) []string {
	argv, stops := r.rewriteProgram(p, hookReplacements)
	if stops {
		r.warn(p.place, "the script stops keepalived. In Haven it runs haven node standby instead; undo that with haven node online", "")
	}
	if p.user != user {
		return append([]string{"/usr/bin/env", "runuser", "-u", p.user, "--"}, argv...)
	}
	return argv
}

// joinCommands returns a line that runs all commands, whether they succeed or not.
func joinCommands(commands [][]string) string {
	var lines []string
	for _, argv := range commands {
		if argv[0] == "/usr/bin/env" {
			argv = argv[1:]
		}
		lines = append(lines, process.Quote(argv...))
	}
	return strings.Join(lines, "; ")
}

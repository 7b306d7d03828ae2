package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/control/health"
)

// Play runs a transcript and returns it with the current output.
//
// A transcript is a text of blocks. A block is commands, one per line, a line
// of four dashes, the output they made, and an empty line; a block may have no
// output. Lines that begin with # are comments and stay. The commands are those
// of World.Do and these queries:
//
//	status NODE         what `haven status` would say there
//	verdict NODE…       the level of that status, and its problems
//	advice NODE         the same with the impact and the fix of each problem
//	why GROUP [NODE]    the reasons for its placement
//	owners              where everything actually runs
//	log [WORD…]         what the cores noted since the last log, with these words in it
//	failures GROUP      counted failures
//	history [WORD…]     what the log of the first running node tells, with these words in it
//	data GROUP          what the servers of its database actually do and have
//	version NODE        the cluster version there, and the next step of an upgrade
//	watchdogs NODE      the newest tests of the watchdogs, as seen there
//	outage GROUP        its downtime since the last such query
//
// Each event is printed in the block in which it happens, with the seconds
// since that block began. A broken rule is printed as VIOLATION.
func Play(text string, opts Options) (string, *World) {
	p := &player{}
	opts.Trace = p.trace
	p.w = NewWorld(opts)
	var out strings.Builder
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		switch {
		case line == "----":
			// Old output: left out up to the empty line.
			for i+1 < len(lines) && lines[i+1] != "" {
				i++
			}
			p.flush(&out)
		case strings.TrimSpace(line) == "":
			p.flush(&out)
			fmt.Fprintln(&out)
		case strings.HasPrefix(line, "#"):
			fmt.Fprintln(&out, line)
		default:
			fmt.Fprintln(&out, line)
			p.command(line)
		}
	}
	p.flush(&out)
	return strings.TrimRight(out.String(), "\n") + "\n", p.w
}

type player struct {
	w        *World
	began    time.Duration // of the block
	output   []string
	reported bool // the violation has been output
}

func (p *player) trace(line string) {
	if at := p.w.now - p.began; at > 0 {
		line = fmt.Sprintf("+%.1fs %s", at.Seconds(), line)
	}
	p.output = append(p.output, line)
}

func (p *player) flush(out *strings.Builder) {
	if len(p.output) == 0 {
		p.began = p.w.now
		return
	}
	fmt.Fprintln(out, "----")
	for _, line := range p.output {
		fmt.Fprintln(out, line)
	}
	p.output = nil
	p.began = p.w.now
}

func (p *player) printf(format string, args ...any) {
	p.output = append(p.output, fmt.Sprintf(format, args...))
}

func (p *player) command(line string) {
	w := p.w
	words, _ := splitWords(line)
	query := map[string]func([]string) error{
		"status":    p.status,
		"verdict":   p.verdict,
		"advice":    p.advice,
		"why":       p.why,
		"owners":    p.owners,
		"log":       p.log,
		"history":   p.history,
		"failures":  p.failures,
		"outage":    p.outage,
		"data":      p.data,
		"version":   p.version,
		"watchdogs": p.watchdogs,
	}[words[0]]
	var err error
	func() {
		defer w.recoverPanic()
		switch {
		case w.violation != nil && words[0] != "owners": // skip everything after a violation
		case query != nil:
			err = query(words[1:])
		default:
			err = w.Do(line)
		}
	}()
	if err != nil {
		p.printf("error: %v", err)
	}
	if b := w.violation; b != nil && !p.reported {
		p.reported = true
		p.printf("VIOLATION %v", b)
	}
}

// Status returns the status of a node, whose daemon must run.
func (w *World) Status(node string) *api.Status { return w.byName[node].daemon.status() }

// Deliver gives an event to the core of a node, whose daemon must run. It is for events that the world does not model.
func (w *World) Deliver(node string, ev protocol.Event) { w.byName[node].deliver(ev) }

// state returns the status of the named node, or of the first one that runs.
func (p *player) state(words []string) (*api.Status, error) {
	if len(words) > 0 {
		n, err := p.w.find(words[0])
		if err != nil {
			return nil, err
		}
		if n.daemon == nil {
			return nil, fmt.Errorf("the daemon of %s does not run", n.name)
		}
		return n.daemon.status(), nil
	}
	for _, n := range p.w.nodes {
		if n.responsive() {
			return n.daemon.status(), nil
		}
	}
	return nil, fmt.Errorf("no daemon runs")
}

func (p *player) status(words []string) error {
	s, err := p.state(words)
	if err != nil {
		return err
	}
	head := "coordinator " + s.Coordinator
	if s.Coordinator == "" {
		head = "no coordinator"
		if s.Waiting != "" {
			head += " (" + s.Waiting + ")"
		}
	}
	if !s.Quorum {
		head += ", no quorum"
	}
	if s.Alone {
		head += ", alone"
	}
	if n := p.w.byName[s.Node]; s.Index > 0 && s.Digest != n.file.Digest() && !n.witness {
		head += ", file differs"
	}
	p.printf("%s", head)
	p.nodes(s)
	for _, g := range s.Groups {
		p.printf("%s", groupHeadline(g))
		for _, r := range g.Resources {
			line := "  " + r.Name + " " + string(r.State)
			if r.FoundStopped {
				line += " (found stopped)"
			}
			if r.Reason != "" {
				line += ": " + r.Reason
			}
			p.printf("%s", line)
		}
		p.database(g.Database)
		for _, f := range g.HookFailures {
			p.printf("  hook %s on %s: %s", f.Hook, f.Node, f.Reason)
		}
		for _, x := range g.Interference {
			p.printf("  another manager keeps changing %s on %s", x.Resource, x.Node)
		}
		for _, r := range g.Elsewhere {
			p.printf("  %s %s on %s as well", r.Name, r.State, r.Node)
		}
	}
	for _, o := range s.ServerOverrides {
		p.printf("%s %s", o.Want, strings.TrimSpace(o.Server+" "+o.Director))
	}
	return nil
}

// nodes prints the nodes of a status.
func (p *player) nodes(s *api.Status) {
	var nodes []string
	for _, n := range s.Nodes {
		word := n.Name + " " + string(n.State)
		if n.Learner {
			word += " learner"
		}
		if len(n.Leftovers) > 0 {
			word += " with " + strings.Join(n.Leftovers, " ") + " left over"
		}
		if n.ClockAhead != 0 {
			word += fmt.Sprintf(" %v ahead", (time.Duration(n.ClockAhead) * time.Millisecond).Round(time.Second))
		}
		nodes = append(nodes, word)
	}
	p.printf("nodes: %s", strings.Join(nodes, ", "))
	if len(s.DuplicateNodes) > 0 {
		p.printf("twins: %s", strings.Join(s.DuplicateNodes, ", "))
	}
	if s.Stalled || len(s.Behind) > 0 {
		p.printf("stalled: %t; behind: %s; can be lost: %d",
			s.Stalled, strings.Join(s.Behind, ", "), s.FailureTolerance)
	}
}

func (p *player) verdict(nodes []string) error {
	for _, node := range nodes {
		s, err := p.state([]string{node})
		if err != nil {
			return err
		}
		problems := health.Assess(*s, nil).Problems
		if len(problems) == 0 {
			p.printf("%s: OK", node)
		}
		for _, found := range problems {
			p.printf("%s: %s %s", node, found.Level, found.Headline)
		}
	}
	return nil
}

func (p *player) advice(words []string) error {
	s, err := p.state(words)
	if err != nil {
		return err
	}
	for _, found := range health.Assess(*s, nil).Problems {
		p.printf("%s %s", found.Level, found.Headline)
		for line := range strings.Lines(found.Impact) {
			p.printf("  impact: %s", strings.TrimSpace(line))
		}
		for line := range strings.Lines(found.Fix) {
			p.printf("  fix: %s", strings.TrimSpace(line))
		}
	}
	return nil
}

func (p *player) why(words []string) error {
	if len(words) == 0 {
		return fmt.Errorf("which group?")
	}
	s, err := p.state(words[1:])
	if err != nil {
		return err
	}
	for _, g := range s.Groups {
		if g.Name == words[0] {
			for _, r := range g.Why {
				p.printf("%s", strings.TrimSpace(fmt.Sprintf("%s %s: %s", r.Node, r.Code, r.Text)))
			}
		}
	}
	return nil
}

func (p *player) failures(words []string) error {
	if len(words) == 0 {
		return fmt.Errorf("which group?")
	}
	s, err := p.state(words[1:])
	if err != nil {
		return err
	}
	for _, g := range s.Groups {
		if g.Name == words[0] {
			for _, f := range g.Failures {
				fatal := ""
				if f.Fatal {
					fatal = ", fatal"
				}
				if f.Until > 0 {
					fatal += fmt.Sprintf(", forgotten after %v",
						(time.Duration(f.Until-f.Timestamp) * time.Millisecond).Round(time.Second))
				}
				p.printf("%s on %s: %s failed, %d of %d%s: %s",
					f.Resource, f.Node, f.Action, f.Count, f.Limit, fatal, f.Reason)
			}
		}
	}
	return nil
}

// owners prints where each group actually runs.
func (p *player) owners([]string) error {
	for _, g := range p.w.file.Groups {
		var on []string
		for _, n := range p.w.nodes {
			var has []string
			for _, r := range n.resources {
				if r.group == g.Name && r.present() {
					has = append(has, r.def.Name)
				}
			}
			switch {
			case len(has) == len(g.Resources):
				on = append(on, n.name)
			case len(has) > 0:
				on = append(on, fmt.Sprintf("%s (only %s)", n.name, strings.Join(has, " ")))
			}
		}
		if len(on) == 0 {
			on = []string{"nowhere"}
		}
		p.printf("%s: %s", g.Name, strings.Join(on, ", "))
	}
	return nil
}

// matchesFilter reports whether line contains any of the words. Without words, every line matches.
func matchesFilter(line string, words []string) bool {
	return len(words) == 0 || slices.ContainsFunc(words, func(word string) bool { return strings.Contains(line, word) })
}

func (p *player) log(words []string) error {
	for _, line := range p.w.log {
		if matchesFilter(line, words) {
			p.printf("%s", line)
		}
	}
	p.w.log = nil
	return nil
}

func (p *player) history(words []string) error {
	for _, n := range p.w.nodes {
		if !n.responsive() {
			continue
		}
		h, ok := n.daemon.core.(interface{ History() []api.Notice })
		if !ok {
			return fmt.Errorf("this core keeps no history")
		}
		for _, note := range h.History() {
			line := string(note.Kind) + " " + note.Text
			if matchesFilter(line, words) {
				p.printf("%s", line)
			}
		}
		return nil
	}
	return fmt.Errorf("no daemon runs")
}

// outage reports how long a group ran completely on no node.
func (p *player) outage(words []string) error {
	if len(words) == 0 {
		return fmt.Errorf("which group?")
	}
	g := p.w.rules.group(words[0])
	d := g.downtime
	if g.outageSince > 0 {
		d += p.w.now - g.outageSince
		g.outageSince = p.w.now
	}
	g.downtime = 0
	p.printf("%s was away for %s", words[0], d.Round(10*time.Millisecond))
	return nil
}

// database prints what a status says of a database, which may be nil.
func (p *player) database(db *api.DatabaseStatus) {
	if db == nil {
		return
	}
	p.printf("  %s, primary %s, exposure %s",
		db.Replication, cmp.Or(db.Primary, "none"), cmp.Or(db.Exposure, "unknown"))
	if s := db.Switchover; s != nil {
		p.printf("  switchover to %s: %s", s.Successor, cmp.Or(s.Step, "not begun"))
	}
	for _, s := range db.Servers {
		line := fmt.Sprintf("    %s %s", s.Node, cmp.Or(s.Role, "unknown"))
		if s.InSync {
			line += ", in sync"
		}
		if s.Error != "" {
			line += ": " + s.Error
		}
		if s.Fix != "" {
			line += " (`" + s.Fix + "`)"
		}
		p.printf("%s", line)
	}
}

// data prints the true state of a database's servers.
func (p *player) data(words []string) error {
	if len(words) == 0 || p.w.databaseNamed(words[0]) == nil {
		return fmt.Errorf("which database?")
	}
	db := p.w.databaseNamed(words[0])
	for _, n := range p.w.nodes {
		if n.witness {
			continue
		}
		s := db.serverOn(n)
		line := fmt.Sprintf("%s %s at %d", n.name, cmp.Or(s.role(), "hung"), s.history.position())
		if s.promotion > 0 && len(s.waitFor) > 0 {
			line += ", waits for " + strings.Join(s.waitFor, " or ")
		}
		if missing := s.history.countMissing(db.writes.acknowledged); missing > 0 {
			line += fmt.Sprintf(", lacks %d acknowledged", missing)
		}
		p.printf("%s", line)
	}
	p.printf("acknowledged up to %d, %d lost", db.writes.acknowledged.position(), db.writes.lost)
	return nil
}

// groupHeadline returns the first line about a group in the output of the command status.
func groupHeadline(g api.GroupStatus) string {
	line := fmt.Sprintf("%s %s", g.Name, g.State)
	if g.Owner != "" {
		line += " on " + g.Owner
	}
	if !g.Wanted {
		line += ", not wanted"
	}
	if g.Moved != "" {
		line += ", moved to " + g.Moved
	}
	for _, b := range g.Bans {
		line += ", banned from " + b.Node
	}
	for _, node := range g.MayRunOn {
		line += ", may still run on " + node
	}
	return line
}

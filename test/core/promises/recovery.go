package main

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/control/health"
	"haven/problem"
	"haven/test/chaos/remedy"
)

const (
	// rounds is how often the administrator reads the status, and does what it says.
	rounds = 6
	// firstRoundWithForce is when an administrator who uses --force gives up on the other commands.
	firstRoundWithForce = 2
	// roundTime is how long the administrator then waits for the groups.
	roundTime = 30 * time.Second
	// steadyTime is how long the groups must keep running, unless the cluster comes to rest earlier.
	steadyTime = "15s"
)

// recover ends all faults, and judges promise 4. The machine lost, if there is one, is switched off for good.
func (p *player) recover(lost string) {
	p.spared = nil
	p.removeClones()
	p.bringBack()
	p.do("endfaults")
	if lost != "" {
		p.do("crash " + lost)
	}
	for round := range rounds {
		p.do("wait 3s")
		if len(p.consoles()) == 0 {
			p.bringBackNodes(lost)
		}
		p.undoOverrides()
		if p.await(roundTime, p.allRunOnce) {
			p.do("wait " + steadyTime)
			if p.allRunOnce() && len(p.overrides()) == 0 {
				p.judge(recovers, true, "")
				p.judgeUnits()
				return
			}
		}
		if p.hasFailed() {
			return
		}
		p.followStatus(lost)
		if round >= firstRoundWithForce {
			p.takeLastResort()
			p.resetFrozenNode()
		}
	}
	p.judge(recovers, false, "the administrator has done what the status says, but %s", p.describeGroups())
}

// bringBackNodes starts all machines and daemons but the lost one. A shutdown or a fence device can still be at work when
// the faults end, and leave no node on which the administrator could read the status.
func (p *player) bringBackNodes(lost string) {
	for _, m := range p.world.Machines() {
		switch {
		case m.Name == lost, m.Answers, m.Clone:
		case m.Powered:
			p.do("restart " + m.Name)
		default:
			p.do("boot " + m.Name)
		}
	}
}

// repair does what the status says until that is OK, and returns as soon as it is. It may never be.
func (p *player) repair() {
	isOK := func() bool { return slices.ContainsFunc(p.consoles(), p.saysOK) }
	defer p.endExceptionsIfOK()
	for range 2 {
		if isOK() || p.hasFailed() {
			return
		}
		p.followStatus("")
		p.await(roundTime, isOK)
	}
}

func (p *player) undoOverrides() {
	for _, line := range p.overrides() {
		p.do(line)
	}
}

// overrides returns the commands that undo the administrator's own requests, as far as a status still shows these.
func (p *player) overrides() []string {
	nodes := p.consoles()
	if len(nodes) == 0 {
		return nil
	}
	s := p.world.Status(nodes[0])
	lines := p.overridesIn(s)
	for _, request := range p.resourceOverrides(s) {
		if p.requested[api.RequestStopResource] {
			lines = append(lines, "order "+s.Node+" "+request)
		}
	}
	return lines
}

// overridesIn is overrides for the status of one node, without the stops of single resources.
func (p *player) overridesIn(s *api.Status) (lines []string) {
	undo := func(inForce bool, verb api.Verb, command string) {
		if inForce && p.requested[verb] {
			lines = append(lines, "order "+s.Node+" "+command)
		}
	}
	undo(s.Stopped, api.RequestStopAll, "start-all")
	undo(s.Maintenance, api.RequestMaintenance, "ready")
	for _, n := range s.Nodes {
		undo(n.Maintenance, api.RequestMaintenance, "ready "+n.Name)
		undo(n.Standby, api.RequestStandby, "online "+n.Name)
	}
	for _, g := range s.Groups {
		if g.Removed { // it is listed until a lost node has confirmed its stop, and takes no commands
			continue
		}
		undo(g.Maintenance, api.RequestMaintenance, "ready "+g.Name)
		undo(g.Unmanaged, api.RequestUnmanage, "manage "+g.Name)
		undo(len(g.Bans) > 0, api.RequestBan, "clear "+g.Name)
		undo(g.Moved != "", api.RequestMove, "clear "+g.Name)
		undo(!g.Wanted, api.RequestStop, "start "+g.Name)
		undo(!g.Wanted && !p.requested[api.RequestStop], api.RequestStopResource, "start "+g.Name) // an edit has made the resource the first
	}
	return lines
}

// followStatus types the commands that `haven status` prints after "fix:" on any node, each of them once.
func (p *player) followStatus(lost string) {
	var lines []string
	for _, node := range p.consoles() {
		s := p.world.Status(node)
		for _, found := range health.Assess(*s, nil).Problems {
			p.tracef("%s says: %s; %q; fix: %q", node, found.Headline, found.Cause, found.Fix)
			for _, c := range remedy.Commands(node, found.Headline, found.Fix) {
				lines = append(lines, translate(c))
			}
			lines = append(lines, powerCommands(node, found.Fix, lost)...)
			lines = append(lines, stateCommands(s, found)...)
		}
	}
	for i, line := range lines {
		if line == "" || slices.Contains(lines[:i], line) {
			continue
		}
		for command := range strings.SplitSeq(line, "; ") {
			p.do(command)
		}
	}
}

// oldStatePattern matches the advice for a node that may have been restored, which the status gives with the cause.
var oldStatePattern = regexp.MustCompile(`was restored from a backup or snapshot: stop havend on (n\d), delete its /var/lib/haven`)

// stateCommands returns the steps for a node whose cluster state is outdated or gone. The administrator empties the state.
// If the others then lack a quorum, the node counts as missing, although it has power.
func stateCommands(s *api.Status, found problem.Problem) (lines []string) {
	if old := oldStatePattern.FindStringSubmatch(found.Cause); old != nil {
		lines = append(lines, strings.ReplaceAll("kill NODE; replace NODE; restart NODE", "NODE", old[1]))
	}
	if empty := confirmPattern.FindStringSubmatch(found.Fix); empty != nil && slices.Contains(s.Lost, empty[1]) {
		lines = append(lines, "order "+s.Node+" confirm "+empty[1])
	}
	return lines
}

var forcePattern = regexp.MustCompile(`haven resource move (\S+) (n\d) --force`)

// takeLastResort types the first forced move that a status names. The administrator does so only if the script says so,
// if the setup does not promise to keep all writes anyway, or if a restore may have been meant to undo writes.
func (p *player) takeLastResort() {
	mayForce := p.usesForce || !slices.Contains(p.promised, noLostWrite) || p.restoredInMaintenance
	for _, node := range p.consoles() {
		for _, found := range health.Assess(*p.world.Status(node), nil).Problems {
			mayBeOnPurpose := p.hasRestored && strings.Contains(found.Cause, "may have been restored during a stop or maintenance")
			if move := forcePattern.FindStringSubmatch(found.Fix); move != nil && (mayForce || mayBeOnPurpose) {
				p.order("order " + node + " move " + move[1] + " " + move[2] + " force")
				return
			}
		}
	}
}

var frozenPattern = regexp.MustCompile(`(?s)is BLOCKED on (n\d)\n.*its writes are frozen\n.*reset its machine`)

// resetFrozenNode follows the last resort for an outdated DRBD Primary, which can neither write nor be demoted.
func (p *player) resetFrozenNode() {
	for _, node := range p.consoles() {
		for _, found := range health.Assess(*p.world.Status(node), nil).Problems {
			if frozen := frozenPattern.FindStringSubmatch(found.Headline + "\n" + found.Cause + "\n" + found.Fix); frozen != nil {
				p.do("crash " + frozen[1])
				p.do("boot " + frozen[1])
				return
			}
		}
	}
}

// translations turn a command line into a command of the simulator. NODE is where it is typed. No pattern matches
// --force, which is for takeLastResort.
var translations = []struct {
	pattern *regexp.Regexp
	command string
}{
	{regexp.MustCompile(`^haven resource cleanup ([\w-]+)/?(\S*)$`), "order NODE cleanup $1 $2"},
	{regexp.MustCompile(`^haven resource (clear|manage|start|restart) ([\w -]+)$`), "order NODE $1 $2"},
	{regexp.MustCompile(`^haven resource maintenance (\S+) off$`), "order NODE ready $1"},
	{regexp.MustCompile(`^haven node ready --all$`), "order NODE ready"},
	{regexp.MustCompile(`^haven node (ready|online) (\w+)$`), "order NODE $1 $2"},
	{regexp.MustCompile(`^haven problem ack (changes-discarded) .*`), "order NODE ack $1"},
	{regexp.MustCompile(`^haven database copy (\S+)$`), "database NODE $1 copy"},
	{regexp.MustCompile(`^haven drbd resync (\S+) (\w+)$`), "drbd $2 $1 resync"},
	{regexp.MustCompile(`^systemctl restart (proxy\d+)$`), "unit NODE $1 restarts"},
	{regexp.MustCompile(`^systemctl start havend$`), "restart NODE"},
	{regexp.MustCompile(`^systemctl restart havend$`), "restartdaemon NODE"},
}

// translate returns the simulator's command for a command line, or "" if the simulator has none.
func translate(c remedy.Command) string {
	for _, t := range translations {
		if t.pattern.MatchString(c.Line) {
			return strings.ReplaceAll(t.pattern.ReplaceAllString(c.Line, t.command), "NODE", c.Node)
		}
	}
	return ""
}

var (
	powerOnPattern = regexp.MustCompile(`(?:power on|check power.*\non) (n\d)(?:.*\non (n\d))?`)
	confirmPattern = regexp.MustCompile(`haven node confirm-fenced (n\d)`)
)

// powerCommands returns the steps of a fix that depend on a machine's power, which package remedy leaves out.
func powerCommands(node, fix, lost string) (lines []string) {
	if found := powerOnPattern.FindStringSubmatch(fix); found != nil {
		for _, name := range found[1:] {
			if name != "" && name != lost {
				lines = append(lines, "boot "+name)
			}
		}
	}
	if found := confirmPattern.FindStringSubmatch(fix); found != nil && found[1] == lost {
		lines = append(lines, "operator confirm "+lost+" "+node)
	}
	return lines
}

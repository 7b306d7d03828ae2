package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/test/core/simulation"
)

// script is a repeatable run. A line has one command, or several with "; " between them. The commands are those of
// simulation.World.Do, and these:
//
//	promises N…               the promises that the setup gives; this line ends the setup
//	hand start GROUP NODE N   the administrator starts the group's first N resources
//	hand stop GROUP NODE N    stops the last N of those that run
//	hand move GROUP N         stops all of them, and starts the first N on the next node
//	hand force GROUP NODE     starts the first resource there, although the group runs elsewhere
//	edit                      empties the file of groups, so that the following commands can define them again
//	quiet                     after calm and a while, promise 6 begins a new account, so that earlier faults allow nothing
//	keepstops                 the administrator does not undo the stops of single resources, which must then last
//	victim NODE               from now on only this machine has faults: promise 3 protects the groups on the others
//	crashservice GROUP NAME   a service of such a group crashes, and its owner must restart it
//	calm                      all faults end, and the administrator waits until all nodes are online
//	putback NODE WHAT [D]     after calm, the node is away for D, and its backup is restored. WHAT is its "state", its whole
//	                          "machine", the same with an "emptied" cluster state or during a "blackout", or the
//	                          snapshot of its "memory"
//	bootclone NODE            if the other nodes are online, NODE-twin boots, and gets the packets for NODE
//	losereplica NODE GROUP HOW   after calm, if the status is OK, the node's replica has a "disk-error" or gets a "new-disk"
//	confirm NODE AT           the administrator confirms that a node is off, if it is, and keeps it off until calm
//	forcemove AT GROUP NODE   promise 2 allows the group to lose writes, until the status is OK after calm
//	misreported NODE…         Haven will be told that these are off: as long, promises 1 and 2 allow what follows from that
//	lastresorts               the administrator also types the commands with --force that the status names
//	recover [NODE]            all faults end, and promise 4 is judged; NODE is lost for good
//	repair-all                the administrator does what the status says, until it is OK
//	powercut NODE N [D]       after D: if the status on NODE is OK, the owner of the Nth group loses power
type script []string

func parseScript(text string) (s script) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			s = append(s, line)
		}
	}
	return s
}

func (s script) String() string { return strings.Join(s, "\n") + "\n" }

// player plays a script. It is the administrator, and what breaks the machines.
type player struct {
	oracle
	trace io.Writer // may be nil

	requested      map[api.Verb]bool      // the kinds of requests that the administrator has made
	lastStatus     map[string]*api.Status // by node: its status just before its newest fault
	unnoticedUntil time.Duration          // until then, a start by hand may not have been found
	startsByHand   int
	keptOff        []string // the machines that must not boot before bringBack
	usesForce      bool     // the administrator takes the last resorts that the status names

	hasRestored, restoredInMaintenance bool // see noteRestore
}

// play plays a script until a promise is broken. If trace is not nil, it receives everything that happens.
func play(s script, trace io.Writer) *player { return playWithCodec(s, trace, 64) }

// playWithCodec is play with a value for simulation.Options.Codec.
func playWithCodec(s script, trace io.Writer, codec int) *player {
	p := &player{trace: trace, requested: map[api.Verb]bool{}, lastStatus: map[string]*api.Status{}}
	p.excepted.givenUp = map[string]int{}
	opts := simulation.Options{Codec: codec, Observer: p}
	if trace != nil {
		opts.Trace = func(line string) { p.tracef("%s", line) }
		opts.Notes = func(line string) { fmt.Fprintln(trace, line) }
	}
	p.world = simulation.NewWorld(opts)
	for _, line := range s {
		for command := range strings.SplitSeq(line, "; ") {
			if !p.hasFailed() {
				p.perform(command)
				p.noteStops()
			}
		}
	}
	if v := p.world.Violation(); v != nil {
		p.breach = &breach{text: v.Error()}
	}
	return p
}

// faultVerbs are the commands that may keep a daemon from probing, or from being heard.
var faultVerbs = []string{"crash", "kill", "leave", "pause", "cut", "loss", "delay", "slowdisk", "full", "hangdisk", "fail", "unplug", "restartdaemon"}

//nolint:gocyclo // one case for each command
func (p *player) perform(command string) {
	words := append(strings.Fields(command), "", "", "", "") // a missing argument is empty
	switch verb := words[0]; verb {
	case "promises":
		for _, word := range words[1:] {
			p.promised = append(p.promised, number(word))
		}
		p.beginComparison()
	case "quiet":
		p.awaitQuiet()
	case "hand":
		p.workByHand(words[1], p.group(words[2]), words[3:])
	case "edit":
		for _, g := range p.world.File().Groups {
			p.do("ungroup " + g.Name)
		}
	case "keepstops":
		p.kept.inForce = true
	case "victim":
		p.chooseVictim(words[1])
	case "crashservice":
		p.crashService(p.group(words[1]), words[2])
	case "recover":
		p.recover(words[1])
	case "repair-all":
		p.repair()
	case "powercut":
		p.powerCut(words[1], number(words[2]), words[3])
	case "calm":
		p.calmDown()
	case "putback":
		p.putBack(words[1], words[2], words[3])
	case "restore":
		p.noteRestore()
		p.do(command)
	case "bootclone":
		p.bootClone(words[1])
	case "losereplica":
		p.loseReplica(words[1], p.group(words[2]), words[3])
	case "confirm":
		p.confirm(words[1], words[2])
	case "forcemove":
		p.forceMove(words[1], words[2], words[3])
	case "misreported":
		p.excepted.misreported = append(p.excepted.misreported, strings.Fields(command)[1:]...)
	case "lastresorts":
		p.usesForce = true
	case "order":
		p.order(command)
	case "boot":
		if !slices.Contains(p.keptOff, words[1]) {
			p.do(command)
		}
	default:
		if slices.Contains(faultVerbs, verb) {
			p.beforeFault(verb, words[1])
		}
		p.do(command)
	}
}

// order gives a request to the simulator, and notes what the administrator has asked for.
func (p *player) order(command string) {
	words := strings.Fields(command)
	verb := api.Verb(words[2])
	p.requested[verb] = true
	if verb == api.RequestMove && words[len(words)-1] == "force" {
		p.excepted.force(p.group(words[3]))
	}
	p.do(command)
}

// do gives a command to the simulator. After the setup, a command that makes no sense by now is skipped, such as one
// that kills a daemon which does not run.
func (p *player) do(command string) {
	p.tracef("> %s", command)
	err := p.inflict(command)
	switch {
	case err == nil:
	case p.promised == nil:
		p.breach = &breach{text: "the setup is wrong: " + err.Error()}
	default:
		p.tracef("skipped: %v", err)
	}
}

func (p *player) workByHand(verb string, g config.Group, args []string) {
	switch verb {
	case "start":
		p.startByHand(g, args[0], number(args[1]))
	case "stop":
		p.stopByHand(g, args[0], number(args[1]))
	case "force":
		p.forceByHand(g, args[0])
	case "move":
		p.moveByHand(g, number(args[0]))
	}
}

// chooseVictim lets the previous victim return first, because a cluster does not survive the loss of its majority.
func (p *player) chooseVictim(node string) {
	p.calmDown()
	p.spareAllBut(node)
}

// calmDown ends all faults and requests, and reports whether all nodes and groups have then come back.
func (p *player) calmDown() bool {
	p.bringBack()
	isOffline := func(n config.Node) bool { return !p.isOnline(n.Name) }
	isCalm := p.await(patience, func() bool {
		p.do("endfaults")
		p.undoOverrides()
		p.do("run 5s")
		return p.allRunOnce() && p.allAreUndisturbed() && !slices.ContainsFunc(p.world.File().Nodes, isOffline)
	})
	p.endExceptionsIfOK()
	return isCalm
}

// awaitQuiet opens a new account for promise 6, once the faults so far have had all their consequences.
func (p *player) awaitQuiet() {
	if p.calmDown() {
		p.do("wait 30s")
		p.beginComparison()
	}
}

// loseReplica takes away a node's copy of a group's data, provided that an up-to-date one survives. The administrator then
// fills the replica again.
func (p *player) loseReplica(node string, g config.Group, how string) {
	if !p.calmDown() || !p.saysOK(node) {
		return
	}
	if _, isDatabase := g.Database(); isDatabase {
		p.do(fmt.Sprintf("database %s %s wipe", node, g.Name))
		p.do("run 20s")
		p.do(fmt.Sprintf("database %s %s copy", node, g.Name))
	} else {
		volume := g.Resources[0].Args[0]
		p.do(fmt.Sprintf("drbd %s %s %s", node, volume, how))
		p.do("run 20s")
		p.do(fmt.Sprintf("drbd %s %s resync", node, volume))
	}
	p.repair() // the loss may have stopped the group, and a replica cannot be filled without a primary
	p.await(patience, func() bool { return p.saysOK(node) })
}

func (p *player) powerCut(node string, index int, delay string) {
	if delay != "" {
		p.do("run " + delay)
	}
	if groups := p.groups(); len(groups) > 0 {
		p.cutPowerIfOK(node, groups[index%len(groups)])
	}
}

func (p *player) group(name string) config.Group {
	g, _ := p.world.File().Group(name)
	return g
}

func (p *player) tracef(format string, args ...any) {
	if p.trace != nil {
		fmt.Fprintf(p.trace, "%8.3f   %s\n", p.world.Now().Seconds(), fmt.Sprintf(format, args...))
	}
}

// number returns 0 for a word that is no number.
func number(word string) int {
	n, _ := strconv.Atoi(word)
	return n
}

// shrink returns a shorter script that breaks the same promise. It leaves out ever smaller runs of lines.
func shrink(s script, promise int) script {
	first := 1 + slices.IndexFunc(s, func(line string) bool { return strings.HasPrefix(line, "promises ") })
	for _, size := range []int{16, 8, 4, 2, 1, 1} {
		for end := len(s); end > first; end -= size {
			from := max(end-size, first)
			shorter := slices.Concat(s[:from], slices.DeleteFunc(slices.Clone(s[from:end]), isOptional), s[end:])
			if len(shorter) == len(s) {
				continue
			}
			if b := play(shorter, nil).breach; b != nil && b.promise == promise {
				s = shorter
			}
		}
	}
	return s
}

// isOptional reports whether a script stays within the assumptions without a line.
func isOptional(line string) bool {
	verb, _, _ := strings.Cut(line, " ")
	givesTimeToNotice := strings.HasSuffix(line, " ack") // the delay before a power cut is on this line
	return verb != "victim" && verb != "misreported" && verb != "recover" && !strings.HasPrefix(line, "boot all") && !givesTimeToNotice
}

// Package draw draws the random scripts of test/core/promises, which documents their commands. A family and a seed
// always give the same script.
package draw

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// The assumptions of the promises limit what is drawn. Only restores.go restores or clones a node, and only forced.go uses
// --force or lies to Haven. Some assumptions depend on the state of the machines, so the player looks before it acts: see
// hand.go and old_state.go in the folder above.

// Family is a kind of seeds.
type Family struct {
	Name   string
	setups []setup // equally likely
	draw   func(*generator)
}

// Families lists all families. A new one goes last, because the position decides what its seeds draw.
var Families = []Family{
	{"machines", []setup{witness, witness, witness, witnessAndFencing, trio, trioAndFencing}, (*generator).machineFaults},
	{"standby", []setup{witness, witness, witness, witnessAndFencing, trio, trioAndFencing, fencingPair, plainPair}, (*generator).standbyFaults},
	{"edits", []setup{witness, witness, witnessAndFencing, trio, fencingPair}, (*generator).edits},
	{"fencing-pair", []setup{fencingPair}, (*generator).machineFaults},
	{"plain-pair", []setup{plainPair}, (*generator).machineFaults},
	{"hand", []setup{witness, witness, witnessAndFencing, trio, trioAndFencing, fencingPair}, (*generator).workByHand},
	{"repairs", []setup{witness, witnessAndFencing, witnessAndFencing, trioAndFencing, fencingPair}, (*generator).lastingStandbyFault},
	{"virtual", []setup{witness, witness, witnessAndFencing, trio}, (*generator).pausedOwners},
	{"resources", []setup{witness, witness, witnessAndFencing, trio, trioAndFencing, fencingPair, plainPair}, (*generator).singleResources},
	{"rehearsals", []setup{witness, witness, witnessAndFencing, trio, trioAndFencing, fencingPair}, (*generator).faultsDuringRehearsals},
	{"settings", variedSetups, (*generator).faultsUnderAnySettings},
	{"restores", everySetup, (*generator).restores},
	{"clones", everySetup, (*generator).clones},
	{"forced", everySetup, (*generator).forcedCommands},
	{"instances", everySetup, (*generator).faultsOfInstances},
	{"procedures", everySetup, (*generator).faultsInProcedures},
	{"one-server", []setup{plainWitness, plainWitness, plainTrio, plainPair}, (*generator).servicesWithoutData},
}

var everySetup = []setup{witness, witness, witnessAndFencing, trio, trioAndFencing, fencingPair, fencingPair, plainPair}

// Script returns the lines of a seed's script.
func (f Family) Script(seed uint64) []string {
	stream := slices.IndexFunc(Families, func(other Family) bool { return other.Name == f.Name })
	d := newGenerator(seed, stream, f.setups)
	f.draw(d)
	return d.script
}

func newGenerator(seed uint64, stream int, setups []setup) *generator {
	d := &generator{random: rand.New(rand.NewPCG(seed, uint64(stream))), seed: seed}
	d.setup = pick(d, setups...)
	return d
}

// generator draws a script.
type generator struct {
	setup
	random *rand.Rand
	seed   uint64
	script []string
	groups []group
	named  int // how many names and addresses have been given out

	sparesOwner  bool // all faults are those of a standby or the witness
	virtual      bool // the nodes are virtual machines, and each group has a shared disk
	rehearses    bool // the standbys rehearse their groups during the faults, and before the last power cut
	unreplicated bool // no group has DRBD or a database

	fencesByWatchdog  bool // the watchdogs are among the fence devices
	hasChangedMembers bool // a node has been added or removed

	hasInstances bool     // the groups have services that run on all nodes
	instances    []string // the names of those

	now     time.Duration // since the last flush
	planned []step
}

// step is a line of a script at a planned time.
type step struct {
	at   time.Duration
	line string
}

func pick[T any](d *generator, choices ...T) T { return choices[d.random.IntN(len(choices))] }

func (d *generator) oneIn(n int) bool { return d.random.IntN(n) == 0 }

func (d *generator) upTo(limit time.Duration) time.Duration {
	return time.Duration(1+d.random.Int64N(limit.Milliseconds())) * time.Millisecond
}

// duration draws how long a fault lasts. It favours the times of the protocol: deadtime, the lease and the watchdog.
func (d *generator) duration() time.Duration {
	ms := pick(d, 600, 1500, 2000, 2500, 3600, 6000, 10000, 14000, 30000)
	return time.Duration(ms*(80+d.random.IntN(50))/100) * time.Millisecond
}

// pause lets a moment or a while pass.
func (d *generator) pause() {
	d.now += d.upTo(pick(d, 300*time.Millisecond, 3*time.Second, 12*time.Second))
}

// then plans a line for now.
func (d *generator) then(format string, args ...any) { d.after(0, format, args...) }

// after plans a line for later.
func (d *generator) after(delay time.Duration, format string, args ...any) {
	d.planned = append(d.planned, step{d.now + delay, fmt.Sprintf(format, args...)})
}

// flush appends the planned lines to the script, with the waits between them.
func (d *generator) flush() {
	slices.SortStableFunc(d.planned, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	var at time.Duration
	for _, s := range d.planned {
		if s.at > at {
			d.script = append(d.script, "wait "+(s.at-at).String())
		}
		at = s.at
		d.script = append(d.script, strings.TrimSpace(s.line))
	}
	d.planned = nil
	d.now = 0
}

// machineFaults draws bursts of faults and requests that overlap.
func (d *generator) machineFaults() {
	d.drawCluster(pick(d, "", "", " auto_failback"))
	for range 1 + d.random.IntN(3) {
		for range 1 + d.random.IntN(4) {
			d.anyFault()
			d.pause()
		}
		d.now += d.upTo(20 * time.Second)
	}
	d.finish()
}

// standbyFaults draws any faults of one machine after the other, none of which is preferred by a group.
func (d *generator) standbyFaults() {
	d.sparesOwner = true
	d.drawCluster("")
	crashes := 0 // the third would reach failure_limit, and move the group
	for range 1 + d.random.IntN(2) {
		victim := pick(d, append([]string{"n2"}, d.nodes()[1:]...)...)
		d.then("victim %s", victim)
		for range 1 + d.random.IntN(4) {
			d.standbyFault(victim)
			d.pause()
			if g := pick(d, d.groups...); g.hasData() && g.service() != "" && crashes < 2 && d.oneIn(3) {
				crashes++
				d.then("crashservice %s %s", g.name, g.service())
			}
		}
		d.flush()
	}
	d.then("wait 10s")
	d.finish()
}

// faultsDuringRehearsals draws the seeds of other families, with rehearsals that take the results of probes away.
func (d *generator) faultsDuringRehearsals() {
	d.rehearses = true
	pick(d, d.machineFaults, d.workByHand, d.edits)()
}

// beginRehearsals lets the standbys rehearse until the faults end, if the seed has rehearsals.
func (d *generator) beginRehearsals() {
	if d.rehearses {
		d.then("rehearse all")
	}
}

// workByHand draws starts, stops and moves by hand, between any beginnings and ends of maintenance, and stopped daemons.
func (d *generator) workByHand() {
	d.drawCluster(pick(d, "", "", " auto_failback"))
	for range 1 + d.random.IntN(2) {
		g := pick(d, d.groups...)
		ends := d.beginMaintenance(g)
		d.now += pick(d, 50*time.Millisecond, time.Second, 2*time.Second)
		for range 1 + d.random.IntN(4) {
			d.stepByHand(g)
			d.pause()
		}
		for _, i := range d.random.Perm(len(ends)) {
			d.order("%s", ends[i])
			d.pause()
			if d.oneIn(3) {
				d.stepByHand(g)
				d.pause()
			}
		}
		d.now += d.upTo(15 * time.Second)
	}
	d.finish()
}

// beginMaintenance draws any kinds of maintenance, or none, and returns the requests that end them.
func (d *generator) beginMaintenance(g group) (ends []string) {
	var each []string
	for _, n := range d.workers {
		each = append(each, "maintenance "+n)
	}
	kinds := append([]string{"maintenance", "maintenance " + g.name, "unmanage " + g.name}, each...)
	for _, line := range pick(d, nil, each, each, []string{pick(d, kinds...)}, []string{pick(d, kinds[:3]...)},
		[]string{pick(d, kinds...), pick(d, kinds...)}) {
		d.order("%s", line)
		ends = append(ends, strings.NewReplacer("maintenance", "ready", "unmanage", "manage").Replace(line))
	}
	return ends
}

func (d *generator) stepByHand(g group) {
	n := pick(d, d.workers...)
	count := pick(d, len(g.resources), 1+d.random.IntN(len(g.resources)))
	switch d.random.IntN(12) {
	case 0, 1, 2, 3:
		d.then("hand move %s %d", g.name, count)
	case 4:
		d.then("hand stop %s %s %d", g.name, n, count)
	case 5:
		d.order("stop %s", g.name)
		d.after(d.duration(), "hand start %s %s %d", g.name, n, count)
		d.now += d.duration()
		d.order("start %s", g.name)
	case 6:
		d.then("hand start %s %s %d", g.name, n, count)
	case 7, 8:
		d.then("%s %s", pick(d, "leave", "kill"), n)
		d.after(d.upTo(3*time.Second), "hand move %s %d", g.name, count)
		d.after(d.duration()+d.duration(), "restart %s", n)
	case 9:
		d.request()
	default:
		pick(d, d.daemonCrash, d.cleanStop, d.daemonPause, d.cut, d.oneWayCut, d.powerCut, d.probeFault, d.agentFault)(n)
	}
}

// finish draws the checks of promises 4 and 5.
func (d *generator) finish() {
	// The only up-to-date replica may be on any machine, and the promises assume that it survives.
	if !slices.ContainsFunc(d.groups, group.isReplicated) && d.oneIn(4) {
		d.then("recover %s", pick(d, d.workers...))
		d.flush()
		return
	}
	d.then("recover")
	d.flush()
	d.then("repair-all")
	d.beginRehearsals()
	delay := ""
	hasFault := d.oneIn(3)
	if hasFault {
		d.lastingFault()
		delay = "25s" // the status cannot know of a fault at once
	}
	console, group := pick(d, d.workers...), d.random.IntN(3)
	if hasFault && d.oneIn(2) {
		d.then("run %s; order %s ack", delay, console)
		delay = "1s"
	}
	d.then("powercut %s %d %s", console, group, delay)
	d.flush()
}

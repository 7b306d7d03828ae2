package simulation

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Draw generates a random script from a seed. Each stage after the basic faults
// uses its own random stream, so adding one does not change the others' draws.
func Draw(seed uint64) *Script {
	d := &generator{random: newRandom(seed, 3), script: &Script{}, mix: mixOf(seed)}
	switch {
	case isBurstSeed(seed):
		d.drawBursts(seed)
	case IsLeaseSeed(seed):
		d.drawForLeases(seed)
	case IsEditSeed(seed):
		d.drawEdits(seed)
	case seed%failingCheckSeedInterval == failingCheckSeed:
		d.drawFailingChecks(seed)
	case IsHangSeed(seed):
		d.drawHangs(seed)
	case IsDirectedSeed(seed):
		d.drawDirected(seed)
	default:
		d.drawAllStages(seed)
	}
	if hasRehearsals(seed) {
		d.script.Setup = append(d.script.Setup, "rehearse all")
	}
	slices.SortStableFunc(d.script.Actions, func(a, b Action) int { return cmp.Compare(a.At, b.At) })
	// Some seeds wait in full, for the long timers.
	waitsInFull := newRandom(seed, 99).Float64() < 1.0/16
	aimsAtTimers := IsDirectedSeed(seed) || seed%failingCheckSeedInterval == failingCheckSeed
	d.script.EndsWaitsAtRest = !waitsInFull && !aimsAtTimers
	return d.script
}

// hasRehearsals reports whether the nodes of a seed rehearse during its faults. The interval is odd, so that each kind of
// seed has some. Only a directed seed has none, because it depends on the times of its sequence.
func hasRehearsals(seed uint64) bool { return seed%9 == 8 && !IsDirectedSeed(seed) }

func (d *generator) bootAll() {
	for _, n := range d.nodes {
		d.add(d.upTo(2*time.Second), "boot %s", n)
	}
}

func (d *generator) drawAllStages(seed uint64) {
	d.cluster(seed)
	d.dataGroups(d.groupOptions)
	d.groups(1 + d.random.IntN(3))
	d.bootAll()
	d.faults()
	d.replicationFaults(seed)
	d.servers(seed)
	d.directors(seed)
	d.policies(seed)
	d.needs(seed)
	d.weights(seed)
	d.antiAffinities(seed)
	d.missingDependencies(seed)
	d.falseStatus(seed)
	d.interfaces(seed)
	d.disks(seed)
	d.mtu(seed)
	d.replays(seed)
	d.backups(seed)
	d.voterLosses(seed)
	d.edits(seed)
	d.timings(seed)
	d.majorityLoss(seed)
	d.replacement(seed)
	d.adoptions(seed)
	d.prerequisites(seed)
	d.resourceChecks(seed)
	d.unusableStatus(seed) // it depends on the repair commands
	d.past(seed)
}

func newRandom(seed, of uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, of)) }

// generator holds the state of Draw: the script so far, and what later stages need to know of the cluster.
type generator struct {
	random *rand.Rand
	script *Script
	at     time.Duration // when the next fault begins
	set    int           // Action.Set of the next actions

	nodes               []string // all
	workers             []string // those that run groups
	voters              int
	takeover            bool // two voters, takeover
	links               int
	names               []string // of groups
	keys                []string // GROUP/RESOURCE
	lines               []string // of groups
	keepalive, deadtime time.Duration

	fencing          bool // there are fence devices
	devices          []string
	watchdog         bool // there are watchdogs
	watchdogRequired bool // and they are required
	selfFencing      bool // they are fence devices
	pings            bool // there are ping hosts

	mix     dataMix
	data    []dataGroup
	volumes []string

	keptApart bool // some groups have an anti-affinity
	replaced  bool // no further disk may be replaced
	resized   bool // a node has been added or removed
}

// add appends a command to the script.
func (d *generator) add(at time.Duration, format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	for _, verb := range []string{"order", "apply", "reload"} { // a witness would refuse them
		if rest, ok := strings.CutPrefix(line, verb+" w1"); ok {
			line = verb + " n2" + rest
		}
	}
	d.script.Actions = append(d.script.Actions, Action{At: at.Round(time.Millisecond), Line: line, Set: d.set})
}

// ended reports whether the script has its last command, after which no stage may add more.
func (d *generator) ended() bool {
	return slices.ContainsFunc(d.script.Actions, func(a Action) bool {
		return strings.HasPrefix(a.Line, "settlewithout ")
	})
}

// afterFaults begins a set that ends all faults, and returns a time at which the cluster is likely to be at rest.
func (d *generator) afterFaults() time.Duration {
	d.set++
	at := max(d.script.Length, d.lastAction())
	d.add(at+time.Second, "endfaults")
	return at + time.Second + time.Minute + 6*d.deadtime
}

// lastAction returns the time of the latest action so far.
func (d *generator) lastAction() (at time.Duration) {
	for _, a := range d.script.Actions {
		at = max(at, a.At)
	}
	return at
}

func (d *generator) chance(p float64) bool { return d.random.Float64() < p }

// upTo draws a duration in [0, limit).
func (d *generator) upTo(limit time.Duration) time.Duration {
	return time.Duration(d.random.Int64N(int64(limit)))
}

func pick[T any](d *generator, from ...T) T { return from[d.random.IntN(len(from))] }

func (d *generator) cluster(seed uint64) {
	two, extra := d.shape()
	line := fmt.Sprintf("cluster seed=%d nodes=%s%s", seed, strings.Join(d.workers, ","), extra)
	if d.voters == 2 {
		line += " two_node=" + two
	}
	d.nodes = append(slices.Clone(d.workers), d.nodes...)
	if strings.Contains(extra, "learner") {
		d.workers = d.nodes
	}
	line += d.timingOptions()
	d.links = 1
	if d.chance(0.3) {
		d.links = 2
	}
	line += fmt.Sprintf(" links=%d", d.links)
	if d.chance(0.25) && (d.takeover || two == "fence") {
		line += " boot_alone=" + two
	}
	if d.chance(0.3) {
		line += fmt.Sprintf(" failback_delay=%ds", 1+d.random.IntN(20))
	}
	line += d.watchdogOption()
	if d.chance(0.15) {
		d.pings = true
		line += " ping=10.0.0.254"
	}
	if d.chance(0.4) {
		line += fmt.Sprintf(" snapshots=%d", 2+d.random.IntN(40))
	}
	d.script.Setup = append(d.script.Setup, line)
	if d.fencing {
		d.fences()
	}
	if d.watchdog {
		d.watchdogQuirks()
	}
}

// shape draws the nodes and whether they have fencing and watchdogs. It returns
// the value of two_node, and the option for a witness or learner.
func (d *generator) shape() (two, extra string) {
	two = "takeover"
	many := func(n int) {
		for i := range n {
			d.workers = append(d.workers, fmt.Sprintf("n%d", i+1))
		}
		d.voters = n
	}
	switch x := d.random.Float64(); {
	case x < 0.23 && d.mix.databases == 0: // a database needs fencing or a third vote
		many(2)
		d.takeover = true
	case x < 0.47:
		many(2)
		two = "fence"
		d.fencing = true
	case x < 0.65:
		many(2)
		d.voters = 3
		extra = " witness=w1"
		d.nodes = []string{"w1"}
	case x < 0.80:
		many(3)
	case x < 0.90:
		many(4 + d.random.IntN(4))
	default:
		many(3)
		extra = " learner=n4"
		d.nodes = []string{"n4"}
	}
	if d.voters > 2 {
		d.fencing = d.chance(0.5)
		d.watchdog = d.chance(0.4)
	} else if two == "fence" {
		d.watchdog = d.chance(0.2)
	}
	return two, extra
}

// timingOptions draws a profile, or keepalive and deadtime.
func (d *generator) timingOptions() (line string) {
	switch x := d.random.Float64(); {
	case x < 0.68:
		d.keepalive = 500 * time.Millisecond
		d.deadtime = 2 * time.Second
		line += " profile=normal"
	case x < 0.78: // rarely, because such a seed costs as much as five others
		d.keepalive = 50 * time.Millisecond
		d.deadtime = 200 * time.Millisecond
		line += " profile=fast"
	case x < 0.86:
		d.keepalive = 2 * time.Second
		d.deadtime = 30 * time.Second
		line += " profile=classic"
	default:
		d.keepalive = time.Duration(100+d.random.IntN(900)) * time.Millisecond
		d.deadtime = d.keepalive * time.Duration(3+d.random.IntN(8))
		if d.keepalive < 250*time.Millisecond { // heartbeats far more often than deadtime needs
			d.deadtime *= 4
		}
		line += fmt.Sprintf(" keepalive=%s deadtime=%s", d.keepalive, d.deadtime)
	}
	return line
}

// watchdogOption draws the option watchdog, and whether the nodes' own watchdogs are the fence devices.
func (d *generator) watchdogOption() string {
	if !d.watchdog {
		return ""
	}
	line := " watchdog=automatic"
	d.watchdogRequired = d.chance(0.7)
	if d.watchdogRequired {
		line = " watchdog=required"
	}
	if d.chance(0.6) {
		line += d.watchdogTimes()
	}
	d.selfFencing = d.watchdogRequired && d.voters > 2 && d.chance(0.3)
	d.fencing = d.fencing || d.selfFencing
	return line
}

// watchdogTimes draws a timeout, and for every other one a stop time.
func (d *generator) watchdogTimes() string {
	n := d.random.IntN(30 * 60)
	times := fmt.Sprintf(",%ds", 2+n%30)
	if stop := n / 30; stop >= 30 {
		times += fmt.Sprintf(",%ds", stop-28)
	}
	return times
}

// watchdogQuirks gives some nodes no watchdog, or an unusual one.
func (d *generator) watchdogQuirks() {
	for _, n := range d.nodes {
		switch d.random.IntN(12) {
		case 0:
			d.script.Setup = append(d.script.Setup, fmt.Sprintf("watchdog %s none", n))
		case 1:
			d.script.Setup = append(d.script.Setup, fmt.Sprintf("watchdog %s pauses", n))
		case 2, 3:
			d.script.Setup = append(d.script.Setup, fmt.Sprintf("watchdog %s round=%ds", n, 2+d.random.IntN(20)))
		}
	}
}

// fences draws fence devices for every node that runs groups.
func (d *generator) fences() {
	add := func(name, targets string, level int, more string) {
		line := fmt.Sprintf("fence %s targets=%s level=%d", name, targets, level)
		if !strings.Contains(more, "agent=") {
			d.devices = append(d.devices, name)
			line += fmt.Sprintf(" latency=%s timeout=%ds",
				time.Duration(200+d.random.IntN(2800))*time.Millisecond, 7+d.random.IntN(20))
			if d.chance(0.3) {
				line += " retries=1"
			}
			if d.chance(0.15) {
				line += " action=off"
			}
		}
		d.script.Setup = append(d.script.Setup, line+more)
	}
	all := strings.Join(d.workers, ",")
	if d.selfFencing {
		if d.chance(0.5) {
			add("dog", all, 1, " agent=watchdog")
			return
		}
		add("dog", all, 2, " agent=watchdog")
	}
	if d.chance(0.6) {
		for _, n := range d.workers {
			more := ""
			if d.chance(0.4) {
				more = " power=" + n
			}
			add("ipmi-"+n, n, 1, more)
		}
	} else {
		add("pdu", all, 1, "")
	}
	switch d.random.IntN(8) {
	case 0:
		add("hand", all, 3, " agent=manual")
	case 1:
		add("pdu2", all, 3, "")
	case 2:
		add("feed2", all, 1, "") // two supplies: both have to go
	}
}

// groups adds ordinary groups until the cluster has that many groups in all.
func (d *generator) groups(total int) {
	for i := len(d.names); i < total; i++ {
		name := pick(d, "web", "nfs", "db", "mail") + fmt.Sprint(i+1)
		d.names = append(d.names, name)
		line := d.group(name, i)
		d.lines = append(d.lines, line)
		d.script.Setup = append(d.script.Setup, line)
	}
}

func (d *generator) group(name string, i int) string {
	members, storage := d.resources(i)
	d.addKeys(name, members)
	preferred := pick(d, d.workers...)
	if d.chance(0.2) {
		if second := pick(d, d.workers...); second != preferred {
			preferred += "," + second
		}
	}
	line := fmt.Sprintf("group %s %q", name, preferred+" "+strings.Join(members, " "))
	// Draw only values that the configuration check accepts.
	requires := []string{"nothing"}
	if d.fencing {
		requires = append(requires, "fencing", "fencing")
	}
	storageProtected := !storage || d.watchdogRequired && d.voters > 2
	if !d.takeover && storageProtected {
		requires = append(requires, "quorum")
	}
	if storage && len(requires) > 1 && d.chance(0.9) {
		requires = requires[1:] // else split_brain is accepted
	}
	line += " requires=" + pick(d, requires...)
	return line + d.groupOptions()
}

// addKeys makes the resources of a group targets of faults.
func (d *generator) addKeys(group string, members []string) {
	for _, member := range members {
		name, _, _ := strings.Cut(member, "::")
		d.keys = append(d.keys, group+"/"+name)
	}
}

// groupOptions draws the options that fit any group.
func (d *generator) groupOptions() (line string) {
	if d.chance(0.3) {
		line += " auto_failback"
	}
	if d.chance(0.4) {
		line += fmt.Sprintf(" limit=%d", 1+d.random.IntN(3))
	}
	if d.chance(0.15) {
		line += " on_failure=" + pick(d, "move", "stop", "block")
	} else if d.fencing && d.chance(0.15) {
		line += " on_failure=fence"
	}
	if d.chance(0.3) {
		line += fmt.Sprintf(" failure_timeout=%ds", 30+d.random.IntN(300))
	}
	if d.chance(0.3) {
		line += " hooks"
	}
	return line
}

// resources draws the resources of group number i.
func (d *generator) resources(i int) (members []string, storage bool) {
	address := fmt.Sprintf("10.0.9.%d", i+1)
	switch d.random.IntN(7) {
	case 0, 1:
		members = []string{address}
		if d.chance(0.3) {
			members = append(members, fmt.Sprintf("10.1.9.%d", i+1))
		}
	case 2:
		members = []string{address, "apache"}
	case 3:
		members = []string{"squid", address, "proftpd"}
	case 4:
		members = []string{"exim", "spamd"}
	case 5:
		members = []string{"Filesystem::/dev/drbd0::/export", address, "nfs-server"}
		storage = true
	default:
		members = []string{address, "drbddisk::r0", "Filesystem::/dev/drbd0::/srv"}
		storage = true
	}
	if at := slices.Index(members, address); at >= 0 {
		for k := range pick(d, 0, 0, 0, 1, 3) { // its neighbours
			members = slices.Insert(members, at+1, fmt.Sprintf("10.%d.9.%d", k+2, i+1))
		}
	}
	return members, storage
}

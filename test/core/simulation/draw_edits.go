package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// IsEditSeed reports whether a seed draws edits of running groups. Every eighth one does.
func IsEditSeed(seed uint64) bool { return seed%8 == 3 }

// editRounds is the number of edits of a seed, apart from those that follow another at once.
const editRounds = 8

// drawEdits draws rounds in which an operator renames, merges, splits, reorders or deletes groups, mostly while
// something else happens. Each round begins at rest, however long the previous one has taken. So the script has no
// times, but run commands.
func (d *generator) drawEdits(seed uint64) {
	l := d.editCluster(seed)
	d.bootAll()
	d.at = 70 * time.Second // a daemon that restarts earlier need not keep its groups
	for range editRounds {
		d.set++
		pick(d, d.editAtRest, d.editBeforeFault, d.editBeforeFault, d.editBeforeFault, d.editDuringFault, d.editDuringFault,
			d.editInMaintenance, d.editInMaintenance, d.editAfterRequest, d.editAfterForcedMove, d.editTwice)(l)
		if d.chance(0.25) {
			d.run(d.upTo(5 * d.deadtime))
			d.then("crash %s", pick(d, d.workers...)) // the new groups must fail over, and know their data
			d.run(d.outageDuration())
		}
		d.then("finishedit")
		d.run(pick(d, 5*time.Second, 20*time.Second, time.Minute))
	}
	d.script.Length = d.at
}

func (d *generator) run(duration time.Duration) { d.then("run %s", duration.Round(time.Millisecond)) }

// editCluster draws a cluster and its first groups.
func (d *generator) editCluster(seed uint64) *layout {
	d.keepalive = 500 * time.Millisecond
	d.deadtime = pick(d, 2*time.Second, 2*time.Second, 5*time.Second)
	d.workers = []string{"n1", "n2"}
	d.links = 1
	l := &layout{strict: "fencing"}
	var options string
	shapes := []string{"watchdog", "watchdog", "three with watchdog", "three with fencing", "pair with fencing"}
	if d.mix.databases == 0 { // a database needs fencing or a third vote
		shapes = append(shapes, "takeover")
	}
	switch pick(d, shapes...) {
	case "watchdog":
		d.nodes = []string{"w1"}
		l.strict = "quorum"
		options = " witness=w1 watchdog=required,10s"
	case "three with watchdog":
		d.workers = append(d.workers, "n3")
		l.strict = "quorum"
		options = " watchdog=required,10s"
	case "three with fencing":
		d.workers = append(d.workers, "n3")
	case "pair with fencing":
		options = " two_node=fence"
	default:
		l.strict = "nothing"
		options = " two_node=takeover"
	}
	d.nodes = append(slices.Clone(d.workers), d.nodes...)
	d.setUp("cluster seed=%d nodes=%s keepalive=%s deadtime=%s%s%s",
		seed, strings.Join(d.workers, ","), d.keepalive, d.deadtime, options, pick(d, "", " snapshots=3"))
	if l.strict == "fencing" {
		d.devices = []string{"pdu"}
		d.setUp("fence pdu targets=%s latency=1s", strings.Join(d.workers, ","))
	}

	l.options = " start=30s stop=10s replication=" + pick(d, "synchronous", "synchronous", "strict", "asynchronous")
	lines := [][]string{{"10.0.9.1", "10.0.9.2", "apache"}, {"exim", "spamd"}, {"10.0.9.3"}, {"memcached", "10.0.9.4", "haproxy"}}
	d.random.Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
	lines = lines[:1+d.random.IntN(3)]
	lines = slices.Insert(lines, 0, d.linesWithData()...)
	for _, words := range lines {
		l.groups = append(l.groups, d.newLayoutGroup(l, words))
	}
	l.begin(d.script.Setup)
	for range d.random.IntN(4) {
		l.try(func() { d.relate(l) })
	}
	for _, g := range l.groups {
		d.setUp("%s", l.command(g))
	}
	return l
}

// linesWithData draws the lines of the groups that have DRBD or a database, and sets up their volumes.
func (d *generator) linesWithData() (lines [][]string) {
	for i := range d.mix.volumes {
		lines = append(lines, d.volumeResources(i))
	}
	for i := range d.mix.databases {
		lines = append(lines, d.databaseResources(i))
	}
	return lines
}

// editFile draws one or two changes of the groups, and puts them into the operator's file.
func (d *generator) editFile(l *layout) {
	for changes := pick(d, 1, 1, 1, 2); changes > 0; {
		change := pick(d, d.renameGroup, d.renameGroup, d.mergeGroups, d.mergeGroups, d.splitGroup, d.splitGroup,
			d.moveResource, d.reorderLine, d.deleteResource, d.deleteGroup, d.addResource, d.swapNames, d.relate)
		commands := l.try(func() { change(l) })
		for _, command := range commands {
			d.then("%s", command)
		}
		if len(commands) > 0 {
			changes--
		}
	}
}

func (d *generator) editAndApply(l *layout) {
	d.editFile(l)
	d.then("apply %s", pick(d, d.workers...))
}

// editAtRest also makes a dry run of the edit.
func (d *generator) editAtRest(l *layout) {
	d.editFile(l)
	d.then("change %s", pick(d, d.workers...))
}

// editBeforeFault lets a fault hit one of the steps of an edit. With a slow disk, those are far enough apart.
func (d *generator) editBeforeFault(l *layout) {
	slow := ""
	if d.chance(0.25) {
		slow = pick(d, d.nodes...)
		d.then("slowdisk %s %s", slow, d.keepalive/4)
	}
	d.editAndApply(l)
	for range pick(d, 1, 1, 2) {
		d.run(d.upTo(pick(d, 10*time.Millisecond, 50*time.Millisecond, d.keepalive, 4*d.keepalive)))
		d.editFault(l)
	}
	d.run(d.outageDuration())
}

// editDuringFault edits a cluster that may not have noticed its fault yet. An operator may confirm that a node is off.
func (d *generator) editDuringFault(l *layout) {
	d.editFault(l)
	d.run(d.upTo(pick(d, 50*time.Millisecond, d.deadtime, 10*d.deadtime)))
	if d.chance(0.3) {
		d.then("operator confirm %s", pick(d, d.workers...))
		d.run(d.upTo(d.deadtime))
	}
	d.editAndApply(l)
	d.run(d.outageDuration())
}

func (d *generator) editInMaintenance(l *layout) {
	group := pick(d, l.groups...).name
	d.then("order %s %s", pick(d, d.workers...),
		pick(d, "maintenance", "maintenance "+group, "maintenance "+group, "unmanage "+group, "maintenance "+pick(d, d.workers...)))
	d.run(d.upTo(pick(d, 20*time.Millisecond, d.deadtime, d.deadtime)))
	d.editAndApply(l)
	if d.chance(0.4) {
		d.run(d.upTo(pick(d, 50*time.Millisecond, 2*d.deadtime)))
		d.editFault(l)
	}
	d.run(d.faultDuration())
}

// editAfterRequest edits groups that a request has stopped or moved, or is about to. It ends the request, under whichever
// name it is in force by then.
func (d *generator) editAfterRequest(l *layout) {
	group := pick(d, l.groups...).name
	n := pick(d, d.workers...)
	d.then("order %s %s", pick(d, d.workers...),
		pick(d, "stop "+group, "restart "+group, "move "+group+" "+n, "ban "+group+" "+n, "standby "+n))
	d.run(pick(d, d.upTo(50*time.Millisecond), d.upTo(d.deadtime), 10*time.Second, 10*time.Second))
	d.editAndApply(l)
	d.run(10 * time.Second)
	d.then("finishedit")
	d.then("order %s online %[1]s", n)
	for _, g := range l.groups {
		d.then("order %s clear %s", n, g.name)
		d.then("order %s start %s", n, g.name)
	}
}

// editAfterForcedMove leaves the request in place, so that the later rounds meet it too.
func (d *generator) editAfterForcedMove(l *layout) {
	n := pick(d, "n1", "n2")
	d.then("order %s move %s %s force", n, pick(d, l.groups...).name, n)
	d.run(pick(d, d.upTo(d.deadtime), 10*time.Second))
	d.editAndApply(l)
	d.run(10 * time.Second)
}

// editTwice applies a second edit before the first one is finished.
func (d *generator) editTwice(l *layout) {
	d.editAndApply(l)
	d.run(d.upTo(pick(d, 20*time.Millisecond, d.keepalive, 4*d.keepalive)))
	d.editAndApply(l)
	d.run(d.faultDuration())
}

// editFault draws a fault that lasts until the end of the round, or a quick restart of a daemon.
func (d *generator) editFault(l *layout) {
	n := pick(d, d.workers...)
	member := pick(d, d.nodes...)
	switch d.random.IntN(12) {
	case 0, 1:
		d.then("crash %s", member)
	case 2, 3:
		d.then("cut %s%s", member, pick(d, "", "", ">all"))
	case 4, 5, 6:
		d.then("kill %s", member)
		d.run(d.upTo(d.keepalive))
		d.then("restart %s", member)
	case 7:
		d.then("%s", pick(d, "kill "+n, "leave "+n, fmt.Sprintf("pause %s %s", n, d.faultDuration()), "crash all", "loss 0.3"))
	case 8:
		key := pick(d, l.keys()...)
		for _, n := range d.workers {
			d.then("die %s %s", n, key)
		}
	case 9:
		how := pick(d, "stop", "start", "hang-stop", "slow-stop=8s", "slow-stop=8s")
		for _, key := range l.keys() {
			if d.chance(0.5) {
				d.then("fail %s %s %s", n, key, how)
			}
		}
	default:
		d.dataFault(l, n)
	}
}

// dataFault leaves a replica behind, so that only the log can keep it from being started.
func (d *generator) dataFault(l *layout, n string) {
	for _, volume := range d.volumes {
		d.then("drbd %s %s %s", pick(d, "n1", "n2"), volume, pick(d, "cut", "cut", "disk-error"))
	}
	for _, g := range l.groups {
		if slices.ContainsFunc(g.words, func(word string) bool { return strings.HasPrefix(word, "primary::") }) {
			d.then("database %s %s %s", n, g.name, pick(d, "cut", "cut", "kill", "lag=4s"))
		}
	}
}

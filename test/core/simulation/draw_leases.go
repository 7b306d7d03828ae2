package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// IsLeaseSeed reports whether a seed draws only the faults that leases, votes and grants are for. Every eighth one
// does. Among all other faults, such a case meets the right configuration too rarely.
func IsLeaseSeed(seed uint64) bool { return seed%8 == 7 }

// drawForLeases draws a cluster in which n1 and n2 each own a group most of the time, and rounds of one fault each.
func (d *generator) drawForLeases(seed uint64) {
	d.leaseCluster(seed)
	d.dataGroups(d.failback)
	d.bootAll()
	d.at = 15 * time.Second
	for range 14 - 3*len(d.data) { // more groups make a round more expensive
		d.set++
		round := pick(d, d.isolation, d.isolation, d.staggeredIsolation, d.staggeredIsolation, d.overtakenMove,
			d.electionWithFullDisk, d.isolationInMaintenance, d.isolationInRetiming, d.isolationWithoutCoordinator,
			d.isolationsInTurn, d.isolationOfTwo, d.crashInMaintenance, d.isolationInLineChange)
		d.disturbData()
		round(pick(d, "n1", "n2"))
		d.at += d.deadtime
		d.add(d.at, "endfaults")
		d.at += 5 * d.deadtime
		for _, name := range d.names {
			d.add(d.at, "order n1 cleanup %s", name)
		}
		d.at += 5 * d.deadtime
	}
	d.script.Length = d.at
	d.degradation()
}

func (d *generator) leaseCluster(seed uint64) {
	d.keepalive = 500 * time.Millisecond
	d.deadtime = 2 * time.Second
	d.links = 1
	d.workers = []string{"n1", "n2", "n3", "n4", "n5"}[:pick(d, 2, 2, 3, 3, 3, 5)]
	d.nodes = d.workers
	line := fmt.Sprintf("cluster seed=%d nodes=%s profile=normal failback_delay=2s", seed, strings.Join(d.workers, ","))
	if len(d.workers) == 2 {
		d.nodes = []string{"n1", "n2", "w1"}
		line += " witness=w1"
	}
	d.voters = len(d.nodes)

	requires := pick(d, "nothing", "quorum", "quorum", "quorum", "fencing")
	switch {
	case requires == "fencing":
		d.fencing = true
	case requires == "quorum" && (d.mix.volumes > 0 || d.chance(0.5)):
		line += " watchdog=required,5s,5s"
	}
	d.script.Setup = append(d.script.Setup, line)
	if d.fencing {
		d.fences()
	}
	for i, n := range d.workers[:2] {
		name := fmt.Sprintf("web%d", i+1)
		services := pick(d, "", " apache proftpd")
		d.names = append(d.names, name)
		d.lines = append(d.lines,
			fmt.Sprintf(`group %s "%s 10.0.9.%d%s" requires=%s auto_failback`, name, n, i+1, services, requires))
		if services != "" {
			d.keys = append(d.keys, name+"/proftpd")
		}
	}
	d.script.Setup = append(d.script.Setup, d.lines...)
}

// others returns the nodes but one, in random order.
func (d *generator) others(n string) []string {
	rest := slices.DeleteFunc(slices.Clone(d.nodes), func(other string) bool { return other == n })
	d.random.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	return rest
}

// isolation cuts a node off, or ends its daemon, until every wait for it is over. Often its stops hang.
func (d *generator) isolation(n string) {
	if len(d.keys) > 0 && d.chance(0.5) {
		d.add(d.at, "fail %s %s hang-stop", n, pick(d, d.keys...))
	}
	d.add(d.at, "%s %s", pick(d, "cut", "cut", "cut", "kill", "pause"), n)
	d.at += 10 * d.deadtime
}

// staggeredIsolation cuts a node off from one voter after the other. The first asks for votes while the second still
// has its promise, or has just restarted.
func (d *generator) staggeredIsolation(n string) {
	others := d.others(n)
	d.add(d.at, "norelay")
	d.add(d.at, "cut %s %s", n, others[0])
	d.at += 2*d.keepalive + d.upTo(d.deadtime)
	d.add(d.at, "cut %s", n)
	if d.chance(0.3) {
		d.add(d.at, "kill %s", others[1])
		d.add(d.at+10*time.Millisecond, "restart %s", others[1])
	}
	d.at += 3 * d.deadtime
}

// overtakenMove moves a group to a node with a slow disk, and away again before that node has caught up.
func (d *generator) overtakenMove(n string) {
	other := otherOwner(n)
	group := groupOf(other)
	latency := d.keepalive + d.upTo(d.keepalive)
	d.add(d.at, "slowdisk %s %s", n, latency)
	for range 3 {
		d.add(d.at, "order %s move %s %s", other, group, n)
		d.at += latency + d.upTo(4*latency)
		d.add(d.at, "order %s move %s %s", other, group, other)
		d.at += 3 * d.deadtime
	}
	d.add(d.at, "order %s clear %s", other, group)
}

// electionWithFullDisk isolates a node while a voter cannot store its vote.
func (d *generator) electionWithFullDisk(n string) {
	d.add(d.at, "full %s", d.others(n)[0])
	d.add(d.at, "cut %s", n)
	d.at += 5 * d.deadtime
}

// isolationInMaintenance isolates a node during maintenance, so that it misses the end of that.
func (d *generator) isolationInMaintenance(n string) {
	other := d.others(n)[0]
	if other == "w1" {
		other = otherOwner(n)
	}
	d.add(d.at, "order %s maintenance", other)
	d.at += d.deadtime
	d.add(d.at, "cut %s", n)
	d.at += 5 * d.deadtime
	d.add(d.at, "order %s ready", other)
	d.at += 8 * d.deadtime
}

// isolationInRetiming isolates a node that has a long lease, just as the timing becomes short again.
func (d *generator) isolationInRetiming(n string) {
	d.add(d.at, "timing keepalive=2s deadtime=15s")
	d.add(d.at, "apply n1")
	d.at += 15 * time.Second
	d.add(d.at, "timing profile=normal")
	d.add(d.at, "apply n1")
	d.add(d.at+pick(d, d.pointOfChange(d.deadtime), d.upTo(2*d.deadtime)), "cut %s", n)
	d.at += 40 * time.Second
	d.add(d.at, "endfaults")
	d.at += 40 * time.Second
}

// isolationWithoutCoordinator prevents an election, so that leases are extended, and then isolates a node. Either a
// paused coordinator resumes, which must wait for that node's lease, or the node returns after its lease has expired.
func (d *generator) isolationWithoutCoordinator(n string) {
	others := d.others(n)
	paused := others[0]
	for _, voter := range others[1:] {
		d.add(d.at, "full %s", voter)
	}
	d.add(d.at, "order %s cleanup web1", n) // an entry to store, so that they notice
	d.at += d.deadtime
	d.add(d.at, "pause %s", paused)
	d.at += 10 * d.deadtime
	d.add(d.at, "cut %s", n)
	if d.chance(0.4) {
		d.add(d.at+4*d.deadtime, "heal")
	} else {
		d.add(d.at, "resume %s", paused)
		for _, voter := range others[1:] {
			d.add(d.at, "freespace %s", voter)
		}
	}
	d.at += 8 * d.deadtime
}

// isolationsInTurn isolates one node until the promises to it have ended, and then the other in its place.
func (d *generator) isolationsInTurn(n string) {
	d.add(d.at, "cut %s", otherOwner(n))
	d.at += d.deadtime/2 + d.upTo(d.deadtime/2)
	d.add(d.at, "heal")
	d.add(d.at, "cut %s", n)
	d.at += 5 * d.deadtime
}

// isolationOfTwo cuts a node off together with another. Among five voters they are a minority.
func (d *generator) isolationOfTwo(n string) {
	others := d.others(n)
	rest := strings.Join(others[1:], " ")
	d.add(d.at, "cut %s %s", n, rest)
	d.add(d.at, "cut %s %s", others[0], rest)
	d.at += 10 * d.deadtime
}

// crashInMaintenance kills the daemon of a node in maintenance, for longer than any lease.
func (d *generator) crashInMaintenance(n string) {
	other := otherOwner(n)
	d.add(d.at, "order %s maintenance %s", other, n)
	d.at += d.deadtime
	d.add(d.at, "kill %s", n)
	d.at += 10 * d.deadtime
	d.add(d.at, "restart %s", n)
	d.at += 2 * d.deadtime
	d.add(d.at, "order %s ready %s", other, n)
}

// isolationInLineChange isolates an owner while it cannot stop a service that has been removed from its group.
func (d *generator) isolationInLineChange(n string) {
	group := groupOf(n)
	line := d.lines[slices.Index(d.names, group)]
	if !strings.Contains(line, " proftpd") {
		return
	}
	d.add(d.at, "fail %s %s/proftpd hang-stop", n, group)
	d.add(d.at, "%s", strings.Replace(line, " apache proftpd", "", 1))
	d.add(d.at, "apply %s", otherOwner(n))
	d.add(d.at+d.keepalive, "cut %s", n)
	d.at += 15 * d.deadtime
	d.add(d.at, "endfaults")
	d.at += 10 * d.deadtime
	d.add(d.at, "%s", line)
	d.add(d.at, "apply %s", otherOwner(n))
}

// otherOwner returns the one of n1 and n2 that is not n.
func otherOwner(n string) string {
	if n == "n1" {
		return "n2"
	}
	return "n1"
}

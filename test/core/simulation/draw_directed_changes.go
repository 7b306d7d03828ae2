package simulation

import "time"

// These directed sequences isolate an owner while a setting changes on which the wait for its lease depends.

// stopTimeChanges isolates an owner whose stop hangs, at each stage of a change of the watchdog's stop time.
func (d *generator) stopTimeChanges(seed uint64) {
	const long = "alter watchdog=required,5s,40s"
	const short = "alter watchdog=required,5s"
	d.directedCluster(seed, "n1 n2 n3", "watchdog=required,5s,40s")
	d.setUp(`group nfs "n2 Filesystem" requires=quorum stop=60s`)
	change := func(line string) {
		d.then("%s", line)
		d.then("apply n1")
		d.wait(d.deadtime, 2*d.deadtime)
	}
	stages := []func(){
		func() { d.then("cut n2") },
		func() { // shortened twice, unknown to the owner
			d.then("cut n2")
			change("alter watchdog=required,5s,10s")
			change(short)
		},
		func() { // the owner gets the heartbeats, but not the entry
			d.then("mtu 600 to=n2")
			change(short)
			d.then("cut n2")
		},
		func() { d.isolateAfterConfirmation("n2", short) },
		func() { // just applied
			change(short)
			d.then("cut n2")
		},
		func() { // applied, but not in the store with which the daemon restarts
			d.then("backup n2")
			change(short)
			d.then("cut n2")
			d.then("kill n2")
			d.then("restore n2")
			d.then("restart n2")
		},
		func() { // there is no store
			d.then("kill n2")
			d.then("replace n2")
			d.then("cut n2")
			d.then("restart n2")
		},
	}
	d.random.Shuffle(len(stages), func(i, j int) { stages[i], stages[j] = stages[j], stages[i] })
	stages = append(stages, func() { // last, because storage would need the watchdog
		d.then("repair n2")
		d.then(`group nfs "n2 httpd" requires=quorum stop=60s`)
		change("alter watchdog=off")
		d.then("fail n2 nfs/httpd hang-stop")
		d.then("cut n2")
	})
	for _, stage := range stages {
		d.set++
		d.rest()
		change(long)
		d.then("order n1 cleanup nfs")
		d.then("order n1 move nfs n2")
		d.rest()
		d.then("fail n2 nfs/Filesystem hang-stop")
		stage()
		d.at += time.Minute
		d.then("endfaults")
		d.rest()
	}
}

// isolateAfterConfirmation applies a change on n1, and isolates a node that has confirmed it, but does not know that it
// is active. With the delay that it sets, that is so for 100 ms or more.
func (d *generator) isolateAfterConfirmation(node, change string) {
	d.then("delay 50ms")
	d.then("%s", change)
	d.then("apply n1")
	d.wait(270*time.Millisecond, 290*time.Millisecond)
	d.then("cut %s", node)
}

// watchdogBecomesDevice makes the watchdogs fence devices while an owner is isolated. Later it is isolated with an
// unmanaged group. Both times it keeps feeding its watchdog.
func (d *generator) watchdogBecomesDevice(seed uint64) {
	d.directedCluster(seed, "n1 n2 n3", "watchdog=required,5s")
	owner := pick(d, "n1", "n2")
	other := otherOwner(owner)
	d.setUp("fence ipmi targets=n1,n2,n3")
	d.setUp(`group nfs "%s Filesystem" requires=fencing`, owner)
	d.setUp(`group db "%s mysqld" requires=fencing`, other)
	d.rest()
	d.then("device ipmi dead")
	d.then("cut %s", owner)
	d.rest()
	d.then("fence self targets=n1,n2,n3 agent=watchdog level=2")
	d.then("apply %s", other)
	d.at += time.Minute
	d.then("heal")

	d.set++
	d.rest()
	d.then("apply %s", other) // the first one was refused
	d.rest()
	d.then("order %s unmanage nfs", other)
	d.rest()
	d.then("cut %s", owner)
	d.wait(2*d.deadtime, 3*d.deadtime)
	d.then("order %s move db n3", other)
	d.at += time.Minute
	d.then("order %s manage nfs", other)
	d.at += time.Minute
}

// requiresRaisedInIsolation makes a group require quorum while its owner, which would keep it under the old value, is
// isolated: first before the owner knows of the change, then after it has confirmed it.
func (d *generator) requiresRaisedInIsolation(seed uint64) {
	d.directedCluster(seed, "n1 n2 n3", "")
	owner := pick(d, "n2", "n3")
	group := `group web "` + owner + ` 10.0.9.1" requires=`
	d.setUp("fence ipmi targets=n1,n2,n3")
	d.setUp("%sfencing", group)
	d.rest()
	d.then("device ipmi dead")
	d.then("cut %s", owner)
	d.wait(0, 2*d.deadtime)
	d.then("%squorum", group)
	d.then("apply n1")
	d.at += time.Minute
	d.then("heal")

	d.set++
	d.at += time.Minute
	d.isolateAfterConfirmation(owner, group+"quorum")
	d.at += time.Minute
}

// longLeaseAfterRetiming isolates an owner that still has a long lease when the timing has become short: first one
// that has applied the change, then one that has missed it while it was shut down.
func (d *generator) longLeaseAfterRetiming(seed uint64) {
	d.directedCluster(seed, "n1 n2 n3", "failback_delay=2s")
	d.setUp(`group web "n2 10.0.9.1" requires=quorum auto_failback`)
	d.setUp(`group www "n2 10.0.9.2" requires=nothing auto_failback`)
	lengthenAndShorten := func(meanwhile func()) {
		d.set++
		d.rest()
		d.then("timing keepalive=10s deadtime=30s")
		d.then("apply n1")
		d.at += 70 * time.Second
		meanwhile()
		d.then("timing profile=normal")
		d.then("apply n1")
		d.wait(2*d.keepalive, 3*d.keepalive)
	}
	isolate := func() {
		d.then("cut n2")
		d.at += 80 * time.Second
		d.then("endfaults")
		d.at += time.Minute
	}
	lengthenAndShorten(func() {})
	isolate()

	lengthenAndShorten(func() {
		d.then("leave n2")
		d.wait(2*d.keepalive, 3*d.keepalive)
	})
	d.then("crash n1 n3") // so that no lease of theirs delays the change
	d.then("boot n1 n3")
	d.wait(32*time.Second, 34*time.Second) // they still elect a coordinator by the long timing
	d.then("restart n2")
	d.wait(3*d.deadtime, 4*d.deadtime)
	isolate()
}

// promiseFromOldStore restores a voter's store from before deadtime was lengthened, while the coordinator relies on
// its promise and another node asks for its vote. The owner is a learner that hears only the coordinator.
func (d *generator) promiseFromOldStore(seed uint64) {
	d.directedCluster(seed, "n1 n2 n3", "learner=n4")
	d.setUp(`group web "n4 10.0.9.1" requires=quorum`)
	d.then("boot n4")
	d.rest()
	d.then("backup n3")
	d.then("timing keepalive=1s deadtime=20s")
	d.then("apply n1")
	d.rest()
	d.then("norelay")
	d.then("cut n1 n2")
	d.then("cut n4 n2")
	d.wait(12*time.Second, 17*time.Second) // once n2 is recorded as offline, the restore would lose a committed entry
	d.then("crash n3")
	d.then("restore n3")
	d.then("cut n1 n3")
	d.then("cut n4 n3")
	d.then("boot n3")
	d.at += 70 * time.Second
}

// soleVoterBootsAlone lets the winner of a fence race die, and boot in isolation after its peer has continued without it.
func (d *generator) soleVoterBootsAlone(seed uint64) {
	d.directedCluster(seed, "n1 n2", "two_node=fence boot_alone="+pick(d, "wait", "fence"))
	owner := pick(d, "n1", "n2")
	other := otherOwner(owner)
	d.setUp("fence pdu targets=n1,n2 latency=1s")
	d.setUp(`group nfs "%s 10.0.9.1 Filesystem" requires=fencing`, owner)
	d.rest()
	d.then("crash %s", other)
	d.at += time.Minute
	d.then("crash %s", owner)
	d.then("boot %s", other)
	d.rest()
	d.then("order %s confirm %s", other, owner)
	d.rest()
	d.then("cut n1 n2")
	d.then("boot %s", owner)
	d.at += 2 * time.Minute
}

// partitionsWhileVoterIsAbsent isolates the owner while the witness is away, after a move, and after a shutdown (I34).
func (d *generator) partitionsWhileVoterIsAbsent(seed uint64) {
	d.directedCluster(seed, "n1 n2 w1", "")
	owner := pick(d, d.workers...)
	other := otherOwner(owner)
	d.setUp(`group web "%s 10.0.9.1" requires=nothing`, owner)
	isolateAfter := func(delay time.Duration) {
		d.wait(delay+d.deadtime, delay+3*d.deadtime)
		d.then("isolateowner")
		d.at += 30 * time.Second // the command takes time of its own
	}
	d.rest()
	d.then("crash w1")
	isolateAfter(absentAfterFailure)
	d.then("order %s move web %s", owner, other)
	isolateAfter(steadyAfter)
	d.then("boot w1")
	d.rest()
	d.then("leave %s", owner)
	isolateAfter(absentAfterShutdown)
}

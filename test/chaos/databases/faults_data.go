package main

import "time"

// dataFaults destroy or replace a server's data.
var dataFaults = []fault{
	{"wipe-replica", none, func(t *faultRun) {
		t.wipe(t.replicas[0])
		t.expectWrites()
	}},
	{"wipe-primary", unplanned, func(t *faultRun) {
		t.wipe(t.oldPrimary)
		t.expectFailover()
	}},
	{"restore-replica", none, (*faultRun).restoreReplica},
	{"restore-primary", planned, (*faultRun).restorePrimary},
}

// wipe empties a node's data directory, and perhaps its other disks. Then the server crashes, or the node reboots.
func (t *faultRun) wipe(node string) {
	task := "dba wipe_data"
	if t.coinFlip() {
		task = "dba wipe_all"
	}
	t.signal(node, "STOP", t.serverPIDs())
	t.sh(node, task)
	if t.coinFlip() {
		t.sh(node, "kill -KILL $(cat /run/signalled) || true")
		return
	}
	t.powerCut(node)
	t.powerOn(node)
}

// restoreReplica replaces a replica's data with the backup.
func (t *faultRun) restoreReplica() {
	node := t.replicas[0]
	t.sh(node, "haven node maintenance "+node)
	t.sh(node, "dba restore_replica")
	t.sh(node, "haven node ready --no-wait "+node)
	t.expectWrites()
}

// restorePrimary replaces the primary's data with the backup, and rolls it forward to the last commit.
func (t *faultRun) restorePrimary() {
	if !t.engine.archives { // a copy has reset the binary log, so it may not reach back to an earlier backup
		t.step(func() error { return t.backUp(t.ctx) })
		t.wait(2 * time.Second)
	}
	t.sh(t.oldPrimary, "haven resource maintenance db on")
	t.sh(t.oldPrimary, "dba restore_primary")
	t.waitUpTo(time.Second)
	t.sh(t.oldPrimary, "haven resource maintenance db off --no-wait")
}

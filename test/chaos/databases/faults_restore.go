package main

import (
	"slices"
	"time"
)

// restoreFaults take a whole member back to an earlier copy of its disks.
var restoreFaults = []fault{
	{"revert-primary", unplanned, func(t *faultRun) { t.revertWhileRunning(t.primaryWithSnapshots()) }},
	{"revert-replica", unplanned, func(t *faultRun) { t.revertWhileRunning(without(t.Nodes, t.primaryWithSnapshots())[0]) }},
	{"revert-after-blackout", unplanned, (*faultRun).revertAfterBlackout},
}

// primaryWithSnapshots takes the snapshots that are missing, and returns the primary. The pause for a snapshot may cause
// a failover.
func (t *faultRun) primaryWithSnapshots() string {
	for _, member := range t.snapshots.Missing(t.Members()) {
		t.step(func() error {
			t.log.Printf("snapshot of %s", member)
			defer t.snapshots.Taken(member)
			return t.Container(member).Snapshot(t.ctx)
		})
		t.step(func() error { return t.awaitHealthy(t.ctx) })
	}
	return t.primary.node
}

// awaitSnapshotAge waits until the revert of a member must be noticed.
func (t *faultRun) awaitSnapshotAge(member string) {
	t.step(func() error {
		age, err := t.snapshots.AwaitAge(t.ctx, member)
		t.log.Printf("the snapshot of %s is %v old", member, age)
		return err
	})
}

// revert restores a member that is off. Now and then the next restore of that member gets a newer snapshot.
func (t *faultRun) revert(member string) {
	t.step(func() error {
		t.log.Printf("revert of %s", member)
		return t.Container(member).Revert(t.ctx)
	})
	if t.random.IntN(4) == 0 {
		t.snapshots.Discard(member)
	}
}

// revertWhileRunning restores a node while the others keep running. It may be back before they have reacted.
func (t *faultRun) revertWhileRunning(node string) {
	t.awaitSnapshotAge(node)
	t.powerCut(node)
	t.revert(node)
	if t.coinFlip() {
		t.expectWrites()
	}
	t.powerOn(node)
}

// revertAfterBlackout restores any member while all are off. They boot in any order, and the last one so late that the
// others have had time to act without it.
func (t *faultRun) revertAfterBlackout() {
	t.oldPrimary = t.primaryWithSnapshots()
	t.replicas = without(t.Nodes, t.oldPrimary)
	members := slices.Clone(t.Members())
	restored := members[t.random.IntN(len(members))]
	t.awaitSnapshotAge(restored)
	for _, member := range members {
		t.powerCut(member)
	}
	t.revert(restored)

	t.random.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	last := len(members) - 1
	for _, member := range members[:last] {
		t.powerOn(member)
	}
	t.wait(8 * time.Second)
	t.powerOn(members[last])
	if restored == t.oldPrimary && t.engine.forgetsReceived {
		t.followLastResort() // the restore has destroyed the only copy that is known to be complete
	}
}

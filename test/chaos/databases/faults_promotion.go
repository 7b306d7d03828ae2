package main

import (
	"time"

	"haven/cluster/api"
)

// promotionFaults lose the primary, and keep the replica that has all commits from taking over.
var promotionFaults = []fault{
	{"failed-promotion", unplanned, (*faultRun).failPromotion},
	{"kill-elected", unplanned, (*faultRun).killElected},
	{"banned-replica", unplanned, func(t *faultRun) {
		t.failWithExcludedReplica("haven resource ban db "+t.replicas[0], "haven resource clear db")
	}},
	{"standby-replica", unplanned, func(t *faultRun) {
		t.failWithExcludedReplica("haven node standby "+t.replicas[0], "haven node online "+t.replicas[0])
	}},
	{"last-resort", unplanned, (*faultRun).failWhileAlone},
}

// adviceDuration is how long the operator follows the status before the old primary returns.
const adviceDuration = 12 * time.Second

// failPromotion lets a replica win the election, and fail before it is writable. The old primary must then serve again.
func (t *faultRun) failPromotion() {
	for _, node := range t.replicas {
		t.sh(node, t.engine.obstruct)
		t.onRepair(func() { t.sh(node, t.engine.unobstruct) })
	}
	t.loseUnappliedPrimary()
	t.allowFailover(adviceDuration)
	t.powerOn(t.oldPrimary)
	t.expect("the old primary takes writes again", func(w write) bool { return w.to == t.oldPrimary })
}

// killElected kills the elected server while it applies what it has received, or just after that.
func (t *faultRun) killElected() {
	t.loseUnappliedPrimary()
	elected := ""
	t.waitFor(adviceDuration, func() bool {
		g, ok := t.groupStatus(t.replicas[0])
		if ok && g.Owner != t.oldPrimary {
			elected = g.Owner
		}
		return elected != ""
	})
	if elected != "" {
		t.signal(elected, "KILL", t.serverPIDs())
	}
	t.allowFailover(adviceDuration)
	t.powerOn(t.oldPrimary)
}

// loseUnappliedPrimary cuts the primary's power while the replicas have much to apply. They are paused until the repair,
// unless a promotion ends that.
func (t *faultRun) loseUnappliedPrimary() {
	for _, node := range t.replicas {
		t.sh(node, t.engine.pauseApply)
		t.onRepair(func() { t.sh(node, t.engine.resumeApply) })
	}
	t.wait(300 * time.Millisecond)
	t.sh(t.oldPrimary, t.engine.bulkWrite)
	t.powerCut(t.oldPrimary)
}

// failWithExcludedReplica loses the primary while only a replica that may not take over has all commits. A third node
// is behind, so advice to force it loses rows.
func (t *faultRun) failWithExcludedReplica(exclude, include string) {
	t.sh(t.replicas[0], exclude)
	t.onRepair(func() { t.sh(t.replicas[0], include) })
	t.cutReplication(t.oldPrimary, t.replicas[1:])
	t.expectWrites()
	t.wait(time.Second)
	t.powerOffUntilRepair(t.oldPrimary)
	t.allowFailover(adviceDuration)
	t.followLastResort()
}

// groupStatus returns the database's group as a node sees it, or false if its daemon does not answer.
func (t *faultRun) groupStatus(node string) (api.GroupStatus, bool) {
	r, err := t.manager.(*haven).report(t.ctx, node)
	if err != nil || r.Groups[0].Database == nil {
		return api.GroupStatus{}, false
	}
	return r.Groups[0], true
}

package local

import (
	"testing"
	"time"

	"haven/cluster/protocol"
)

// missRenewal lets enough time pass for the renewal of the lease to be overdue.
func (f *fixture) missRenewal() {
	f.pass(f.consensus.Deadtime() / 2)
	f.CheckLease()
}

func (f *fixture) reportUnclaimed() { f.Handle(protocol.Unclaimed{Groups: []string{"web"}}) }

func TestWhichGroupsAreWatchedForClaims(t *testing.T) {
	checkRules(t, virtualIP, []rule[bool]{
		{"the owner watches a running group", asIs, true},
		{"a watch that begins after the lease could have missed a claim", func(f *fixture) { f.Now = f.nodeLease }, false},
		{"a daemon that has not joined does not rely on its log", (*fixture).undoJoin, false},
		{"a deleted group is not watched", (*fixture).deleteFromLog, false},
		{"the group of another node is not watched", (*fixture).grantToPeer, false},
		{"a stopped group is not watched", (*fixture).stopGroup, false},
	}, func(f *fixture, change func()) bool {
		change()
		f.missRenewal()
		return len(take[protocol.WatchClaims](f)) > 0
	})
}

func TestClaimWatchAsksTheNodesThatCouldTakeOver(t *testing.T) {
	f := newFixture(t, virtualIP)
	f.missRenewal()
	watch := takeOne[protocol.WatchClaims](f)
	if watch.Self.Name != "n1" || len(watch.Others) != 1 || watch.Others[0].Name != "n2" {
		t.Errorf("%v asks %v, want n1 to ask only n2", watch.Self, watch.Others)
	}
}

func TestWhenAnUnclaimedGroupOutlivesTheLease(t *testing.T) {
	checkRules(t, virtualIP, []rule[bool]{
		{"an unclaimed group is kept", asIs, true},
		{"the other nodes have until the end of the lease to answer ARP", func(f *fixture) { f.Handle(protocol.Unclaimed{}) }, true},
		{"a group that has come to require quorum is not kept", (*fixture).requireQuorum, false},
		{"a watch without a result for deadtime is given up", func(f *fixture) {
			f.pass(f.consensus.Deadtime() + time.Second)
			f.CheckLease()
		}, false},
		{"the late result of an ended watch does not count", func(f *fixture) {
			f.HandleEcho(f.echo())
			f.CheckLease()
		}, false},
	}, func(f *fixture, change func()) bool {
		f.missRenewal()
		change()
		f.reportUnclaimed()
		return f.survivesLeaseExpiry(f.group)
	})
}

// Another node may have taken the group over unnoticed during the pause. The stop has to wait for a canceled monitor,
// and silence on the link must not call the stop off meanwhile.
func TestInheritedGroupStopsAfterAPauseBeyondTheLease(t *testing.T) {
	f := newFixture(t, virtualIP, webServer)
	f.inheritLease()
	f.Handle(protocol.MonitorNow{Group: "web"})
	f.Reconcile()

	f.pass(time.Minute)
	f.CheckLease()
	f.Reconcile()
	f.reportUnclaimed()
	f.Reconcile()
	if f.mayKeep(f.group) {
		t.Error("the node keeps the group")
	}
}

func TestAGapInTheWatchAfterTheLeaseIsFinal(t *testing.T) {
	f := newFixture(t, virtualIP)
	f.missRenewal()
	take[protocol.WatchClaims](f)
	f.leaseExpired = true
	f.Handle(protocol.Unclaimed{})
	f.Handle(protocol.Unclaimed{Groups: []string{"web"}})
	if f.claims.isUnclaimed("web") {
		t.Error("the group counts as unclaimed, although a claim may have been missed")
	}
}

package local

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

func TestEchoThatIsOlderThanALeaseDoesNotEndTheExpiry(t *testing.T) {
	f := newFixture(t, virtualIP)
	f.expireLease()
	delayed := f.echo()
	f.pass(f.consensus.Grace())
	f.HandleEcho(delayed)
	if !f.leaseExpired {
		t.Error("the node believes that it has a lease")
	}
}

func TestWhenTheExpiryOfTheLeaseIsLogged(t *testing.T) {
	maintain := func(f *fixture) { f.state.Maintenance = true }
	checkRules(t, virtualIP, []rule[int]{
		{"one of the groups has to stop", asIs, 1},
		{"one of the groups keeps running", maintain, 1},
		{"no group runs", (*fixture).stopGroup, 0},
		{"no group runs in maintenance", both(maintain, (*fixture).stopGroup), 0},
	}, func(f *fixture, change func()) int {
		f.addGroup(config.Group{Name: "without-resources"})
		change()
		f.expireLease()
		return len(take[protocol.Note](f))
	})
}

func TestWhenTheEndOfMaintenanceWithoutALeaseIsLogged(t *testing.T) {
	checkRules(t, virtualIP, []rule[int]{
		{"a running group has to stop", asIs, 1},
		{"a stopped group is not mentioned", (*fixture).stopGroup, 0},
	}, func(f *fixture, change func()) int {
		change()
		f.beginMaintenance()
		f.updateKeepPolicy(f.group)
		f.expireLease()
		f.Effects = nil
		f.logged.Maintenance = false
		f.updateKeepPolicy(f.group)
		return len(take[protocol.Note](f))
	})
}

func TestWhenAStopForAnExpiredLeaseIsCalledOff(t *testing.T) {
	inheritFenced := both((*fixture).inheritLease, (*fixture).requireFencing)
	checkRules(t, webServer, []rule[bool]{
		{"a new lease does not undo the expiry", asIs, false},
		{"a group that turns out to be in maintenance is kept", (*fixture).beginMaintenance, true},
		{"an inherited group that needs a lease stops", (*fixture).inheritLease, false},
		{"an inherited group that needs no lease is kept", inheritFenced, true},
		{"a stop that has begun is completed", both(inheritFenced, func(f *fixture) { f.run(f.group, api.Stop, []int{0}) }), false},
	}, func(f *fixture, change func()) bool {
		f.expireLease()
		f.HandleEcho(f.echo())
		change()
		f.updateKeepPolicy(f.group)
		return f.mayKeep(f.group)
	})
}

func TestWhichGroupsOutliveTheLease(t *testing.T) {
	checkRules(t, webServer, []rule[bool]{
		{"a group that requires fencing needs no lease", (*fixture).requireFencing, true},
		{"a fenced node keeps no such group", both((*fixture).requireFencing, func(f *fixture) { f.state.Nodes["n1"].FencedBoot = "boot" }), false},
		{"a past maintenance in the winning lineage exempts no group", func(f *fixture) {
			f.beginRejoin()
			f.beginMaintenance()
			f.updateKeepPolicy(f.group)
			f.logged.Maintenance = false
		}, false},
		{"a group that was found between two logs is exempt only while it is foreign", func(f *fixture) {
			f.consensus.Log = nil
			f.group.adoption = adoptionForeign
			f.updateKeepPolicy(f.group)
			f.group.onAdoption(adoptionRuledOut)
		}, false},
	}, func(f *fixture, change func()) bool {
		change()
		return f.survivesLeaseExpiry(f.group)
	})
}

func TestWhenAddressesAreReportedAsPermanent(t *testing.T) {
	confirm := func(group string, lifetime protocol.Lifetime) func(*fixture) {
		return func(f *fixture) { f.Handle(protocol.LifetimeSet{Group: group, Lifetime: lifetime}) }
	}
	checkRules(t, virtualIP, []rule[bool]{
		{"the driver has confirmed the lifetime", confirm("web", protocol.LifetimeForever), true},
		{"the confirmation of an earlier lifetime does not count", confirm("web", protocol.LifetimeDaemon), false},
		{"the confirmation for a forgotten group is ignored", confirm("forgotten", protocol.LifetimeForever), false},
	}, func(f *fixture, change func()) bool {
		f.beginMaintenance()
		f.Reconcile()
		change()
		return f.reportOf(f.group).Permanent
	})
}

func TestWhichGroupsRestartWithoutALease(t *testing.T) {
	restarts := func(f *fixture, change func()) bool {
		f.requireFencing()
		f.group.runningSince = fixtureIndex
		change()
		return f.restartsWithoutLease(f.group)
	}
	checkRules(t, sharedDisk, []rule[bool]{
		{"a group whose storage is running here is restarted", asIs, true},
		{"storage that has stopped may be in use elsewhere", (*fixture).stopGroup, false},
		{"a group that has to stop without a lease is not restarted", (*fixture).requireQuorum, false},
		{"a prerequisite may have failed", func(f *fixture) { f.logged.Spec.After = []string{"db"} }, false},
		{"a group that the log lacks is not restarted", (*fixture).deleteFromLog, false},
	}, restarts)
}

func (f *fixture) inheritLog() { f.state.ClusterVersion = api.PreviousVersion - 1 }

func TestWhichGroupsOutliveTheLeaseWhenOthersTakeOver(t *testing.T) {
	fenceBetweenLogs := func(f *fixture) {
		f.updateKeepPolicy(f.group)
		f.beginRejoin()
		f.state.Nodes["n1"].FencedBoot = "boot"
	}
	checkRules(t, webServer, []rule[bool]{
		{"a group that requires fencing is kept otherwise", asIs, true},
		{"a group yields to members with an old version", (*fixture).inheritLog, false},
		{"a group in maintenance does not yield", both((*fixture).inheritLog, (*fixture).beginMaintenance), true},
		{"the last known policy does not count on a fenced node", fenceBetweenLogs, false},
	}, func(f *fixture, change func()) bool {
		f.requireFencing()
		change()
		return f.survivesLeaseExpiry(f.group)
	})
}

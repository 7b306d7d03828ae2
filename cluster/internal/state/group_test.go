package state

import (
	"testing"

	"haven/cluster/api"
	"haven/config"
)

// aboutToRequire makes a configuration pending that changes the setting requires.
func aboutToRequire(requires config.Requires) step {
	return func(f *fixture) {
		f.Pending = &PendingConfig{Config: f.Config, Scope: Scope{Requires: map[string]config.Requires{"web": requires}}}
	}
}

func TestKept(t *testing.T) {
	verify(t, idle(2, serviceAddress), func(f *fixture) bool { return f.web.Kept() }, []rule[bool]{
		{"an adopted group was kept running", adoptedBy("n1"), true},
		{"a granted group was started", grantedTo("n1"), false},
		{"a released group is not kept", steps(adoptedBy("n1"), released), false},
	})
}

func TestGrantedTo(t *testing.T) {
	restart := groupRequest(api.RequestRestart)
	verify(t, running(2, serviceAddress), func(f *fixture) bool { return f.web.GrantedTo("n1") }, []rule[bool]{
		{"the owner has the grant", asGiven, true},
		{"another node has no grant", grantedTo("n2"), false},
		{"a restart needs a new grant", restart, false},
		{"the grant for an old resource list lasts until the release", steps(withResources(service("nginx")), restart), true},
	})
}

func TestHealDuringChangeOfResources(t *testing.T) {
	verify(t, running(2, serviceAddress), func(f *fixture) bool { return f.web.Restart }, []rule[bool]{
		{"an unchanged group keeps running", keptOn("n2"), false},
		{"a group with an unknown resource list restarts", steps(withResources(service("nginx")), keptOn("n2")), true},
	})
}

func TestOwnerMayRunUntilItReportsAStop(t *testing.T) {
	verify(t, running(2, serviceAddress), func(f *fixture) bool { return f.web.MayRunOn("n1") }, []rule[bool]{
		{"an owner may have started the group again after a reboot", steps(rebooted("n1"), released), true},
		{"a reboot after the release has stopped the group", steps(released, rebooted("n1")), false},
	})
}

func TestFirstNonOwner(t *testing.T) {
	verify(t, running(3, serviceAddress), func(f *fixture) string { return f.web.FirstNonOwner() }, []rule[string]{
		{"the owner is skipped", asGiven, "n2"},
		{"a group on one node has no other node", withNodes("n1"), ""},
	})
}

func TestEquivalentResources(t *testing.T) {
	known := config.Resource{Name: "disk", Agent: "mount", Params: map[string]string{"device": "a"}, Claims: []string{"a"}}
	tests := []struct {
		name  string
		other config.Resource
		want  bool
	}{
		{"the name does not matter", config.Resource{Name: "data", Agent: "mount", Params: known.Params}, true},
		{"a common claim is enough", config.Resource{Agent: "Filesystem", Claims: known.Claims}, true},
		{"the agent matters", config.Resource{Agent: "export", Params: known.Params}, false},
		{"the parameters matter", config.Resource{Agent: "mount", Params: map[string]string{"device": "b"}}, false},
	}
	for _, test := range tests {
		if got := containsEquivalent(test.other, []config.Resource{known}); got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}

func TestSurvivesLeaseExpiryDuringChange(t *testing.T) {
	fencing, quorum := config.RequiresFencing, config.RequiresQuorum
	verify(t, running(3, serviceAddress), func(f *fixture) bool { return f.web.SurvivesLeaseExpiry(f.State, "n1") }, []rule[bool]{
		{"a group that requires fencing keeps running", requiring(fencing), true},
		{"a group that still requires quorum stops", steps(requiring(quorum), aboutToRequire(fencing)), false},
		{"a group that may already require quorum stops", steps(requiring(fencing), aboutToRequire(quorum)), false},
	})
}

func TestMayKeepUnclaimed(t *testing.T) {
	verify(t, running(3, serviceAddress), func(f *fixture) bool { return f.web.MayKeepUnclaimed(f.State, "n1") }, []rule[bool]{
		{"a virtual IP that requires nothing is kept", asGiven, true},
		{"a group that still requires quorum stops", steps(requiring(config.RequiresQuorum), aboutToRequire(config.RequiresNothing)), false},
		{"a group that may already require quorum stops", aboutToRequire(config.RequiresQuorum), false},
		{"a group without resources has no address to watch", withResources(), false},
		{"a service before the address could run twice unnoticed", withResources(service("nginx"), serviceAddress), false},
		{"a node that the others will count as off stops", fencedByWatchdog("n1"), false},
	})
}

func TestMayKeepUnplugged(t *testing.T) {
	given := running(3, serviceAddress, service("nginx"))
	withFailedHook := groupEdited(func(g *config.Group) { g.Hooks.Failed = []string{"notify"} })
	verify(t, given, func(f *fixture) bool { return f.web.MayKeepUnplugged(f.State, "n1") }, []rule[bool]{
		{"a service behind a virtual IP is kept", asGiven, true},
		{"a group that still requires quorum stops", steps(requiring(config.RequiresQuorum), aboutToRequire(config.RequiresNothing)), false},
		{"a group that may already require quorum stops", aboutToRequire(config.RequiresQuorum), false},
		{"a node that the others will count as off stops", fencedByWatchdog("n1"), false},
		{"a service without an address stops", withResources(service("worker")), false},
		{"an address alone has nothing to keep", withResources(serviceAddress), false},
		{"a group with the hook failed stops", withFailedHook, false},
	})
}

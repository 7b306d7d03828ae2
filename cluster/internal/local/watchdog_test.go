package local

import (
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
)

func (f *fixture) configureWatchdog() { f.state.Config.Watchdog.Mode = config.WatchdogAutomatic }
func (f *fixture) disableWatchdog()   { f.state.Config.Watchdog = config.Watchdog{} }
func (f *fixture) finishArming() {
	f.watchdog.handleArmed(protocol.WatchdogArmed{Timeout: time.Minute})
}

func (f *fixture) failToArm() {
	f.UpdateWatchdog()
	f.Effects = nil
	f.watchdog.handleArmed(protocol.WatchdogArmed{Reason: "no such device"})
}

func TestWhichGroupsTheWatchdogGuards(t *testing.T) {
	willRequire := func(r config.Requires) func(*fixture) {
		return func(f *fixture) {
			f.state.Pending = &state.PendingConfig{Config: f.state.Config, Scope: state.Scope{Requires: map[string]config.Requires{"web": r}}}
		}
	}
	guarded := func(f *fixture, change func()) bool {
		change()
		return f.watchdog.guarded(f.group)
	}
	checkRules(t, webServer, []rule[bool]{
		{"a service that requires nothing is not guarded", asIs, false},
		{"a service that was started under quorum is guarded", func(f *fixture) { f.group.def.Requires = config.RequiresQuorum }, true},
		{"a service that is about to require quorum is guarded", willRequire(config.RequiresQuorum), true},
		{"a service that still requires quorum is guarded", both((*fixture).requireQuorum, willRequire(config.RequiresNothing)), true},
		{"a service that the log lacks is judged by its definition", (*fixture).deleteFromLog, false},
		{"a node without a log goes by the definition", func(f *fixture) { f.consensus.Log = nil }, false},
	}, guarded)
	checkRules(t, sharedDisk, []rule[bool]{{"storage is guarded whatever it requires", asIs, true}}, guarded)
	checkRules(t, virtualIP, []rule[bool]{{"an address is never guarded", (*fixture).requireQuorum, false}}, guarded)
}

func TestWhenTheWatchdogIsArmed(t *testing.T) {
	checkRules(t, webServer, []rule[int]{
		{"a configured watchdog is armed", asIs, 1},
		{"a witness has no watchdog", func(f *fixture) { f.state.Config.Nodes[0].Witness = true }, 0},
		{"an open watchdog is taken over in any case", both((*fixture).disableWatchdog, func(f *fixture) { f.Options.WatchdogOpen = true }), 1},
		{"settings that have failed are not tried again", (*fixture).failToArm, 0},
		{"corrected settings are tried", both((*fixture).failToArm, func(f *fixture) { f.state.Config.Watchdog.Device = "/dev/watchdog1" }), 1},
		{"a disabled watchdog is not tried again", both((*fixture).failToArm, (*fixture).disableWatchdog), 0},
	}, func(f *fixture, change func()) int {
		f.configureWatchdog()
		change()
		f.UpdateWatchdog()
		return len(take[protocol.Arm](f))
	})
}

func TestMissingWatchdogIsLogged(t *testing.T) {
	f := newFixture(t, webServer)
	f.configureWatchdog()
	f.failToArm()
	takeOne[protocol.Note](f)
}

func TestWhenTheWatchdogIsFedWithoutALease(t *testing.T) {
	fence := func(evenIfOnline bool) func(*fixture) {
		return func(f *fixture) {
			f.stopGroup()
			f.state.Config.Fencing = []config.FenceDevice{{Agent: config.FenceWatchdog, Targets: []string{"n1"}}}
			f.state.Nodes["n1"].Fencing = &state.FenceJob{EvenIfOnline: evenIfOnline}
		}
	}
	cancel := func(f *fixture) {
		f.UpdateWatchdog()
		f.state.Nodes["n1"].Fencing = nil
	}
	loseStore := func(f *fixture) { f.hadLog = false }
	loseGroups := both(loseStore, func(f *fixture) {
		f.stopGroup()
		clear(f.groups)
	})
	displace := func(f *fixture) {
		f.group.displacement.phase = displacementStopping
		f.group.displacement.since = f.Now
	}
	checkRules(t, webServer, []rule[bool]{
		{"a group that is not guarded causes no reset", asIs, true},
		{"a guarded group causes a reset", (*fixture).requireQuorum, false},
		{"a displacement does not put off the reset", both((*fixture).requireQuorum, displace), false},
		{"a node that never had a lease is not reset", both((*fixture).requireQuorum, func(f *fixture) { f.nodeLease = clock.Instant{} }), true},
		{"unknown groups of the previous daemon cause a reset", both(loseGroups, (*fixture).inheritLease), false},
		{"known groups of the previous daemon are judged one by one", both(loseStore, (*fixture).inheritLease), true},
		{"the first daemon of a boot has no unknown groups", loseGroups, true},
		{"fencing for silence causes no reset", fence(false), true},
		{"a reset that the log has ordered is never called off", both(fence(true), cancel), false},
	}, func(f *fixture, change func()) bool {
		f.finishArming()
		f.pass(time.Hour)
		change()
		f.UpdateWatchdog()
		return f.watchdog.fedUntil.Boot > f.Now.Boot
	})
}

func TestWhenAPendingProbeCausesAReset(t *testing.T) {
	probeUnderLease := func(f *fixture) { f.group.probingSince = f.nodeLease.Add(-time.Second) }
	checkRules(t, webServer, []rule[bool]{
		{"a new daemon that probes only after the end of the lease is not reset", (*fixture).undoJoin, false},
		{"a probe that began under the lease causes a reset", both((*fixture).undoJoin, probeUnderLease), true},
		{"a daemon that has joined is reset", asIs, true},
	}, func(f *fixture, change func()) bool {
		f.requireQuorum()
		f.grantToPeer()
		f.finishArming()
		f.pass(time.Hour)
		f.group.phase = groupNotHeld
		f.setResources(resourceUnknown)
		f.group.probingSince = f.Now
		change()
		return f.Now.After(f.watchdog.feedUntil())
	})
}

func TestWhenTheWatchdogBlocksAStart(t *testing.T) {
	blocks := func(f *fixture, change func()) bool {
		f.configureWatchdog()
		change()
		return f.watchdog.blocksStart(f.logged)
	}
	checkRules(t, sharedDisk, []rule[bool]{
		{"storage waits for the result of arming", (*fixture).UpdateWatchdog, true},
		{"storage does without an optional watchdog that is missing", (*fixture).failToArm, false},
		{"storage waits until the log has the timeout", (*fixture).finishArming, true},
		{"storage waits until the log has the node", both((*fixture).finishArming, func(f *fixture) { delete(f.state.Nodes, "n1") }), true},
	}, blocks)
	checkRules(t, virtualIP, []rule[bool]{{"an address waits for no watchdog", (*fixture).UpdateWatchdog, false}}, blocks)
}

func TestWhenAMissingWatchdogKeepsStorageOffTheNode(t *testing.T) {
	type result struct {
		blocked bool
		level   api.NoticeLevel
	}
	fail := func(mode config.WatchdogMode, onlyUnreliable bool) func(*fixture) {
		return func(f *fixture) {
			f.state.Config.Watchdog.Mode = mode
			f.watchdog.handleArmed(protocol.WatchdogArmed{Reason: "no usable device", OnlyUnreliable: onlyUnreliable})
		}
	}
	checkRules(t, sharedDisk, []rule[result]{
		{"a required watchdog blocks the start", fail(config.WatchdogRequired, false), result{true, api.LevelError}},
		{"an optional watchdog does not", fail(config.WatchdogAutomatic, false), result{false, api.LevelWarn}},
		{"a node with only an unreliable device keeps serving", fail(config.WatchdogRequired, true), result{false, api.LevelWarn}},
	}, func(f *fixture, change func()) result {
		change()
		return result{f.watchdog.blocksStart(f.logged), takeOne[protocol.Note](f).Note.Level}
	})
}

// requestWatchdogTest feeds an armed watchdog once, and then puts a request for a test into the log.
func (f *fixture) requestWatchdogTest() {
	f.finishArming()
	f.UpdateWatchdog()
	f.Effects = nil
	*f.watchdogTest() = state.WatchdogTest{Index: fixtureIndex, Boot: "boot", RunID: "2", Outcome: api.WatchdogTesting}
}

func (f *fixture) watchdogTest() *state.WatchdogTest { return &f.state.Nodes["n1"].WatchdogTest }

func TestWhenAWatchdogTestBegins(t *testing.T) {
	checkRules(t, webServer, []rule[int]{
		{"a requested test begins", asIs, 1},
		{"a test that has ended does not", func(f *fixture) { f.watchdogTest().Outcome = api.WatchdogInterrupted }, 0},
		{"a test of another boot does not", func(f *fixture) { f.watchdogTest().Boot = "earlier" }, 0},
		{"a test of another daemon does not", func(f *fixture) { f.watchdogTest().RunID = "1" }, 0},
		{"a coordinator cannot time its own reset", func(f *fixture) { f.consensus.Lead = new(consensus.Leadership) }, 0},
		{"a node without a coordinator has no observer", func(f *fixture) { f.consensus.Follow.From = "" }, 0},
		{"an expired deadline is renewed first", func(f *fixture) { f.watchdog.fedUntil = f.Now }, 0},
	}, func(f *fixture, change func()) int {
		f.requestWatchdogTest()
		change()
		f.UpdateWatchdog()
		return len(take[protocol.Starve](f))
	})
}

func TestWhenAWatchdogTestEnds(t *testing.T) {
	type result struct {
		feeds int
		unfed bool
	}
	checkRules(t, webServer, []rule[result]{
		{"an open test keeps the watchdog unfed", asIs, result{0, true}},
		{"an outcome ends the test", func(f *fixture) { f.watchdogTest().Outcome = api.WatchdogMissing }, result{1, false}},
		{"the watchdog is fed between two tests", func(f *fixture) { f.watchdogTest().Index++ }, result{1, false}},
	}, func(f *fixture, change func()) result {
		f.requestWatchdogTest()
		f.UpdateWatchdog()
		takeOne[protocol.Starve](f)
		f.pass(time.Second)
		change()
		f.UpdateWatchdog()
		return result{len(take[protocol.Feed](f)), f.watchdog.unfed() > 0}
	})
}

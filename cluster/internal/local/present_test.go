package local

import (
	"testing"

	"haven/cluster/internal/consensus"
)

func (f *fixture) lag() { f.consensus.Follow.LeaderApplied = fixtureIndex + 1 }

func (f *fixture) applyConfiguration() { f.state.ConfigIndex++ }

func TestWhenANodeTrustsItsConfiguration(t *testing.T) {
	loseCoordinator := func(f *fixture) { f.consensus.Follow = new(consensus.Following) }
	lead := func(f *fixture) { f.consensus.Lead = &consensus.Leadership{Active: true} }
	checkRules(t, webServer, []rule[bool]{
		{"the newest configuration is trusted", asIs, true},
		{"an election casts no doubt on the configuration", loseCoordinator, true},
		{"entries that are not applied yet may replace the configuration", (*fixture).lag, false},
		{"a coordinator does not wait for its predecessor", both((*fixture).lag, lead), true},
		{"contact without a lease is not enough", func(f *fixture) {
			f.expireLease()
			f.consensus.Follow.Contact = f.Now
		}, false},
	}, func(f *fixture, change func()) bool {
		change()
		f.applyConfiguration()
		f.catchUp.update()
		return f.catchUp.trusts(f.logged.Spec)
	})
}

func TestWhenANodeThatIsBehindActsOnStorage(t *testing.T) {
	reconnect := func(f *fixture) {
		f.lag()
		f.HandleEcho(f.echo())
	}
	checkRules(t, sharedDisk, []rule[bool]{
		{"the wait ends after initdead", asIs, true},
		{"a new configuration restarts the wait", (*fixture).applyConfiguration, false},
		{"a node that has just reached a coordinator waits again", reconnect, false},
		{"the second wait ends with the lease", both(reconnect, (*fixture).expireLease), true},
		{"the second wait ends after initdead", func(f *fixture) {
			reconnect(f)
			f.pass(2 * f.consensus.Initdead())
			f.HandleEcho(f.echo())
		}, true},
	}, func(f *fixture, change func()) bool {
		f.expireLease()
		f.pass(2 * f.consensus.Initdead())
		change()
		f.catchUp.update()
		return f.catchUp.trusts(f.logged.Spec)
	})
}

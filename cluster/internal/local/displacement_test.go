package local

import (
	"testing"
	"time"

	"haven/cluster/protocol"
)

func TestWhenTheWatchdogResetsADisplacedOwner(t *testing.T) {
	checkRules(t, sharedDisk, []rule[bool]{
		{"a lease does not save a node whose group outlasts stop_time", asIs, true},
		{"maintenance calls the reset off", (*fixture).beginMaintenance, false},
		{"a node that has stopped the group is not reset for a later probe", func(f *fixture) {
			f.stopGroup()
			f.updateDisplacement(f.group)
			f.setResources(resourceUnknown)
		}, false},
	}, func(f *fixture, change func()) bool {
		f.Handle(protocol.WatchdogArmed{Timeout: 5 * time.Second})
		f.group.ownerHistory = thisDaemonRanAsOwner
		f.updateDisplacement(f.group)
		f.grantToPeer()
		f.logged.UnfencedOwner = "n1"
		f.updateDisplacement(f.group)

		change()
		f.pass(f.state.StopTime())
		f.HandleEcho(f.echo())
		f.updateDisplacement(f.group)
		f.UpdateWatchdog()
		return f.Now.Reached(takeOne[protocol.Feed](f).Until)
	})
}

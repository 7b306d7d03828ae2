package local

import (
	"testing"

	"haven/cluster/api"
	"haven/config"
)

func TestWhichStorageIsReportedAsStray(t *testing.T) {
	mount := config.Resource{Name: "fs", Agent: "Filesystem", Provides: config.ProvidesMount}
	defineAs := func(edit func(*config.Resource)) func(*fixture) {
		return func(f *fixture) { edit(&f.group.resources[0].def) }
	}
	exclusive := defineAs(func(r *config.Resource) { r.Exclusive = true })
	volumeGroup := defineAs(func(r *config.Resource) { *r = config.Resource{Name: "fs", Exclusive: true} })
	startedHere := func(f *fixture) { f.group.resources[0].started = true }
	hasNoOwner := func(f *fixture) { f.logged.Owner = "" }
	checkRules(t, mount, []rule[bool]{
		{"a mount on a standby is", asIs, true},
		{"so is shared storage that is no mount", volumeGroup, true},
		{"a replica is not", both(volumeGroup, defineAs(func(r *config.Resource) { r.Replicated = true })), false},
		{"a service is not", defineAs(func(r *config.Resource) { *r = webServer }), false},
		{"nor is a mount of a group that may run twice", func(f *fixture) { f.logged.Spec.Requires = config.RequiresNothing }, false},
		{"nor a stopped one", (*fixture).stopGroup, false},
		{"nor one of a group without an owner", hasNoOwner, false},
		{"after a boot, the log may be wrong about the owner", both((*fixture).undoJoin, func(f *fixture) { f.logged.Owner, f.logged.Last = "", "n2" }), true},
		{"a group that has never had an owner may be adopted", both((*fixture).undoJoin, hasNoOwner), false},
		{"a former owner has a shared disk at the same time", both(startedHere, exclusive), true},
		{"but not a network file system", startedHere, false},
		{"nor a disk that has shut it out", both(both(startedHere, exclusive), func(f *fixture) {
			f.group.def.Resources = []config.Resource{sharedDisk, mount}
		}), false},
	}, func(f *fixture, change func()) bool {
		f.requireQuorum()
		f.grantToPeer()
		change()
		f.updateStrayStorage(f.group)
		return len(f.reportOf(f.group).StrayStorage) > 0
	})
}

func TestHowLongStrayStorageIsReported(t *testing.T) {
	logFind := func(f *fixture) {
		f.logged.StrayStorage = []api.StrayStorage{{Resource: sharedDisk.Name, Node: "n1", Timestamp: f.Now.Wall}}
	}
	becomeOwner := func(f *fixture) { f.logged.Owner = "n1" }
	checkRules(t, sharedDisk, []rule[bool]{
		{"the report outlasts the stop", (*fixture).stopGroup, true},
		{"it ends when the log has the find", logFind, false},
		{"an older find in the log does not end it", both(logFind, func(f *fixture) { f.logged.StrayStorage[0].Timestamp-- }), true},
		{"it ends when the node runs the storage as the owner", becomeOwner, false},
		{"but not by an outdated log", both(becomeOwner, (*fixture).undoJoin), true},
	}, func(f *fixture, change func()) bool {
		f.Now.Wall = 1000
		f.grantToPeer()
		f.updateStrayStorage(f.group)
		change()
		f.updateStrayStorage(f.group)
		return len(f.reportOf(f.group).StrayStorage) > 0
	})
}

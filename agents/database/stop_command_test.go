package database

import (
	"slices"
	"testing"
	"time"

	"haven/cluster/replication"
)

func TestOnlyProcessesThatOutliveAReplicaForLongAreKilled(t *testing.T) {
	for lingers, wantKill := range map[time.Duration]bool{stopCommandGrace / 2: false, time.Hour: true} {
		play(t, replication.RoleReplica, func(f *fake) {
			f.set(func() {
				f.role = replication.RoleStopped
				f.lingersUntil = time.Now().Add(lingers)
			})
			f.assign(followN2)
			f.pass(2 * stopCommandGrace)
			f.set(func() {
				if slices.Contains(f.calls, "kill") != wantKill {
					f.t.Errorf("a process outlived the server by %v, and the calls were %q", lingers, f.calls)
				}
			})
		})
	}
}

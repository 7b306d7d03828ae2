package database

import (
	"strings"
	"testing"
	"time"

	"haven/cluster/replication"
)

func TestAServerThatHasCommittedAloneIsNotRewound(t *testing.T) {
	play(t, replication.RoleDetached, func(f *fake) {
		f.set(func() {
			f.errs["Follow"] = ErrDiverged
			f.committedAlone = true
		})
		f.assign(followN2)
		f.did("follow 10.0.0.2")
		if r := f.report(); !strings.HasPrefix(r.Fix, "dump the rows") || !r.NeedsCopy {
			t.Errorf("the report is %+v", r)
		}
	})
}

func TestAServerThatCannotBeAuditedIsNotRewound(t *testing.T) {
	play(t, replication.RoleDetached, func(f *fake) {
		f.set(func() {
			f.errs["Follow"] = ErrDiverged
			f.errs["MayHaveCommittedAlone"] = errSQL
		})
		f.assign(followN2)
		f.did("follow 10.0.0.2")
		if r := f.report(); !strings.Contains(r.Error, "cannot tell whether a rewind") || r.NeedsCopy {
			t.Errorf("the report is %+v", r)
		}
	})
}

func TestABootKeepsWritesThatMayBeAcknowledged(t *testing.T) {
	play(t, replication.RoleStopped, func(f *fake) {
		task := followN2
		task.KeepData = true
		f.assign(task)
		f.did("boot true with all data; follow 10.0.0.2")
	})
}

// leadAndCrash runs a primary whose replica in sync has applied the writes up to the offset 100, and then replaces the
// daemon. The server is left in a role.
func leadAndCrash(f *fake, role replication.Role) {
	f.set(func() {
		f.position = 120
		f.replicas = []Replica{{Node: "n2", Received: 110, Applied: 100}, {Node: "n3", Received: 120, Applied: 120}}
	})
	f.assign(replication.Task{Duty: replication.Lead, Primary: replication.On("n1"), Identity: "one", InSync: []string{"n2"}})
	f.pass(5 * time.Second)
	f.newDaemon(f.agent.Dir)
	f.set(func() { f.role = role })
}

func TestNoRewindDiscardsConfirmedWrites(t *testing.T) {
	for fork, wantKept := range map[uint64]bool{99: true, 100: false} {
		play(t, replication.RolePrimary, func(f *fake) {
			leadAndCrash(f, replication.RoleDetached)
			f.set(func() { f.errs["Follow"] = &ForkError{Err: ErrDiverged, Offset: fork} })
			f.assign(followN2)
			r := f.report()
			if kept := strings.Contains(r.Error, "it is not rewound"); kept != wantKept {
				t.Errorf("with a fork at %d, the report is %+v", fork, r)
			}
		})
	}
}

func TestNoBootDiscardsConfirmedWrites(t *testing.T) {
	for promotedAt, want := range map[uint64]string{99: "boot true with all data", 100: "boot true"} {
		play(t, replication.RolePrimary, func(f *fake) {
			leadAndCrash(f, replication.RoleStopped)
			task := followN2
			task.PromotedAt = replication.Position{Known: true, Offset: promotedAt}
			f.assign(task)
			f.operated(want + "; follow 10.0.0.2")
		})
	}
}

package database

import (
	"strings"
	"testing"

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

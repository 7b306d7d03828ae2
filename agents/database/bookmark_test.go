package database

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"haven/cluster/replication"
)

// Bookmark takes the fake's position for its history.
func (f *fake) Bookmark(_ context.Context, previous string) (string, error) {
	f.Lock()
	defer f.Unlock()
	if old, _ := strconv.ParseUint(previous, 10, 64); f.position < old {
		return "", ErrRolledBack
	}
	return strconv.FormatUint(f.position, 10), nil
}

func (f *fake) AcceptRollback(ctx context.Context) error {
	return f.call(ctx, "AcceptRollback", "accept rollback", "")
}

func TestARollbackIsAcceptedOnlyAfterTheLogKnows(t *testing.T) {
	play(t, replication.RolePrimary, func(f *fake) {
		task := replication.Task{Duty: replication.Lead, Primary: replication.On("n1"), Identity: "one", InSync: []string{"n2"}}
		f.set(func() { f.position = 100 })
		f.assign(task)
		f.set(func() { f.position = 50 })
		f.pass(5 * time.Second)
		f.operated("")
		if !f.report().RolledBack {
			t.Fatalf("the report is %+v", f.report())
		}

		task.MayBeRestored = true
		f.assign(task)
		f.operated("accept rollback")
		if r := f.report(); r.RolledBack || r.Index != f.index {
			t.Fatalf("the report is %+v", r)
		}
	})
}

func TestARestoredServerHasNoPosition(t *testing.T) {
	for name, c := range map[string]struct {
		primary       string
		inSync        string
		mayBeRestored bool
		hasPosition   bool
	}{
		"the primary":                {primary: "n1", inSync: "n2"},
		"the primary in maintenance": {primary: "n1", inSync: "n2", mayBeRestored: true, hasPosition: true},
		"a replica":                  {primary: "n2", inSync: "n1"},
	} {
		play(t, replication.RoleDetached, func(f *fake) {
			f.set(func() { f.position = 100 })
			f.assign(replication.Task{Duty: replication.Follow, Primary: replication.On("n2")})
			f.newDaemon(f.agent.Dir)
			f.set(func() { f.position = 50 })
			f.assign(replication.Task{
				Duty: replication.Detach, Primary: replication.On(c.primary), Identity: "one", InSync: []string{c.inSync}, MayBeRestored: c.mayBeRestored,
			})
			if r := f.report(); r.Index != f.index || r.Position.Known != c.hasPosition || !r.RolledBack {
				t.Errorf("%s: the report is %+v", name, r)
			}
		})
	}
}

func TestAReplicaOfARestoredPrimaryIsNotRewound(t *testing.T) {
	play(t, replication.RoleDetached, func(f *fake) {
		f.set(func() { f.errs["Follow"] = ErrDiverged })
		f.assign(replication.Task{Duty: replication.Follow, Primary: replication.On("n2"), KeepData: true})
		f.did("follow 10.0.0.2")
		if r := f.report(); !strings.HasPrefix(r.Fix, "dump the rows") || !strings.Contains(r.Fix, "haven database copy db") {
			t.Errorf("the report is %+v", r)
		}
	})
}

func TestAReplicaDoesNotReconnectToAPrimaryThatMayBeRestored(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		task := replication.Task{Primary: replication.On("n2")}
		f.assign(task)
		f.did("")
		task.MayBeRestored = true
		f.assign(task)
		f.did("detach")
		f.pass(time.Minute)
		f.did("")

		task.Duty = replication.Follow
		f.assign(task)
		f.did("detach")
		task.MayBeRestored = false
		f.assign(task)
		f.did("follow 10.0.0.2")
	})
}

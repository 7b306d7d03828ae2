package database

import (
	"errors"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/cluster/replication"
)

func TestAReplicaThatCannotBeQueriedIsReported(t *testing.T) {
	for err, within := range map[error]time.Duration{
		errSQL:                         2 * stepInterval,
		ErrBusy:                        2 * stepInterval,
		errors.New("connection reset"): stepInterval + failureGrace + time.Second,
	} {
		play(t, replication.RoleReplica, func(f *fake) {
			fail := func(err error, d time.Duration) (reports []replication.Report) {
				f.set(func() {
					f.errs["Observe"] = err
					f.reports = nil
				})
				f.pass(d)
				f.set(func() { reports = f.reports })
				return reports
			}
			f.assign(followN2)
			f.pass(3*stepInterval - stepInterval/8)
			for _, r := range append(fail(err, stepInterval/4), fail(nil, 2*stepInterval)...) {
				if r.Error != "" {
					f.t.Errorf("%v for a moment: %+v", err, r)
				}
			}

			fail(err, within)
			if r := f.report(); !strings.HasPrefix(r.Error, "cannot query the server") {
				f.t.Errorf("%v for %s: %+v", err, within, r)
			}
			if changes := fail(err, time.Minute); len(changes) > 0 {
				f.t.Errorf("%v: the report flaps: %+v", err, changes)
			}
			fail(nil, 2*stepInterval)
			if r := f.report(); r.Error != "" || r.Role != replication.RoleReplica {
				f.t.Errorf("after %v: %+v", err, r)
			}
			f.did("follow 10.0.0.2")
		})
	}
}

func TestAServerIsNotStartedDuringTheUpgradeOfItsPackage(t *testing.T) {
	play(t, replication.RoleStopped, func(f *fake) {
		f.set(func() { f.upgrading = true })
		f.assign(followN2)
		f.pass(time.Minute)
		f.did("")
		if r := f.report(); r.Error != errUpgrading.Error() {
			f.t.Errorf("during the upgrade: %+v", r)
		}
		call := &agents.Call{Group: "db", Resource: resource, Purpose: agents.CheckHealth, MayRestart: true}
		if r := f.agent.Monitor(f.t.Context(), call); r.Outcome != agents.Upgrading {
			f.t.Errorf("the monitor reports %+v", r)
		}

		f.set(func() { f.upgrading = false })
		f.pass(2 * stepInterval)
		if r := f.report(); r.Error != "" || r.Role != replication.RoleReplica {
			f.t.Errorf("after the upgrade: %+v", r)
		}
	})
}

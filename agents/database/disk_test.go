package database

import (
	"context"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"haven/agents"
)

// fakeDisk is a testWriter whose writes take a set time.
type fakeDisk struct{ latency atomic.Int64 }

func (d *fakeDisk) TryWrite(string) error {
	began := time.Now()
	for time.Since(began) < time.Duration(d.latency.Load()) {
		time.Sleep(time.Second)
	}
	return nil
}

func (*fakeDisk) Close() {}

// delayWrites sets the time that a write takes, until the test ends.
func (f *fake) delayWrites(latency time.Duration) {
	f.disk.latency.Store(int64(latency))
	f.t.Cleanup(func() {
		f.disk.latency.Store(0)
		time.Sleep(2 * time.Second)
	})
}

// hasReportedLoss reports whether the cluster could have recorded the primary as alone.
func (f *fake) hasReportedLoss() bool {
	f.Lock()
	defer f.Unlock()
	for _, r := range f.reports {
		if r.Index != 0 && (len(r.Replicas) == 0 || !r.Replicas[0].KeepsUp) {
			return true
		}
	}
	return false
}

func TestAPrimaryOnAHungDiskKeepsItsReplica(t *testing.T) {
	for name, symptom := range map[string]func(*fake){
		"the replica disconnects":      func(f *fake) { f.set(func() { f.replicas = nil }) },
		"the replica receives nothing": func(f *fake) { f.set(func() { f.position++ }) },
		"the daemon restarts": func(f *fake) {
			f.newDaemon(f.agent.Dir)
			f.set(func() { f.replicas = nil })
			f.assign(leadInSync)
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, primary, func(f *fake) {
				f.replicas = []Replica{{Node: "n2"}}
				f.assign(leadInSync)
				f.delayWrites(time.Hour)
				symptom(f)
				f.pass(time.Minute)
				if f.hasReportedLoss() {
					f.t.Error("the replica was reported as lost during the hang")
				}
				f.delayWrites(0)
				f.pass(5 * time.Second)
				if !f.hasReportedLoss() {
					f.t.Error("commits still wait for the replica after the hang")
				}
			})
		})
	}
}

func TestAPrimaryOnASlowDiskDropsADeadReplica(t *testing.T) {
	play(t, primary, func(f *fake) {
		f.replicas = []Replica{{Node: "n2"}}
		f.assign(leadInSync)
		f.delayWrites(40 * time.Second)
		f.set(func() { f.replicas = nil })
		f.pass(42 * time.Second)
		if !f.hasReportedLoss() {
			f.t.Error("commits still wait for the replica")
		}
	})
}

func TestAServerThatWaitsForItsDiskIsOnlyKilledForAFailover(t *testing.T) {
	sleeping := child(t, "exec sleep 600", "S")
	play(t, primary, func(f *fake) {
		f.pid = sleeping
		f.assign(leadInSync)
		f.delayWrites(time.Hour)
		f.set(func() { f.silent = true })
		f.operate(f.agent.Monitor, agents.CheckHealth, agents.Soft)
		f.operated("")

		stopUrgently := func(ctx context.Context, c *agents.Call) agents.Report {
			c.Urgent = true
			return f.agent.Stop(ctx, c)
		}
		if took := f.operate(stopUrgently, agents.CheckHealth, agents.Stopped); took > time.Second {
			f.t.Errorf("the stop took %v", took)
		}
		f.operated("kill")
	})
}

func TestWhichDisksAreWatched(t *testing.T) {
	play(t, primary, func(f *fake) {
		expect := func(when string, want []string) {
			got, err := f.agent.Disks(f.t.Context(), &agents.Call{Group: "db", Resource: resource})
			if err != nil || !slices.Equal(got, want) {
				f.t.Errorf("%s: got %q and %v, want %q", when, got, err, want)
			}
		}
		expect("before the server is identified", nil)
		f.assign(leadAlone)
		expect("on a primary", f.dirs)

		d, _ := f.agent.database(resource)
		if err := os.WriteFile(d.runtimeFile("job").Path(), nil, 0o600); err != nil {
			f.t.Fatal(err)
		}
		expect("during a copy", nil)
	})
}

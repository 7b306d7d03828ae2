package database

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/cluster/replication"
	"haven/internal/process"
)

func TestProgress(t *testing.T) {
	for name, c := range map[string]struct {
		perSecond process.Usage
		stalls    bool
	}{
		"it reads slowly":    {process.Usage{Bytes: 100}, false},
		"it only computes":   {process.Usage{CPU: 50 * time.Millisecond}, false},
		"its timers tick":    {process.Usage{Bytes: 10, CPU: time.Millisecond}, true},
		"it does not at all": {process.Usage{}, true},
	} {
		var w progressWatch
		var usage process.Usage
		now := time.Now()
		for range 3600 {
			w.add(now, usage, minProgressBytes)
			now = now.Add(time.Second)
			usage.Bytes += c.perSecond.Bytes
			usage.CPU += c.perSecond.CPU
		}
		if stalled := w.idle >= progressWindow; stalled != c.stalls {
			t.Errorf("%s: idle for %v", name, w.idle)
		}
	}
}

// The fake's process is that of the test, which reads /proc for each sample.
func TestARecoveryEndsOnlyWithoutProgress(t *testing.T) {
	idle := child(t, "exec sleep 600", "S")
	play(t, detached, func(f *fake) {
		f.role = stopped
		f.hangs["Boot"] = true
		f.assign(afterN2)
		f.set(func() {
			f.role = replication.RoleStarting
			f.errs["Observe"] = ErrStarting
		})
		f.pass(progressWindow + time.Minute)
		f.did("boot true")
		if r := f.report(); r.Role != replication.RoleStarting || !strings.HasPrefix(r.Progress, "recovering: ") {
			f.t.Errorf("%+v", r)
		}

		f.set(func() { f.pid = idle })
		f.pass(progressWindow - 10*time.Second)
		f.did("")
		if r := f.report(); !strings.Contains(r.Progress, "no progress for") {
			f.t.Errorf("%+v", r)
		}
		f.pass(20 * time.Second)
		f.did("kill; boot true")
	})
}

func TestAStalledRecoveryOfALonePrimaryFails(t *testing.T) {
	idle := child(t, "exec sleep 600", "S")
	play(t, primary, func(f *fake) {
		f.pid = idle
		f.errs["Observe"] = ErrStarting
		f.assign(leadAlone)
		f.pass(progressWindow + 10*time.Second)
		f.operate(f.agent.Monitor, agents.CheckHealth, agents.Failed)
	})
}

func TestAPromotionTimesOutOnlyWithoutProgress(t *testing.T) {
	idle := child(t, "exec sleep 600", "S")
	play(t, detached, func(f *fake) {
		f.hangs["Promote"] = true
		f.assign(leadAlone)
		ctx, cancel := process.WithIdleTimeout(context.Background(), 20*time.Second, errors.New("timed out"))
		defer cancel()
		result := make(chan agents.Report, 1)
		go func() { result <- f.agent.Start(ctx, &agents.Call{Group: "db", Resource: resource}) }()
		f.pass(time.Minute)
		if r := f.report(); len(result) > 0 || !strings.HasPrefix(r.Progress, "applying its backlog: ") {
			f.t.Errorf("the start has ended, or shows no progress: %+v", r)
		}
		f.set(func() { f.pid = idle })
		if r := <-result; r.Outcome != agents.Failed {
			f.t.Errorf("%+v", r)
		}
	})
}

func (f *fake) Applier(context.Context) (Applier, error) {
	f.Lock()
	defer f.Unlock()
	if f.applier == nil {
		return Applier{}, errors.ErrUnsupported
	}
	return *f.applier, nil
}

// The fake's process always works, as a server does that answers queries.
func TestOnlyTheApplierExtendsAPromotion(t *testing.T) {
	idle := child(t, "exec sleep 600", "S")
	reading := child(t, "while read -r _; do :; done </proc/self/smaps; kill -STOP $$", "T")
	play(t, detached, func(f *fake) {
		f.hangs["Promote"] = true
		f.applier = &Applier{Threads: []int{idle}}
		f.assign(leadAlone)
		ctx, cancel := process.WithIdleTimeout(context.Background(), 20*time.Second, errors.New("timed out"))
		defer cancel()
		result := make(chan agents.Report, 1)
		go func() { result <- f.agent.Start(ctx, &agents.Call{Group: "db", Resource: resource}) }()
		for range 4 {
			f.pass(10 * time.Second)
			f.set(func() { f.applier.Position++ })
		}
		f.pass(15 * time.Second)
		f.set(func() { f.applier.Threads = []int{reading} })
		f.pass(15 * time.Second)
		if len(result) > 0 {
			f.t.Fatal("the start has ended although the applier has advanced, and then worked")
		}

		f.set(func() { f.applier.Threads = []int{idle} })
		f.pass(25 * time.Second)
		if len(result) == 0 {
			f.t.Error("the start has not timed out")
		}
	})
}

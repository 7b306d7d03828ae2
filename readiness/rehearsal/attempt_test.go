package rehearsal

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
)

func TestOnlyLaterAttemptsMakeTheNetworkBusy(t *testing.T) {
	for lastAttempt, want := range map[time.Duration]bool{time.Second: false, 4 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			g := &groupRun{networkAttempts: func() uint64 { return uint64(min(time.Since(began), lastAttempt) / time.Second) }}
			go func() {
				for range controlWaits.settleUnchecked / sampleInterval {
					time.Sleep(sampleInterval)
					g.idle.samples.Add(1)
				}
			}()
			a := &attempt{group: g, waits: controlWaits, hasNoStatus: true}
			if a.settle() != nil || a.keepsTryingNetwork() != want {
				t.Errorf("with a last attempt after %v, keepsTryingNetwork must be %v", lastAttempt, want)
			}
		})
	}
}

func TestProgramThatOnlyTheSandboxLacks(t *testing.T) {
	failures := []api.RehearsalFailure{{Program: "/bin/sh"}, {Program: "/nonexistent/app"}, {Program: "node"}}
	confirmPrograms(failures)
	if failures[0].Program != "" || failures[1].Program == "" || failures[2].Program != "" {
		t.Errorf("got %+v, want only the second program", failures)
	}
}

func TestHostNameThatCannotBeResolved(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got := hostsLinesFor(ctx, "n2.invalid"); got != "127.0.1.1 n2.invalid\n" {
		t.Errorf("got %q, want a loopback address", got)
	}
}

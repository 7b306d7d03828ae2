package drbd

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/internal/process"
)

const (
	connectedSecondaries = "cs:Connected ro:Secondary/Secondary ds:UpToDate/UpToDate"
	promoteCommand       = "drbdsetup primary 0"
)

// isStale reports whether the copy is refused as possibly outdated, once DRBD has had time to connect.
func (h *keptHost) isStale() bool {
	h.keep()
	time.Sleep(firstConnectWait)
	return h.keep().Stale
}

// start starts the resource under a grant, and returns how long that has taken.
func (h *keptHost) start(acceptsLoss bool) (agents.Report, time.Duration) {
	h.do = func(command string) process.Output {
		if command == promoteCommand {
			h.state(connectedPrimary)
		}
		return process.Output{}
	}
	call := h.call()
	call.Grant = 1
	call.AcceptsLoss = acceptsLoss
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	return h.daemon.Start(ctx, call), time.Since(began)
}

func TestAnAddedCopyIsStaleUntilItIsCompared(t *testing.T) {
	for name, c := range map[string]struct {
		first  string // the state when the resource is added; afterwards the peer is gone
		change func(*agents.KeptCopy)
		stale  bool
	}{
		"never connected":             {first: disconnectedSecondary, stale: true},
		"down":                        {first: "cs:Unconfigured", stale: true},
		"the peer has no disk":        {first: "cs:Connected ro:Secondary/Secondary ds:UpToDate/Diskless", stale: true},
		"connected":                   {first: connectedSecondaries},
		"adopted":                     {first: "cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown"},
		"the source of a resync":      {first: "cs:SyncSource ro:Secondary/Secondary ds:UpToDate/Inconsistent"},
		"the target of a resync":      {first: "cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate"},
		"outdated before a resync":    {first: "cs:WFConnection ro:Secondary/Unknown ds:Outdated/DUnknown"},
		"recorded as the newest":      {first: disconnectedSecondary, change: func(k *agents.KeptCopy) { k.Newest = "n1" }},
		"the group has no other node": {first: disconnectedSecondary, change: func(k *agents.KeptCopy) { k.Peers = nil }},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newKeptHost(t, "")
			if c.change != nil {
				c.change(h.kept)
			}
			h.state(c.first)
			h.keep()
			h.state(disconnectedSecondary)
			if state := h.keep(); state.Unfit != "" {
				t.Errorf("%s: DRBD gets no time to connect: %s", name, state.Unfit)
			}
			if h.isStale() != c.stale {
				t.Errorf("%s: stale is %t", name, !c.stale)
			}
		})
	}
}

func TestAComparisonLastsUntilTheResourceLeavesItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newKeptHost(t, "")
		h.state(connectedSecondary)
		h.keep()
		h.state(disconnectedSecondary)
		h.daemon = h.agent()
		if h.isStale() {
			t.Error("a reboot has undone the comparison")
		}

		h.state(connectedSecondary)
		h.keep()
		if err := h.daemon.KeepCopies(t.Context(), h.host, nil); err != nil {
			t.Fatal(err)
		}
		h.state(disconnectedSecondary)
		if err := h.daemon.KeepCopies(t.Context(), h.host, []*agents.KeptCopy{h.kept}); err != nil { // before the next sample
			t.Fatal(err)
		}
		if !h.isStale() {
			t.Error("the comparison counts although the resource has been in no group since")
		}
	})
}

func TestAComparisonCountsIfItsMarkerCannotBeWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newKeptHost(t, "")
		h.put(stateDir, "", 0o644)
		h.state(connectedSecondary)
		h.keep()
		h.state(disconnectedSecondary)
		if h.isStale() {
			t.Error("a full disk prevents a failover")
		}
	})
}

func TestAnUncomparedCopyStartsOnlyWithItsPeerOrByForce(t *testing.T) {
	for _, line := range []string{disconnectedSecondary, "cs:WFConnection ro:Secondary/Unknown ds:Consistent/DUnknown"} {
		synctest.Test(t, func(t *testing.T) {
			h := newKeptHost(t, "")
			h.state(line)
			r, took := h.start(false)
			if r.Outcome != agents.Failed || h.ran(promoteCommand) || !strings.Contains(r.Reason, "--force") {
				t.Errorf("an ordinary start ran %q: %+v", h.asks, r)
			}
			if took > 2*firstConnectWait {
				t.Errorf("the refusal has taken %v", took)
			}
			if r, took := h.start(true); r.Outcome != agents.Running || took >= firstConnectWait {
				t.Errorf("a forced start, after %v: %+v", took, r)
			}
		})
	}

	synctest.Test(t, func(t *testing.T) {
		h := newKeptHost(t, "")
		h.state(disconnectedSecondary)
		time.AfterFunc(11*time.Second, func() { h.state(connectedSecondaries) })
		if r, _ := h.start(false); r.Outcome != agents.Running {
			t.Errorf("the start has not waited for DRBD's second attempt to connect: %+v", r)
		}
	})
}

func TestAnUncomparedCopyThatIsInconsistentCannotBeForced(t *testing.T) {
	s := pairStatus(Inconsistent, StandAlone, PeerVolume{})
	s.Uncompared = true
	if got, _ := s.DecidePromotion(time.Minute, 0, true, 0); got != PromoteNever {
		t.Errorf("got %v", got)
	}
}

func TestAComparedCopyStartsWithoutItsPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newKeptHost(t, "")
		h.state(connectedSecondary)
		h.keep()
		h.state(disconnectedSecondary)
		if r, took := h.start(false); r.Outcome != agents.Running || took > time.Second {
			t.Errorf("after %v: %+v", took, r)
		}
	})
}

func TestNoComparisonIsNeededOutsideACluster(t *testing.T) {
	h := newKeptHost(t, "")
	if h.daemon.needsComparison(h.call(), "r0") {
		t.Error("a start without a grant waits for a comparison")
	}
}

package drbd

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/internal/process"
)

// pairStatus returns the status of a Secondary with one volume and one peer.
func pairStatus(disk, connection string, peer PeerVolume) *Status {
	return &Status{Volumes: []Disk{{State: disk}}, Peers: []Peer{{Connection: connection, Volumes: []PeerVolume{peer}}}}
}

func TestDecidePromotion(t *testing.T) {
	resync := func(disk, replication string, sync Sync) *Status {
		sync.Speed = 1000
		return pairStatus(disk, "Connected", PeerVolume{Replication: replication, Sync: &sync})
	}
	connected := func(disk, peer string) *Status { return pairStatus(disk, "Connected", PeerVolume{Disk: peer}) }
	for _, c := range []struct {
		name     string
		status   *Status
		want     PromoteDecision
		headline string // contains this
	}{
		{"a connected copy does not wait", connected(UpToDate, UpToDate), PromoteNow, ""},
		{"the source of a resync does not wait", resync(Consistent, "SyncSource", Sync{}), PromoteNow, ""},
		{"a target that is already up to date does not wait", resync(UpToDate, "SyncTarget", Sync{}), PromoteNow, ""},
		{"a short resync is awaited", resync(Inconsistent, "SyncTarget", Sync{Left: time.Second}), PromoteLater, "resyncing"},
		{"a stalled resync is not awaited", resync(Inconsistent, "SyncTarget", Sync{Left: time.Second, Stalled: true}), PromoteNever, "resyncing"},
		{"a paused resync is not awaited", resync(Inconsistent, "PausedSyncT", Sync{Left: time.Second}), PromoteNever, "resyncing"},
		{"a resync without an estimate is not awaited", resync(Inconsistent, "SyncTarget", Sync{}), PromoteNever, "resyncing"},
		{"a disk that is attaching is awaited", connected("Attaching", UpToDate), PromoteLater, "Attaching"},
		{"a disk that is negotiating is awaited", connected("Negotiating", UpToDate), PromoteLater, "Negotiating"},
		{"a missing disk is not taken for a new volume", connected(Diskless, Inconsistent), PromoteNever, "no disk"},
		{"a peer without a disk may have good data", connected(Inconsistent, Diskless), PromoteNever, "partly old"},
		{"a disconnected peer may have good data", pairStatus(Inconsistent, StandAlone, PeerVolume{Disk: Inconsistent}), PromoteNever, "partly old"},
	} {
		got, reason := c.status.DecidePromotion(0, time.Minute, false, time.Second)
		if got != c.want || !strings.Contains(reason.Headline, c.headline) {
			t.Errorf("%s: got %v and %q, want %v and %q", c.name, got, reason.Headline, c.want, c.headline)
		}
	}
}

func TestWhichRefusalsBlameTheHandler(t *testing.T) {
	h := newHost(t, "proc/waiting")
	h.put("/etc/drbd.conf", good, 0o644)
	h.put(helperParameter, "/bin/true\n", 0o644)
	for _, c := range []struct {
		refusal, disk string
		blamed        bool
	}{
		{"(-2) Need access to UpToDate data", Consistent, true},
		{"(-2) Need access to UpToDate data", UpToDate, false},
		{"(-1) Multiple primaries not allowed by config", Consistent, false},
	} {
		s := &Status{Resource: "r0", Volumes: []Disk{{State: c.disk}}}
		if err := h.kernel().explainRefusal(t.Context(), errors.New(c.refusal), s); (err != nil) != c.blamed {
			t.Errorf("%s with a disk that is %s: got %v", c.refusal, c.disk, err)
		}
	}
}

// roleAttempt is the effect of one call of drbdsetup.
type roleAttempt struct {
	takes     time.Duration
	recording string // /proc/drbd afterwards, if it changes
	garbles   bool   // /proc/drbd cannot be read afterwards
	refusal   string
}

// playAttempts answers each command with the next attempt, and repeats the last one.
func (h *host) playAttempts(attempts []roleAttempt) {
	h.do = func(string) process.Output {
		next := attempts[min(len(h.asks), len(attempts)-1)]
		time.Sleep(next.takes)
		if next.recording != "" {
			h.record(next.recording)
		}
		if next.garbles {
			h.put("/proc/drbd", "garbled", 0o644)
		}
		if next.refusal != "" {
			return refuses(11, next.refusal)()
		}
		return process.Output{}
	}
}

func TestAttemptsToPromote(t *testing.T) {
	for _, c := range []struct {
		name     string
		attempts []roleAttempt
		want     agents.Outcome
		reason   string // contains this
	}{
		{"the role counts although the command has failed", []roleAttempt{{recording: "proc/connected", refusal: "error"}}, agents.Running, ""},
		{"a success without an effect is repeated", []roleAttempt{{}, {recording: "proc/connected"}}, agents.Running, ""},
		{"a success must be verified", []roleAttempt{{garbles: true}}, agents.Failed, "/proc/drbd"},
		{"a resource that goes down is given up", []roleAttempt{{recording: "proc/down"}}, agents.Failed, "r0 is down"},
		{"another Primary is named", []roleAttempt{{refusal: "(-1)"}}, agents.Failed, "n2 is Primary"},
		{"a first attempt that times out is the reason", []roleAttempt{{takes: time.Hour, refusal: "killed"}}, agents.Failed, "killed"},
	} {
		h := newHost(t, "proc/secondary")
		h.playAttempts(c.attempts)
		if r, _ := h.operate(h.agent().Start, 5*time.Second); r.Outcome != c.want || !strings.Contains(r.Reason, c.reason) {
			t.Errorf("%s: got %s: %s", c.name, r.Outcome, r.Reason)
		}
	}
}

func TestReasonOfAFailedDemotion(t *testing.T) {
	timeout := roleAttempt{takes: time.Hour, refusal: "killed"}
	for _, c := range []struct {
		name     string
		attempts []roleAttempt
		reason   string // contains this
	}{
		{"the newest refusal", []roleAttempt{{refusal: "older"}, {refusal: "newer"}}, "newer"},
		{"a refusal rather than a timeout", []roleAttempt{{refusal: "busy"}, timeout}, "busy"},
		{"a timeout if there is no refusal", []roleAttempt{timeout}, "killed"},
		{"an unreadable status", []roleAttempt{{garbles: true}}, "/proc/drbd"},
	} {
		h := newHost(t, "proc/connected")
		h.playAttempts(c.attempts)
		if r, _ := h.operate(h.agent().Stop, 5*time.Second); r.Outcome != agents.Failed || !strings.Contains(r.Reason, c.reason) {
			t.Errorf("%s: got %s: %s", c.name, r.Outcome, r.Reason)
		}
	}
}

func TestSecondaryIsNotDemoted(t *testing.T) {
	h := newHost(t, "proc/secondary") // any command is an error
	if err := demote(t.Context(), h.kernel(), Status{Resource: "r0", Role: "Secondary"}); err != nil {
		t.Error(err)
	}
}

func TestCanceledOperationIsNotRetried(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
	cancel()
	if waitForRetry(ctx, time.Hour) {
		t.Error("the operation is retried")
	}
}

func TestPermissionsToPromote(t *testing.T) {
	for _, c := range []struct {
		name                    string
		decision                PromoteDecision
		acceptsLoss, mayUsePeer bool
		peerRole                string
		want                    PromoteDecision
	}{
		{"old data is promoted by force", PromoteIfForced, true, false, "Secondary", PromoteNow},
		{"old data is not promoted without force", PromoteIfForced, false, true, "Secondary", PromoteNever},
		{"the peer's data is used with permission", PromoteThroughPeer, false, true, "Secondary", PromoteNow},
		{"force is no permission to use the peer", PromoteThroughPeer, true, false, "Secondary", PromoteNever},
		{"the data of a Primary is not used", PromoteThroughPeer, false, true, primary, PromoteNever},
		{"no permission overrides a refusal", PromoteNever, true, true, "Secondary", PromoteNever},
		{"no permission ends a wait", PromoteLater, true, true, "Secondary", PromoteLater},
	} {
		s := &Status{Peers: []Peer{{Role: c.peerRole}}}
		if got := s.Permit(c.decision, c.acceptsLoss, c.mayUsePeer); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestPromotionAfterDiskFailure(t *testing.T) {
	for _, c := range []struct {
		name, disk, connection, peer string
		hasFailed                    bool
		want                         PromoteDecision
	}{
		{"a disk that has never failed is trusted", UpToDate, StandAlone, "DUnknown", false, PromoteNow},
		{"a failed disk may only seem up to date", UpToDate, StandAlone, "DUnknown", true, PromoteIfForced},
		{"a failed disk that is consistent may lack writes", Consistent, StandAlone, "DUnknown", true, PromoteIfForced},
		{"a comparison restores the trust", UpToDate, "Connected", UpToDate, true, PromoteNow},
		{"inconsistent data cannot be forced", Inconsistent, StandAlone, "DUnknown", true, PromoteNever},
		{"a complete peer stands in for a missing disk", Diskless, "Connected", UpToDate, true, PromoteThroughPeer},
		{"an outdated peer does not", Diskless, "Connected", Outdated, true, PromoteNever},
		{"the peer does not stand in before the disk is detached", "Failed", "Connected", UpToDate, true, PromoteNever},
	} {
		s := pairStatus(c.disk, c.connection, PeerVolume{Disk: c.peer})
		s.DiskHasFailed = c.hasFailed
		if got, _ := s.DecidePromotion(0, time.Minute, true, time.Second); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestOnlyOutdatedDataIsForced(t *testing.T) {
	for disk, want := range map[string]string{Outdated: "--force", UpToDate: "", Consistent: "", Diskless: ""} {
		flags := pairStatus(disk, StandAlone, PeerVolume{}).promotionFlags()
		if got := strings.Join(flags, " "); got != want {
			t.Errorf("a disk that is %s: got %q, want %q", disk, got, want)
		}
	}
}

package drbd

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/internal/process"
)

const (
	upUnconnected = "drbdadm new-resource r0; drbdadm new-minor r0; drbdadm attach r0"
	blankOnDisk   = "drbdmeta --force 0 v08 /dev/vdb internal set-gi 0000000000000004:0:0:0:0:0:0"
)

// permittedHost is a node whose DRBD 8.4 follows the commands that connect, disconnect and discard a copy.
type permittedHost struct {
	*keptHost
	permission agents.Connection
	// The state of DRBD. The connection is Unconfigured while the resource is down.
	connection, role, disk, generation string
	failing                            string // a command that fails
}

func newPermittedHost(t *testing.T, connection, role string) *permittedHost {
	h := &permittedHost{keptHost: newKeptHost(t, ""), connection: connection, role: role, disk: UpToDate, generation: "5D2C41A0B7E3F916"}
	h.put("/usr/sbin/drbdmeta", "", 0o755)
	h.kept.Permit = func() agents.Connection { return h.permission }
	h.do = h.carryOut
	h.publish()
	return h
}

func (h *permittedHost) publish() {
	h.state("cs:" + h.connection + " ro:" + h.role + "/Unknown ds:" + h.disk + "/DUnknown")
}

func (h *permittedHost) carryOut(command string) process.Output {
	defer h.publish()
	switch command {
	case h.failing:
		return process.Output{Exit: 20}
	case "drbdadm attach r0", "drbdadm disconnect r0":
		h.connection = StandAlone
	case "drbdadm up r0", "drbdadm connect r0":
		h.connection = "WFConnection"
	case "drbdadm down r0":
		h.connection = "Unconfigured"
	case "drbdsetup primary 0":
		h.role = primary
	case "drbdadm --dry-run get-gi r0":
		return process.Output{Stdout: "drbdsetup-84 get-gi 0\ndrbdmeta 0 v08 /dev/vdb internal get-gi\n"}
	case "drbdadm get-gi r0":
		return process.Output{Stdout: h.generation + ":0000000000000000:0000000000000000:0000000000000000:0:0:0:0:0:0:0\n"}
	case blankOnDisk:
		h.generation = justCreated
		h.disk = Inconsistent
	}
	return process.Output{}
}

func (h *permittedHost) permittedCall() *agents.Call {
	h.asks = nil
	c := h.call()
	c.Permit = h.kept.Permit
	return c
}

// changes returns the commands of the latest call, without queries and settings.
func (h *permittedHost) changes() string {
	return strings.Join(slices.DeleteFunc(h.asks, func(c string) bool { return containsAny(c, "get-gi", "-options", "haven") }), "; ")
}

func (h *permittedHost) expectStandby(want string) {
	h.t.Helper()
	if err := h.agent().Standby(h.t.Context(), h.permittedCall()); err != nil || h.changes() != want {
		h.t.Errorf("under %q, Standby ran %q, want %q: %v", h.permission, h.asks, want, err)
	}
}

func (h *permittedHost) expectKeeper(want string) {
	h.t.Helper()
	h.daemon = h.agent() // as after a restart
	if h.keep(); h.changes() != want {
		h.t.Errorf("under %q, KeepCopies ran %q, want %q", h.permission, h.asks, want)
	}
}

func (h *permittedHost) reportsBlank() bool {
	return h.agent().CopyState(h.t.Context(), h.permittedCall()).Blank
}

func TestCopyConnectsOnlyAfterTheJoin(t *testing.T) {
	h := newPermittedHost(t, "Unconfigured", "Secondary")
	h.expectStandby(upUnconnected)
	h.expectStandby("")
	h.expectKeeper("")

	h.permission = agents.ConnectionAllowed
	h.expectStandby("drbdadm connect r0")
	h.carryOut("drbdadm disconnect r0")
	h.expectStandby("") // an operator has disconnected it
	h.expectKeeper("")
}

func TestStartWaitsForAConnectionThatIsHeldBack(t *testing.T) {
	s := primaryWith(UpToDate, StandAlone, "Off", "DUnknown")
	s.Role = "Secondary"
	for hold, want := range map[Hold]PromoteDecision{HoldUntilJoin: PromoteLater, HoldMismatch: PromoteNow} {
		s.Hold = hold
		if got, _ := s.DecidePromotion(0, time.Minute, false, time.Second); got != want {
			t.Errorf("%s: decision %d, want %d", hold, got, want)
		}
	}
}

func TestNewDaemonLeavesTheConnection(t *testing.T) {
	h := newPermittedHost(t, "Connected", "Secondary")
	h.expectStandby("")
	h.expectKeeper("")
}

func TestMismatchDisconnectsInMaintenance(t *testing.T) {
	h := newPermittedHost(t, "WFConnection", primary)
	h.put("/dev/kmsg", logUp+logSplitBrain, 0o644)
	h.kept.Frozen = true
	h.permission = agents.ConnectionForbidden
	h.expectKeeper("drbdadm disconnect r0")
	h.expectKeeper("")

	reason := h.agent().Monitor(t.Context(), h.permittedCall()).Reason
	if !strings.Contains(reason, "haven drbd resync r0") || containsAny(strings.ToLower(reason), "drbdadm connect", "split brain") {
		t.Errorf("the monitor says: %s", reason)
	}

	h.permission = agents.ConnectionUndecided
	h.expectKeeper("")
	h.permission = agents.ConnectionAllowed
	h.expectKeeper("drbdadm connect r0")
}

func TestStartDuringAMismatch(t *testing.T) {
	for connection, want := range map[string]string{"Unconfigured": upUnconnected, "WFConnection": "drbdadm disconnect r0"} {
		h := newPermittedHost(t, connection, "Secondary")
		h.permission = agents.ConnectionForbidden
		report := h.agent().Start(t.Context(), h.permittedCall())
		if report.Outcome != agents.Running || h.changes() != want+"; drbdsetup primary 0" {
			t.Errorf("%s: ran %q: %+v", connection, h.asks, report)
		}
	}
}

func TestRestoredCopyIsDiscarded(t *testing.T) {
	h := newPermittedHost(t, "Unconfigured", "Secondary")
	h.disk = Inconsistent // the backup is from a resync, which DRBD would merely continue
	h.permission = agents.ConnectionForbidden
	h.expectStandby(upUnconnected)

	h.permission = agents.ConnectionAfterDiscard
	h.failing = blankOnDisk
	if err := h.agent().Standby(t.Context(), h.permittedCall()); err == nil || h.reportsBlank() {
		t.Errorf("a failed discard counts: %v", err)
	}
	h.failing = ""
	h.expectStandby(upUnconnected + "; drbdadm down r0; " + blankOnDisk + "; " + upUnconnected)
	h.expectStandby("")
	if !h.reportsBlank() {
		t.Error("the discarded copy is not blank")
	}

	h.permission = agents.ConnectionAllowed
	if h.reportsBlank(); len(h.asks) > 0 {
		t.Errorf("an ordinary sample ran %q", h.asks)
	}
	h.expectStandby("drbdadm connect r0")
}

func TestPrimaryIsNotDiscarded(t *testing.T) {
	h := newPermittedHost(t, StandAlone, primary)
	h.permission = agents.ConnectionAfterDiscard
	if err := h.agent().Standby(t.Context(), h.permittedCall()); err == nil || h.changes() != "" {
		t.Errorf("ran %q: %v", h.asks, err)
	}
}

func TestNodeWithoutACopyIsBlank(t *testing.T) {
	h := newPermittedHost(t, "Unconfigured", "Secondary")
	h.permission = agents.ConnectionAfterDiscard
	if h.reportsBlank() {
		t.Error("a copy that is merely down is blank")
	}
	os.Remove(h.root + "/etc/drbd.conf")
	if !h.reportsBlank() {
		t.Error("the cluster would wait for a node without drbd.conf")
	}
	h.permission = agents.ConnectionForbidden
	if h.reportsBlank() {
		t.Error("a third node would end the mismatch of the other two")
	}
}

func TestVersion9ComesUpWithItsPeer(t *testing.T) {
	h := newHost(t, "nine/version")
	h.do = func(string) process.Output { return process.Output{} }
	const want = "drbdadm new-resource r0; drbdadm new-minor r0; drbdadm new-peer r0; drbdadm new-path r0; " +
		"drbdadm peer-device-options r0; drbdadm attach r0"
	if err := h.kernel().UpUnconnected(t.Context(), "r0"); err != nil || strings.Join(h.asks, "; ") != want {
		t.Errorf("ran %q: %v", h.asks, err)
	}
}

func TestEnabledBootUnitIsReported(t *testing.T) {
	h := newHost(t, "")
	isReported := func() bool {
		return strings.Contains(strings.Join(verified(t, h, pairOf("n1", "n2"), "drbddisk::r0"), "\n"), "drbd.service is enabled")
	}
	before := isReported()
	h.put("/etc/systemd/system/multi-user.target.wants/drbd.service", "", 0o644)
	if before || !isReported() {
		t.Errorf("reported while disabled: %v; while enabled: %v", before, isReported())
	}
}

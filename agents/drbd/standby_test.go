package drbd

import (
	"strings"
	"testing"

	"haven/internal/process"
)

// Excerpts from the kernel log of DRBD 8.4.
const (
	logCreated    = "drbd r0: Starting worker thread (from drbdsetup-84 [512])\n"
	logAttached   = "block drbd0: disk( Diskless -> Attaching )\nblock drbd0: disk( Attaching -> UpToDate )\n"
	logConnecting = "drbd r0: conn( StandAlone -> Unconnected )\ndrbd r0: conn( Unconnected -> WFConnection )\n"
	logUp         = logCreated + logAttached + logConnecting
	logDetached   = "block drbd0: disk( Failed -> Diskless )\n"
	logDiskError  = "block drbd0: Local IO failed in drbd_endio_write_sec_final. Detaching...\n" + logDetached
	logSplitBrain = "block drbd0: Split-Brain detected but unresolved, dropping connection!\n"
	logRejected   = "drbd r0: conn( WFReportParams -> Disconnecting )\ndrbd r0: error receiving ReportState, e: -5 l: 0!\n"
)

// TestStandby uses a new agent for each case, as after a daemon restart.
func TestStandby(t *testing.T) {
	const (
		down         = "cs:Unconfigured"
		noDisk       = "cs:Connected ro:Secondary/Primary ds:Diskless/UpToDate"
		disconnected = "cs:StandAlone ro:Secondary/Unknown ds:UpToDate/DUnknown"
	)
	for _, c := range []struct{ name, state, log, want string }{
		{"after a boot", "", "", "modprobe drbd; drbdadm up r0"},
		{"healthy", "cs:Connected ro:Secondary/Primary ds:UpToDate/UpToDate", logUp, ""},
		{"taken down", down, logUp + logDetached, "drbdadm up r0"},
		{"late disk", noDisk, logCreated + logConnecting, "drbdadm adjust r0"},
		{"disk error", noDisk, logUp + logDiskError, ""},
		{"disk error, then down", down, logUp + logDiskError, ""},
		{"disk replaced, then down", down, logUp + logDiskError + logUp + logDetached, "drbdadm up r0"},
		{"detached by hand", noDisk, logUp + logDetached, ""},
		{"log overwritten", noDisk, "", ""},
		{"interrupted drbdadm up", disconnected, logCreated + logAttached, "drbdadm connect r0"},
		{"two Primaries met", disconnected, logUp + logRejected, "drbdadm connect r0"},
		{"split brain", disconnected, logUp + logSplitBrain + logRejected, ""},
		{"disconnected by hand", disconnected, logUp + logRejected + logConnecting, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHost(t, "")
			h.put("/sbin/modprobe", "", 0o755)
			if c.state != "" {
				h.put("/proc/drbd", "version: 8.4.11\n 0: "+c.state, 0o644)
			}
			h.put("/dev/kmsg", c.log, 0o644)
			h.do = func(string) process.Output { return process.Output{} }
			if err := h.agent().Standby(t.Context(), h.call()); err != nil {
				t.Error(err)
			}
			if got := strings.Join(h.asks, "; "); got != c.want {
				t.Errorf("ran %q, want %q", got, c.want)
			}
		})
	}
}

// TestCopyStateDuringUp: the history must not advise a new disk after each boot.
func TestCopyStateDuringUp(t *testing.T) {
	h := newHost(t, "proc/down")
	a := h.agent()
	h.do = func(string) process.Output {
		h.put("/proc/drbd", "version: 8.4.11\n 0: cs:StandAlone ro:Secondary/Unknown ds:Diskless/DUnknown", 0o644)
		if got := a.CopyState(t.Context(), h.call()); got.Unfit != "" || got.Rank == 0 {
			t.Errorf("during drbdadm up: %+v", got)
		}
		return process.Output{}
	}
	if err := a.Standby(t.Context(), h.call()); err != nil || len(h.asks) == 0 {
		t.Fatalf("ran %q: %v", h.asks, err)
	}
	if got := a.CopyState(t.Context(), h.call()); !strings.Contains(got.Unfit, "no disk") {
		t.Errorf("afterwards: %+v", got)
	}
}

func TestHistoryOfVersion9(t *testing.T) {
	const (
		connecting = "conn( Unconnected -> Connecting ) [connecting]\n"
		rejected   = "conn( Connecting -> Disconnecting ) [connect-failed]\n"
		manual     = "conn( Connecting -> Disconnecting ) [disconnect]\n"
	)
	for log, want := range map[string]disconnectCause{
		connecting + rejected: causeRejected,
		connecting + "conn( Connecting -> Disconnecting ) [receive-disconnect]\n": causeRejected,
		connecting + manual: causeUnknown,
		"error receiving P_STATE, e: -5 l: 0!\n" + connecting + manual: causeUnknown,
		logSplitBrain + rejected: causeSplitBrain,
	} {
		var h history
		for line := range strings.Lines(log) {
			h.observe(line)
		}
		if h.cause != want {
			t.Errorf("%q: cause %d, want %d", log, h.cause, want)
		}
	}
}

func TestStandbyRespectsLock(t *testing.T) {
	h := newHost(t, "proc/down")
	h.answers(map[string]func() process.Output{"drbdadm up r0": h.becomes("proc/secondary")})
	unlock, err := h.kernel().Lock(t.Context(), "r0")
	if err != nil {
		t.Fatal(err)
	}
	if err := h.agent().Standby(t.Context(), h.call()); err != nil || len(h.asks) != 0 {
		t.Errorf("locked: ran %q: %v", h.asks, err)
	}
	unlock()
	if err := h.agent().Standby(t.Context(), h.call()); err != nil || len(h.asks) != 1 {
		t.Errorf("unlocked: ran %q: %v", h.asks, err)
	}
}

func TestDisconnectSecondary(t *testing.T) {
	for recording, want := range map[string]int{"proc/secondary": 1, "proc/connected": 0, "proc/down": 0} {
		h := newHost(t, recording)
		h.answers(map[string]func() process.Output{"drbdadm disconnect r0": h.becomes("proc/outdated")})
		if err := h.kernel().DisconnectSecondary(t.Context(), h.call().Resource); err != nil || len(h.asks) != want {
			t.Errorf("%s: ran %q: %v", recording, h.asks, err)
		}
	}
}

// TestTwoPrimariesMet: when a paused owner resumes, DRBD disconnects its successor. That is no reason to discard data.
func TestTwoPrimariesMet(t *testing.T) {
	h := newHost(t, "proc/standalone")
	h.put("/dev/kmsg", logUp+logRejected, 0o644)
	h.answers(map[string]func() process.Output{"drbdadm connect r0": func() process.Output {
		h.put("/dev/kmsg", logUp+logRejected+logConnecting, 0o644)
		return h.becomes("proc/alone")()
	}})
	if r := h.agent().Monitor(t.Context(), h.call()); len(h.asks) != 1 || strings.Contains(r.Reason, "resync") {
		t.Errorf("ran %q: %s", h.asks, r.Reason)
	}
}

package drbd

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
)

// keptHost is the node n1 of a group that requires quorum. Its drbdsetup remembers the fencing policy of DRBD 8.4.
type keptHost struct {
	*host
	daemon *Agent
	kept   *agents.KeptCopy
}

const (
	connectedPrimary      = "cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate"
	connectedSecondary    = "cs:Connected ro:Secondary/Primary ds:UpToDate/UpToDate"
	disconnectedSecondary = "cs:WFConnection ro:Secondary/Unknown ds:UpToDate/DUnknown"
	setPolicy             = "drbdsetup disk-options 0 --fencing=resource-and-stonith"
	resetPolicy           = "drbdsetup disk-options 0 --fencing=dont-care"
)

// newKeptHost makes a node whose resource file has these further sections.
func newKeptHost(t *testing.T, sections string) *keptHost {
	h := &keptHost{host: newHost(t, "")}
	h.put("/proc/sys/kernel/hostname", "n1\n", 0o644)
	h.put("/etc/drbd.conf", strings.NewReplacer("HOST", "n1", "meta-disk internal;", "meta-disk internal; "+sections).Replace(pairConf), 0o644)
	h.put(helperParameter, "/usr/sbin/drbdadm\n", 0o644)
	h.put(DaemonSocket, "", 0o644)
	h.state(connectedPrimary)
	h.do = func(command string) process.Output {
		switch command {
		case setPolicy:
			h.shown = strings.Replace(pairShown, "disk {", "disk { fencing resource-and-stonith;", 1)
		case resetPolicy:
			h.shown = pairShown
		}
		return process.Output{}
	}
	h.daemon = h.agent()
	call := h.call()
	h.kept = &agents.KeptCopy{
		Resource: call.Resource, Log: call.Log, Cluster: pairOf("n1", "n2"), Node: "n1", Peers: []string{"n2"},
		Definition: &config.Group{Name: "g", Nodes: []string{"n1", "n2"}, Requires: config.RequiresQuorum},
	}
	return h
}

func (h *keptHost) state(line string) { h.put("/proc/drbd", "version: 8.4.11\n 0: "+line, 0o644) }

// keep takes a sample, calls KeepCopies, and returns the next sample.
func (h *keptHost) keep() agents.CopyState {
	h.asks = nil
	h.daemon.CopyState(h.t.Context(), h.call())
	err := h.daemon.KeepCopies(h.t.Context(), h.host, []*agents.KeptCopy{h.kept})
	state := h.daemon.CopyState(h.t.Context(), h.call())
	if err != nil && state.Unprotected == "" {
		h.t.Errorf("the status does not report this: %v", err)
	}
	return state
}

func (h *keptHost) ran(command string) bool {
	return strings.Contains(strings.Join(h.asks, "\n"), command)
}

func (h *keptHost) helper() string {
	helper, _ := h.kernel().usermodeHelper()
	return helper
}

func TestSettingsAreSuppliedAndWithdrawn(t *testing.T) {
	h := newKeptHost(t, "")
	if state := h.keep(); state.Unprotected != "" || !h.ran(setPolicy) || !h.ran("=suspend-io") || h.helper() != helperProgram {
		t.Fatalf("ran %q, the helper is %s: %+v", h.asks, h.helper(), state)
	}
	if _, err := h.daemon.Footprint(t.Context(), h.call()); err != nil {
		t.Errorf("the resource does not fence itself: %v", err)
	}
	if h.keep(); h.ran(setPolicy) {
		t.Errorf("the policy was set again")
	}
	h.shown = pairShown
	if h.keep(); !h.ran(setPolicy) {
		t.Errorf("the policy was not set after drbdadm adjust")
	}

	if err := h.daemon.ReleaseCopies(t.Context(), h.host, nil); err != nil || h.ran(resetPolicy) {
		t.Errorf("a Primary has lost its policy with its daemon: %v", err)
	}
	witness := &Agent{Root: h.root, RunDir: "/run/haven@other"}
	if err := witness.KeepCopies(t.Context(), h.host, nil); err != nil || h.ran(resetPolicy) {
		t.Errorf("a witness on the same machine has withdrawn the policy: %v", err)
	}
	if err := h.agent().KeepCopies(t.Context(), h.host, nil); err != nil || !h.ran(resetPolicy) || !h.ran("=io-error") {
		t.Errorf("the next daemon, without the group, ran %q: %v", h.asks, err)
	}
	if h.helper() != "/usr/sbin/drbdadm" || h.kernel().isExecutable(helperProgram) {
		t.Errorf("the helper has stayed: %s", h.helper())
	}
}

func TestAnUnmanagedPrimaryIsReleased(t *testing.T) {
	const frozenPrimary = "cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s-----"
	for name, c := range map[string]struct {
		state, unmanaged string
		released         bool
	}{
		"it is unmanaged":               {connectedPrimary, "r0", true},
		"another resource is unmanaged": {connectedPrimary, "r1", false},
		"it may be a former owner":      {frozenPrimary, "r0", false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newKeptHost(t, "")
			h.keep()
			h.state(c.state)
			unmanaged := []config.Resource{{Agent: "drbddisk", Args: []string{c.unmanaged}}}
			if err := h.daemon.ReleaseCopies(t.Context(), h.host, unmanaged); err != nil {
				t.Fatal(err)
			}
			if h.ran(resetPolicy) != c.released || h.kernel().suppliesHandler("r0") == c.released {
				t.Errorf("ran %q, and the helper is %s", h.asks, h.helper())
			}
		})
	}
}

func TestSettingsAreSuppliedBeforeAPromotion(t *testing.T) {
	h := newKeptHost(t, "")
	h.state("cs:Connected ro:Secondary/Secondary ds:UpToDate/UpToDate")
	h.keep()
	h.shown = pairShown
	h.asks = nil
	h.answers(map[string]func() process.Output{
		setPolicy: refuses(0, ""), "drbdsetup resource-options r0 --on-no-data-accessible=suspend-io": refuses(0, ""),
		"drbdsetup primary 0": h.becomes("proc/connected"),
	})
	if r := h.daemon.Start(t.Context(), h.call()); r.Outcome != agents.Running || h.asks[0] != setPolicy {
		t.Errorf("ran %q: %+v", h.asks, r)
	}
}

// The manual asks for maintenance mode before drbdadm adjust, which removes the policy.
func TestPrimaryIsProtectedInMaintenance(t *testing.T) {
	h := newKeptHost(t, "")
	h.kept.Frozen = true
	if state := h.keep(); state.Unprotected != "" || !h.ran(setPolicy) {
		t.Errorf("ran %q: %+v", h.asks, state)
	}
}

func TestNothingIsSupplied(t *testing.T) {
	for name, c := range map[string]struct {
		sections    string
		change      func(*keptHost)
		unprotected string
	}{
		"the group requires nothing": {change: func(h *keptHost) { h.kept.Definition.Requires = config.RequiresNothing }},
		"a Secondary in maintenance": {change: func(h *keptHost) { h.kept.Frozen = true; h.state(connectedSecondary) }},
		"no other node":              {change: func(h *keptHost) { h.kept.Definition.Nodes = []string{"n1"} }},
		"protocol A":                 {sections: "net { protocol A; }", unprotected: "set protocol C"},
		"a third replica":            {sections: "on n3 { address 10.77.1.13:7788; }", unprotected: "3 hosts"},
		"no program haven":           {change: func(h *keptHost) { os.Remove(h.root + packagedPath) }, unprotected: "program haven"},
		"handlers are disabled":      {change: func(h *keptHost) { h.put(helperParameter, "disabled\n", 0o644) }, unprotected: "not a program"},
		"the helper cannot be saved": {change: func(h *keptHost) { h.put(stateDir, "", 0o644) }, unprotected: "write " + helperProgram},
		"another socket":             {change: func(h *keptHost) { os.Remove(h.root + DaemonSocket) }, unprotected: "could not reach havend"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newKeptHost(t, c.sections)
			if c.change != nil {
				c.change(h)
			}
			got := h.keep().Unprotected
			if h.ran("--fencing") || h.helper() == helperProgram {
				t.Errorf("ran %q, and the helper is %s", h.asks, h.helper())
			}
			if !strings.Contains(got, c.unprotected) || (got == "") != (c.unprotected == "") {
				t.Errorf("unprotected: %q, want %q", got, c.unprotected)
			}
		})
	}
}

func TestThePolicyOfVersion9IsANetOption(t *testing.T) {
	const shown = `resource "r0" { _this_host { node-id 0; volume 0 { device minor 0; disk "/dev/vdb"; meta-disk internal; } }
		connection { _peer_node_id 1; net { _name "n2"; } } }`
	active, _ := parseConf(shown).Resource("r0")
	settings := settingsOf(&active, &ConfResource{})
	if got := strings.Join(settings[0].arguments(freezeWrites), " "); len(settings) != 2 || got != "net-options r0 1 --fencing=resource-and-stonith" {
		t.Errorf("the settings are %+v", settings)
	}
}

func TestVersion9OutdatesEachDevice(t *testing.T) {
	h := newHost(t, "")
	h.answers(map[string]func() process.Output{"drbdsetup outdate 0": refuses(0, "")})
	if err := h.kernel().changeState(t.Context(), primaryWith(UpToDate, "Connecting", "Off", "DUnknown"), "outdate"); err != nil {
		t.Error(err)
	}
}

// TestHelper runs the generated script, as the kernel does. The programs that it calls print their arguments.
func TestHelper(t *testing.T) {
	const (
		own   = `disk { fencing resource-and-stonith; } handlers { fence-peer "/root/notify"; }`
		asked = "haven r0 n2 drbd fence-peer --supplied\n"
		undo  = "drbdsetup disk-options 0 --fencing=dont-care\ndrbdsetup resource-options r0 --on-no-data-accessible=io-error\n"
	)
	for name, c := range map[string]struct {
		sections, call string
		havenExits     string // empty: haven has been removed
		output         string
		code           int
	}{
		"Haven agrees":           {"", "fence-peer r0", "4", asked, 4},
		"Haven refuses":          {own, "fence-peer r0", "1", asked, 1},
		"the user's handler":     {own, "fence-peer r0", "4", asked + "drbdadm fence-peer r0\n", 9},
		"Pacemaker's handler":    {strings.Replace(own, "notify", "crm-fence-peer.sh", 1), "fence-peer r0", "7", asked, 7},
		"another handler":        {"", "split-brain r0", "4", "drbdadm split-brain r0\n", 9},
		"another resource":       {"", "fence-peer r1", "4", "drbdadm fence-peer r1\n", 9},
		"an unmanaged resource":  {"", "fence-peer r0", "64", asked + undo, 4},
		"Haven has been removed": {"", "fence-peer r0", "", undo, 4},
		"the package is removed": {"", "withdraw", "4", undo, 0},
	} {
		t.Run(name, func(t *testing.T) {
			h := newKeptHost(t, c.sections)
			h.keep()
			h.put("/usr/sbin/drbdadm", "#!/bin/sh\necho drbdadm $*; exit 9", 0o755)
			h.put("/usr/sbin/drbdsetup", "#!/bin/sh\necho drbdsetup $*", 0o755)
			h.put("/usr/bin/haven", "#!/bin/sh\necho haven $DRBD_RESOURCE $DRBD_PEER $*; exit "+c.havenExits, 0o755)
			if c.havenExits == "" {
				os.Remove(filepath.Join(h.root, "/usr/bin/haven"))
			}
			helper := exec.Command(filepath.Join(h.root, helperProgram), strings.Fields(c.call)...)
			output, err := helper.CombinedOutput()
			if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
				t.Fatal(err)
			}
			if code := helper.ProcessState.ExitCode(); string(output) != c.output || code != c.code {
				t.Errorf("exit code %d, want %d; output:\n%s", code, c.code, output)
			}
			if restored := h.helper() != helperProgram; restored != (c.call == "withdraw") {
				t.Errorf("the module parameter is %s", h.helper())
			}
			if got := h.kernel().HasWithdrawn(t.Context(), "r0"); got != (c.call == "withdraw") {
				t.Errorf("HasWithdrawn returned %v", got)
			}
		})
	}
}

func TestAFailedDiskIsRemembered(t *testing.T) {
	h := newKeptHost(t, "")
	h.state("cs:Connected ro:Secondary/Primary ds:Diskless/UpToDate")
	if state := h.keep(); !state.ThroughPeer || state.Stale {
		t.Errorf("without the disk: %+v", state)
	}
	h.daemon = h.agent()
	for _, line := range []string{disconnectedSecondary, "cs:Connected ro:Secondary/Secondary ds:UpToDate/Diskless"} {
		h.state(line)
		if state := h.keep(); !state.Stale || !strings.Contains(state.Unfit, "failed earlier") {
			t.Errorf("after a reboot, with %s: %+v", line, state)
		}
	}
	if r := h.daemon.Start(t.Context(), h.call()); r.Outcome != agents.Failed || h.ran("primary") {
		t.Errorf("the start ran %q: %+v", h.asks, r)
	}
	h.state(connectedSecondary)
	h.keep()
	h.state(disconnectedSecondary)
	if state := h.keep(); state.Unfit != "" {
		t.Errorf("after the resync: %+v", state)
	}
}

func TestTheOnlyCompleteCopyMayReturn(t *testing.T) {
	h := newKeptHost(t, "")
	h.put("/dev/kmsg", logUp+logDiskError, 0o644)
	h.state("cs:Connected ro:Primary/Secondary ds:Diskless/Inconsistent")
	h.keep()
	if h.kernel().hasFailureMarker("r0") {
		t.Error("the copy counts as stale")
	}
	if r := h.daemon.Monitor(t.Context(), h.call()); !strings.Contains(r.Reason, "drbdadm attach r0") {
		t.Errorf("DRBD 8.4: %s", r.Reason)
	}
	if _, reason := primaryWith(Diskless, "Connected", Established, Inconsistent).Health(); !strings.Contains(reason, "reboot") {
		t.Errorf("DRBD 9: %s", reason)
	}
}

func TestAnOutdatedCopyIsMarkedAndCanBeForced(t *testing.T) {
	h := newKeptHost(t, "")
	for _, c := range []struct {
		line, newest string
		want         bool
	}{{disconnectedSecondary, "", false}, {disconnectedSecondary, "n1", false}, {connectedSecondary, "n2", false}, {disconnectedSecondary, "n2", true}} {
		h.state(c.line)
		h.kept.Newest = c.newest
		if h.keep(); h.ran("drbdsetup outdate 0") != c.want {
			t.Errorf("%+v: ran %q", c, h.asks)
		}
	}

	h.state("cs:StandAlone ro:Secondary/Unknown ds:Outdated/DUnknown")
	call := h.call()
	if r := h.daemon.Start(t.Context(), call); r.Outcome != agents.Failed || h.ran("primary") {
		t.Errorf("an ordinary start ran %q: %+v", h.asks, r)
	}
	h.do = func(command string) process.Output {
		if command == "drbdsetup primary 0 --force" {
			h.record("proc/alone")
		}
		return process.Output{}
	}
	call.AcceptsLoss = true
	if r := h.daemon.Start(t.Context(), call); r.Outcome != agents.Running {
		t.Errorf("a forced start ran %q: %+v", h.asks, r)
	}
}

func TestAHandlerInTheFileIsNoWithdrawal(t *testing.T) {
	h := newKeptHost(t, `disk { fencing resource-and-stonith; } handlers { fence-peer "/usr/bin/haven drbd fence-peer"; }`)
	if h.kernel().HasWithdrawn(t.Context(), "r0") {
		t.Error("a waiting handler would let the writes continue")
	}
}

func TestTheNextDaemonProtectsDespiteARefusedFile(t *testing.T) {
	h := newKeptHost(t, "")
	h.state(connectedSecondary)
	h.keep()
	if err := h.daemon.ReleaseCopies(t.Context(), h.host, nil); err != nil || h.kernel().suppliesHandler("r0") {
		t.Fatalf("the resource was not released: %v", err)
	}
	h.unreadable = true
	h.put("/etc/drbd.conf", pairConf+"resource r1 {", 0o644)
	h.daemon = h.agent()
	if state := h.keep(); state.Unprotected != "" || !h.kernel().suppliesHandler("r0") {
		t.Errorf("the helper does not ask the next daemon: %+v", state)
	}
	h.shown = pairShown
	if state := h.keep(); state.Unprotected == "" {
		t.Errorf("the loss of the policy is not reported: %+v", state)
	}
}

func TestTheRecordOverrulesOnlyAPrecaution(t *testing.T) {
	const (
		alone       = "cs:WFConnection ro:Primary/Unknown ds:Diskless/DUnknown"
		throughPeer = "cs:Connected ro:Primary/Secondary ds:Diskless/UpToDate"
	)
	for name, c := range map[string]struct {
		states []string
		stale  bool
	}{
		"the disk failed without a peer":  {[]string{alone}, false},
		"the peer took writes before":     {[]string{throughPeer, alone}, true},
		"the peer took writes afterwards": {[]string{alone, throughPeer, alone}, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newKeptHost(t, "")
			h.put("/dev/kmsg", logUp+logDiskError, 0o644)
			for _, line := range c.states {
				h.state(line)
				h.keep()
			}
			h.daemon = h.agent()
			h.state(disconnectedSecondary)
			if state := h.keep(); !state.Stale {
				t.Errorf("after a reboot, without a record: %+v", state)
			}
			h.kept.Newest = "n1"
			if state := h.keep(); state.Stale != c.stale {
				t.Errorf("with the record: %+v", state)
			}
		})
	}
}

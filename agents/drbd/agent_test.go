package drbd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/network"
	"haven/internal/process"
)

// operate runs one operation in a synctest bubble, with its normal deadline.
func (h *host) operate(f func(context.Context, *agents.Call) agents.Report, limit time.Duration) (r agents.Report, took time.Duration) {
	h.t.Helper()
	synctest.Test(h.t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		began := time.Now()
		r = f(ctx, h.call())
		took = time.Since(began)
	})
	return r, took
}

func TestStart(t *testing.T) {
	primaryNow := func(h *host) map[string]func() process.Output {
		return map[string]func() process.Output{"drbdsetup primary 0": h.becomes("proc/connected")}
	}
	for _, c := range []struct {
		name      string
		recording string
		steps     func(h *host) map[string]func() process.Output
		state     agents.Outcome
		reason    string // contains this
		asks      string
		atLeast   time.Duration
		atMost    time.Duration
	}{
		{name: "up to date, peer there", recording: "proc/secondary", steps: primaryNow, state: agents.Running, asks: "drbdsetup primary 0"},
		{name: "already primary", recording: "proc/connected", state: agents.Running},
		{name: "peer away", recording: "proc/waiting", state: agents.Running, reason: "new data is on this node only", asks: "drbdsetup primary 0",
			steps: func(h *host) map[string]func() process.Output {
				return map[string]func() process.Output{"drbdsetup primary 0": h.becomes("proc/alone")}
			}},
		{name: "not up: brought up, connects at once", recording: "proc/down", state: agents.Running, asks: "drbdadm up r0; drbdsetup primary 0",
			steps: func(h *host) map[string]func() process.Output {
				return map[string]func() process.Output{"drbdadm up r0": h.becomes("proc/secondary"), "drbdsetup primary 0": h.becomes("proc/connected")}
			}},
		{name: "no module: brought up, the peer stays away", recording: "", state: agents.Running,
			asks: "drbdadm up r0; drbdsetup primary 0", atLeast: 5 * time.Second, atMost: 7 * time.Second,
			steps: func(h *host) map[string]func() process.Output {
				return map[string]func() process.Output{"drbdadm up r0": h.becomes("proc/waiting"), "drbdsetup primary 0": h.becomes("proc/alone")}
			}},
		{name: "cannot be brought up", recording: "proc/down", state: agents.Failed,
			reason: "No valid meta-data signature found", asks: "drbdadm up r0; drbdadm adjust r0",
			steps: func(h *host) map[string]func() process.Output {
				return map[string]func() process.Output{"drbdadm up r0": refuses(1,
					"0: Failure: (119) No valid meta-data signature found.\n\n\t==> Use 'drbdadm create-md res' to initialize meta-data area. <==\n\n"+
						"Command 'drbdsetup-84 attach 0 /dev/vdb /dev/vdb internal' terminated with exit code 10\n"),
					"drbdadm adjust r0": refuses(1, "0: Failure: (119) No valid meta-data signature found.\n")}
			}},
		{name: "brought up slowly", recording: "proc/down", state: agents.Running, asks: "drbdadm up r0; drbdadm adjust r0; drbdsetup primary 0",
			steps: func(h *host) map[string]func() process.Output {
				return map[string]func() process.Output{"drbdadm up r0": refuses(20,
					"Command 'drbdsetup-84 connect r0 ipv4:10.77.2.11:7788 ipv4:10.77.2.12:7788 --protocol=C' did not terminate within 5 seconds\n"),
					"drbdadm adjust r0": h.becomes("proc/secondary"), "drbdsetup primary 0": h.becomes("proc/connected")}
			}},
		{name: "outdated", recording: "proc/outdated", state: agents.Failed, reason: "its data is Outdated: the newer data is on n2", atMost: time.Second},
		{name: "new on both", recording: "proc/new", state: agents.Failed, reason: "keep: drbdadm primary --force r0", atMost: time.Second},
		{name: "resynchronisation that takes too long", recording: "proc/target", state: agents.Failed,
			reason: "9.9 %, 109 MiB/s, 14m2s left; it cannot become Primary until the resync finishes", atMost: time.Second},
		{name: "consistent after the loss of the Primary: no delay", recording: "proc/consistent", state: agents.Running,
			asks: "drbdsetup primary 0", atMost: 100 * time.Millisecond,
			steps: func(h *host) map[string]func() process.Output {
				return map[string]func() process.Output{"drbdsetup primary 0": h.becomes("proc/alone")}
			}},
		{name: "the handler does not answer", recording: "proc/consistent", state: agents.Failed,
			reason: "exit code 17 (DRBD's fence-peer handler has not confirmed that n2 is outdated or fenced",
			steps: func(*host) map[string]func() process.Output {
				return map[string]func() process.Output{
					"drbdsetup primary 0": refuses(17, "0: State change failed: (-7) Refusing to be Primary while peer is not outdated\n"+
						"Command 'drbdsetup-84 primary 0' terminated with exit code 17\n"),
				}
			}, atLeast: 50 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHost(t, c.recording)
			if c.steps != nil {
				h.answers(c.steps(h))
			}
			a := h.agent()
			a.contacts.connected = map[string]bool{"r0": true}
			r, took := h.operate(a.Start, 60*time.Second)
			if r.Outcome != c.state || !strings.Contains(r.Reason, c.reason) {
				t.Errorf("got %s: %s\nwant %s: …%s", r.Outcome, r.Reason, c.state, c.reason)
			}
			if asks := strings.Join(h.asks, "; "); c.asks != "" && asks != c.asks {
				t.Errorf("asked %s, want %s", asks, c.asks)
			}
			if took < c.atLeast || c.atMost > 0 && took > c.atMost || took > 60*time.Second {
				t.Errorf("took %v, want %v to %v", took, c.atLeast, c.atMost)
			}
		})
	}
}

// TestStartBeforePeerContact: a copy that has just come up reports UpToDate (fencing dont-care),
// although it dates from when the node last ran. It waits for its peer, finds that it is
// stale, and is not made Primary. If no peer connects, the copy is used.
func TestStartBeforePeerContact(t *testing.T) {
	h := newHost(t, "proc/waiting")
	a := h.agent()
	if s := a.CopyState(t.Context(), h.call()); s.Rank == 0 {
		t.Errorf("it ranks with the best: %+v", s)
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
		defer cancel()
		meeting := time.AfterFunc(3*time.Second, func() { h.record("proc/target") })
		defer meeting.Stop()
		r := a.Start(ctx, h.call()) // drbdadm primary would be an error
		if r.Outcome != agents.Failed || !strings.Contains(r.Reason, "is resyncing") {
			t.Errorf("got %+v", r)
		}
	})
	h = newHost(t, "proc/waiting")
	h.answers(map[string]func() process.Output{"drbdsetup primary 0": h.becomes("proc/alone")})
	a = h.agent()
	if r, took := h.operate(a.Start, 60*time.Second); r.Outcome != agents.Running || took < 5*time.Second || took > 7*time.Second {
		t.Errorf("got %+v after %v", r, took)
	}
	// A copy that was Primary here is the newest.
	h.record("proc/waiting")
	h.answers(map[string]func() process.Output{"drbdsetup primary 0": h.becomes("proc/alone")})
	if r, took := h.operate(a.Start, 60*time.Second); r.Outcome != agents.Running || took > time.Second {
		t.Errorf("once more: got %+v after %v", r, took)
	}
	// A StandAlone peer never connects, and the wait must not use up a short start timeout.
	h = newHost(t, "proc/waiting")
	h.put("/proc/drbd", strings.Replace(recorded(t, "proc/waiting"), "cs:WFConnection", "cs:StandAlone", 1), 0o644)
	h.answers(map[string]func() process.Output{"drbdsetup primary 0": h.becomes("proc/alone")})
	if r, took := h.operate(h.agent().Start, 60*time.Second); r.Outcome != agents.Running || took > time.Second {
		t.Errorf("StandAlone: got %+v after %v", r, took)
	}
	h = newHost(t, "proc/waiting")
	h.answers(map[string]func() process.Output{"drbdsetup primary 0": h.becomes("proc/alone")})
	if r, took := h.operate(h.agent().Start, 6*time.Second); r.Outcome != agents.Running || took < 3*time.Second {
		t.Errorf("a short start: got %+v after %v", r, took)
	}
	h = newHost(t, "proc/waiting")
	a = h.agent()
	// Contact with the peer counts until the resource is down.
	h.record("proc/secondary")
	a.CopyState(t.Context(), h.call())
	h.record("proc/waiting")
	if s := a.CopyState(t.Context(), h.call()); s.Rank != 0 {
		t.Errorf("it has met its peer and ranks %+v", s)
	}
	h.record("proc/down")
	a.CopyState(t.Context(), h.call())
	h.record("proc/waiting")
	if s := a.CopyState(t.Context(), h.call()); s.Rank == 0 {
		t.Errorf("it has been down and ranks with the best: %+v", s)
	}
}

// TestStartAfterDeath is a failover by power cut: the kernel does not know yet
// that the peer is dead, refuses, and finds out through that request.
func TestStartAfterDeath(t *testing.T) {
	h := newHost(t, "proc/secondary")
	tries := 0
	h.answers(map[string]func() process.Output{"drbdsetup primary 0": func() process.Output {
		if tries++; tries < 3 {
			return refuses(11,
				"0: State change failed: (-1) Multiple primaries not allowed by config\nCommand 'drbdsetup-84 primary 0' terminated with exit code 11\n")()
		}
		return h.becomes("proc/alone")()
	}})
	if r, took := h.operate(h.agent().Start, 60*time.Second); r.Outcome != agents.Running || took > 2*time.Second {
		t.Errorf("got %+v after %v", r, took)
	}
}

// A start waits for a resync that will finish before its deadline, through all the phases that the kernel reports.
func TestStartWaitsForResync(t *testing.T) {
	resync := func(progress string) string {
		return strings.Replace(recorded(t, "proc/target"), "finish: 0:14:02 speed: 112,144 (109,128)", progress, 1)
	}
	handshake := strings.NewReplacer("cs:Connected", "cs:WFBitMapT", "ds:UpToDate", "ds:Outdated").Replace(recorded(t, "proc/secondary"))
	unmeasured := resync("finish: 0:01:52 speed: 0 (0)") // without any progress, the estimate is meaningless
	running := resync("finish: 0:00:05 speed: 11,264 (11,264)")
	lastSecond := resync("finish: 0:00:00 speed: 16,384 (16,384)")
	waiting := recorded(t, "proc/waiting")
	finished := recorded(t, "proc/secondary")

	for _, c := range []struct {
		name   string
		phases []string // /proc/drbd, for two seconds each; the last one stays
		want   agents.Outcome
	}{
		{"under way", []string{running, finished}, agents.Running},
		{"the last second", []string{running, lastSecond, finished}, agents.Running},
		{"no speed yet", []string{unmeasured, running, finished}, agents.Running},
		{"the peer connects late", []string{waiting, waiting, handshake, unmeasured, running, lastSecond, finished}, agents.Running},
		{"the handshake hangs", []string{handshake}, agents.Failed},
		{"no progress", []string{unmeasured}, agents.Failed},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHost(t, "")
			h.answers(map[string]func() process.Output{"drbdsetup primary 0": h.becomes("proc/connected")})
			synctest.Test(t, func(t *testing.T) {
				h.put("/proc/drbd", c.phases[0], 0o644)
				for i, phase := range c.phases[1:] {
					// The extra microsecond keeps the change apart from the agent's readings.
					at := time.Duration(i+1)*2*time.Second + time.Microsecond
					change := time.AfterFunc(at, func() { h.put("/proc/drbd", phase, 0o644) })
					defer change.Stop()
				}
				ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
				defer cancel()
				began := time.Now()
				r := h.agent().Start(ctx, h.call())
				if r.Outcome != c.want {
					t.Errorf("got %s, want %s: %s", r.Outcome, c.want, r.Reason)
				}
				if took := time.Since(began); r.Outcome == agents.Failed && took > 9*time.Second {
					t.Errorf("the start failed only after %v, which delays the failover to the peer", took)
				}
				if strings.Contains(r.Reason, "--force") {
					t.Errorf("the peer is connected and has the data, but the advice is to discard it: %s", r.Reason)
				}
			})
		})
	}
}

// TestUnpromotable: whatever is recorded, a copy that is neither UpToDate nor
// Consistent is never offered to the kernel.
func TestUnpromotable(t *testing.T) {
	for _, disk := range []string{"Inconsistent", "Outdated", "Diskless", "Failed", "DUnknown", "Negotiating", "Attaching"} {
		for _, name := range []string{"proc/secondary", "proc/waiting"} {
			h := newHost(t, "")
			h.put("/proc/drbd", strings.Replace(recorded(t, name), "ds:UpToDate", "ds:"+disk, 1), 0o644)
			r, _ := h.operate(h.agent().Start, 60*time.Second) // drbdadm primary would be an error
			if r.Outcome != agents.Failed || !strings.Contains(r.Reason, disk) {
				t.Errorf("%s in %s: got %s: %s", disk, name, r.Outcome, r.Reason)
			}
		}
	}
}

func TestStop(t *testing.T) {
	h := newHost(t, "proc/connected")
	h.answers(map[string]func() process.Output{"drbdsetup secondary 0": h.becomes("proc/secondary")})
	if r, _ := h.operate(h.agent().Stop, 20*time.Second); r.Outcome != agents.Stopped {
		t.Errorf("got %+v", r)
	}
	for _, recording := range []string{"proc/secondary", "proc/down", "", "proc/outdated"} { // nothing is asked for
		if r, _ := newHost(t, recording).operate(newHostAgent(t, recording).Stop, 20*time.Second); r.Outcome != agents.Stopped {
			t.Errorf("%q: got %+v", recording, r)
		}
	}
}

// TestStopVolumes: DRBD 8.4 gets a command for each volume.
func TestStopVolumes(t *testing.T) {
	h := newHost(t, "proc/volumes")
	h.put("/etc/drbd.conf", "", 0o644)
	h.shown = "resource r0 { _this_host { volume 0 { device minor 0; } volume 1 { device minor 1; } } }"
	h.answers(map[string]func() process.Output{
		"drbdsetup secondary 0": func() process.Output { return process.Output{} },
		"drbdsetup secondary 1": h.becomes("proc/secondary"),
	})
	if r, _ := h.operate(h.agent().Stop, 20*time.Second); r.Outcome != agents.Stopped || len(h.asks) != 2 {
		t.Errorf("got %+v after %q", r, h.asks)
	}
}

func newHostAgent(t *testing.T, recording string) *Agent { return newHost(t, recording).agent() }

// TestStopHeld: the kernel refuses while the device is held, and the
// reason names the holder.
func TestStopHeld(t *testing.T) {
	h := newHost(t, "proc/connected")
	h.put("/proc/4711/comm", "mysqld\n", 0o644)
	h.put("/proc/4711/mountinfo", "36 35 147:0 / /export\\040one rw,noatime shared:1 - xfs /dev/drbd0 rw\n37 35 254:1 / / rw - ext4 /dev/vda1 rw\n", 0o644)
	busy := refuses(11, "0: State change failed: (-12) Device is held open by someone\nCommand 'drbdsetup-84 secondary 0' terminated with exit code 11\n")
	h.answers(map[string]func() process.Output{"drbdsetup secondary 0": busy})
	r, took := h.operate(h.agent().Stop, 20*time.Second)
	for _, want := range []string{"(-12) Device is held open by someone", "it is held open by the mount of /dev/drbd0 on /export one", "tries)"} {
		if r.Outcome != agents.Failed || !strings.Contains(r.Reason, want) {
			t.Errorf("got %+v, want %q in it", r, want)
		}
	}
	if took < 15*time.Second || took >= 20*time.Second || len(h.asks) < 10 {
		t.Errorf("%d tries in %v", len(h.asks), took)
	}
	// It is eventually released.
	h.answers(map[string]func() process.Output{"drbdsetup secondary 0": func() process.Output {
		if len(h.asks) < 15 {
			return busy()
		}
		return h.becomes("proc/secondary")()
	}})
	if r, _ := h.operate(h.agent().Stop, 20*time.Second); r.Outcome != agents.Stopped {
		t.Errorf("got %+v", r)
	}
}

func TestMonitor(t *testing.T) {
	for _, c := range []struct {
		recording string
		state     agents.Outcome
		reason    string
	}{
		{"", agents.Stopped, "kernel module is not loaded"},
		{"proc/down", agents.Stopped, "not Primary for any DRBD resource"},
		{"proc/secondary", agents.Stopped, "not Primary for any DRBD resource"},
		{"proc/connected", agents.Running, ""},
		{"proc/source", agents.Soft, "r0: n2 is resyncing, more than 30 % done; it cannot take over until the resync finishes"},
		{"proc/alone", agents.Soft, "r0: not connected to n2 (WFConnection); new data is on this node only"},
		{"proc/detached", agents.Soft, "r0: LOCAL DISK LOST (Diskless); all I/O goes to n2 only;"},
		{"proc/nodisks", agents.Failed, "r0: this node's disk is Diskless and no peer with good data is connected; nothing can be read or written"},
		{"proc/frozen", agents.Soft, "after verifying that the peer is powered off, run: haven node confirm-fenced n2; "},
		{"proc/standalone", agents.Soft, "drbdadm connect r0"},
	} {
		h := newHost(t, c.recording)
		r, _ := h.operate(h.agent().Monitor, 10*time.Second)
		if r.Outcome != c.state || !strings.Contains(r.Reason, c.reason) || c.reason == "" && r.Reason != "" {
			t.Errorf("%s: got %s: %s\nwant %s: %s", c.recording, r.Outcome, r.Reason, c.state, c.reason)
		}
	}
}

// TestUnreadableConf: the file of some resource is half saved, and
// drbdadm refuses everything. A running resource keeps running and can be stopped.
func TestUnreadableConf(t *testing.T) {
	for _, c := range []struct {
		name             string
		args             []string
		running, stopped string // recordings
		secondary        string
	}{
		{"8.4", []string{"r0"}, "proc/connected", "proc/secondary", "drbdsetup secondary 0"},
		{"8.4, all", nil, "proc/connected", "proc/secondary", "drbdsetup secondary 0"},
		{"9", []string{"r0"}, "nine/connected.json", "nine/target.json", "drbdsetup secondary r0"},
		{"9, all", nil, "nine/connected.json", "nine/target.json", "drbdsetup secondary r0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHost(t, "nine/version")
			h.put("/etc/drbd.conf", "resource r1 {\n\tdevice /dev/drbd1; disk /dev/v", 0o644)
			h.unreadable = true
			status := "" // of DRBD 9
			becomes := func(recording string) {
				if strings.HasPrefix(recording, "nine/") {
					status = recorded(t, recording)
				} else {
					h.record(recording)
				}
			}
			becomes(c.running)
			h.do = func(command string) process.Output {
				switch command {
				case "drbdsetup status --json":
					return process.Output{Stdout: status}
				case c.secondary:
					becomes(c.stopped)
					return process.Output{}
				}
				t.Errorf("asked %s", command)
				return process.Output{Exit: 1}
			}
			a := h.agent()
			r, _ := h.operate(func(ctx context.Context, call *agents.Call) agents.Report {
				call.Resource.Args = c.args
				return a.Monitor(ctx, call)
			}, 10*time.Second)
			if r.Outcome != agents.Running {
				t.Errorf("monitor: %+v", r)
			}
			r, _ = h.operate(func(ctx context.Context, call *agents.Call) agents.Report {
				call.Resource.Args = c.args
				return a.Stop(ctx, call)
			}, 20*time.Second)
			if r.Outcome != agents.Stopped || len(h.asks) != 1 {
				t.Errorf("stop: %+v after %q", r, h.asks)
			}
		})
	}
}

// TestMonitorV9 is the same with DRBD 9.
func TestMonitorV9(t *testing.T) {
	for _, c := range []struct {
		recording string
		state     agents.Outcome
		reason    string
	}{
		{"connected", agents.Running, ""},
		{"target", agents.Stopped, ""},
		{"source", agents.Soft, "r0: n2 is resyncing, more than 20 % done"},
		{"alone", agents.Soft, "r0: not connected to n2 (Connecting)"},
	} {
		h := newHost(t, "nine/version")
		h.do = func(command string) process.Output {
			if command != "drbdsetup status --json" {
				t.Errorf("asked %s", command)
			}
			return process.Output{Stdout: recorded(t, "nine/"+c.recording+".json")}
		}
		r, _ := h.operate(h.agent().Monitor, 10*time.Second)
		if r.Outcome != c.state || !strings.Contains(r.Reason, c.reason) || c.reason == "" && r.Reason != "" {
			t.Errorf("%s: got %s: %s\nwant %s: %s", c.recording, r.Outcome, r.Reason, c.state, c.reason)
		}
	}
}

// TestUnknownStatus: a restart of the group would not make the status readable. A probe does not guess either, but says
// that it cannot run.
func TestUnknownStatus(t *testing.T) {
	h := newHost(t, "nine/version")
	a := h.agent()
	call := agents.Call{Resource: config.Resource{Agent: "drbddisk", Args: []string{"r0"}}, Runner: hangingRunner{}}
	monitor := func() (agents.Outcome, error) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		return a.Monitor(ctx, &call).Outcome, ctx.Err()
	}
	synctest.Test(t, func(t *testing.T) {
		if outcome, err := monitor(); outcome != agents.Soft || err != nil {
			t.Errorf("a monitor: %s, %v", outcome, err)
		}
		call.Purpose = agents.Probe
		if outcome, err := monitor(); outcome != agents.Unable || err != nil {
			t.Errorf("a probe: %s, %v", outcome, err)
		}
	})
}

// hangingRunner runs programs that never end.
type hangingRunner struct{ process.Spawner }

func (hangingRunner) Run(ctx context.Context, _ process.Command) (process.Output, error) {
	<-ctx.Done()
	return process.Output{}, ctx.Err()
}

// TestSplitBrain: the kernel's log shows what StandAlone does not.
func TestSplitBrain(t *testing.T) {
	const log = `6,412,8812345,-;drbd r0: conn( Connected -> NetworkFailure ) 
6,413,8812399,-;drbd r1: Handshake successful: Agreed network protocol version 101
1,414,8812401,-;block drbd0: Split-Brain detected but unresolved, dropping connection!
`
	h := newHost(t, "proc/standalone")
	h.put("/dev/kmsg", log, 0o644)
	r, _ := h.operate(h.agent().Monitor, 10*time.Second)
	want := "SPLIT BRAIN: this node and n2 have both written while disconnected, and DRBD refuses to reconnect them; " +
		"to keep this node's data and discard the changes of n2: haven drbd resync r0 n2"
	if r.Outcome != agents.Soft || !strings.Contains(r.Reason, want) {
		t.Errorf("got %s: %s", r.Outcome, r.Reason)
	}
	// The other node may be the one that still waits for a connection.
	h.record("proc/alone")
	if r, _ := h.operate(h.agent().Monitor, 10*time.Second); !strings.Contains(r.Reason, "SPLIT BRAIN") {
		t.Errorf("got %s: %s", r.Outcome, r.Reason)
	}
	// It is over when they have connected since.
	h.put("/dev/kmsg", log+"6,500,9912345,-;drbd r0: conn( WFReportParams -> Connected ) \n", 0o644)
	if r, _ := h.operate(h.agent().Monitor, 10*time.Second); strings.Contains(r.Reason, "SPLIT BRAIN") {
		t.Errorf("got %s: %s", r.Outcome, r.Reason)
	}
	// Another resource's split brain is not ours.
	h.put("/dev/kmsg", "1,414,8812401,-;block drbd1: Split-Brain detected but unresolved, dropping connection!\n", 0o644)
	if r, _ := h.operate(h.agent().Monitor, 10*time.Second); strings.Contains(r.Reason, "SPLIT BRAIN") {
		t.Errorf("got %s: %s", r.Outcome, r.Reason)
	}
	// DRBD 9 writes it in its own way.
	s := Status{
		Resource: "r0", Version: "9.2.14", Configured: true, Role: "Secondary", Volumes: []Disk{{}},
		Peers: []Peer{{Name: "n2", Connection: "StandAlone"}},
	}
	h.put("/dev/kmsg", "1,9,88,-;drbd r0/0 drbd0 n2: Split-Brain detected but unresolved, dropping connection!\n", 0o644)
	if got, _ := h.kernel().splitBrainProblem(&s); !strings.Contains(got.Fix, "haven drbd resync r0 NODE") {
		t.Errorf("got %s", got)
	}
}

func TestCopyState(t *testing.T) {
	for _, c := range []struct {
		recording string
		want      agents.CopyState
	}{
		{"proc/connected", agents.CopyState{PeerUpToDate: true, Detail: "r0: Primary, UpToDate; n2: Secondary, UpToDate"}},
		{"proc/secondary", agents.CopyState{PeerUpToDate: true, Detail: "r0: Secondary, UpToDate; n2: Secondary, UpToDate"}},
		{"proc/source", agents.CopyState{Sole: "r0: this node has the only up-to-date data: n2 is still resyncing: 34.5 %, 1044 KiB/s, 42s left",
			Detail: "r0: Primary, UpToDate; n2: Secondary, Inconsistent, resyncing to the peer: 34.5 %, 1044 KiB/s, 42s left"}},
		{"proc/alone", agents.CopyState{Sole: "r0: this node has the only up-to-date data: n2 is not connected (WFConnection), its data is falling behind",
			Detail: "r0: Primary, UpToDate; n2: WFConnection"}},
		{"proc/consistent", agents.CopyState{Rank: 1, Detail: "r0: Secondary, Consistent; n2: WFConnection"}},
		{"proc/down", agents.CopyState{Rank: 1, Detail: "r0: down"}},
		{"", agents.CopyState{Rank: 1, Detail: "r0: down, DRBD's kernel module is not loaded"}},
	} {
		h := newHost(t, c.recording)
		if got := h.agent().CopyState(t.Context(), h.call()); got != c.want {
			t.Errorf("%s:\n got %+v\nwant %+v", c.recording, got, c.want)
		}
	}
	h := newHost(t, "proc/secondary")
	os.Remove(filepath.Join(h.root, "/usr/sbin/drbdadm"))
	if got := h.agent().CopyState(t.Context(), h.call()); !strings.Contains(got.Unfit, "install drbd-utils") {
		t.Errorf("without programs: %+v", got)
	}
	h = newHost(t, "proc/target")
	if got := h.agent().CopyState(t.Context(), h.call()); !strings.Contains(got.Unfit, "9.9 %") || got.Sole != "" {
		t.Errorf("a target: %+v", got)
	}
}

func TestDefinition(t *testing.T) {
	for _, c := range []struct {
		args   []string
		params map[string]string
		wrong  string
		name   string
	}{
		{args: []string{"r0"}, name: "r0"},
		{},
		{args: []string{"all"}},
		{params: map[string]string{"resource": "r1", "connect_wait": "2s"}, name: "r1"},
		{args: []string{"r0", "r1"}, wrong: "write drbddisk::r0 for each"},
		{args: []string{""}, wrong: "is empty"},
		{args: []string{"-h"}, wrong: "not a valid DRBD resource name"},
		{args: []string{"r0"}, params: map[string]string{"resource": "r1"}, wrong: "given both"},
		{params: map[string]string{"connect_wait": "soon"}, wrong: "expected a duration such as 5s"},
		{params: map[string]string{"res": "r1"}, wrong: "unknown parameter; known: resource, connect_wait"},
	} {
		r := config.Resource{Args: c.args, Params: c.params}
		err := new(Agent).Check(r)
		if c.wrong == "" && err != nil || c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)) {
			t.Errorf("%+v: %v, want %q", r, err, c.wrong)
		}
		if got := Resource(r); c.wrong == "" && got != c.name {
			t.Errorf("%+v: resource %q, want %q", r, got, c.name)
		}
	}
}

// TestAddressWasAway: DRBD 8 gives its connection up for ever when its address is away for a
// moment. It is reconnected, Primary or not, once the address is back; a resource
// disconnected by hand is not.
func TestAddressWasAway(t *testing.T) {
	if _, err := network.Shared(); err != nil { // here, because a bubble would wait for its goroutine
		t.Fatal(err)
	}
	const lost = `6,412,8812345,-;drbd r0: conn( NetworkFailure -> Unconnected )
6,413,8812346,-;drbd r0: conn( Unconnected -> WFConnection )
3,414,8812399,-;drbd r0: bind before connect failed, err = -99
6,415,8812401,-;drbd r0: conn( WFConnection -> Disconnecting )
6,416,8812402,-;drbd r0: conn( Disconnecting -> StandAlone )
`
	for _, c := range []struct {
		name, address, log string
		asks               []string
	}{
		{name: "it is back", address: "127.0.0.1", log: lost, asks: []string{"drbdadm connect r0"}},
		{name: "it is still away", address: "192.0.2.1", log: lost},
		{name: "disconnected since", address: "127.0.0.1",
			log: lost + "6,420,9812346,-;drbd r0: conn( Unconnected -> WFConnection )\n6,421,9812346,-;drbd r0: conn( WFConnection -> Disconnecting )\n"},
		{name: "a split brain since", address: "127.0.0.1",
			log: lost + "1,420,9812346,-;block drbd0: Split-Brain detected but unresolved, dropping connection!\n"},
		{name: "another resource", address: "127.0.0.1", log: strings.ReplaceAll(lost, "r0", "r1")},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHost(t, "proc/standalone")
			name, _ := os.Hostname()
			h.put("/etc/drbd.conf", strings.NewReplacer("HOST", name, "10.77.1.11", c.address).Replace(pairConf), 0o644)
			h.put("/dev/kmsg", c.log, 0o644)
			h.do = func(string) process.Output { return process.Output{} }
			if r, _ := h.operate(h.agent().Monitor, 10*time.Second); r.Outcome != agents.Soft {
				t.Errorf("monitor: %s: %s", r.Outcome, r.Reason)
			}
			if err := h.agent().Standby(t.Context(), h.call()); err != nil {
				t.Error(err)
			}
			if want := slices.Concat(c.asks, c.asks); !slices.Equal(h.asks, want) {
				t.Errorf("did %q, want %q", h.asks, want)
			}
		})
	}
}

// TestOutOfSync: the findings of drbdadm verify are reported, and the backlog of a resync is not mistaken for them.
func TestOutOfSync(t *testing.T) {
	for recording, want := range map[string]bool{"connected": true, "secondary": true, "alone": false, "detached": false} {
		h := newHost(t, "")
		h.put("/proc/drbd", strings.Replace(recorded(t, "proc/"+recording), "oos:", "oos:4", 1), 0o644)
		all, err := h.kernel().Status(t.Context(), "r0")
		if err != nil {
			t.Fatal(err)
		}
		problems := fmt.Sprint(h.kernel().Problems(&all[0]))
		for _, text := range []string{problems, all[0].String()} {
			if strings.Contains(text, "KiB out of sync") != want {
				t.Errorf("%s: %s", recording, text)
			}
		}
	}
}

package drbd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
)

// The recordings are from drbd-utils 9.22 on n1. The policy and the handler were set only in the section common.
func TestRecordedDumps(t *testing.T) {
	for _, name := range []string{"conf/dump-8.4.txt", "conf/dump-9.txt"} {
		c := parseDump(recorded(t, name))
		r, _ := c.Resource("r0")
		layout, _ := r.Layout("n1")
		got := fmt.Sprintln(r.position(), r.Fencing(), asksHaven(&r), r.ignored, layout)
		want := "/etc/drbd.d/r0.res:1 resource-and-stonith true false {[0] 10.0.0.11:7788 [/dev/a] []}\n"
		if got != want {
			t.Errorf("%s: got %s want %s", name, got, want)
		}
		r, _ = c.Resource("r1")
		layout, _ = r.Layout("a")
		if !r.ignored || fmt.Sprint(layout.Minors, layout.Disks) != "[1 2] [/dev/c /dev/d]" {
			t.Errorf("%s: the resource of other hosts has %v, and is ignored: %v", name, layout, r.ignored)
		}
	}
}

func TestDrbdadmRunsOnlyAfterAChange(t *testing.T) {
	h := newHost(t, "proc/connected")
	for _, change := range [][2]string{
		{"/etc/drbd.conf", good + `include "drbd.d/*.res";`},
		{"/etc/drbd.d/new.res", `include "/srv/more"; include "../drbd.conf";`},
		{"/srv/more", "# one"},
		{"/srv/more", "# two"},
		{"/proc/sys/kernel/hostname", "n1"},
	} {
		h.dumps = 0
		h.put(change[0], change[1], 0o644)
		for range 3 {
			h.agent().CopyState(t.Context(), h.call())
		}
		if h.dumps != 1 {
			t.Errorf("after %q drbdadm ran %d times", change, h.dumps)
		}
	}
}

func TestHandlerObstacles(t *testing.T) {
	for want, damage := range map[string]func(*host){
		"drbdadm rejects its configuration at /etc/drbd.d/r1.res:2": func(h *host) {
			h.put("/etc/drbd.conf", "mistake", 0o644)
			h.unreadable = true
		},
		`usermode_helper is "/bin/true"`:           func(h *host) { h.put(helperParameter, "/bin/true\n", 0o644) },
		`usermode_helper is "/usr/sbin/drbdadm\n"`: func(h *host) { h.put(helperParameter, "/usr/sbin/drbdadm\n\n", 0o644) },
		"/opt/haven is not executable": func(h *host) {
			h.put("/opt/haven", "", 0o644)
			h.put("/etc/drbd.conf", strings.ReplaceAll(good, "/usr/bin", "/opt"), 0o644)
		},
	} {
		h := newHost(t, "proc/secondary")
		h.put("/etc/drbd.conf", good, 0o644)
		h.put(helperParameter, "/usr/sbin/drbdadm\n", 0o644)
		a := h.agent()
		changes := 0
		a.RisksChanged = func() { changes++ }
		a.CopyState(t.Context(), h.call())
		damage(h)
		a.CopyState(t.Context(), h.call())
		if state := a.CopyState(t.Context(), h.call()); changes != 1 || state.Unfit != "" || state.NeedsPeer == "" {
			t.Errorf("%s: %d changes were signalled, and the state is %+v", want, changes, state)
		}

		group := config.Group{Resources: []config.Resource{h.call().Resource}}
		found := a.Diagnose(t.Context(), agents.NewReview(pairOf("n1", "n2"), &group, 0))
		risk, _ := agents.First(found, agents.FailoverRisk)
		_, ineligible := agents.First(found, agents.MissingPrerequisite)
		if !strings.Contains(risk.Headline, want) || ineligible {
			t.Errorf("%s: found %+v", want, found)
		}

		h.answers(map[string]func() process.Output{
			"drbdsetup primary 0":   refuses(11, "0: State change failed: (-7) Refusing to be Primary while peer is not outdated"),
			"drbdsetup secondary 0": h.becomes("proc/secondary"),
		})
		h.record("proc/waiting")
		if report, _ := h.operate(a.Start, time.Minute); report.Outcome != agents.Failed || !strings.Contains(report.Cause, want) {
			t.Errorf("%s: the start without the peer: %+v", want, report)
		}
		h.record("proc/connected")
		if report := a.Monitor(t.Context(), h.call()); report.Outcome != agents.Running {
			t.Errorf("%s: the owner's monitor: %+v", want, report)
		}
		if report, _ := h.operate(a.Stop, time.Minute); report.Outcome != agents.Stopped {
			t.Errorf("%s: the owner's stop: %+v", want, report)
		}
	}
}

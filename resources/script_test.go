package resources_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// TestOddScripts runs scripts as they are found in the wild.
func TestOddScripts(t *testing.T) {
	type step struct {
		action  api.Action
		outcome api.Outcome
		reason  string
	}
	for _, c := range []struct {
		name, text string
		lsb        bool
		steps      []step
	}{
		{name: "no first line",
			text: "case $1 in status) [ -e DIR/up ] && echo OK || echo not running;; start) touch DIR/up;; stop) rm DIR/up;; esac\n", steps: []step{
				{api.Probe, api.Stopped, ""}, {api.Start, api.Running, ""}, {api.Stop, api.Stopped, ""}}},
		{name: "only stdout counts", text: "#!/bin/sh\necho running >&2; exit 0\n", steps: []step{{api.Monitor, api.Stopped, ""}}},
		{name: "exit code of status does not count", text: "#!/bin/sh\necho is running; exit 3\n", steps: []step{{api.Monitor, api.Running, ""}}},
		{name: "not running", text: "#!/bin/sh\necho svc is NOT Running\n", steps: []step{{api.Monitor, api.Stopped, ""}}},
		{name: "Running", text: "#!/bin/sh\necho svc is Running\n", steps: []step{{api.Monitor, api.Running, ""}}},
		{name: "ok in small letters", text: "#!/bin/sh\necho ok\n", steps: []step{{api.Monitor, api.Stopped, ""}}},
		// The second part of seed 004: no branch for status.
		{name: "no status", text: "#!/bin/bash\ncase \"$1\" in\nstart)\necho start LVS of DirectorServer\n;;\nstop)\n" +
			"echo close LVS Directorserver\n;;\n*)\necho \"Usage: $0 {start|stop}\"\nexit 1\nesac\n", steps: []step{
			{api.Probe, api.Stopped, ""}, {api.Start, api.Unmonitored, "not monitored"},
			{api.Start, api.Unmonitored, ""}, {api.Stop, api.Stopped, ""}}},
		{name: "status that never says so", text: "#!/bin/sh\n[ $1 = status ] && echo stopped\nexit 0\n",
			steps: []step{{api.Start, api.Unmonitored, "after a successful start"}}},
		{name: "status a little late",
			text:  "#!/bin/sh\ncase $1 in start) (sleep 0.3; touch DIR/up) & ;; status) [ -e DIR/up ] && echo running || echo stopped;; esac\n",
			steps: []step{{api.Start, api.Running, ""}}},
		{name: "stop that lies", text: "#!/bin/sh\n[ $1 = status ] && echo running\nexit 0\n", steps: []step{{api.Stop, api.Failed, "still reports running"}}},
		{name: "stop that fails", text: "#!/bin/sh\necho one; echo two; echo three; echo cannot umount >&2\nexit 1\n",
			steps: []step{{api.Stop, api.Failed, "exit code 1: two | three | cannot umount"}}},
		{name: "killed by a signal", text: "#!/bin/sh\nkill -9 $$\n",
			steps: []step{{api.Monitor, api.Failed, "exit code 137"}, {api.Stop, api.Failed, "exit code 137"}}},
		{name: "missing interpreter", text: "#!/no/such/shell\n", steps: []step{
			{api.Probe, api.Unable, "the interpreter in its #! line is missing"},
			{api.Start, api.Unable, "/no/such/shell"}, {api.Stop, api.Unable, ""}, {api.Monitor, api.Unable, ""}}},
		{name: "carriage returns", text: "#!/bin/sh\r\nexit 0\r\n", steps: []step{{api.Probe, api.Unable, "has DOS line endings"}}},
		{name: "noisy", text: "#!/bin/sh\ni=0; while [ $i -lt 20000 ]; do echo a line of noise number $i; i=$((i+1)); done; echo the last word; exit 9\n",
			steps: []step{
				{api.Start, api.Failed, "the last word"}, {api.Stop, api.Failed, "the last word"}}},
		{name: "keeps its output open", text: "#!/bin/sh\n[ $1 = stop ] && { sleep 0.2 & }\nexit 0\n", steps: []step{{api.Stop, api.Stopped, ""}}},

		{name: "lsb running", lsb: true, text: "#!/bin/sh\necho whatever; exit 0\n",
			steps: []step{{api.Monitor, api.Running, ""}, {api.Start, api.Running, ""}, {api.Stop, api.Failed, "still reports running"}}},
		{name: "lsb stopped", lsb: true, text: "#!/bin/sh\necho running; exit 3\n", steps: []step{{api.Monitor, api.Stopped, ""}}},
		{name: "lsb crashed", lsb: true, text: "#!/bin/sh\necho dead; exit 1\n", steps: []step{{api.Monitor, api.Stopped, "pid file exists"}}},
		{name: "lsb unknown", lsb: true, text: "#!/bin/sh\necho who knows; exit 4\n",
			steps: []step{{api.Monitor, api.Failed, "exit code 4 (status unknown): who knows"}}},
		{name: "lsb without status", lsb: true,
			text: "#!/bin/sh\ncase $1 in start|stop) exit 0;; *) echo 'Usage: x {start|stop}'; exit 2;; esac\n", steps: []step{
				{api.Probe, api.Stopped, "no status action"}, {api.Start, api.Unmonitored, ""}, {api.Stop, api.Stopped, ""}}},
		{name: "lsb usage with exit code 0", lsb: true, text: "#!/bin/sh\ncase $1 in start|stop) ;; *) echo 'Usage: x {start|stop}';; esac\n", steps: []step{
			{api.Probe, api.Stopped, "no status action"}, {api.Start, api.Unmonitored, ""}, {api.Stop, api.Stopped, ""}}},
		{name: "lsb usage with exit code 3", lsb: true, text: "#!/bin/sh\necho Usage: x >&2; exit 3\n",
			steps: []step{{api.Probe, api.Stopped, "no status action"}}},
		{name: "lsb that tells only in words", lsb: true, text: "#!/bin/sh\necho svc is not running.\n", steps: []step{{api.Probe, api.Stopped, ""}}},
		{name: "lsb with a part that is stopped", lsb: true, text: "#!/bin/sh\necho nfsd is running; echo gssd is stopped\n",
			steps: []step{{api.Probe, api.Running, ""}}},
		// It fails from its third run on: only the start and the stop may run it.
		{name: "restarts at any action", text: "echo >>DIR/runs; echo restart nfs: OK; [ $(wc -l <DIR/runs) -le 2 ]\n", steps: []step{
			{api.Probe, api.Stopped, "no status action"}, {api.Start, api.Unmonitored, ""}, {api.Stop, api.Stopped, ""}}},
		{name: "leaves its action to another file", text: "#!/bin/sh\n: restart; echo 'echo $1: running' >DIR/lib\n. DIR/lib\n",
			steps: []step{{api.Monitor, api.Running, ""}}},
		{name: "lsb stop of what is not there", lsb: true, text: "#!/bin/sh\n[ $1 = stop ] && exit 5\nexit 3\n",
			steps: []step{{api.Stop, api.Stopped, ""}}},
		// A node without the program: everything is answered with 0, and none of it is true.
		{name: "lsb that does nothing without its program", lsb: true,
			text: "#!/bin/sh\nDAEMON=/no/such/daemon\n[ -x \"$DAEMON\" ] || exit 0\ntouch DIR/asked\n", steps: []step{
				{api.Probe, api.Unable, "/no/such/daemon is missing"}, {api.Start, api.Unable, "line 3"},
				{api.Stop, api.Unable, ""}, {api.Monitor, api.Unable, ""}}},
		{name: "lsb that says so", lsb: true, text: "#!/bin/sh\ncommand -v nosuchdaemon || exit 5\n", steps: []step{
			{api.Probe, api.Unable, "not installed"}, {api.Start, api.Unable, "not installed"}, {api.Stop, api.Unable, ""}}},
		{name: "lsb gets the action only", lsb: true, text: "#!/bin/sh\n[ $# = 1 ] || exit 1\n[ $1 = status ] && exit 3\nexit 0\n",
			steps: []step{{api.Stop, api.Stopped, ""}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			dir := b.scripts
			if c.lsb {
				dir = b.init
			}
			r := b.put(dir, "svc", c.text)
			for _, s := range c.steps {
				res := b.want(s.outcome, s.action, r)
				if !strings.Contains(message(res), s.reason) {
					t.Errorf("%s: reason %q, want %q in it", s.action, res.Reason, s.reason)
				}
			}
			if n := strings.Count(b.log.String(), "no usable status"); n > 1 {
				t.Errorf("warned %d times", n)
			}
		})
	}
}

// TestMissingScript: a script that is not there has not failed. One on the file system of an
// earlier resource is there when that is.
func TestMissingScript(t *testing.T) {
	b := newFixture(t)
	r := config.Resource{Name: "svc", Agent: "svc"}
	for _, a := range []api.Action{api.Probe, api.Start, api.Stop, api.Monitor} {
		if res := b.want(api.Unable, a, r); !strings.Contains(message(res),
			"agent \"svc\": no such agent: it is not a native agent, and was not found in "+b.scripts) {
			t.Errorf("%s: %s", a, res.Reason)
		}
	}
	b.put(b.scripts, "svc", wellBehaved)
	if err := os.Chmod(filepath.Join(b.scripts, "svc"), 0o644); err != nil {
		t.Fatal(err)
	}
	if res := b.want(api.Unable, api.Start, r); !strings.Contains(message(res), "is not executable: chmod +x") {
		t.Error(res.Reason)
	}
	if err := os.Symlink("/shared/svc", filepath.Join(b.scripts, "other")); err != nil {
		t.Fatal(err)
	}
	r = config.Resource{Name: "other", Agent: "other"}
	earlier := []config.Resource{{Name: "srv", Agent: "Filesystem", Args: []string{"/dev/drbd0", "/shared"}}}
	for action, want := range map[api.Action]api.Outcome{api.Probe: api.Stopped, api.Start: api.Failed} {
		if res := b.do(protocol.Operation{Action: action, Resource: r, Earlier: earlier}); res.Outcome != want {
			t.Errorf("%s after a file system: %+v", action, res)
		}
	}
}

// TestUnknownParameter: a definition that this version does not take can run here no more than
// one whose program is missing.
func TestUnknownParameter(t *testing.T) {
	b := newFixture(t)
	r := b.command("comand", "sleep 1")
	for _, a := range []api.Action{api.Probe, api.Start, api.Stop} {
		if res := b.want(api.Unable, a, r); !strings.Contains(message(res), "unknown parameter") {
			t.Errorf("%s: %s", a, res.Reason)
		}
	}
}

func TestDelay(t *testing.T) {
	b := newFixture(t)
	r := config.Resource{Name: "d", Agent: "Delay", Args: []string{"0.2", "0.1"}}
	b.want(api.Stopped, api.Probe, r)
	began := time.Now()
	b.want(api.Running, api.Start, r)
	if took := time.Since(began); took < 200*time.Millisecond {
		t.Errorf("started after %s", took)
	}
	b.want(api.Running, api.Monitor, r)
	began = time.Now()
	b.want(api.Stopped, api.Stop, r)
	if took := time.Since(began); took < 100*time.Millisecond {
		t.Errorf("stopped after %s", took)
	}
	b.want(api.Stopped, api.Stop, r)
	r.Args = []string{"60"}
	res := b.do(protocol.Operation{Action: api.Start, Resource: r, Timeout: 50 * time.Millisecond})
	if res.Outcome != api.Failed || !strings.Contains(message(res), "timed out after 50ms") {
		t.Errorf("got %s (%s)", res.Outcome, res.Reason)
	}
	b.want(api.Stopped, api.Probe, r)
}

package resources_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// A status action whose answer is missing or incomplete does not say "stopped".
func TestIncompleteStatus(t *testing.T) {
	const flood = "head -c 5000000 /dev/zero"
	for _, c := range []struct {
		name, status  string
		lsb           bool
		monitor, stop api.Outcome
	}{
		{"too long", flood, false, api.Failed, api.Failed},
		{"too long, with the code of a crash", flood + "; exit 1", true, api.Failed, api.Failed},
		{"killed", "kill -9 $$", true, api.Failed, api.Failed},
		{"silently unknown", "exit 4", true, api.Failed, api.Stopped},
		{"silently without a command", "no-such-command 2>/dev/null", true, api.Failed, api.Stopped},
		{"printed by a late child", "(sleep 0.2; echo running) &", false, api.Running, api.Failed},
		{"left to a child that hangs", "sleep 2 &", false, api.Failed, api.Failed},
		{"complete in spite of a child", "echo stopped; sleep 0.5 &", false, api.Stopped, api.Stopped},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			dir := b.scripts
			if c.lsb {
				dir = b.init
			}
			r := b.put(dir, "svc", "#!/bin/sh\n[ $1 = status ] || exit 0\n"+c.status+"\n")
			b.want(c.monitor, api.Monitor, r)
			b.want(c.stop, api.Stop, r)
		})
	}
}

// The status hangs after a stop that has exited with 0. That is enough only where the service has not been active.
func TestUnverifiedStop(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", "#!/bin/sh\n[ $1 = status ] || exit 0\n[ ! -e DIR/hangs ] || exec sleep 60\necho running\n")
	stop := func(want api.Outcome) {
		t.Helper()
		if res := b.do(protocol.Operation{Action: api.Stop, Resource: r, Timeout: time.Second}); res.Outcome != want {
			t.Errorf("got %s (%s), want %s", res.Outcome, res.Reason, want)
		}
	}
	b.touch("hangs")
	stop(api.Stopped)

	if err := os.Remove(filepath.Join(b.dir, "hangs")); err != nil {
		t.Fatal(err)
	}
	b.want(api.Running, api.Monitor, r)
	b.touch("hangs")
	b.restart()
	stop(api.Failed)

	// A damaged record still shows that the service has been active.
	records, _ := filepath.Glob(filepath.Join(b.dir, "services", "*.json"))
	if len(records) != 1 {
		t.Fatalf("the records are %q", records)
	}
	if err := os.Truncate(records[0], 0); err != nil {
		t.Fatal(err)
	}
	stop(api.Failed)
}

func TestUnreadableRecordIsNoStop(t *testing.T) {
	for _, kind := range []string{"doubts", "services"} {
		b := newFixture(t)
		r := b.script("svc", withoutStatus)
		b.want(api.Unmonitored, api.Start, r)
		b.want(api.Unmonitored, api.Probe, r)
		records, _ := filepath.Glob(filepath.Join(b.dir, kind, "*.json"))
		if len(records) != 1 {
			t.Fatalf("%s: %v", kind, records)
		}
		b.want(api.Stopped, api.Stop, r)
		if err := os.Mkdir(records[0], 0o700); err != nil { // not even root can read that
			t.Fatal(err)
		}
		b.want(api.Failed, api.Probe, r)
	}
}

package resources_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/resources"
)

// withoutStatus is a script that can be started and stopped, and no more. Its stop
// fails as long as there is a file DIR/stuck.
const withoutStatus = `#!/bin/sh
case $1 in
start) echo start >>DIR/calls; [ ! -e DIR/slow ] || while :; do sleep 1; done ;;
stop) echo stop >>DIR/calls; [ ! -e DIR/stuck ] ;;
*) echo "Usage: $0 {start|stop}"; exit 1 ;;
esac
`

// restart is the end of the daemon and the start of the next.
func (b *fixture) restart(change ...func(*resources.Options)) {
	b.t.Helper()
	b.Close()
	next := b.manager(change...)
	b.t.Cleanup(next.Close)
	b.Manager = next
	if err := b.KillOrphans()(""); err != nil {
		b.t.Fatal(err)
	}
}

// A resource without a usable status counts as running from start to stop, also for the next
// daemon of this boot.
func TestWithoutStatusOutlivesTheDaemon(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", withoutStatus)
	b.want(api.Stopped, api.Probe, r)
	b.want(api.Unmonitored, api.Start, r)
	b.want(api.Unmonitored, api.Probe, r) // at the end of maintenance
	b.restart()
	b.want(api.Unmonitored, api.Probe, r)
	other := r
	other.Args = []string{"other"}
	b.want(api.Stopped, api.Probe, other) // of the same name, and never started
	b.restart(func(o *resources.Options) { o.Boot = "next-boot" })
	b.want(api.Stopped, api.Probe, r)
	b.restart()
	b.want(api.Unmonitored, api.Probe, r)
	b.want(api.Stopped, api.Stop, r)
	b.want(api.Stopped, api.Probe, r)
	b.restart()
	b.want(api.Stopped, api.Probe, r)
	if calls := strings.Join(b.lines("calls"), " "); calls != "start stop" {
		t.Errorf("the script was called for %s", calls)
	}
}

// After a failed stop the state is unknown until a stop succeeds or an
// operator confirms the cleanup.
func TestFailedStopIsNotForgotten(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", withoutStatus)
	b.want(api.Unmonitored, api.Start, r)
	b.touch("stuck")
	b.want(api.Failed, api.Stop, r)
	b.restart()
	if res := b.want(api.Failed, api.Probe, r); !strings.Contains(message(res), "last stop") {
		t.Errorf("reason: %s", res.Reason)
	}
	if res := b.do(protocol.Operation{Action: api.Probe, Resource: r, Cleaned: true}); res.Outcome != api.Stopped {
		t.Errorf("after a cleanup: %s (%s)", res.Outcome, res.Reason)
	}
	b.want(api.Stopped, api.Probe, r)
}

// A start whose daemon ended first may have done anything. A status
// of "running" settles it.
func TestStartCutShortIsNotForgotten(t *testing.T) {
	b := newFixture(t)
	r := b.script("hang", withoutStatus)
	b.touch("slow")
	cmd := exec.Command("/proc/self/exe", "-test.run=^TestDaemon$")
	cmd.Env = append(os.Environ(), "HAVEN_TEST_DAEMON="+b.dir+":"+b.scripts)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	until(t, 20*time.Second, "the start under way", func() bool { return len(b.lines("calls")) == 1 })
	cmd.Process.Kill()
	cmd.Wait()
	b.restart()
	if res := b.want(api.Failed, api.Probe, r); !strings.Contains(message(res), "last start") {
		t.Errorf("reason: %s", res.Reason)
	}
	b.script("hang", "#!/bin/sh\n[ -e DIR/gone ] || echo running\n")
	b.want(api.Running, api.Probe, r)
	b.touch("gone")
	b.want(api.Stopped, api.Probe, r)
}

func (b *fixture) touch(name string) {
	b.t.Helper()
	if err := os.WriteFile(b.dir+"/"+name, nil, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

package resources_test

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/process"
	"haven/resources"
)

// gone waits until the processes whose ids a script wrote are gone.
func (b *fixture) gone(file string, count int) {
	b.t.Helper()
	pids := b.lines(file)
	if len(pids) != count {
		b.t.Fatalf("%s holds %v, want %d process ids\n%s", file, pids, count, b.log)
	}
	for _, s := range pids {
		pid, err := strconv.Atoi(s)
		if err != nil {
			b.t.Fatal(err)
		}
		if p, err := process.Read(pid); err == nil && p.State != 'Z' {
			b.t.Errorf("%s is alive", p)
		}
	}
}

// alive counts the living processes among those a script wrote.
func (b *fixture) alive(file string) int {
	n := 0
	for _, s := range b.lines(file) {
		pid, _ := strconv.Atoi(s)
		if p, err := process.Read(pid); err == nil && p.State != 'Z' {
			n++
		}
	}
	return n
}

// stray starts processes that leave their group, their session and their
// parent or clear their environment, and ignores signals.
const stray = `#!/bin/sh
trap '' TERM HUP INT
echo $$ >> DIR/pids
sh -c 'trap "" TERM; echo $$ >> DIR/pids; while :; do sleep 1; done' &
setsid sh -c 'echo $$ >> DIR/pids; while :; do sleep 1; done' </dev/null >/dev/null 2>&1 &
( setsid sh -c 'echo $$ >> DIR/pids; while :; do sleep 1; done' & ) </dev/null >/dev/null 2>&1
( env -i sh -c 'echo $$ >> DIR/pids; while :; do sleep 1; done' & )
while [ $(wc -l < DIR/pids) -lt 5 ]; do sleep 0.01; done
`

func TestTimeoutKillsEverything(t *testing.T) {
	for _, action := range []api.Action{api.Start, api.Stop, api.Monitor, api.Probe} {
		t.Run(string(action), func(t *testing.T) {
			b := newFixture(t)
			word := string(action)
			if action == api.Monitor || action == api.Probe {
				word = "status"
			}
			r := b.script("hang", stray+`[ $1 = `+word+` ] && { echo about to hang; while :; do sleep 1; done; }
for p in $(cat DIR/pids); do [ $p = $$ ] || kill -9 $p; done; : > DIR/pids
`)
			began := time.Now()
			res := b.do(protocol.Operation{Action: action, Resource: r, Timeout: time.Second})
			if res.Outcome != api.Failed || !strings.Contains(message(res), "timed out after 1s") {
				t.Errorf("got %s (%s)", res.Outcome, res.Reason)
			}
			if took := time.Since(began); took > 10*time.Second {
				t.Errorf("took %s", took)
			}
			b.gone("pids", 5)
		})
	}
}

func TestCancel(t *testing.T) {
	b := newFixture(t)
	r := b.script("hang", stray+"while :; do sleep 1; done\n")
	id, c := b.begin(protocol.Operation{Action: api.Start, Resource: r})
	until(t, 10*time.Second, "five processes", func() bool { return len(b.lines("pids")) == 5 })
	b.Cancel(id)
	res := <-c
	if res.Outcome != api.Failed || !strings.Contains(message(res), "cancelled") {
		t.Errorf("got %s (%s)", res.Outcome, res.Reason)
	}
	b.gone("pids", 5)
}

// daemonScript starts a daemon that stays.
const daemonScript = `#!/bin/sh
case $1 in
start) setsid sh -c 'echo $$ >> DIR/pids; echo hello from the daemon; while :; do sleep 1; done' & 
       while [ ! -s DIR/pids ]; do sleep 0.01; done
       exit CODE ;;
stop) for p in $(cat DIR/pids 2>/dev/null); do kill $p; done; : > DIR/pids ;;
status) [ -s DIR/pids ] && kill -0 $(cat DIR/pids) && echo running || echo stopped ;;
esac
`

func TestStartedDaemonStays(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", strings.Replace(daemonScript, "CODE", "0", 1))
	b.want(api.Running, api.Start, r)
	b.Close() // leaves everything as it is
	if n := b.alive("pids"); n != 1 {
		t.Fatalf("%d daemons after Close, want 1", n)
	}
	next := b.manager()
	defer next.Close()
	b.Manager = next
	if err := b.KillOrphans()(""); err != nil {
		t.Fatal(err)
	}
	b.want(api.Running, api.Probe, r)
	pids := b.lines("pids")
	b.want(api.Stopped, api.Stop, r)
	pid, _ := strconv.Atoi(pids[0])
	until(t, 5*time.Second, "the daemon's end", func() bool {
		p, err := process.Read(pid)
		return err != nil || p.State == 'Z'
	})
}

func TestFailedStartLeavesNothing(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", strings.Replace(daemonScript, "CODE", "7", 1))
	res := b.want(api.Failed, api.Start, r)
	if !strings.Contains(message(res), "exit code 7") || !strings.Contains(message(res), "hello from the daemon") {
		t.Errorf("reason: %s", res.Reason)
	}
	b.gone("pids", 1)
}

// TestStopWaits checks that a stop has ended only when all it started has.
func TestStopWaits(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", `#!/bin/sh
case $1 in
stop) ( sleep 0.5; echo done > DIR/cleanup ) & ;;
esac
`)
	b.want(api.Stopped, api.Stop, r)
	if len(b.lines("cleanup")) != 1 {
		t.Error("the stop ended before its child")
	}
	r = b.script("lazy", `#!/bin/sh
[ $1 = stop ] && { sleep 60 & echo $! >> DIR/pids; }
exit 0
`)
	res := b.do(protocol.Operation{Action: api.Stop, Resource: r, Timeout: 5 * time.Second})
	if res.Outcome != api.Failed || !strings.Contains(message(res), "when the stop timed out") || !strings.Contains(message(res), "sleep") {
		t.Errorf("got %s (%s)", res.Outcome, res.Reason)
	}
	b.gone("pids", 1)
}

func TestMonitorLeavesNothing(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", `#!/bin/sh
sleep 60 &
echo $! >> DIR/pids
echo running
`)
	b.want(api.Running, api.Monitor, r)
	b.gone("pids", 1)
}

// TestPredecessor kills a daemon in the middle of a start; its successor ends
// the start before it probes.
func TestPredecessor(t *testing.T) {
	b := newFixture(t)
	b.script("hang", stray+"while :; do sleep 1; done\n")
	cmd := exec.Command("/proc/self/exe", "-test.run=^TestDaemon$")
	cmd.Env = append(os.Environ(), "HAVEN_TEST_DAEMON="+b.dir+":"+b.scripts)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	until(t, 20*time.Second, "the start under way", func() bool { return len(b.lines("pids")) == 5 })
	cmd.Process.Kill()
	cmd.Wait()
	if n := b.alive("pids"); n != 5 {
		t.Fatalf("%d processes have outlived the daemon, want 5", n)
	}
	// An unfinished operation from another boot is ignored.
	old := filepath.Join(b.dir, "operations", "old.json")
	if err := os.WriteFile(old, []byte(`{"token":"x","boot":"another-boot","processes":[{"pid":`+strconv.Itoa(os.Getpid())+`}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := b.KillOrphans()(""); err != nil {
		t.Fatal(err)
	}
	b.gone("pids", 5)
	if left, _ := os.ReadDir(filepath.Join(b.dir, "operations")); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

// TestPredecessorNotEnded: nobody waits for the end of what the previous daemon was doing, but the
// resource's next operation does; until then it does not count as stopped.
func TestPredecessorNotEnded(t *testing.T) {
	b := newFixture(t)
	r := b.script("slow", "case $1 in start) echo $$ >>DIR/pids; sleep 20; touch DIR/up;; status) [ -e DIR/up ] && echo running || echo stopped;; esac\n")
	b.begin(protocol.Operation{Action: api.Start, Resource: r})
	until(t, 20*time.Second, "the start under way", func() bool { return len(b.lines("pids")) == 1 })
	os.RemoveAll(filepath.Join(b.dir, "doubts")) // only script agents have one
	b.Manager = b.manager()
	defer b.Manager.Close()
	b.KillOrphans()
	b.want(api.Stopped, api.Probe, r)
	if b.alive("pids") != 0 {
		t.Error("stopped, and the start is still under way")
	}
}

// TestDaemon is the daemon of TestPredecessor.
func TestDaemon(t *testing.T) {
	dir, scripts, ok := strings.Cut(os.Getenv("HAVEN_TEST_DAEMON"), ":")
	if !ok {
		t.Skip("only a part of TestPredecessor")
	}
	b := &fixture{t: t, dir: dir, scripts: scripts, init: t.TempDir(), log: &logBuffer{}, results: map[uint64]chan protocol.Result{}}
	b.Manager = b.manager()
	_, c := b.begin(protocol.Operation{Action: api.Start, Resource: config.Resource{Name: "hang", Agent: "hang"}, Timeout: time.Minute})
	<-c
}

// TestGate checks that a program gets nothing of what the daemon has changed
// for itself.
func TestGate(t *testing.T) {
	signals := make(chan os.Signal, 1) // as the daemon: what it is started with may ignore these
	signal.Notify(signals, syscall.SIGINT, syscall.SIGHUP)
	defer signal.Stop(signals)
	score, err := os.ReadFile("/proc/self/oom_score_adj")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("300"), 0); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.WriteFile("/proc/self/oom_score_adj", score, 0) }()
	fd, err := unix.Open("/dev/null", unix.O_RDONLY, 0) // would be inherited
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	t.Setenv("HAVEN_SECRET", "x")

	b := newFixture(t)
	r := b.script("svc", `#!/bin/sh
exec > DIR/seen
grep -E '^Sig(Blk|Ign):' /proc/self/status
cat /proc/self/oom_score_adj
ls /proc/self/fd | tr '\n' ' '; echo
pwd
umask
env | cut -d= -f1 | sort | tr '\n' ' '
`)
	b.do(protocol.Operation{Action: api.Monitor, Resource: r})
	seen, err := os.ReadFile(filepath.Join(b.dir, "seen"))
	if err != nil {
		t.Fatal(err)
	}
	// Signals 32 and 34, which the C library keeps for itself, stay as whoever started this has set them.
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	want := `SigBlk:	0000000000000000
` + regexp.MustCompile("SigIgn:.*").FindString(string(status)) + `
0
0 1 2 3 ` + `
/
0022
HAVEN_GROUP HAVEN_OPERATION HAVEN_RESOURCE HA_CURHOST HA_DIR HOME LANG LC_ALL OCF_ROOT PATH PWD SHELL TERM `
	got := regexp.MustCompile(" (_|SHLVL|OLDPWD) ").ReplaceAllString(string(seen), " ") // some shells' own
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestTestAgent(t *testing.T) {
	b := newFixture(t)
	r := b.script("svc", wellBehaved)
	outcome, out, err := resources.TestAgent(t.Context(), b.registry(), "test", r, api.Monitor)
	if err != nil || outcome != api.Stopped || !strings.Contains(out, "svc status\nstopped\nexit code 0\n") {
		t.Errorf("got %s, %q, %v", outcome, out, err)
	}
	r = b.script("bad", "#!/bin/sh\necho it is broken >&2; exit 3\n")
	outcome, out, err = resources.TestAgent(t.Context(), b.registry(), "test", r, api.Start)
	if err == nil || outcome != api.Failed || !strings.Contains(err.Error(), "exit code 3: it is broken") || !strings.Contains(out, "it is broken") {
		t.Errorf("got %s, %q, %v", outcome, out, err)
	}
	if _, _, err := resources.TestAgent(t.Context(), b.registry(), "test", r, "dance"); err == nil {
		t.Error("an unknown action was accepted")
	}
	if _, _, err := resources.TestAgent(t.Context(), b.registry(), "test", config.Resource{Name: "x", Agent: "nosuch"}, api.Start); err == nil {
		t.Error("an unknown agent was accepted")
	}
}

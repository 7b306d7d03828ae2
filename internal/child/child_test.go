package child

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
	"haven/internal/process"
	"haven/resources"
	"haven/test/support/machine"
)

var hoard [][]byte

// misbehave does what its order says.
func misbehave(ctx context.Context, order string) (string, error) {
	if script, ok := strings.CutPrefix(order, "run "); ok {
		out, err := resources.Programs{}.Run(ctx, process.Command{Path: "/bin/sh", Args: []string{"-c", script}})
		return out.All, err
	}
	switch order {
	case "fail":
		return "", diag.Errorf("a program has failed: %s", "the secret")
	case "die":
		return "", syscall.Kill(os.Getpid(), syscall.SIGKILL)
	case "freeze":
		// A signal to the process could reach another thread, and this one might finish before it is stopped.
		runtime.LockOSThread()
		return "", unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGSTOP)
	case "babble":
		return strings.Repeat("x", maxResult), nil
	case "allocate":
		for range 4 * memoryLimit >> 20 {
			hoard = append(hoard, make([]byte, 1<<20))
		}
	}
	attributes, err := unix.SchedGetAttr(0, 0)
	score, _ := os.ReadFile("/proc/self/oom_score_adj")
	return fmt.Sprintf("niceness %d, score %s", attributes.Nice, score), err
}

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == Command {
		os.Exit(Main(os.Args[2], &Task[string, string]{Name: "test", Timeout: time.Minute, Do: misbehave}))
	}
	os.Exit(m.Run())
}

// needPriority skips the test if it runs below the priority of a child, because only root may raise a priority.
func needPriority(t *testing.T) {
	t.Helper()
	own, err := unix.SchedGetAttr(0, 0)
	if err != nil {
		t.Fatal(err)
	}
	if isLower := own.Policy == unix.SCHED_IDLE || own.Nice > niceness; isLower && os.Geteuid() != 0 {
		machine.Skip(t, machine.Privilege, "the tests run at a lower priority than a child")
	}
}

func TestFailuresOfAChildAreErrors(t *testing.T) {
	needPriority(t)
	for order, want := range map[string]string{
		"fail":     "a program has failed",
		"die":      "has failed (signal: killed)",
		"freeze":   "has not finished within 1s",
		"babble":   "has returned more than",
		"allocate": "has failed",
	} {
		task := &Task[string, string]{Name: "test", Timeout: time.Minute}
		if order == "freeze" {
			task.Timeout = time.Second
		}
		_, err := task.Run(t.Context(), order)
		if err == nil {
			t.Fatalf("%s: no error", order)
		}
		if cause := diag.Of(err).Cause; !strings.Contains(cause, want) || strings.Contains(cause, "secret") {
			t.Errorf("%s: the cause is %q, want %q", order, cause, want)
		}

		task.Timeout = time.Minute
		if got, err := task.Run(t.Context(), ""); got != "niceness 10, score 1000\n" || err != nil {
			t.Errorf("after %s: %q, %v", order, got, err)
		}
	}
}

func TestProgramsKeepTheLimitsOfTheirChild(t *testing.T) {
	needPriority(t)
	task := &Task[string, string]{Name: "test", Timeout: time.Minute}
	got, err := task.Run(t.Context(), "run echo $(nice) $(cat /proc/self/oom_score_adj)")
	if strings.TrimSpace(got) != "10 1000" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestProgramsEndWithTheirChild(t *testing.T) {
	task := &Task[string, string]{Name: "test", Timeout: time.Minute}
	variable := "LEFT_BY=" + t.TempDir()
	script := fmt.Sprintf(`exec env %s sh -c "kill -KILL $PPID; sleep 100"`, variable)
	if _, err := task.Run(t.Context(), "run "+script); err == nil {
		t.Fatal("the child has survived")
	}
	if left, err := (process.Scope{Variable: variable}).Members(); len(left) > 0 || err != nil {
		t.Errorf("still running: %v, %v", left, err)
	}
}

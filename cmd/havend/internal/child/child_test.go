package child

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
)

var hoard [][]byte

// misbehave does what its order says.
func misbehave(_ context.Context, order string) (string, error) {
	switch order {
	case "fail":
		return "", diag.Errorf("a program has failed: %s", "the secret")
	case "die":
		return "", syscall.Kill(os.Getpid(), syscall.SIGKILL)
	case "freeze":
		return "", syscall.Kill(os.Getpid(), syscall.SIGSTOP)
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

func TestFailuresOfAChildAreErrors(t *testing.T) {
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

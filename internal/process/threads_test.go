package process

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const endFirstThread = "HAVEN_TEST_END_FIRST_THREAD"

// Go runs init on the first thread, when the runtime's other threads exist already.
func init() {
	if os.Getenv(endFirstThread) != "" {
		_, _, _ = unix.Syscall(unix.SYS_EXIT, 0, 0, 0)
	}
}

func TestZombieWithLiveThreadsHasNotExited(t *testing.T) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{endFirstThread + "=1"}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cmd.Process.Kill()
	p, err := Read(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	if ended, _ := Await(t.Context(), time.Minute, func() (bool, error) { return p.IsExiting(), nil }); !ended {
		t.Fatal("the first thread has not ended")
	}

	scope := Scope{Known: []ID{p.ID}}
	if members, err := scope.Members(); p.Exited() || len(members) != 1 {
		t.Errorf("exited: %v; members: %v, %v", p.Exited(), members, err)
	}
	if left, err := scope.Kill(t.Context()); len(left) > 0 || err != nil || !p.Exited() {
		t.Errorf("after the kill: %v, %v", left, err)
	}
}

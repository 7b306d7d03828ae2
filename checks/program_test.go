package checks_test

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"haven/internal/process"
	"haven/resources"
	"haven/test/support/machine"
)

// A real program runs as the check's user, with that user's groups and home. Its
// oom_score_adj is 0, whatever the daemon's is.
func TestExecUser(t *testing.T) {
	machine.Require(t, machine.SecondUser)
	score, err := os.ReadFile("/proc/self/oom_score_adj")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("/proc/self/oom_score_adj", []byte("300"), 0); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.WriteFile("/proc/self/oom_score_adj", score, 0) }()
	out, err := (&resources.Programs{Purpose: "a check"}).Run(t.Context(), process.Command{
		Path: "/bin/sh", Args: []string{"-c", `id -un; id -Gn; echo "$HOME $USER"; cat /proc/self/oom_score_adj`}, User: "daemon",
	})
	if err != nil || out.All != "daemon\ndaemon\n/usr/sbin daemon\n0\n" {
		t.Errorf("got %q, %v", out.All, err)
	}
}

// A program does not inherit the daemon's real-time scheduling policy.
func TestExecPolicy(t *testing.T) {
	machine.Require(t, machine.Realtime)
	runtime.LockOSThread() // the policy is per thread, and this one ends with the test
	if err := unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: 1}, 0); err != nil {
		t.Fatal(err)
	}
	out, err := (&resources.Programs{Purpose: "a check"}).Run(t.Context(), process.Command{Path: "/bin/cat", Args: []string{"/proc/self/stat"}})
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(out.All)
	if nice, policy := fields[18], fields[40]; nice != "0" || policy != "0" { // proc_pid_stat(5)
		t.Errorf("nice %s, policy %s; both should be 0", nice, policy)
	}
}

package ocf_test

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/test/support/machine"
)

const stage = "HAVEN_TEST_OCF_STAGE"

// TestMain runs the tests in mount, network and process namespaces of their own,
// so that Debian's agents can mount, set addresses and start servers as on a
// machine of theirs. It takes root: a user namespace has no other users, and
// servers want to become one. Without root the tests that need it skip.
func TestMain(m *testing.M) {
	switch os.Getenv(stage) {
	case "machine":
		os.Exit(initProcess())
	case "tests":
		os.Exit(m.Run())
	}
	fuzzing := strings.Contains(strings.Join(os.Args, " "), "-test.fuzz=") // which speaks to its children by other files
	if fuzzing || machine.Probe(machine.Root) != nil {
		os.Exit(m.Run())
	}
	cmd := again("machine")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // the signal comes when this thread ends
	if err := cmd.Run(); err != nil {
		if cmd.ProcessState == nil {
			fmt.Fprintln(os.Stderr, "run the tests in new namespaces:", err)
			os.Exit(1)
		}
		os.Exit(max(cmd.ProcessState.ExitCode(), 1))
	}
}

func again(next string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), stage+"="+next)
	return cmd
}

// initProcess is the first process of the namespaces: it sets up the system,
// starts the tests and waits for every process that has lost its parent. When it
// ends the kernel ends all others.
func initProcess() int {
	err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
	if err == nil {
		err = unix.Mount("proc", "/proc", "proc", 0, "")
	}
	for _, dir := range []string{"/run", "/var/lib/nfs", "/var/log"} {
		if _, missing := os.Stat(dir); err == nil && missing == nil {
			err = unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=755")
		}
	}
	if err == nil {
		err = os.Mkdir("/run/lock", 0o1777)
	}
	lo, err2 := netlink.LinkByName("lo")
	if err == nil && err2 == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "make a machine to test on:", err)
		return 1
	}
	cmd := again("tests")
	cmd.Env = append(cmd.Environ(), stage+"=tests")
	if err := cmd.Start(); err != nil {
		fmt.Fprintln(os.Stderr, "make a machine to test on:", err)
		return 1
	}
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, 0, nil)
		switch {
		case err == unix.EINTR || err == nil && pid != cmd.Process.Pid:
			continue
		case err != nil || status.Signaled():
			return 1
		}
		return status.ExitStatus()
	}
}

// needAgents skips where Debian's agents, the programs or the namespaces are missing.
func needAgents(t *testing.T, programs ...string) {
	t.Helper()
	machine.Require(t, machine.Root, machine.SecondUser, machine.Chown)
	if os.Getenv(stage) != "tests" {
		t.Skip("a fuzz run has no namespaces")
	}
	machine.Need(t, "/usr/lib/ocf/resource.d/heartbeat/Dummy")
	machine.Need(t, programs...)
}

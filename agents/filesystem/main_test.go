package filesystem_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"haven/test/support/machine"
)

// inside means that this process has its own mount and PID namespaces,
// so a mistake here cannot kill or unmount anything on the host.
const inside = "HAVEN_TEST_MOUNTS"

func TestMain(m *testing.M) {
	help()
	os.Exit(isolated(m))
}

func isolated(m *testing.M) int {
	switch os.Getenv(inside) {
	case "yes":
		if os.Getpid() != 1 {
			return m.Run() // a worker of a fuzz test
		}
		if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
			fmt.Fprintln(os.Stderr, "mount /proc:", err)
			return 1
		}
		return m.Run()
	case "no":
		return m.Run()
	}
	if machine.Probe(machine.Namespaces) != nil {
		return m.Run()
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), inside+"=yes")
	cmd.SysProcAttr = machine.Isolation(syscall.CLONE_NEWNS | syscall.CLONE_NEWPID)
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	runtime.LockOSThread() // the signal comes when this thread ends
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit):
		return max(exit.ExitCode(), 1)
	}
	fmt.Fprintln(os.Stderr, "run the tests in new namespaces:", err)
	return 1
}

// need skips the test where nothing can be mounted.
func need(t testing.TB) {
	t.Helper()
	if os.Getenv(inside) != "yes" {
		machine.Require(t, machine.Namespaces)
		t.Fatal("the test runs outside of its namespaces")
	}
}

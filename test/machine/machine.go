// Package machine skips the tests that this machine cannot run, and records what it lacks.
// Command gotest lists these skips with their remedy, and with -complete counts them as failures.
//
// A test that does not apply here for another reason, such as one for ordinary users only,
// calls t.Skip itself.
package machine

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Attribute is the key under which a skipped test records its Lack (testing.T.Attr).
const Attribute = "lacks"

// Lack is the kind of thing that a test needs and the machine does not have.
type Lack string

const (
	// Program is a program or Debian package that `make test-deps` installs.
	Program Lack = "program"
	// Root is the real root user, not that of a user namespace.
	Root Lack = "root"
	// Kernel is a feature that the kernel lacks or forbids, such as user namespaces.
	Kernel Lack = "kernel"
)

// Skip skips the test. The reason is formatted as by fmt.Sprint.
func Skip(t testing.TB, lack Lack, reason ...any) {
	t.Helper()
	t.Attr(Attribute, string(lack))
	t.Skip(fmt.Sprint(reason...))
}

// Need skips the test unless all programs are installed. Each is a name in PATH, or a path.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			Skip(t, Program, program, " is not installed")
		}
	}
}

// NeedRoot skips the test unless it runs as root, and not as the only user of a user namespace.
func NeedRoot(t testing.TB) {
	t.Helper()
	users, _ := os.ReadFile("/proc/self/uid_map") // the first user inside, the first outside, and their number
	if f := strings.Fields(string(users)); os.Geteuid() != 0 || len(f) == 3 && f[2] == "1" {
		Skip(t, Root, "needs root")
	}
}

// Package machine lets a test declare what it needs of the machine: programs with [Need], and
// privileges or kernel features with [Require]. If something is missing, the test is skipped.
// Command gotest lists these skips with their remedy, and with -complete counts them as failures.
//
// A test that needs too much time for `make test` calls [Slow].
//
// A test that does not apply here for another reason, such as one for ordinary users only,
// calls t.Skip itself.
package machine

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
)

// Attribute is the key under which a skipped test records its Category (testing.T.Attr).
const Attribute = "missing"

// Category groups the skipped tests that have the same remedy.
type Category string

const (
	// Program means that a program or package is missing which `make -C test deps` installs.
	Program Category = "program"
	// Privilege means that the test needs root, or a capability that containers take from root.
	Privilege Category = "privilege"
	// Confined means that namespaces are forbidden; see NamespacesRemedy.
	Confined Category = "confined"
	// Kernel means that the kernel was built without a feature.
	Kernel Category = "kernel"
	// Time means that the test is a slow case, and that -short is set.
	Time Category = "time"
)

// Slow declares the test a slow case, which is skipped with -short. `make test` and `make -C test race` set that flag unless
// SLOW=1 is given, as it is by `make -C test all`. Use it for a test that takes more than about five seconds, if a quicker
// one covers the same area.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		Skip(t, Time, "a slow case; run it without -short")
	}
}

// Skip skips the test for a need that neither Need nor Require covers. The reason is formatted
// as by fmt.Sprint.
func Skip(t testing.TB, category Category, reason ...any) {
	t.Helper()
	t.Attr(Attribute, string(category))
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

// PostgreSQL returns the directory with the programs of the newest PostgreSQL server that Debian's packages
// have installed, with a slash at the end. It skips the test if there is none.
func PostgreSQL(t testing.TB) string {
	t.Helper()
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if len(servers) == 0 {
		Skip(t, Program, "postgres is not installed")
	}
	return filepath.Dir(servers[len(servers)-1]) + "/"
}

// Require skips the test unless this process can use all features.
func Require(t testing.TB, features ...Feature) {
	t.Helper()
	for _, feature := range features {
		err := Probe(feature)
		if err == nil {
			continue
		}
		t.Log(err) // not part of the reason, so that gotest lists each feature once
		Skip(t, probes[feature].category, "needs ", probes[feature].description)
	}
}

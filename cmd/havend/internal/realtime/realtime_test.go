package realtime

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"haven/test/support/machine"
)

// The niceness of an autogroup applies to a whole session, so the daemon changes it only if it is alone there.
func TestAutogroupOfOtherProgramsIsNotRaised(t *testing.T) {
	if os.Getenv("HAVEN_TEST_AUTOGROUP") != "" {
		denied := raisePriority()
		autogroup, err := os.ReadFile("/proc/self/autogroup")
		fmt.Printf("alone=%t supported=%t %s", hasOwnSession(), denied == nil && err == nil, autogroup)
		return
	}

	for _, c := range []struct {
		name, script string
		alone        bool
	}{
		{"a service", `exec "$@"`, true},
		{"the child of a script", `"$@"; true`, false},
		{"exec after another program", `sleep 600 >/dev/null 2>&1 & exec "$@"`, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			cmd := exec.Command("sh", "-c", c.script, "sh", os.Args[0], "-test.run=^TestAutogroup")
			cmd.Env = append(os.Environ(), "HAVEN_TEST_AUTOGROUP=1")
			cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
			output, err := cmd.CombinedOutput()
			if cmd.Process != nil {
				_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
			}

			out := string(output)
			if err != nil || !strings.Contains(out, fmt.Sprintf("alone=%t", c.alone)) {
				t.Fatalf("%v: %s", err, out)
			}
			want := c.alone && strings.Contains(out, "supported=true")
			if raised := strings.Contains(out, "nice -20"); raised != want {
				t.Errorf("raised: %t, want %t: %s", raised, want, out)
			}
		})
	}
}

func TestWholeExecutableIsLocked(t *testing.T) {
	err := lockExecutable()
	if errors.Is(err, syscall.ENOMEM) || errors.Is(err, syscall.EPERM) {
		machine.Skip(t, machine.Privilege, "needs a higher RLIMIT_MEMLOCK")
	}
	executable, linkErr := os.Readlink("/proc/self/exe")
	smaps, readErr := os.ReadFile("/proc/self/smaps")
	if err := errors.Join(err, linkErr, readErr); err != nil {
		t.Fatal(err)
	}

	mapping := regexp.MustCompile(regexp.QuoteMeta(executable) + `(?s)\nSize: +(\d+).*?Rss: +(\d+).*?VmFlags:([^\n]*)`)
	found := mapping.FindAllStringSubmatch(string(smaps), -1)
	if len(found) == 0 {
		t.Fatalf("no mapping of %s:\n%s", executable, smaps)
	}
	for _, m := range found {
		if m[1] != m[2] || !strings.Contains(m[3], " lo") {
			t.Errorf("%s of %s kB are resident, with the flags%s", m[2], m[1], m[3])
		}
	}
}

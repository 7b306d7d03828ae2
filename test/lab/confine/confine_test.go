package main

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"haven/test/support/machine"
)

// stageVariable tells the test binary that it is the command confine, or the confined test.
const stageVariable = "HAVEN_TEST_CONFINE"

func TestMain(m *testing.M) {
	if os.Getenv(stageVariable) == "command" {
		os.Setenv(stageVariable, "confined")
		main()
	}
	os.Exit(m.Run())
}

// The probes of package machine must notice both kinds of confinement.
func TestProbesNoticeConfinement(t *testing.T) {
	for _, profile := range []string{"docker", "ubuntu"} {
		t.Run(profile, func(t *testing.T) {
			if os.Getenv(stageVariable) == "confined" {
				checkConfined(t, profile)
				return
			}
			machine.Require(t, machine.Namespaces) // or there is nothing to take away
			cmd := exec.Command("/proc/self/exe", profile, "/proc/self/exe", "-test.v", "-test.run="+t.Name())
			cmd.Env = append(os.Environ(), stageVariable+"=command")
			out, err := cmd.CombinedOutput()
			if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

func checkConfined(t *testing.T, profile string) {
	for _, feature := range []machine.Feature{machine.Namespaces, machine.Root, machine.LoopDevices} {
		if machine.Probe(feature) == nil {
			t.Errorf("the feature %s is available", feature)
		}
	}
	cmd := exec.Command("/bin/sh", "-c", "true")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER}
	if profile == "docker" && cmd.Run() == nil {
		t.Error("a user namespace can be created")
	}
}

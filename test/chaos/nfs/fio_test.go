package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"haven/test/support/machine"
)

// runFio runs a command at full speed, and without direct I/O, which a tmpfs may lack.
func runFio(command string) error {
	command = strings.NewReplacer("--rate_iops=,6", "", "--direct=1", "").Replace(command)
	if out, err := exec.Command("sh", "-c", command).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", command, err, out)
	}
	return nil
}

func TestFioFindsALostOverwrite(t *testing.T) {
	machine.Need(t, "fio")
	prefix := filepath.Join(t.TempDir(), "fio")
	if err := runFio(fioPass(prefix, 0)); err != nil {
		t.Fatal(err)
	}
	old, err := os.ReadFile(prefix + "-0")
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{fioPass(prefix, 1), fioPass(prefix, 2), fioVerify(prefix, 3)} {
		if err := runFio(command); err != nil {
			t.Fatal(err)
		}
	}

	content, err := os.ReadFile(prefix + "-0")
	if err != nil {
		t.Fatal(err)
	}
	copy(content, old[:len(old)/fioBlocks])
	if err := os.WriteFile(prefix+"-0", content, 0o644); err != nil {
		t.Fatal(err)
	}
	if runFio(fioVerify(prefix, 3)) == nil {
		t.Error("fio has accepted a block of the previous pass")
	}
}

func TestEachFileIsVerifiedOnce(t *testing.T) {
	for passes, files := range map[int]int{1: 1, 2: 1, 3: 2, 2*fioFiles + 1: fioFiles, 5 * fioFiles: fioFiles} {
		command := fioVerify("f", passes)
		if strings.Count(command, "--name") != files || !strings.HasSuffix(command, fioJob("f", passes-1)) {
			t.Errorf("after %d passes: %s", passes, command)
		}
	}
}

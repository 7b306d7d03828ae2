package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"haven/test/lab"
	"haven/test/lab/testcluster"
)

// programs are the binaries under test.
var programs testcluster.Programs

func TestMain(m *testing.M) {
	if os.Getenv(proxyVariable) != "" {
		os.Exit(proxy())
	}
	lab.Main(func() int {
		dir := os.Getenv("HAVEN_E2E_PROGRAMS")
		if dir == "" {
			var err error
			if dir, err = os.MkdirTemp("", "e2e"); err != nil {
				fmt.Fprintln(os.Stderr, err)
				return 1
			}
			defer os.RemoveAll(dir)
			build := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-o", dir+"/") // as make build, to share its cache
			if os.Getenv("HAVEN_E2E_RACE") != "" {
				build.Args = append(build.Args, "-race")
				build.Env = append(os.Environ(), "CGO_ENABLED=1")
			}
			build.Args = append(build.Args, "haven/cmd/havend", "haven/cmd/haven")
			build.Stdout, build.Stderr = os.Stderr, os.Stderr
			if err := build.Run(); err != nil {
				fmt.Fprintln(os.Stderr, "build the programs:", err)
				return 1
			}
		}
		var err error
		if programs, err = testcluster.Find(filepath.Join(dir, "havend"), filepath.Join(dir, "haven")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return m.Run()
	})
}

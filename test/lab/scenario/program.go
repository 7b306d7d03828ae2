package scenario

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// programDir is where the lab's own programs are on every host.
const programDir = "/usr/local/bin/"

// buildTimeout is how long one program may take to build.
const buildTimeout = 10 * time.Minute

// Program is a Go program of this repository that a scenario wants on its hosts.
type Program struct {
	Package string // its directory in the module: test/lab/traffic
	Test    bool   // build its test binary
}

// parseProgram parses a name such as test/lab/traffic or agents/ipvs/director/ipvs.test.
func parseProgram(word string) (Program, bool) {
	dir, isTest := strings.CutSuffix(word, ".test")
	valid := filepath.IsLocal(dir) && dir == path.Clean(dir) && dir != "."
	return Program{Package: dir, Test: isTest}, valid
}

// Name returns the file name on the hosts: traffic, or ipvs.test.
func (p Program) Name() string {
	name := path.Base(p.Package)
	if p.Test {
		name += ".test"
	}
	return name
}

// Build builds the scenario's programs statically, from the module in the
// working directory, and caches them. Play calls it too.
func (p *Player) Build(ctx context.Context, s *Scenario) error {
	for _, program := range s.Programs {
		if p.built[program] != nil {
			continue
		}
		content, err := program.build(ctx)
		if err != nil {
			return err
		}
		if p.built == nil {
			p.built = map[Program][]byte{}
		}
		p.built[program] = content
	}
	return nil
}

func (p Program) build(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, buildTimeout)
	defer cancel()
	dir, err := os.MkdirTemp("", "haven-program")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)

	file := filepath.Join(dir, "program")
	args := []string{"build"}
	if p.Test {
		args = []string{"test", "-c"}
	}
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return nil, fmt.Errorf("build %s for the hosts: find the repository: %w", p.Package, err)
	}
	flags := []string{"-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", file}
	cmd := exec.CommandContext(ctx, "go", append(args, flags...)...)
	cmd.Dir = filepath.Join(strings.TrimSpace(string(root)), p.Package) // it may be a module of its own
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.WaitDelay = time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build %s for the hosts: go %s: %w\n%s", p.Package, strings.Join(args, " "), err, out)
	}
	content, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("build %s for the hosts: it has no program (is it a package main, has it tests?): %w", p.Package, err)
	}
	return content, nil
}

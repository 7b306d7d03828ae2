package layout

import (
	"errors"
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/agents"
	"haven/agents/standard"
	"haven/config"
	"haven/fencing"
	"haven/internal/process"
	"haven/problem"
	"haven/resources"
	"haven/test/support/machine"
)

// mentioned returns the names that the product may recommend, with a file that has each: those within a message,
// and those that a map gives as a replacement. A list without other words is no message.
func mentioned(t *testing.T, name *regexp.Regexp) map[string]string {
	found := map[string]string{}
	for _, f := range productFiles(t) {
		ast.Inspect(f.tree, func(n ast.Node) bool {
			text := stringOf(n)
			if strings.TrimSpace(name.ReplaceAllString(text, "")) == "" {
				text = ""
			}
			if pair, ok := n.(*ast.KeyValueExpr); ok {
				text = stringOf(pair.Value)
			}
			for _, agent := range name.FindAllString(text, -1) {
				found[agent] = f.path
			}
			return true
		})
	}
	if len(found) < 5 {
		t.Fatalf("only %v are mentioned", found)
	}
	return found
}

func TestAdviceNamesNoRefusedFenceAgent(t *testing.T) {
	machine.Need(t, "/usr/sbin/fence_scsi")
	programs := fencing.Programs{Runner: resources.Programs{}}
	isRefused := func(agent string) bool {
		c := &config.Cluster{Fencing: []config.FenceDevice{{Name: "device", Agent: agent, Action: config.FenceOff}}}
		errs, _ := programs.Check(t.Context(), c, func(path ...string) problem.Place { return problem.Place{File: path[len(path)-1]} })
		return slices.ContainsFunc(errs, func(p problem.Problem) bool { return p.File == "agent" })
	}
	if !isRefused("fence_scsi") {
		t.Fatal("the test cannot see a refusal")
	}
	for agent, file := range mentioned(t, regexp.MustCompile(`\bfence_\w+`)) {
		if process.Find(agent) != "" && isRefused(agent) {
			t.Errorf("%s mentions %s, which verify refuses", file, agent)
		}
	}
}

var ocfName = regexp.MustCompile(`\bocf:[a-z]+:[\w-]+`)

// isRefusal reports whether installing the agent would not help.
func isRefusal(err error) bool { return err != nil && !errors.Is(err, agents.ErrNotFound) }

func TestAdviceNamesNoRefusedResourceAgent(t *testing.T) {
	registry := standard.New(standard.Options{OCFRoot: t.TempDir()})
	for agent, file := range mentioned(t, ocfName) {
		if _, err := registry.Find(agent); isRefusal(err) {
			t.Errorf("%s mentions %s, which verify refuses", file, agent)
		}
	}
}

// A refused agent is not suggested for a name that is nearly its own, even if it is installed.
func TestNoRefusedAgentIsSuggested(t *testing.T) {
	dir := t.TempDir()
	provider := filepath.Join(dir, "resource.d/heartbeat")
	if err := errors.Join(os.MkdirAll(provider, 0o755), os.WriteFile(provider+"/galera", nil, 0o755)); err != nil {
		t.Fatal(err)
	}
	registry := standard.New(standard.Options{OCFRoot: dir, InitDir: dir, SystemdRoot: dir, ResourceDirs: []string{dir}})
	for _, typed := range []string{"galera", "Galera", "ocf:galera", "ocf:other:galera", "ocf:heartbeat:galer"} {
		_, err := registry.Info(typed)
		if err == nil || strings.Contains(err.Error(), "ocf:heartbeat:galera") {
			t.Errorf("%s: %v", typed, err)
		}
	}
}

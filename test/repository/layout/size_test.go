package layout

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/test/support/machine"
)

// havend locks its whole executable in memory, so all that it links is resident on every node.

func TestDaemonLinksOnlyListedModules(t *testing.T) {
	const list = "testdata/havend-modules.txt"
	listed, err := os.ReadFile(list)
	if err != nil {
		t.Fatal(err)
	}
	const foreignModule = "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}"
	linked, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", foreignModule, root+"/cmd/havend").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, module := range slices.Compact(slices.Sorted(strings.FieldsSeq(string(linked)))) {
		if !slices.Contains(strings.Fields(string(listed)), module) {
			t.Errorf("havend links %s: if that is worth its memory, add it to %s", module, list)
		}
	}
}

func TestDaemonStaysSmall(t *testing.T) {
	machine.Slow(t)
	const maxBytes = 35_500_000
	program := filepath.Join(t.TempDir(), "havend")
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w -dumpdep", "-o", program, root+"/cmd/havend")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOARCH=amd64")
	references, err := build.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %.2000s", err, references)
	}
	for line := range bytes.Lines(references) {
		if bytes.Contains(line, []byte("<ReflectMethod>")) {
			t.Fatalf("the linker must keep all exported methods, because this finds methods by reflection, as templates do: %s", line)
		}
	}
	info, err := os.Stat(program)
	if err != nil {
		t.Fatal(err)
	}
	if info.Size() > maxBytes {
		t.Errorf("havend has %d bytes, and %d are allowed", info.Size(), maxBytes)
	}
}

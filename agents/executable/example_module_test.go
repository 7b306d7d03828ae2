package executable

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// linked is all of Haven, and of other modules, that an outside agent may link.
var linked = []string{
	"example.com/nftables", "golang.org/x/sys/unix",
	"haven/agents", "haven/agents/executable", "haven/config", "haven/internal/tomltext", "haven/problem",
	"haven/internal/blockdev", "haven/internal/diag", "haven/internal/filewatch", "haven/internal/phrase",
	"haven/internal/process", "haven/internal/safefile",
	// Package config decodes the files of users with these.
	"haven/internal/usertext", "golang.org/x/text/encoding", "golang.org/x/text/encoding/internal",
	"golang.org/x/text/encoding/internal/identifier", "golang.org/x/text/encoding/unicode",
	"golang.org/x/text/internal/utf8internal", "golang.org/x/text/runes", "golang.org/x/text/transform",
}

// TestExampleBuildsOutside follows docs/reference/agents.md. Go itself keeps the module from internal packages.
func TestExampleBuildsOutside(t *testing.T) {
	dir := t.TempDir()
	repository, err := filepath.Abs("../..")
	if err == nil {
		err = os.Symlink(repository, filepath.Join(dir, "haven"))
	}
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `
		cp -r haven/agents/examples/nftables myagent
		cd myagent
		go mod edit -replace haven=../haven
		CGO_ENABLED=0 go build -o nftables
		go list -deps -f '{{if not .Standard}}{{.ImportPath}}{{end}}'`)
	cmd.Dir = dir
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq(string(out)) {
		if !slices.Contains(linked, name) {
			t.Errorf("the example links %s", name)
		}
	}

	program, err := elf.Open(filepath.Join(dir, "myagent/nftables"))
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	if program.Section(".interp") != nil {
		t.Error("the example is not static")
	}
}

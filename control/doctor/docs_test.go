package doctor

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// TestDocs: the manual has a row for every check.
func TestDocs(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/commands.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(slices.Collect(maps.Keys(declared)), notAdoptable) {
		if !strings.Contains(string(text), "\n| "+string(name)+" | ") {
			t.Errorf("docs/reference/commands.md has no row for the check %s", name)
		}
	}
}

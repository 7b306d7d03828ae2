package pinned

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Some names are in no list, only in the code that uses them. Other programs, or the next daemon, rely on them.
func TestPinnedNames(t *testing.T) {
	patterns := map[string]*regexp.Regexp{
		"environment": regexp.MustCompile(`"(HAVEN_\w+)[="]`),
		"API":         regexp.MustCompile(`"((?:GET |POST )/[^"]+|/v1/\w+)"[,:]`),
		"parameter":   regexp.MustCompile(`\.FormValue\("(\w+)"\)`),
		"file":        regexp.MustCompile(`(?:filepath\.Join\([\w.]*(?:\.Dir|[rR]unDir|[sS]tateDir),|const (?:FileName|RemovedFile) =) "([^"]+)"`),
		"secret":      regexp.MustCompile(`\.(?:Secret|ExportKeyingMaterial)\("([^"]+)"`),
	}
	// Only the restart helper of 0.6.0 uses this lock, to wait for an earlier helper of that version.
	today := []string{"file renewal.lock"}
	err := filepath.WalkDir(moduleRoot(t), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && slices.Contains([]string{".git", "test", "testdata", "scripts"}, d.Name()) {
			return filepath.SkipDir
		}
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			text := string(Read(t, path))
			for kind, pattern := range patterns {
				for _, m := range pattern.FindAllStringSubmatch(text, -1) {
					today = append(today, kind+" "+m[1])
				}
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	Lines(t, "names.txt", today)
}

func TestLostConstants(t *testing.T) {
	before := []string{"A=1", "B=2"}
	for now, lost := range map[string]int{"A=1 B=2 C=3": 0, "A=1 Renamed=2": 0, "A=1": 1, "A=2 B=1": 2, "A=1 Inserted=2 B=3": 1} {
		if got := lostConstants(before, strings.Fields(now)); len(got) != lost {
			t.Errorf("with %s: %q are lost", now, got)
		}
	}
}

package ocf

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestActiveVolumesAreThoseOfOneGroup(t *testing.T) {
	sys := t.TempDir()
	for device, name := range map[string]string{"dm-0": "san-data", "dm-1": "san--b-data", "dm-2": "sanity-root", "dm-3": "san-log--1"} {
		dir := filepath.Join(sys, "class/block", device, "dm")
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "name"), []byte(name+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for group, want := range map[string][]string{"san": {"dm-0", "dm-3"}, "san-b": {"dm-1"}, "other": nil} {
		if got := activeVolumes(sys, group); !slices.Equal(got, want) {
			t.Errorf("%s has %v, want %v", group, got, want)
		}
	}
}

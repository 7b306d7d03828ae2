package agents

import (
	"os"
	"path/filepath"
	"testing"
)

func TestADeviceIsFencedIfAllBelowItIs(t *testing.T) {
	sys := t.TempDir()
	dirs := []string{
		"devices/sdb/sdb1/partition", "devices/sdc/sdc1/partition", "class/block/drbd0/slaves/sdd",
		"class/block/dm-0/slaves/sdb1", "class/block/dm-1/slaves/dm-0", "class/block/dm-1/slaves/drbd0",
		"class/block/dm-2/slaves/sdb1", "class/block/dm-2/slaves/sdc1",
	}
	for _, dir := range dirs {
		if err := os.MkdirAll(filepath.Join(sys, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, partition := range []string{"sdb/sdb1", "sdc/sdc1"} {
		if err := os.Symlink("../../devices/"+partition, filepath.Join(sys, "class/block", filepath.Base(partition))); err != nil {
			t.Fatal(err)
		}
	}

	for device, want := range map[string]bool{
		"sdb": true, "sdb1": true, "drbd0": true, "dm-0": true, "dm-1": true,
		"sdc1": false, "dm-2": false, "sdd": false, "loop0": false,
	} {
		if got := isFenced(sys, device, []string{"sdb", "drbd0"}); got != want {
			t.Errorf("%s is fenced: %v, want %v", device, got, want)
		}
	}
}

package vm

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestModulesMustFitTheKernel(t *testing.T) {
	dir := t.TempDir()
	if _, _, err := readModules(dir, "6.1.0-1"); err == nil {
		t.Error("an empty directory is accepted")
	}
	keys := map[string]bool{}
	for _, version := range []string{"9.1", "9.2"} {
		module := "\x00version=" + version + "\x00vermagic=6.1.0-1 SMP\x00"
		if err := os.WriteFile(filepath.Join(dir, "drbd.ko"), []byte(module), 0o644); err != nil {
			t.Fatal(err)
		}
		_, key, err := readModules(dir, "6.1.0-1")
		if err != nil || keys[key] {
			t.Errorf("version %s: key %q, %v", version, key, err)
		}
		keys[key] = true
	}
	if _, _, err := readModules(dir, "6.1.0-2"); err == nil || !strings.Contains(err.Error(), "linux-headers-6.1.0-2") {
		t.Errorf("for another kernel: %v", err)
	}
}

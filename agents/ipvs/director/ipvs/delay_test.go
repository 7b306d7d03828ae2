package ipvs

import (
	"os"
	"path/filepath"
	"testing"
)

func TestConnectionDelay(t *testing.T) {
	dir := t.TempDir()
	d := ConnectionDelay{File: filepath.Join(dir, "delay.json"), settings: dir}
	set := func(name, value string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(value), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want := func(drop, rate string) {
		t.Helper()
		for name, value := range map[string]string{"drop_packet": drop, "am_droprate": rate} {
			if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != value {
				t.Fatalf("%s is %q, not %q (%v)", name, got, value, err)
			}
		}
	}
	if _, err := d.Begin(); err == nil {
		t.Fatal("Begin succeeded without the sysctl files")
	}
	set("drop_packet", "1\n")
	set("am_droprate", "10\n")
	if err := d.ReleaseStale(); err != nil {
		t.Fatal(err)
	}
	want("1\n", "10\n")
	release, err := d.Begin()
	if err != nil {
		t.Fatal(err)
	}
	want("3", "1")
	if _, err := d.Begin(); err == nil {
		t.Fatal("a second Begin succeeded: it would save the delay's values as the originals")
	}
	release()
	want("1", "10")
	// The daemon is killed before it releases the delay.
	if _, err := d.Begin(); err != nil {
		t.Fatal(err)
	}
	if err := d.ReleaseStale(); err != nil {
		t.Fatal(err)
	}
	want("1", "10")
	if err := d.ReleaseStale(); err != nil {
		t.Fatal("ReleaseStale with nothing to restore: ", err)
	}
	// The daemon is killed while it saves the settings.
	set("delay.json", "{")
	if err := d.ReleaseStale(); err != nil {
		t.Fatal(err)
	}
	want("0", "10")
}

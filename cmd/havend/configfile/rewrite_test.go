package configfile

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// files returns the contents of the files in a directory, by name.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, e := range entries {
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		got[e.Name()] = string(b)
	}
	return got
}

func TestReplaceConfig(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "haven.toml")
	for _, step := range []struct{ text, old string }{
		{"one", ""}, {"two", "one"}, {"two", "one"}, {"three", "two"},
	} {
		_, err := replaceConfig(file, step.text, true)
		if err != nil {
			t.Fatal(err)
		}
		got := files(t, dir)
		if got["haven.toml"] != step.text || got["haven.toml.discarded"] != step.old {
			t.Errorf("after %s: %v", step.text, got)
		}
		if len(got) > 2 {
			t.Errorf("left behind: %v", got)
		}
		if step.text == "one" { // the operator changes the mode
			if st, err := os.Stat(file); err != nil || st.Mode() != 0o600 {
				t.Errorf("others may read a new file: %v, %v", st.Mode(), err)
			}
			if err := os.Chmod(file, 0o640); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, name := range []string{file, file + ".discarded"} {
		st, err := os.Stat(name)
		if err != nil || st.Mode() != 0o640 || st.Sys().(*syscall.Stat_t).Uid != uint32(os.Geteuid()) {
			t.Errorf("%s: %v, %v", name, st.Mode(), err)
		}
	}
}

func TestReplaceConfigBehindALink(t *testing.T) {
	dir, real := t.TempDir(), t.TempDir()
	link := filepath.Join(dir, "haven.toml")
	if err := os.WriteFile(real+"/office.toml", []byte("one"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(real+"/office.toml", link); err != nil {
		t.Fatal(err)
	}
	if old, err := replaceConfig(link, "two", true); err != nil || old != real+"/office.toml.discarded" {
		t.Fatal(old, err)
	}
	if to, err := os.Readlink(link); err != nil || to != real+"/office.toml" {
		t.Errorf("the link points to %s, %v", to, err)
	}
	if got := files(t, real); got["office.toml"] != "two" || got["office.toml.discarded"] != "one" {
		t.Error(got)
	}
}

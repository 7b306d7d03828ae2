package configfile

import (
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"haven/test/support/machine"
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
		checkPrivate(t, file)
	}
}

// checkPrivate checks that only this user can read a file. With an ACL, the group's bits limit all of its entries.
func checkPrivate(t *testing.T, path string) {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	if info.Mode() != 0o600 || owner != os.Geteuid() {
		t.Errorf("%s has the mode %v, and belongs to user %d", path, info.Mode(), owner)
	}
}

const otherUser = 4711

// allowOtherUser sets an ACL that lets otherUser read. kind is "access" or "default"; see acl(5).
func allowOtherUser(t *testing.T, path, kind string) error {
	const version, owner, user, group, mask, others = 2, 0x01, 0x02, 0x04, 0x10, 0x20
	entries := []struct {
		Tag, Permissions uint16
		ID               uint32
	}{{owner, 6, 0}, {user, 4, otherUser}, {group, 0, 0}, {mask, 4, 0}, {others, 0, 0}}
	acl, err := binary.Append(binary.LittleEndian.AppendUint32(nil, version), binary.LittleEndian, entries)
	if err != nil {
		return err
	}
	machine.Require(t, machine.Root) // a user namespace may not know the user
	return unix.Setxattr(path, "system.posix_acl_"+kind, acl, 0)
}

func TestNobodyElseCanReadWhatIsWritten(t *testing.T) {
	for name, expose := range map[string]func(t *testing.T, file string) error{
		"world-readable": func(_ *testing.T, file string) error { return os.Chmod(file, 0o644) },
		"group-readable": func(_ *testing.T, file string) error { return os.Chmod(file, 0o640) },
		"ACL":            func(t *testing.T, file string) error { return allowOtherUser(t, file, "access") },
		"default ACL":    func(t *testing.T, file string) error { return allowOtherUser(t, filepath.Dir(file), "default") },
		"another owner": func(t *testing.T, file string) error {
			machine.Require(t, machine.Root)
			return os.Chown(file, otherUser, otherUser)
		},
		"readable backup": func(_ *testing.T, file string) error {
			return os.WriteFile(file+backupSuffix, []byte("older"), 0o644)
		},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "haven.toml")
			if err := os.WriteFile(file, []byte("old"), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := expose(t, file); err != nil {
				t.Fatal(err)
			}
			opened, err := os.Open(file) // as by a user who keeps it open, or has a hard link
			if err != nil {
				t.Fatal(err)
			}
			defer opened.Close()

			backup, err := replaceConfig(file, "secret", true)
			if err != nil {
				t.Fatal(err)
			}
			checkPrivate(t, file)
			checkPrivate(t, backup)
			if seen, err := io.ReadAll(opened); string(seen) != "old" {
				t.Errorf("the old file has %q, %v", seen, err)
			}
		})
	}
}

func TestReplaceConfigBehindALink(t *testing.T) {
	dir, real := t.TempDir(), t.TempDir()
	link := filepath.Join(dir, "haven.toml")
	if err := os.WriteFile(real+"/office.toml", []byte("one"), 0o644); err != nil {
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
	checkPrivate(t, link)
}

package safefile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// tree makes a directory of root's, own, and one that every user can write to, open. Both have the
// same entries, and their links lead to the directory precious.
func tree(t *testing.T) string {
	top := t.TempDir()
	in := func(names ...string) string { return filepath.Join(top, filepath.Join(names...)) }
	err := errors.Join(os.Mkdir(in("precious"), 0o755), os.WriteFile(in("precious/file"), []byte("precious"), 0o600))
	for dir, mode := range map[string]os.FileMode{"own": 0o755, "open": 0o777} {
		err = errors.Join(err, os.MkdirAll(in(dir, "sub"), 0o755), os.Chmod(in(dir), mode),
			os.WriteFile(in(dir, "file"), nil, 0o644), os.WriteFile(in(dir, "sub/file"), nil, 0o644),
			os.Symlink("../precious/file", in(dir, "link")), os.Symlink(in("precious/file"), in(dir, "sub/link")),
			os.Symlink("../precious/new", in(dir, "dangling")), os.Symlink("../precious", in(dir, "parent")),
			os.Link(in("precious/file"), in(dir, "hard")), unix.Mkfifo(in(dir, "pipe"), 0o600))
	}
	err = errors.Join(err, os.Symlink("open", in("via")), os.Symlink("loop", in("loop")),
		os.WriteFile(in("own/writable"), nil, 0o600), os.Chmod(in("own/writable"), 0o666))
	if err != nil {
		t.Fatal(err)
	}
	return top
}

func TestOpen(t *testing.T) {
	top := tree(t)
	try := func(name string) error {
		f, err := Open(filepath.Join(top, name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err == nil {
			f.Close()
		}
		return err
	}
	for _, name := range []string{"link", "sub/link", "dangling", "parent/file", "parent/new", "hard", "pipe"} {
		for _, dir := range []string{"open/", "via/"} {
			if err := try(dir + name); !errors.Is(err, ErrUnsafe) {
				t.Errorf("%s: %v", dir+name, err)
			}
		}
	}
	if _, err := os.Stat(top + "/precious/new"); err == nil {
		t.Error("a file was made through a link")
	}
	for name := range strings.FieldsSeq("open/file open/new open/sub/file via/file own/link own/dangling own/parent/file own/hard") {
		if err := try(name); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, want := range map[string]error{"own/pipe": unix.ENXIO, "open/no/file": os.ErrNotExist, "own/no/file": os.ErrNotExist, "loop": unix.ELOOP} {
		if err := try(name); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}

func TestRead(t *testing.T) {
	top := tree(t)
	if b, err := Read(top+"/own/link", 8); string(b) != "precious" {
		t.Errorf("%q, %v", b, err)
	}
	for _, path := range []string{top + "/own/link", top + "/own/pipe", top + "/open/pipe", "/dev/zero"} {
		if b, err := Read(path, 7); err == nil {
			t.Errorf("%s: %q", path, b)
		}
	}
}

func TestResolve(t *testing.T) {
	top := tree(t)
	for name, want := range map[string]string{"own/parent/new": "precious/new", "via/sub/new": "open/sub/new"} {
		if real, exposed, err := Resolve(top + "/" + name); !strings.HasSuffix(real, want) || exposed != (name[0] == 'v') || err != nil {
			t.Errorf("%s: %s, %v, %v", name, real, exposed, err)
		}
	}
	if _, _, err := Resolve(top + "/open/parent/new"); !errors.Is(err, ErrUnsafe) {
		t.Error(err)
	}
}

func TestProtected(t *testing.T) {
	top := tree(t)
	cases := map[string]bool{"own/file": true, "own/link": true, "own/new": true, "own/writable": false, "open/file": false, "via/sub/file": false}
	if os.Chown(top+"/own/sub", 12345, 0) == nil { // only root can
		cases["own/sub/file"] = false
	}
	for name, want := range cases {
		if err := CheckProtected(top + "/" + name); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

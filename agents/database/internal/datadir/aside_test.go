package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

// The server's user owns the parent of the data directory, and may exchange what is in it at any moment.
func TestMoveAsideFollowsNoLink(t *testing.T) {
	dir := t.TempDir()
	in := func(names ...string) string { return filepath.Join(dir, filepath.Join(names...)) }
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"data", "etc"} {
		must(os.Mkdir(in(name), 0o700))
	}
	must(os.WriteFile(in("data", "profile"), nil, 0o600))
	from, err := openDirectory(in("data"))
	must(err)
	defer from.Close()
	to, err := makeAside(in("aside"))
	must(err)
	defer to.Close()
	must(os.Rename(in("aside"), in("away")))
	must(os.Symlink(in("etc"), in("aside")))
	must(moveEntries(t.Context(), nil, from, to, []string{"profile"}))
	if _, err := os.Stat(in("away", "profile")); err != nil {
		t.Errorf("the file has followed the link: %v", err)
	}
}

func TestTheServersUserCannotChooseANewDataDirectory(t *testing.T) {
	home := t.TempDir()
	if err := os.Chmod(home, 0o777); err != nil { // a link that only root can make is trusted
		t.Fatal(err)
	}
	link := filepath.Join(home, "data")
	target := filepath.Join(t.TempDir(), "sshd.service.d")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	plan := CopyPlan{Owner: os.Geteuid(), Group: os.Getegid()}
	plan.Add(link, 0)

	err := plan.MakeDataDirectory(link)
	if _, statErr := os.Stat(target); err == nil || statErr == nil {
		t.Errorf("the link was followed: %v", err)
	}
	if err := plan.MakeDataDirectory(target); err != nil {
		t.Errorf("a missing directory that the settings name: %v", err)
	}
	if err := plan.MakeDataDirectory(link); err != nil {
		t.Errorf("a link to the user's own directory: %v", err)
	}
}

func TestKeptFilesGoOnlyToTheOwnersDirectory(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	if err := os.Chmod(filepath.Dir(data), 0o777); err != nil { // a link that only root can make is trusted
		t.Fatal(err)
	}
	etc := t.TempDir()
	keep := []KeptFile{{Name: "passwd", Mode: 0o600, UID: os.Geteuid(), GID: os.Getegid()}}

	replaced := CopyPlan{Owner: os.Geteuid(), Keep: keep}
	replaced.Add(data, 0)
	if err := os.Symlink(etc, data); err != nil {
		t.Fatal(err)
	}
	foreign := CopyPlan{Owner: os.Geteuid() + 1, Keep: keep}
	foreign.Add(data, 0)

	for what, plan := range map[string]CopyPlan{"replaced by a link": replaced, "another user's": foreign} {
		err := plan.RestoreKept()
		written, _ := os.ReadDir(etc)
		if err == nil || len(written) > 0 {
			t.Errorf("a directory that is %s: wrote %v: %v", what, written, err)
		}
	}
}

package packagelock

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestIsInstalling(t *testing.T) {
	dir := t.TempDir()
	saved := packageLocks
	t.Cleanup(func() { packageLocks = saved })
	packageLocks = []string{dir + "/missing", dir + "/lock"}
	f, err := os.Create(dir + "/lock")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	for _, c := range []struct {
		name string
		kind int16
		want bool
	}{
		{"an installation", unix.F_WRLCK, true},
		{"a query", unix.F_RDLCK, false},
		{"the file that is left", unix.F_UNLCK, false},
	} {
		// Within one process, only the lock of an open file description conflicts as that of another process does.
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: c.kind}); err != nil {
			t.Fatal(err)
		}
		if got := IsInstalling(); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}

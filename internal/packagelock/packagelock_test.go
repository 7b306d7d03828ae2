package packagelock

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// useEmptyDatabases gives both package managers an empty directory.
func useEmptyDatabases(t *testing.T) {
	dpkg, rpm := dpkgDir, rpmDir
	t.Cleanup(func() { dpkgDir, rpmDir = dpkg, rpm })
	dpkgDir, rpmDir = t.TempDir(), t.TempDir()
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// lock locks a file until the end of the test. Within one process, only the lock of an open file description conflicts as
// that of another process does.
func lock(t *testing.T, path string, kind int16) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind}); err != nil {
		t.Fatal(err)
	}
}

func TestIsInstalling(t *testing.T) {
	for _, c := range []struct {
		name string
		kind int16
		want bool
	}{
		{"an installation", unix.F_WRLCK, true},
		{"a query", unix.F_RDLCK, false},
		{"the file that is left", unix.F_UNLCK, false},
	} {
		useEmptyDatabases(t)
		lock(t, dpkgDir+"/lock", c.kind)
		if got := IsInstalling(); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}

func stanza(name, state string) string {
	return "Package: " + name + "\nStatus: install ok " + state + "\nArchitecture: amd64\nDescription: a package\n Status: none\n\n"
}

func TestProgressOfDpkg(t *testing.T) {
	for _, c := range []struct {
		name     string
		status   string
		updates  []string
		unlocked bool
		stops    bool
	}{
		{name: "apt waits for an answer", status: stanza("site", "installed")},
		{name: "another package is being configured", updates: []string{stanza("kernel", "half-configured")}},
		{name: "the package's stop script runs", status: stanza("site", "installed"), updates: []string{stanza("site", "half-configured")},
			stops: true},
		{name: "apt is between two runs of dpkg", status: stanza("kernel", "installed") + stanza("site", "unpacked"), stops: true},
		{name: "the package has several architectures", status: stanza("library", "half-installed"), stops: true},
		{name: "the package is configured, and the next one is not", status: stanza("site", "unpacked") + stanza("kernel", "unpacked"),
			updates: []string{stanza("site", "half-configured"), stanza("site", "installed")}},
		{name: "dpkg was interrupted", status: stanza("site", "unpacked"), unlocked: true},
	} {
		useEmptyDatabases(t)
		write(t, dpkgDir+"/info/site.prerm", "deb-systemd-invoke stop nginx.service\n")
		write(t, dpkgDir+"/info/library:amd64.postinst", "invoke-rc.d nginx start\n")
		write(t, dpkgDir+"/info/kernel.postinst", "update-nginxlike\n")
		write(t, dpkgDir+"/status", c.status)
		for i, update := range c.updates {
			write(t, dpkgDir+"/updates/000"+string(rune('0'+i)), update)
		}
		if !c.unlocked {
			lock(t, dpkgDir+"/lock-frontend", unix.F_WRLCK)
		}
		if stops := MayHaveStopped("web", "nginx"); stops != c.stops {
			t.Errorf("%s: a package may have stopped nginx: %t", c.name, stops)
		}
	}
}

func TestAnyTransactionOfRPMCounts(t *testing.T) {
	useEmptyDatabases(t)
	lock(t, rpmDir+"/.rpm.lock", unix.F_WRLCK)
	if !IsInstalling() || !MayHaveStopped("nginx") {
		t.Error("the transaction has gone unnoticed")
	}
}

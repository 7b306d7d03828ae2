package configfile

import (
	"context"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config/heartbeat"
)

func wantMode(t *testing.T, path string, want fs.FileMode) {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode().Perm(); got != want {
		t.Errorf("%s has mode %04o, want %04o", path, got, want)
	}
}

func writeWithMode(t *testing.T, path, text string, mode fs.FileMode) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
}

func TestTheFileBecomesPrivateWhateverItContains(t *testing.T) {
	k := newKeptFile(t)
	for _, text := range []string{fileOne, fileOther, "password = 'not even TOML"} {
		writeWithMode(t, k.options.Path, text, 0o664)
		k.Sync(t.Context())
		wantMode(t, k.options.Path, 0o600)
	}
}

// pairNetwork is the network as n1 sees it.
type pairNetwork struct{}

func (pairNetwork) Resolve(_ context.Context, name string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr("10.0.0.1" + strings.TrimPrefix(name, "n"))}, nil
}

func (pairNetwork) Prefixes(string) ([]netip.Prefix, error) {
	return []netip.Prefix{netip.MustParsePrefix("10.0.0.11/24")}, nil
}

func TestHeartbeatsFilesBecomePrivateIfTheyHavePasswords(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	writeWithMode(t, path("ha.cf"), "node n1 n2\nbcast eth0\n"+
		"stonith_host n2 external/ipmi n1 10.0.9.1 admin sesame-1 lan\nstonith external/ipmi "+path("ipmi")+"\n", 0o644)
	writeWithMode(t, path("ipmi"), "n2 10.0.9.2 admin sesame-2 lan\n", 0o644)
	writeWithMode(t, path("haresources"), "n1 10.0.0.100\n", 0o644)
	writeWithMode(t, path("authkeys"), "auth 1\n1 sha1 example-of-a-long-secret\n", 0o600)

	loaded, err := heartbeat.Load(dir, heartbeat.Options{Node: "n1", Network: pairNetwork{}})
	if err != nil {
		t.Fatal(err)
	}
	ProtectPasswords(slog.New(slog.DiscardHandler), &loaded.Cluster, loaded.Source.Files...)
	wantMode(t, path("ha.cf"), 0o600)
	wantMode(t, path("ipmi"), 0o600)
	wantMode(t, path("haresources"), 0o644)
}

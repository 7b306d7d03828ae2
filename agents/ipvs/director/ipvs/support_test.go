package ipvs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLacks(t *testing.T) {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	put := func(path, text string) {
		t.Helper()
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	dep := "lib/modules/" + unix.ByteSliceToString(u.Release[:]) + "/modules.dep"
	if got := missingSupport(root); !strings.Contains(got, "has no IPVS") {
		t.Fatal(got)
	}
	put(dep, "kernel/net/netfilter/ipvs/ip_vs_rr.ko.xz: kernel/net/netfilter/nfnetlink.ko\n")
	if got := missingSupport(root); got == "" {
		t.Fatal("a scheduler module was taken for ip_vs")
	}
	put(dep, "kernel/net/netfilter/ipvs/ip_vs.ko.xz: kernel/net/netfilter/nf_conntrack.ko\n")
	if got := missingSupport(root); got != "" {
		t.Fatal(got)
	}
	if err := os.Remove(filepath.Join(root, dep)); err != nil {
		t.Fatal(err)
	}
	put("proc/net/ip_vs", "")
	if got := missingSupport(root); got != "" {
		t.Fatal(got)
	}
}

package ipvs

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// MissingSupport returns a message if IPVS is neither loaded nor installed as a
// module, and "" otherwise. It loads nothing.
func MissingSupport() string { return missingSupport("/") }

func missingSupport(root string) string {
	if _, err := os.Stat(filepath.Join(root, "proc/net/ip_vs")); err == nil {
		return ""
	}
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return ""
	}
	release := unix.ByteSliceToString(u.Release[:])
	modules := filepath.Join(root, "lib/modules", release)
	for _, list := range []string{"modules.dep", "modules.builtin"} {
		if b, err := os.ReadFile(filepath.Join(modules, list)); err == nil && bytes.Contains(b, []byte("/ip_vs.ko")) {
			return ""
		}
	}
	return fmt.Sprintf("the kernel of this node (%s) has no IPVS: the module ip_vs is neither loaded nor in %s; "+
		"it comes with the distribution's kernel package; in a container, load it on the host", release, modules)
}

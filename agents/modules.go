package agents

import (
	"bytes"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// KernelModuleAvailable reports whether the module lists below root contain a kernel module with this
// name or alias. It returns true if there are no lists, as in a container whose host loads
// the modules.
func KernelModuleAvailable(root, name string) bool {
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return true
	}
	known := false
	for _, list := range []string{"modules.dep", "modules.builtin", "modules.alias"} {
		b, err := os.ReadFile(filepath.Join(root, "lib/modules", unix.ByteSliceToString(u.Release[:]), list))
		if err != nil {
			continue
		}
		known = true
		if bytes.Contains(b, []byte("/"+name+".ko")) || bytes.Contains(b, []byte("alias "+name+" ")) {
			return true
		}
	}
	return !known
}

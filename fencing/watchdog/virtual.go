package watchdog

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/internal/process"
)

// isVirtual reports whether the kernel runs in a virtual machine, also from inside a container. systemd knows most
// hypervisors, and that the control domain of Xen is no guest. Without its answer, the processor's flag decides. root is
// the directory that contains /proc.
func isVirtual(root string, programs process.Runner) bool {
	ctx, cancel := context.WithTimeout(context.Background(), programTimeout)
	defer cancel()
	path := cmp.Or(process.Find("systemd-detect-virt"), "/usr/bin/systemd-detect-virt")
	out, err := programs.Run(ctx, process.Command{Path: path, Args: []string{"--vm"}, SeparateStdout: true})
	switch {
	case err == nil && out.Exit == 0:
		return true
	case err == nil && strings.TrimSpace(out.Stdout) == "none":
		return false
	}
	info, _ := os.ReadFile(filepath.Join(root, "proc/cpuinfo"))
	return slices.Contains(strings.Fields(string(info)), "hypervisor")
}

package process

import (
	"os"
	"path"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// spareTasks is the number of free tasks below which a fork may fail. The kernel reserves the first 300 PIDs.
	spareTasks = 512
	// spareControlGroupTasks is the same within the limit of a control group.
	spareControlGroupTasks = 16
	// spareMemory is what a small program maps, in bytes.
	spareMemory = 4 << 20
)

// IsNearForkLimit reports whether this process is so close to a limit on tasks or memory that CheckFork may fail. It
// starts no program. It cannot see the limits outside its container, or a user's RLIMIT_NPROC, from which root is exempt.
func IsNearForkLimit() bool {
	return lacksTasks("/") || controlGroupLacksTasks("/") || lacksMemory()
}

// lacksTasks compares the number of the machine's tasks (proc_loadavg(5)) with the kernel's limits.
func lacksTasks(root string) bool {
	load, _ := os.ReadFile(path.Join(root, "proc/loadavg")) // without the file, nothing is known
	_, rest, _ := strings.Cut(string(load), "/")
	total, _, _ := strings.Cut(rest, " ")
	tasks, err := strconv.Atoi(total)
	if err != nil {
		return false
	}
	for _, name := range []string{"pid_max", "threads-max"} {
		if limit, ok := readNumber(path.Join(root, "proc/sys/kernel", name)); ok && tasks+spareTasks > limit {
			return true
		}
	}
	return false
}

// controlGroupLacksTasks checks pids.max of this process's control group and of those above it (cgroups(7)).
func controlGroupLacksTasks(root string) bool {
	mount, group := pidsControlGroup(root)
	for {
		dir := path.Join(root, mount, group)
		if limit, isLimited := readNumber(path.Join(dir, "pids.max")); isLimited {
			if tasks, _ := readNumber(path.Join(dir, "pids.current")); tasks+spareControlGroupTasks > limit {
				return true
			}
		}
		if group == "/" {
			return false
		}
		group = path.Dir(group)
	}
}

// pidsControlGroup returns where the controller pids is usually mounted, and this process's absolute path in that
// hierarchy.
func pidsControlGroup(root string) (mount, group string) {
	memberships, _ := os.ReadFile(path.Join(root, "proc/self/cgroup")) // on error only the topmost group is checked
	for line := range strings.Lines(string(memberships)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, name, _ := strings.Cut(rest, ":")
		switch controllers {
		case "pids": // version 1
			return "sys/fs/cgroup/pids", path.Join("/", name)
		case "":
			group = name
		}
	}
	return "sys/fs/cgroup", path.Join("/", group)
}

// lacksMemory reports whether the kernel refuses more memory, as it does with vm.overcommit_memory = 2. The mapping is
// never used, so it takes no page.
func lacksMemory() bool {
	mapping, err := unix.Mmap(-1, 0, spareMemory, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return IsShortage(err)
	}
	_ = unix.Munmap(mapping) // the memory has just been mapped
	return false
}

// readNumber reads a file with one number. ok is false if the file is missing or has a word, such as "max".
func readNumber(file string) (n int, ok bool) {
	text, _ := os.ReadFile(file)
	n, err := strconv.Atoi(strings.TrimSpace(string(text)))
	return n, err == nil
}

package machine

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Feature is something that not every process may do. The user ID does not tell: root in a
// container may not mount, and root in a user namespace cannot become another user. So each
// feature has a probe that tries it. The values are the words of a scenario's "requires" line.
type Feature string

const (
	// Namespaces is creating network, mount, PID and UTS namespaces, if necessary within a user
	// namespace, and mounting and adding interfaces in them.
	Namespaces Feature = "namespaces"
	// Root is creating namespaces and mounting without a user namespace. It takes CAP_SYS_ADMIN
	// on the machine itself.
	Root Feature = "root"
	// SecondUser is running a process with another user and other groups.
	SecondUser Feature = "second-user"
	// Chown is giving a file to another user.
	Chown Feature = "chown"
	// LoopDevices is attaching a file to a loop device, and mounting that.
	LoopDevices Feature = "loop-devices"
	// HighPriority is setting a negative nice value.
	HighPriority Feature = "high-priority"
	// Realtime is running under SCHED_RR.
	Realtime Feature = "realtime"
	// RawSockets is opening raw IP sockets.
	RawSockets Feature = "raw-sockets"
)

// NamespacesRemedy lists the ways to get the feature Namespaces.
const NamespacesRemedy = "sudo, docker run --privileged, or on Ubuntu sysctl kernel.apparmor_restrict_unprivileged_userns=0"

// nobody is the user and group ID that the probes change to.
const nobody = 65534

// probe finds out whether a Feature is available.
type probe struct {
	description string // follows "needs"
	category    Category
	try         func() error // runs in a child process, and may change it
	isolated    bool         // the child gets namespaces of its own
}

var probes = map[Feature]probe{
	Namespaces:   {description: "namespaces and mounts", category: Confined, try: tryNamespaces, isolated: true},
	Root:         {description: "root with CAP_SYS_ADMIN", category: Privilege, try: tryRoot, isolated: true},
	LoopDevices:  {description: "loop devices", category: Privilege, try: tryLoopDevice, isolated: true},
	SecondUser:   {description: "a second user (CAP_SETUID)", category: Privilege, try: trySecondUser},
	Chown:        {description: "chown (CAP_CHOWN)", category: Privilege, try: tryChown},
	HighPriority: {description: "a higher priority (CAP_SYS_NICE)", category: Privilege, try: tryHighPriority},
	Realtime:     {description: "real-time scheduling (CAP_SYS_NICE)", category: Privilege, try: tryRealtime},
	RawSockets:   {description: "raw sockets (CAP_NET_RAW)", category: Privilege, try: tryRawSocket},
}

// Features returns all features, sorted.
func Features() []Feature {
	return slices.Sorted(maps.Keys(probes))
}

// InUserNamespace reports whether this process is in another user namespace than the machine's
// initial one, which maps all IDs to themselves (user_namespaces(7)).
func InUserNamespace() bool {
	text, err := os.ReadFile("/proc/self/uid_map")
	if err != nil {
		return false // a kernel without user namespaces
	}
	return !slices.Equal(strings.Fields(string(text)), []string{"0", "0", "4294967295"})
}

// tryNamespaces uses the namespaces that the child was started in. Creating them proves little:
// Ubuntu 24.04 allows that but denies all capabilities in them, and a container that masks parts
// of /proc forbids mounting a new one.
func tryNamespaces() error {
	if err := tryMount(); err != nil {
		return err
	}
	if err := netlink.LinkAdd(&netlink.Veth{Name: "v0", PeerName: "v1"}); err != nil {
		return fmt.Errorf("add a veth pair: %w", err)
	}
	return nil
}

func tryRoot() error {
	if InUserNamespace() {
		return errors.New("only root of a user namespace")
	}
	return tryMount()
}

func tryMount() error {
	if os.Getpid() != 1 {
		return errors.New("the probe has no namespaces of its own")
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	return nil
}

func tryLoopDevice() error {
	// The group "disk" may attach a loop device, but only root may mount it.
	if err := tryRoot(); err != nil {
		return err
	}
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer control.Close()

	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return fmt.Errorf("find a free loop device: %w", err)
	}
	// A container's /dev does not get the nodes of new devices.
	_, err = os.Stat(fmt.Sprintf("/dev/loop%d", number))
	return err
}

func trySecondUser() error {
	if err := syscall.Setgroups([]int{nobody}); err != nil {
		return fmt.Errorf("setgroups: %w", err)
	}
	return os.NewSyscallError("setuid", syscall.Setuid(nobody))
}

func tryChown() error {
	file, err := os.CreateTemp("", "probe")
	if err != nil {
		return err
	}
	defer file.Close()
	if err := os.Remove(file.Name()); err != nil {
		return err
	}
	return file.Chown(os.Geteuid()+1, -1)
}

func tryHighPriority() error {
	return os.NewSyscallError("setpriority", unix.Setpriority(unix.PRIO_PROCESS, 0, -20))
}

func tryRealtime() error {
	err := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_RR, Priority: 1}, 0)
	return os.NewSyscallError("sched_setattr", err)
}

func tryRawSocket() error {
	_, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_ICMP)
	return os.NewSyscallError("socket", err)
}

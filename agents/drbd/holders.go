package drbd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"haven/internal/mountinfo"

	"golang.org/x/sys/unix"
)

// major is DRBD's major device number (linux/drbd.h; Documentation/admin-guide/devices.txt).
const major = 147

// maxHolders limits the list; a few are enough to start troubleshooting.
const maxHolders = 8

// holders lists the users of the devices: mounts in any mount namespace, stacked devices
// (device mapper, md, loop, swap), and processes with an open descriptor. It reads only
// /proc and /sys, never the devices.
func (k *Kernel) holders(minors []int) []string {
	var found []string
	add := func(format string, args ...any) {
		if s := fmt.Sprintf(format, args...); !slices.Contains(found, s) && len(found) < maxHolders {
			found = append(found, s)
		}
	}
	device := map[string]string{} // 147:0 → /dev/drbd0
	for _, m := range minors {
		device[fmt.Sprintf("%d:%d", major, m)] = fmt.Sprintf("/dev/drbd%d", m)
		for _, upper := range k.stackedDevices(m) {
			add("%s", upper)
		}
	}
	if b, err := os.ReadFile(k.path("/proc/swaps")); err == nil {
		for _, d := range device {
			if strings.Contains(string(b), d+" ") || strings.Contains(string(b), d+"\t") {
				add("swap on %s", d)
			}
		}
	}

	entries, _ := os.ReadDir(k.path("/proc"))
	seen := map[string]bool{} // mount namespaces
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		dir := k.path("/proc/" + e.Name())
		if ns, err := os.Readlink(dir + "/ns/mnt"); err != nil || !seen[ns] {
			if err == nil {
				seen[ns] = true
			}
			mounts, _ := mountinfo.Read(dir + "/mountinfo") // the process may have exited
			for _, m := range mounts {
				if device[m.Dev] != "" {
					add("the mount of %s on %s", device[m.Dev], m.Point)
				}
			}
		}
		for _, d := range openDevices(dir, device) {
			comm, _ := os.ReadFile(dir + "/comm")
			add("process %d (%s) with %s open", pid, strings.TrimSpace(string(comm)), d)
		}
	}
	return found
}

// stackedDevices describes the block devices on top of the DRBD device with minor m.
func (k *Kernel) stackedDevices(m int) (found []string) {
	upper, _ := os.ReadDir(k.path(fmt.Sprintf("/sys/block/drbd%d/holders", m)))
	for _, u := range upper {
		found = append(found, fmt.Sprintf("the block device %s on /dev/drbd%d", u.Name(), m))
	}
	loops, _ := filepath.Glob(k.path("/sys/block/loop*/loop/backing_file"))
	for _, l := range loops {
		if b, err := os.ReadFile(l); err == nil && strings.TrimSpace(string(b)) == fmt.Sprintf("/dev/drbd%d", m) {
			found = append(found, fmt.Sprintf("the loop device %s", filepath.Base(filepath.Dir(filepath.Dir(l)))))
		}
	}
	return found
}

// openDevices returns the devices that a process has open. dir is its directory in /proc,
// and device maps major:minor to the paths of interest.
func openDevices(dir string, device map[string]string) (open []string) {
	fds, _ := os.ReadDir(dir + "/fd")
	for _, fd := range fds {
		// Read the link without opening the device. Device nodes outside /dev are matched by number.
		to, err := os.Readlink(dir + "/fd/" + fd.Name())
		if err != nil || !strings.HasPrefix(to, "/") {
			continue
		}
		number := to
		var st unix.Stat_t
		err = unix.Stat(dir+"/fd/"+fd.Name(), &st)
		if err == nil && st.Mode&unix.S_IFMT == unix.S_IFBLK {
			number = fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev))
		}
		for n, d := range device {
			if number == n || number == d {
				open = append(open, d)
			}
		}
	}
	return open
}

package vm

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// bootSpec describes a machine to /init. It is stored in the initramfs.
type bootSpec struct {
	Name       string          `json:"name"`
	Hosts      string          `json:"hosts"` // /etc/hosts
	Interfaces []interfaceSpec `json:"interfaces"`
	Drivers    []string        `json:"drivers"` // files below /drivers, in order
	Systemd    bool            `json:"systemd"` // as process 1; otherwise this program
	SELinux    bool            `json:"selinux"` // the root disk is a labelledImage
}

type interfaceSpec struct {
	MAC     string       `json:"mac"`
	Address netip.Prefix `json:"address"`
}

const specFile = "/spec.json"

// boot is /init in the initramfs. On success it executes the root disk's init
// and does not return.
func boot() error {
	for _, m := range []struct{ kind, dir, options string }{
		{"devtmpfs", "/dev", "mode=755"}, {"proc", "/proc", ""}, {"sysfs", "/sys", ""}, {"tmpfs", "/run", "mode=755"},
	} {
		if err := os.MkdirAll(m.dir, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(m.kind, m.dir, m.kind, unix.MS_NOSUID, m.options); err != nil && !errors.Is(err, unix.EBUSY) {
			return fmt.Errorf("mount %s: %w", m.dir, err)
		}
	}

	text, err := os.ReadFile(specFile)
	if err != nil {
		return err
	}
	var spec bootSpec
	if err := json.Unmarshal(text, &spec); err != nil {
		return fmt.Errorf("read %s: %w", specFile, err)
	}

	for _, driver := range spec.Drivers {
		if err := loadModule(filepath.Join("/drivers", driver)); err != nil {
			return err
		}
	}
	if err := unix.Sethostname([]byte(spec.Name)); err != nil {
		return fmt.Errorf("set host name: %w", err)
	}
	if err := configureNetwork(spec.Interfaces); err != nil {
		return err
	}

	const root = "/newroot"
	if err := mountRoot(root, spec); err != nil {
		return err
	}
	if err := prepareRoot(root, spec); err != nil {
		return fmt.Errorf("prepare the root disk: %w", err)
	}
	if err := installGuest(spec); err != nil {
		return err
	}
	return switchRoot(root, spec.Systemd)
}

func loadModule(file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	flags := 0
	if strings.HasSuffix(f.Name(), ".xz") { // since Debian 13
		flags = unix.MODULE_INIT_COMPRESSED_FILE
	}
	if err := unix.FinitModule(int(f.Fd()), "", flags); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("load %s: %w", file, err)
	}
	return nil
}

// configureNetwork checks that the interfaces are named in order, gives them their addresses and brings them up.
func configureNetwork(interfaces []interfaceSpec) error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		return fmt.Errorf("set lo up: %w", err)
	}
	for i, spec := range interfaces {
		mac, err := net.ParseMAC(spec.MAC)
		if err != nil {
			return err
		}
		dev, err := awaitInterface(mac)
		if err != nil {
			return err
		}
		if name := fmt.Sprintf("eth%d", i); dev.Attrs().Name != name {
			return fmt.Errorf("interface %s is called %s and should be %s", mac, dev.Attrs().Name, name)
		}
		a := spec.Address
		network := &net.IPNet{IP: a.Addr().AsSlice(), Mask: net.CIDRMask(a.Bits(), a.Addr().BitLen())}
		if err := netlink.AddrAdd(dev, &netlink.Addr{IPNet: network}); err != nil {
			return fmt.Errorf("add %s: %w", a, err)
		}
		if err := netlink.LinkSetUp(dev); err != nil {
			return fmt.Errorf("set %s up: %w", dev.Attrs().Name, err)
		}
	}
	return nil
}

// devicePollInterval is how often the guest looks for a device that the kernel has not found yet.
const devicePollInterval = 20 * time.Millisecond

func awaitInterface(mac net.HardwareAddr) (netlink.Link, error) {
	deadline := time.Now().Add(10 * time.Second)
	for {
		list, err := netlink.LinkList()
		if err != nil {
			return nil, fmt.Errorf("list interfaces: %w", err)
		}
		for _, dev := range list {
			if dev.Attrs().HardwareAddr.String() == mac.String() {
				return dev, nil
			}
		}
		if time.Now().After(deadline) {
			return nil, fmt.Errorf("there is no interface %s", mac)
		}
		time.Sleep(devicePollInterval)
	}
}

// mountRoot mounts the root disk with the kernel's modules.
func mountRoot(root string, spec bootSpec) error {
	if err := mountDisk("/dev/vda", root, 0); err != nil {
		return err
	}
	if spec.SELinux {
		return nil // it has its own modules, since the shared ones have no labels
	}
	return mountDisk("/dev/vdb", root+"/usr/lib/modules", unix.MS_RDONLY)
}

func mountDisk(device, dir string, flags uintptr) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	deadline := time.Now().Add(10 * time.Second)
	for {
		err := unix.Mount(device, dir, "ext4", flags|unix.MS_NOATIME, "")
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.ENOENT) || time.Now().After(deadline) {
			return fmt.Errorf("mount %s: %w", device, err)
		}
		time.Sleep(devicePollInterval)
	}
}

// disableService removes the link that enables a service. That of an init script becomes a stop link, or
// `systemctl disable` would fail on it (update-rc.d(8)).
func disableService(link string) error {
	dir, name := filepath.Split(link)
	if strings.HasSuffix(dir, ".d/") {
		return os.Rename(link, dir+"K"+name[1:])
	}
	return os.Remove(link)
}

// prepareRoot sets up a new root disk and disables the services that Debian's
// packages have enabled.
func prepareRoot(root string, spec bootSpec) error {
	etc := filepath.Join(root, "etc")
	mark := filepath.Join(etc, "haven-lab")
	if _, err := os.Stat(mark); err == nil {
		return nil
	}

	for _, pattern := range []string{"systemd/system/*.wants/*", "systemd/system/*.requires/*", "rc?.d/S*"} {
		links, err := filepath.Glob(filepath.Join(etc, pattern))
		if err != nil {
			return err
		}
		for _, l := range links {
			if err := disableService(l); err != nil {
				return err
			}
		}
	}

	// No /etc/hostname: systemd would drop underscores from it. Without the file
	// it keeps the name already set.
	for name, text := range map[string]string{
		"hosts": spec.Hosts, "fstab": "", "resolv.conf": "",
		// Stable across boots, unique per machine.
		"machine-id": fmt.Sprintf("%032x\n", []byte(fmt.Sprintf("%16.16s", spec.Name))),
	} {
		if err := os.WriteFile(filepath.Join(etc, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	if err := os.Remove(filepath.Join(etc, "hostname")); err != nil && !os.IsNotExist(err) {
		return err
	}
	return os.WriteFile(mark, nil, 0o644)
}

// maskedUnits are the units that are left out to speed up the boot.
var maskedUnits = []string{
	"dev-hugepages.mount", "dev-mqueue.mount", "e2scrub_reap.service", "getty.target", "kmod-static-nodes.service",
	"modprobe@configfs.service", "modprobe@dm_mod.service", "modprobe@drm.service", "modprobe@efi_pstore.service",
	"modprobe@fuse.service", "modprobe@loop.service",
	"proc-sys-fs-binfmt_misc.automount", "sys-fs-fuse-connections.mount", "sys-kernel-debug.mount", "sys-kernel-tracing.mount",
	"systemd-ask-password-console.path", "systemd-ask-password-wall.path", "systemd-binfmt.service",
	"systemd-boot-system-token.service", "systemd-hwdb-update.service", "systemd-journal-catalog-update.service",
	"systemd-journal-flush.service", "systemd-logind.service", "systemd-machine-id-commit.service", "systemd-pstore.service",
	"systemd-random-seed.service", "systemd-sysusers.service", "systemd-tmpfiles-clean.timer", "systemd-update-done.service",
	"systemd-update-utmp.service", "systemd-update-utmp-runlevel.service", "systemd-udev-settle.service",
}

// maskedGenerators have nothing to do in the lab, but systemd would start them at each boot and each reload.
var maskedGenerators = []string{
	"systemd-cryptsetup-generator", "systemd-debug-generator", "systemd-getty-generator", "systemd-gpt-auto-generator",
	"systemd-hibernate-resume-generator", "systemd-integritysetup-generator", "systemd-run-generator",
	"systemd-system-update-generator", "systemd-veritysetup-generator",
}

// installGuest puts this program into /run, which the root disk's systemd
// inherits, with a unit that starts it early.
func installGuest(spec bootSpec) error {
	if err := os.MkdirAll(guestDir, 0o755); err != nil {
		return err
	}
	if err := copyFile("/init", guestProgram); err != nil {
		return err
	}
	if !spec.Systemd {
		return nil
	}

	const units = "/run/systemd/system"
	wants := units + "/sysinit.target.wants"
	if err := os.MkdirAll(wants, 0o755); err != nil {
		return err
	}

	// Trigger udev only for the devices that units wait for. Ports, processors
	// and terminals would take half of an emulated boot.
	const trigger = `[Service]
ExecStart=
ExecStart=-udevadm trigger --type=devices --action=add --subsystem-match=block --subsystem-match=net --subsystem-match=misc
`
	if err := writeUnit(units+"/systemd-udev-trigger.service.d/lab.conf", trigger); err != nil {
		return err
	}

	const unit = `[Unit]
Description=Does what the lab asks for
DefaultDependencies=no
[Service]
ExecStart=` + guestProgram + `
KillMode=process
TasksMax=infinity
StandardOutput=null
StandardError=null
`
	if err := writeUnit(units+"/haven-lab.service", unit); err != nil {
		return err
	}
	if spec.SELinux {
		if err := writeUnit(units+"/haven-lab.service.d/selinux.conf", selinuxDropIn); err != nil {
			return err
		}
	}
	if err := os.Symlink(units+"/haven-lab.service", wants+"/haven-lab.service"); err != nil {
		return err
	}
	return errors.Join(mask(units, maskedUnits), mask("/run/systemd/system-generators", maskedGenerators))
}

// mask hides systemd's own files of these names, with links in a directory that takes precedence.
func mask(dir string, names []string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, name := range names {
		if err := os.Symlink("/dev/null", filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func writeUnit(file, text string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(text), 0o644)
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	if _, err := io.Copy(out, in); err != nil {
		out.Close()
		return err
	}
	return out.Close()
}

// switchRoot makes the mounted disk the root and executes its init.
func switchRoot(root string, systemd bool) error {
	program := guestProgram
	if systemd {
		program = "/sbin/init"
	}
	// Free the memory of the initramfs.
	_ = os.RemoveAll("/drivers")
	_ = os.Remove("/init")
	for _, dir := range []string{"/dev", "/proc", "/sys", "/run"} {
		if err := os.MkdirAll(root+dir, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(dir, root+dir, "", unix.MS_MOVE, ""); err != nil {
			return fmt.Errorf("move %s: %w", dir, err)
		}
	}

	if err := os.Chdir(root); err != nil {
		return err
	}
	if err := unix.Mount(".", "/", "", unix.MS_MOVE, ""); err != nil {
		return fmt.Errorf("move the root: %w", err)
	}
	if err := unix.Chroot("."); err != nil {
		return fmt.Errorf("change the root: %w", err)
	}
	if err := os.Chdir("/"); err != nil {
		return err
	}
	err := syscall.Exec(program, []string{program}, slices.Clone(environment))
	return fmt.Errorf("start %s: %w", program, err)
}

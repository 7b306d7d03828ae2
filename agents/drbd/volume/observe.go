package volume

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"haven/agents/drbd"
	"haven/internal/nodefile"
	"haven/internal/process"
)

// system is the real machine.
type system struct {
	kernel   *drbd.Kernel
	stateDir string
}

func (m *system) lock(ctx context.Context, resource string) (func(), error) {
	return m.kernel.Lock(ctx, resource)
}

func (m *system) observe(ctx context.Context, resource, disk string) (c Copy, err error) {
	if !exists("/etc/drbd.conf") {
		return c, errors.New("there is no /etc/drbd.conf: install drbd-utils")
	}
	c.Host, err = m.observeHost(ctx)
	if err != nil {
		return c, err
	}
	conf, err := m.kernel.Conf(ctx)
	if err != nil {
		return c, fmt.Errorf("fix DRBD's configuration first: %w", err)
	}

	if r, ok := conf.Resource(resource); ok {
		err = m.observeResource(ctx, &r, &c)
	} else {
		c.Host.observeUsage(conf)
		if exists(filePath(resource)) {
			err = fmt.Errorf("%s exists, but does not define %s, or /etc/drbd.conf does not include it",
				filePath(resource), resource)
		}
	}
	if err != nil {
		return c, err
	}

	c.Disk.Path = cmp.Or(disk, c.File.Disk)
	if other := otherUser(conf, resource, &c); other != "" {
		c.Disk.Unusable = "it is in use by the DRBD resource " + other
	} else if err := m.probe(ctx, &c); err != nil {
		c.Disk.Unusable = err.Error()
	}
	return c, nil
}

func (m *system) observeHost(ctx context.Context) (h Host, err error) {
	// Without the module, drbdadm may assume the wrong version, and create metadata for that version.
	if !exists("/proc/drbd") {
		if err := m.run(ctx, "modprobe", "drbd"); err != nil {
			return h, err
		}
	}
	proc, err := os.ReadFile("/proc/drbd")
	if err != nil {
		return h, err
	}
	if _, err := fmt.Sscanf(string(proc), "version: %s", &h.Version); err != nil {
		return h, fmt.Errorf("read /proc/drbd: %w", err)
	}

	h.Haven = process.Find("haven")
	if h.Haven == "" {
		return h, fmt.Errorf("DRBD's fence-peer handler needs the haven executable: install it in one of %s", process.Path)
	}
	for _, name := range slices.Sorted(maps.Keys(mkfs)) {
		if process.Find("mkfs."+name) != "" {
			h.Filesystems = append(h.Filesystems, name)
		}
	}
	h.Name, err = os.Hostname()
	return h, err
}

// observeUsage fills in the addresses, and the minors and ports that are configured or in use.
func (h *Host) observeUsage(conf *drbd.Conf) {
	addresses, _ := net.InterfaceAddrs() // after an error, the address in [nodes] is used
	for _, a := range addresses {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			h.Addresses = append(h.Addresses, prefix.Addr())
		}
	}
	for _, r := range conf.Resources {
		layout, _ := r.Layout(h.Name)
		h.UsedMinors = append(h.UsedMinors, layout.Minors...)
		h.UsedPorts = append(h.UsedPorts, int(layout.Address.Port()))
	}
	devices, _ := filepath.Glob("/sys/block/drbd*")
	for _, path := range devices {
		var minor int
		if _, err := fmt.Sscanf(path, "/sys/block/drbd%d", &minor); err == nil {
			h.UsedMinors = append(h.UsedMinors, minor)
		}
	}
	for port := firstPort; port <= lastPort; port++ {
		if slices.Contains(h.UsedPorts, port) {
			continue // DRBD must be able to bind to the port at any time
		}
		listener, err := net.ListenTCP("tcp", &net.TCPAddr{Port: port})
		if err != nil {
			h.UsedPorts = append(h.UsedPorts, port)
			continue
		}
		listener.Close()
	}
}

// observeResource fills in the file and the device.
func (m *system) observeResource(ctx context.Context, r *drbd.ConfResource, c *Copy) error {
	layout, ok := r.Layout(c.Host.Name)
	if !ok || len(layout.Minors) == 0 || len(r.Hosts) != 2 {
		return fmt.Errorf("%s: resource %s must have a device on two hosts, one of them %s", r.File, r.Name, c.Host.Name)
	}
	text, err := os.ReadFile(r.File)
	if err != nil {
		return err
	}
	c.File = File{Path: r.File, Text: strings.ToValidUTF8(string(text), "?"), Minor: layout.Minors[0]}
	if len(layout.Disks) == 1 && len(layout.MetaDisks) == 0 {
		c.File.Disk = layout.Disks[0]
	}
	c.Formatting, _ = m.formatMarker(r.Name).Exists() // in doubt the volume has data, and is not formatted again

	all, err := m.kernel.Status(ctx, r.Name)
	if err != nil {
		return err
	}
	c.KeptApart = all[0].Hold == drbd.HoldMismatch
	if !all[0].Configured {
		return nil
	}
	c.Device = deviceOf(&all[0])
	c.Device.Blank = c.KeptApart && m.kernel.IsBlank(ctx, &all[0])
	sectors, err := readNumber(fmt.Sprintf("/sys/block/drbd%d/size", c.File.Minor))
	if err != nil {
		return err
	}
	c.Device.Size = sectors * 512
	if c.Device.Primary {
		return m.findMount(ctx, c)
	}
	return nil
}

func deviceOf(s *drbd.Status) Device {
	d := Device{State: drbd.UpToDate, Primary: s.Primary(), StandAlone: true}
	for _, v := range s.Volumes {
		if d.isComplete() && v.State != drbd.UpToDate {
			d.State = v.State
		}
	}
	for _, p := range s.Peers {
		d.Connected = p.Connected()
		d.StandAlone = p.Connection == drbd.StandAlone
		for _, v := range p.Volumes {
			switch {
			case v.Sync != nil:
				d.Sync = v.Sync.String()
			case v.Replication == drbd.Established:
				d.OutOfSync = d.OutOfSync || v.OutOfSync > 0
			case d.Connected:
				d.Sync = v.Replication
			}
		}
	}
	return d
}

// findMount fills in where the DRBD device is mounted.
func (m *system) findMount(ctx context.Context, c *Copy) error {
	out, err := m.output(ctx, "findmnt", "--json", "--first-only", "--output", "TARGET,FSTYPE", "--source", c.DevicePath())
	if out.Exit == 1 && out.All == "" {
		return nil // the device is not mounted
	}
	if err != nil {
		return err
	}
	var table struct {
		Filesystems []struct{ Target, FSType string }
	}
	if err := json.Unmarshal([]byte(out.Stdout), &table); err != nil {
		return fmt.Errorf("read the output of findmnt: %w", err)
	}
	for _, mount := range table.Filesystems {
		c.Device.Mount = mount.Target
		c.Device.Filesystem = mount.FSType
	}
	return nil
}

// otherUser returns another resource that has the copy's disk, under any path, or "". That resource may be down.
func otherUser(conf *drbd.Conf, resource string, c *Copy) string {
	disk, err := os.Stat(c.Disk.Path)
	if err != nil {
		return ""
	}
	for _, r := range conf.Resources {
		layout, _ := r.Layout(c.Host.Name)
		for _, path := range slices.Concat(layout.Disks, layout.MetaDisks) {
			if other, err := os.Stat(path); err == nil && r.Name != resource && os.SameFile(disk, other) {
				return r.Name
			}
		}
	}
	return ""
}

// probe fills in the disk. After an error, nothing is known of its content.
func (m *system) probe(ctx context.Context, c *Copy) error {
	flag := os.O_RDONLY | os.O_EXCL
	if c.ownsDisk() && c.isAttached() {
		flag = os.O_RDONLY
	}
	f, err := openDisk(c.Disk.Path, flag)
	if err != nil {
		return err
	}
	defer f.Close()
	if readOnly, err := unix.IoctlGetUint32(int(f.Fd()), unix.BLKROGET); err == nil && readOnly != 0 {
		return errors.New("it is read-only")
	}
	var formerSize int64
	if c.ownsDisk() {
		formerSize, _ = readNumber(lastKnownSizePath(c)) // the file is optional
	}
	if err := c.Disk.read(f, formerSize); err != nil {
		return err
	}

	out, err := m.output(ctx, "wipefs", "--noheadings", "--output", "TYPE", c.Disk.Path)
	if err != nil {
		return err
	}
	for signature := range strings.FieldsSeq(out.Stdout) {
		isKnown := signature == "drbd" && c.Disk.Metadata != noMetadata
		if !isKnown && !slices.Contains(c.Disk.Signatures, signature) {
			c.Disk.Signatures = append(c.Disk.Signatures, signature)
		}
	}
	return nil
}

// filePath returns the path for a new resource's file.
func filePath(resource string) string { return "/etc/drbd.d/" + resource + ".res" }

// lastKnownSizePath returns the file in which DRBD records the size of the disk; see check-resize in drbdsetup(8).
func lastKnownSizePath(c *Copy) string {
	return fmt.Sprintf("/var/lib/drbd/drbd-minor-%d.lkbd", c.File.Minor)
}

// formatMarker returns the file whose existence is Copy.Formatting.
func (m *system) formatMarker(resource string) nodefile.File {
	return nodefile.Durable(filepath.Join(m.stateDir, "drbd-"+resource+".formatting"))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// readNumber returns the number with which a file begins.
func readNumber(path string) (n int64, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	if _, err := fmt.Sscan(string(text), &n); err != nil {
		return 0, fmt.Errorf("read %s: %w", path, err)
	}
	return n, nil
}

// Package filesystem is the agent that mounts devices, network file systems, bind mounts and tmpfs.
//
// A device must never be mounted on two nodes. So "stopped" means that the file system is not mounted in any mount
// namespace and the kernel has released the file system. For the same reason the agent never unmounts lazily (umount
// -l): that only hides the mount, and open files can still be written.
//
// The agent runs mount(8) and umount(8) instead of making system calls. These programs know the NFS and CIFS helpers,
// and a program that hangs in the kernel stays visible to this daemon and the next, unlike a hung thread.
package filesystem

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/limitedfile"
	"haven/internal/mountinfo"
	"haven/internal/nodefile"
	"haven/internal/process"
	"haven/problem"
)

// Agent mounts file systems. New fills in the standard paths.
type Agent struct {
	Proc string   // a proc(5)
	Sys  string   // a sysfs(5)
	Etc  string   // where fstab and e2fsck.conf are
	Dir  string   // holds the records of started mounts
	Path []string // search path for mount and other programs

	missing  sync.Map // servers and paths that starts found missing, by definition.key
	checkers sync.Map // each *checker that has outlived its monitor, by Call.Key
}

var (
	_ agents.Agent     = (*Agent)(nil)
	_ agents.Waiter    = (*Agent)(nil)
	_ agents.Diagnoser = (*Agent)(nil)
)

// New returns an agent with the standard paths.
func New() *Agent {
	return &Agent{Proc: "/proc", Sys: "/sys", Etc: "/etc", Dir: "/run/haven/filesystem", Path: filepath.SplitList(process.Path)}
}

var params = agents.Params{
	{Name: "device", Required: true,
		Doc: "a path, LABEL=… (-L…), UUID=… (-U…), PARTLABEL=…, PARTUUID=…, server:/path, //server/share, an image file, or the directory to bind"},
	{Name: "directory", Required: true, Doc: "the mount point; Haven creates it, but not its parent"},
	{Name: "fstype", Default: "auto", Doc: "ext4, xfs, btrfs, nfs, cifs, tmpfs, bind, or any other type that the kernel supports"},
	{Name: "options", Doc: "comma-separated mount options"},
	{Name: "fsck", Default: "auto",
		Doc: "auto: ext2, ext3 and ext4 are checked by e2fsck -p, which skips a clean file system; force: full check; no: never check"},
	{Name: "check", Default: "mounted",
		Doc: "with writable, the monitor tests writes even if that needs a visible file, as on NFS and CIFS"},
	{Name: "kill", Default: "yes",
		Doc: "with no, a stop does not kill the processes that use the mount, but waits for them until it times out"},
	{Name: "stop_wait", Default: "5s",
		Doc: "time between SIGTERM and SIGKILL for processes that hold the mount; by default at most half of the stop timeout"},
}

// Metadata describes the agent. A resource on a device or image is exclusive, and claims the
// device and the directory.
func (*Agent) Metadata(r config.Resource) agents.Metadata {
	m := agents.Metadata{
		Name:     config.FilesystemAgent,
		Summary:  "a mounted file system",
		Usage:    "Filesystem::device::directory[::fstype[::options]]",
		Provides: config.ProvidesMount,
		// A full file system stays full, and a frozen one cannot be unmounted, which gets the node fenced.
		FaultsFollow:    true,
		Params:          params,
		Timing:          agents.Timing{Start: 60 * time.Second, Stop: 60 * time.Second, Monitor: 40 * time.Second, Interval: 20 * time.Second},
		Exclusive:       true,
		ReportsProgress: true,
		NoRehearsal:     true,
	}
	d, err := parseDefinition(r)
	switch {
	case err != nil: // assume storage, to be safe
	case d.exclusive():
		m.Claims = []string{d.device, d.directory}
	default: // network and cluster file systems, bind mounts, tmpfs
		m.Exclusive = false
	}
	return m
}

// Check validates the definition.
func (*Agent) Check(r config.Resource) error {
	_, err := parseDefinition(r)
	return err
}

func (a *Agent) stateFile(c *agents.Call) nodefile.File {
	return nodefile.Volatile(filepath.Join(a.Dir, c.Key())).WithMode(0o644).WithDir(0o755)
}

// loadDefinition parses the call's definition and adds the mount ID of its last start.
func (a *Agent) loadDefinition(c *agents.Call) (definition, error) {
	d, err := parseDefinition(c.Resource)
	if b, err := a.stateFile(c).Read(); err == nil { // without the ID, the mount is recognized by its device
		d.mountID, _ = strconv.Atoi(string(b))
	}
	return d, err
}

// recordMountID records the mount ID of a start. A stop can usually do without the record.
func (a *Agent) recordMountID(c *agents.Call, id int) {
	if err := a.stateFile(c).Write([]byte(strconv.Itoa(id))); err != nil {
		c.Log.Warn("cannot record the mount", "group", c.Group, "resource", c.Resource.Name, "error", err)
	}
}

// mountHelpers maps file system types to the helper that mount(8) needs for them.
var mountHelpers = map[string]struct{ program, debianPackage string }{
	"nfs":       {"mount.nfs", "nfs-common"},
	"nfs4":      {"mount.nfs", "nfs-common"},
	"cifs":      {"mount.cifs", "cifs-utils"},
	"smb3":      {"mount.cifs", "cifs-utils"},
	"glusterfs": {"mount.glusterfs", "glusterfs-client"},
	"ceph":      {"mount.ceph", "ceph-common"},
}

// Diagnose implements agents.Diagnoser.
func (a *Agent) Diagnose(ctx context.Context, c *agents.Call) []problem.Problem {
	found := agents.Lacking(a.missingPrerequisite(ctx, c))
	if c.Depth == agents.Review {
		found = append(found, a.review(c.Resource)...)
	}
	return found
}

// missingPrerequisite reports a missing program, kernel driver or device, or the server or path that the
// last start found missing. It accesses no other directories, because their file system may
// hang.
func (a *Agent) missingPrerequisite(ctx context.Context, c *agents.Call) (part, reason string) {
	d, err := parseDefinition(c.Resource)
	if err != nil {
		return "", ""
	}
	if _, err := a.findProgram("mount"); err != nil {
		return "mount", "Filesystem: " + err.Error()
	}
	if helper, ok := mountHelpers[d.fstype]; ok {
		if _, err := a.findProgram(helper.program); err != nil {
			return helper.program, fmt.Sprintf("Filesystem: %s cannot be mounted here: %v (Debian's package %s)",
				d.fstype, err, helper.debianPackage)
		}
	}
	if !a.supportsType(d.fstype) {
		return "module", fmt.Sprintf("Filesystem: %s cannot be mounted here: the kernel does not support this file system, and has no module for it", d.fstype)
	}
	if _, err := a.findProgram("e2fsck", "fsck.ext4"); err != nil && d.fsck == "force" {
		return "e2fsck", "Filesystem: fsck = force: " + err.Error()
	}
	if reason := a.recheckMissing(ctx, d); reason != "" {
		return "source", reason
	}
	return "device", a.missingDevice(ctx, c, d)
}

// missingDevice reports a device in /dev that is missing and that no earlier resource may provide.
func (a *Agent) missingDevice(ctx context.Context, c *agents.Call, d definition) string {
	if d.kind != kindStorage && d.kind != kindCluster {
		return ""
	}
	device := d.device
	if !filepath.IsAbs(device) { // such as LABEL=…, which takes a program to resolve
		if c.Runner == nil {
			return ""
		}
		device = "/dev/" + device
	}
	if !strings.HasPrefix(device, "/dev/") || c.MayProvide(device) {
		return ""
	}
	if x, err := a.locate(ctx, c, d, nil); err == nil && x.missing != nil {
		return "Filesystem: " + x.missing.Error()
	}
	return ""
}

// supportsType reports whether the kernel, a loadable module or a mount helper supports fstype.
func (a *Agent) supportsType(fstype string) bool {
	b, err := os.ReadFile(filepath.Join(a.Proc, "filesystems"))
	if fstype == "" || err != nil || slices.Contains(strings.Fields(string(b)), fstype) {
		return true
	}
	if agents.KernelModuleAvailable("/", "fs-"+fstype) || agents.KernelModuleAvailable("/", fstype) {
		return true
	}
	_, err = a.findProgram("mount."+fstype, "mount."+strings.SplitN(fstype, ".", 2)[0])
	return err == nil
}

// review warns if fstab(5) mounts the same device or directory at boot, or if this process has a private mount
// namespace.
func (a *Agent) review(r config.Resource) (warnings []problem.Problem) {
	d, err := parseDefinition(r)
	if err != nil {
		return nil
	}
	if line := a.fstabLine(d); line != "" {
		warnings = append(warnings,
			agents.Warningf("fstab", "Filesystem: %s/fstab mounts this file system at boot, outside the cluster's control (%q): remove the line, "+
				"or add noauto to its options", a.Etc, line))
	}
	if own, err := os.Readlink(filepath.Join(a.Proc, "self/ns/mnt")); err == nil {
		if first, err := os.Readlink(filepath.Join(a.Proc, "1/ns/mnt")); err == nil && first != own {
			warnings = append(warnings, agents.Warningf("namespace", "Filesystem: this process has its own mount namespace, "+
				"so services may not see its mounts (havend.service must have no Private…= and Protect…=)"))
		}
	}
	return warnings
}

// fstabLine returns the fstab line that mounts the definition's device or directory at boot, if any.
func (a *Agent) fstabLine(d definition) string {
	b, err := limitedfile.Read(filepath.Join(a.Etc, "fstab"))
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		noauto := len(f) > 3 && mountinfo.HasOption(f[3], "noauto")
		if len(f) < 3 || strings.HasPrefix(f[0], "#") || noauto {
			continue
		}
		device := strings.ReplaceAll(mountinfo.Unescape(f[0]), `"`, "")
		directory := filepath.Clean(mountinfo.Unescape(f[1]))
		if directory == d.directory || d.kind == kindStorage && device == d.device {
			return strings.TrimSpace(line)
		}
	}
	return ""
}

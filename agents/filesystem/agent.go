// Package filesystem is the agent that mounts: file systems on devices, those
// of servers, directories that are bound elsewhere, and tmpfs.
//
// What is on a device must never be mounted on two nodes. So "stopped" means
// that nothing on this node uses the device's file system any more: it is
// mounted nowhere, in no mount namespace, and the kernel has let go of it. That
// is also why nothing is ever unmounted lazily (umount -l): that only hides a
// mount, which goes on being written as long as somebody has a file open.
//
// Mounting and unmounting is done by mount(8) and umount(8) and not by system
// calls: they know the helpers that NFS and CIFS need, and a program that hangs
// in the kernel is seen by whoever runs the operation, also by the next daemon,
// where a thread of this one would be forgotten.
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
	"haven/process"
)

// Agent mounts file systems. Its fields are where the system is; New fills
// them in.
type Agent struct {
	Proc string   // a proc(5)
	Sys  string   // a sysfs(5)
	Etc  string   // where fstab is
	Dir  string   // where it notes what it has mounted
	Path []string // where mount and the other programs are looked for

	awaited sync.Map // what starts have missed, by definition.key
}

var (
	_ agents.Agent    = (*Agent)(nil)
	_ agents.Waiter   = (*Agent)(nil)
	_ agents.Needer   = (*Agent)(nil)
	_ agents.Verifier = (*Agent)(nil)
	_ agents.Excluder = (*Agent)(nil)
)

// New makes the agent of this machine.
func New() *Agent {
	return &Agent{Proc: "/proc", Sys: "/sys", Etc: "/etc", Dir: "/run/haven/filesystem", Path: filepath.SplitList(process.Path)}
}

// Metadata describes the agent.
func (*Agent) Metadata() agents.Metadata {
	return agents.Metadata{
		Name:    "Filesystem",
		Summary: "a mounted file system",
		Usage:   "Filesystem::device::directory[::fstype[::options]]",
		Params: []agents.Param{
			{Name: "device", Required: true, Doc: "a path, LABEL=… (-L…), UUID=… (-U…), PARTLABEL=…, PARTUUID=…, server:/path, //server/share, an image file, or the directory to bind"},
			{Name: "directory", Required: true, Doc: "where to mount it; made if only its last part is missing"},
			{Name: "fstype", Default: "auto", Doc: "ext4, xfs, btrfs, nfs, cifs, tmpfs, bind, or whatever the kernel knows"},
			{Name: "options", Doc: "mount options, with commas"},
			{Name: "fsck", Default: "auto", Doc: "auto: ext2, ext3 and ext4 are checked by e2fsck -p, which does nothing to what is clean; force: checked in full; no"},
			{Name: "check", Default: "mounted", Doc: "what a monitor looks at: mounted, readable (10) or writable (20)"},
			{Name: "kill", Default: "yes", Doc: "no: a stop ends no processes; it waits for them, and fails at its timeout"},
			{Name: "stop_wait", Default: "5s", Doc: "time between SIGTERM and SIGKILL for processes that hold the mount; at most half of the stop timeout unless given"},
		},
		Timing:    agents.Timing{Start: 60 * time.Second, Stop: 60 * time.Second, Monitor: 40 * time.Second, Interval: 20 * time.Second},
		Exclusive: true,
	}
}

// Check reads the definition.
func (*Agent) Check(r config.Resource) error {
	_, err := read(r)
	return err
}

func (a *Agent) file(c *agents.Call) string { return filepath.Join(a.Dir, c.Key()) }

// definition reads the call's, and what its last start has mounted.
func (a *Agent) definition(c *agents.Call) (definition, error) {
	d, err := read(c.Resource)
	if b, err := os.ReadFile(a.file(c)); err == nil {
		d.made, _ = strconv.Atoi(string(b))
	}
	return d, err
}

// note writes down what a start has mounted. Mostly a stop knows it without that.
func (a *Agent) note(c *agents.Call, made int) {
	err := os.MkdirAll(a.Dir, 0o755)
	if err == nil {
		err = os.WriteFile(a.file(c), []byte(strconv.Itoa(made)), 0o644)
	}
	if err != nil {
		c.Log.Warn("what was mounted could not be noted", "group", c.Group, "resource", c.Resource.Name, "error", err)
	}
}

// Exclusive reports whether the definition is one of storage: what a server
// shares, what is bound and what is in memory may be in two places.
func (*Agent) Exclusive(r config.Resource) bool {
	d, err := read(r)
	return err != nil || d.exclusive()
}

// Claims are the device, by whatever name the definition gives it, and the directory.
func (*Agent) Claims(r config.Resource) []string {
	d, err := read(r)
	if err != nil || !d.exclusive() {
		return nil
	}
	return []string{d.device, d.directory}
}

// Lacks says that a program, the kernel's part or the device is missing, or what the last
// start has missed. It looks at no other directory: what they are on may hang.
func (a *Agent) Lacks(ctx context.Context, c *agents.Call) string {
	d, err := read(c.Resource)
	if err != nil {
		return ""
	}
	if _, err := a.program("mount"); err != nil {
		return "Filesystem: " + err.Error()
	}
	for _, helper := range []struct{ fstype, program, from string }{
		{"nfs", "mount.nfs", "nfs-common"}, {"nfs4", "mount.nfs", "nfs-common"}, {"cifs", "mount.cifs", "cifs-utils"}, {"smb3", "mount.cifs", "cifs-utils"},
		{"glusterfs", "mount.glusterfs", "glusterfs-client"}, {"ceph", "mount.ceph", "ceph-common"},
	} {
		if d.fstype == helper.fstype {
			if _, err := a.program(helper.program); err != nil {
				return fmt.Sprintf("Filesystem: %s cannot be mounted here: %v (Debian's package %s)", d.fstype, err, helper.from)
			}
		}
	}
	if !a.known(d.fstype) {
		return fmt.Sprintf("Filesystem: %s cannot be mounted here: this kernel has no such file system, and there is no module for it", d.fstype)
	}
	if _, err := a.program("e2fsck", "fsck.ext4"); err != nil && d.fsck == "force" {
		return "Filesystem: fsck = force: " + err.Error()
	}
	if why := a.awaits(ctx, d); why != "" {
		return why
	}
	device, named := d.device, filepath.IsAbs(d.device)
	if !named {
		device = "/dev/" + device // such as LABEL=…, which only a program finds
	}
	if d.kind != storage && d.kind != shared || !strings.HasPrefix(device, "/dev/") || !named && c.Runner == nil || c.Brings(device) {
		return ""
	}
	if x, err := a.locate(ctx, c, d, nil); err == nil && x.missing != nil {
		return "Filesystem: " + x.missing.Error()
	}
	return ""
}

// known reports whether the kernel has a type of file systems, or could load it, or a
// program mounts it.
func (a *Agent) known(fstype string) bool {
	b, err := os.ReadFile(filepath.Join(a.Proc, "filesystems"))
	if fstype == "" || err != nil || slices.Contains(strings.Fields(string(b)), fstype) || agents.Loadable("/", "fs-"+fstype) || agents.Loadable("/", fstype) {
		return true
	}
	_, err = a.program("mount."+fstype, "mount."+strings.SplitN(fstype, ".", 2)[0])
	return err == nil
}

// Verify looks for a line in fstab(5) that mounts the same at boot, and for a daemon whose
// mounts nobody else sees.
func (a *Agent) Verify(_ *config.Cluster, g *config.Group, i int) (doubts []string) {
	d, err := read(g.Resources[i])
	if err != nil {
		return nil
	}
	if line := a.boots(d); line != "" {
		doubts = append(doubts, fmt.Sprintf("Filesystem: %s/fstab mounts it at boot, whatever the cluster says (%q): take the line out, or add noauto to its options", a.Etc, line))
	}
	if own, err := os.Readlink(filepath.Join(a.Proc, "self/ns/mnt")); err == nil {
		if first, err := os.Readlink(filepath.Join(a.Proc, "1/ns/mnt")); err == nil && first != own {
			doubts = append(doubts, "Filesystem: this process has a mount namespace of its own, so that services may not see what it mounts (havend.service must have no Private…= and Protect…=)")
		}
	}
	return doubts
}

// boots is the line of fstab that mounts the definition's device, or something on
// its directory, when the machine boots.
func (a *Agent) boots(d definition) string {
	b, err := os.ReadFile(filepath.Join(a.Etc, "fstab"))
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		if len(f) < 3 || strings.HasPrefix(f[0], "#") || len(f) > 3 && has(f[3], "noauto") {
			continue
		}
		device, directory := strings.ReplaceAll(unescape(f[0]), `"`, ""), filepath.Clean(unescape(f[1]))
		if directory == d.directory || d.kind == storage && device == d.device {
			return strings.TrimSpace(line)
		}
	}
	return ""
}

package filesystem

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/diag"
)

// kind is the type of mount, as derived from the definition.
type kind int

const (
	kindStorage kind = iota // a device or an image file: never on two nodes
	kindNetwork             // a server's or a host's directory
	kindBind                // a local directory
	kindMemory              // tmpfs
	kindCluster             // a device that many nodes may mount: a cluster file system
)

// definition is a parsed and validated resource.
type definition struct {
	device, directory string
	fstype            string // empty: mount(8) finds out
	options           []string
	kind              kind
	fsck              string // auto, force or no
	namedFile         bool   // check = writable: where the monitor cannot write a file without a name, it writes a named one
	kill              bool
	stopWait          time.Duration
	mountID           int // mount ID of the last start; 0: unknown
}

var (
	networkTypes = []string{"nfs", "nfs4", "cifs", "smb3", "smbfs", "ceph", "glusterfs", "lustre", "9p", "virtiofs", "afs", "davfs", "sshfs", "beegfs"}
	memoryTypes  = []string{"tmpfs", "ramfs"}
	clusterTypes = []string{"gfs2", "ocfs2"}
	extTypes     = []string{"ext2", "ext3", "ext4"}
	diskTypes    = append([]string{"", "xfs", "btrfs", "f2fs", "jfs", "reiserfs", "vfat", "exfat", "ntfs", "ntfs3", "iso9660", "squashfs"}, extTypes...)
	// readOnlyTypes are always read-only.
	readOnlyTypes = []string{"iso9660", "squashfs", "erofs", "cramfs", "romfs", "udf"}

	deviceTags = []string{"LABEL", "UUID", "PARTLABEL", "PARTUUID"}
)

// paramAliases maps the OCF agent's parameter names to the native ones.
var paramAliases = map[string]string{"run_fsck": "fsck", "force_unmount": "kill", "OCF_CHECK_LEVEL": "check"}

// defaultStopWait is the default time between SIGTERM and SIGKILL. Services are already stopped by
// then; the remaining holders are mostly an operator's programs.
const defaultStopWait = 5 * time.Second

// maxArgs is how many of the parameters a group's line can give as arguments.
const maxArgs = 4

// parseDefinition parses the arguments and parameters of a resource.
func parseDefinition(r config.Resource) (definition, error) {
	d := definition{fsck: "auto", kill: true, stopWait: defaultStopWait}
	if r.StopTimeout > 0 {
		d.stopWait = min(d.stopWait, r.StopTimeout/2)
	}

	values := map[string]string{}
	if len(r.Args) > maxArgs {
		return d, diag.Errorf("takes device::directory::fstype::options, got %d arguments: %q", len(r.Args), r.Args)
	}
	for i, word := range r.Args {
		values[params[i].Name] = word
	}
	for _, key := range slices.Sorted(maps.Keys(r.Params)) { // sorted, so that the first error is always the same
		name := key
		v := r.Params[key]
		if other, ok := paramAliases[key]; ok {
			name = other
		}
		if old, ok := values[name]; ok && old != v {
			return d, diag.Errorf("%s is given twice: %q and %q", name, old, v)
		}
		values[name] = v
		if err := d.set(name, v); err != nil {
			return d, diag.Errorf("%s = %q: %w", key, v, err)
		}
	}
	return d, d.validate(values)
}

// set applies one parameter, except those that can also be arguments.
func (d *definition) set(name, v string) (err error) {
	switch name {
	case "device", "directory", "fstype", "options":
	case "fsck":
		d.fsck = v
		if !slices.Contains([]string{"auto", "force", "no"}, v) {
			err = diag.New("expected auto, force or no")
		}
	case "check":
		switch v {
		case "mounted", "0", "readable", "10":
		case "writable", "20":
			d.namedFile = true
		default:
			err = diag.New("expected mounted or writable")
		}
	case "kill":
		switch v {
		case "yes", "true":
			d.kill = true
		case "no", "false":
			d.kill = false
		default:
			err = diag.New("expected yes or no")
		}
	case "stop_wait":
		d.stopWait, err = time.ParseDuration(v)
		if err == nil && d.stopWait < 0 {
			err = diag.New("must not be negative")
		}
	default:
		err = errors.New("unknown parameter; known: " + params.Names())
	}
	return err
}

// validate sets and checks device, directory, fstype and options.
func (d *definition) validate(values map[string]string) error {
	d.device = values["device"]
	d.directory = values["directory"]
	if d.device == "" || d.directory == "" {
		return errors.New(`no device or no directory; write Filesystem::/dev/drbd0::/srv::ext4 or params = { device = "…", directory = "…" }`)
	}
	if !filepath.IsAbs(d.directory) || strings.ContainsRune(d.directory, 0) {
		return diag.Errorf("directory %q: expected an absolute path", d.directory)
	}
	d.directory = filepath.Clean(d.directory)
	if d.directory == "/" {
		return diag.New("directory /: the root file system cannot be a resource")
	}

	d.fstype = values["fstype"]
	if d.fstype == "auto" || d.fstype == "none" { // the OCF agent also treats none as auto
		d.fstype = ""
	}
	if strings.ContainsAny(d.fstype, ", =/\t\n\x00") || strings.HasPrefix(d.fstype, "-") ||
		slices.Contains([]string{"ro", "rw", "defaults", "noatime", "sync", "acl", "discard", "nobarrier"}, d.fstype) {
		return diag.Errorf("fstype %q looks like options; an empty argument between :: is dropped: write auto::%s", d.fstype, d.fstype)
	}

	for o := range strings.SplitSeq(values["options"], ",") {
		o = strings.TrimSpace(o)
		if o != "" {
			d.options = append(d.options, o)
		}
	}
	for _, o := range d.options {
		if strings.HasPrefix(o, "-") || strings.ContainsRune(o, 0) {
			return diag.Errorf("option %q: expected comma-separated options, as for mount -o", o)
		}
		if o == "remount" || o == "move" {
			return diag.Errorf("option %q changes an existing mount", o)
		}
	}
	return d.classify()
}

// classify determines the kind of mount.
func (d *definition) classify() error {
	if slices.Contains(d.options, "bind") || slices.Contains(d.options, "rbind") || d.fstype == "bind" {
		d.kind = kindBind
		d.fstype = ""
		if !filepath.IsAbs(d.device) {
			return diag.Errorf("device %q: expected the absolute path of the directory to bind", d.device)
		}
		d.device = filepath.Clean(d.device)
		if d.device == d.directory {
			return diag.Errorf("%s bound to itself", d.device)
		}
		if !slices.Contains(d.options, "rbind") && !slices.Contains(d.options, "bind") {
			d.options = append(d.options, "bind")
		}
		return nil
	}

	switch {
	case slices.Contains(networkTypes, strings.TrimPrefix(d.fstype, "fuse.")), d.fstype == "" && isRemote(d.device):
		d.kind = kindNetwork
		return nil
	case slices.Contains(memoryTypes, d.fstype):
		d.kind = kindMemory
		return nil
	case slices.Contains(clusterTypes, d.fstype):
		d.kind = kindCluster
	}
	if err := d.normalizeDevice(); err != nil {
		return err
	}
	if d.fsck == "force" && d.fstype != "" && !slices.Contains(extTypes, d.fstype) {
		return diag.Errorf("fsck = %q: only ext2, ext3 and ext4 are checked, not %s", d.fsck, d.fstype)
	}
	return nil
}

// isRemote reports whether a device has the form //server/share or server:/path.
func isRemote(device string) bool {
	if strings.HasPrefix(device, "//") {
		return true
	}
	server, path, _ := strings.Cut(device, ":")
	return server != "" && !strings.Contains(server, "/") && strings.HasPrefix(path, "/")
}

// normalizeDevice checks a device's name and rewrites it as a clean path or TAG=value.
func (d *definition) normalizeDevice() error {
	for short, tag := range map[string]string{"-L": "LABEL", "-U": "UUID"} {
		if rest, ok := strings.CutPrefix(d.device, short); ok {
			d.device = tag + "=" + strings.TrimSpace(rest)
		}
	}
	tag, value, tagged := strings.Cut(d.device, "=")
	switch {
	case slices.Contains(deviceTags, tag) && tagged:
		value = strings.Trim(value, `"`)
		if value == "" {
			return diag.Errorf("device %q: no value after %s=", d.device, tag)
		}
		d.device = tag + "=" + value
	case filepath.IsAbs(d.device):
		d.device = filepath.Clean(d.device)
	case strings.HasPrefix(d.device, "-"):
		return diag.Errorf("device %q: the only mount options accepted as a device are -Llabel and -Uuuid", d.device)
	case slices.Contains(diskTypes, d.fstype) || d.kind == kindCluster:
		return diag.Errorf("device %q: expected a path, LABEL=…, UUID=…, server:/path or //server/share", d.device)
	}
	return nil
}

// exclusive reports whether the mount must never exist on two nodes.
func (d *definition) exclusive() bool { return d.kind == kindStorage }

// subvolume returns the btrfs subvol= option as mountinfo shows it; empty if there is none.
func (d *definition) subvolume() string {
	for _, o := range d.options {
		if name, ok := strings.CutPrefix(o, "subvol="); ok {
			return filepath.Join("/", name)
		}
	}
	return ""
}

// wantsFsck reports whether a start runs e2fsck, provided that the device holds ext2, ext3 or ext4.
func (d *definition) wantsFsck() bool {
	if d.kind != kindStorage {
		return false
	}
	return d.fsck == "force" || d.fsck == "auto" && !d.readOnly()
}

// readOnly reports whether the mount is meant to be read-only.
func (d *definition) readOnly() bool {
	return slices.Contains(d.options, "ro") || slices.Contains(readOnlyTypes, d.fstype)
}

package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"haven/agents/drbd"
	"haven/internal/nodefile"
	"haven/internal/phrase"
	"haven/internal/process"
)

// demoteTimeout is how long udev may keep a device open after mkfs.
const demoteTimeout = 30 * time.Second

// mkfs has the package and the options of each mkfs program. The options turn discarding off: zeroQuickly has done
// that, and through DRBD discarding may mean writing the whole disk. The inode tables of ext4, 16 GiB for each TiB, are
// left to the kernel, whatever mke2fs.conf says.
var mkfs = map[string]struct {
	pkg     string
	options []string
}{
	"ext4": {"e2fsprogs", []string{"-q", "-F", "-b", "4096", "-E", "nodiscard,lazy_itable_init=1"}},
	"xfs":  {"xfsprogs", []string{"-q", "-f", "-K"}},
}

func (m *system) perform(ctx context.Context, resource string, c *Copy, step Step) error {
	switch step.Action {
	case wipe:
		return m.wipe(ctx, resource, c)
	case writeFile:
		return m.writeFile(ctx, resource, c, step.Arg)
	case createMetadata:
		return m.createMetadata(ctx, resource, c)
	case bringUp:
		return m.bringUp(ctx, resource, c)
	case takeDown:
		return m.run(ctx, "drbdadm", "down", resource)
	case removeFile:
		return m.removeFile(resource, c)
	case format:
		return m.format(ctx, resource, c, step.Arg)
	case finishFormat:
		if step.Arg == keepRole {
			return m.formatMarker(resource).Remove()
		}
		return m.finishFormat(ctx, resource)
	case discardChanges:
		return m.runDisconnected(ctx, resource, c, "connect", "--discard-my-data")
	case discardCopy:
		return m.discardCopy(ctx, resource)
	case invalidate:
		if c.Device.Connected {
			return m.run(ctx, "drbdadm", "invalidate", resource)
		}
		return m.runDisconnected(ctx, resource, c, "invalidate")
	case resize:
		// drbdadm gives up after five seconds, while DRBD is still writing the bitmap of a large disk.
		if err := m.run(ctx, "drbdsetup", "resize", c.DevicePath()); err != nil {
			return err
		}
		return m.run(ctx, "drbdsetup", "check-resize", c.DevicePath())
	case growFilesystem:
		if command := growCommand(c); command != nil {
			return m.run(ctx, command[0], command[1:]...)
		}
	}
	return fmt.Errorf("this node cannot perform the step %q", step.Action)
}

// bringUp attaches the resource, and connects it unless the copies must stay apart.
func (m *system) bringUp(ctx context.Context, resource string, c *Copy) error {
	switch {
	case !c.KeptApart:
		return m.run(ctx, "drbdadm", "adjust", resource)
	case c.isAttached():
		return nil
	}
	return m.kernel.UpUnconnected(ctx, resource)
}

func (m *system) discardCopy(ctx context.Context, resource string) error {
	all, err := m.kernel.Status(ctx, resource)
	if err != nil {
		return err
	}
	return m.kernel.Discard(ctx, &all[0])
}

// runDisconnected disconnects the resource, and then runs drbdadm on it.
func (m *system) runDisconnected(ctx context.Context, resource string, c *Copy, args ...string) error {
	if !c.Device.StandAlone {
		if err := m.run(ctx, "drbdadm", "disconnect", resource); err != nil {
			return err
		}
	}
	return m.run(ctx, "drbdadm", append(args, resource)...)
}

// wipe erases the signatures and the metadata of a disk.
func (m *system) wipe(ctx context.Context, resource string, c *Copy) error {
	if c.isAttached() {
		if err := m.run(ctx, "drbdadm", "down", resource); err != nil {
			return err
		}
	}
	f, err := openDisk(c.Disk.Path, os.O_WRONLY|os.O_EXCL)
	if err != nil {
		return fmt.Errorf("erase %s: %w", c.Disk.Path, err)
	}
	defer f.Close()

	// The metadata is erased first, so that a crash cannot leave valid metadata with damaged data.
	if c.ownsDisk() {
		if err := nodefile.Durable(lastKnownSizePath(c)).Remove(); err != nil {
			return err
		}
	}
	if _, err := f.WriteAt(make([]byte, blockSize), superblockOffset(c.Disk.Size)); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	// With --force, wipefs does not need the exclusive access that f has.
	return m.run(ctx, "wipefs", "--all", "--force", c.Disk.Path)
}

// writeFile installs a resource file that drbdadm accepts. A bad one would break drbdadm for all resources.
func (m *system) writeFile(ctx context.Context, resource string, c *Copy, text string) error {
	draft := filepath.Join(m.stateDir, "drbd-"+resource+".draft")
	if err := nodefile.Volatile(draft).Write([]byte(text)); err != nil {
		return err
	}
	defer os.Remove(draft)
	if err := m.run(ctx, "drbdadm", "--dry-run", "--config-file", draft, "sh-dev", resource); err != nil {
		return err
	}

	mode := os.FileMode(0o644)
	if strings.Contains(text, "shared-secret") {
		mode = 0o600
	}
	return nodefile.Durable(cmp.Or(c.File.Path, filePath(resource))).WithMode(mode).Write([]byte(text))
}

// removeFile makes DRBD forget a resource that is down. A later resource with the same name or minor must inherit
// nothing.
func (m *system) removeFile(resource string, c *Copy) error {
	if err := errors.Join(nodefile.Durable(lastKnownSizePath(c)).Remove(), m.formatMarker(resource).Remove()); err != nil {
		return err
	}
	if err := os.Rename(c.File.Path, c.File.Path+deletedSuffix); err != nil {
		return err
	}
	return nodefile.SyncDir(filepath.Dir(c.File.Path))
}

func (m *system) createMetadata(ctx context.Context, resource string, c *Copy) error {
	if c.Disk.Unusable != "" || c.content() != "" || !c.ownsDisk() {
		return fmt.Errorf("%s is not a blank disk for %s", c.Disk.Path, resource)
	}
	if err := m.formatMarker(resource).Remove(); err != nil { // the marker is about an earlier disk
		return err
	}
	f, err := openDisk(c.Disk.Path, os.O_WRONLY|os.O_EXCL)
	if err != nil {
		return fmt.Errorf("zero %s: %w", c.Disk.Path, err)
	}
	zeroQuickly(f, c.Disk.Size)
	if err := errors.Join(zeroEdges(f, c.Disk.Size), f.Close()); err != nil {
		return err
	}

	// drbdadm create-md would report to LINBIT's usage counter, unless drbd.conf forbids that.
	if c.Host.isVersion8() {
		return m.run(ctx, "drbdmeta", "--force", c.DevicePath(), "v08", c.Disk.Path, "internal", "create-md")
	}
	const peers = "1"
	return m.run(ctx, "drbdmeta", "--force", c.DevicePath(), "v09", c.Disk.Path, "internal", "create-md", peers)
}

// format declares both empty copies UpToDate, and makes the file system. From then on only the marker tells an
// unfinished volume from a raw one with data. All of this is one step, so that only a crash leaves the marker behind.
func (m *system) format(ctx context.Context, resource string, c *Copy, filesystem string) error {
	if err := m.formatMarker(resource).Write(nil); err != nil {
		return err
	}
	promote := []string{"primary", resource}
	switch {
	case c.Disk.Metadata == freshMetadata:
		if err := m.run(ctx, "drbdsetup", "new-current-uuid", c.DevicePath(), "--clear-bitmap"); err != nil {
			return err
		}
	case c.Device.State == drbd.Inconsistent: // a crash has interrupted new-current-uuid, which DRBD allows only once
		promote = append(promote, "--force")
	}
	if err := m.run(ctx, "drbdadm", promote...); err != nil {
		return err
	}
	if filesystem != NoFilesystem {
		if err := m.run(ctx, "mkfs."+filesystem, append(mkfs[filesystem].options, c.DevicePath())...); err != nil {
			return errors.Join(err, m.demote(ctx, resource))
		}
	}
	return m.finishFormat(ctx, resource)
}

func (m *system) finishFormat(ctx context.Context, resource string) error {
	if err := m.demote(ctx, resource); err != nil {
		return err
	}
	return m.formatMarker(resource).Remove()
}

func (m *system) demote(ctx context.Context, resource string) error {
	var refusal error
	_, err := process.Await(ctx, demoteTimeout, func() (bool, error) {
		refusal = m.run(ctx, "drbdadm", "secondary", resource)
		return refusal == nil, nil
	})
	return cmp.Or(refusal, err)
}

func (m *system) run(ctx context.Context, name string, args ...string) error {
	_, err := m.output(ctx, name, args...)
	return err
}

// output runs a program. A non-zero exit code is an error.
func (m *system) output(ctx context.Context, name string, args ...string) (process.Output, error) {
	path := process.Find(name)
	if path == "" {
		return process.Output{}, fmt.Errorf("%s is not installed", name)
	}
	out, err := m.kernel.Runner.Run(ctx, process.Command{Path: path, Args: args, SeparateStdout: true})
	if err != nil {
		return out, fmt.Errorf("%s %s: %w", name, phrase.Shell(args...), err)
	}
	if out.Exit != 0 {
		return out, fmt.Errorf("%s %s: exit code %d: %s", name, phrase.Shell(args...), out.Exit, out.Tail())
	}
	return out, nil
}

// Package reservation is the agent that takes the SCSI-3 persistent reservation of shared disks. The disks then reject
// the writes of every other node, even of a former owner that was paused and does not know that it has lost the group.
//
// A stop leaves the reservation in place. So no other node can write before the next start, and the disk remembers the
// latest grant. Whether the resource runs is therefore recorded on the node, until its next boot.
package reservation

import (
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
	"haven/problem"
)

// Agent reserves disks for this node. It must not be copied after its first use.
type Agent struct {
	Dir  string // for the keys of the running resources; the directory must be empty after a boot
	Node string // this node's name; empty: unknown
	// Programs runs sg_persist, outside of any operation. If it is nil, the agent can only check definitions.
	Programs process.Runner

	root        string                  // for tests: it is prepended to /dev and /sys
	checkUnused func(path string) error // for tests

	disks  sync.Map // *disk, by path
	vetted sync.Map // by path, the holder's key when a diagnosis last found nothing wrong
}

var (
	_ agents.Agent     = (*Agent)(nil)
	_ agents.Diagnoser = (*Agent)(nil)
	_ agents.DiskUser  = (*Agent)(nil)
	_ agents.Confined  = (*Agent)(nil)
)

// Metadata describes the agent.
func (*Agent) Metadata(r config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:        "reservation",
		Summary:     "reserves shared SCSI disks, which then reject the writes of all other nodes",
		Usage:       "reservation::disk[::disk…]",
		Replaces:    []string{"sg_persist", "scsi2reservation", "fence_scsi"},
		Params:      []agents.Param{{Name: "disk", Required: true, Doc: "each argument is a whole disk in /dev/disk/by-id"}},
		Timing:      agents.Timing{Start: 30 * time.Second, Stop: 10 * time.Second, Monitor: 20 * time.Second, Interval: 10 * time.Second},
		Provides:    config.ProvidesNothing,
		Exclusive:   true,
		SelfFencing: true,
		Claims:      r.Args,
		NoRehearsal: true,
	}
}

var partitionName = regexp.MustCompile(`-part\d+$`)

// Check accepts only whole disks, by names that mean the same disk on every node and after every boot.
func (*Agent) Check(r config.Resource) error {
	if len(r.Args) == 0 || len(r.Params) > 0 {
		return diag.New("reservation takes only disks as arguments: reservation::/dev/disk/by-id/wwn-…")
	}
	for _, path := range r.Args {
		if filepath.Dir(path) != "/dev/disk/by-id" {
			return diag.Errorf("reservation: %s may be another disk on another node, or after a reboot: use its name /dev/disk/by-id/wwn-…", path)
		}
		if partitionName.MatchString(path) {
			return diag.Errorf("reservation: %s is a partition, but only a whole disk can be reserved: remove -part and the number", path)
		}
	}
	return nil
}

func (a *Agent) disk(path string) *disk {
	d, _ := a.disks.LoadOrStore(path, &disk{path: path, runner: a.Programs})
	return d.(*disk)
}

// kernelName returns the name of a disk in /sys/class/block. It fails unless the disk is a SCSI disk with one path.
func (a *Agent) kernelName(path string) (string, error) {
	device, err := filepath.EvalSymlinks(a.root + path)
	if err != nil {
		return "", diag.Errorf("there is no disk %s: connect this node to the storage", path)
	}
	name := filepath.Base(device)
	if _, err := os.Stat(filepath.Join(a.root, "/sys/class/block", name, "device/scsi_disk")); err != nil {
		return "", diag.Errorf("%s (%s) is not a SCSI disk; multipath, NVMe and virtio-blk are not supported: use a fence device", path, name)
	}
	return name, nil
}

// Diagnose looks for the disks. Beyond Routine it also asks each disk whether a reservation would protect that disk.
func (a *Agent) Diagnose(ctx context.Context, c *agents.Call) (found []problem.Problem) {
	report := func(code problem.Code, path string, err error) {
		m := diag.Of(err)
		found = append(found, problem.Problem{Code: code, Part: path, Headline: m.Cause, Output: m.Output})
	}
	if slices.ContainsFunc(c.Earlier, func(r config.Resource) bool { return r.Exclusive && !r.SelfFencing }) {
		found = append(found, agents.Warningf("order", "storage that comes before the reservation in the line "+
			"starts while the old owner can still write: put the reservation first"))
	}
	installed := a.root != "" || process.Find(program) != ""
	if !installed {
		report(agents.MissingPrerequisite, "", diag.New("sg_persist is not installed: install sg3-utils (sg3_utils on Red Hat and SUSE)"))
	}
	for _, path := range c.Resource.Args {
		if _, err := a.kernelName(path); err != nil {
			if !c.MayProvide(path) {
				report(agents.MissingPrerequisite, path, err)
			}
			continue
		}
		if c.Depth == agents.Routine || !installed || a.Programs == nil {
			continue
		}
		if err := a.vet(ctx, path); err != nil {
			report(agents.FailoverRisk, path, diag.Errorf("cannot reserve %s: %w", path, err))
		}
	}
	return found
}

// vet returns what would keep a start from reserving a disk, as far as that shows without a grant.
func (a *Agent) vet(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	d := a.disk(path)
	holder, err := d.holder(ctx)
	if err != nil {
		return err
	}
	if last, ok := a.vetted.Load(path); ok && last == holder {
		return nil // the kernel logs each conflict that the test causes
	}
	if err := d.checkPersistence(ctx); err != nil {
		return err
	}
	if _, err := d.isHeldHere(ctx, holder, newKey("", 0, a.Node)); err != nil && a.Node != "" {
		return err
	}
	a.vetted.Store(path, holder)
	return nil
}

// Start takes the reservations, and aborts the former owner's pending writes.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	if a.Programs == nil {
		return agents.Fail("only havend can reserve a disk")
	}
	check := checkUnused
	if a.checkUnused != nil {
		check = a.checkUnused
	}
	own := newKey(c.Origin, c.Grant, a.Node)
	for _, path := range c.Resource.Args {
		err := a.disk(path).take(ctx, own, check)
		if err == nil {
			err = a.record(path, own)
		}
		if err != nil {
			return agents.Fail("cannot reserve %s: %w", path, err)
		}
	}
	return agents.Report{Outcome: agents.Running}
}

// Stop forgets the reservations. It sends nothing to the disks, so it works without them, and cannot harm a new owner.
// Only a start outside the cluster, by haven agent test, is undone.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	for _, path := range c.Resource.Args {
		own, err := a.recorded(path)
		if err == nil && own != noKey && own.grant() == 0 {
			_, err = a.disk(path).run(ctx, "--out", "--register", "--param-aptpl", "--param-rk="+own.String(), "--param-sark=0")
		}
		if err == nil || errors.Is(err, errConflict) {
			err = a.file(path).Remove()
		}
		if err != nil {
			return agents.Fail("cannot give up %s: %w", path, err)
		}
	}
	return agents.Report{Outcome: agents.Stopped}
}

// Monitor fails if a disk says that this node has lost the reservation. A disk that does not answer causes only a
// warning.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	ctx, cancel := context.WithTimeout(ctx, process.Remaining(ctx)/2)
	defer cancel()
	report := agents.Report{Outcome: agents.Running}
	for _, path := range c.Resource.Args {
		own, err := a.recorded(path)
		if err == nil && own == noKey {
			return agents.Report{Outcome: agents.Stopped}
		}
		if c.Purpose.AsksOnlyPresence() {
			return report
		}
		held := false
		if err == nil {
			held, err = a.disk(path).isHeldBy(ctx, own)
		}
		switch {
		case err != nil:
			report = agents.Reportf(agents.Soft, "cannot check the reservation of %s: %w", path, err)
		case !held:
			return agents.Fail("this node has lost the reservation of %s", path)
		}
	}
	return report
}

// Footprint lists the disks. A start on any other node preempts this node, or fails.
func (a *Agent) Footprint(_ context.Context, c *agents.Call) (agents.Footprint, error) {
	var f agents.Footprint
	for _, path := range c.Resource.Args {
		name, err := a.kernelName(path)
		if err != nil {
			return agents.Footprint{}, err
		}
		f.Fences = append(f.Fences, name)
	}
	return f, nil
}

// Disks returns the disks. A standby can read them too, because the reservation excludes only writes.
func (*Agent) Disks(_ context.Context, c *agents.Call) ([]string, error) { return c.Resource.Args, nil }

func (a *Agent) file(path string) nodefile.File {
	return nodefile.Volatile(filepath.Join(a.Dir, url.PathEscape(path))).WithMode(0o644).WithDir(0o755)
}

func (a *Agent) record(path string, own key) error { return a.file(path).Write([]byte(own.String())) }

// recorded returns the key with which this node has started on a disk, or noKey.
func (a *Agent) recorded(path string) (key, error) {
	text, err := a.file(path).Read()
	if errors.Is(err, nodefile.ErrAbsent) {
		return noKey, nil
	}
	if err != nil {
		return noKey, err
	}
	n, err := strconv.ParseUint(string(text), 0, 64)
	return key(n), err
}

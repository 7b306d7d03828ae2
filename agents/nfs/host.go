package nfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/exports"
	"haven/internal/mountinfo"
	"haven/internal/nodefile"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/problem"
)

// Debian starts its own NFS server at the installation, at each boot and at each upgrade. The kernel has only one NFS
// server, so the agent stops Debian's units, and makes systemd skip them while the agent's server runs.

const (
	trackerUnit = "nfsdcld.service"
	statdUnit   = "rpc-statd.service" // also serves the node's own NFS 3 mounts
)

var (
	serverUnits   = []string{"nfs-server.service", "nfs-mountd.service", "nfs-idmapd.service", trackerUnit}
	rpcbindUnits  = []string{"rpcbind.socket", "rpcbind.service"}
	replacedUnits = slices.Concat(serverUnits, []string{statdUnit})
)

const runtimeUnitDir = "/run/systemd/system"

// Diagnose implements agents.Diagnoser.
func (a *Agent) Diagnose(ctx context.Context, c *agents.Call) []problem.Problem {
	found := agents.Lacking(a.missingPrerequisite(ctx, c))
	if c.Depth == agents.Review {
		found = append(found, a.review(c)...)
	}
	if c.Runner != nil && (c.Depth == agents.Survey || c.Depth == agents.Review) {
		found = append(found, surveyNames(ctx, c, a.dir)...)
	}
	return found
}

// surveyNames reports the clients that do not resolve on this node. A Survey also remembers the others' addresses
// in dir, for a failover during which the DNS is down.
func surveyNames(ctx context.Context, c *agents.Call, dir string) []problem.Problem {
	known := loadHosts(dir)
	failed := known.resolve(ctx, c.Runner, c.Resource.Exports(), surveyLookupLimit)
	if c.Depth == agents.Survey {
		known.save(dir)
	}
	if len(failed) == 0 {
		return nil
	}
	return []problem.Problem{{
		Code:     agents.FailoverRisk,
		Part:     "clients",
		Headline: "the names of NFS clients do not resolve: " + phrase.And(failed),
		Fix:      "correct the names, or add them to the DNS or to /etc/hosts on each node; Haven retries automatically",
	}}
}

// missingPrerequisite reports a missing package or kernel module, or another NFS server that is in use.
func (a *Agent) missingPrerequisite(ctx context.Context, c *agents.Call) (part, reason string) {
	const nfsPackage = "nfs-kernel-server (nfs-utils on Red Hat)"
	for _, need := range []struct{ program, in string }{
		{"rpc.nfsd", nfsPackage}, {"exportfs", nfsPackage}, {clientTracker, nfsPackage}, {mountDaemon, nfsPackage},
		{idMapper, nfsPackage}, {statusMonitor, nfsPackage}, {"mkfs.ext4", "e2fsprogs"}, {"unshare", "util-linux"},
	} {
		if process.Find(need.program) == "" {
			return need.program, fmt.Sprintf("%s was not found on this node: install %s", need.program, need.in)
		}
	}
	for _, module := range a.kernel().unloadedModules() {
		if !agents.KernelModuleAvailable(a.root, module) {
			return module, fmt.Sprintf("this node's kernel has no module %s", module)
		}
	}
	if a.isRPCBindMasked() && wantsVersion3(ctx, c) {
		return "rpcbind", "rpcbind is masked, and NFS 3 needs it: systemctl unmask rpcbind.socket rpcbind, or nfsconf --set nfsd vers3 n"
	}
	if err := a.checkForeignServer(); err != nil {
		return "other-server", err.Error()
	}
	return "", ""
}

// checkForeignServer returns an error if a server that Haven has not started exports something. Such a server may have
// clients, and is never stopped.
func (a *Agent) checkForeignServer() error {
	if exists(a.recordFile().Path()) || !a.kernel().nfsdRuns() {
		return nil
	}
	active := a.activeExports()
	if len(active) == 0 || exists(a.recordFile().Path()) { // a start may have begun meanwhile
		return nil
	}
	return diag.Errorf("this node's own NFS server exports %s, and the kernel has only one server: "+
		"remove the export from /etc/exports, and run exportfs -r", active[0].Path)
}

// HasStandby returns true: see Standby.
func (*Agent) HasStandby(config.Resource) bool { return true }

// Standby does all of a start that needs no storage, to shorten the failover.
func (a *Agent) Standby(ctx context.Context, c *agents.Call) error {
	if _, reason := a.missingPrerequisite(ctx, c); reason != "" {
		return nil // the missing prerequisite is in the status already
	}
	if err := a.prepareHost(ctx, c); err != nil {
		return err
	}
	if a.hasOwnExports() {
		return nil // the distribution's server may be about to serve the node's own exports
	}
	if a.checkClientMounts() != nil {
		return a.stopUnits(ctx, c, serverUnits)
	}
	return a.stopUnits(ctx, c, replacedUnits)
}

// hasOwnExports reports whether the node's files have exports, or cannot be read.
func (a *Agent) hasOwnExports() bool {
	files, err := exports.Read(a.root)
	for _, entries := range files {
		if len(entries) > 0 {
			return true
		}
	}
	return err != nil
}

// Retire removes the drop-ins, unless another group's server needs them. The other preparations last until a reboot.
func (a *Agent) Retire(ctx context.Context, c *agents.Call) error {
	if exists(a.recordFile().Path()) || !exists(a.dropInFile(statdUnit)) {
		return nil
	}
	for _, unit := range replacedUnits {
		if err := removeIfExists(a.dropInFile(unit)); err != nil {
			return err
		}
		_ = os.Remove(filepath.Dir(a.dropInFile(unit))) // the directory may have the administrator's drop-ins
	}
	return run(ctx, c, "systemctl", "daemon-reload")
}

// prepareHost provides what the server needs from the kernel and from systemd. On a prepared node it runs no program.
func (a *Agent) prepareHost(ctx context.Context, c *agents.Call) error {
	if err := a.kernel().loadModules(ctx, c); err != nil {
		return err
	}
	if err := mountOnce("nfsd", a.path(nfsdDir)); err != nil {
		return err
	}
	// The last unmount of the nfsd file system stops the server, and an upgrade of nfs-common remounts the file system.
	// So the agent keeps a second mount.
	if err := mountOnce("nfsd", filepath.Join(a.dir, "nfsd")); err != nil {
		return err
	}
	if err := mountOnce("rpc_pipefs", a.pipeDir()); err != nil {
		return err
	}
	if !exists(a.path(runtimeUnitDir)) {
		return nil // no systemd
	}
	if err := a.guardUnits(ctx, c); err != nil {
		return err
	}
	return a.startRPCBind(ctx, c)
}

// mountOnce mounts a file system of the kernel, unless dir already has entries.
func mountOnce(fstype, dir string) error {
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	err := unix.Mount(fstype, dir, fstype, 0, "")
	if err != nil && !errors.Is(err, unix.EBUSY) {
		return diag.Errorf("mount %s on %s: %w", fstype, dir, err)
	}
	return nil
}

// guardUnits makes systemd skip the distribution's units while the agent's server runs. With a mask,
// an upgrade of the package could fail, and the units would be unusable after the group is gone.
func (a *Agent) guardUnits(ctx context.Context, c *agents.Call) error {
	dropIn := "# Written by Haven: skip this unit while a group runs the NFS server.\n" +
		"[Unit]\nConditionPathExists=!" + a.recordFile().Path() + "\n"
	changed := false
	for _, unit := range replacedUnits {
		file := a.dropInFile(unit)
		if old, _ := os.ReadFile(file); string(old) == dropIn {
			continue
		}
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := nodefile.Durable(file).WithMode(0o644).Write([]byte(dropIn)); err != nil {
			return err
		}
		changed = true
	}
	if !changed {
		return nil
	}
	return run(ctx, c, "systemctl", "daemon-reload")
}

// dropInFile is in /etc, so that a failover to a node that has just booted need not wait for a reload of systemd.
func (a *Agent) dropInFile(unit string) string {
	return a.path("/etc/systemd/system", unit+".d", "haven-nfs.conf")
}

// stopUnits stops the units if any is active.
func (a *Agent) stopUnits(ctx context.Context, c *agents.Call, units []string) error {
	// systemd keeps this link for journald. Asking systemd itself would delay every failover.
	isActive := func(unit string) bool { return exists(a.path("/run/systemd/units", "invocation:"+unit)) }
	if !slices.ContainsFunc(units, isActive) {
		return nil
	}
	c.Log.Info("stopping the distribution's NFS server, which exports nothing", "group", c.Group)
	if isActive(trackerUnit) { // nfsdcld would spin once nfsd has stopped; see killTrackerAfterPipe
		if err := run(ctx, c, "systemctl", "stop", trackerUnit); err != nil {
			return err
		}
	}
	return run(ctx, c, "systemctl", append([]string{"stop"}, units...)...)
}

// startRPCBind starts rpcbind, unless the administrator has masked it to serve only NFS 4.
func (a *Agent) startRPCBind(ctx context.Context, c *agents.Call) error {
	if a.isRPCBindMasked() || rpcbind.ping(ctx) == nil {
		return nil
	}
	return run(ctx, c, "systemctl", append([]string{"start"}, rpcbindUnits...)...)
}

func (a *Agent) isRPCBindMasked() bool {
	return slices.ContainsFunc(rpcbindUnits, func(unit string) bool {
		target, _ := os.Readlink(a.path("/etc/systemd/system", unit))
		return target == os.DevNull
	})
}

// wantsVersion3 reports whether nfs.conf is known to leave NFS 3 on.
func wantsVersion3(ctx context.Context, c *agents.Call) bool {
	path := process.Find("nfsconf")
	if path == "" || c.Runner == nil {
		return false
	}
	out, err := c.Runner.Run(ctx, process.Command{Path: path, Args: []string{"--get", "nfsd", "vers3"}, SeparateStdout: true})
	value := strings.ToLower(strings.TrimSpace(out.Stdout))
	return err == nil && !slices.Contains([]string{"n", "no", "f", "false", "off", "0"}, value)
}

// checkClientMounts returns an error if this node is an NFS 3 client with locking. Its lockd then keeps
// running, and begins no grace period when the server starts.
func (a *Agent) checkClientMounts() error {
	mounts, _ := mountinfo.Read(a.path(mountinfo.Self)) // without the table there is nothing to warn of
	for _, m := range mounts {
		options := strings.Split(m.SuperOptions, ",")
		if m.FSType == "nfs" && slices.Contains(options, "vers=3") && !slices.Contains(options, "nolock") {
			return diag.Errorf("this node mounts %s with NFS 3, so NFS 3 clients lose their locks in a failover to it: "+
				"mount it with vers=4 or nolock", m.Point)
		}
	}
	return nil
}

// releaseLockd follows a stop on a node whose lockd keeps running. The clients' locks would block the unmount.
func (a *Agent) releaseLockd(ctx context.Context, c *agents.Call, s server) error {
	var errs []error
	for _, volume := range s.Volumes {
		errs = append(errs, os.WriteFile(a.path(unlockFile), []byte(volume+"\n"), 0))
	}
	errs = append(errs, run(ctx, c, "systemctl", "start", "--no-block", statdUnit))
	return errors.Join(errs...)
}

package filesystem

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// firstRetry is the pause before the second attempt to unmount. The kernel releases a loop device and the NFS server's
// files a moment after their stop, so that attempt comes before the slow search for holders.
const firstRetry = 5 * time.Millisecond

// Stop unmounts the file system and all mounts on or below it. Processes that keep a mount busy get SIGTERM, and
// SIGKILL after stop_wait, until the unmount succeeds or the context ends.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.loadDefinition(c)
	if err != nil {
		return agents.Fail("%w", err)
	}
	here, err := a.ownView()
	if err != nil {
		return agents.Fail("stop: %w", err)
	}
	d.directory = canonical(d.directory, here.mounts)
	x, err := a.resolveDevice(ctx, c, d, here.mounts)
	if err != nil {
		return agents.Fail("stop: %w", err)
	}

	a.stopChecker(ctx, c)

	s := stopper{agent: a, call: c, def: d, device: x, started: time.Now(), signalled: map[process.ID]syscall.Signal{}}
	for wait := firstRetry; ; wait = min(2*wait, time.Second) {
		done, err := s.unmount(ctx)
		switch {
		case done:
			_ = a.stateFile(c).Remove()
			return agents.Report{Outcome: agents.Stopped}
		case ctx.Err() != nil:
			return s.failure(ctx, err)
		case err != nil:
			s.lastErr = err
		}
		if wait == firstRetry {
			_ = process.Pause(ctx, wait) // the next round checks the context
			continue
		}
		if err := s.signalHolders(ctx, wait); err != nil {
			return agents.Fail("stop: %w", err)
		}
	}
}

// stopper is the state of one Stop call.
type stopper struct {
	agent     *Agent
	call      *agents.Call
	def       definition
	device    device
	started   time.Time
	signalled map[process.ID]syscall.Signal // the last signal sent to each process

	progressed bool // something has been unmounted
	views      []view
	remaining  mountTable      // remaining mounts, in all namespaces
	locations  []string        // their locations, for messages
	locked     map[string]bool // namespaces that do not allow unmounting
	holders    []holder        // as last seen
	lastErr    error           // the last unmount error
}

// findMounts returns the mounts to remove, in unmount order: this namespace first, then the others.
func (s *stopper) findMounts() (jobs []unmountJob, err error) {
	if s.def.kind == kindStorage {
		s.views, err = s.agent.views()
	} else {
		var own view
		own, err = s.agent.ownView()
		s.views = []view{own}
	}
	if err != nil {
		return nil, err
	}
	s.remaining = nil
	s.locations = nil
	for _, v := range s.views {
		var roots []mount
		for _, m := range v.mounts {
			inScope := s.def.kind == kindStorage || m.Point == s.def.directory // a device is unmounted everywhere
			isOurs := inScope && s.device.matches(s.def, m)
			occupiesDirectory := v.pid == 0 && s.def.isOccupiedBy(m)
			if isOurs || occupiesDirectory {
				roots = append(roots, m)
			}
		}
		for _, m := range v.mounts.unmountOrder(roots) {
			jobs = append(jobs, unmountJob{v, m})
			s.remaining = append(s.remaining, m)
			s.locations = append(s.locations, v.describe(m))
		}
	}
	return jobs, nil
}

// unmountJob is a mount to remove, with the namespace that has it.
type unmountJob struct {
	view view
	mount
}

// markParents adds the IDs of the mount's ancestors to tried.
func (j unmountJob) markParents(tried map[int]bool) {
	id := j.Parent
	for !tried[id] {
		i := slices.IndexFunc(j.view.mounts, func(m mount) bool { return m.ID == id && m.ID != m.Parent })
		if i < 0 {
			return
		}
		tried[id] = true
		id = j.view.mounts[i].Parent
	}
}

// unmount tries each mount once. done is true when none is left and the kernel has released
// the file system.
func (s *stopper) unmount(ctx context.Context) (done bool, err error) {
	s.locked = map[string]bool{}
	tried := map[int]bool{}
	for {
		jobs, err := s.findMounts()
		if err != nil {
			return false, err
		}
		if len(jobs) == 0 {
			return s.checkReleased()
		}
		i := slices.IndexFunc(jobs, func(j unmountJob) bool { return !tried[j.ID] })
		if i < 0 {
			return false, nil
		}
		j := jobs[i]
		tried[j.ID] = true
		if err := s.unmountOne(ctx, j); err != nil {
			s.lastErr = err
			j.markParents(tried) // the parents cannot be unmounted either
			if ctx.Err() != nil {
				return false, err
			}
			continue
		}
		s.progressed = true
	}
}

// unmountOne unmounts one mount.
func (s *stopper) unmountOne(ctx context.Context, j unmountJob) error {
	if top, ok := j.view.mounts.covering(j.Point); ok && top.ID != j.ID {
		return diag.Errorf("%s is hidden by %s, which has to be unmounted first", diag.Own(j.view.describe(j.mount)), top.show())
	}
	if j.view.pid != 0 {
		err := s.agent.unmountIn(j.view, j.mount)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EPERM) {
			s.locked[j.view.name] = true // locked by a user namespace, whose processes must exit
		}
		if err != nil {
			return diag.Errorf("unmount %s: %w", diag.Own(j.view.describe(j.mount)), err)
		}
		return nil
	}

	umount, err := s.agent.findProgram("umount")
	if err != nil {
		return err
	}
	var args []string
	if s.def.kind == kindNetwork || j.isNFS() {
		args = append(args, "-c") // do not access the path: the server may be down
	}
	if s.def.kind == kindNetwork && time.Since(s.started) >= s.def.stopWait {
		args = append(args, "-f") // abort pending requests
	}
	out, err := s.call.Runner.Run(ctx, process.Command{Path: umount, Args: append(args, j.Point)})
	if err != nil {
		return diag.Errorf("umount %s: %w", phrase.Shell(j.Point), err)
	}
	if out.Exit != 0 {
		return diag.Errorf("umount %s: exit code %d: %s", phrase.Shell(j.Point), out.Exit, out.Tail())
	}
	return nil
}

// checkReleased reports whether the kernel has released the unmounted file system.
func (s *stopper) checkReleased() (bool, error) {
	if s.def.kind != kindStorage || len(s.device.otherSubvolumes) > 0 {
		return true, nil
	}
	if s.device.inUseByKernel(s.agent.Sys) || s.progressed && s.device.isBusy() {
		s.lastErr = diag.Errorf("%s is no longer visibly mounted, but the kernel still uses its file system", showSource(s.def.device))
		return false, nil
	}
	return true, nil
}

// findHolders returns the processes that hold one of the remaining mounts, or the device.
func (s *stopper) findHolders() ([]holder, error) {
	scan := holderSearch{
		proc:      s.agent.Proc,
		mountIDs:  map[int]bool{},
		known:     map[int]bool{},
		devs:      map[string]bool{},
		mountDevs: map[string]bool{},
		locked:    s.locked,
		detached:  len(s.remaining) == 0,
		btrfs:     s.device.btrfs,
	}
	for _, v := range s.views {
		for _, m := range v.mounts {
			scan.known[m.ID] = true
		}
	}
	for _, m := range s.remaining {
		scan.mountIDs[m.ID] = true
		scan.mountDevs[m.Dev] = true
		scan.points = append(scan.points, m.Point)
	}
	if s.def.kind == kindStorage {
		for _, dev := range s.device.devs {
			scan.devs[dev] = true
		}
	}
	return scan.holders()
}

// signalHolders signals the processes that hold a mount, and waits a limited time for them to exit.
func (s *stopper) signalHolders(ctx context.Context, wait time.Duration) error {
	var err error
	s.holders, err = s.findHolders()
	if err != nil {
		return err
	}

	deadline := s.started.Add(s.def.stopWait)
	sig := syscall.SIGTERM
	if !time.Now().Before(deadline) {
		deadline = time.Now().Add(max(wait, 200*time.Millisecond))
		sig = syscall.SIGKILL
	}
	var pending []process.ID
	for _, h := range s.holders {
		if h.protected || !s.def.kill {
			continue
		}
		if s.signalled[h.ID] != sig {
			s.call.Log.Warn("a process is blocking an unmount", "group", s.call.Group, "resource", s.call.Resource.Name,
				"process", h.String(), "signal", sig.String())
			if err := h.terminate(sig); err != nil {
				return err
			}
			s.signalled[h.ID] = sig
		}
		pending = append(pending, h.ID)
	}

	if len(pending) == 0 {
		_ = process.Pause(ctx, wait) // the caller checks the context
		return nil
	}
	waitCtx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for _, id := range pending {
		if err := id.Wait(waitCtx); err != nil && waitCtx.Err() == nil {
			return err
		}
	}
	return nil
}

// maxHoldersShown is how many holders a reason names.
const maxHoldersShown = 5

// failure reports the remaining mounts and their holders.
func (s *stopper) failure(ctx context.Context, err error) agents.Report {
	if err == nil {
		err = s.lastErr
	}
	device := s.def.device
	if mayHoldLogin(device) {
		device = "the file system"
	}
	text := fmt.Sprintf("stop: %s is still in use (%v)", device, context.Cause(ctx))
	if len(s.locations) > 0 {
		text = fmt.Sprintf("stop: %s is still mounted on %s (%v)", device, joinFirst(s.locations), context.Cause(ctx))
	}

	var held, usages []string
	for _, h := range s.holders {
		if !h.Exited() {
			held = append(held, h.name())
			usages = append(usages, h.String())
		}
	}
	points := make([]string, len(s.remaining))
	for i, m := range s.remaining {
		points[i] = m.Point
	}
	if len(points) == 0 {
		points = []string{s.def.directory}
	}
	kernel := s.agent.kernelHolders(points, s.views)

	if len(held) > 0 {
		text += "; held by " + joinFirst(held)
	}
	if len(kernel) > 0 {
		text += "; " + joinFirst(kernel)
	}
	if len(held)+len(kernel) == 0 {
		text += "; no process was found that holds it"
	}
	if !s.def.kill && len(held) > 0 {
		text += "; kill = no is set: stop them manually"
	}
	var last diag.Message
	if err != nil {
		last = diag.Of(err)
	}
	if last.Cause != "" {
		text += "; " + last.Cause
	}
	// Read-only users must not see which files other users have open.
	return agents.Fail("%s: %s", diag.Own(text), diag.Combine(last.Output, diag.Output(joinFirst(usages))))
}

// joinFirst joins the first few items of a list.
func joinFirst(list []string) string {
	if len(list) > maxHoldersShown {
		return strings.Join(list[:maxHoldersShown], ", ") + fmt.Sprintf(" and %d more", len(list)-maxHoldersShown)
	}
	return strings.Join(list, ", ")
}

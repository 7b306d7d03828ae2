package filesystem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/internal/process"
)

// Stop unmounts the file system and all mounts on or below it. Processes that keep it busy
// get SIGTERM, and SIGKILL after stop_wait, until the unmount succeeds or the context ends.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	d, err := a.definition(c)
	if err != nil {
		return agents.Fail("%w", err)
	}
	here, err := a.ownView()
	if err != nil {
		return agents.Fail("stop: %w", err)
	}
	d.directory = canonical(d.directory, here.mounts)
	x, err := a.find(ctx, c, d, here.mounts)
	if err != nil {
		return agents.Fail("stop: %w", err)
	}

	s := stopper{agent: a, call: c, def: d, device: x, since: time.Now(), signalled: map[process.ID]syscall.Signal{}}
	for wait := 10 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		done, err := s.unmount(ctx)
		switch {
		case done:
			_ = os.Remove(a.file(c))
			return agents.Report{Outcome: agents.Stopped}
		case ctx.Err() != nil:
			return s.failure(ctx, err)
		case err != nil:
			s.last = err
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
	since     time.Time
	signalled map[process.ID]syscall.Signal // the last signal sent to each process

	progressed bool // something has been unmounted
	views      []view
	left       table           // remaining mounts, in all namespaces
	places     []string        // their locations, for messages
	locked     map[string]bool // namespaces that do not allow unmounting
	holders    []holder        // as last seen
	last       error           // the last unmount error
}

// findMounts returns the mounts to remove, in unmount order: this namespace first, then the others.
func (s *stopper) findMounts() (jobs []job, err error) {
	if s.def.kind == storage {
		s.views, err = s.agent.views()
	} else {
		var own view
		own, err = s.agent.ownView()
		s.views = []view{own}
	}
	if err != nil {
		return nil, err
	}
	s.left = nil
	s.places = nil
	for _, v := range s.views {
		var roots []mount
		for _, m := range v.mounts {
			inScope := s.def.kind == storage || m.point == s.def.directory // a device is unmounted everywhere
			isOurs := inScope && s.device.is(s.def, m)
			occupiesDirectory := v.pid == 0 && s.def.occupied(m)
			if isOurs || occupiesDirectory {
				roots = append(roots, m)
			}
		}
		for _, m := range v.mounts.trees(roots) {
			jobs = append(jobs, job{v, m})
			s.left = append(s.left, m)
			s.places = append(s.places, v.where(m))
		}
	}
	return jobs, nil
}

// job is a mount to remove, with the namespace that has it.
type job struct {
	view view
	mount
}

// markParents adds the IDs of the mount's ancestors to tried.
func (j job) markParents(tried map[int]bool) {
	id := j.parent
	for !tried[id] {
		i := slices.IndexFunc(j.view.mounts, func(m mount) bool { return m.id == id && m.id != m.parent })
		if i < 0 {
			return
		}
		tried[id] = true
		id = j.view.mounts[i].parent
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
			return s.released()
		}
		i := slices.IndexFunc(jobs, func(j job) bool { return !tried[j.id] })
		if i < 0 {
			return false, nil
		}
		j := jobs[i]
		tried[j.id] = true
		if err := s.unmountOne(ctx, j); err != nil {
			s.last = err
			j.markParents(tried) // they cannot be unmounted either
			if ctx.Err() != nil {
				return false, err
			}
			continue
		}
		s.progressed = true
	}
}

// unmountOne unmounts one mount.
func (s *stopper) unmountOne(ctx context.Context, j job) error {
	if top, ok := j.view.mounts.covering(j.point); ok && top.id != j.id {
		return fmt.Errorf("%s is hidden by %s, which has to be unmounted first", j.view.where(j.mount), top)
	}
	if j.view.pid != 0 {
		err := s.agent.unmountIn(j.view, j.mount)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EPERM) {
			s.locked[j.view.name] = true // locked by a user namespace, whose processes must exit
		}
		if err != nil {
			return fmt.Errorf("unmount %s: %w", j.view.where(j.mount), err)
		}
		return nil
	}

	umount, err := s.agent.program("umount")
	if err != nil {
		return err
	}
	var args []string
	if s.def.kind == network || j.nfs() {
		args = append(args, "-c") // do not access the path: the server may be down
	}
	if s.def.kind == network && time.Since(s.since) >= s.def.stopWait {
		args = append(args, "-f") // abort pending requests
	}
	out, err := s.call.Runner.Run(ctx, process.Command{Path: umount, Args: append(args, j.point)})
	if err != nil {
		return fmt.Errorf("umount %s: %w", j.point, err)
	}
	if out.Exit != 0 {
		return fmt.Errorf("umount %s: exit code %d: %s", j.point, out.Exit, out.Tail())
	}
	return nil
}

// released reports whether the kernel has released the unmounted file system.
func (s *stopper) released() (bool, error) {
	if s.def.kind != storage || len(s.device.others) > 0 {
		return true, nil
	}
	if s.device.inUseByKernel(s.agent.Sys) || s.progressed && s.device.claimed() {
		s.last = fmt.Errorf("%s has no visible mount any more, but the kernel still uses its file system", s.def.device)
		return false, nil
	}
	return true, nil
}

// findHolders returns the processes that hold one of the remaining mounts, or the device.
func (s *stopper) findHolders() ([]holder, error) {
	find := search{
		proc:     s.agent.Proc,
		ids:      map[int]bool{},
		known:    map[int]bool{},
		devs:     map[string]bool{},
		near:     map[string]bool{},
		locked:   s.locked,
		detached: len(s.left) == 0,
		btrfs:    s.device.btrfs,
	}
	for _, v := range s.views {
		for _, m := range v.mounts {
			find.known[m.id] = true
		}
	}
	for _, m := range s.left {
		find.ids[m.id] = true
		find.near[m.dev] = true
		find.points = append(find.points, m.point)
	}
	if s.def.kind == storage {
		for _, dev := range s.device.devs {
			find.devs[dev] = true
		}
	}
	return find.holders()
}

// signalHolders signals the processes that hold a mount, and waits a limited time for them to exit.
func (s *stopper) signalHolders(ctx context.Context, wait time.Duration) error {
	var err error
	s.holders, err = s.findHolders()
	if err != nil {
		return err
	}

	until := s.since.Add(s.def.stopWait)
	sig := syscall.SIGTERM
	if !time.Now().Before(until) {
		until = time.Now().Add(max(wait, 200*time.Millisecond))
		sig = syscall.SIGKILL
	}
	var pressed []process.ID
	for _, h := range s.holders {
		if h.protected || !s.def.kill {
			continue
		}
		if s.signalled[h.ID] != sig {
			s.call.Log.Warn("a process prevents an unmount", "group", s.call.Group, "resource", s.call.Resource.Name,
				"process", h.String(), "signal", sig.String())
			if err := h.Signal(sig); err != nil {
				return err
			}
			s.signalled[h.ID] = sig
		}
		pressed = append(pressed, h.ID)
	}

	if len(pressed) == 0 {
		_ = process.Pause(ctx, wait) // the caller checks the context
		return nil
	}
	ended, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	for _, id := range pressed {
		if err := id.Wait(ended); err != nil && ended.Err() == nil {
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
		err = s.last
	}
	text := fmt.Sprintf("stop: %s is still in use (%v)", s.def.device, context.Cause(ctx))
	if len(s.places) > 0 {
		text = fmt.Sprintf("stop: %s is still mounted on %s (%v)", s.def.device, joinFirst(s.places), context.Cause(ctx))
	}

	var held []string
	for _, h := range s.holders {
		if !h.Ended() {
			held = append(held, h.String())
		}
	}
	points := make([]string, len(s.left))
	for i, m := range s.left {
		points[i] = m.point
	}
	if len(points) == 0 {
		points = []string{s.def.directory}
	}
	kernel := s.agent.kernel(points, s.views)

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
		text += "; kill = no: end them by hand"
	}
	if err != nil {
		text += "; " + err.Error()
	}
	return agents.Report{Outcome: agents.Failed, Reason: text}
}

// joinFirst joins the first few items of a list.
func joinFirst(list []string) string {
	if len(list) > maxHoldersShown {
		return strings.Join(list[:maxHoldersShown], ", ") + fmt.Sprintf(" and %d more", len(list)-maxHoldersShown)
	}
	return strings.Join(list, ", ")
}

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/test/chaos/campaign"
	"haven/test/chaos/draft"
	"haven/test/chaos/observer"
	"haven/test/chaos/site"
	"haven/test/chaos/span"
	"haven/test/lab"
)

const (
	// slack is the allowance for measuring and for a busy machine.
	slack = 600 * time.Millisecond
	// arpRetryInterval is how long a kernel may take to ask again for the hardware address of a neighbor that did not
	// answer (retrans_time of arp(7)).
	arpRetryInterval = time.Second
	// recoveryTimeout is how long a daemon may take from its start, or from being resumed, until services that do not
	// belong on its node are stopped.
	recoveryTimeout = 3 * time.Second
	// jitter is the uncertainty of the time at which a service's process has exited.
	jitter = 50 * time.Millisecond
	// absentAfter is the silence after which the cluster counts a voter as absent, less one keepalive of the default
	// timing: silence counts from the last answer.
	absentAfter = 4500 * time.Millisecond
	// maxExtraFiles is how many more open files a daemon may have than at its first audit.
	maxExtraFiles = 24
)

// toleratesTwoOwners reports whether any fault can excuse two owners of a group. Its file must say that it requires
// nothing.
func (c *cluster) toleratesTwoOwners(g draft.Group) bool {
	return c.settings.Options[g].Requires == "nothing"
}

// judgeConflict ends the test as soon as the observer sees two owners that nothing can excuse.
func (c *cluster) judgeConflict(resource string, err error) {
	if !c.toleratesTwoOwners(draft.GroupOf(resource)) {
		c.Abort(campaign.NoSecondStart.BrokenBy(fmt.Errorf("two owners: %w", err)))
	}
}

// checkUndisturbed fails unless the same processes run as before an event.
func (c *cluster) checkUndisturbed(before []observer.Process, event string) error {
	if after := c.observer.Running(); !slices.Equal(before, after) {
		return fmt.Errorf("%s, and that has disturbed a service:\nbefore: %v\nafter: %v", event, before, after)
	}
	return nil
}

// auditNoNeedlessStop checks that a fault of a standby or of the witness has stopped nothing.
func (s *step) auditNoNeedlessStop() error {
	if !s.has(sparesOwner) {
		return nil
	}
	return campaign.NoNeedlessStop.BrokenBy(s.checkUndisturbed(s.processes, "a member without groups has failed"))
}

// overlaps returns the times of the step in which a resource of the group had two owners.
func (s *step) overlaps(g draft.Group) (all []observer.Overlap) {
	for _, r := range s.settings.KnownResources(g) {
		all = append(all, s.window.Overlaps(r)...)
	}
	return all
}

// auditOwners checks that no group had two owners for longer than the faults explain.
func (s *step) auditOwners() (err error) {
	for _, g := range draft.Groups {
		requires := s.settings.Options[g].Requires
		for _, o := range s.overlaps(g) {
			if o.IsService && o.Length() <= jitter {
				continue
			}
			what := "an address"
			if o.IsService {
				what = "a service"
			}
			s.Stats.Time(fmt.Sprintf("two owners of %s that requires %s", what, requires), o.Length())
			if unexplained, limit := s.unexplainedOverlap(g, o); unexplained > limit {
				err = errors.Join(err, fmt.Errorf("two owners: %s on %s and on %s for %v from %s (group %s requires %q; not excused %v, allowed %v)",
					o.Evidence, o.A, o.B, o.Length().Round(time.Millisecond), o.From.Format(campaign.TimeLayout), g.Name(),
					requires, unexplained.Round(time.Millisecond), limit.Round(time.Millisecond)))
			}
		}
	}
	return err
}

// unexplainedOverlap returns the part of an overlap that no fault explains, and the limit for that time.
func (s *step) unexplainedOverlap(g draft.Group, o observer.Overlap) (unexplained, limit time.Duration) {
	if !s.toleratesTwoOwners(g) || s.shape.twoNode == "fence" { // in the latter case no node takes over without fencing
		return o.Length(), 0
	}
	timing := s.active.Timing
	// A node may run groups without contact for this long. The lab's stores are in memory, so no disk adds to it.
	lease := (timing.Deadtime + 3*timing.Keepalive + 100*time.Millisecond) * 101 / 100
	stalled := s.stalls.Total(o.From.Add(-lease), o.To)
	if !s.has(ambiguous) {
		return o.Length(), stalled
	}

	var excuses []span.Span
	// An owner that is cut off while a voter is absent keeps the group, even if that voter returns to the other side.
	if s.shape.twoNode == "takeover" || s.hadAbsentVoter() || s.hadLongSilence(o.From) {
		for _, p := range s.site.Network.Partitions(o.A, o.B, s.window.Begin) {
			excuses = append(excuses, p.Extend(2*timing.Keepalive+arpRetryInterval+slack))
		}
	}
	if o.IsService {
		for _, unable := range append(s.unableToStop(g, o.A), s.unableToStop(g, o.B)...) {
			excuses = append(excuses, unable.Extend(recoveryTimeout))
		}
		for _, p := range s.partitionsWithoutCarrier(o.A, o.B) {
			excuses = append(excuses, p.Extend(2*timing.Keepalive+slack))
		}
	}
	// Address lifetimes are whole seconds, and the kernel enforces them to within 200 ms.
	const expiryDelay = 1200 * time.Millisecond
	return span.Total(o.Subtract(excuses)), lease - timing.Deadtime + timing.Keepalive + expiryDelay + slack + stalled
}

// partitionsWithoutCarrier returns the partitions of two nodes in which one of them had no cable for some time. Such a
// node keeps its services until it learns of the takeover.
func (s *step) partitionsWithoutCarrier(a, b string) []span.Span {
	network := s.site.Network
	unplugged := append(network.Unplugged(a, s.window.Begin), network.Unplugged(b, s.window.Begin)...)
	return slices.DeleteFunc(network.Partitions(a, b, s.window.Begin), func(p span.Span) bool {
		return span.Total(p.Subtract(unplugged)) == p.Length()
	})
}

// unableToStop returns the spans in which a node could not stop the services of a group.
func (s *step) unableToStop(g draft.Group, node string) []span.Span {
	spans := s.site.Machine(node).Absences(s.window.Begin)
	for _, h := range s.hangs {
		if h.group == g && h.node == node {
			spans = append(spans, h.Span)
		}
	}
	return spans
}

// hadAbsentVoter reports whether a member has shut down or was fenced in this step.
func (s *step) hadAbsentVoter() bool {
	isFencing := func(r lab.PowerRequest) bool { return r.Action == "off" && r.Done.After(s.window.Begin) }
	return s.has(shutsDown) || slices.ContainsFunc(s.site.Power().Requests(), isFencing)
}

// hadLongSilence reports whether a member had been down or cut off for absentAfter before t.
func (s *step) hadLongSilence(t time.Time) bool {
	var silences []span.Span
	for _, m := range s.members {
		silences = append(silences, m.Absences(s.window.Begin)...)
		for _, other := range s.members {
			silences = append(silences, s.site.Network.Partitions(m.Name(), other.Name(), s.window.Begin)...)
		}
	}
	return slices.ContainsFunc(silences, func(x span.Span) bool { return x.Length() >= absentAfter && t.Sub(x.From) >= absentAfter })
}

// auditHeal checks the end of a single partition of two nodes that take over. A group that ran on both must soon stop
// on one, once, and must not restart on the other.
func (s *step) auditHeal() (err error) {
	if s.shape.twoNode != "takeover" || len(s.actors) != 1 || !s.has(partitions) {
		return nil
	}
	splits := s.site.Network.Partitions(s.members[0].Name(), s.members[1].Name(), s.window.Begin)
	if len(splits) != 1 {
		return nil
	}
	healed := splits[0].To
	allowed := 2*s.active.Timing.Keepalive + slack
	if s.has(unplugs) {
		allowed += arpRetryInterval
	}

	for _, line := range s.active.Lines {
		if s.settings.Options[line.Group()].Failback {
			continue
		}
		for _, o := range s.overlaps(line.Group()) {
			if o.From.After(healed) || o.To.Before(healed) {
				continue
			}
			took := o.To.Sub(healed)
			limit := allowed + s.stalls.Total(healed, o.To)
			if o.IsService {
				limit += time.Duration(len(line.Processes())) * 200 * time.Millisecond // their stops, one after the other
			} else {
				s.Stats.Time("from the heal of a split to one address", took)
			}
			if took > limit {
				err = errors.Join(err, fmt.Errorf("%s on both nodes for %v after the partition ended; the limit is %v",
					o.Evidence, took.Round(time.Millisecond), limit.Round(time.Millisecond)))
			}
		}
		for _, service := range line.Processes() {
			err = errors.Join(err, s.auditRestarts(service, healed))
		}
	}
	return err
}

// auditRestarts checks that after a partition a service was not restarted, or stopped more than once.
func (s *step) auditRestarts(service string, healed time.Time) error {
	// A stall of the whole lab is a second fault, in which an owner may lose its lease and stop its groups.
	if s.stalls.Total(s.window.Begin, time.Now()) >= s.active.Timing.Deadtime {
		return nil
	}

	// A node that took the group over may still be starting it when the partition ends, so only a second start counts.
	ranOn := map[string]bool{}
	stops := 0
	for _, p := range s.observer.Since(s.window.Begin) {
		if p.Service != service {
			continue
		}
		if p.Started.After(healed) && ranOn[p.Node] {
			return fmt.Errorf("%s was started again on %s after the partition ended", service, p.Node)
		}
		ranOn[p.Node] = true
		if p.Exited.After(healed) {
			stops++
		}
	}
	if stops > 1 {
		return fmt.Errorf("%s was stopped %d times after the partition ended", service, stops)
	}
	return nil
}

// mayCauseFencing reports whether the actions of the step can justify fencing.
func (s *step) mayCauseFencing() bool {
	// In maintenance a daemon stops without a goodbye. If maintenance ends before it is back, its node counts as lost.
	inMaintenance := s.played(func(a action) bool { return a.name == "order-maintenance" })
	return inMaintenance && s.has(shutsDown) || s.played(func(a action) bool { return !a.is(harmless) })
}

// auditFencing checks that no node was fenced needlessly, or by itself.
func (s *step) auditFencing() (err error) {
	for _, r := range s.site.Power().Requests() {
		if r.Action != "off" || r.At.Before(s.window.Begin) {
			continue
		}
		s.Stats.Count("fencing requests")
		s.logf("%s is fenced by %s; with success: %t", r.Target, r.From, !r.Done.IsZero())
		if !s.mayCauseFencing() && s.stalls.Total(s.window.Begin, r.At) < s.active.Timing.Deadtime/2 {
			err = errors.Join(err, fmt.Errorf("%s was fenced by %s needlessly", r.Target, r.From))
		}
		if r.From == r.Target {
			err = errors.Join(err, fmt.Errorf("%s has fenced itself", r.Target))
		}
	}
	return err
}

// auditInterfaces moves a group to each node whose interfaces have changed. A node that can no longer hold an address
// would otherwise go unnoticed, because the others run its groups.
func (s *step) auditInterfaces() error {
	for _, m := range without(s.changed, s.witness) {
		lines := s.residentLines()
		i := slices.IndexFunc(lines, func(l draft.Line) bool {
			return len(s.orders.EligibleNodes(l.Name, []string{m.Name()}, new(api.Status))) > 0
		})
		if i < 0 || s.ownerOf(lines[i]) == m {
			continue
		}
		line := lines[i]
		s.cleanUp()
		// The node may still be finding out that its interface is back.
		err := s.await(s.mix.timeout, func() error {
			s.request(m, api.Request{Verb: api.RequestMove, Group: line.Name, Node: m.Name()})
			return s.await(recoveryTimeout, func() error {
				_, err := s.checkServesOn(line, m.Name())
				return err
			})
		})
		if err != nil {
			return fmt.Errorf("%s does not take %s after its interface has changed: %w", m, line.Name, err)
		}
		if err := s.converge(); err != nil {
			return err
		}
	}
	return nil
}

// checkOwnExits fails if a daemon has ended by itself, unless an action of the mix can give it a reason to.
func (c *cluster) checkOwnExits() error {
	if c.mix.has(endsDaemon) {
		return nil
	}
	return forEach(c.site.Machines, (*site.Machine).OwnExit)
}

// auditRecords checks what the services and the daemons have recorded since the last call.
func (c *cluster) auditRecords() error {
	err := errors.Join(c.observer.CheckOrder(), c.observer.CheckReleased())
	for _, m := range c.site.Machines {
		err = errors.Join(err, c.auditLog(m))
	}
	return err
}

// auditLog looks for crashes and data races in the new lines of a daemon's log.
func (c *cluster) auditLog(m *site.Machine) error {
	log, err := os.Open(m.LogFile())
	if err != nil {
		return err
	}
	defer log.Close()
	text, err := io.ReadAll(io.NewSectionReader(log, c.logOffsets[m.Name()], math.MaxInt32))
	if err != nil {
		return err
	}
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	c.logOffsets[m.Name()] += int64(len(text))

	// Go ends a program that gets no thread, as during exhaustProcesses. Elsewhere checkOwnExits reports that.
	text = bytes.ReplaceAll(text, []byte("fatal error: newosproc"), nil)
	for _, bad := range []string{"WARNING: DATA RACE", "panic: ", "fatal error: "} {
		if bytes.Contains(text, []byte(bad)) {
			return fmt.Errorf("havend on %s printed %q", m, bad)
		}
	}
	return nil
}

// auditOrphans checks that no process is left behind. Damage may have processes of its own.
func (c *cluster) auditOrphans() error {
	if c.site.HasDamage() {
		return nil
	}
	return forEach(c.site.Machines, func(m *site.Machine) error {
		list := func() []site.Process {
			var services []int
			for _, p := range c.observer.Running() {
				if p.Node == m.Name() {
					services = append(services, p.PID)
				}
			}
			return m.Orphans(services)
		}
		orphans := list()
		// Monitors and their scripts come and go.
		return c.await(2*time.Second, func() error {
			now := list()
			for _, p := range orphans {
				if slices.ContainsFunc(now, p.Is) {
					return fmt.Errorf("process %d on %s is an orphan: %s", p.PID, m, p.Command)
				}
			}
			return nil
		})
	})
}

// auditOpenFiles checks that no daemon has many more open files than at its first audit.
func (c *cluster) auditOpenFiles() error {
	for _, m := range c.members {
		pid := m.DaemonHostPID()
		files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
		if err != nil {
			continue // it has just ended
		}
		if _, seen := c.firstFiles[pid]; !seen {
			c.firstFiles[pid] = len(files)
		}
		c.Stats.Peak("peak of a daemon: open files", len(files))
		c.Stats.Peak("peak of a daemon: MiB of memory", residentBytes(pid)>>20)
		if len(files) > c.firstFiles[pid]+maxExtraFiles {
			return fmt.Errorf("havend on %s has %d open files; at its first audit it had %d", m, len(files), c.firstFiles[pid])
		}
	}
	return nil
}

// residentBytes returns the resident set size of a process, or 0 if it has exited.
func residentBytes(pid int) int {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	var size, resident int
	_, _ = fmt.Sscan(string(text), &size, &resident)
	return resident * os.Getpagesize()
}

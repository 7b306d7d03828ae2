package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/lab"
)

const (
	// convergeTimeout is how long a repaired cluster may take to converge. It covers
	// boots, initdead, request timeouts and failed starts.
	convergeTimeout = 60 * time.Second
	// stablePeriod is how long it must stay converged.
	stablePeriod = time.Second
	// cleanupDelay is the wait before failed groups are cleaned up, as an
	// operator would.
	cleanupDelay = 12 * time.Second
	// slack is the allowance for measuring and for a busy machine.
	slack = 600 * time.Millisecond
	// arpRetryInterval is how long a kernel may take to ask again for the hardware
	// address of a neighbour that did not answer (retrans_time of arp(7)).
	arpRetryInterval = time.Second
	// recoveryTimeout is how long a daemon may take from its start, or from being
	// resumed, until services that do not belong on its node are stopped.
	recoveryTimeout = 3 * time.Second
	// jitter is the uncertainty of a process's exit time in the service log.
	jitter = 50 * time.Millisecond
	// maxARPGap is the longest gap between a node's ARP replies within one
	// interval.
	maxARPGap = 50 * time.Millisecond
	// maxExtraFiles is how many more open files a daemon may have than at its first audit.
	maxExtraFiles = 24
)

// observer watches the groups' addresses from the client during one step.
type observer struct {
	begin   time.Time
	watches map[string]*lab.Watch
	probes  map[string]*lab.Probe
}

func (r *harness) observe() (*observer, error) {
	o := &observer{begin: time.Now(), watches: map[string]*lab.Watch{}, probes: map[string]*lab.Probe{}}
	for _, g := range r.groups {
		w, err := r.lab.Client().WatchAddress(g.address, 10*time.Millisecond)
		if err != nil {
			return nil, err
		}
		o.watches[g.name] = w
		o.probes[g.name], err = r.lab.Client().Probe(g.address, 10*time.Millisecond)
		if err != nil {
			return nil, err
		}
	}
	return o, nil
}

func (o *observer) stop() {
	for _, w := range o.watches {
		w.Stop()
	}
	for _, p := range o.probes {
		p.Stop()
	}
}

// claim is an interval in which a node had an address or ran a service.
type claim struct {
	node string
	span
}

// overlap is an interval in which the claims of two nodes overlap.
type overlap struct {
	a, b string
	span
}

func overlaps(claims []claim) (list []overlap) {
	for i, x := range claims {
		for _, y := range claims[i+1:] {
			if both := x.intersect(y.span); x.node != y.node && both.length() > 0 {
				list = append(list, overlap{x.node, y.node, both})
			}
		}
	}
	return list
}

// evidence lists the claims on one address or service, from one source.
type evidence struct {
	what    string
	service bool
	claims  []claim
}

func (r *harness) evidence(g group, o *observer) (list []evidence) {
	for _, a := range g.addresses() {
		e := evidence{what: "the kernels had " + a.String()}
		for _, h := range r.sampler.since(a, o.begin) {
			e.claims = append(e.claims, claim{h.node, span{h.from, h.to}})
		}
		list = append(list, e)
	}

	if w := o.watches[g.name]; w != nil {
		e := evidence{what: "ARP was answered for " + g.address.String()}
		for mac, held := range w.Holders(maxARPGap) {
			for _, i := range held {
				e.claims = append(e.claims, claim{r.lab.NodeOf(mac), span{i.From, i.To}})
			}
		}
		list = append(list, e)
	}

	lifetimes := r.serviceLog.since(o.begin)
	for _, name := range g.services {
		e := evidence{what: "service " + name + " ran", service: true}
		for _, s := range lifetimes {
			if s.Service == name {
				end := s.exited
				if end.IsZero() {
					end = time.Now()
				}
				e.claims = append(e.claims, claim{s.Node, span{s.started, end}})
			}
		}
		list = append(list, e)
	}
	return list
}

// auditOwners checks that no group had two owners at once.
func (r *harness) auditOwners(o *observer, kinds []string) (violations []string) {
	isFencing := func(x lab.PowerRequest) bool { return x.Action == "off" && x.Done.After(o.begin) }
	faults := circumstances{
		ambiguous:   containsAny(kinds, ambiguousFaults),
		absentVoter: containsAny(kinds, shutdownFaults) || r.fencing && slices.ContainsFunc(r.lab.Power().Requests(), isFencing),
	}
	for _, s := range r.serviceLog.since(o.begin) {
		if g := r.groupOf(s.Service); s.LockHolder != "" && s.started.After(o.begin) && g.requires != "nothing" {
			violations = append(violations, fmt.Sprintf("%s: %s requires %s and was started on %s while %s",
				s.started.Format(campaign.TimeLayout), s.Service, g.requires, s.Node, s.LockHolder))
		}
	}

	for _, g := range append(slices.Clone(r.groups), r.extra) {
		for _, e := range r.evidence(g, o) {
			for _, d := range overlaps(e.claims) {
				unexplained := d.length()
				limit := time.Duration(0)
				if e.service && unexplained <= jitter {
					continue
				}
				r.recordOverlap(g, e.service, d.length())
				if g.requires == "nothing" {
					unexplained, limit = r.unexplainedOverlap(g, d, e.service, faults, o.begin)
				}
				if unexplained > limit {
					violations = append(violations, fmt.Sprintf("%s on %s and on %s for %v from %s (group %s requires %s; not excused %v, allowed %v)",
						e.what, d.a, d.b, d.length().Round(time.Millisecond), d.from.Format(campaign.TimeLayout), g.name,
						g.requires, unexplained.Round(time.Millisecond), limit.Round(time.Millisecond)))
				}
			}
		}
	}
	return violations
}

// recordOverlap adds a time with two owners to the statistics, whether it is a violation or not.
func (r *harness) recordOverlap(g group, service bool, length time.Duration) {
	what := "an address"
	if service {
		what = "a service"
	}
	r.stats.Time(fmt.Sprintf("two owners of %s that requires %s", what, g.requires), length)
}

// circumstances are the facts about a step that can excuse two owners of a group that requires nothing.
type circumstances struct {
	ambiguous   bool // it has one of ambiguousFaults
	absentVoter bool // a member has shut down or was fenced
}

// absentAfter is the silence after which the cluster counts a voter as absent, less one keepalive of the default timing:
// silence counts from the last answer.
const absentAfter = 4500 * time.Millisecond

// hadLongSilence reports whether a member had been down or cut off for absentAfter before an overlap began.
func (r *harness) hadLongSilence(d overlap, begin time.Time) bool {
	isLong := func(s span) bool { return s.to.Sub(s.from) >= absentAfter && d.from.Sub(s.from) >= absentAfter }
	for _, n := range r.lab.Nodes() {
		silences := r.absences(n.Name(), begin)
		for _, other := range r.lab.Nodes() {
			silences = append(silences, r.net.partitions(n.Name(), other.Name(), begin)...)
		}
		if slices.ContainsFunc(silences, isLong) {
			return true
		}
	}
	return false
}

// unexplainedOverlap judges an overlap of two owners of a group that requires nothing. It
// returns the time that no fault explains, and the limit for that time.
func (r *harness) unexplainedOverlap(g group, d overlap, service bool, faults circumstances, begin time.Time) (unexplained, limit time.Duration) {
	stalled := r.stalls.Total(d.from.Add(-r.nodeLease()), d.to)
	if r.twoNode == "fence" {
		return d.length(), 0 // no node takes over without fencing
	}
	if !faults.ambiguous {
		return d.length(), stalled
	}
	var excuses []span
	// An owner that is cut off while a voter is absent keeps the group, even if that voter returns to the other side.
	if r.twoNode == "takeover" || faults.absentVoter || r.hadLongSilence(d, begin) {
		for _, s := range r.net.partitions(d.a, d.b, begin) {
			excuses = append(excuses, span{s.from, s.to.Add(2*r.keepalive + arpRetryInterval + slack)})
		}
	}
	if service {
		for _, n := range []string{d.a, d.b} {
			for _, s := range r.absences(n, begin) {
				excuses = append(excuses, span{s.from, s.to.Add(recoveryTimeout)})
			}
			excuses = append(excuses, r.hangs(g, n)...)
		}
	}
	// Address lifetimes are whole seconds, and the kernel enforces them to within
	// 200 ms.
	const expiryDelay = 1200 * time.Millisecond
	limit = r.nodeLease() - r.deadtime + r.keepalive + expiryDelay + slack + stalled
	return total(d.subtract(excuses)), limit
}

func containsAny(kinds, wanted []string) bool {
	return slices.ContainsFunc(kinds, func(k string) bool { return slices.Contains(wanted, k) })
}

func (r *harness) groupOf(service string) group {
	for _, g := range append(slices.Clone(r.groups), r.extra) {
		if slices.Contains(g.services, service) {
			return g
		}
	}
	return group{}
}

// auditHeal checks the end of a partition of two nodes without a witness. A
// group that ran on both must soon stop on one, once, and must not restart on
// the other.
func (r *harness) auditHeal(s step, o *observer) (violations []string) {
	if r.twoNode != "takeover" || len(s.actions) != 1 {
		return nil
	}
	extra := time.Duration(0)
	switch s.actions[0].kind {
	case "cut off", "split", "one way cut", "path cut", "deaf", "mute", "link down":
	case "unplugged", "one link unplugged":
		extra = arpRetryInterval
	default:
		return nil
	}
	splits := r.net.partitions(r.nodes[0], r.nodes[1], o.begin)
	if len(splits) != 1 {
		return nil
	}
	healed := splits[0].to

	for _, g := range r.configuredGroups() {
		if g.failback {
			continue
		}
		for _, e := range r.evidence(g, o) {
			for _, d := range overlaps(e.claims) {
				if d.from.After(healed) || d.to.Before(healed) {
					continue
				}
				took := d.to.Sub(healed)
				limit := 2*r.keepalive + extra + slack + r.stalls.Total(healed, d.to)
				if e.service {
					limit += time.Duration(len(g.services)) * 200 * time.Millisecond // their stops, one after the other
				} else {
					r.stats.Time("from the heal of a split to one address", took)
				}
				if took > limit {
					violations = append(violations, fmt.Sprintf("%s on both nodes for %v after the partition ended; the limit is %v",
						e.what, took.Round(time.Millisecond), limit.Round(time.Millisecond)))
				}
			}
		}
		violations = append(violations, r.auditRestarts(g, o, healed)...)
	}
	return violations
}

// auditRestarts checks that after a partition no service of g was restarted, or
// stopped more than once.
func (r *harness) auditRestarts(g group, o *observer, healed time.Time) (violations []string) {
	for _, name := range g.services {
		ended := 0
		for _, x := range r.serviceLog.since(healed) {
			if x.Service != name {
				continue
			}
			// A node that took the group over may still be starting it when the
			// partition ends.
			before := func(y lifetime) bool { return y.Service == name && y.Node == x.Node && y.started.Before(x.started) }
			if x.started.After(healed) && slices.ContainsFunc(r.serviceLog.since(o.begin), before) {
				violations = append(violations, fmt.Sprintf("%s was started again on %s after the partition ended",
					name, x.Node))
			}
			if !x.exited.IsZero() {
				ended++
			}
		}
		if ended > 1 {
			violations = append(violations, fmt.Sprintf("%s was stopped %d times after the partition ended", name, ended))
		}
	}
	return violations
}

// neverFenced are the faults that must not lead to fencing: every node stays
// responsive.
var neverFenced = []string{
	"service killed", "address removed", "reload", "daemon stopped", "maintenance", "unmanage", "apply",
	"interface renamed",
}

// mayCauseFencing reports whether a step with these kinds of actions can justify fencing.
func mayCauseFencing(kinds []string) bool {
	// In maintenance a daemon stops without a goodbye. If maintenance ends before
	// it is back, its node counts as lost.
	inMaintenance := slices.Contains(kinds, "maintenance") || slices.Contains(kinds, "unmanage")
	if inMaintenance && slices.Contains(kinds, "daemon stopped") {
		return true
	}
	for _, kind := range kinds {
		if !slices.Contains(neverFenced, kind) && !strings.HasPrefix(kind, "order ") {
			return true
		}
	}
	return false
}

// auditFencing checks that no node was fenced needlessly, or by itself.
func (r *harness) auditFencing(s step, o *observer) (violations []string) {
	justified := mayCauseFencing(s.kinds())
	for _, x := range r.lab.Power().Requests() {
		if x.Action != "off" || x.At.Before(o.begin) {
			continue
		}
		outcome := ""
		if x.Done.IsZero() {
			outcome = ", without success"
		}
		r.log.Printf("%s is fenced by %s%s", x.Target, x.From, outcome)

		if !justified && r.stalls.Total(o.begin, x.At) < r.deadtime/2 {
			violations = append(violations, fmt.Sprintf("%s was fenced by %s needlessly", x.Target, x.From))
		}
		if x.From == x.Target {
			violations = append(violations, fmt.Sprintf("%s has fenced itself", x.Target))
		}
	}
	return violations
}

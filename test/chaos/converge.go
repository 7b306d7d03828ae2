package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/control/health"
	"haven/internal/process"
	"haven/test/lab"
)

// checkConverged returns nil if all nodes are online and agree, and every group runs
// completely on one eligible node, or nowhere if there is none. The kernels and
// the services are the evidence.
func (r *harness) checkConverged(violations *[]string) error {
	reports, err := r.agreedStatus()
	if err != nil {
		return err
	}
	if err := checkSameRequests(reports); err != nil {
		return err
	}
	for _, name := range r.members() {
		*violations = append(*violations, r.model.reconcile(name, reports[name])...)
	}

	for _, g := range r.configuredGroups() {
		if err := r.checkPlacement(g, r.model.eligibleNodes(g.name, r.nodes)); err != nil {
			return err
		}
		owner := r.ownerOf(g)
		for name, status := range reports {
			i := slices.IndexFunc(status.Groups, func(x api.GroupStatus) bool { return x.Name == g.name })
			if i < 0 {
				return fmt.Errorf("%s does not know group %s", name, g.name)
			}
			x := status.Groups[i]
			running := x.State == api.GroupRunning
			agrees := !running
			if owner != "" {
				agrees = running && x.Owner == owner
			}
			if !agrees {
				return fmt.Errorf("%s says that %s is %s on %q; it runs on %q", name, g.name, x.State, x.Owner, owner)
			}
		}
	}
	if len(r.configuredGroups()) == len(r.groups) {
		return r.checkPlacement(r.extra, nil)
	}
	return nil
}

// checkSameRequests returns nil if all nodes are at the same log entry and show the same requests. A
// node shows the coordinator's view, which arrives a moment after a request is acknowledged.
func checkSameRequests(reports map[string]api.Status) error {
	first := ""
	for name, s := range reports {
		first = cmp.Or(first, name)
		other := reports[first]
		if s.Index != other.Index || !slices.Equal(health.ActiveOverrides(s), health.ActiveOverrides(other)) {
			return fmt.Errorf("%s is at entry %d with the orders %v, %s at %d with %v",
				name, s.Index, health.ActiveOverrides(s), first, other.Index, health.ActiveOverrides(other))
		}
	}
	return nil
}

// agreedStatus returns every node's status, provided that all nodes are up, vote
// and have the same configuration.
func (r *harness) agreedStatus() (map[string]api.Status, error) {
	digest := ""
	reports := map[string]api.Status{}
	for _, name := range r.members() {
		if err := r.checkDaemonRunning(name); err != nil {
			return nil, err
		}
		report, err := r.cluster.Status(name)
		if err != nil {
			return nil, err
		}
		if report.Coordinator == "" || report.Waiting != "" {
			return nil, fmt.Errorf("%s has no coordinator: %s", name, report.Waiting)
		}
		for _, n := range report.Nodes {
			up := n.State == api.NodeOnline || n.State == api.NodeStandby
			if !up || !n.Voter || n.Learner {
				return nil, fmt.Errorf("%s says that %s is %s, voter %v, learner %v",
					name, n.Name, n.State, n.Voter, n.Learner)
			}
			if n.DiskFault != "" { // it has no vote, and a request may still wait for it
				return nil, fmt.Errorf("%s says that %s cannot write its disk: %s", name, n.Name, n.DiskFault)
			}
		}
		if report.Pending != "" || report.FileDiffers() {
			return nil, fmt.Errorf("%s: configuration pending %q, file differs: %v",
				name, report.Pending, report.FileDiffers())
		}
		if digest != "" && report.Digest != digest {
			return nil, fmt.Errorf("%s has configuration %s, another node %s", name, report.Digest, digest)
		}
		digest = report.Digest
		reports[name] = report.Status
	}
	return reports, nil
}

// checkCaughtUp returns nil if all nodes are at the same log index. A node that is
// behind would overwrite a newer file with an applied configuration.
func (r *harness) checkCaughtUp() error {
	index := uint64(0)
	for _, name := range r.members() {
		if err := r.checkDaemonRunning(name); err != nil {
			return err
		}
		status, err := r.cluster.Status(name)
		if err != nil {
			return err
		}
		if status.Coordinator == "" || index != 0 && status.Index != index {
			return fmt.Errorf("%s has entry %d of coordinator %q, another node %d",
				name, status.Index, status.Coordinator, index)
		}
		index = status.Index
	}
	return nil
}

// checkDaemonRunning returns nil if a node is on and its daemon runs.
func (r *harness) checkDaemonRunning(name string) error {
	h := r.host(name)
	h.mu.Lock() // wait for a power change in progress
	defer h.mu.Unlock()
	p := r.cluster.Daemon(name)
	if r.lab.Node(name).PID() == 0 {
		return fmt.Errorf("%s is off", name)
	}
	if !p.Running() {
		return permanentError{fmt.Errorf("havend on %s has ended by itself: %w", name, p.Err())}
	}
	return nil
}

// permanentError is an error that waiting does not fix.
type permanentError struct{ error }

// checkPlacement returns nil if the whole group runs on exactly one of these nodes;
// nowhere, if there are none.
func (r *harness) checkPlacement(g group, eligible []string) error {
	holders := r.sampler.holders(g.address)
	if len(eligible) == 0 {
		if len(holders) > 0 {
			return fmt.Errorf("%s should run nowhere, but its address is on %v", g.name, holders)
		}
	} else if len(holders) != 1 || !slices.Contains(eligible, holders[0]) {
		return fmt.Errorf("the address of %s is on %v; it should be on one of %v", g.name, holders, eligible)
	}
	for _, a := range g.addresses()[1:] {
		if has := r.sampler.holders(a); !slices.Equal(has, holders) {
			return fmt.Errorf("%s is on %v, the first address of %s is on %v", a, has, g.name, holders)
		}
	}
	for _, s := range g.services {
		if runs := r.serviceLog.nodesRunning(s); !slices.Equal(runs, holders) {
			return fmt.Errorf("%s runs on %v, the address of %s is on %v", s, runs, g.name, holders)
		}
	}
	return nil
}

// awaitConvergence waits until the cluster has converged.
func (r *harness) awaitConvergence(ctx context.Context) (took time.Duration, violations []string, err error) {
	begin := time.Now()
	cleaned := false
	for {
		err := r.checkConverged(&violations)
		if err == nil {
			err = lab.Throughout(stablePeriod, func() error { return r.checkConverged(&violations) })
		}
		if err == nil {
			return time.Since(begin) - stablePeriod, violations, nil
		}
		if permanent, ok := errors.AsType[permanentError](err); ok {
			return time.Since(begin), violations, permanent
		}
		if time.Since(begin) > convergeTimeout {
			return time.Since(begin), violations, fmt.Errorf("the cluster has not converged after %v: %w",
				convergeTimeout, err)
		}

		if time.Since(begin) > cleanupDelay && !cleaned {
			cleaned = true
			// A fenced node stays off if the fencing node could not power it on
			// again.
			for _, name := range r.members() {
				if r.lab.Node(name).PID() == 0 {
					r.log.Printf("%s is off, and is turned on", name)
					if err := r.powerOn(name); err != nil {
						return time.Since(begin), violations, err
					}
				}
			}
			r.cleanup(r.log.Printf)
		}
		if err := process.Pause(ctx, 50*time.Millisecond); err != nil {
			return time.Since(begin), violations, err
		}
	}
}

// cleanup requests a cleanup of every failed group.
func (r *harness) cleanup(logf logFunc) {
	asked := r.coordinator()
	if asked == "" {
		return
	}
	report, err := r.cluster.Status(asked)
	if err != nil {
		return
	}
	for _, g := range report.Groups {
		if len(g.Failures) == 0 && g.State != api.GroupBlocked && g.State != api.GroupFailed {
			continue
		}
		r.stats.Count("cleanups of failed groups")
		for _, f := range g.Failures {
			logf("%s is %s: %s failed %d times on %s: %s", g.Name, g.State, f.Resource, f.Count, f.Node, f.Reason)
		}
		r.sendRequest(api.Request{Verb: api.RequestCleanup, Group: g.Name}, asked, logf)
		if g.State == api.GroupBlocked {
			r.prolongHang(g.Name)
		}
	}
}

// prolongHang extends a group's recent hanging stop until now. It is needed when the fault's own cleanup
// came before that stop had timed out.
func (r *harness) prolongHang(group string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, h := range r.hung {
		if h.group == group && time.Since(h.to) < convergeTimeout {
			r.hung[i].to = time.Now()
		}
	}
}

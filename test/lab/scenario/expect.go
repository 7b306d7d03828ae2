package scenario

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/process"
)

const (
	// pollInterval is the pause between two checks.
	pollInterval = 50 * time.Millisecond
	// checkTimeout limits a check that is repeated. An emulated machine is slow.
	checkTimeout = 15 * time.Second
)

// expect polls until the claim is true, or for as long as it must stay true.
func (pb *playback) expect(ctx context.Context, s expectStep) (note string, err error) {
	begin := time.Now()
	if s.measure != "" {
		begin = pb.lastAction
	}
	deadline := time.Now().Add(max(s.within, s.duration))
	job, isJob := s.claim.(jobClaim)
	timeout := checkTimeout
	if s.within == 0 && s.duration == 0 {
		timeout = defaultTimeout // it runs once, and may do as much work as a run step
	}

	for {
		final := isJob && pb.jobs[job.name].hasEnded() // waiting cannot change the result of a finished job
		checkBegan := time.Now()
		checkCtx, cancel := context.WithTimeout(ctx, timeout)
		err := pb.checkClaim(checkCtx, s.claim)
		cancel()
		elapsed := time.Since(checkBegan)
		expired := time.Now().After(deadline)

		switch {
		case ctx.Err() != nil:
			return "", ctx.Err()
		case err != nil && s.duration > 0:
			return "", fmt.Errorf("after %.2f s: %w", time.Since(begin).Seconds(), err)
		case err != nil && expired && s.within > 0:
			return "", fmt.Errorf("not within %v: %w", s.within, err)
		case err != nil && (expired || final):
			return "", err
		case err == nil && (s.duration == 0 || expired):
			return pb.recordMeasurements(s, time.Since(begin)), nil
		}
		// Back off when checks are slow: they take processor time from the hosts.
		time.Sleep(max(pollInterval, elapsed))
	}
}

// recordMeasurements keeps the results of a fulfilled expectation for the summary, and returns the last.
func (pb *playback) recordMeasurements(s expectStep, elapsed time.Duration) (note string) {
	if s.measure != "" {
		note = fmt.Sprintf("%s: %.2f s", s.measure, elapsed.Seconds())
		pb.measurements = append(pb.measurements, note)
	}
	if job, ok := s.claim.(jobClaim); ok && job.text != "" {
		// The job has printed its own measurement.
		firstLine, _, _ := strings.Cut(strings.TrimSpace(pb.jobs[job.name].out), "\n")
		note = job.name + ": " + firstLine
		pb.measurements = append(pb.measurements, note)
	}
	return note
}

// expectWithin polls until condition returns nil.
func expectWithin(ctx context.Context, within time.Duration, condition func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for {
		err := condition(ctx)
		if err == nil {
			return nil
		}
		if process.Pause(ctx, pollInterval) != nil {
			return fmt.Errorf("not within %v: %w", within, err)
		}
	}
}

// checkClaim returns nil if c is true, and otherwise the reason.
func (pb *playback) checkClaim(ctx context.Context, c claim) error {
	switch c := c.(type) {
	case groupClaim:
		return pb.checkGroup(ctx, c)
	case onlineClaim:
		return pb.checkOnline(ctx, c.hosts)
	case offClaim:
		h, err := pb.lab.Host(c.host)
		if err != nil {
			return err
		}
		if _, _, err := h.Run(ctx, "true"); !errors.Is(err, ErrOff) {
			return fmt.Errorf("%s is not off", c.host)
		}
		return nil
	case commandClaim:
		h, err := pb.lab.Host(c.host)
		if err != nil {
			return err
		}
		return run(ctx, h, c.command, c.text)
	case jobClaim:
		return pb.jobs[c.name].checkClaim(c)
	}
	return fmt.Errorf("unknown claim type %T", c)
}

// statuses asks the daemons of these hosts, all at once. Those that do not
// answer are in failures.
func (pb *playback) statuses(ctx context.Context, hosts []string) (reports map[string]control.Report, failures map[string]error) {
	reports = map[string]control.Report{}
	failures = map[string]error{}
	var mu sync.Mutex
	_ = pb.forEachHost(hosts, func(h Host) error {
		report, err := pb.status(ctx, h)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failures[h.Name()] = err
		} else {
			reports[h.Name()] = report
		}
		return nil
	})
	return reports, failures
}

func (pb *playback) status(ctx context.Context, h Host) (report control.Report, err error) {
	if pb.unreachable[h.Name()] {
		return report, fmt.Errorf("%s is off or paused", h.Name())
	}
	if reachable, ok := h.(Reachable); ok {
		client := control.Dial(reachable.ControlSocket())
		defer client.Close()
		return client.Status(ctx)
	}
	out, code, err := h.Run(ctx, "haven --json status")
	if err != nil {
		return report, err
	}
	if err := json.Unmarshal([]byte(out), &report); err != nil || report.Cluster == "" {
		return report, fmt.Errorf("haven status on %s ended with exit code %d%s", h.Name(), code, describeOutput(out))
	}
	return report, nil
}

// activeStates are those in which a group may have resources running on its owner.
var activeStates = []api.GroupState{api.GroupRunning, api.GroupStarting, api.GroupStopping}

// hasDroppedAddress reports whether a node without quorum has given up a virtual IP of a group. Without a carrier, the node
// keeps the services behind that address, but they serve nobody.
func hasDroppedAddress(report control.Report, group api.GroupStatus) bool {
	return !report.Quorum && slices.ContainsFunc(group.Resources, func(r api.ResourceStatus) bool {
		_, err := netip.ParseAddr(r.Name)
		return err == nil && r.State != api.ResourceRunning
	})
}

// countsAsActive reports whether a node's report shows the group as active on that node. A claim that the group runs nowhere
// also counts the services that the node has kept.
func (c groupClaim) countsAsActive(node string, report control.Report, group api.GroupStatus) bool {
	isActive := group.Owner == node && slices.Contains(activeStates, group.State)
	return isActive && (len(c.owners) == 0 || !hasDroppedAddress(report, group))
}

func (pb *playback) checkGroup(ctx context.Context, c groupClaim) error {
	members := pb.scenario.Topology.Members()
	reports, failures := pb.statuses(ctx, members)
	var owners []string // nodes that report running the group
	known := false
	for _, name := range members {
		report, ok := reports[name]
		if !ok {
			continue
		}
		i := slices.IndexFunc(report.Groups, func(s api.GroupStatus) bool { return s.Name == c.group })
		if i < 0 {
			return fmt.Errorf("%s knows no group %s", name, c.group)
		}

		group := report.Groups[i]
		mismatch := fmt.Errorf("%s says: group %s is %s on %q", name, c.group, group.State, group.Owner)
		activeHere := c.countsAsActive(name, report, group)
		runsHere := activeHere && group.State == api.GroupRunning
		switch {
		case c.state != "" && report.Coordinator != name:
			continue // others may be behind
		case c.state != "" && group.State != api.GroupState(c.state):
			return mismatch
		case c.state == "" && runsHere && slices.Contains(c.owners, name):
			owners = append(owners, name)
		case c.state == "" && (activeHere || slices.Equal(c.owners, []string{name})):
			return mismatch
		}
		known = true
	}

	switch {
	case len(owners) > 1:
		return fmt.Errorf("group %s runs on %s, according to their status", c.group, strings.Join(owners, " and "))
	case known && (len(owners) == 1 || len(c.owners) == 0):
		return nil
	}
	return c.unconfirmedError(failures)
}

// unconfirmedError returns the error for a claim that no daemon has confirmed.
func (c groupClaim) unconfirmedError(failures map[string]error) error {
	var reasons []string
	for _, err := range failures {
		reasons = append(reasons, err.Error())
	}
	slices.Sort(reasons)
	if len(c.owners) > 0 {
		return fmt.Errorf("group %s does not run on %s, according to their status; %s",
			c.group, strings.Join(c.owners, " or "), strings.Join(reasons, "; "))
	}
	return fmt.Errorf("state unknown: no coordinator answers; %s", strings.Join(reasons, "; "))
}

func (pb *playback) checkOnline(ctx context.Context, hosts []string) error {
	reports, failures := pb.statuses(ctx, hosts)
	for _, name := range hosts {
		if failures[name] != nil {
			return failures[name]
		}
		report := reports[name]
		if report.Coordinator == "" || report.Waiting != "" {
			return fmt.Errorf("%s has no coordinator: %s", name, report.Waiting)
		}
		var online []string
		for _, n := range report.Nodes {
			if n.State == api.NodeOnline && n.Voter && !n.Learner {
				online = append(online, n.Name)
			}
		}
		slices.Sort(online)
		wanted := slices.Sorted(slices.Values(hosts))
		if !slices.Equal(online, wanted) {
			return fmt.Errorf("%s says: online and voting are %s", name, strings.Join(online, " "))
		}
	}
	return nil
}

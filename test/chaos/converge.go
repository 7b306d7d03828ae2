package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/internal/process"
	"haven/test/chaos/campaign"
	"haven/test/chaos/draft"
	"haven/test/chaos/ledger"
	"haven/test/chaos/site"
)

const (
	// pollInterval is the interval between two queries of the status. It is shorter while the cluster must stay
	// converged.
	pollInterval       = 50 * time.Millisecond
	stablePollInterval = 20 * time.Millisecond
	// detectionTimeout is how long all nodes may say OK while a group does not serve: the time that its check needs to
	// fail, and two seconds for the result to propagate.
	detectionTimeout = 8 * time.Second
)

// falseOK is something that is wrong although all nodes say OK.
type falseOK struct{ error }

// streak measures for how long a condition has held at every poll.
type streak struct{ since func() time.Duration }

// outlasts records a poll, and reports whether the condition has held for at least that long.
func (s *streak) outlasts(c *cluster, holds bool, limit time.Duration) bool {
	if !holds {
		s.since = nil
		return false
	}
	if s.since == nil {
		s.since = c.observer.Stopwatch()
	}
	return s.since() >= limit
}

// converge waits until the cluster has converged, with the help of the mix's operator, and records its new state.
func (c *cluster) converge() error {
	if err := c.site.BootAll(c.newRandom(partBoot)); err != nil {
		return err
	}
	total := c.observer.Stopwatch()
	help := c.mix.operator.attend(c)
	lasting := lastingProblems{}
	var converged, untrue streak
	for {
		v := c.fetchStatus()
		if err := errors.Join(v.checkForm(), lasting.check(c, v), c.checkOwnExits()); err != nil {
			return err
		}
		active, err := c.checkConverged(v)
		_, isViolation := errors.AsType[campaign.Violation](err)
		_, isUntrue := errors.AsType[falseOK](err)
		interval := pollInterval
		switch {
		case isViolation:
			return err
		case untrue.outlasts(c, isUntrue, detectionTimeout):
			return campaign.Recovery.BrokenBy(fmt.Errorf("all nodes keep saying OK, but %w", err))
		case converged.outlasts(c, err == nil, c.mix.stable):
			return c.recordConverged(v, active)
		case err == nil:
			interval = stablePollInterval
		case total() > c.mix.timeout:
			return campaign.Recovery.BrokenBy(fmt.Errorf("the cluster has not converged after %v: %w", c.mix.timeout, err))
		default:
			help(v)
		}
		if process.Pause(c.ctx, interval) != nil {
			return context.Cause(c.ctx)
		}
	}
}

// checkConverged returns the active configuration if the nodes agree, and the machines do what it and the orders say.
func (c *cluster) checkConverged(v view) (*draft.File, error) {
	if len(v.silent) > 0 || c.mix.needsOK && !v.isOK() {
		return nil, fmt.Errorf("not all nodes say OK:\n%s", v)
	}
	if len(v.reports) == 0 {
		return nil, nil // an init was interrupted, and there is no cluster
	}
	status := &v.reports[0].Status
	if undo := c.undoCommands(status); len(undo) > 0 {
		return nil, fmt.Errorf("an order is left over, which %q would cancel", undo[0])
	}
	for _, g := range status.Groups {
		// A group that has left the configuration is still being stopped, which takes seconds on a slow disk.
		if !g.Wanted && !c.orders.WasSent(ledger.Order{Verb: api.RequestStop, Group: g.Name}) {
			return nil, fmt.Errorf("%s is not wanted, but nobody has stopped it", g.Name)
		}
	}

	unsettled := c.checkOrders(v)
	active, err := c.readActive(v)
	if err == nil {
		err = errors.Join(v.checkOneCluster(), c.checkPlacement(v, active), c.checkLeftovers(v, active))
	}
	if err != nil && v.isOK() {
		err = falseOK{err}
	}
	return active, errors.Join(unsettled, err)
}

// checkOrders fails while the nodes have not settled, and with a violation if they have lost an acknowledged request. A
// damaged machine may lag behind for good, although the status rightly says OK.
func (c *cluster) checkOrders(v view) error {
	if c.site.HasDamage() {
		return nil
	}
	if err := v.checkSettled(); err != nil {
		return err
	}
	for _, r := range v.reports {
		if err := c.orders.Reconcile(&r.Status); err != nil {
			return campaign.Violation{Err: err}
		}
	}
	return nil
}

// readActive returns the active configuration, from a node of v.
func (c *cluster) readActive(v view) (*draft.File, error) {
	i := slices.IndexFunc(v.reports, func(r *report) bool { return !r.OnWitness() })
	if i < 0 {
		return nil, errors.New("only a witness answers")
	}
	if v.reports[i].Digest == c.digest {
		return c.active, nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, site.QueryTimeout)
	defer cancel()
	client := v.reports[i].machine.Dial()
	defer client.Close()
	shown, err := client.Configuration(ctx)
	return c.settings.Read(&shown.Active), err
}

// checkPlacement fails unless each line serves on a node that the orders allow, or runs nowhere if there is none, and
// all nodes say so.
func (c *cluster) checkPlacement(v view, active *draft.File) error {
	for _, line := range active.Lines {
		eligible := c.orders.EligibleNodes(line.Name, active.EligibleNodes(), &v.reports[0].Status)
		owner := ""
		var err error
		if len(eligible) > 0 {
			owner, err = c.checkServesOn(line, eligible...)
		} else if m := c.ownerOf(line); m != nil {
			err = fmt.Errorf("%s should run nowhere, but runs on %s", line.Name, m)
		}
		if err != nil {
			return err
		}
		if err := v.checkOwner(line.Name, owner); err != nil {
			return err
		}
	}
	return nil
}

// checkServing returns an error about the first line of a file that does not serve.
func (c *cluster) checkServing(f *draft.File) error {
	for _, line := range f.Lines {
		if _, err := c.checkServesOn(line, f.EligibleNodes()...); err != nil {
			return err
		}
	}
	return nil
}

// checkServesOn returns the one of these nodes on which a line serves: that node alone has all of its resources, has
// run its hook, and answers the client.
func (c *cluster) checkServesOn(line draft.Line, eligible ...string) (owner string, err error) {
	holders := c.observer.Holders(line.Resources[0])
	if len(holders) != 1 || !slices.Contains(eligible, holders[0]) {
		return "", fmt.Errorf("%s of %s is on %v; it should be on one of %v", line.Resources[0], line.Name, holders, eligible)
	}
	owner = holders[0]
	for _, r := range line.Resources[1:] {
		if has := c.observer.Holders(r); !slices.Equal(has, holders) {
			return "", fmt.Errorf("%s is on %v, but the first resource of %s is on %s", r, has, line.Name, owner)
		}
		if g := draft.GroupOf(r); r == g.Service() {
			err = errors.Join(err, c.checkAnswer(g, owner))
		}
	}
	if c.settings.Options[line.Group()].Hooks == draft.RecordingHooks {
		if hook, _ := os.ReadFile(c.site.Machine(owner).LivePath(draft.HookFile)); string(hook) != "start\n" {
			return "", fmt.Errorf("the last hook of %s on its owner %s was %q", line.Name, owner, hook)
		}
	}
	return owner, err
}

// checkAnswer fails unless the owner answers the client's request to the service of a group.
func (c *cluster) checkAnswer(g draft.Group, owner string) error {
	const timeout = 500 * time.Millisecond
	var answer []byte
	err := c.site.Client().Do(func() error {
		conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(g.Address(0), g.Port()).String(), timeout)
		if err != nil {
			return err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(timeout))
		if _, err := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"); err != nil {
			return err
		}
		answer, err = io.ReadAll(conn)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s on %s does not answer the client: %w", g.Name(), owner, err)
	}
	if !strings.HasSuffix(string(answer), owner) {
		return fmt.Errorf("%s on %s answers %q", g.Name(), owner, answer)
	}
	return nil
}

// checkLeftovers fails if a member still has a resource that is not in the configuration.
func (c *cluster) checkLeftovers(v view, active *draft.File) error {
	for _, resource := range without(c.knownResources(), slices.Concat(active.Resources(), c.outside)...) {
		holders := c.observer.Holders(resource)
		for _, r := range v.reports {
			if slices.Contains(holders, r.machine.Name()) {
				return fmt.Errorf("%s has left the configuration, and is still on %s", resource, r.machine)
			}
		}
	}
	return nil
}

// recordConverged records the members and the configuration, and verifies the edits. The units that have left the
// configuration belong to the operator from now on, until a file names them again.
func (c *cluster) recordConverged(v view, active *draft.File) error {
	if active == nil {
		return nil
	}
	err := c.edits.Verify(c.active.Groups(), active.Groups())
	c.active = active
	c.digest = v.reports[0].Digest
	c.members = nil
	c.witness = nil
	for _, r := range v.reports {
		c.members = append(c.members, r.machine)
		if r.OnWitness() {
			c.witness = r.machine
		}
	}
	c.observer.SetOrder(active.Order()...)
	for _, r := range without(c.knownResources(), active.Resources()...) {
		if draft.IsUnit(r) {
			err = errors.Join(err, c.observer.Release(r))
		}
	}
	return err
}

// checkMonitoring fails if the mix needs all nodes to say OK, and the command for monitoring systems does not say so.
func (c *cluster) checkMonitoring() error {
	if !c.mix.needsOK || c.site.HasDamage() {
		return nil
	}
	return c.await(c.mix.timeout, func() error {
		return forEach(c.members, func(m *site.Machine) error { return m.Exec(c.ctx, "haven status -s") })
	})
}

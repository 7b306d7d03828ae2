package configcheck

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/membership/peers"
	"haven/problem"
)

// MethodTry has the owner of groups try a change before it is applied. The result has the objections.
const MethodTry peers.Method[trial, problem.List] = peers.NameTry

// A trial is the part of a change that the owner of running groups tries before it is applied.
type trial struct {
	Checks []trialCheck `json:"checks,omitempty"`
	// Addresses are groups that have been reduced to their new virtual IPs. An address that another host has cannot
	// start on any node.
	Addresses []config.Group `json:"addresses,omitempty"`
}

// trialCheck is a new or changed check of a running group.
type trialCheck struct {
	Name     string            `json:"name"` // for messages
	Group    string            `json:"group"`
	Resource config.Resource   `json:"resource"`          // with the check
	Earlier  []config.Resource `json:"earlier,omitempty"` // the running resources before Resource
}

// add adds what has to be tried before g, a group of the new configuration, is applied.
func (t *trial) add(c change, p protection, g config.Group) {
	owner, was := p.tester, p.was
	added := config.Group{Name: g.Name, Nodes: []string{owner}}
	for _, r := range g.Resources {
		if a, ok := r.ServiceAddress(); ok && !hasAddress(c.old.Indexed, a) {
			added.Resources = append(added.Resources, r)
		}
	}
	if len(added.Resources) > 0 {
		t.Addresses = append(t.Addresses, added)
	}
	if p.owner == "" {
		return // the checks cannot pass before the group runs
	}
	canProbe := func(a netip.Addr) bool { return !slices.Contains(added.Addresses(), a) }

	for _, r := range g.Resources {
		if r.Check == nil || !canProbe(r.Check.Address) {
			continue
		}
		if check, isChanged := changedCheck(c, g, r); isChanged && activeOwner(c.status, check.Group) == owner {
			t.Checks = append(t.Checks, check)
		}
	}
	for _, need := range g.Needs {
		if check := neededProbe(owner, c.old.Cluster, c.next.Cluster, was, need); check != nil && canProbe(check.Address) {
			t.Checks = append(t.Checks, trialCheck{Name: "check " + need.Check, Group: was.Name, Resource: config.Resource{Check: check}})
		}
	}
}

// hasAddress reports whether a group of c has the virtual IP.
func hasAddress(c config.Indexed, a netip.Addr) bool {
	_, found := c.GroupWithAddress(a)
	return found
}

// changedCheck returns the trial for the check of r, a resource of g, if r exists already and its check is new or
// has changed. A check without an address of its own also changes when the virtual IP that it probes ends up in
// another group than r.
func changedCheck(c change, g config.Group, r config.Resource) (check trialCheck, isChanged bool) {
	was, i, ok := c.old.origin(g.Name, r)
	if !ok {
		return trialCheck{}, false
	}
	isSplitOff := func(earlier config.Resource) bool {
		a, isAddress := earlier.ServiceAddress()
		return isAddress && hasAddress(c.next, a) && !slices.Contains(g.Addresses(), a)
	}
	earlier := slices.DeleteFunc(slices.Clone(was.Resources[:i]), isSplitOff)
	check = trialCheck{Name: "the check of " + r.Name, Group: was.Name, Resource: r, Earlier: earlier}
	return check, len(earlier) < i || !isSameProbe(was.Resources[i].Check, r.Check)
}

// neededProbe returns the check of a need if the check is new to the group or has changed, and can be tried. The
// parameter was is the running group's old definition.
func neededProbe(owner string, old, next *config.Cluster, was config.Group, need config.Need) *config.ResourceCheck {
	before, _ := old.ServiceCheck(need.Check)
	s, _ := next.ServiceCheck(need.Check)
	probe := &config.ResourceCheck{HealthCheck: s.HealthCheck, Subject: s.Subject}
	wasNeeded := slices.Contains(was.Needs, need) && before.AppliesTo(owner)
	switch {
	case need.Weight != 0, !s.AppliesTo(owner):
		return nil // a failure of the check does not exclude the owner
	case s.Type == config.CheckReplica, s.Everywhere != "" && !(old.RunsCheck(owner, s.Name) && s.Everywhere == before.Everywhere):
		return nil // the check can pass only once the configuration is active
	case wasNeeded && isSameProbe(&config.ResourceCheck{HealthCheck: before.HealthCheck, Subject: before.Subject}, probe):
		return nil
	}
	return probe
}

const (
	// trialTimeout bounds the probes of a trial. It allows for trialProbes with the default timeout.
	trialTimeout = 10 * time.Second
	// trialProbes is how often a check may fail before it is refused.
	trialProbes = 2
)

// try has the owners run their trials. A missing answer does not count as an objection, because an owner that is
// unreachable loses its groups anyway.
func (ch *Checker) try(ctx context.Context, trials map[string]*trial) (all problem.List) {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout+peers.Timeout)
	defer cancel()
	owners := slices.Sorted(maps.Keys(trials))
	found := make([]problem.List, len(owners))
	var wg sync.WaitGroup
	for i, owner := range owners {
		t := trials[owner]
		if len(t.Checks)+len(t.Addresses) == 0 {
			continue
		}
		wg.Go(func() {
			if owner == ch.Node {
				found[i] = ch.runTrial(ctx, t)
			} else {
				found[i], _ = MethodTry.Call(ctx, ch.Peers.Call, owner, *t) // a refusal is like no answer
			}
		})
	}
	wg.Wait()
	return slices.Concat(found...)
}

// HandleTry handles MethodTry.
func (ch *Checker) HandleTry(ctx context.Context, r peers.Request[trial]) (problem.List, error) {
	return ch.runTrial(ctx, &r.Arg), nil
}

// runTrial runs a trial on this node.
func (ch *Checker) runTrial(ctx context.Context, t *trial) problem.List {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	found := make([]problem.List, len(t.Checks))
	var wg sync.WaitGroup
	for i, c := range t.Checks {
		wg.Go(func() { found[i] = ch.tryCheck(ctx, c) })
	}
	var taken problem.List
	for _, p := range ch.Manager.Duplicates(ctx, &ch.Published.Active().Config, &config.Cluster{Groups: t.Addresses}) {
		p.Level = problem.Crit
		p.Cause = p.Resource + ": " + p.Headline
		p.Headline = "a new virtual IP of group " + p.Group + " is already in use"
		p.Fix = "choose another address, or first remove the address from the host that has it"
		taken = append(taken, p)
	}
	wg.Wait()
	return append(taken, slices.Concat(found...)...)
}

// tryCheck objects to a check that fails. A check that is too slow for the trial is accepted.
func (ch *Checker) tryCheck(ctx context.Context, c trialCheck) problem.List {
	if g, _ := ch.Published.Status().FindGroup(c.Group); g.State != api.GroupRunning || g.StoppedBy(c.Resource.Name) != "" {
		return nil // a correct check may fail while its resource is not running
	}
	var failure error
	for range trialProbes {
		err := ch.Manager.TestCheck(ctx, protocol.Operation{Action: api.Monitor, Group: c.Group, Resource: c.Resource, Earlier: c.Earlier})
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			failure = err
		}
	}
	if failure == nil {
		return nil
	}
	return problem.List{{
		Code:  checkFails,
		Group: c.Group, Node: ch.Node, Part: c.Name,
		Level:    problem.Crit,
		Headline: fmt.Sprintf("%s would fail on %s, where group %s is running", c.Name, ch.Node, c.Group),
		Cause:    failure.Error(),
		Fix:      "correct the check, or make the service pass it first",
	}}
}

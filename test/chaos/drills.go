package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/test/chaos/campaign"
	"haven/test/chaos/draft"
	"haven/test/chaos/observer"
	"haven/test/chaos/site"
)

const (
	// startTimeout is how long a group may take to start, which what-if leaves out.
	startTimeout = 3 * time.Second
	// bootTimeout is how long it may take until every group serves after all machines have booted. what-if names no
	// time for that. It is initdead, an election and a start.
	bootTimeout = 20 * time.Second
	// longestLease is more than a lease and the expiry of an address take, with any of the timings.
	longestLease = 8 * time.Second
	// entriesPerSnapshot is how many entries a daemon applies before it replaces them with a snapshot.
	entriesPerSnapshot = 500
)

// drill is a failure that a cluster which says OK has to survive.
type drill struct {
	*cluster
	random *rand.Rand
	after  action // the first one of the step
}

// drill plays the drill of the mix if it has one, and brings the cluster back to OK.
func (s *step) drill() error {
	if s.mix.drill == nil || len(s.active.Lines) == 0 {
		return nil
	}
	if err := s.mix.drill(drill{s.cluster, s.newRandom(partDrill), s.actors[0].action}); err != nil {
		return err
	}
	return s.converge()
}

// playAny plays a random drill.
func (d drill) playAny() error {
	hasNewPast := d.after.is(leavesPast)
	withSnapshot := d.random.IntN(3) == 0 && hasNewPast
	withRestart := d.random.IntN(4) == 0 || hasNewPast
	choice := d.random.IntN(7)
	// Damage may well delay a restart until the groups fail over, or slow a majority down.
	healthy := !d.site.HasDamage()
	if healthy && withSnapshot {
		if err := d.forceSnapshot(); err != nil {
			return err
		}
	}
	if healthy && withRestart {
		if err := d.restartDaemon(); err != nil {
			return err
		}
	}
	return d.choose(choice, healthy)()
}

func (d drill) choose(choice int, healthy bool) func() error {
	hasSpareVote := healthy && len(d.members) == 3
	switch {
	case choice < 2:
		return func() error { return d.rebootAll(choice == 0) }
	case choice == 2 && hasSpareVote:
		return d.bootMajority
	case choice == 3 && hasSpareVote:
		return d.loseQuorum
	case choice == 4 && healthy && d.settings.Alerts:
		return d.alertOnce
	}
	return func() error { return d.pullPlug(pick(d.random, d.members)) }
}

// awaitServing waits until every group serves.
func (d drill) awaitServing(limit time.Duration) error {
	return d.await(limit, func() error { return d.checkServing(d.active) })
}

// isBeingBuilt reports whether the cluster has only one node so far, and so guarantees nothing.
func (d drill) isBeingBuilt() bool { return len(d.nodes()) < 2 }

func (d drill) pullOwnersPlug() error { return d.pullPlug(d.ownerOf(pick(d.random, d.active.Lines))) }

// pullPlug cuts a member's power, and checks that the failover matches the prediction of what-if.
func (d drill) pullPlug(victim *site.Machine) error {
	if d.isBeingBuilt() {
		return nil
	}
	promise := campaign.OKMeansFailover
	if d.isIdle(victim) {
		promise = campaign.NoNeedlessStop
	}
	var predicted api.RequestResult
	err := pick(d.random, d.nodes()).Query(d.ctx, "what-if "+victim.Name()+" down", &predicted)
	if err != nil || len(predicted.Changes) != len(d.active.Lines) {
		return errors.Join(fmt.Errorf("all nodes say OK, but what-if %s down says: %s", victim, predicted.Text), err)
	}

	d.announce("drill: the plug is pulled on " + victim.Name())
	since := d.observer.Stopwatch()
	victim.PowerCut()
	if err := forEach(predicted.Changes, func(ch api.Transition) error { return d.awaitTransition(ch, since) }); err != nil {
		return promise.BrokenBy(fmt.Errorf("all nodes said OK, and then %s lost its power: %w", victim, err))
	}

	// A group that stays must also outlast the lease that it had.
	d.pause(randomDuration(d.random, 5*time.Second) - since())
	return promise.BrokenBy(d.awaitServing(startTimeout))
}

// awaitTransition waits until a group serves where and when what-if has predicted.
func (d drill) awaitTransition(ch api.Transition, since func() time.Duration) error {
	line := d.active.LineOf(draft.GroupOf(ch.Group))
	if line == nil || ch.What != api.TransitionStay && ch.What != api.TransitionMove {
		return fmt.Errorf("what-if had said: %s", ch.Text)
	}
	limit := startTimeout
	if ch.After != nil {
		limit += ch.After.Max
	}
	err := d.awaitSince(since, limit, func() error {
		_, err := d.checkServesOn(*line, ch.To)
		return err
	})
	if err != nil {
		return fmt.Errorf("what-if had said %q, but %w", ch.Text, err)
	}
	return nil
}

// rebootAll shuts all members down, or cuts their power, and boots them.
func (d drill) rebootAll(cleanly bool) error {
	var err error
	if cleanly {
		d.announce("drill: all are rebooted")
		err = forEach(d.members, (*site.Machine).ShutDown)
	} else {
		d.announce("drill: all lose their power")
		err = forEach(d.members, func(m *site.Machine) error { m.PowerCut(); return nil })
	}
	if err := errors.Join(err, d.site.BootAll(d.random), d.awaitServing(bootTimeout)); err != nil {
		return fmt.Errorf("all nodes said OK, and then all were rebooted: %w", err)
	}
	return nil
}

// bootMajority shuts three members down in turn, and boots any two. They must run every group, and store a request.
func (d drill) bootMajority() error {
	d.announce("drill: only a majority boots")
	for n, i := range d.random.Perm(len(d.members)) {
		d.logf("%s shuts down", d.members[i])
		if err := d.members[i].ShutDown(); err != nil {
			return err
		}
		if n == 0 { // the other two go on for a while, so that its log falls behind
			d.pause(d.timeOff())
		}
	}

	absent := pick(d.random, d.members)
	d.logf("all but %s boot", absent)
	if err := forEach(without(d.members, absent), (*site.Machine).Boot); err != nil {
		return err
	}
	err := d.awaitServing(bootTimeout)
	if node := without(d.nodes(), absent)[0]; err == nil {
		err = node.Exec(d.ctx, "haven node online --no-wait "+node.Name())
	}
	if err != nil {
		return fmt.Errorf("all members but %s are healthy and connected, and do not decide: %w", absent, err)
	}
	return nil
}

// loseQuorum shuts one of three members down, and then cuts the power of another that runs no group. The last one has
// no quorum, and must keep the groups.
func (d drill) loseQuorum() error {
	absent := pick(d.random, d.members)
	d.logf("drill: %s shuts down", absent)
	if err := absent.ShutDown(); err != nil {
		return err
	}
	if err := d.awaitServing(startTimeout); err != nil {
		return fmt.Errorf("all nodes said OK, and then %s shut down: %w", absent, err)
	}

	present := without(d.members, absent)
	i := slices.IndexFunc(present, d.isIdle)
	if i < 0 {
		return nil
	}
	lost := present[i]
	d.announce("drill: while a voter is absent, the plug is pulled on " + lost.Name())
	lost.PowerCut()
	d.pause(longestLease)
	if err := d.checkServing(d.active); err != nil { // without quorum, none can have been started again
		return fmt.Errorf("%s had shut down, so the groups should have outlasted the loss of %s: %w", absent, lost, err)
	}
	return nil
}

// forceSnapshot fills the log with requests that change nothing, until every node has made a snapshot.
func (d drill) forceSnapshot() error {
	d.announce("drill: the log is compacted")
	node := d.nodes()[0]
	client := node.Dial()
	defer client.Close()
	ctx, cancel := context.WithTimeout(d.ctx, site.CommandTimeout)
	defer cancel()

	for range entriesPerSnapshot {
		result, err := client.Request(ctx, api.Request{Verb: api.RequestOnline, Node: node.Name()})
		if err != nil {
			return fmt.Errorf("fill the log: %w", err)
		}
		if result.Code != api.CodeOK || result.Index == 0 {
			return fmt.Errorf("all nodes said OK, but an order was not stored: %s", result.Text)
		}
	}
	return nil
}

// restartDaemon renews a member's daemon. If the member runs no group, it may kill the daemon or reboot the machine
// instead. That must disturb neither the groups, nor the services that Haven has released.
func (d drill) restartDaemon() error {
	victim := pick(d.random, d.members)
	how := pick(d.random, []string{"renewed", "killed", "rebooted"})
	if !d.isIdle(victim) {
		how = "renewed"
	}
	d.announce("drill: the daemon is " + how + " on " + victim.Name())
	if how != "rebooted" {
		defer d.stopOutside()
		if err := d.startOutside(victim); err != nil {
			return err
		}
	}

	before := d.observer.Running()
	var err error
	switch how {
	case "renewed":
		err = victim.Exec(d.ctx, renewScript)
	case "killed":
		err = victim.CrashDaemon()
	default:
		err = d.reboot(victim)
	}
	if err != nil {
		return fmt.Errorf("all nodes said OK, but %s cannot be %s: %w", victim, how, err)
	}
	if err := d.converge(); err != nil {
		return err
	}
	err = d.checkUndisturbed(before, victim.Name()+" was "+how)
	if how == "renewed" {
		return err
	}
	return campaign.NoNeedlessStop.BrokenBy(err)
}

// startOutside starts the services of the groups that are not in the configuration, as an init system would.
func (d drill) startOutside(m *site.Machine) error {
	for _, g := range without(draft.Groups, d.active.Groups()...) {
		d.outside = append(d.outside, g.Service())
		out, err := m.Output(d.ctx, `echo "$(setsid `+observer.CommandLine(g.Service(), g.Port())+` 2>/dev/null &)"`)
		if out != "ready" {
			return errors.Join(fmt.Errorf("the service of %s does not run outside Haven", g.Name()), err)
		}
	}
	return nil
}

// stopOutside undoes startOutside, so that the next step may add those groups.
func (d drill) stopOutside() {
	for _, service := range d.outside {
		_ = d.signal(service, "KILL") // it may be gone after a failed drill
	}
	d.outside = nil
}

func (d drill) reboot(m *site.Machine) error {
	if err := m.ShutDown(); err != nil {
		return err
	}
	d.pause(d.timeOff())
	return m.Boot()
}

// timeOff returns how long a machine stays off during a reboot. Sometimes that is longer than every lease.
func (d drill) timeOff() time.Duration {
	return pick(d.random, []time.Duration{0, time.Second, 12 * time.Second})
}

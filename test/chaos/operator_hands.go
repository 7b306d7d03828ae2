package main

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/test/chaos/observer"
	"haven/test/chaos/site"
)

// This file has an administrator's work by hand on the group storage. It stays within the assumptions of the promises:
// nothing is started while Haven may be starting the group, or on a node that Haven neither sees nor has in maintenance.

// job is one piece of work by hand, with what it takes to end that work.
type job struct {
	*actor
	covered []*site.Machine // the nodes on which Haven leaves the group alone
	undo    []func() error  // they may be called in any order, and the status has to name each that is left out
}

// workInMaintenance begins some kind of maintenance, does a few things in it, and ends it in a random order. Often the
// administrator stops halfway, and reads the status.
func (t *actor) workInMaintenance() error {
	j := &job{actor: t}
	for _, begin := range j.drawMaintenance() {
		if err := j.enter(begin); err != nil {
			return err
		}
	}

	work := []func() error{
		j.moveGroup, j.moveGroup, j.moveGroup, j.stopGroup, j.startGroup,
		j.stopOneDaemon, j.stopOneDaemon, j.cutOneNodeOff, j.hangProbes,
	}
	for range 1 + t.random.IntN(4) {
		if err := pick(t.random, work)(); err != nil {
			return err
		}
		t.pause(t.deadtimes(t.random, 0, float64(t.random.IntN(3))))
	}

	count := len(j.undo) - t.random.IntN(2)*t.random.IntN(len(j.undo))
	for _, i := range t.random.Perm(len(j.undo))[:count] {
		if err := j.undo[i](); err != nil {
			return err
		}
		t.pause(t.deadtimes(t.random, 0, float64(t.random.IntN(4))))
		if t.random.IntN(6) == 0 {
			t.crashCoordinator()
		}
	}
	return nil
}

// drawMaintenance returns requests after which Haven does not start the group anywhere.
func (j *job) drawMaintenance() (requests []api.Request) {
	kinds := []api.Request{
		{Verb: api.RequestMaintenance},
		{Verb: api.RequestMaintenance, Group: storage.Name()},
		{Verb: api.RequestUnmanage, Group: storage.Name()},
		{Verb: api.RequestMaintenance, Node: j.owner().Name()},
	}
	requests = append(requests, kinds[min(j.random.IntN(len(kinds)+2), len(kinds)-1)])
	for _, standby := range without(j.nodes(), j.owner()) {
		if j.random.IntN(3) > 0 {
			requests = append(requests, api.Request{Verb: api.RequestMaintenance, Node: standby.Name()})
		}
	}
	j.random.Shuffle(len(requests), func(a, b int) { requests[a], requests[b] = requests[b], requests[a] })
	return requests
}

// enter begins a maintenance, and waits until all members know of it.
func (j *job) enter(begin api.Request) error {
	if err := j.orderForAll(begin); err != nil {
		return err
	}
	for _, m := range j.nodes() {
		if begin.Node == "" || begin.Node == m.Name() {
			j.covered = append(j.covered, m)
		}
	}

	end := api.Request{Verb: api.RequestReady, Group: begin.Group, Node: begin.Node}
	if begin.Verb == api.RequestUnmanage {
		end.Verb = api.RequestManage
	}
	j.undo = append(j.undo, func() error {
		if running := slices.DeleteFunc(j.nodes(), func(m *site.Machine) bool { return m.DaemonHostPID() == 0 }); len(running) > 0 {
			j.request(running[0], end) // without quorum it fails
		}
		return nil
	})
	return nil
}

// orderForAll sends a request to a healthy cluster, and waits until all members have it.
func (t *actor) orderForAll(req api.Request) error {
	if !t.request(t.anyNode(), req) {
		return fmt.Errorf("the order %q is not acknowledged", req.Verb)
	}
	return t.await(t.mix.timeout, t.checkCaughtUp)
}

// stopOneDaemon stops or kills the daemon of a node in maintenance.
func (j *job) stopOneDaemon() error {
	m := pick(j.random, j.covered)
	j.undo = append(j.undo, func() error {
		j.logf("by hand: the daemon of %s is started", m)
		return m.StartDaemon()
	})
	if j.random.IntN(3) == 0 {
		j.logf("by hand: the daemon of %s is killed", m)
		m.KillDaemon()
		return nil
	}
	j.logf("by hand: the daemon of %s is stopped", m)
	return m.StopDaemon(time.Minute)
}

// cutOneNodeOff isolates a node in maintenance. No command can end that, so it ends with the step's actions at the latest.
func (j *job) cutOneNodeOff() error {
	m := pick(j.random, j.covered)
	j.logf("%s is cut off", m)
	cuts := j.site.Network.Between(only(m), without(j.members, m))
	restore := sync.OnceValue(func() error {
		j.logf("%s is connected again", m)
		return j.site.Network.Restore(cuts...)
	})
	j.undo = append(j.undo, restore)
	j.afterwards(restore)
	return j.site.Network.Break(cuts...)
}

// hangProbes lets the status of the unit hang on one node or on all, until the step's actions have ended.
func (j *job) hangProbes() error {
	for _, m := range pick(j.random, [][]*site.Machine{only(j.anyNode()), j.nodes()}) {
		j.logf("the probes hang on %s", m)
		undo, err := j.observer.HangProbe(storage.Unit(1), m.Name())
		if err != nil {
			return err
		}
		j.afterwards(undo)
	}
	return nil
}

// crashCoordinator makes the cluster forget what a start is waiting for.
func (t *actor) crashCoordinator() {
	if m := t.coordinator(); m != nil {
		t.logf("the daemon of the coordinator %s crashes", m)
		_ = m.CrashDaemon() // the node may just have been fenced
	}
}

// owner returns the machine that has the group, or nil.
func (t *actor) owner() *site.Machine { return t.ownerOf(*t.active.LineOf(storage)) }

func (j *job) moveGroup() error {
	to := pick(j.random, without(j.nodes(), j.owner()))
	return errors.Join(j.stopGroup(), j.startOn(to))
}

func (j *job) startGroup() error { return j.startOn(j.anyNode()) }

// stopGroup stops the group wherever it runs.
func (j *job) stopGroup() error {
	m := j.owner()
	if m == nil {
		return nil
	}
	_ = m.RemoveAddress(storage.Address(0)) // it may not have been started
	j.byHand(m, observer.UnitDir+storage.Unit(1)+" stop")
	j.unmount(m)
	return nil
}

// startOn starts the first resources of the group, or all, unless the group runs somewhere.
func (j *job) startOn(m *site.Machine) error {
	count := 1 + j.random.IntN(3)
	isWatched := m.DaemonHostPID() != 0 && j.checkCaughtUp() == nil
	isCovered := slices.Contains(j.covered, m)
	if j.owner() != nil || !isCovered && !isWatched {
		return nil
	}
	// Outside maintenance Haven undoes the mount at any moment, and the service would then start without it.
	if !j.mount(m) || !isCovered || count == 1 {
		return nil
	}
	if j.byHand(m, observer.UnitDir+storage.Unit(1)+" start") && count > 2 {
		j.logf("by hand: the address is added on %s", m)
		_ = m.AddAddress(0, netip.PrefixFrom(storage.Address(0), 24)) // the machine may just have been reset
	}
	return nil
}

// mount mounts the group's disk, sometimes read-only.
func (t *actor) mount(m *site.Machine) (succeeded bool) {
	const script = "mkdir -p %[1]s && mount -t tmpfs -o %[2]s,%[3]s %[4]s %[1]s"
	mode := pick(t.random, []string{"rw", "rw", "ro"})
	succeeded = t.byHand(m, fmt.Sprintf(script, observer.MountPoint(storage.Disk()), mode, observer.HandOption, storage.Disk()))
	if succeeded {
		t.Stats.Count("mounts by hand")
	}
	return succeeded
}

// unmount is lazy, because Haven's monitor may be using the mount.
func (t *actor) unmount(m *site.Machine) {
	t.byHand(m, "umount -l "+observer.MountPoint(storage.Disk()))
}

// byHand runs a script. That may fail, because Haven has been quicker, or has had the machine reset.
func (t *actor) byHand(m *site.Machine, script string) (succeeded bool) {
	t.logf("by hand: %s# %s", m, script)
	err := m.Exec(t.ctx, script)
	if err != nil {
		t.logf("%s", oneLine(err))
	}
	return err == nil
}

// moveOutsideMaintenance moves the mount to a standby. The new mount comes first, because Haven begins to start the
// group as soon as the old one is gone.
func (t *actor) moveOutsideMaintenance() error {
	from := t.owner()
	if !t.mount(pick(t.random, without(t.nodes(), from))) {
		return errors.New("the disk cannot be mounted")
	}
	t.unmount(from)
	return nil
}

// startBesideMount has Haven stop the group, mounts its disk on a node that may be in maintenance, and has Haven start the
// group again.
func (t *actor) startBesideMount() error {
	if err := t.orderForAll(api.Request{Verb: api.RequestStop, Group: storage.Name()}); err != nil {
		return err
	}
	err := t.await(t.mix.timeout, func() error {
		if m := t.owner(); m != nil {
			return fmt.Errorf("%s has not stopped on %s", storage.Name(), m)
		}
		return nil
	})
	if err != nil {
		return err
	}

	m := t.anyNode()
	if t.random.IntN(2) == 0 {
		if err := t.orderForAll(api.Request{Verb: api.RequestMaintenance, Node: m.Name()}); err != nil {
			return err
		}
	}
	t.mount(m)
	return t.orderForAll(api.Request{Verb: api.RequestStart, Group: storage.Name()})
}

// failBystander plays a fault on a standby or the witness.
func (t *actor) failBystander() error {
	t.target = pick(t.random, without(t.members, t.owner()))
	names := []string{"cut-off", "unplugged", "deaf", "mute", "flapping", "daemon-paused", "daemon-killed", "daemon-stopped", "power-cut"}
	name := pick(t.random, names)
	t.logf("the fault is %s on %s", name, t.target)
	return faultActions[slices.IndexFunc(faultActions, func(a action) bool { return a.name == name })].play(t)
}

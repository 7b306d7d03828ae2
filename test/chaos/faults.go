package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/test/lab"
)

// step is the faults and requests between two audits.
type step struct {
	actions []action
	repair  *rand.Rand // in which order things are repaired
}

// action is one fault or request, at an offset from the start of the step. A
// temporary fault has been undone when play returns.
type action struct {
	kind string
	at   time.Duration
	play func(r *harness, logf logFunc) error
}

// logFunc logs a line with a timestamp.
type logFunc func(format string, args ...any)

// ambiguousFaults are the faults in which a dead owner looks like one that is cut off
// or paused. A group that requires nothing may then briefly have two owners.
var ambiguousFaults = []string{
	"cut off", "unplugged", "network restarted", "one link unplugged", "split", "one way cut", "path cut",
	"deaf", "mute", "link down", "flapping",
	"daemon paused", "node paused", "daemon killed", "all daemons killed", "interface removed", "events lost",
}

// shutdownFaults are the faults that make a voter absent. So does a long silence; see hadLongSilence.
var shutdownFaults = []string{"daemon stopped", "all daemons stopped"}

// generateStep draws step number n of a cluster, the same for the same seed.
func generateStep(c clusterSpec, n int) step {
	r := rand.New(rand.NewPCG(c.seed, uint64(n)))
	s := step{repair: r}
	d := generator{r, c}

	faults := 1
	switch p := r.IntN(10); {
	case p >= 9:
		faults = 3
	case p >= 6:
		faults = 2
	}
	for i := range faults {
		a := d.fault()
		if i > 0 {
			a.at = d.duration(0, 2)
		}
		s.actions = append(s.actions, a)
	}

	if r.IntN(5) < 2 {
		for range 1 + r.IntN(2) {
			a := d.request()
			a.at = d.duration(0, 3)
			s.actions = append(s.actions, a)
		}
	}
	return s
}

func (s step) kinds() []string {
	var kinds []string
	for _, a := range s.actions {
		kinds = append(kinds, a.kind)
	}
	return kinds
}

// generator draws faults and requests for a cluster. Changing the order of its draws changes what every seed does.
type generator struct {
	*rand.Rand
	c clusterSpec
}

// duration draws a duration; from and to are multiples of deadtime.
func (d generator) duration(from, to float64) time.Duration {
	return time.Duration((from + d.Float64()*(to-from)) * float64(d.c.deadtime)).Round(time.Millisecond)
}

// faultDuration is how long a fault lasts: often shorter than deadtime or about as long.
func (d generator) faultDuration() time.Duration {
	switch d.IntN(4) {
	case 0:
		return d.duration(0.1, 1)
	case 1:
		return d.duration(0.8, 2)
	default:
		return d.duration(2, 5)
	}
}

func (d generator) pick(names []string) string { return names[d.IntN(len(names))] }

// target draws a fault's victim: a fixed node, a group's owner or the
// coordinator. It is resolved when the fault begins.
func (d generator) target() func(*harness) string {
	fixed := d.pick(d.c.members())
	g := d.c.groups[d.IntN(len(d.c.groups))]
	role := d.IntN(10)
	return func(r *harness) string {
		name := ""
		switch {
		case role < 4:
			name = r.ownerOf(g)
		case role < 6:
			name = r.coordinator()
		}
		if name == "" {
			name = fixed
		}
		return name
	}
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name })
}

// weightedFault is a kind of fault with its relative frequency.
type weightedFault struct {
	weight int
	draw   func() action
}

// fault draws a fault of a kind that the flag -only allows.
func (d generator) fault() action {
	for range maxDraws {
		a := d.anyFault()
		if d.c.faults == nil || d.c.faults.MatchString(a.kind) {
			return a
		}
	}
	return action{kind: "none", play: func(*harness, logFunc) error {
		return fmt.Errorf("this cluster has no fault like %q", d.c.faults)
	}}
}

// maxDraws is how often a fault is drawn, until one is of a wanted kind.
const maxDraws = 10_000

func (d generator) anyFault() action {
	target := d.target()
	hold := d.faultDuration()
	kinds := slices.Concat(
		d.networkFaults(target, hold),
		d.interfaceFaults(target, hold),
		d.nodeFaults(target, hold),
		d.otherFaults(hold),
	)

	sum := 0
	for _, k := range kinds {
		sum += k.weight
	}
	p := d.IntN(sum)
	for _, k := range kinds {
		p -= k.weight
		if p < 0 {
			return k.draw()
		}
	}
	panic("chaos: weights")
}

func (d generator) nodeFaults(target func(*harness) string, hold time.Duration) []weightedFault {
	all := d.c.members()
	return []weightedFault{
		{4, func() action {
			return action{kind: "daemon paused", play: func(r *harness, logf logFunc) error {
				n := target(r)
				logf("the daemon of %s is paused for %v", n, hold)
				r.pauseDaemon(n)
				time.Sleep(hold)
				r.resumeDaemon(n)
				return nil
			}}
		}},
		{3, func() action {
			return action{kind: "node paused", play: func(r *harness, logf logFunc) error {
				n := target(r)
				logf("all of %s is paused for %v", n, hold)
				if err := r.freeze(n); err != nil {
					return err
				}
				time.Sleep(hold)
				return r.thaw(n)
			}}
		}},
		{5, func() action {
			back := d.duration(0, 4)
			if d.IntN(2) == 0 {
				back = time.Duration(d.IntN(50)) * time.Millisecond
			}
			return action{kind: "daemon killed", play: func(r *harness, logf logFunc) error {
				n := target(r)
				logf("the daemon of %s is killed, and started again after %v", n, back)
				r.killDaemon(n)
				time.Sleep(back)
				return r.startDaemon(n)
			}}
		}},
		{1, func() action {
			return action{kind: "all daemons killed", play: func(r *harness, logf logFunc) error {
				logf("all daemons are killed, and started again after %v", hold)
				for _, n := range all {
					r.killDaemon(n)
				}
				time.Sleep(hold)
				for _, n := range all {
					if err := r.startDaemon(n); err != nil {
						return err
					}
				}
				return nil
			}}
		}},
		{6, func() action {
			return action{kind: "power cut", play: func(r *harness, logf logFunc) error {
				n := target(r)
				logf("%s loses its power for %v", n, hold)
				r.powerCut(n)
				time.Sleep(hold)
				return r.powerOn(n)
			}}
		}},
		{1, func() action {
			apart := d.duration(0, 1)
			return action{kind: "power cut of all", play: func(r *harness, logf logFunc) error {
				logf("all nodes lose their power for %v, and come back %v apart", hold, apart)
				for _, n := range all {
					r.powerCut(n)
				}
				time.Sleep(hold)
				for _, n := range all {
					if err := r.powerOn(n); err != nil {
						return err
					}
					time.Sleep(apart)
				}
				return nil
			}}
		}},
		{4, func() action {
			return action{kind: "daemon stopped", play: func(r *harness, logf logFunc) error {
				n := target(r)
				logf("the daemon of %s is told to stop, and started again %v later", n, hold)
				if err := r.stopDaemon(n); err != nil {
					return err
				}
				time.Sleep(hold)
				return r.startDaemon(n)
			}}
		}},
		{1, func() action {
			return action{kind: "all daemons stopped", play: func(r *harness, logf logFunc) error {
				logf("all daemons are told to stop, and started again %v later", hold)
				ended := make(chan error, len(all))
				for _, n := range all {
					go func() { ended <- r.stopDaemon(n) }()
				}
				for range all {
					if err := <-ended; err != nil {
						return err
					}
				}
				time.Sleep(hold)
				for _, n := range all {
					if err := r.startDaemon(n); err != nil {
						return err
					}
				}
				return nil
			}}
		}},
		{3, func() action { return d.fillDisks(target, hold) }},
	}
}

// otherFaults concern resources, fencing and the configuration.
func (d generator) otherFaults(hold time.Duration) []weightedFault {
	return []weightedFault{
		{2, d.killService},
		{2, d.hangStop},
		{3, func() action { return d.maintenance(hold) }},
		{weightIf(d.c.fencing, 3), d.fenceNode},
		{weightIf(d.c.fencing, 3), func() action { return d.breakFenceDevice(hold) }},
		{1, d.removeAddress},
		{2, func() action {
			return action{kind: "reload", play: func(r *harness, logf logFunc) error {
				r.mu.Lock()
				extra := !r.hasExtra
				r.mu.Unlock()
				logf("all daemons reload their file (with group extra: %v)", extra)
				r.afterRepair(func(logFunc) error { // for nodes that were down or had no quorum
					if err := lab.Eventually(convergeTimeout, r.checkCaughtUp); err != nil {
						return err
					}
					return r.reload(extra)
				})
				return r.reload(extra)
			}}
		}},
		{2, func() action {
			asked := d.pick(d.c.nodes)
			return action{kind: "apply", play: func(r *harness, logf logFunc) error {
				r.mu.Lock()
				extra := !r.hasExtra
				r.mu.Unlock()
				logf("a configuration (with group extra: %v) is applied on %s", extra, asked)
				if err := r.apply(extra, asked, logf); err != nil {
					r.afterRepair(func(logf logFunc) error {
						return lab.Eventually(convergeTimeout, func() error { return r.apply(extra, r.nodes[0], logf) })
					})
				}
				return nil
			}}
		}},
	}
}

func (d generator) killService() action {
	var services []string
	for _, g := range d.c.groups {
		services = append(services, g.services...)
	}
	if len(services) == 0 {
		return d.removeAddress()
	}
	name := d.pick(services)
	return action{kind: "service killed", play: func(r *harness, logf logFunc) error {
		for _, s := range r.serviceLog.since(time.Now()) {
			if s.Service == name {
				logf("the process of %s on %s is killed", name, s.Node)
				_, _ = r.lab.Node(s.Node).Run(commandTimeout, "/bin/sh", "-c", fmt.Sprintf("kill -9 %d", s.PID))
				return nil
			}
		}
		logf("the process of %s would be killed, but it does not run", name)
		return nil
	}}
}

func weightIf(possible bool, weight int) int {
	if possible {
		return weight
	}
	return 0
}

// hangStop makes a service's stop hang and moves its group. If the group
// requires fencing, its node is fenced; otherwise it waits for an operator.
func (d generator) hangStop() action {
	g := d.c.groups[d.IntN(len(d.c.groups))]
	if len(g.services) == 0 {
		return d.removeAddress()
	}
	name := d.pick(g.services)
	return action{kind: "stop hangs", play: func(r *harness, logf logFunc) error {
		owner := r.ownerOf(g)
		if owner == "" {
			logf("the stop of %s would hang, but %s does not run", name, g.name)
			return nil
		}
		to := without(r.nodes, owner)[0]
		logf("the stop of %s hangs on %s", name, owner)
		file := filepath.Join(r.dir, "hang."+owner+"."+name)
		begin := time.Now()
		if err := os.WriteFile(file, nil, 0o644); err != nil {
			return err
		}
		r.sendRequest(api.Request{Verb: api.RequestMove, Group: g.name, Node: to}, to, logf)
		time.Sleep(serviceStopTimeout + time.Second)
		r.afterRepair(func(logf logFunc) error { // the operator's cleanup
			r.sendRequest(api.Request{Verb: api.RequestCleanup, Group: g.name}, to, logf)
			r.mu.Lock()
			defer r.mu.Unlock()
			r.hung = append(r.hung, hang{g.name, owner, span{begin, time.Now()}})
			return nil
		})
		return os.Remove(file)
	}}
}

// maintenance puts a group, a node or the cluster into maintenance during the
// other faults.
func (d generator) maintenance(hold time.Duration) action {
	asked := d.pick(d.c.nodes)
	in := api.Request{Verb: api.RequestMaintenance}
	out := api.Request{Verb: api.RequestReady}
	switch d.IntN(3) {
	case 0:
		in.Group = d.c.groups[d.IntN(len(d.c.groups))].name
	case 1:
		in.Node = d.pick(d.c.nodes)
	}
	if in.Group != "" && d.IntN(2) == 0 {
		in.Verb = api.RequestUnmanage
		out.Verb = api.RequestManage
	}
	out.Group = in.Group
	out.Node = in.Node

	return action{kind: string(in.Verb), play: func(r *harness, logf logFunc) error {
		r.afterRepair(func(logf logFunc) error {
			return lab.Eventually(convergeTimeout, func() error {
				stored := r.sendRequest(out, r.nodes[0], logf)
				if !stored {
					return fmt.Errorf("the order %q is not acknowledged", out.Verb)
				}
				return nil
			})
		})
		r.sendRequest(in, asked, logf)
		time.Sleep(hold)
		return nil
	}}
}

// fenceNode requests the fencing of a node.
func (d generator) fenceNode() action {
	target := d.target()
	asked := d.pick(d.c.nodes)
	fallback := d.pick(d.c.nodes)
	return action{kind: "fence", play: func(r *harness, logf logFunc) error {
		n := target(r)
		if n == r.witness {
			n = fallback
		}
		r.sendRequest(api.Request{Verb: api.RequestFence, Node: n}, asked, logf)
		return nil
	}}
}

// fenceDevice is the one device of a cluster with fencing.
const fenceDevice = "lab"

// breakFenceDevice makes the device fail, hang or respond slowly for a while.
func (d generator) breakFenceDevice(hold time.Duration) action {
	b := lab.Faults{Fail: true}
	text := "fails"
	switch d.IntN(3) {
	case 0:
		b = lab.Faults{Hang: true}
		text = "hangs"
	case 1:
		b = lab.Faults{Delay: time.Duration(d.Float64() * 1.5 * float64(fenceTimeout)).Round(time.Millisecond)}
		text = fmt.Sprintf("takes %v for everything", b.Delay)
	}
	return action{kind: "fence device " + strings.Fields(text)[0], play: func(r *harness, logf logFunc) error {
		logf("the fence device %s for %v", text, hold)
		r.lab.Power().SetFaults(fenceDevice, b)
		time.Sleep(hold)
		r.lab.Power().SetFaults(fenceDevice, lab.Faults{})
		return nil
	}}
}

func (d generator) removeAddress() action {
	g := d.c.groups[d.IntN(len(d.c.groups))]
	address := g.addresses()[d.IntN(1+g.extraAddresses)]
	return action{kind: "address removed", play: func(r *harness, logf logFunc) error {
		n := r.ownerOf(g)
		if n == "" {
			logf("the address of %s would be removed, but no node has it", g.name)
			return nil
		}
		logf("the address %s of %s is removed from %s", address, g.name, n)
		_ = r.lab.Node(n).RemoveAddress(address)
		// The daemon restores the address soon, unless its group is being stopped.
		_ = lab.Eventually(time.Second, func() error {
			if len(r.sampler.holders(address)) == 0 {
				return fmt.Errorf("it is away")
			}
			return nil
		})
		return nil
	}}
}

// commandTimeout limits a command on a node.
const commandTimeout = 10 * time.Second

package resources

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"haven/agents"
	"haven/cluster"
	"haven/config"
)

// Forever is the Hold of a node that keeps its addresses whatever happens.
var Forever = cluster.Instant{Boot: math.MaxInt64, Raw: math.MaxInt64}

// The kernel takes an address away after 1.0 to 1.2 times its lifetime, which
// is in whole seconds (measured).
const (
	shortest = 1200 * time.Millisecond // the least time left in which one second surely passes
	early    = 100 * time.Millisecond  // so much before it the last armings begin: a busy machine wakes us late
	step     = 20 * time.Millisecond   // time between the last armings
	rearm    = 600 * time.Millisecond  // time between two armings; longer than most keepalives: a beat arms too
	quick    = 250 * time.Millisecond  // the same where one second is armed until the lapse
	// daemonLife is armed for groups that are kept without a right to them: long
	// enough for a busy machine and a quick restart of the daemon.
	daemonLife = 3 * time.Second
)

// announceAgain are the times after which a new address is announced again;
// the last one is then the time between all further announcements.
var announceAgain = []time.Duration{time.Second, 2 * time.Second, 5 * time.Second, 60 * time.Second}

// keeper keeps addresses alive in the kernel as long as this node may have
// them, and announces them. One goroutine does it for all of them, so that the
// kernel is asked for its addresses once for all.
type keeper struct {
	o    Options
	wake chan struct{}

	right    sync.Mutex // held for moments only: Hold must never wait
	until    cluster.Instant
	short    bool // one second is armed until the lapse
	deadtime time.Duration
	kinds    map[string]cluster.Lifetime // of groups; LifetimeHold is not listed
	asked    map[string]bool             // groups for which LifetimeSet is still to be delivered
	entering map[string]int              // operations under way that may bring an address into care, by group

	mu     sync.Mutex // held while arming: what is released is not put back after
	kept   map[string]*kept
	leases map[cluster.Lifetime]*lease
	dirty  bool // something was added, or may have vanished
	broken bool // the last pass had an error
}

// lease is what the kernel was told for all addresses of one kind.
type lease struct {
	armed  time.Time // zero: not yet
	length time.Duration
}

type kept struct {
	group    string
	resource config.Resource
	holder   agents.Holder
	kind     cluster.Lifetime // that was armed; "none": nothing yet
	next     time.Time        // announcement
	step     int              // of announceAgain
	failed   string           // the last error, said once
}

// unarmed is the kind of what has not been armed since it came into care.
const unarmed cluster.Lifetime = "none"

// expiring are the kinds that have to be renewed.
var expiring = []cluster.Lifetime{cluster.LifetimeHold, cluster.LifetimeDaemon}

func newKeeper(o Options) *keeper {
	k := &keeper{o: o, wake: make(chan struct{}, 1), kept: map[string]*kept{}, deadtime: o.Deadtime,
		kinds: map[string]cluster.Lifetime{}, asked: map[string]bool{}, entering: map[string]int{}, leases: map[cluster.Lifetime]*lease{}}
	for _, kind := range expiring {
		k.leases[kind] = new(lease)
	}
	return k
}

func (k *keeper) poke() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

func (k *keeper) hold(until cluster.Instant) {
	now := k.o.Now()
	k.right.Lock()
	changed := until != k.until
	if changed {
		k.until = until
		k.short = k.deadtime < 2*time.Second && left(until, now) < 2*shortest
	}
	k.right.Unlock()
	if changed {
		k.poke()
	}
}

// setKind says what the lifetime of a group's addresses follows from now on, and
// that LifetimeSet is to be delivered once they all have it.
func (k *keeper) setKind(group string, kind cluster.Lifetime) {
	k.right.Lock()
	if kind == cluster.LifetimeHold {
		delete(k.kinds, group)
	} else {
		k.kinds[group] = kind
	}
	k.asked[group] = true
	k.right.Unlock()
	k.poke()
}

func (k *keeper) kind(group string) cluster.Lifetime {
	k.right.Lock()
	defer k.right.Unlock()
	return k.kinds[group]
}

// enter says that an operation has begun which may bring an address of the
// group into care; leave that it has ended.
func (k *keeper) enter(group string) {
	k.right.Lock()
	defer k.right.Unlock()
	k.entering[group]++
}

func (k *keeper) leave(group string) {
	k.right.Lock()
	if k.entering[group]--; k.entering[group] == 0 {
		delete(k.entering, group)
	}
	waits := k.asked[group]
	k.right.Unlock()
	if waits {
		k.poke()
	}
}

func (k *keeper) setDeadtime(d time.Duration) {
	k.right.Lock()
	defer k.right.Unlock()
	k.deadtime = d
	k.short = k.short && d < 2*time.Second
}

// left is the time until the deadline on the clock that is further on.
func left(until, now cluster.Instant) time.Duration {
	return min(until.Boot-now.Boot, until.Raw-now.Raw)
}

// rest is the time left of this node's right.
func (k *keeper) rest() time.Duration {
	k.right.Lock()
	defer k.right.Unlock()
	return left(k.until, k.o.Now())
}

// lifetime is what may be armed now: whole seconds or agents.Forever; the
// error says why nothing may.
func (k *keeper) lifetime() (time.Duration, error) {
	k.right.Lock()
	defer k.right.Unlock()
	if k.until.IsZero() {
		return 0, fmt.Errorf("this node has no right to hold addresses yet")
	}
	if k.until.Boot == Forever.Boot && k.until.Raw == Forever.Raw {
		return agents.Forever, nil
	}
	return lifetime(left(k.until, k.o.Now()), k.short)
}

// lifetimeOf is what may be armed now for what follows this.
func (k *keeper) lifetimeOf(kind cluster.Lifetime) agents.Lifetime {
	switch kind {
	case cluster.LifetimeForever:
		return func() (time.Duration, error) { return agents.Forever, nil }
	case cluster.LifetimeDaemon:
		return func() (time.Duration, error) {
			life, err := k.lifetime()
			if err != nil {
				return daemonLife, nil
			}
			return max(life, daemonLife), nil
		}
	}
	return k.lifetime
}

// starting is what may be armed for an address that is being started: it takes
// a right to it, whatever it follows then.
func (k *keeper) starting(group string) agents.Lifetime {
	return func() (time.Duration, error) {
		life, err := k.lifetime()
		if kind := k.kind(group); err == nil && kind != cluster.LifetimeHold {
			return k.lifetimeOf(kind)()
		}
		return life, err
	}
}

// lifetime is the rule: the time left divided by 1.2, in whole seconds; where
// the right is so short that this would be nothing, one second until it ends.
func lifetime(left time.Duration, short bool) (time.Duration, error) {
	switch {
	case left <= 0:
		return 0, fmt.Errorf("this node's right to hold addresses has lapsed")
	case left >= shortest:
		return min(left/6*5/time.Second, math.MaxInt32) * time.Second, nil
	case short:
		return time.Second, nil
	}
	return 0, fmt.Errorf("this node's right to hold addresses ends in %s, too soon for a lifetime in the kernel", left.Round(time.Millisecond))
}

// pause is how long the next arming can wait.
func pause(left time.Duration, short bool) time.Duration {
	switch {
	case short:
		return quick
	case left > shortest+early:
		return min(rearm, left-shortest-early)
	case left > shortest:
		return step
	}
	return rearm // nothing to arm, but perhaps to announce
}

// keep takes an address into care. A start has announced it already.
func (k *keeper) keep(key, group string, r config.Resource, h agents.Holder, started bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	x := k.kept[key]
	if x == nil || started {
		x = &kept{group: group, holder: h, kind: unarmed}
		k.kept[key] = x
		k.dirty = true
		// What was here already is not announced at once: this node may not be the
		// one that is to have it. The core orders that.
		x.step = len(announceAgain) - 1
		x.next = time.Now().Add(announceAgain[x.step])
		if started {
			x.step = 1
			x.next = time.Now().Add(announceAgain[0])
		}
		defer k.poke()
	}
	x.resource = r
}

// release gives an address out of care. When it returns nothing arms it any more.
func (k *keeper) release(key string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.kept, key)
}

func (k *keeper) announce(group string) {
	// Not under k.mu, which an arming may hold: the caller must not wait.
	go func() {
		k.mu.Lock()
		for _, x := range k.kept {
			if x.group == group {
				x.next, x.step = time.Now(), 0
			}
		}
		k.mu.Unlock()
		k.poke()
	}()
}

// changed says that this node is not as it was: everything in care is looked at anew.
func (k *keeper) changed() {
	k.mu.Lock()
	k.dirty = true
	k.mu.Unlock()
	k.poke()
}

// run arms and announces until the context ends. It removes nothing then.
func (k *keeper) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.wake:
		case <-timer.C:
		}
		timer.Reset(k.pass(ctx))
	}
}

// pass arms everything once, announces what is due, and says when to come back.
func (k *keeper) pass(ctx context.Context) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	byKind := map[cluster.Lifetime][]string{}
	for key, x := range k.kept {
		kind := k.kind(x.group)
		byKind[kind] = append(byKind[kind], key)
		if x.kind != kind {
			k.dirty = true
		}
	}
	again := time.Hour // keep wakes us
	dirty := k.dirty
	k.dirty, k.broken = false, false
	k.makePermanent(ctx, byKind[cluster.LifetimeForever])
	for _, kind := range expiring {
		again = min(again, k.renew(ctx, kind, byKind[kind], dirty))
	}
	if k.broken {
		k.dirty, again = true, min(again, quick)
	}
	k.answer()
	return min(again, k.speak(ctx))
}

// makePermanent arms what is to be there for ever, once. After that it is not
// touched any more: whoever maintains the node may take it away.
func (k *keeper) makePermanent(ctx context.Context, keys []string) {
	keys = slices.DeleteFunc(keys, func(key string) bool { return k.kept[key].kind == cluster.LifetimeForever })
	for h, list := range k.byHolder(keys) {
		k.arm(ctx, h, list, cluster.LifetimeForever, k.lifetimeOf(cluster.LifetimeForever), true)
	}
}

// renew arms what has to be armed again and again, and says when next.
func (k *keeper) renew(ctx context.Context, kind cluster.Lifetime, keys []string, dirty bool) time.Duration {
	l := k.leases[kind]
	if len(keys) == 0 {
		l.armed = time.Time{}
		return time.Hour
	}
	if !l.armed.IsZero() && l.length != agents.Forever && time.Since(l.armed) > l.length {
		k.expired(keys)
		l.armed = time.Time{}
		return time.Hour
	}
	allowed := k.lifetimeOf(kind)
	life, err := allowed()
	k.right.Lock()
	short := k.short
	k.right.Unlock()
	rest := k.rest()
	if kind == cluster.LifetimeDaemon && rest < 2*daemonLife {
		rest, short = 2*daemonLife, false // there is always so much
	}
	again := pause(rest, short)
	last := rest <= shortest+early // no later arming may come in time
	if err != nil {
		k.dirty = k.dirty || dirty // until it may be armed
		return again
	}
	// Beats may come every few milliseconds; the kernel need not hear of each.
	if since := time.Since(l.armed); dirty || life != l.length || since >= min(max(quick, life/5), time.Second) || last {
		l.armed, l.length = time.Now(), life
		for h, list := range k.byHolder(keys) {
			k.arm(ctx, h, list, kind, allowed, dirty)
			// Paused while the kernel was being told: a shorter lifetime is the most
			// that can still be done. After the lapse one second is.
			if kind == cluster.LifetimeHold && life > time.Second && life != agents.Forever && k.rest()+early < life/5*6 {
				k.arm(ctx, h, list, kind, func() (time.Duration, error) {
					if shorter, err := k.lifetime(); err == nil {
						return shorter, nil
					}
					return time.Second, nil
				}, false)
			}
		}
	}
	return again
}

func (k *keeper) byHolder(keys []string) map[agents.Holder][]string {
	lists := map[agents.Holder][]string{}
	for _, key := range keys {
		h := k.kept[key].holder
		lists[h] = append(lists[h], key)
	}
	return lists
}

// answer tells of the groups whose addresses all have what was asked for. What
// follows a right that has ended has nothing to wait for.
func (k *keeper) answer() {
	_, none := k.lifetime()
	k.right.Lock()
	var ready []cluster.LifetimeSet
	for group := range k.asked {
		kind := k.kinds[group]
		waits := k.entering[group] > 0
		for _, x := range k.kept {
			waits = waits || x.group == group && x.kind != kind && (kind != cluster.LifetimeHold || none == nil)
		}
		if !waits {
			delete(k.asked, group)
			ready = append(ready, cluster.LifetimeSet{Group: group, Lifetime: kind})
		}
	}
	k.right.Unlock()
	for _, ev := range ready {
		k.o.Deliver(ev)
	}
}

// expired lets go of these: this node was not scheduled for so long that
// the kernel may have taken the resources away, and another node may have them
// by now. Putting them back would be a start, and starts are the core's to
// permit; what is still here is kept again when the monitor has found it.
func (k *keeper) expired(keys []string) {
	for _, key := range keys {
		x := k.kept[key]
		delete(k.kept, key)
		k.o.Log.Warn("the lifetime in the kernel has run out while this node was not scheduled", "group", x.group, "resource", x.resource.Name)
		k.o.Deliver(cluster.Suspect{Group: x.group, Resource: x.resource.Name})
	}
}

// settle decides about one that a monitor has missed: it is put back, or nobody puts it
// back any more. It reports whether the monitor has to look again.
func (k *keeper) settle(ctx context.Context, key string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	x := k.kept[key]
	if x == nil || k.kind(x.group) == cluster.LifetimeForever {
		return false
	}
	kind := k.kind(x.group)
	if !k.arm(ctx, x.holder, []string{key}, kind, k.lifetimeOf(kind), true) {
		delete(k.kept, key)
	}
	return true
}

// arm arms the resources of one holder, and reports whether it could arm them all.
func (k *keeper) arm(ctx context.Context, h agents.Holder, keys []string, kind cluster.Lifetime, life agents.Lifetime, anew bool) (all bool) {
	list := make([]config.Resource, len(keys))
	for i, key := range keys {
		list[i] = k.kept[key].resource
	}
	all = true
	for i, a := range h.Arm(ctx, list, life, anew) {
		all = all && a.Err == nil
		if _, err := k.lifetimeOf(kind)(); a.Err != nil && err != nil {
			continue // nothing may be armed any more: the core knows, and this is no failure
		}
		x := k.kept[keys[i]]
		log := k.o.Log.With(slog.String("group", x.group), slog.String("resource", x.resource.Name))
		switch {
		case a.Err != nil:
			k.broken = true
			if x.failed != a.Err.Error() {
				x.failed = a.Err.Error()
				log.Error("cannot keep a resource in the kernel", "error", a.Err)
				k.o.Deliver(cluster.Suspect{Group: x.group, Resource: x.resource.Name})
			}
			continue
		case a.Fixed != "":
			log.Warn("a resource was not as it has to be: put right", "because", a.Fixed)
			x.next, x.step = time.Now(), 0
		}
		x.failed, x.kind = "", kind
	}
	return all
}

// speak makes the announcements that are due and says when the next one is.
func (k *keeper) speak(ctx context.Context) time.Duration {
	next := time.Hour
	now := time.Now()
	due := map[agents.Holder][]config.Resource{}
	for _, x := range k.kept {
		if !now.Before(x.next) {
			due[x.holder] = append(due[x.holder], x.resource)
			x.next = now.Add(announceAgain[x.step])
			x.step = min(x.step+1, len(announceAgain)-1)
		}
		next = min(next, x.next.Sub(now))
	}
	for holder, resources := range due {
		if err := holder.Announce(ctx, resources...); err != nil {
			k.o.Log.Warn("cannot announce", "error", err)
		}
	}
	return max(next, time.Millisecond)
}

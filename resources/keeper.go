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

// The kernel removes an address after 1.0 to 1.2 times its lifetime (measured). Lifetimes
// are whole seconds.
const (
	shortest = 1200 * time.Millisecond // the time within which a lifetime of 1 s is sure to expire
	early    = 100 * time.Millisecond  // head start for the final renewals: a busy machine wakes us late
	step     = 20 * time.Millisecond   // interval of the final renewals
	rearm    = 600 * time.Millisecond  // normal interval; longer than most keepalives, since a beat also renews
	quick    = 250 * time.Millisecond  // interval while 1 s is armed until the lapse
	// daemonLife is the lifetime for groups that keep running without a hold. It is long enough
	// for a busy machine and a quick daemon restart.
	daemonLife = 3 * time.Second
)

// announceAgain lists the delays between the announcements of a new address. The last one
// repeats forever.
var announceAgain = []time.Duration{time.Second, 2 * time.Second, 5 * time.Second, 60 * time.Second}

// keeper renews and announces addresses while this node may have them. One goroutine handles
// them all, so one kernel listing per pass is enough.
type keeper struct {
	o    Options
	wake chan struct{}

	right    sync.Mutex // held only briefly: Hold must never block
	until    cluster.Instant
	short    bool // one second is armed until the lapse
	deadtime time.Duration
	kinds    map[string]cluster.Lifetime // of groups; LifetimeHold is not listed
	asked    map[string]bool             // groups for which LifetimeSet is still to be delivered
	entering map[string]int              // running operations that may add an address, by group

	mu     sync.Mutex // held while arming, so that a released address is not restored
	kept   map[string]*kept
	leases map[cluster.Lifetime]*lease
	dirty  bool // something was added, or may have vanished
	broken bool // the last pass had an error
}

// lease is the lifetime last set for all addresses of one kind.
type lease struct {
	armed  time.Time // zero: not yet
	length time.Duration
}

type kept struct {
	group    string
	resource config.Resource
	holder   agents.Holder
	kind     cluster.Lifetime // last armed kind, or unarmed
	next     time.Time        // next announcement
	step     int              // index into announceAgain
	failed   string           // the last error, logged once
}

// unarmed is the kind of an address that the keeper has not armed yet.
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

// setKind sets the lifetime kind of a group's addresses. LifetimeSet is delivered once they
// all have it.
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

// enter and leave bracket an operation that may add one of the group's addresses.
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

// left returns the time until the deadline, by whichever clock reaches it first.
func left(until, now cluster.Instant) time.Duration {
	return min(until.Boot-now.Boot, until.Raw-now.Raw)
}

// rest returns the time left of this node's hold.
func (k *keeper) rest() time.Duration {
	k.right.Lock()
	defer k.right.Unlock()
	return left(k.until, k.o.Now())
}

// lifetime returns the lifetime that the hold allows now: whole seconds or agents.Forever.
// The error explains why it allows none.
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

// lifetimeOf returns the lifetime function for a kind.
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

// starting returns the lifetime function for a start. A start needs a valid hold, whatever
// the group's kind.
func (k *keeper) starting(group string) agents.Lifetime {
	return func() (time.Duration, error) {
		life, err := k.lifetime()
		if kind := k.kind(group); err == nil && kind != cluster.LifetimeHold {
			return k.lifetimeOf(kind)()
		}
		return life, err
	}
}

// lifetime divides the time left by 1.2 and rounds down to seconds. For a short hold, where
// that would be zero, it returns one second until the hold ends.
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

// pause returns the time until the next renewal.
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

// keep begins to renew an address. If started is true, the start has already announced it.
func (k *keeper) keep(key, group string, r config.Resource, h agents.Holder, started bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	x := k.kept[key]
	if x == nil || started {
		x = &kept{group: group, holder: h, kind: unarmed}
		k.kept[key] = x
		k.dirty = true
		// Do not announce an adopted address at once: this node may not be its owner. The core decides that.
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

// release stops renewing an address. No renewal happens after it returns.
func (k *keeper) release(key string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.kept, key)
}

func (k *keeper) announce(group string) {
	// In the background, because a renewal may hold k.mu and the caller must not block.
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

// changed triggers a recheck of all addresses after a network change.
func (k *keeper) changed() {
	k.mu.Lock()
	k.dirty = true
	k.mu.Unlock()
	k.poke()
}

// run renews and announces until the context ends. It leaves the addresses in place.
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

// pass does the renewals and announcements that are due, and returns the time until the next pass.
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
	return min(again, k.announceDue(ctx))
}

// makePermanent arms permanent addresses once and then leaves them alone, so that an
// operator can remove them during maintenance.
func (k *keeper) makePermanent(ctx context.Context, keys []string) {
	keys = slices.DeleteFunc(keys, func(key string) bool { return k.kept[key].kind == cluster.LifetimeForever })
	for h, list := range k.byHolder(keys) {
		k.arm(ctx, h, list, cluster.LifetimeForever, k.lifetimeOf(cluster.LifetimeForever), true)
	}
}

// renew arms the expiring addresses of one kind and returns the time until the next renewal.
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
		rest, short = 2*daemonLife, false // this kind never runs out
	}
	again := pause(rest, short)
	last := rest <= shortest+early // a later renewal might be too late
	if err != nil {
		k.dirty = k.dirty || dirty // stay dirty until arming is allowed
		return again
	}
	// Beats may come every few milliseconds; do not renew for each.
	if since := time.Since(l.armed); dirty || life != l.length || since >= min(max(quick, life/5), time.Second) || last {
		l.armed, l.length = time.Now(), life
		for h, list := range k.byHolder(keys) {
			k.arm(ctx, h, list, kind, allowed, dirty)
			// If this process was paused during the renewal, the lifetime is now too long. Shorten it;
			// after the lapse, to the minimum of one second.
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

// answer delivers LifetimeSet for the groups whose addresses all have the requested kind. It
// does not wait for addresses that follow a lapsed hold.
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

// expired drops addresses after this process was stalled for longer than their lifetime. The
// kernel may have removed them, and another node may have them. Restoring them would be a
// start, which only the core may permit. Those still present are kept again once a monitor
// finds them.
func (k *keeper) expired(keys []string) {
	for _, key := range keys {
		x := k.kept[key]
		delete(k.kept, key)
		k.o.Log.Warn("the lifetime in the kernel has run out while this node was not scheduled", "group", x.group, "resource", x.resource.Name)
		k.o.Deliver(cluster.Suspect{Group: x.group, Resource: x.resource.Name})
	}
}

// settle handles an address that a monitor found missing: it restores the address or stops
// keeping it. It reports whether the monitor must run again.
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
func (k *keeper) arm(ctx context.Context, h agents.Holder, keys []string, kind cluster.Lifetime, life agents.Lifetime, recheck bool) (all bool) {
	list := make([]config.Resource, len(keys))
	for i, key := range keys {
		list[i] = k.kept[key].resource
	}
	all = true
	for i, a := range h.Arm(ctx, list, life, recheck) {
		all = all && a.Err == nil
		if _, err := k.lifetimeOf(kind)(); a.Err != nil && err != nil {
			continue // the hold has ended; the core knows, and this is not a failure
		}
		x := k.kept[keys[i]]
		log := k.o.Log.With(slog.String("group", x.group), slog.String("resource", x.resource.Name))
		switch {
		case a.Err != nil:
			k.broken = true
			if x.failed != a.Err.Error() {
				x.failed = a.Err.Error()
				log.Error("cannot renew or restore an address", "error", a.Err)
				k.o.Deliver(cluster.Suspect{Group: x.group, Resource: x.resource.Name})
			}
			continue
		case a.Fixed != "":
			log.Warn("restored an address after an outside change", "because", a.Fixed)
			x.next, x.step = time.Now(), 0
		}
		x.failed, x.kind = "", kind
	}
	return all
}

// announceDue sends the announcements that are due and returns the time until the next.
func (k *keeper) announceDue(ctx context.Context) time.Duration {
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
			k.o.Log.Warn("cannot announce an address; neighbours may keep sending to its previous owner", "error", err)
		}
	}
	return max(next, time.Millisecond)
}

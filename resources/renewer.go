package resources

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"haven/agents"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/diag"
	"haven/internal/network"
)

// Forever is the lease of a node that keeps its addresses whatever happens.
var Forever = clock.Instant{Boot: math.MaxInt64, Raw: math.MaxInt64}

// The kernel removes an address after 1.0 to 1.2 times its lifetime, or up to a second later while other
// addresses change (measured; config.AddressExpiry allows for that). Lifetimes are whole seconds.
const (
	minExpiry      = 1200 * time.Millisecond // the time within which a lifetime of 1 s usually expires
	finalHeadStart = 100 * time.Millisecond  // head start for the final renewals: a busy machine wakes the renewer late
	finalInterval  = 20 * time.Millisecond   // interval of the final renewals
	renewInterval  = 600 * time.Millisecond  // shortest normal interval; above most keepalives, since a heartbeat also renews
	shortInterval  = 250 * time.Millisecond  // interval while 1 s is armed until the lease expires
	// expiryTolerance is how much too early the kernel may remove an address: ADDRCONF_TIMER_FUZZ_MINUS and a tick.
	expiryTolerance = 30 * time.Millisecond
	// daemonLifetime is the lifetime for groups that keep running without a lease. It is long enough
	// for a busy machine and a quick daemon restart.
	daemonLifetime = 3 * time.Second
)

// renewer renews the kernel lifetime (valid_lft) of virtual IPs while this node may have them. To arm an address
// is to set that lifetime, so that the kernel removes the address if the daemon hangs or dies.
//
// One goroutine handles all addresses. A pass that renews allocates nothing per address, and any other pass
// visits only those that have changed.
type renewer struct {
	options   Options
	wake      chan struct{}
	announcer *announcer // of the same addresses

	leaseMu    sync.Mutex // held only briefly: SetNodeLease must never block
	until      clock.Instant
	short      bool // one second is armed until the lease expires
	grace      time.Duration
	kinds      map[string]protocol.Lifetime // of groups; LifetimeNodeLease is not listed
	reassigned map[string]bool              // groups whose kind was set since the last pass
	unreported map[string]bool              // groups for which LifetimeSet is still to be delivered
	starts     map[string]int               // running operations that may add an address, by group
	probes     []protocol.Operation         // one of each group that was probed since the last pass, oldest first

	mu        sync.Mutex // held while arming, so that a released address is not restored
	addresses map[string]*heldAddress
	groups    map[string]map[string]*heldAddress // the same, by group
	renewals  map[protocol.Lifetime]*renewal
	expired   map[string]string // why the lifetime of an address has run out; until it is armed again or released
}

// The causes of an expired lifetime.
const (
	causeLease = "the node lease was not renewed in time: packets were lost or late, or there was no coordinator"
	causeStall = "the daemon was stalled and could not renew it"
)

// renewal holds the addresses of one lifetime kind, and the lifetime last set for all of them.
type renewal struct {
	members map[string]*heldAddress
	pending map[string]*heldAddress // the members that are new, or have failed
	batches []batch                 // all members; nil after they have changed
	armed   time.Time               // zero: not yet
	length  time.Duration
	recheck bool // the network has changed since the last renewal
	refused bool // at the last pass the lease was too short for a renewal
}

// batch is the arguments of one Arm.
type batch struct {
	agent     agents.Expiring
	addresses []*heldAddress
	resources []config.Resource
}

type heldAddress struct {
	key, group string
	resource   config.Resource
	agent      agents.Expiring
	renewal    *renewal          // of its group's kind
	kind       protocol.Lifetime // last armed kind, or unarmed
	lastError  string            // the last error, logged once
}

// unarmed is the kind of an address that the renewer has not armed yet.
const unarmed protocol.Lifetime = "none"

// expiringKinds are the kinds that have to be renewed.
var expiringKinds = []protocol.Lifetime{protocol.LifetimeNodeLease, protocol.LifetimeDaemon}

func newRenewer(o Options) *renewer {
	rn := &renewer{
		options:    o,
		wake:       make(chan struct{}, 1),
		announcer:  newAnnouncer(o.Log),
		grace:      o.Grace,
		kinds:      map[string]protocol.Lifetime{},
		reassigned: map[string]bool{},
		unreported: map[string]bool{},
		starts:     map[string]int{},
		addresses:  map[string]*heldAddress{},
		groups:     map[string]map[string]*heldAddress{},
		renewals:   map[protocol.Lifetime]*renewal{},
		expired:    map[string]string{},
	}
	for _, kind := range append(expiringKinds, protocol.LifetimeForever) {
		rn.renewals[kind] = &renewal{members: map[string]*heldAddress{}, pending: map[string]*heldAddress{}}
	}
	return rn
}

func (l *renewal) join(x *heldAddress) {
	x.renewal = l
	l.members[x.key] = x
	l.batches = nil
}

func (l *renewal) leave(x *heldAddress) {
	delete(l.members, x.key)
	delete(l.pending, x.key)
	l.batches = nil
}

func (l *renewal) all() []batch {
	if l.batches == nil {
		l.batches = byAgent(l.members)
	}
	return l.batches
}

func byAgent(addresses map[string]*heldAddress) (batches []batch) {
	for _, x := range addresses {
		i := slices.IndexFunc(batches, func(b batch) bool { return b.agent == x.agent })
		if i < 0 {
			i = len(batches)
			batches = append(batches, batch{
				agent:     x.agent,
				addresses: make([]*heldAddress, 0, len(addresses)),
				resources: make([]config.Resource, 0, len(addresses)),
			})
		}
		b := &batches[i]
		b.addresses = append(b.addresses, x)
		b.resources = append(b.resources, x.resource)
	}
	return batches
}

func (rn *renewer) setLease(until clock.Instant) {
	now := rn.options.Now()
	rn.leaseMu.Lock()
	changed := until != rn.until
	if changed {
		rn.until = until
		rn.short = cmp.Or(rn.grace, timeLeft(until, now)) < 2*minExpiry
	}
	rn.leaseMu.Unlock()
	if changed {
		wakeUp(rn.wake)
	}
}

// setKind sets the lifetime kind of a group's addresses. LifetimeSet is delivered once all addresses have that kind.
func (rn *renewer) setKind(group string, kind protocol.Lifetime) {
	rn.leaseMu.Lock()
	if kind == protocol.LifetimeNodeLease {
		delete(rn.kinds, group)
	} else {
		rn.kinds[group] = kind
	}
	rn.reassigned[group] = true
	rn.unreported[group] = true
	rn.leaseMu.Unlock()
	wakeUp(rn.wake)
}

// setLine takes note of the resources that the group of a probe has. Addresses that another group had until now move to
// this group with the next pass, so that they get this group's lifetime kind even if their own probes come late.
// setLine never blocks.
func (rn *renewer) setLine(probe protocol.Operation) {
	rn.leaseMu.Lock()
	rn.probes = slices.DeleteFunc(rn.probes, func(p protocol.Operation) bool { return p.Group == probe.Group })
	rn.probes = append(rn.probes, probe)
	rn.leaseMu.Unlock()
	wakeUp(rn.wake)
}

func (rn *renewer) kind(group string) protocol.Lifetime {
	rn.leaseMu.Lock()
	defer rn.leaseMu.Unlock()
	return rn.kinds[group]
}

// beginStart and endStart bracket an operation that may add one of the group's addresses.
func (rn *renewer) beginStart(group string) {
	rn.leaseMu.Lock()
	defer rn.leaseMu.Unlock()
	rn.starts[group]++
}

func (rn *renewer) endStart(group string) {
	rn.leaseMu.Lock()
	rn.starts[group]--
	if rn.starts[group] == 0 {
		delete(rn.starts, group)
	}
	waits := rn.unreported[group]
	rn.leaseMu.Unlock()
	if waits {
		wakeUp(rn.wake)
	}
}

// setGrace sets the length of future leases. A short length applies at once, because the current lease is not renewed
// until its remaining time is that short. A longer length applies from the next lease, because the current lease is
// still short.
func (rn *renewer) setGrace(d time.Duration) {
	rn.leaseMu.Lock()
	rn.grace = d
	rn.short = rn.short || d < 2*minExpiry
	rn.leaseMu.Unlock()
	wakeUp(rn.wake)
}

// timeLeft returns the time until the deadline, by whichever clock reaches it first.
func timeLeft(until, now clock.Instant) time.Duration {
	return min(until.Boot-now.Boot, until.Raw-now.Raw)
}

// leaseLeft returns the time left of this node's lease.
func (rn *renewer) leaseLeft() time.Duration {
	rn.leaseMu.Lock()
	defer rn.leaseMu.Unlock()
	return timeLeft(rn.until, rn.options.Now())
}

// lifetime returns the lifetime that the lease allows now: whole seconds or network.Forever. The error explains why the
// lease allows no lifetime.
func (rn *renewer) lifetime() (time.Duration, error) {
	rn.leaseMu.Lock()
	defer rn.leaseMu.Unlock()
	if rn.until.IsZero() {
		return 0, diag.Errorf("this node has no lease for virtual IPs yet")
	}
	if rn.until.Boot == Forever.Boot && rn.until.Raw == Forever.Raw {
		return network.Forever, nil
	}
	return lifetime(timeLeft(rn.until, rn.options.Now()), rn.short)
}

// lifetimeOf returns the lifetime function for a kind.
func (rn *renewer) lifetimeOf(kind protocol.Lifetime) agents.Lifetime {
	switch kind {
	case protocol.LifetimeForever:
		return func() (time.Duration, error) { return network.Forever, nil }
	case protocol.LifetimeDaemon:
		return func() (time.Duration, error) {
			life, err := rn.lifetime()
			if err != nil {
				return daemonLifetime, nil
			}
			return max(life, daemonLifetime), nil
		}
	}
	return rn.lifetime
}

// startLifetime returns the lifetime function for a start. A start needs a valid lease, whatever the group's kind,
// unless the core has decided to restart a group that runs without a lease.
func (rn *renewer) startLifetime(op protocol.Operation) agents.Lifetime {
	return func() (time.Duration, error) {
		if _, err := rn.lifetime(); err != nil && !op.Before.IsZero() {
			return 0, err
		}
		return rn.lifetimeOf(rn.kind(op.Group))()
	}
}

// lifetime divides the time left by 1.2 and rounds down to seconds. For a short lease, where
// that would be zero, it returns one second until the lease ends.
func lifetime(left time.Duration, short bool) (time.Duration, error) {
	switch {
	case left <= 0:
		return 0, diag.Errorf("this node's lease for virtual IPs has expired")
	case left >= minExpiry:
		return min(left/6*5/time.Second, math.MaxInt32) * time.Second, nil
	case short:
		return time.Second, nil
	}
	return 0, diag.Errorf("this node's lease for virtual IPs expires in %s, too soon to set a kernel address lifetime",
		left.Round(time.Millisecond))
}

// renewalDelay returns the time until the next renewal.
func renewalDelay(left time.Duration, short bool) time.Duration {
	switch {
	case short:
		return shortInterval
	case left > minExpiry+finalHeadStart:
		return min(max(renewInterval, left/6), left-minExpiry-finalHeadStart)
	case left > minExpiry:
		return finalInterval
	}
	return renewInterval // nothing to arm
}

// add begins to renew an address. If started is true, the start has already announced it.
func (rn *renewer) add(key, group string, r config.Resource, h agents.Expiring, started bool) {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	rn.regroup()
	x := rn.addresses[key]
	if x == nil || started {
		rn.drop(x)
		x = &heldAddress{key: key, group: group, resource: r, agent: h, kind: unarmed}
		rn.addresses[key] = x
		rn.joinGroup(x)
		rn.renewals[rn.kind(group)].join(x)
		x.renewal.pending[key] = x
		defer wakeUp(rn.wake)
	} else if !sameDefinition(r, x.resource) {
		x.resource = r
		x.renewal.batches = nil
	}
	rn.announcer.add(key, group, r, h, started)
}

func sameDefinition(a, b config.Resource) bool {
	return a.Agent == b.Agent && slices.Equal(a.Args, b.Args) && maps.Equal(a.Params, b.Params)
}

// release stops renewing and announcing an address. Neither happens after it returns.
func (rn *renewer) release(key string) {
	rn.mu.Lock()
	rn.forget(key)
	delete(rn.expired, key)
	rn.mu.Unlock()
	rn.announcer.wait()
}

func (rn *renewer) forget(key string) {
	rn.drop(rn.addresses[key])
	rn.announcer.forget(key)
}

func (rn *renewer) drop(x *heldAddress) {
	if x == nil {
		return
	}
	x.renewal.leave(x)
	delete(rn.addresses, x.key)
	rn.leaveGroup(x)
}

func (rn *renewer) joinGroup(x *heldAddress) {
	if rn.groups[x.group] == nil {
		rn.groups[x.group] = map[string]*heldAddress{}
	}
	rn.groups[x.group][x.key] = x
}

func (rn *renewer) leaveGroup(x *heldAddress) {
	delete(rn.groups[x.group], x.key)
	if len(rn.groups[x.group]) == 0 {
		delete(rn.groups, x.group)
	}
}

// requestRecheck triggers a recheck of all addresses after a network change.
func (rn *renewer) requestRecheck() {
	rn.mu.Lock()
	for _, kind := range expiringKinds {
		rn.renewals[kind].recheck = true
	}
	rn.mu.Unlock()
	wakeUp(rn.wake)
}

// run renews until the context ends. It leaves the addresses in place.
func (rn *renewer) run(ctx context.Context) {
	for ctx.Err() == nil {
		wait := rn.runDue(ctx)
		select {
		case <-ctx.Done():
		case <-rn.wake:
		case <-time.After(wait): // a new timer: one that is reset to later still wakes the runtime at its old time
		}
	}
}

// runDue does the renewals that are due, and returns the time until the next pass.
func (rn *renewer) runDue(ctx context.Context) time.Duration {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	rn.reassign()
	delay := time.Hour // add wakes the renewer

	// Permanent addresses are armed once and then left alone, so that an operator can remove them during maintenance.
	const forever = protocol.LifetimeForever
	armed := rn.arm(ctx, byAgent(rn.renewals[forever].pending), forever, rn.lifetimeOf(forever), true)
	if !armed {
		delay = shortInterval
	}
	for _, kind := range expiringKinds {
		delay = min(delay, rn.renew(ctx, kind))
	}
	rn.reportLifetimes()
	return delay
}

// regroup updates the group and the name of each address from the resources that the latest probes list.
func (rn *renewer) regroup() {
	rn.leaseMu.Lock()
	probes := rn.probes
	rn.probes = nil
	rn.leaseMu.Unlock()

	for _, p := range probes {
		for _, r := range slices.Concat(p.Earlier, []config.Resource{p.Resource}, p.Later) {
			x := rn.addresses[agents.Key(r.IDIn(p.Group))]
			if x == nil {
				continue
			}
			x.resource.Name = r.Name
			if x.group != p.Group {
				rn.moveToGroup(x, p.Group)
			}
		}
	}
}

// moveToGroup moves an address to another group without interrupting its renewal.
func (rn *renewer) moveToGroup(x *heldAddress, group string) {
	if x.kind == protocol.LifetimeForever {
		// A permanent address needs no renewal, and arming would restore an address that an operator has removed during
		// maintenance. If the address is still present, its probe adds it to the renewer again.
		rn.forget(x.key)
		return
	}
	rn.leaveGroup(x)
	x.group = group
	rn.joinGroup(x)
	rn.announcer.setGroup(x.key, group)

	rn.leaseMu.Lock()
	defer rn.leaseMu.Unlock()
	rn.reassigned[group] = true
}

// reassign moves the addresses that have a new group, or whose group has a new kind, to the renewal of that kind.
func (rn *renewer) reassign() {
	rn.regroup()
	rn.changeRenewals()
	rn.forgetRemoved()
}

func (rn *renewer) changeRenewals() {
	rn.leaseMu.Lock()
	defer rn.leaseMu.Unlock()
	for group := range rn.reassigned {
		kind := rn.kinds[group]
		for key, x := range rn.groups[group] {
			if l := rn.renewals[kind]; l != x.renewal {
				x.renewal.leave(x)
				l.join(x)
				if x.kind != kind {
					l.pending[key] = x
				}
			}
		}
	}
	clear(rn.reassigned)
}

// forgetRemoved drops the addresses that were removed while they were permanent, before they are armed again. An operator
// may have moved them to another node during maintenance. So restoring one would be a start, which only the core may permit.
func (rn *renewer) forgetRemoved() {
	for _, kind := range expiringKinds {
		for key, x := range rn.renewals[kind].pending {
			agent, ok := x.agent.(agents.Removable)
			if ok && x.kind == protocol.LifetimeForever && agent.IsRemoved(x.resource) {
				rn.forget(key)
				rn.options.Deliver(protocol.MonitorNow{Group: x.group, Resource: x.resource.Name})
			}
		}
	}
}

// renew arms the expiring addresses of one kind and returns the time until the next renewal.
func (rn *renewer) renew(ctx context.Context, kind protocol.Lifetime) time.Duration {
	l := rn.renewals[kind]
	rn.dropExpired(l)
	if len(l.members) == 0 {
		l.armed = time.Time{}
		return time.Hour
	}

	allowed := rn.lifetimeOf(kind)
	life, err := allowed()
	rn.leaseMu.Lock()
	short := rn.short
	rn.leaseMu.Unlock()
	remaining := rn.leaseLeft()
	if minimum := daemonLifetime / 5 * 6; kind == protocol.LifetimeDaemon && remaining < minimum {
		// This kind never runs out.
		remaining = minimum
		short = false
	}
	delay := renewalDelay(remaining, short)
	l.refused = err != nil
	if l.refused {
		return delay
	}

	last := !short && remaining <= minExpiry+finalHeadStart // a later renewal might be too late
	// Heartbeats may come every few milliseconds; do not renew for each. But renew while four fifths are left:
	// what is left is the time for which a busy machine may stall this process.
	due := l.recheck || life != l.length || time.Since(l.armed) >= max(shortInterval, life/5) || last
	allArmed := true
	if due {
		l.armed = time.Now()
		l.length = life
		recheck := l.recheck || len(l.pending) == len(l.members)
		l.recheck = false
		rn.arm(ctx, l.all(), kind, allowed, recheck) // addresses that fail become pending
	}
	if len(l.pending) > 0 {
		allArmed = rn.arm(ctx, byAgent(l.pending), kind, allowed, true)
		due = true
	}
	if due && kind == protocol.LifetimeNodeLease {
		rn.shorten(ctx, life)
	}

	if short {
		// A heartbeat that has not renewed must not delay the next renewal.
		delay -= min(time.Since(l.armed), delay-finalInterval)
	}
	if !allArmed {
		return min(delay, shortInterval)
	}
	return delay
}

// shorten corrects the lifetime that has just been armed. If this process was paused during the renewal, the lifetime
// is now too long. After the lease has expired, shorten sets the minimum of one second.
func (rn *renewer) shorten(ctx context.Context, armed time.Duration) {
	if armed <= time.Second || armed == network.Forever || rn.leaseLeft()+finalHeadStart >= armed/5*6 {
		return
	}
	rn.arm(ctx, rn.renewals[protocol.LifetimeNodeLease].all(), protocol.LifetimeNodeLease, func() (time.Duration, error) {
		if shorter, err := rn.lifetime(); err == nil {
			return shorter, nil
		}
		return time.Second, nil
	}, false)
}

// reportLifetimes delivers LifetimeSet for the groups whose addresses all have the requested kind. It
// does not wait for addresses that follow an expired lease.
func (rn *renewer) reportLifetimes() {
	_, leaseErr := rn.lifetime()
	rn.leaseMu.Lock()
	var ready []protocol.LifetimeSet
	for group := range rn.unreported {
		kind := rn.kinds[group]
		waits := rn.starts[group] > 0 || len(rn.probes) > 0 // the next pass may move addresses into the group
		canArm := kind != protocol.LifetimeNodeLease || leaseErr == nil
		for _, x := range rn.groups[group] {
			if canArm && x.kind != kind {
				waits = true
			}
		}
		if !waits {
			delete(rn.unreported, group)
			ready = append(ready, protocol.LifetimeSet{Group: group, Lifetime: kind})
		}
	}
	rn.leaseMu.Unlock()
	for _, ev := range ready {
		rn.options.Deliver(ev)
	}
}

// dropExpired drops the addresses of a renewal if their lifetime has run out. The kernel may have removed the
// addresses, and another node may be using them. Restoring an address would be a start, which only the core may permit.
// Addresses that are still present are renewed again once a monitor finds them.
func (rn *renewer) dropExpired(l *renewal) {
	if l.armed.IsZero() || l.length == network.Forever || time.Since(l.armed) < l.length-expiryTolerance {
		return
	}
	cause := causeStall
	if l.refused {
		cause = causeLease
	}
	l.armed = time.Time{}
	for key, x := range l.members {
		rn.forget(key)
		rn.expired[key] = cause
		rn.options.Deliver(protocol.MonitorNow{Group: x.group, Resource: x.resource.Name})
	}
}

// expiryCause returns why the lifetime of an address has run out, or "" if it has not.
func (rn *renewer) expiryCause(key string) string {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	return rn.expired[key]
}

// handleMissing handles an address that a monitor found missing. It restores an address that another program has
// removed, and otherwise stops the renewal. The result reports whether the monitor must run again.
func (rn *renewer) handleMissing(ctx context.Context, key string) bool {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	rn.reassign()
	for _, kind := range expiringKinds {
		rn.dropExpired(rn.renewals[kind]) // after a stall the monitor may be the first to notice
	}
	x := rn.addresses[key]
	if x == nil || rn.kind(x.group) == protocol.LifetimeForever {
		return false
	}

	kind := rn.kind(x.group)
	allowed := rn.lifetimeOf(kind)
	if _, err := allowed(); err != nil {
		rn.forget(key)
		rn.expired[key] = causeLease
		return false
	}
	restored := rn.arm(ctx, byAgent(map[string]*heldAddress{key: x}), kind, allowed, true)
	if !restored {
		rn.forget(key)
	}
	return true
}

// arm sets the lifetime of addresses, and reports whether it has succeeded for all.
func (rn *renewer) arm(
	ctx context.Context, batches []batch, kind protocol.Lifetime, life agents.Lifetime, recheck bool,
) (all bool) {
	all = true
	for _, b := range batches {
		for i, a := range b.agent.Arm(ctx, b.resources, life, recheck) {
			x := b.addresses[i]
			if a.Err != nil {
				all = false
				rn.armFailed(x, kind, a.Err)
				continue
			}
			if a.Fixed != "" {
				rn.reportRepair(x, a)
			}
			delete(rn.expired, x.key)
			x.kind = kind
			if recheck {
				x.lastError = ""
				delete(x.renewal.pending, x.key)
			}
		}
	}
	return all
}

// reportRepair logs and announces an address that Arm has repaired.
func (rn *renewer) reportRepair(x *heldAddress, a agents.Armed) {
	// Watch does not report the agent's own changes, and the address may now be on a link that is down.
	suspect := protocol.MonitorNow{Group: x.group, Resource: x.resource.Name}
	if cause := rn.expired[x.key]; cause != "" && a.Restored { // the last monitor still found the address
		rn.options.Log.Warn("restored a virtual IP whose kernel lifetime had expired",
			"group", x.group, "resource", x.resource.Name, "because", cause)
	} else {
		rn.options.Log.Warn("restored a virtual IP after an external change",
			"group", x.group, "resource", x.resource.Name, "because", a.Fixed)
		suspect.Restored = a.Restored
	}
	rn.announcer.restart(x.key)
	rn.options.Deliver(suspect)
}

// armFailed schedules a retry for an address, and reports the error if it is new.
func (rn *renewer) armFailed(x *heldAddress, kind protocol.Lifetime, err error) {
	x.renewal.pending[x.key] = x
	if _, leaseErr := rn.lifetimeOf(kind)(); leaseErr != nil {
		return // the lease has ended; the core knows, and this is not a failure
	}
	if x.lastError != err.Error() {
		x.lastError = err.Error()
		rn.options.Log.Error("cannot renew or restore a virtual IP",
			"group", x.group, "resource", x.resource.Name, "error", err)
		rn.options.Deliver(protocol.MonitorNow{Group: x.group, Resource: x.resource.Name})
	}
}

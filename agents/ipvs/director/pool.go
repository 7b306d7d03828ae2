package director

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"haven/agents/ipvs/director/ipvs"
	"haven/checks"
	"haven/cluster/api"
	"haven/config"
	"haven/internal/diag"
)

// pool computes the kernel's table entry for one virtual service,
// from the health of its servers and the overrides of operators. It has no side
// effects.
type pool struct {
	def     config.Director
	virtual config.Virtual
	members []member

	began        time.Time // when checking of its servers began
	hasQuorum    bool      // the live weight has reached the quorum
	fallback     bool      // the fallback server is in the table
	settled      bool      // every server's health is known, or the wait has timed out
	lossReported bool      // a loss of quorum has been reported
	reportAgain  bool      // report the current problems again
	inherited    bool      // inherit has seen the pool
	shadowedBy   string    // another director that has installed the same service; empty: none
}

// member is one server of a pool.
type member struct {
	def      config.RealServer
	address  netip.AddrPort // with its real port
	target   string         // the key of its check
	health   checks.Health
	override api.ServerOverride // Want is empty without an override
	// inMaintenance is set if a file in ldirectord's maintenance directory names the server.
	inMaintenance bool
	// adopted is set if the server is in the table with unknown health: the previous daemon left the server in the
	// table, or its check has changed. The server keeps adoptedWeight until its health is known.
	adopted       bool
	adoptedWeight int

	wasUp bool // the server was up when the pool last decided
	known bool // the server's state has been decided before
	// slowStart is when a slow start began, or zero if no slow start is under way.
	slowStart time.Time
}

// newPools returns one pool for each service of a director. Servers keep
// their state from the pools in before.
func newPools(d config.Director, before []*pool, now time.Time) []*pool {
	pools := make([]*pool, len(d.Virtual))
	for i, v := range d.Virtual {
		p := &pool{def: d, virtual: v, began: now}
		for _, old := range before {
			if old.virtual == v {
				p.began = old.began
				p.hasQuorum = old.hasQuorum
				p.fallback = old.fallback
				p.settled = old.settled
				p.lossReported = old.lossReported
				p.inherited = old.inherited
			}
		}
		for _, s := range d.Servers {
			m := member{def: s, address: realAddress(s, v)}
			m.target = Target(d, s, v).Key()
			for _, old := range before {
				for _, o := range old.members {
					if old.virtual == v && o.address == m.address {
						m.carryOver(o)
					}
				}
			}
			p.members = append(p.members, m)
		}
		pools[i] = p
	}
	return pools
}

// carryOver takes over the state of the same server from the previous configuration.
func (m *member) carryOver(old member) {
	m.wasUp = old.wasUp
	m.known = old.known
	m.slowStart = old.slowStart
	m.adopted = old.adopted
	m.adoptedWeight = old.adoptedWeight
	if old.wasUp && !old.adopted {
		// The server keeps serving until the new check has a result.
		m.adopted = true
		m.adoptedWeight = m.def.Weight
		if old.health.Weight >= 0 {
			m.adoptedWeight = old.health.Weight
		}
	}
}

// realAddress returns a server's address with its effective port.
func realAddress(s config.RealServer, v config.Virtual) netip.AddrPort {
	if s.Address.Port() == 0 {
		return netip.AddrPortFrom(s.Address.Addr(), v.Address.Port())
	}
	return s.Address
}

// Target returns the check target for a server of a service.
func Target(d config.Director, s config.RealServer, v config.Virtual) checks.Target {
	t := checks.Target{Server: realAddress(s, v), Check: d.CheckOf(s)}
	if t.Check.Type == config.CheckExec {
		t.Virtual = v
	}
	return t
}

// targets returns the check target of each member.
func (p *pool) targets() []checks.Target {
	all := make([]checks.Target, len(p.members))
	for i, m := range p.members {
		all[i] = Target(p.def, m.def, p.virtual)
	}
	return all
}

// firstResultTimeout returns how long to wait for the first check results. After that, a
// server without a result also counts as down for the fallback.
func (p *pool) firstResultTimeout() time.Duration {
	var longest time.Duration
	for _, m := range p.members {
		c := p.def.CheckOf(m.def)
		tries := time.Duration(max(c.Fall, 1))
		longest = max(longest, tries*(c.Interval+c.Timeout))
	}
	return min(longest+time.Second, time.Minute)
}

// fullWeight returns the server's weight when it is up. Its check may override the
// configured weight.
func (m *member) fullWeight() int {
	switch {
	case m.health.Known && m.health.Weight >= 0:
		return m.health.Weight
	case !m.health.Known && m.adopted && m.adoptedWeight > 0:
		return m.adoptedWeight
	}
	return m.def.Weight
}

// up reports whether the server works as far as is known.
func (m *member) up() bool {
	switch {
	case m.inMaintenance:
		return false
	case !m.health.Known:
		return m.adopted && m.adoptedWeight > 0
	}
	return m.health.Up
}

// maintenanceReason is why a server in maintenance is down.
const maintenanceReason = "listed in the maintenance directory"

// slowStartSteps is the number of steps in a slow start.
const slowStartSteps = 10

// weight returns the server's current weight, and the time of the next slow
// start step.
func (m *member) weight(slow time.Duration, now time.Time) (int, time.Time) {
	w := m.fullWeight()
	if m.slowStart.IsZero() || slow <= 0 || w <= 1 {
		return w, time.Time{}
	}
	elapsed := now.Sub(m.slowStart)
	step := slow / slowStartSteps
	if elapsed >= slow || step <= 0 {
		m.slowStart = time.Time{}
		return w, time.Time{}
	}
	at := elapsed / step
	return max(1, w*int(at+1)/slowStartSteps), m.slowStart.Add((at + 1) * step)
}

// decision is a pool's wanted state at one moment.
type decision struct {
	service ipvs.Service
	events  []Event
	wakeup
}

// wakeup is the time to decide again even if nothing happens; zero: never.
type wakeup struct{ next time.Time }

// wakeBy moves the wakeup forward to t, unless t is zero or later.
func (w *wakeup) wakeBy(t time.Time) {
	if !t.IsZero() && (w.next.IsZero() || t.Before(w.next)) {
		w.next = t
	}
}

// decide returns what the table should have now.
func (p *pool) decide(now time.Time) decision {
	var d decision
	live, pending := 0, false
	for i := range p.members {
		m := &p.members[i]
		p.recordHealth(m, now, &d)
		if m.up() && m.override.Want == "" {
			live += m.fullWeight()
		}
		pending = pending || !m.health.Known && !m.inMaintenance
	}
	if !p.settled {
		end := p.began.Add(p.firstResultTimeout())
		p.settled = !pending || !now.Before(end)
		if !p.settled {
			d.wakeBy(end)
		}
	}

	p.updateQuorum(live, &d)
	p.updateFallback(&d)
	p.reportAgain = false
	d.service = p.service(now, &d.wakeup)
	return d
}

// service builds the table entry, and sets w for the next step of a slow start.
func (p *pool) service(now time.Time, w *wakeup) ipvs.Service {
	s := ipvs.Service{
		Virtual: p.virtual, Scheduler: p.def.Scheduler, Flags: p.def.Flags, OnePacket: p.def.OnePacket,
		Persistence: uint32(p.def.Persistence / time.Second), Bits: p.def.PersistenceBits,
	}
	if s.Bits == 0 {
		s.Bits = 32
		if p.virtual.Is6() {
			s.Bits = 128
		}
	}
	// Below the quorum, the fallback replaces the remaining servers.
	yield := p.fallback
	for i := range p.members {
		m := &p.members[i]
		weight, next := m.weight(p.def.SlowStart, now)
		w.wakeBy(next)
		switch {
		case m.override.Want == api.RequestDisable:
			continue
		case m.override.Want == api.RequestDrain:
			weight = 0
		case m.up() && !yield:
		case m.adopted && m.adoptedWeight == 0 && !m.health.Known && !m.inMaintenance:
			weight = 0 // the server may be draining, or still have connections
		case p.def.Quiescent:
			weight = 0
		default:
			continue
		}
		s.Servers = append(s.Servers, ipvs.Server{
			Address: m.address, Forward: m.def.Forward, Weight: weight, Upper: m.def.Upper, Lower: m.def.Lower,
		})
	}
	if p.fallback && !p.drainedOrDisabled(realAddress(*p.def.Fallback, p.virtual)) {
		f := *p.def.Fallback
		entry := ipvs.Server{Address: realAddress(f, p.virtual), Forward: f.Forward, Weight: max(f.Weight, 1)}
		s.Servers = slices.DeleteFunc(s.Servers, func(r ipvs.Server) bool { return r.Address == entry.Address })
		s.Servers = append(s.Servers, entry)
	}
	return s
}

// drainedOrDisabled reports whether the server at an address is drained or disabled.
func (p *pool) drainedOrDisabled(address netip.AddrPort) bool {
	return slices.ContainsFunc(p.members, func(m member) bool { return m.address == address && m.override.Want != "" })
}

// recordHealth records a change in a server's health and adds its event.
func (p *pool) recordHealth(m *member, now time.Time, d *decision) {
	if !m.health.Known && !m.inMaintenance {
		return // no result yet: keep the adopted state
	}
	up := m.up()
	defer func() {
		m.wasUp = up
		m.known = true
		m.adopted = false
	}()
	if m.known && up == m.wasUp {
		return
	}
	e := Event{Kind: EventServerUp, Level: config.AlertInfo, Server: m.address}
	if up {
		e.Text = fmt.Sprintf("real server %s of %s is up", m.address, p.virtual)
		e.adopted = !m.known && m.adopted && m.adoptedWeight > 0
		if m.known {
			m.slowStart = now // slow start only after the server was down
		}
	} else {
		reason := m.health.Failure()
		if m.inMaintenance {
			reason = diag.Message{Cause: maintenanceReason}
		}
		m.slowStart = time.Time{}
		e.Kind = EventServerDown
		e.Level = config.AlertWarn
		e.Text = fmt.Sprintf("real server %s of %s is down: %s", m.address, p.virtual, reason.Cause)
		e.Output = reason.Output
	}
	d.events = append(d.events, e)
}

// repeatProblems makes the next decision report the current problems again, so that their hooks run on this node.
func (p *pool) repeatProblems() {
	p.reportAgain = true
	for i := range p.members {
		if m := &p.members[i]; !m.wasUp {
			m.known = false
		}
	}
}

// updateQuorum compares the live weight with the quorum.
func (p *pool) updateQuorum(live int, d *decision) {
	q := max(p.def.Quorum, 1)
	h := p.def.Hysteresis
	gain := q
	if p.lossReported {
		gain = q + h
	}
	hadQuorum := p.hasQuorum
	switch {
	case live <= 0 || live < q-h:
		p.hasQuorum = false
	case live >= gain:
		p.hasQuorum = true
	}

	repeat := p.lossReported && p.reportAgain
	neverReached := !p.lossReported && p.settled && len(p.members) > 0
	reportLoss := hadQuorum || repeat || neverReached
	switch {
	case p.hasQuorum && !hadQuorum && p.lossReported:
		d.events = append(d.events, Event{
			Kind: EventQuorumUp, Level: config.AlertInfo,
			Text: fmt.Sprintf("%s has enough servers again: weight %d of a quorum of %d", p.virtual, live, q),
		})
	case !p.hasQuorum && reportLoss:
		p.lossReported = true
		d.events = append(d.events, Event{
			Kind: EventQuorumDown, Level: config.AlertError,
			Text: fmt.Sprintf("%s has too few servers: weight %d of a quorum of %d%s", p.virtual, live, q, p.consequence()),
		})
	}
}

// updateFallback switches the fallback server in or out.
func (p *pool) updateFallback(d *decision) {
	// Do not switch to the fallback before the servers' health is known.
	healthKnown := p.settled || p.fallback
	fallback := p.def.Fallback != nil && !p.hasQuorum && healthKnown
	if fallback != p.fallback || fallback && p.reportAgain {
		p.fallback = fallback
		e := Event{Kind: EventFallbackIn, Level: config.AlertWarn}
		if fallback {
			e.Server = realAddress(*p.def.Fallback, p.virtual)
			e.Text = fmt.Sprintf("the fallback server %s is now serving %s", e.Server, p.virtual)
		} else {
			e.Kind = EventFallbackOut
			e.Level = config.AlertInfo
			e.Text = fmt.Sprintf("the fallback server of %s is no longer in use", p.virtual)
		}
		d.events = append(d.events, e)
	}
}

func (p *pool) consequence() string {
	switch {
	case p.def.Fallback != nil:
		return ""
	case p.def.Quorum > 1:
		return "; without a fallback the remaining servers keep serving"
	}
	return "; there is no fallback: clients get no response"
}

package ldirectord

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

// build converts the parsed file to directors.
func (r *reader) build() *File {
	g := &r.global
	f := &File{
		Autoreload:     g.autoreload,
		Callback:       g.callback,
		MaintenanceDir: g.maintenance,
		Mails:          map[string]Mail{},
		names:          r.names,
	}
	seen := map[config.Virtual]int{}
	for _, b := range r.blocks {
		if len(r.errors) > maxProblems {
			break
		}
		v, ok := r.parseVirtual(b)
		if !ok {
			continue
		}
		if before, duplicate := seen[v]; duplicate {
			r.fail(b.place, fmt.Sprintf("%s=%s is the same service as that of line %d", b.key, b.value, before),
				"keep one of the two, with the servers of both")
			continue
		}
		seen[v] = b.number
		d, ok := r.buildDirector(b, v)
		if !ok {
			continue
		}
		f.Directors = append(f.Directors, d)
		if m, ok := r.mailSettings(b); ok {
			f.Mails[v.Text()] = m
		}
	}

	if l := g.at["checkcount"]; l != nil && g.checkCount > 1 && !r.hasPingCheck {
		r.warnOnce(l.place, warnCheckcountUnused, fixUseFailurecount)
	}
	if g.callback != nil && !g.autoreload {
		r.warnOnce(g.at["callback"].place,
			"without autoreload = yes, callback runs when havend reloads; ldirectord ran it whenever the file changed",
			"use autoreload = yes")
	}
	hasUnnamedServer := func(d config.Director) bool {
		return slices.ContainsFunc(d.Servers, func(s config.RealServer) bool { return len(r.names[s.Address.Addr()]) == 0 })
	}
	if l := g.at["maintenancedir"]; l != nil && slices.ContainsFunc(f.Directors, hasUnnamedServer) {
		r.warnOnce(l.place, "maintenancedir: a file named after a host matches only a server that has that name in this file; "+
			"ldirectord also did reverse DNS lookups", "use files named ADDRESS or ADDRESS:PORT")
	}
	if len(r.blocks) == 0 && len(r.errors) == 0 {
		r.warnOnce(problem.Place{File: r.file}, "the file has no virtual service",
			"add virtual=ADDRESS:PORT in the first column, and its lines below it, indented by four spaces")
	}
	return f
}

// buildDirector converts one virtual service. It returns false if the service has no server.
func (r *reader) buildDirector(b *block, v config.Virtual) (config.Director, bool) {
	d := config.Director{
		Name:        v.Text(),
		Virtual:     []config.Virtual{v},
		Scheduler:   "wrr",
		Persistence: b.persistent,
		Quorum:      1,
		Line:        b.number,
	}
	if b.scheduler != "" {
		d.Scheduler = b.scheduler
	}
	r.applySchedulerFlags(b, &d)
	r.applyNetmask(b, &d)
	if b.onePacket != nil && *b.onePacket {
		d.OnePacket = true
		if v.Protocol != "udp" {
			r.fail(b.placeOf("ops"), fmt.Sprintf("ops = yes applies to udp services, but this one is %s", v),
				"remove the line, or set protocol = udp")
		}
	}
	d.Quiescent = r.boolOption(b, func(o *options) *bool { return o.quiescent }, false)
	if b.quiescent == nil && r.global.quiescent == nil {
		r.warnOnce(b.place, "quiescent is not set: a failed server is removed from the table (no), as ldirectord actually does; its manual says yes",
			"set quiescent = no above the first virtual=, or yes to keep existing connections")
	}
	d.Leave = !r.boolOption(b, func(o *options) *bool { return o.cleanstop }, true)
	d.Hooks.Fallback = b.fallbackCommand
	if b.fallbackCommand == nil {
		d.Hooks.Fallback = r.global.fallbackCommand
	}

	c := r.newCheckBuilder(b, v)
	d.Check = c.pool
	r.addServers(b, v, c, &d)

	key := "fallback"
	own := b.fallback
	global := r.global.fallback
	wrongFamily := b.fallback6
	if v.Is6() {
		key = "fallback6"
		own = b.fallback6
		global = r.global.fallback6
		wrongFamily = b.fallback
	}
	if wrongFamily != nil {
		r.fail(wrongFamily.place, fmt.Sprintf("%s= in a virtual service for %s", wrongFamily.key, family(v.Is6())),
			fmt.Sprintf("use %s=%s, with an %s address", key, wrongFamily.value, family(v.Is6())))
	}
	switch {
	case d.Check.Type == config.CheckOff && (own != nil || global != nil):
		r.warnOnce(b.placeOf("checktype"), "with checktype = off the fallback is not used either, as with ldirectord", "")
	case own != nil:
		d.Fallback = r.parseFallback(own, v)
	case global != nil:
		d.Fallback = r.parseFallback(global, v)
		if v.Mark != 0 {
			r.warnOnce(global.place, fmt.Sprintf("the global %s= also applies to firewall marks; in ldirectord that entry did not work", key), "")
		}
	}

	if len(d.Servers) > 0 || len(b.reals) > 0 {
		return d, true
	}
	if d.Fallback == nil {
		r.warn(b.place, fmt.Sprintf("%s=%s has no server and is omitted; ldirectord refused every connection to it",
			b.key, b.value),
			"add real=10.0.0.21:80 gate, indented by four spaces below it")
		return d, false
	}
	r.warn(b.place, fmt.Sprintf("%s=%s has no server but its fallback: the fallback becomes a server that is always up",
		b.key, b.value),
		"list it as real=, indented by four spaces")
	d.Servers = []config.RealServer{*d.Fallback}
	d.Fallback = nil
	d.Check = config.HealthCheck{
		Type: config.CheckOn, Interval: d.Check.Interval, Timeout: d.Check.Timeout, Fall: 1, Rise: 1,
	}
	return d, true
}

// boolOption returns the virtual service's setting, or else the global one.
func (r *reader) boolOption(b *block, field func(*options) *bool, otherwise bool) bool {
	if yes := field(&b.options); yes != nil {
		return *yes
	}
	if yes := field(&r.global); yes != nil {
		return *yes
	}
	return otherwise
}

// addServers adds the servers of a virtual service, expanding ranges.
func (r *reader) addServers(b *block, v config.Virtual, c *checkBuilder, d *config.Director) {
	seen := map[netip.AddrPort]int{}
	for i := range b.reals {
		s, ok := r.parseReal(&b.reals[i], v.Is6())
		if !ok {
			continue
		}
		port := r.effectivePort(s.line, v, s.forward, s.port)
		if len(d.Servers)+s.count > maxServers {
			r.fail(s.line.place, fmt.Sprintf("%s=%s has more than %d servers", b.key, b.value, maxServers),
				"use fewer servers, or several virtual services")
			return
		}
		r.serverCount += s.count
		if r.serverCount > maxTotal {
			r.fail(s.line.place, fmt.Sprintf("the file has more than %d servers", maxTotal), "use several files")
			return
		}
		for n, addr := 0, s.first; n < s.count; n, addr = n+1, addr.Next() {
			x := config.RealServer{
				Address: netip.AddrPortFrom(addr, port),
				Forward: s.forward,
				Weight:  s.weight,
				Upper:   s.upper,
				Lower:   s.lower,
			}
			at := x.Address
			if port == 0 {
				at = netip.AddrPortFrom(addr, v.Address.Port())
			}
			if before, duplicate := seen[at]; duplicate {
				r.warn(s.line.place, fmt.Sprintf("%s: the server %s is also in line %d, which is used", s.line.key, at, before),
					"use one line for each server; a weight gives it a larger share")
				continue
			}
			seen[at] = s.line.number
			if addr == v.Address.Addr() {
				r.warn(s.line.place, fmt.Sprintf("%s: %s is the virtual service's own address: "+
					"on the active director that is this node itself, but a standby's checks go to the other one",
					s.line.key, addr),
					fmt.Sprintf("use %s=127.0.0.1 for a program on the director", s.line.key))
			}
			x.Check = c.serverCheck(&s, x)
			d.Servers = append(d.Servers, x)
		}
	}
	hoistCommonCheck(d)
	if c.portless {
		r.fail(b.place, fmt.Sprintf("%s=%s: its servers have no port to check", b.key, b.value),
			fmt.Sprintf("add checkport = 80, indented below %s=%s; or service = http, which has a usual port", b.key, b.value))
	}
}

// hoistCommonCheck moves a check that all servers share to the pool.
func hoistCommonCheck(d *config.Director) {
	for i := range d.Servers {
		if d.Servers[i].Check == nil || !reflect.DeepEqual(d.Servers[i].Check, d.Servers[0].Check) {
			return
		}
	}
	if len(d.Servers) == 0 {
		return
	}
	d.Check = *d.Servers[0].Check
	for i := range d.Servers {
		d.Servers[i].Check = nil
	}
}

// applySchedulerFlags translates the scheduler flags, whose names depend on the scheduler.
func (r *reader) applySchedulerFlags(b *block, d *config.Director) {
	for _, f := range b.flags {
		of, _, named := strings.Cut(f, "-")
		if named && of != "flag" && of != d.Scheduler {
			r.fail(b.placeOf("schedflags"),
				fmt.Sprintf("schedflags: %s is a flag of the scheduler %s, but this one is %s", f, of, d.Scheduler),
				"use scheduler = "+of)
			continue
		}
		name := schedulerFlags[f]
		if d.Scheduler == "sh" || d.Scheduler == "mh" {
			switch name { // these schedulers have names for the kernel's generic flags
			case "flag-1":
				name = "fallback"
			case "flag-2":
				name = "port"
			}
		}
		if !slices.Contains(d.Flags, name) {
			d.Flags = append(d.Flags, name)
		}
	}
	slices.Sort(d.Flags)
}

// applyNetmask sets the prefix within which clients count as one.
func (r *reader) applyNetmask(b *block, d *config.Director) {
	if b.netmask == "" {
		return
	}
	at := b.placeOf("netmask")
	if d.Persistence == 0 {
		r.warn(at, "netmask has no effect without persistent", "use persistent = 600")
		return
	}
	if d.Virtual[0].Is6() {
		n, err := strconv.Atoi(b.netmask)
		if err != nil || n < 1 || n > 128 {
			r.fail(at, fmt.Sprintf("netmask = %s is not the length of an IPv6 prefix", b.netmask), "use netmask = 64")
		} else if n < 128 {
			d.PersistenceBits = n
		}
		return
	}
	a, err := netip.ParseAddr(b.netmask)
	if err != nil || !a.Is4() {
		r.fail(at, fmt.Sprintf("netmask = %s is not a netmask", b.netmask), "use netmask = 255.255.255.0")
		return
	}
	mask := binary.BigEndian.Uint32(a.AsSlice())
	ones := bits.LeadingZeros32(^mask)
	if ones == 0 || bits.OnesCount32(mask) != ones {
		r.fail(at, fmt.Sprintf("netmask = %s is not a netmask: its bits must be contiguous", b.netmask),
			"use netmask = 255.255.255.0")
	} else if ones < 32 {
		d.PersistenceBits = ones
	}
}

// mailSettings returns the mail settings of a virtual service, and whether it sends mail.
func (r *reader) mailSettings(b *block) (Mail, bool) {
	g := r.global.mail
	m := b.mail
	if m.To == nil {
		m.To = g.To
	}
	m.From = g.From
	if m.SMTP == "" {
		m.SMTP = g.SMTP
	}
	if m.On == nil {
		m.On = g.On
	}
	if m.On == nil {
		m.On = mailStates
	}
	repeat := b.repeat
	if repeat == nil {
		repeat = r.global.repeat
	}
	if repeat != nil {
		m.Repeat = *repeat
	}
	m.Repeat = m.Repeat.Truncate(time.Second)
	return m, len(m.To) > 0 && len(m.On) > 0
}

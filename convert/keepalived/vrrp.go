package keepalived

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

// instance is a vrrp_instance in the file of one node.
type instance struct {
	node, name string
	place      problem.Place
	sync       string // the vrrp_sync_group that the instance is in; empty: none
	routerID   int    // virtual_router_id
	priority   int
	master     bool
	nopreempt  bool
	secret     string // how its messages are signed; only compared
	nic        string
	addresses  []address
	tracks     []track
	notifiers  []notifier
	routes     []route
	delay      time.Duration // preempt_delay
	deadtime   time.Duration // see reader.masterDownInterval
	virtualMAC string        // the interface that use_vmac creates; empty: none

	listsAddresses bool // valid or not
	mayFilter      bool // the strict mode asks keepalived to drop packets to the addresses
}

// address is a line of virtual_ipaddress.
type address struct {
	place     problem.Place
	ip        netip.Addr
	bits      int
	nic       string // with its label; empty: the route selects the interface
	broadcast string
}

// id identifies the address on its node: a link-local one together with its interface.
func (a address) id() netip.Addr {
	if config.IsIPv6LinkLocal(a.ip) {
		return a.ip.WithZone(a.nic)
	}
	return a.ip
}

// is6 reports whether the instance advertises over IPv6.
func (i *instance) is6() bool { return len(i.addresses) > 0 && i.addresses[0].ip.Is6() }

// interfaces returns the interfaces of the instance's addresses.
func (i *instance) interfaces() []string {
	var all []string
	for _, a := range i.addresses {
		nic, _, _ := strings.Cut(a.nic, ":")
		all = append(all, nic)
	}
	return all
}

// realInterface maps the interface that use_vmac creates to its parent. Other names are returned unchanged.
func (i *instance) realInterface(nic string) string {
	if nic == i.virtualMAC && nic != "" {
		return i.nic
	}
	return nic
}

// unweightedReason returns why keepalived takes no weights from the instance's own tracks, or "". sync is
// its vrrp_sync_group, or nil.
func (i *instance) unweightedReason(sync *statement) string {
	switch {
	case i.priority == addressOwner:
		return "the priority of " + i.node + " is 255"
	case sync != nil && !sync.flag("sync_group_tracking_weight", "global_tracking"):
		return "the instance is in a vrrp_sync_group"
	}
	return ""
}

func (r *reader) readInstances(node string, top *statement, known map[string][]*tracker) []*instance {
	sync := map[string]*statement{} // by the names of their instances
	for _, s := range top.all("vrrp_sync_group") {
		for _, line := range s.values("group") {
			for _, name := range line.words {
				sync[name] = s
			}
		}
	}

	var all []*instance
	seenInstances, seenGroups := map[string]bool{}, map[string]bool{}
	for _, s := range top.all("vrrp_instance") {
		if s.word(1) == "" || seenInstances[s.word(1)] {
			r.skip(s.place, fmt.Sprintf("vrrp_instance %q has no name, or the same name as another instance", s.word(1)), "give each one a unique name")
			s.discard()
			continue
		}
		seenInstances[s.word(1)] = true
		i := r.readInstance(s)
		i.node = node
		g := sync[i.name]
		i.tracks = r.readTracks(s, known, i, i.unweightedReason(g))
		r.trackOwnInterface(s, i)
		if g != nil {
			if !seenGroups[g.word(1)] {
				i.notifiers = append(i.notifiers, r.readNotifiers(g, 0)...)
			}
			seenGroups[g.word(1)] = true
			i.sync = g.word(1)
			i.tracks = append(i.tracks, r.readTracks(g, known, i, i.unweightedReason(nil))...)
		}
		delete(sync, i.name)
		all = append(all, i)
	}
	for _, name := range slices.Sorted(maps.Keys(sync)) {
		r.warn(sync[name].place, fmt.Sprintf("vrrp_sync_group %s names %s, which is not a vrrp_instance",
			sync[name].word(1), name), "")
	}
	return all
}

// trackOwnInterface adds the tracks that keepalived implies for the interfaces of its adverts and routes. These tracks
// override weights.
func (r *reader) trackOwnInterface(s *statement, i *instance) {
	exempt := s.last("dont_track_primary")
	switch {
	case exempt != nil && slices.Contains(i.interfaces(), i.nic):
		r.warn(exempt.place, fmt.Sprintf("dont_track_primary is omitted: %s moves when the interface of a virtual IP loses its link", i.name), "")
	case exempt == nil && i.nic != "":
		i.tracks = append(i.tracks, r.newTrack(carrierTracker(i.nic), i, s.place, 0, false))
	}
	for _, line := range s.values("virtual_routes") {
		if at := slices.Index(line.words, "dev"); at >= 0 && !slices.Contains(line.words, "no_track") && line.word(at+1) != i.nic {
			i.tracks = append(i.tracks, r.newTrack(carrierTracker(i.realInterface(line.word(at+1))), i, line.place, 0, false))
		}
	}
}

func (r *reader) readInstance(s *statement) *instance {
	i := &instance{name: s.word(1), place: s.place}
	state := s.last("state")
	i.master = state.word(1) == "MASTER"
	if word := state.word(1); !i.master && strings.EqualFold(word, "MASTER") {
		r.warn(state.place, fmt.Sprintf("state %s is not in upper case: keepalived treats it as BACKUP", word), "")
	}
	i.priority = r.readInt(s.last("priority"), 100, 1, 255)
	if i.master && s.last("priority") == nil {
		i.priority = addressOwner
	}
	strict := r.isStrict(s)
	i.master = i.master && (!strict || i.priority == addressOwner)
	i.routerID = r.readInt(s.last("virtual_router_id"), 0, 1, 255)
	r.readPreemption(s, i, strict)
	for _, line := range s.values("authentication") {
		i.secret += strings.Join(line.words, " ") + "\n"
	}
	i.notifiers = r.readNotifiers(s, i.priority)
	i.nic = cmp.Or(s.last("interface").word(1), r.nic)
	i.deadtime = r.masterDownInterval(s)
	r.readAddressesAndRoutes(s, i)
	r.readFilter(s, i)
	return i
}

// readPreemption reads whether and when an instance preempts one of lower priority.
func (r *reader) readPreemption(s *statement, i *instance, strict bool) {
	last := s.last("nopreempt", "preempt")
	i.nopreempt = last.word(0) == "nopreempt"
	if last != nil && !s.flag("nopreempt", "preempt") {
		r.warn(last.place, fmt.Sprintf("keepalived ignores the value in %s, and so does Haven", last.text()), "check auto_failback")
	}
	if i.nopreempt && (i.master || i.priority == addressOwner) {
		i.nopreempt = false
		r.warn(last.place, "nopreempt has no effect with state MASTER or priority 255",
			"remove auto_failback if the virtual IPs should stay where they are")
	}
	if d := s.last("preempt_delay"); d != nil && d.word(1) != "0" {
		i.delay = r.readDuration(d, 0)
		if i.master || i.nopreempt || strict {
			i.delay = 0
			r.warn(d.place, "keepalived ignores preempt_delay with state MASTER, with nopreempt and with vrrp_strict: it is omitted", "")
		}
	}
}

// readAddressesAndRoutes reads the addresses and routes that the instance holds while it is the master.
func (r *reader) readAddressesAndRoutes(s *statement, i *instance) {
	if at := slices.IndexFunc(s.block, func(b *statement) bool { return b.words[0] == "use_vmac" }); at >= 0 {
		i.virtualMAC = cmp.Or(s.block[at].word(1), fmt.Sprintf("vrrp.%d", i.routerID))
	}
	advertised := s.values("virtual_ipaddress")
	i.listsAddresses = len(advertised) > 0
	for _, line := range slices.Concat(advertised, s.values("virtual_ipaddress_excluded")) {
		a, ok := r.parseAddress(line, i.nic)
		if ok && slices.Contains(advertised, line) && a.ip.Is6() != advertisesIPv6(s) {
			r.warn(line.place, fmt.Sprintf("%s mixes IPv4 and IPv6, so keepalived ignores the virtual IPs of this family: they are omitted", i.name),
				"move them to virtual_ipaddress_excluded and convert again if the master should have them")
			continue
		}
		a.nic = i.realInterface(a.nic)
		if ok && !slices.ContainsFunc(i.addresses, func(b address) bool { return a.id() == b.id() }) {
			i.addresses = append(i.addresses, a)
		}
	}
	i.routes = routeLines(s, i)
}

// advertisesIPv6 reports whether the first address in a vrrp_instance is IPv6. That decides the family of its adverts.
func advertisesIPv6(instance *statement) bool {
	for _, s := range findNested(instance, "unicast_src_ip", "mcast_src_ip", "unicast_peer", "virtual_ipaddress") {
		first := s.word(1)
		if len(s.block) > 0 {
			first = s.block[0].word(0)
		}
		if first != "" {
			return strings.Contains(first, ":")
		}
	}
	return false
}

// parseAddress reads ADDRESS[/BITS] and the options of `ip address add`.
func (r *reader) parseAddress(s *statement, nic string) (address, bool) {
	ip, bits, masked := strings.Cut(s.words[0], "/")
	a := address{place: s.place, nic: nic}
	var err error
	a.ip, err = netip.ParseAddr(ip)
	if err != nil || a.ip.Zone() != "" {
		r.skip(s.place, fmt.Sprintf("%q is not an IP address", s.words[0]), "use one address per line, as in 10.0.0.100/24 dev eth0")
		return a, false
	}
	// Without a mask keepalived adds a host address.
	a.bits = a.ip.BitLen()
	if masked {
		length := &statement{place: s.place, words: []string{"the prefix length", strings.TrimRight(bits, ";,")}}
		a.bits = r.readInt(length, a.bits, 1, a.bits)
	}
	r.parseAddressOptions(s, &a)
	return a, true
}

// parseAddressOptions parses the words after the address.
func (r *reader) parseAddressOptions(s *statement, a *address) {
	words := s.words
	label := ""
	for i := 1; i < len(words); i++ {
		value := s.word(i + 1)
		if value == "" && (words[i] == "dev" || words[i] == "label") {
			r.warn(s.place.On(words[i]), words[i]+" of an address has no value: it is omitted", "")
		}
		switch words[i] {
		case "dev":
			a.nic = value
			i++
		case "label":
			label = value
			i++
		case "brd", "broadcast":
			if b, err := netip.ParseAddr(value); err == nil && b.Is4() && a.ip.Is4() {
				a.broadcast = value
			} else {
				r.warn(s.place.On(value), fmt.Sprintf("%s %s of an address is omitted", words[i], printable(value)),
					"use brd 10.0.0.255")
			}
			i++
		case "scope":
			if value != "global" {
				r.warn(s.place.On(value), fmt.Sprintf("scope %s of an address is omitted: in Haven it is global",
					printable(value)), "")
			}
			i++
		default:
			r.warn(s.place.On(words[i]), fmt.Sprintf("%s of an address has no equivalent: it is omitted", words[i]), "")
		}
	}
	if strings.HasPrefix(label, a.nic+":") && a.nic != "" && a.ip.Is4() {
		a.nic = label
	} else if label != "" {
		r.warn(s.place.On(label), fmt.Sprintf("the label %s is omitted", label),
			"write a label as INTERFACE:NAME, such as eth0:web")
	}
}

// text returns the address as a word of a group's line.
func (a address) text() string {
	word := a.ip.String()
	if a.nic != "" || a.bits < a.ip.BitLen() {
		word += "/" + strconv.Itoa(a.bits)
	}
	if a.nic != "" {
		word += "/" + a.nic
	}
	if a.broadcast != "" && (a.nic != "" || a.bits < a.ip.BitLen()) {
		word += "/" + a.broadcast
	}
	return word
}

// isStrict reports whether an instance follows RFC 5798 strictly. Then only the owner of the addresses
// begins as MASTER, and there is no preempt_delay.
func (r *reader) isStrict(instance *statement) bool {
	return instance.flagOr("strict_mode", r.strictFile)
}

// masterDownInterval returns how long an instance waits for its master. It returns 0 for keepalived's default,
// so that Haven's default applies. Any other value was presumably tuned to the network, and is kept.
func (r *reader) masterDownInterval(s *statement) time.Duration {
	interval := min(r.readDuration(s.last("advert_int"), time.Second), 255*time.Second)
	adverts := r.readInt(s.last("down_timer_adverts"), 3, 1, 100)
	if interval == time.Second && adverts == 3 {
		return 0
	}
	return interval * time.Duration(adverts)
}

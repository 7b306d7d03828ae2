package keepalived

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/config/haventoml"
	"haven/problem"
)

// director is a virtual_server in the file of one node.
type director struct {
	config.Director
	place problem.Place
	hooks []serverHook
}

// directorSet is a list of directors that have different names and no virtual service in common.
type directorSet struct {
	all       []director
	names     config.Names
	positions map[config.Virtual]int
}

// find returns the position of the first director that has a virtual service in common with d, or -1.
func (s *directorSet) find(d director) int {
	var overlapping []int
	for _, v := range d.Virtual {
		if at, isKnown := s.positions[v]; isKnown {
			overlapping = append(overlapping, at)
		}
	}
	if len(overlapping) == 0 {
		return -1
	}
	return slices.Min(overlapping)
}

// add appends a director that overlaps no other, and returns the name that it gets.
func (s *directorSet) add(d director) string {
	if s.positions == nil {
		s.positions = map[config.Virtual]int{}
	}
	for _, v := range d.Virtual {
		s.positions[v] = len(s.all)
	}
	d.Name = s.names.Take(d.Name)
	s.all = append(s.all, d)
	return d.Name
}

// flags pairs keepalived's scheduler flags with Haven's names for them.
var flags = [][2]string{
	{"sh-fallback", "fallback"}, {"mh-fallback", "fallback"}, {"sh-port", "port"}, {"mh-port", "port"},
	{"flag-1", "flag-1"}, {"flag-2", "flag-2"}, {"flag-3", "flag-3"},
}

func (r *reader) readDirectors(top *statement) []director {
	named := map[string][]*statement{} // the lines of each virtual_server_group
	for _, s := range top.all("virtual_server_group") {
		named[s.word(1)] = s.block
		for _, line := range s.block {
			line.used = true // a group that no virtual_server names has no effect
		}
	}
	var found directorSet
	for _, s := range top.all("virtual_server") {
		d, ok := r.readDirector(s, named)
		if !ok {
			s.discard()
			continue
		}
		if found.find(d) >= 0 {
			r.warn(s.place, fmt.Sprintf("there are two virtual_server blocks for %s: the first is used", d.Virtual[0]), "merge them into one block")
			continue
		}
		found.add(d)
	}
	return found.all
}

func (r *reader) readDirector(s *statement, named map[string][]*statement) (director, bool) {
	d := director{place: s.place, Quorum: 1, Scheduler: "wlc"}
	lines := [][]string{s.words[1:]}
	if s.word(1) == "group" {
		d.Name = s.word(2)
		lines = nil
		for _, line := range named[d.Name] {
			lines = append(lines, line.words)
		}
	}

	forward := r.readForward(s, config.ForwardNAT)
	for _, each := range s.all("real_server") {
		if server, ok := r.readRealServer(scope{each, s}, forward); ok {
			d.Servers = append(d.Servers, server)
		}
	}
	protocol := r.readProtocol(s, d.Servers)
	for _, words := range lines {
		d.Virtual = append(d.Virtual, r.parseVirtual(s.place, words, protocol, s.last("ip_family").word(1) == "inet6")...)
	}
	if len(d.Virtual) == 0 {
		r.skip(s.place, strings.Join(s.words, " ")+" has no address", "use virtual_server 10.0.0.100 80 {")
		return d, false
	}
	d.Name = cmp.Or(d.Name, directorName(d.Virtual[0]))

	r.readScheduling(s, &d.Director)
	if sorry := s.last("sorry_server"); sorry != nil {
		if at, ok := r.parseAddressPort(sorry.place, sorry.words[1:]); ok {
			d.Fallback = &config.RealServer{Address: at, Forward: forward, Weight: 1}
		}
	}
	d.hooks = r.serverHooks(s)
	r.fixPorts(&d)
	d.Hooks = d.convertHooks()
	r.readQuorum(s, &d.Director)
	d.Quiescent = r.readQuiescent(s)
	hoistPoolCheck(&d.Director)
	return d, true
}

// directorName returns a short name for a virtual service, such as tcp-80.
func directorName(v config.Virtual) string {
	if v.Mark != 0 {
		return fmt.Sprintf("fwmark-%d", v.Mark)
	}
	return fmt.Sprintf("%s-%d", v.Protocol, v.Address.Port())
}

// parseVirtual reads ADDRESS PORT, FIRST-LAST PORT, as in 10.0.0.1-5 80, or fwmark N.
func (r *reader) parseVirtual(place problem.Place, words []string, protocol string, is6 bool) []config.Virtual {
	if len(words) > 0 && words[0] == "fwmark" {
		mark, err := strconv.ParseUint(strings.Join(words[1:], " "), 0, 32)
		if err != nil || mark == 0 {
			r.skip(place, fmt.Sprintf("%q is not a firewall mark", strings.Join(words[1:], " ")), "use fwmark 1")
			return nil
		}
		return []config.Virtual{{Mark: uint32(mark), IPv6: is6}}
	}

	first := ""
	last := ""
	ranged := false
	if len(words) > 0 {
		first, last, ranged = strings.Cut(words[0], "-")
		words = append([]string{first}, words[1:]...)
	}
	at, ok := r.parseAddressPort(place, words)
	if !ok {
		return nil
	}
	all := []config.Virtual{{Protocol: protocol, Address: at}}
	if !ranged {
		return all
	}
	// The end of a range gives only the last part of the address.
	end, err := netip.ParseAddr(first[:strings.LastIndexAny(first, ".:")+1] + last)
	if err != nil || end.Less(at.Addr()) {
		r.skip(place, fmt.Sprintf("%q is not a range of addresses", first+"-"+last), "write a range as in 10.0.0.1-5 80")
		return nil
	}
	for a := at.Addr(); a != end; {
		a = a.Next()
		if len(all) == 256 {
			r.fail(place, fmt.Sprintf("%s-%s has more than 256 addresses", first, last), "use a firewall mark for all of them")
			return nil
		}
		all = append(all, config.Virtual{Protocol: protocol, Address: netip.AddrPortFrom(a, at.Port())})
	}
	return all
}

// parseAddressPort reads ADDRESS [PORT]; without a port the result stands for every port.
func (r *reader) parseAddressPort(place problem.Place, words []string) (netip.AddrPort, bool) {
	line := statement{words: words}
	at, err := netip.ParseAddrPort(net.JoinHostPort(line.word(0), cmp.Or(line.word(1), "0")))
	if err == nil && at.Addr().Zone() == "" {
		return at, true
	}
	r.skip(place, fmt.Sprintf("%q is not an address and a port", strings.Join(words, " ")),
		"use 10.0.0.100 80; names are not accepted")
	return netip.AddrPort{}, false
}

// readForward reads lb_kind.
func (r *reader) readForward(s *statement, fallback config.Forward) config.Forward {
	kind := s.last("lb_kind", "lvs_method")
	if kind == nil {
		return fallback
	}
	switch word := kind.word(1); strings.ToUpper(word) {
	case "DR":
		return config.ForwardRoute
	case "NAT":
		return config.ForwardNAT
	case "TUN":
		return config.ForwardTunnel
	default:
		r.warn(kind.place, fmt.Sprintf("%s %s is none of NAT, DR and TUN: %s is used", kind.words[0], word, fallback),
			`use forward = "dr", "nat" or "tun"`)
		return fallback
	}
}

// readProtocol reads the service's protocol. keepalived defaults to UDP, which is rarely intended.
func (r *reader) readProtocol(s *statement, servers []config.RealServer) string {
	p := s.last("protocol")
	if word := strings.ToLower(p.word(1)); slices.Contains([]string{"tcp", "udp", "sctp"}, word) {
		return word
	}
	place := s.place
	if p != nil {
		place = p.place
	}
	connects := func(server config.RealServer) bool {
		return slices.Contains([]config.CheckType{config.CheckTCP, config.CheckHTTP, config.CheckHTTPS, config.CheckSMTP},
			server.Check.Type)
	}
	if slices.ContainsFunc(servers, connects) {
		r.warn(place, "virtual_server has no protocol, which means UDP in keepalived; its checks use TCP, so Haven assumes TCP",
			"append /udp to the address in virtual if you meant UDP")
		return "tcp"
	}
	if s.word(1) != "fwmark" {
		r.warn(place, "virtual_server has no protocol, so it is UDP, as in keepalived", "use protocol TCP, if that is intended")
	}
	return "udp"
}

func (r *reader) readScheduling(s *statement, d *config.Director) {
	if a := s.last("lb_algo", "lvs_sched"); a != nil {
		if slices.Contains(config.Schedulers, a.word(1)) {
			d.Scheduler = a.word(1)
		} else {
			r.warn(a.place, fmt.Sprintf("%s is not a scheduler: keepalived uses wlc", a.word(1)),
				"use scheduler = "+strings.Join(config.Schedulers, ", "))
		}
	}
	for _, f := range flags {
		if s.flag(f[0]) {
			d.Flags = append(d.Flags, f[1])
		}
	}
	d.OnePacket = s.flag("ops")

	if p := s.last("persistence_timeout"); p != nil && p.word(1) == "" {
		d.Persistence = 6 * time.Minute
	} else if p.word(1) != "0" {
		d.Persistence = r.readDuration(p, 0)
	}
	if g := s.last("persistence_granularity"); g != nil && d.Persistence > 0 {
		bits, _ := strconv.Atoi(g.word(1)) // both forms give 0 for an invalid text
		if mask := net.ParseIP(g.word(1)).To4(); mask != nil {
			bits, _ = net.IPMask(mask).Size()
		}
		if bits < 1 || bits > 128 {
			bits = 0
			r.warn(g.place, fmt.Sprintf("%q is not a netmask: it is omitted", g.word(1)), "use persistence_netmask = 24")
		}
		if bits < 32 || d.Virtual[0].Is6() && bits < 128 {
			d.PersistenceBits = bits
		}
	}
}

func (r *reader) readRealServer(in scope, forward config.Forward) (config.RealServer, bool) {
	s := in[0]
	at, ok := r.parseAddressPort(s.place, s.words[1:])
	server := config.RealServer{
		Address: at,
		Forward: r.readForward(s, forward),
		Weight:  r.readInt(s.last("weight"), 1, 0, 65535),
	}
	server.Upper = uint32(r.readInt(s.last("uthreshold"), 0, 0, 1<<30))
	server.Lower = uint32(r.readInt(s.last("lthreshold"), 0, 0, 1<<30))
	c := r.convertServerCheck(in, at)
	server.Check = &c
	return server, ok
}

// fixPorts corrects the servers' ports, because only NAT can change a packet's port. It also drops
// duplicate servers.
func (r *reader) fixPorts(d *director) {
	port := d.Virtual[0].Address.Port()
	fix := func(s *config.RealServer) {
		if own := s.Address.Port(); s.Forward != config.ForwardNAT && own != port && d.Virtual[0].Mark == 0 {
			r.warn(d.place, fmt.Sprintf("without NAT, packets reach server %s unchanged, so the virtual service's port %d is used", s, port),
				"use lb_kind NAT to rewrite the port")
			s.Address = netip.AddrPortFrom(s.Address.Addr(), port)
		}
	}
	for i := range d.Servers {
		fix(&d.Servers[i])
	}
	if d.Fallback != nil {
		fix(d.Fallback)
	}
	seen := map[netip.AddrPort]bool{}
	d.Servers = slices.DeleteFunc(d.Servers, func(s config.RealServer) bool {
		duplicate := seen[s.Address]
		seen[s.Address] = true
		if duplicate {
			r.warn(d.place, fmt.Sprintf("server %s appears twice: the first is used", s), "")
		}
		return duplicate
	})
}

// readQuorum caps the quorum at the total weight, as keepalived does.
func (r *reader) readQuorum(s *statement, d *config.Director) {
	d.Quorum = r.readInt(s.last("quorum"), 1, 1, 1<<30)
	d.Hysteresis = r.readInt(s.last("hysteresis"), 0, 0, 1<<30)
	sum := 0
	for _, server := range d.Servers {
		sum += server.Weight
	}
	quorum := min(d.Quorum, max(sum, 1))
	hysteresis := max(min(d.Hysteresis, quorum-1, sum-quorum), 0)
	if quorum != d.Quorum || hysteresis != d.Hysteresis {
		r.warn(s.place, fmt.Sprintf("quorum %d and hysteresis %d exceed the servers' total weight of %d: %d and %d are used",
			d.Quorum, d.Hysteresis, sum, quorum, hysteresis), "")
		d.Quorum = quorum
		d.Hysteresis = hysteresis
	}
}

// readQuiescent reads inhibit_on_failure. In Haven the setting applies to all servers of a director.
func (r *reader) readQuiescent(s *statement) bool {
	all, some := true, false
	inherited := s.flag("inhibit_on_failure")
	for _, each := range s.all("real_server") {
		own := each.flag("inhibit_on_failure") || inherited
		all = all && own
		some = some || own
	}
	if some && !all {
		r.warn(s.place, "inhibit_on_failure is set for some of the servers: in Haven it applies to all",
			"remove quiescent if failed servers should be removed from the table")
	}
	return some
}

// hoistPoolCheck makes the first server's check the pool's, and removes the check from the servers that have the same
// one.
func hoistPoolCheck(d *config.Director) {
	d.Check = newCheck(config.CheckOn)
	if len(d.Servers) > 0 {
		d.Check = *d.Servers[0].Check
	}
	for i := range d.Servers {
		if reflect.DeepEqual(*d.Servers[i].Check, d.Check) {
			d.Servers[i].Check = nil
		}
	}
}

// mergeDirectors merges the nodes' virtual servers, and adds each to the group that has its
// address.
func (r *reader) mergeDirectors(nodes []*node, groups []*group) []config.Director {
	var merged directorSet
	on := map[string][]string{} // the nodes that have each director
	for _, n := range nodes {
		for _, d := range n.directors {
			if at := merged.find(d); at >= 0 {
				name := merged.all[at].Name
				r.compareDirectors(&merged.all[at], &d, on[name][0], n.name)
				on[name] = append(on[name], n.name)
				continue
			}
			on[merged.add(d)] = []string{n.name}
		}
	}

	var directors []config.Director
	groupsWith := groupsByAddress(groups)
	for _, d := range merged.all {
		if len(on[d.Name]) < len(nodes) {
			r.warn(d.place, fmt.Sprintf("virtual_server %s is not in the file of every node: in Haven it runs wherever its group runs", d.Virtual[0]), "")
		}
		var owners []int
		for _, v := range d.Virtual {
			owners = append(owners, groupsWith[v.Address.Addr()]...)
		}
		if len(groups) == 1 && d.Virtual[0].Mark != 0 {
			owners = []int{0}
		}
		// Without a single owner, Haven keeps the table on all nodes like keepalived, whoever brings the address.
		d.Everywhere = len(owners) == 0 || slices.Min(owners) != slices.Max(owners)
		if len(owners) > 0 {
			first := groups[slices.Min(owners)]
			first.directors = append(first.directors, "ipvs::"+d.Name)
		}
		directors = append(directors, d.Director)
	}
	return directors
}

// readIPVSSettings gives a node's directors what keepalived sets for all of IPVS.
func (r *reader) readIPVSSettings(global, top *statement, n *node) {
	if len(n.directors) == 0 {
		return
	}
	var idle config.IdleTimeouts
	timeouts := map[string]*time.Duration{"tcp": &idle.TCP, "tcpfin": &idle.TCPFin, "udp": &idle.UDP}
	if s := global.last("lvs_timeouts"); s != nil {
		for pair := range slices.Chunk(s.words[1:], 2) {
			if to := timeouts[pair[0]]; to != nil {
				*to = time.Duration(r.readInt(&statement{place: s.place, words: pair}, 0, 0, 2_000_000)) * time.Second
			} else {
				r.warn(s.place, fmt.Sprintf("%s of lvs_timeouts is none of tcp, tcpfin and udp: it is omitted",
					printable(pair[0])), "")
			}
		}
	}
	sync := r.readConnectionSync(global.last("lvs_sync_daemon"))
	for _, s := range top.all("vrrp_instance") {
		sync = cmp.Or(sync, r.readConnectionSync(s.last("lvs_sync_daemon_interface")))
	}
	for i := range n.directors {
		n.directors[i].Timeouts = idle
		n.directors[i].Sync = sync
	}
}

// readConnectionSync reads INTERFACE [[inst] INSTANCE] [id N]. Any id works if the nodes agree on it.
func (r *reader) readConnectionSync(s *statement) *config.ConnectionSync {
	if s.word(1) == "" {
		return nil
	}
	sync := &config.ConnectionSync{Interface: s.word(1), ID: 1}
	for i, word := range s.words {
		if word == "id" && s.word(i+1) != "0" {
			sync.ID = r.readInt(&statement{place: s.place, words: s.words[i:]}, 1, 1, 255)
		} else if slices.Contains([]string{"maxlen", "port", "ttl", "group"}, word) {
			r.warn(s.place, fmt.Sprintf("%s %s of lvs_sync_daemon is omitted: Haven uses the kernel's default", word,
				printable(s.word(i+1))), "")
		}
	}
	return sync
}

// groupsByAddress returns the positions of the groups that have each address.
func groupsByAddress(groups []*group) map[netip.Addr][]int {
	positions := map[netip.Addr][]int{}
	for at, g := range groups {
		for _, i := range slices.Concat(g.routers...) {
			for _, a := range i.addresses {
				positions[a.ip] = append(positions[a.ip], at)
			}
		}
	}
	return positions
}

// compareDirectors warns if two nodes define a virtual_server differently.
func (r *reader) compareDirectors(first, second *director, on, other string) {
	fragment := func(d config.Director) string {
		d.Name = first.Name
		d.Servers = slices.SortedFunc(slices.Values(d.Servers), func(a, b config.RealServer) int { return a.Address.Compare(b.Address) })
		return haventoml.FormatFragment(&config.Cluster{Directors: []config.Director{d}})
	}
	if text := differences(on, fragment(first.Director), other, fragment(second.Director)); text != "" {
		r.warn(second.place, fmt.Sprintf("virtual_server %s is not the same on %s and %s: %s", first.Virtual[0], on,
			other, text),
			fmt.Sprintf("check the output, which uses the virtual_server from %s", on))
	}
}

// differences lists the lines that only one of two texts has, each with its node.
func differences(nodeA, a, nodeB, b string) string {
	var all []string
	addUnique := func(node, text, other string) {
		otherLines := strings.Split(other, "\n")
		for line := range strings.SplitSeq(text, "\n") {
			if !slices.Contains(otherLines, line) {
				all = append(all, fmt.Sprintf("%s on %s only", strings.TrimSpace(line), node))
			}
		}
	}
	addUnique(nodeA, a, b)
	addUnique(nodeB, b, a)
	return strings.Join(all, "; ")
}

package lab

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// Claim is one frame in which a host claimed an address.
type Claim struct {
	At          time.Time
	Address     netip.Addr
	MAC         string // of the claimant; see NodeOf
	Unsolicited bool   // a gratuitous ARP or an unsolicited neighbour advertisement
}

// Watch sends ARP requests or neighbour solicitations for an address and
// records every answer.
type Watch struct {
	client  *Client
	target  netip.Addr // zero: all
	socket  *os.File
	stop    chan struct{}
	stopped sync.WaitGroup

	mu     sync.Mutex
	claims []Claim
}

// WatchAddress starts to ask for an IPv4 or IPv6 address at the given interval.
func (c *Client) WatchAddress(target netip.Addr, every time.Duration) (*Watch, error) {
	w, err := c.watch(target)
	if err != nil {
		return nil, err
	}
	w.stopped.Go(func() { w.ask(every) })
	return w, nil
}

// WatchARP records the claims of all IPv4 addresses, and asks for none.
func (c *Client) WatchARP() (*Watch, error) { return c.watch(netip.Addr{}) }

func (c *Client) watch(target netip.Addr) (*Watch, error) {
	protocol := uint16(unix.ETH_P_ARP)
	if target.Is6() {
		protocol = unix.ETH_P_IPV6
	}
	var fd int
	err := c.Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, int(bigEndian(protocol)))
		if err != nil {
			return fmt.Errorf("open packet socket: %w", err)
		}
		enlargeBuffer(fd)
		return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: bigEndian(protocol), Ifindex: c.device.Attrs().Index})
	})
	if err != nil {
		return nil, err
	}
	w := &Watch{client: c, target: target, socket: os.NewFile(uintptr(fd), "watch"), stop: make(chan struct{})}
	w.stopped.Go(w.listen)
	return w, nil
}

// Stop ends the watch. Its claims remain available.
func (w *Watch) Stop() {
	select {
	case <-w.stop:
		return
	default:
	}
	close(w.stop)
	w.socket.Close()
	w.stopped.Wait()
}

func (w *Watch) ask(every time.Duration) {
	question := arpRequest(w.client.mac, w.client.address, w.target)
	if w.target.Is6() {
		question = neighbourSolicitation(w.client.mac, w.client.lab.Address6(0, ClientHost), w.target)
	}
	tick(every, w.stop, func() { _, _ = w.socket.Write(question) })
}

func (w *Watch) listen() {
	claim := arpClaim
	if w.target.Is6() {
		claim = neighbourClaim
	}
	frame := make([]byte, 2048)
	for {
		n, err := w.socket.Read(frame)
		if err != nil {
			select {
			case <-w.stop:
				return
			default:
				if errorIsClosed(err) {
					return
				}
				continue // the interface went down for a moment
			}
		}

		at := time.Now()
		address, mac, unsolicited, ok := claim(frame[:n])
		watched := !w.target.IsValid() || address == w.target
		fromClient := slices.Equal(mac, w.client.mac)
		if !ok || !watched || fromClient {
			continue
		}
		w.mu.Lock()
		w.claims = append(w.claims, Claim{At: at, Address: address, MAC: mac.String(), Unsolicited: unsolicited})
		w.mu.Unlock()
	}
}

// Claims is a copy of everything seen so far, oldest first.
func (w *Watch) Claims() []Claim {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.claims)
}

// Last is the newest answer, and false before the first.
func (w *Watch) Last() (Claim, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := len(w.claims) - 1; i >= 0; i-- {
		if !w.claims[i].Unsolicited {
			return w.claims[i], true
		}
	}
	return Claim{}, false
}

// Announcements returns the unsolicited claims since t.
func (w *Watch) Announcements(t time.Time) []Claim {
	var list []Claim
	for _, s := range w.Claims() {
		if s.Unsolicited && !s.At.Before(t) {
			list = append(list, s)
		}
	}
	return list
}

// Interval is a stretch of time.
type Interval struct{ From, To time.Time }

// Length is how long it lasted.
func (i Interval) Length() time.Duration { return i.To.Sub(i.From) }

// Holders returns the intervals during which each MAC answered: runs of answers
// no further apart than gap.
func (w *Watch) Holders(gap time.Duration) map[string][]Interval {
	held := map[string][]Interval{}
	for _, s := range w.Claims() {
		if s.Unsolicited {
			continue
		}
		runs := held[s.MAC]
		if n := len(runs); n > 0 && s.At.Sub(runs[n-1].To) <= gap {
			runs[n-1].To = s.At
		} else {
			runs = append(runs, Interval{s.At, s.At})
		}
		held[s.MAC] = runs
	}
	return held
}

// Overlaps returns the intervals during which two MACs both answered.
func (w *Watch) Overlaps(gap time.Duration) []Interval {
	held := w.Holders(gap)
	macs := slices.Sorted(maps.Keys(held))
	var both []Interval
	for i, a := range macs {
		for _, b := range macs[i+1:] {
			for _, x := range held[a] {
				for _, y := range held[b] {
					from := later(x.From, y.From)
					to := earlier(x.To, y.To)
					if to.After(from) {
						both = append(both, Interval{from, to})
					}
				}
			}
		}
	}
	return both
}

// NodeOf is the node with this hardware address, or the address itself.
func (l *Lab) NodeOf(mac string) string {
	for _, n := range l.nodes {
		for i := range l.links {
			if n.MAC(i).String() == mac {
				return n.spec.Name
			}
		}
	}
	return mac
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func bigEndian(v uint16) uint16 { return v<<8 | v>>8 }

// arpRequest builds the Ethernet frame of an ARP request (RFC 826).
func arpRequest(mac net.HardwareAddr, from, target netip.Addr) []byte {
	f := make([]byte, 42)
	copy(f, net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff})
	copy(f[6:], mac)
	binary.BigEndian.PutUint16(f[12:], unix.ETH_P_ARP)
	binary.BigEndian.PutUint16(f[14:], 1) // Ethernet
	binary.BigEndian.PutUint16(f[16:], unix.ETH_P_IP)
	f[18] = 6                             // length of a MAC address
	f[19] = 4                             // length of an IPv4 address
	binary.BigEndian.PutUint16(f[20:], 1) // request
	copy(f[22:], mac)
	copy(f[28:], from.AsSlice())
	copy(f[38:], target.AsSlice())
	return f
}

// arpClaim parses an ARP reply or a gratuitous ARP. For any other frame ok is false.
func arpClaim(f []byte) (address netip.Addr, mac net.HardwareAddr, unsolicited, ok bool) {
	isARP := len(f) >= 42 && binary.BigEndian.Uint16(f[12:]) == unix.ETH_P_ARP
	if !isARP || f[18] != 6 || f[19] != 4 {
		return netip.Addr{}, nil, false, false
	}
	address, _ = netip.AddrFromSlice(f[28:32])
	target, _ := netip.AddrFromSlice(f[38:42])
	unsolicited = address == target // gratuitous, RFC 5227: request or reply about oneself
	reply := binary.BigEndian.Uint16(f[20:]) == 2
	return address, net.HardwareAddr(slices.Clone(f[22:28])), unsolicited, unsolicited || reply
}

// neighbourSolicitation builds the Ethernet frame of a neighbour solicitation (RFC 4861).
func neighbourSolicitation(mac net.HardwareAddr, from, target netip.Addr) []byte {
	to := netip.MustParseAddr("ff02::1:ff00:0").As16()
	t := target.As16()
	copy(to[13:], t[13:])
	f := make([]byte, 14+40+32)
	copy(f, net.HardwareAddr{0x33, 0x33, 0xff, t[13], t[14], t[15]})
	copy(f[6:], mac)
	binary.BigEndian.PutUint16(f[12:], unix.ETH_P_IPV6)

	ip := f[14:54]
	icmp := f[54:]
	ip[0] = 0x60 // version 6
	binary.BigEndian.PutUint16(ip[4:], uint16(len(icmp)))
	ip[6] = unix.IPPROTO_ICMPV6
	ip[7] = 255 // hop limit
	copy(ip[8:], from.AsSlice())
	copy(ip[24:], to[:])

	icmp[0] = byte(ipv6.ICMPTypeNeighborSolicitation)
	copy(icmp[8:], t[:])
	icmp[24] = 1 // option: source link-layer address
	icmp[25] = 1 // its length, in units of 8 bytes
	copy(icmp[26:], mac)
	binary.BigEndian.PutUint16(icmp[2:], checksum6(ip, icmp))
	return f
}

// neighbourClaim parses a neighbour advertisement. For any other frame ok is false.
func neighbourClaim(f []byte) (address netip.Addr, mac net.HardwareAddr, unsolicited, ok bool) {
	isIPv6 := len(f) >= 14+40+24 && binary.BigEndian.Uint16(f[12:]) == unix.ETH_P_IPV6
	if !isIPv6 || f[20] != unix.IPPROTO_ICMPV6 || f[54] != byte(ipv6.ICMPTypeNeighborAdvertisement) {
		return netip.Addr{}, nil, false, false
	}
	icmp := f[54:]
	address, _ = netip.AddrFromSlice(icmp[8:24])
	solicited := icmp[4]&0x40 != 0
	return address, net.HardwareAddr(slices.Clone(f[6:12])), !solicited, true
}

func checksum6(ip, payload []byte) uint16 {
	sum := uint32(len(payload)) + unix.IPPROTO_ICMPV6
	add := func(b []byte) {
		for i := 0; i+1 < len(b); i += 2 {
			sum += uint32(binary.BigEndian.Uint16(b[i:]))
		}
	}
	add(ip[8:40])
	add(payload)
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

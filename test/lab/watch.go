package lab

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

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
func (c *Client) WatchAddress(target netip.Addr, interval time.Duration) (*Watch, error) {
	w, err := c.watch(target)
	if err != nil {
		return nil, err
	}
	w.stopped.Go(func() { w.send(interval) })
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
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, int(htons(protocol)))
		if err != nil {
			return fmt.Errorf("open packet socket: %w", err)
		}
		enlargeBuffer(fd)
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1); err != nil {
			return fmt.Errorf("ask for time stamps: %w", err)
		}
		return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: htons(protocol), Ifindex: c.device.Attrs().Index})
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

func (w *Watch) send(interval time.Duration) {
	request := arpRequest(w.client.mac, w.client.address, w.target)
	if w.target.Is6() {
		request = neighbourSolicitation(w.client.mac, w.client.lab.Address6(0, ClientHost), w.target)
	}
	tick(interval, w.stop, func() { _, _ = w.socket.Write(request) })
}

func (w *Watch) listen() {
	claim := parseARPClaim
	if w.target.Is6() {
		claim = parseNeighbourClaim
	}
	frame := make([]byte, 2048)
	for {
		n, at, err := w.read(frame)
		if err != nil {
			select {
			case <-w.stop:
				return
			default:
				if isClosedError(err) {
					return
				}
				continue // the interface went down for a moment
			}
		}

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

// read receives a frame, and returns its length and the time at which the kernel has received it. After a stall of
// the reader, its own clock would make successive holders of an address look simultaneous.
func (w *Watch) read(frame []byte) (n int, at time.Time, err error) {
	raw, err := w.socket.SyscallConn()
	if err != nil {
		return 0, at, err
	}
	var control [128]byte
	var controlLength int
	var receiveErr error
	err = raw.Read(func(fd uintptr) bool {
		n, controlLength, _, _, receiveErr = unix.Recvmsg(int(fd), frame, control[:], 0)
		return !errors.Is(receiveErr, unix.EAGAIN)
	})
	if err = cmp.Or(err, receiveErr); err != nil {
		return 0, at, err
	}
	return n, receiveTime(control[:controlLength]), nil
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
	for _, claim := range slices.Backward(w.claims) {
		if !claim.Unsolicited {
			return claim, true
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

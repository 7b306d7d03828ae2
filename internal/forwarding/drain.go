package forwarding

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"time"

	"haven/internal/tcp"
)

const (
	// abandonTimeout is how long a node drains without a question from the new owner. Nobody forwards its packets then.
	abandonTimeout = 3 * time.Second
	// settleTime is how long new connections may still arrive after the first question, because the clients have yet to
	// get the new owner's announcements.
	settleTime = 250 * time.Millisecond
	// handshakeTime is how long an unfinished handshake counts as a connection. Later, its client has sent its SYN again,
	// to the new owner.
	handshakeTime = time.Second
)

// drain is the role of a former owner.
type drain struct {
	Address
	beacon *beacon
	filter *filter
	anchor *anchor
	limit  atomic.Int64 // the present value of Limit
}

// newDrain does all that can be done while the node still has the address.
func newDrain(a Address) (_ *drain, err error) {
	d := &drain{Address: a}
	d.limit.Store(int64(a.Limit))
	defer func() {
		if err != nil {
			d.close()
		}
	}()
	// Such connections survive a move by themselves if conntrackd has copied them, but neither node's filter would pass them.
	if isRouted, err := tcp.IsTranslatedForOthers(a.IP); isRouted || err != nil {
		return nil, cmp.Or(err, errors.New("this node also translates the address for other machines"))
	}
	// The same holds for the connections that IPVS has synchronized between two directors.
	if isBalanced, err := tcp.IsRoutedByIPVS(a.IP); isBalanced || err != nil {
		return nil, cmp.Or(err, errors.New("IPVS passes the address's packets on to real servers"))
	}
	if d.beacon, err = openBeacon(a); err != nil {
		return nil, err
	}
	if d.anchor, err = newAnchor(); err != nil {
		return nil, err
	}
	// The filter has no target. Several nodes may drain, and each gets the packets of all. None may reset another's.
	if d.filter, err = newFilter(a); err != nil {
		return nil, err
	}
	return d, d.filter.hideFromARP()
}

// accept has the kernel accept packets for the address again, which must be gone from its link. In the opposite order,
// the kernel would keep the routes that have the address as their source.
func (d *drain) accept() error { return d.anchor.addLocalRoute(d.IP) }

func (d *drain) run(ctx context.Context, publish func(Progress)) {
	began := time.Now()
	left := Progress{Until: began.Add(d.Limit)}
	lastAsked := began
	var firstAsked time.Time
	var owner message
	tick := time.NewTicker(askInterval)
	defer tick.Stop()
	counter := counter{ip: d.IP, began: began}

	for {
		select {
		case <-ctx.Done():
			return
		case m := <-d.beacon.received:
			if m.isQuestion {
				if m.sender != owner.sender {
					// The new owner's own packets will no longer leave it. It still takes a reset, because it waits for this answer.
					d.resetConnections(func(client netip.Addr) bool { return client == m.sender })
				}
				owner, lastAsked = m, time.Now()
				if firstAsked.IsZero() {
					firstAsked = lastAsked
				}
				d.beacon.answer(owner.from, left)
			}
			continue
		case <-tick.C:
		}

		left = Progress{Connections: counter.count(), Until: began.Add(time.Duration(d.limit.Load()))}
		publish(left)
		isSettled := !firstAsked.IsZero() && time.Since(firstAsked) > settleTime
		if left.Connections == 0 && isSettled || time.Now().After(left.Until) || time.Since(lastAsked) > abandonTimeout {
			d.resetConnections(func(netip.Addr) bool { return true })
			d.beacon.answer(owner.from, Progress{})
			return
		}
	}
}

// resetConnections tells the chosen clients that their connections have ended. The new owner's tickle ACKs reach those that
// this misses.
func (d *drain) resetConnections(isChosen func(client netip.Addr) bool) {
	count, err := tcp.Reset([]netip.Addr{d.IP}, tcp.Open|tcp.HalfClosed, func(s tcp.Socket) bool {
		isComplete := s.Inode == 0 && s.HasFinished // the client has all its data, and may have yet to read it
		return !isComplete && isChosen(s.Remote.Addr())
	})
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		d.Log.Warn("cannot reset connections to a virtual IP that has moved", "address", d.IP, "error", err)
	}
	if count > 0 {
		d.Log.Info("reset connections to a virtual IP that has moved", "address", d.IP, "connections", count)
	}
}

func (d *drain) close() {
	d.anchor.removeLocalRoute() // first, because the node would answer ARP for the address without its filter
	d.filter.close()
	d.beacon.close()
	d.anchor.close()
}

// counter counts the connections of an address, and spends at most a tenth of its time on that.
type counter struct {
	ip    netip.Addr
	began time.Time
	last  int
	next  time.Time

	localClients map[tcp.Connection]bool // those of the first count
}

// count keeps its last result, but at least 1, if the connections cannot be listed.
func (c *counter) count() int {
	began := time.Now()
	if began.Before(c.next) {
		return c.last
	}
	if count, err := c.countNow(); err != nil {
		c.last = max(c.last, 1)
	} else {
		c.last = count
	}
	c.next = began.Add(10 * time.Since(began))
	return c.last
}

// countNow leaves out the local clients that have connected since the move. The local route leads them to this node, so a
// client that keeps reconnecting would never let the drain end.
func (c *counter) countNow() (count int, err error) {
	states := tcp.Connected | tcp.Closing
	if time.Since(c.began) < handshakeTime {
		states |= tcp.Open
	}
	found, err := listConnections(c.ip, states)
	if err != nil {
		return 0, err
	}
	halfClosed, err := tcp.List([]netip.Addr{c.ip}, tcp.HalfClosed)
	for _, s := range halfClosed {
		if s.Inode != 0 { // a process may still read from it
			found = append(found, s.Connection)
		}
	}
	if c.localClients == nil {
		c.localClients = map[tcp.Connection]bool{}
		for _, connection := range found {
			c.localClients[connection] = connection.Remote.Addr() == c.ip
		}
	}
	for _, connection := range found {
		if connection.Remote.Addr() != c.ip || c.localClients[connection] {
			count++
		}
	}
	return count, err
}

// listConnections returns this node's connections to an address.
func listConnections(ip netip.Addr, states tcp.States) (found []tcp.Connection, err error) {
	table, err := tcp.OpenTable()
	if err != nil {
		return nil, err
	}
	defer table.Close()
	table.WithRedirected = true
	err = table.EachServed([]netip.Addr{ip}, states, func(c tcp.Connection) bool {
		found = append(found, c)
		return true
	})
	return found, err
}

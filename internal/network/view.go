// Package network is the daemon's view of this node's interfaces and addresses, and its way to change addresses and
// routes. It uses vishvananda/netlink; wherever a message is built or parsed by hand instead, a comment says why.
//
// A [View] reads interfaces and addresses once, and then follows the kernel's events. If events are lost, the view
// reads everything again. So a lookup costs no system call, and may be a moment behind the kernel. Call [View.Sync]
// first if a decision depends on the answer.
//
// Routes are not kept, because a router has a million. [View.RouteTo] asks the kernel for one.
package network

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"haven/internal/rawnetlink"
)

// View is the network of one network namespace. Its sockets stay open, so it also works while the
// process has no free descriptor. All methods are safe for concurrent use. Lookups never wait for the kernel.
type View struct {
	// The locks in the order in which they are taken: reading, that of library, changing, mu.
	reading sync.Mutex // held while events are read and applied
	events  *rawnetlink.Socket
	poller  *os.File // of events
	stale   bool     // events were lost, and the tables are not read again yet
	closed  bool

	// changing is held from the choice of a lifetime until the kernel has the request, so that a waiting request does
	// not carry an old lifetime. The lock is also held during dumps, so that the view's own changes never interrupt a
	// dump.
	changing sync.Mutex
	library  *client
	changes  *rawnetlink.Socket // for hand-built messages that make changes, and for dumps
	queries  *rawnetlink.Socket // for other hand-built messages, so that a renewal never waits behind a query

	mu sync.Mutex
	tables
	expected    map[addressKey]bool // the view's own changes whose event is still to come; true for a removal
	subscribers []*func(Change)
}

var shared struct {
	sync.Mutex
	view *View
}

// Shared returns the view that all parts of this process use. The first call that succeeds opens the view, which is
// never closed.
func Shared() (v *View, err error) {
	shared.Lock()
	defer shared.Unlock()
	if shared.view == nil {
		shared.view, err = Open()
	}
	return shared.view, err
}

// Current returns the shared view after a Sync. If only the Sync fails, it returns the stale view with the error.
func Current() (*View, error) {
	v, err := Shared()
	if err == nil {
		err = v.Sync()
	}
	return v, err
}

// Open returns a new view of the calling thread's network namespace. It needs no privilege.
func Open() (*View, error) {
	v := &View{stale: true, expected: map[addressKey]bool{}}
	if err := v.connect(); err != nil {
		v.Close()
		return nil, err
	}
	go v.follow()
	return v, nil
}

// connect opens the sockets, subscribes to events and reads the tables.
func (v *View) connect() (err error) {
	v.library, err = openClient()
	if err != nil {
		return err
	}
	v.queries, err = rawnetlink.Open(unix.NETLINK_ROUTE, netns.None())
	if err != nil {
		return err
	}
	v.changes, err = rawnetlink.Open(unix.NETLINK_ROUTE, netns.None())
	if err != nil {
		return err
	}
	if err := v.openEvents(); err != nil {
		return err
	}
	return v.Sync()
}

// Close closes the sockets of a view from Open. The view must not be in use.
func (v *View) Close() {
	v.reading.Lock()
	v.closed = true
	v.reading.Unlock()
	_ = v.poller.Close() // nothing is written to the poller
	v.events.Close()
	v.changes.Close()
	v.queries.Close()
	v.library.close()
}

// follow applies events as they arrive, until the view is closed.
func (v *View) follow() {
	raw, err := v.poller.SyscallConn()
	if err != nil {
		return
	}
	for {
		// Read calls Sync whenever the socket is readable, and returns nil once a Sync has failed.
		if err := raw.Read(func(uintptr) bool { return v.Sync() != nil }); err != nil {
			return
		}
		time.Sleep(100 * time.Millisecond) // no further event may come, so retry
	}
}

// maxDumps is how often one Sync reads the tables, if changes keep interrupting the dump.
const maxDumps = 8

// Sync makes the view at least as new as the moment of the call. It usually takes one system call. After an
// error the view is stale, and retries in the background.
//
// The kernel reports three changes late: a carrier (see Settled), an IPv6 address that another program adds
// with nodad (within moments), and an alternative name of an interface that is down (when it comes up).
func (v *View) Sync() error {
	v.reading.Lock()
	defer v.reading.Unlock()
	return v.catchUp()
}

// catchUp applies the waiting events. The kernel queues an event before the call that causes it returns.
func (v *View) catchUp() error {
	if v.closed {
		return os.ErrClosed
	}
	dumps := 0
	for {
		events, err := v.events.Receive()
		switch {
		case errors.Is(err, rawnetlink.ErrOverrun):
			v.stale = true
		case err != nil:
			v.stale = true
			return fmt.Errorf("read the kernel's network events: %w", err)
		case events != nil && v.stale: // older than the tables that are about to be read
		case events != nil:
			for _, m := range events {
				v.apply(m)
			}
		case !v.stale:
			return nil
		case dumps == maxDumps:
			return errors.New("read interfaces and addresses: they change faster than they can be read")
		default:
			// Only now, with an empty queue, does the kernel deliver events again. Events that come during the dumps
			// are applied afterwards, and in their order lead to the same state.
			dumps++
			if err := v.readTables(); err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
				return fmt.Errorf("read interfaces and addresses: %w", err)
			}
		}
	}
}

// dumpTables reads all interfaces and addresses.
//
// The messages are built by hand, because netlink.AddrList omits an address's metric. netlink.LinkList always asks for
// the virtual functions of each interface, and the reply for one with hundreds of them does not fit into an attribute.
func (v *View) dumpTables() (tables, error) {
	const skipStatistics = 1 << 3 // RTEXT_FILTER_SKIP_STATS
	links := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
	links.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	links.AddData(nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(skipStatistics)))
	addresses := nl.NewNetlinkRequest(unix.RTM_GETADDR, unix.NLM_F_DUMP)
	addresses.AddData(nl.NewIfAddrmsg(unix.AF_UNSPEC))

	t := newTables()
	applyAs := func(kind uint16) func([]byte) bool {
		return func(body []byte) bool {
			t.apply(kind, body)
			return true
		}
	}
	v.changing.Lock()
	defer v.changing.Unlock()
	if err := v.changes.Execute(links, applyAs(unix.RTM_NEWLINK)); err != nil {
		return tables{}, err
	}
	err := v.changes.Execute(addresses, applyAs(unix.RTM_NEWADDR))
	return t, err
}

// readTables replaces all interfaces and addresses.
func (v *View) readTables() error {
	t, err := v.dumpTables()
	if err != nil {
		return err
	}
	v.mu.Lock()
	v.tables = t
	v.stale = false
	clear(v.expected)
	v.mu.Unlock()
	v.publish(Change{Kind: Anything})
	return nil
}

// apply applies an event, and tells the subscribers what the event has changed.
func (v *View) apply(m syscall.NetlinkMessage) {
	v.mu.Lock()
	c, changed := v.tables.apply(m.Header.Type, m.Data)
	if c.Kind == AddressChanged {
		at := addressKey{c.Prefix.Addr(), c.Index}
		removal, expected := v.expected[at]
		c.Own = expected && removal == c.Removed
		if c.Own || changed || c.Removed { // otherwise this is the late event of an address that is being removed
			delete(v.expected, at)
		}
	}
	v.mu.Unlock()
	if changed {
		v.publish(c)
	}
}

// addressKey is an address on an interface.
type addressKey struct {
	ip    netip.Addr
	index int
}

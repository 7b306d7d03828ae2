package tickle

import (
	"net/netip"

	"haven/internal/network"
	"haven/internal/tcp"
)

// kernel is what a Tracker needs of its node. Tests replace it. Only tickle and forgetTickles are called concurrently.
type kernel interface {
	counters() (tcp.Counters, error)
	// each calls visit for the connections to the addresses that depend on this node, and may stop once visit returns
	// false. After an error the list is incomplete.
	each(addresses []netip.Addr, visit func(tcp.Connection) bool) error
	has(address netip.Addr) bool
	tickle(connections []tcp.Connection, variant int) error
	forgetTickles(connections []tcp.Connection) error
	close()
}

// linux is the real kernel. The zero value is ready.
type linux struct {
	table *tcp.Table // opened for the first scan
}

func (*linux) counters() (tcp.Counters, error) { return tcp.ReadCounters() }

func (l *linux) each(addresses []netip.Addr, visit func(tcp.Connection) bool) (err error) {
	if l.table == nil {
		l.table, err = tcp.OpenTable()
		if err != nil {
			return err
		}
	}
	return l.table.EachServed(addresses, tcp.Connected|tcp.Closing, visit)
}

func (*linux) has(address netip.Addr) bool {
	view, err := network.Current()
	return err == nil && len(view.Find(address)) > 0
}

func (*linux) tickle(connections []tcp.Connection, variant int) error {
	return tcp.Tickle(connections, variant)
}

func (*linux) forgetTickles(connections []tcp.Connection) error {
	return tcp.ForgetTickles(connections)
}

func (l *linux) close() {
	if l.table != nil {
		l.table.Close()
	}
}

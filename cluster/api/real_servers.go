package api

import (
	"fmt"
	"net/netip"
	"slices"
)

// ServerOrder is an operator's order about real servers. It applies until another one
// replaces it.
type ServerOrder struct {
	Director string `json:"director,omitempty"` // empty: every director that has the server
	Server   string `json:"server"`             // ADDRESS:PORT, or ADDRESS: every port there
	// Want is OrderDrain, OrderDisable, or OrderEnable as an exception to an older, broader
	// order.
	Want      Verb   `json:"want"`
	By        string `json:"by"`
	Timestamp int64  `json:"timestamp"`
}

// ServerOrders lists the orders in force, oldest first. The newest order about a server
// wins.
type ServerOrders []ServerOrder

// Of returns the order in force for a director's real server; ok is false if the server is
// enabled. For a server without its own port, pass the port it serves on, or 0 under a
// firewall mark.
func (l ServerOrders) Of(director string, server netip.AddrPort) (o ServerOrder, ok bool) {
	for _, o := range slices.Backward(l) {
		if o.covers(ServerOrder{Director: director, Server: ServerName(server)}) {
			return o, o.Want != OrderEnable
		}
	}
	return ServerOrder{}, false
}

// ParseServer parses ADDRESS or ADDRESS:PORT and returns the canonical form that orders use.
// Zones and port 0 are errors.
func ParseServer(text string) (string, error) {
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
		return a.Unmap().String(), nil
	}
	ap, err := netip.ParseAddrPort(text)
	if err != nil || ap.Addr().Zone() != "" || ap.Port() == 0 {
		return "", fmt.Errorf("invalid server %q: expected an address or address:port (for IPv6 [address]:port)", text)
	}
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port()).String(), nil
}

// ServerName returns how orders name a server.
func ServerName(s netip.AddrPort) string {
	if s.Port() == 0 {
		return s.Addr().Unmap().String()
	}
	return netip.AddrPortFrom(s.Addr().Unmap(), s.Port()).String()
}

// addressOf returns the server's address without its port.
func addressOf(server string) string {
	if ap, err := netip.ParseAddrPort(server); err == nil {
		return ap.Addr().String()
	}
	return server
}

// covers reports whether o applies to every server that x applies to.
func (o ServerOrder) covers(x ServerOrder) bool {
	return (o.Director == "" || o.Director == x.Director) && o.Matches(x.Server)
}

// overlaps reports whether both orders may apply to the same server.
func (o ServerOrder) overlaps(x ServerOrder) bool {
	sharesDirector := o.Director == "" || x.Director == "" || o.Director == x.Director
	return sharesDirector && (o.Matches(x.Server) || x.Matches(o.Server))
}

// With returns the list with o added, and without the orders that o replaces.
func (l ServerOrders) With(o ServerOrder) ServerOrders {
	next := slices.DeleteFunc(slices.Clone(l), o.covers)
	return slices.Clip(append(next, o)).Prune()
}

// Prune drops exceptions to orders that no longer exist.
func (l ServerOrders) Prune() ServerOrders {
	var next ServerOrders
	for _, o := range l {
		isOverridden := func(old ServerOrder) bool { return old.Want != OrderEnable && old.overlaps(o) }
		if o.Want != OrderEnable || slices.ContainsFunc(next, isOverridden) {
			next = append(next, o)
		}
	}
	return next
}

// Changes reports whether an order would make any difference.
func (l ServerOrders) Changes(o ServerOrder) bool {
	for _, old := range slices.Backward(l) {
		switch {
		case old.covers(o):
			return old.Want != o.Want
		case old.overlaps(o) && old.Want != o.Want:
			return true // it differs for some of the servers
		}
	}
	return o.Want != OrderEnable
}

// Matches reports whether the order names the server, or its address without a port.
func (o ServerOrder) Matches(server string) bool {
	return o.Server == server || o.Server == addressOf(server)
}

// UndoServer returns the command line that undoes an OrderDrain or OrderDisable.
func UndoServer(o *Order) string {
	if o.Director != "" {
		return fmt.Sprintf("haven ipvs enable %s --director %s", o.Server, o.Director)
	}
	return "haven ipvs enable " + o.Server
}

package api

import (
	"fmt"
	"net/netip"
	"slices"

	"haven/internal/phrase"
)

// ServerOverride is an operator's request about real servers, which stays in force until another request replaces it.
type ServerOverride struct {
	Director string `json:"director,omitempty"` // empty: every director that has the server
	Server   string `json:"server"`             // ADDRESS:PORT, or ADDRESS for all ports
	// Want is RequestDrain, RequestDisable, or RequestEnable as an exception to an older, broader override.
	Want      Verb   `json:"want"`
	By        string `json:"by"`
	Timestamp int64  `json:"timestamp"`
}

// ServerOverrides lists the overrides in force, oldest first. The newest override of a server wins.
type ServerOverrides []ServerOverride

// Of returns the override in force for a director's real server; ok is false if the server is enabled. For a server that
// is configured without a port, pass the port on which it serves, or 0 under a firewall mark.
func (l ServerOverrides) Of(director string, server netip.AddrPort) (o ServerOverride, ok bool) {
	for _, o := range slices.Backward(l) {
		if o.covers(ServerOverride{Director: director, Server: ServerName(server)}) {
			return o, o.Want != RequestEnable
		}
	}
	return ServerOverride{}, false
}

// ParseServer parses ADDRESS or ADDRESS:PORT and returns the canonical form that requests use.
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

// ServerName returns how requests name a server.
func ServerName(s netip.AddrPort) string {
	if s.Port() == 0 {
		return s.Addr().Unmap().String()
	}
	return netip.AddrPortFrom(s.Addr().Unmap(), s.Port()).String()
}

// covers reports whether o applies to every server that x applies to.
func (o ServerOverride) covers(x ServerOverride) bool {
	return (o.Director == "" || o.Director == x.Director) && o.Matches(x.Server)
}

// overlaps reports whether both overrides may apply to the same server.
func (o ServerOverride) overlaps(x ServerOverride) bool {
	sharesDirector := o.Director == "" || x.Director == "" || o.Director == x.Director
	return sharesDirector && (o.Matches(x.Server) || x.Matches(o.Server))
}

// With returns the list with o added, and without the overrides that o replaces.
func (l ServerOverrides) With(o ServerOverride) ServerOverrides {
	next := slices.DeleteFunc(slices.Clone(l), o.covers)
	return slices.Clip(append(next, o)).Prune()
}

// Prune drops exceptions to overrides that no longer exist.
func (l ServerOverrides) Prune() ServerOverrides {
	var next ServerOverrides
	for _, o := range l {
		isOverridden := func(old ServerOverride) bool { return old.Want != RequestEnable && old.overlaps(o) }
		if o.Want != RequestEnable || slices.ContainsFunc(next, isOverridden) {
			next = append(next, o)
		}
	}
	return next
}

// Changes reports whether adding o would make any difference.
func (l ServerOverrides) Changes(o ServerOverride) bool {
	for _, old := range slices.Backward(l) {
		switch {
		case old.covers(o):
			return old.Want != o.Want
		case old.overlaps(o) && old.Want != o.Want:
			return true // o changes some of the servers
		}
	}
	return o.Want != RequestEnable
}

// Matches reports whether the override names the server, or the server's address without a port.
func (o ServerOverride) Matches(server string) bool {
	if o.Server == server {
		return true
	}
	withPort, err := netip.ParseAddrPort(server)
	return err == nil && o.Server == withPort.Addr().String()
}

// UndoServer returns the command line that undoes a RequestDrain or RequestDisable.
func UndoServer(req *Request) string {
	if req.Director != "" {
		return fmt.Sprintf("haven ipvs enable %s --director %s", phrase.Shell(req.Server), phrase.Shell(req.Director))
	}
	return "haven ipvs enable " + phrase.Shell(req.Server)
}

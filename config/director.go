package config

import (
	"fmt"
	"net/netip"
	"time"
)

// Director is one [ipvs.NAME]: virtual services of the kernel's IPVS that share a pool of real
// servers, and how the servers are checked. A virtual service of an ldirectord.cf becomes one too.
type Director struct {
	Name    string    `json:"name"`
	Virtual []Virtual `json:"virtual"`

	Scheduler string `json:"scheduler"` // the kernel's name: rr, wrr, lc, wlc, lblc, lblcr, dh, sh, mh, sed, nq, fo, ovf, twos
	// Flags of the scheduler: fallback and port (of sh and mh), flag-1, flag-2, flag-3.
	Flags []string `json:"flags,omitempty"`
	// Persistence sends a client to the same server until the client has been idle that long, in whole seconds; zero:
	// every connection is scheduled.
	Persistence time.Duration `json:"persistence,omitempty"`
	// PersistenceBits is the length of the prefix within which clients count as one; zero: each
	// address is a separate client.
	PersistenceBits int  `json:"persistence_bits,omitempty"`
	OnePacket       bool `json:"one_packet,omitempty"` // each UDP packet is scheduled separately

	Servers []RealServer `json:"servers"`
	// Fallback serves while the pool is below its quorum. The fallback is not checked.
	Fallback *RealServer `json:"fallback,omitempty"`
	Check    HealthCheck `json:"check"`

	// Quiescent keeps a failed server in the table with weight zero, so that its connections continue.
	// Otherwise the server is removed.
	Quiescent bool `json:"quiescent,omitempty"`
	// Quorum is the total weight that the pool needs to serve (1 by default). Quorum is gained at Quorum + Hysteresis
	// and lost below Quorum - Hysteresis, or when no server is left.
	Quorum     int `json:"quorum"`
	Hysteresis int `json:"hysteresis,omitempty"`
	// SlowStart is the time over which a recovered server's weight rises to its full value.
	SlowStart time.Duration `json:"slow_start,omitempty"`

	// Everywhere keeps the table on every node that may run the group, not only where the group runs.
	Everywhere bool `json:"everywhere,omitempty"`
	// Sync keeps established connections across a failover; nil: off.
	Sync *ConnectionSync `json:"sync,omitempty"`
	// Leave keeps the services in the table when the group stops (ldirectord's cleanstop = no).
	Leave bool `json:"leave,omitempty"`
	// Timeouts apply to all of IPVS on a node, so the directors that set timeouts must agree.
	Timeouts IdleTimeouts `json:"timeouts,omitzero"`

	Hooks DirectorHooks `json:"hooks,omitzero"`

	Line int `json:"-"` // line number, for messages
}

// Virtual is a virtual service: an address and port, or a firewall mark.
type Virtual struct {
	Protocol string         `json:"protocol,omitempty"` // tcp, udp or sctp; empty with a mark
	Address  netip.AddrPort `json:"address,omitzero"`   // port 0: every port, which needs Persistence
	Mark     uint32         `json:"mark,omitempty"`     // not zero: packets with this mark, and Address is empty
	IPv6     bool           `json:"ipv6,omitempty"`     // the address family of a mark
}

// Is6 reports whether the service is for IPv6.
func (v Virtual) Is6() bool { return v.IPv6 || v.Address.Addr().Is6() }

// String formats the service for display: tcp 10.0.0.100:80, fwmark 1, fwmark 1 ipv6. Text returns
// the haven.toml form.
func (v Virtual) String() string {
	switch {
	case v.Mark != 0 && v.IPv6:
		return fmt.Sprintf("fwmark %d ipv6", v.Mark)
	case v.Mark != 0:
		return fmt.Sprintf("fwmark %d", v.Mark)
	}
	return v.Protocol + " " + v.Address.String()
}

// Forward is how packets reach a real server.
type Forward string

const (
	// ForwardRoute (direct routing) sends packets as they are to the server's MAC
	// address: the server has the virtual address too, and the same port.
	ForwardRoute Forward = "dr"
	// ForwardNAT rewrites addresses and ports: answers come back through the director.
	ForwardNAT Forward = "nat"
	// ForwardTunnel is direct routing through an IP-in-IP tunnel.
	ForwardTunnel Forward = "tun"
)

// RealServer is one server of a pool.
type RealServer struct {
	Address netip.AddrPort `json:"address"` // port 0: the virtual service's
	Forward Forward        `json:"forward"`
	Weight  int            `json:"weight"`          // 0 to 65535; 0: no new connections
	Upper   uint32         `json:"upper,omitempty"` // gets no new connections at this many; 0: no limit
	Lower   uint32         `json:"lower,omitempty"` // gets new ones again below this many; 0: three quarters of Upper
	Check   *HealthCheck   `json:"check,omitempty"` // the server's own check; nil: the pool's check
}

// String returns the server's address, with the port if it has one.
func (s RealServer) String() string {
	if s.Address.Port() == 0 {
		return s.Address.Addr().String()
	}
	return s.Address.String()
}

// ConnectionSync is the kernel's synchronisation of connections between directors (multicast
// 224.0.0.81, UDP 8848): the node where the group runs sends, the others listen. The kernel has
// one of each per node, so all directors must use the same settings.
type ConnectionSync struct {
	Interface string `json:"interface,omitempty"` // empty: the one with the node's first address
	ID        int    `json:"id"`                  // 1 to 255, the same on all directors of a cluster
}

// IdleTimeouts are how long the kernel remembers an idle connection, in whole seconds (ipvsadm --set).
// Zero leaves the kernel's value.
type IdleTimeouts struct {
	TCP    time.Duration `json:"tcp,omitempty"`
	TCPFin time.Duration `json:"tcpfin,omitempty"` // after a FIN
	UDP    time.Duration `json:"udp,omitempty"`
}

// DirectorHooks are programs that run when a director's servers change state. Each is a program with its first
// arguments. Haven appends the director, the virtual service and, except for quorum hooks, the server. A node runs one
// hook at a time across all directors, in event order. Nothing else waits for the hooks.
type DirectorHooks struct {
	ServerUp   []string `json:"server_up,omitempty"`
	ServerDown []string `json:"server_down,omitempty"`
	QuorumUp   []string `json:"quorum_up,omitempty"`
	QuorumDown []string `json:"quorum_down,omitempty"`
	// Fallback is ldirectord's fallbackcommand. Haven appends "start" or "stop", the virtual service (address:port or
	// mark) and the protocol. The hook runs when the fallback starts or stops serving or, without a fallback, when the
	// quorum is lost or regained.
	Fallback []string `json:"fallback,omitempty"`
}

// CheckOf returns the server's own check, or else the pool's.
func (d *Director) CheckOf(s RealServer) HealthCheck {
	if s.Check != nil {
		return *s.Check
	}
	return d.Check
}

// Director returns the director of that name.
func (c *Cluster) Director(name string) (Director, bool) {
	for i := range c.Directors {
		if c.Directors[i].Name == name {
			return c.Directors[i], true
		}
	}
	return Director{}, false
}

// Schedulers are the kernel's IPVS schedulers.
var Schedulers = []string{"rr", "wrr", "lc", "wlc", "lblc", "lblcr", "dh", "sh", "mh", "sed", "nq", "fo", "ovf", "twos"}

// Defaults of a director.
const (
	// DefaultScheduler is the kernel's and ipvsadm's. Without weights wlc behaves like lc.
	DefaultScheduler = "wlc"
	// DefaultForward is ipvsadm's.
	DefaultForward = ForwardRoute
)

// Text formats the service as haven.toml does.
func (v Virtual) Text() string {
	switch {
	case v.Mark != 0 && v.IPv6:
		return fmt.Sprintf("fwmark:%d/ipv6", v.Mark)
	case v.Mark != 0:
		return fmt.Sprintf("fwmark:%d", v.Mark)
	case v.Protocol != "tcp":
		return v.Address.String() + "/" + v.Protocol
	}
	return v.Address.String()
}

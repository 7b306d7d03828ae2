// Package status describes the state of directors as plain values, for the
// daemon's API and the command line. It is separate from package director so
// that the command line does not link the checks' database clients.
package status

import (
	"fmt"
	"net/netip"

	"haven/config"
	"haven/internal/diag"
)

// Director is this node's view of one director, for `haven ipvs status`. It
// is a copy: the caller may keep it. Times are Unix milliseconds.
type Director struct {
	Name string `json:"name"` // of [ipvs.NAME], or FILE/VIRTUAL of an ldirectord.cf
	// Group and Resource identify the resource that runs the director; empty: no group names the director.
	Group    string `json:"group,omitempty"`
	Resource string `json:"resource,omitempty"`
	Role     Role   `json:"role"`

	Services []Service `json:"services"`
	Sync     *Sync     `json:"sync,omitempty"` // nil: connections are not synchronised

	// Repaired is when an external change to the table was last undone, and Drift
	// what had been changed; 0: never.
	Repaired int64  `json:"repaired,omitempty"`
	Drift    string `json:"drift,omitempty"`
	// Error explains why the kernel's table is wrong, and what to do; empty: the table is correct.
	Error  string      `json:"error,omitempty"`
	Output diag.Output `json:"output,omitempty"` // the error in an ldirectord.cf, which may quote the file
}

// Role is what a node does for a director.
type Role string

const (
	// RoleActive means that this node runs the group, and therefore has the table.
	RoleActive Role = "active"
	// RoleStandby means that this node has no table, but checks the servers, so that the table is correct immediately
	// after a failover.
	RoleStandby Role = "standby"
	// RoleEverywhere means that this node has the table although the group runs elsewhere (everywhere = true).
	RoleEverywhere Role = "everywhere"
)

// InTable reports whether a node with this role has the services in its kernel.
func (r Role) InTable() bool { return r == RoleActive || r == RoleEverywhere }

// Service is one virtual service.
type Service struct {
	Virtual     config.Virtual `json:"virtual"`
	Scheduler   string         `json:"scheduler"`
	Flags       []string       `json:"flags,omitempty"`
	Persistence int64          `json:"persistence,omitempty"` // seconds; 0: none
	OnePacket   bool           `json:"one_packet,omitempty"`

	// Weight is the total weight of the serving servers, and Quorum the required
	// minimum. QuorumLost is set while the pool lacks its quorum.
	Weight     int  `json:"weight"`
	Quorum     int  `json:"quorum"`
	QuorumLost bool `json:"quorum_lost,omitempty"`
	// Fallback is the fallback server, if any. FallbackInUse is set while that server is serving.
	Fallback      string `json:"fallback,omitempty"`
	FallbackInUse bool   `json:"fallback_in_use,omitempty"`

	Servers []Server `json:"servers"`
	Traffic *Traffic `json:"traffic,omitempty"` // nil: not in this node's table
}

// ServerState is the result of a server's checks.
type ServerState string

// The states of a server.
const (
	ServerUp       ServerState = "up"
	ServerDown     ServerState = "down"
	ServerUnproven ServerState = "unproven" // not decided yet; the server counts as down
)

// Server is one real server of a service.
type Server struct {
	Address netip.AddrPort `json:"address"` // with its real port; 0 for a firewall mark's
	Forward config.Forward `json:"forward"`

	State  ServerState `json:"state"`
	Since  int64       `json:"since,omitempty"` // of the State; 0: not known
	Reason string      `json:"reason,omitempty"`
	Output diag.Output `json:"output,omitempty"` // what the server or the check's program has said

	// InTable is set if the server is in the kernel's table, with Weight.
	// Configured is the weight from the configuration, or from the server's
	// check.
	InTable    bool `json:"in_table,omitempty"`
	Weight     int  `json:"weight"`
	Configured int  `json:"configured"`
	// Active and Inactive are connections in this node's table.
	Active   int      `json:"active"`
	Inactive int      `json:"inactive"`
	Traffic  *Traffic `json:"traffic,omitempty"` // nil: not in this node's table

	// Override is the operator's override: drain, disable, or empty. OverrideBy and OverrideAt record who set the
	// override and when.
	Override   string `json:"override,omitempty"`
	OverrideBy string `json:"override_by,omitempty"`
	OverrideAt int64  `json:"override_at,omitempty"`
}

// Name returns the server as the configuration writes it.
func (s Server) Name() string { return config.RealServer{Address: s.Address}.String() }

// Traffic holds the counters since the service or server was added to the
// table, and their rates. Rates are per second over the last few seconds; 0
// when not known.
type Traffic struct {
	Connections uint64  `json:"connections"`
	PacketsIn   uint64  `json:"packets_in"`
	PacketsOut  uint64  `json:"packets_out"`
	BytesIn     uint64  `json:"bytes_in"`
	BytesOut    uint64  `json:"bytes_out"`
	PerSecond   float64 `json:"connections_per_second"`
	BytesInPS   float64 `json:"bytes_in_per_second"`
	BytesOutPS  float64 `json:"bytes_out_per_second"`
}

// Sync is the kernel's connection synchronisation on this node.
type Sync struct {
	State     string `json:"state"` // master, backup, off
	Interface string `json:"interface,omitempty"`
	ID        int    `json:"id"`
	Error     string `json:"error,omitempty"` // why the synchronisation does not run as configured
}

// Count summarises a director's servers. A server in several services counts
// once, with its worst state.
type Count struct {
	Servers int
	// Drained and Disabled are operators' overrides, not faults. They take
	// precedence over the check results.
	Up, Down, Unproven, Drained, Disabled int

	Fallback, QuorumLost bool // of any service
}

// Count counts the servers.
func (s *Director) Count() (c Count) {
	const (
		up = iota
		unproven
		down
		drained
		disabled
	)
	worst := map[netip.AddrPort]int{}
	for _, v := range s.Services {
		for _, r := range v.Servers {
			is := up
			switch {
			case r.Override == "disable":
				is = disabled
			case r.Override == "drain":
				is = drained
			case r.State == ServerUnproven:
				is = unproven
			case r.State != ServerUp:
				is = down
			}
			worst[r.Address] = max(worst[r.Address], is)
		}
		c.Fallback = c.Fallback || v.FallbackInUse
		c.QuorumLost = c.QuorumLost || v.QuorumLost
	}
	c.Servers = len(worst)
	for _, is := range worst {
		switch is {
		case up:
			c.Up++
		case unproven:
			c.Unproven++
		case down:
			c.Down++
		case drained:
			c.Drained++
		case disabled:
			c.Disabled++
		}
	}
	return c
}

// String is "3 of 4 servers up, 1 drained".
func (c Count) String() string {
	text := fmt.Sprintf("%d of %d servers up", c.Up, c.Servers)
	for _, x := range []struct {
		n    int
		what string
	}{{c.Down, "down"}, {c.Unproven, "not verified yet"}, {c.Drained, "drained"}, {c.Disabled, "disabled"}} {
		if x.n > 0 {
			text += fmt.Sprintf(", %d %s", x.n, x.what)
		}
	}
	switch {
	case c.Fallback:
		text += "; using the fallback server"
	case c.QuorumLost:
		text += "; quorum LOST"
	}
	return text
}

package config

import (
	"fmt"
	"net/netip"
	"slices"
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
	// Persistence sends a client to the same server until it has been idle that long, in whole
	// seconds; zero: every connection is scheduled.
	Persistence time.Duration `json:"persistence,omitempty"`
	// PersistenceBits is the length of the prefix within which clients count as one; zero: each
	// address is a separate client.
	PersistenceBits int  `json:"persistence_bits,omitempty"`
	OnePacket       bool `json:"one_packet,omitempty"` // each UDP packet is scheduled separately

	Servers []RealServer `json:"servers"`
	// Fallback serves while the pool is below its quorum. It is not checked.
	Fallback *RealServer `json:"fallback,omitempty"`
	Check    HealthCheck `json:"check"`

	// Quiescent keeps a failed server in the table with weight zero, so that its connections continue.
	// Otherwise the server is removed.
	Quiescent bool `json:"quiescent,omitempty"`
	// Quorum is the total weight that the pool needs to serve (1 by default). It is gained at Quorum +
	// Hysteresis and lost below Quorum - Hysteresis, or when no server is left.
	Quorum     int `json:"quorum"`
	Hysteresis int `json:"hysteresis,omitempty"`
	// SlowStart is the time over which a recovered server's weight rises to its full value.
	SlowStart time.Duration `json:"slow_start,omitempty"`

	// Everywhere keeps the table on every node that may run the group, not only
	// where it runs.
	Everywhere bool `json:"everywhere,omitempty"`
	// Sync keeps established connections across a failover; nil: off.
	Sync *ConnectionSync `json:"sync,omitempty"`
	// Leave keeps the services in the table when the group stops (ldirectord's cleanstop = no).
	Leave bool `json:"leave,omitempty"`
	// Timeouts apply to all of IPVS on a node, so the directors that have them must agree.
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
	Check   *HealthCheck   `json:"check,omitempty"` // its own; nil: the pool's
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

// DirectorHooks are programs that run when a director's servers change state. Each is a program with its
// first arguments. Haven appends the director, the virtual service and, except for quorum hooks,
// the server. A node runs one hook at a time across all directors, in event order. Nothing else
// waits for them.
type DirectorHooks struct {
	ServerUp   []string `json:"server_up,omitempty"`
	ServerDown []string `json:"server_down,omitempty"`
	QuorumUp   []string `json:"quorum_up,omitempty"`
	QuorumDown []string `json:"quorum_down,omitempty"`
	// Fallback is ldirectord's fallbackcommand. Haven appends "start" or "stop", the virtual service
	// (address:port or mark) and the protocol. It runs when the fallback starts or stops serving or,
	// without a fallback, when the quorum is lost or regained.
	Fallback []string `json:"fallback,omitempty"`
}

// HealthCheck describes how a server is probed. A server counts as down until it first passes.
type HealthCheck struct {
	Type CheckType `json:"type"`

	Interval time.Duration `json:"interval"` // from the start of one probe to the next
	Timeout  time.Duration `json:"timeout"`  // for a whole probe
	Fall     int           `json:"fall"`     // failed probes in a row until it is down (1 by default)
	Rise     int           `json:"rise"`     // good ones in a row until it is up (1 by default)
	// Retry is how often a failed probe of a healthy server is repeated, RetryDelay apart, before it
	// counts as one failure.
	Retry      int           `json:"retry,omitempty"`
	RetryDelay time.Duration `json:"retry_delay,omitempty"`
	// Connects is the number of connect-only probes between two full probes.
	Connects int `json:"connects,omitempty"`

	Address netip.Addr `json:"address,omitzero"` // where the probe goes; empty: the server
	Port    int        `json:"port,omitempty"`   // zero: the server's
	Source  netip.Addr `json:"source,omitzero"`  // where it comes from; empty: the kernel's choice

	// Addresses replaces Address in a ping check that passes if any of them answers. They are of one family.
	Addresses []netip.Addr `json:"addresses,omitempty"`

	// http and https.
	Path       string   `json:"path,omitempty"`        // "/" by default
	Host       string   `json:"host,omitempty"`        // the Host header; empty: the server's address
	Method     string   `json:"method,omitempty"`      // GET by default
	Status     []string `json:"status,omitempty"`      // "200", "200-299": accepted codes; empty: 200-299
	Digest     string   `json:"digest,omitempty"`      // sha256:HEX or md5:HEX of the body
	Redirects  bool     `json:"redirects,omitempty"`   // followed, up to 7
	Proxy      string   `json:"proxy,omitempty"`       // host:port of an HTTP proxy; empty: none
	Verify     bool     `json:"verify,omitempty"`      // the TLS certificate must be valid
	ServerName string   `json:"server_name,omitempty"` // for TLS; empty: Host
	CA         string   `json:"ca,omitempty"`          // file of CA certificates; empty: the system's
	// Also are further pages of the same server. A probe asks for them in turn, and all must pass.
	Also []Page `json:"also,omitempty"`

	// Expect and Match apply to the body of http and https, the reply of simpletcp and udp, the rows
	// of mysql and pgsql, the addresses of dns, and the DN of ldap.
	Send   string `json:"send,omitempty"`   // also the query, the name to look up, the file to fetch
	Expect string `json:"expect,omitempty"` // must occur literally
	Match  string `json:"match,omitempty"`  // a regular expression (RE2) that has to match

	Login        string `json:"login,omitempty"`
	Password     string `json:"password,omitempty"`
	PasswordFile string `json:"password_file,omitempty"` // read at every probe; a trailing newline is removed
	Database     string `json:"database,omitempty"`
	Secret       string `json:"secret,omitempty"` // of radius
	SecretFile   string `json:"secret_file,omitempty"`
	Record       string `json:"record,omitempty"` // of dns: A, AAAA, SOA, …

	// Behind is the maximum replication lag of a mysql server, 1 s to a day. Replication must also be
	// running. Zero: replication is not checked.
	Behind time.Duration `json:"behind,omitempty"`

	// exec.
	Command []string `json:"command,omitempty"`
	// Convention is one of Conventions; empty: ConventionPlain.
	Convention string `json:"convention,omitempty"`
	User       string `json:"user,omitempty"` // empty: the user nobody
	// Daemonizes lets the processes stay that the program leaves behind, such as a service that it has restarted.
	Daemonizes bool `json:"daemonizes,omitempty"`
}

// CheckType is a protocol that a server is probed with.
type CheckType string

// The types of checks; docs/reference/checks.md describes them.
const (
	CheckTCP       CheckType = "tcp"
	CheckUDP       CheckType = "udp"
	CheckPing      CheckType = "ping"
	CheckHTTP      CheckType = "http"
	CheckHTTPS     CheckType = "https"
	CheckDNS       CheckType = "dns"
	CheckSMTP      CheckType = "smtp"
	CheckFTP       CheckType = "ftp"
	CheckIMAP      CheckType = "imap"
	CheckIMAPS     CheckType = "imaps"
	CheckPOP       CheckType = "pop"
	CheckPOPS      CheckType = "pops"
	CheckNNTP      CheckType = "nntp"
	CheckLDAP      CheckType = "ldap"
	CheckLDAPS     CheckType = "ldaps"
	CheckMySQL     CheckType = "mysql"
	CheckPgSQL     CheckType = "pgsql"
	CheckRedis     CheckType = "redis"
	CheckRadius    CheckType = "radius"
	CheckSIP       CheckType = "sip"
	CheckSimpleTCP CheckType = "simpletcp"
	CheckExec      CheckType = "exec"
	CheckOn        CheckType = "on"  // always up
	CheckOff       CheckType = "off" // always down
)

// Calling conventions of an exec check. In each, exit codes 126 and 127 mean that the program
// could not run.
const (
	ConventionPlain      = "plain"      // HAVEN_… in its environment; 0: up
	ConventionLdirectord = "ldirectord" // virtual address or mark, port, server, port as arguments; 0: up
	ConventionKeepalived = "keepalived" // as plain; 0: up; 1: down; 2 to 255: up, with the code minus 2 as weight
)

// Conventions lists every calling convention.
var Conventions = []string{ConventionPlain, ConventionLdirectord, ConventionKeepalived}

// CheckTypes lists the types that a director's check may have.
var CheckTypes = []CheckType{
	CheckTCP, CheckUDP, CheckPing, CheckHTTP, CheckHTTPS, CheckDNS, CheckSMTP, CheckFTP, CheckIMAP, CheckIMAPS, CheckPOP, CheckPOPS, CheckNNTP,
	CheckLDAP, CheckLDAPS, CheckMySQL, CheckPgSQL, CheckRedis, CheckRadius, CheckSIP, CheckSimpleTCP, CheckExec, CheckOn, CheckOff,
}

// wellKnownPorts are the protocols' well-known ports.
var wellKnownPorts = map[CheckType]uint16{
	CheckHTTP: 80, CheckHTTPS: 443, CheckDNS: 53, CheckSMTP: 25, CheckFTP: 21, CheckIMAP: 143, CheckIMAPS: 993, CheckPOP: 110, CheckPOPS: 995,
	CheckNNTP: 119, CheckLDAP: 389, CheckLDAPS: 636, CheckMySQL: 3306, CheckPgSQL: 5432, CheckRedis: 6379, CheckRadius: 1812, CheckSIP: 5060,
}

// Port returns the type's well-known port, or 0. It is probed if neither the server nor its check
// has a port, as with a firewall mark.
func (t CheckType) Port() uint16 { return wellKnownPorts[t] }

// CheckOf returns the server's own check, or else the pool's.
func (d *Director) CheckOf(s RealServer) HealthCheck {
	if s.Check != nil {
		return *s.Check
	}
	return d.Check
}

// Director returns the director of that name.
func (c *Cluster) Director(name string) (Director, bool) {
	i := slices.IndexFunc(c.Directors, func(d Director) bool { return d.Name == name })
	if i < 0 {
		return Director{}, false
	}
	return c.Directors[i], true
}

// Defaults of a check.
const (
	DefaultCheckInterval = 2 * time.Second
	DefaultCheckTimeout  = 3 * time.Second
)

// Package ipvs reconciles the kernel's IPVS table with a list of wanted
// services, and leaves the services of other programs alone. Start with
// [Table.Apply].
package ipvs

import (
	"net/netip"

	"haven/config"
)

// Service is one virtual service with its servers, wanted or as found in the kernel.
type Service struct {
	config.Virtual
	Scheduler string
	Flags     []string // as in config.Director, sorted
	// Persistence is in seconds; zero: none. Bits is the length of the prefix
	// within which clients count as one; it is full (32 or 128) without persistence.
	Persistence uint32
	Bits        int
	OnePacket   bool
	Servers     []Server // sorted by address
	Stats       Stats    // read from the kernel
}

// Server is one real server of a service.
type Server struct {
	Address      netip.AddrPort // with its real port; 0 in a firewall mark service
	Forward      config.Forward
	Weight       int
	Upper, Lower uint32

	Active, Inactive int   // connections; read from the kernel
	Stats            Stats // read from the kernel
}

// Stats holds the kernel's counters. They wrap around at 32 bits (byte counters
// at 64), and the kernel updates them every two seconds.
type Stats struct {
	Connections, PacketsIn, PacketsOut, BytesIn, BytesOut uint64
}

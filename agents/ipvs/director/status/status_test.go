package status

import (
	"net/netip"
	"testing"
)

func TestCount(t *testing.T) {
	server := func(address string, state ServerState, overridden string) Server {
		return Server{Address: netip.MustParseAddrPort(address), State: state, Override: overridden}
	}
	for want, s := range map[string]Director{
		"0 of 0 servers up": {},
		"1 of 1 servers up": {Services: []Service{{Servers: []Server{server("10.0.0.1:80", ServerUp, "")}}}},
		// A server in two services counts once, with its worst state.
		"0 of 1 servers up, 1 down": {Services: []Service{
			{Servers: []Server{server("10.0.0.1:80", ServerUp, "")}},
			{Servers: []Server{server("10.0.0.1:80", ServerDown, "")}}}},
		"1 of 5 servers up, 1 down, 1 not verified yet, 1 drained, 1 disabled; quorum LOST": {Services: []Service{{QuorumLost: true, Servers: []Server{
			server("10.0.0.1:80", ServerUp, ""), server("10.0.0.2:80", ServerDown, ""), server("10.0.0.3:80", ServerUnproven, ""),
			server("10.0.0.4:80", ServerDown, "drain"), server("10.0.0.5:80", ServerUp, "disable")}}}},
		"0 of 1 servers up, 1 down; using the fallback server": {Services: []Service{{QuorumLost: true, FallbackInUse: true,
			Servers: []Server{server("10.0.0.1:80", ServerDown, "")}}}},
	} {
		if got := s.Count().String(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

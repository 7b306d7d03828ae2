package mysql

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// A server that Haven has not managed yet has no identity. Only its replication setup shows which server it is a copy
// of. After an upgrade, that setup also shows the new cluster state which server was the primary.

// lookupTimeout keeps a slow name server from making the database server look unresponsive.
const lookupTimeout = 500 * time.Millisecond

// sourceHosts returns the addresses of the server's master_host, or nil if the server has never replicated. A replica
// that Haven has set up replicates by GTID, and forgets the source's log file when it restarts.
func (st status) sourceHosts(ctx context.Context) []string {
	if st.slave["master_log_file"] == "" && !isHavenAccount(st.slave["master_user"]) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	hosts, _ := net.DefaultResolver.LookupHost(ctx, st.slave["master_host"]) // an unknown name is no node
	return hosts
}

// sourceNode returns the other node from which the server is set up to replicate, or "".
func (s *server) sourceNode(ctx context.Context, st status) string {
	hosts := st.sourceHosts(ctx)
	for _, p := range s.otherPeers(nil) {
		if st.pointsAtAny(p, hosts...) {
			return p.Node
		}
	}
	return ""
}

// hasFollowed reports whether the server replicated from this primary before Haven managed it, and knows the GTID at
// which to continue. MariaDB tracks that even if it replicates by file and position.
func (s *server) hasFollowed(ctx context.Context, st status, h transactions, from source) bool {
	if st.slave["auto_position"] == "0" || h.applied() == 0 {
		return false
	}
	hosts := st.sourceHosts(ctx)
	if st.pointsAtAny(from.Peer, hosts...) {
		return true
	}
	// The primary may have an address that is unknown to the cluster, such as the virtual IP.
	return slices.ContainsFunc(hosts, func(host string) bool {
		return s.identityAt(ctx, from.Node, host, st.slave["master_port"]) == from.identity
	})
}

// identityAt returns the identity of a node's server, or "" if that server does not answer at this address.
func (s *server) identityAt(ctx context.Context, node, host, port string) string {
	at, err := netip.ParseAddrPort(net.JoinHostPort(host, port))
	if err != nil {
		return ""
	}
	c, err := s.connectRemote(ctx, node, at)
	if err != nil {
		return ""
	}
	defer c.close()
	identity, _ := c.identity(ctx)
	return identity
}

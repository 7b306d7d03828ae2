package nfs

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/tcp"
)

// A new server begins with a grace period, in which nobody gets a new open or lock. The grace period ends early when
// all clients that nfsdcld has recorded are back. An idle client would come back only to renew its lease, so the new
// owner calls it (idle_clients.go).
//
// A stop also removes the records of the clients that have nothing to lose. After a power cut the records remain, because
// a client may lock a file just after any check of its state for as long as the server is reachable.

const (
	leaseParam = "lease_time"
	// kernelLease is the lease time of a stock server (rpc.nfsd(8)). A client renews after two thirds of the lease, so
	// any client can be unreachable for 30 s without risk, which outlasts DRBD's wait for a standby whose disk hangs.
	kernelLease = 90 * time.Second
	minLease    = 10 * time.Second // the limit of nfsd
	maxLease    = 4 * time.Minute  // the limit of lockd's grace period
	// minGrace leaves time for the virtual IP to follow the server, and for an NFS 4 client's delay between two
	// reconnects, which Linux limits by the lease.
	minGrace = 30 * time.Second
	// minLockdGrace replaces minGrace while NFS 3 clients may hold locks. NFS 3 has no leases, and after a long outage
	// Linux waits up to a minute between two attempts to reach lockd.
	minLockdGrace = 90 * time.Second
	// expiryBudget limits what the removal of clients may add to a stop. Each takes a synchronous write.
	expiryBudget = 10 * time.Second
)

// leaseOf returns the lease time of a server.
func leaseOf(r config.Resource) (time.Duration, error) {
	text, ok := r.Params[leaseParam]
	if !ok {
		return kernelLease, nil
	}
	lease, err := time.ParseDuration(text)
	if err != nil || lease < minLease || lease > maxLease || lease%time.Second != 0 {
		return 0, diag.Errorf(`%s = %q is invalid: use whole seconds from "10s" to "4m"`, diag.Own(leaseParam), text)
	}
	return lease, nil
}

// beginGrace returns the length of the grace period for a server with that lease time. Until they have reclaimed,
// clients go by the lease of an earlier server, so the longest lease stays saved until a grace period has ended.
func (s state) beginGrace(lease time.Duration) (time.Duration, error) {
	longest := max(lease, s.lease())
	shortest := minGrace
	if len(s.clients().Locking) > 0 {
		shortest = minLockdGrace
	}
	return max(longest, shortest), s.saveLease(longest)
}

// lease returns the longest lease time that a client may go by.
func (s state) lease() time.Duration {
	b, _ := s.file(leaseFile).Read() // without the record, clients may go by the kernel's default
	lease, err := time.ParseDuration(string(b))
	if err != nil {
		return kernelLease
	}
	return lease
}

func (s state) saveLease(lease time.Duration) error {
	if lease == s.lease() {
		return nil
	}
	return s.file(leaseFile).Write([]byte(lease.String()))
}

// Recovery implements agents.Recoverer.
func (a *Agent) Recovery() string {
	s, _ := a.load() // the monitor reports an error
	switch {
	case a.kernel().nfsdInGrace():
		return fmt.Sprintf("new opens and locks wait until the clients have reclaimed theirs, in a grace period of up to %.0fs", s.Restart.Grace.Seconds())
	case a.kernel().lockdInGrace() && len(s.Restart.Clients.Locking) > 0:
		return fmt.Sprintf("new locks wait while NFS 3 clients reclaim theirs, in a grace period of %.0fs", s.Restart.Grace.Seconds())
	}
	return ""
}

// expireIdleClients spares the next server the wait for the clients that have nothing to lose, if that is safe.
func (s server) expireIdleClients(ctx context.Context, k kernel) error {
	// In a grace period, a client without state may have yet to reclaim. Without nfsdcld, each removal would wait 30 s.
	if k.nfsdInGrace() || s.Daemons[clientTracker].Exited() {
		return nil
	}
	reachable, err := s.isReachable()
	if reachable || err != nil {
		return err
	}
	if err := s.destroyConnections(); err != nil { // a request that is in progress must get no reply
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, expiryBudget)
	defer cancel()
	return k.expireClients(ctx)
}

// isReachable reports whether clients may still reach the server: the server has no virtual IP, a virtual IP is up, or
// somebody is connected to an address of the node itself.
func (s server) isReachable() (bool, error) {
	if len(s.Addresses) == 0 {
		return true, nil
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return true, err
	}
	own := server{Ports: []uint16{nfsPort}}
	for _, a := range all {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil || slices.Contains(s.Addresses, prefix.Addr()) {
			return true, err
		}
		if !prefix.Addr().IsLoopback() { // the monitor itself connects over the loopback interface
			own.Addresses = append(own.Addresses, prefix.Addr())
		}
	}
	sockets, err := tcp.List(own.Addresses, tcp.Open|tcp.Closing)
	return slices.ContainsFunc(sockets, own.hasSocket), err
}

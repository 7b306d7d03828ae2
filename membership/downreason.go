package membership

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"haven/internal/process"
)

// DownReason is the reason why a link is down, as far as this node can tell.
type DownReason string

// The known causes.
const (
	DownKey      DownReason = "key"         // the peer uses another key
	DownUnproved DownReason = "unproved"    // the peer is no witness, but has only the witness key
	DownCluster  DownReason = "cluster"     // the peer has another cluster name
	DownNewer    DownReason = "newer"       // the peer runs a newer Haven
	DownName     DownReason = "name"        // the peer's name is not configured
	DownOwn      DownReason = "own"         // this node's end is not open
	DownRefused  DownReason = "refused"     // the machine is up, but the port is closed
	DownUDP      DownReason = "udp"         // TCP connects, but no datagram arrives
	DownNoHost   DownReason = "unreachable" // nothing has the address, or no route leads there
	DownNAT      DownReason = "nat"         // the peer is behind NAT, and has not made contact
	DownSilence  DownReason = "silence"     // the port does not answer
)

// An observation stays valid until the next one of its kind can be expected.
const (
	rejectionLifetime  = 5 * time.Second
	dialResultLifetime = 10 * time.Second
)

// observation is a DownReason, and when it was seen, in nanoseconds since the transport's epoch.
type observation struct {
	reason DownReason
	at     int64
}

func (o observation) isCurrent(now int64, d time.Duration) bool {
	return o.reason != "" && time.Duration(now-o.at) < d
}

// recordRejection records that a packet from a peer's address was rejected.
func (t *transport) recordRejection(source netip.Addr, reason DownReason) {
	t.counts.rejected.Add(1)
	for _, p := range t.roster.Load().order {
		for _, l := range p.links {
			if l.target().Addr() == source {
				l.mu.Lock()
				l.rejected = observation{reason, t.now()}
				l.mu.Unlock()
			}
		}
	}
}

// diagnoseLinks connects to the TCP port of a peer over each link that is down, to find out the cause. Nothing is sent,
// and nothing but the advice to the operator depends on the result.
func (t *transport) diagnoseLinks(p *peer) {
	for process.Pause(p.ctx, probeInterval/2) == nil {
		if !slices.ContainsFunc(p.links, func(l *peerLink) bool { return !l.up.Load() }) {
			select {
			case <-p.down:
			case <-p.ctx.Done():
			}
			continue
		}
		for _, l := range p.links {
			if l.up.Load() || l.nat != nil || t.sockets[l.index].Load() == nil {
				continue
			}
			err := l.dial(p.ctx)
			l.recordDial(err, t.now())
		}
	}
}

const dialTimeout = 1500 * time.Millisecond

// dial opens a connection to the peer's port over the link, and closes it again.
func (l *peerLink) dial(ctx context.Context) error {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: l.local.AsSlice()}, Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", l.remote.String())
	if err == nil {
		conn.Close()
	}
	return err
}

// recordDial records the result of a connection attempt over the link.
func (l *peerLink) recordDial(err error, now int64) {
	reason := DownSilence
	switch {
	case err == nil:
		reason = DownUDP
	case errors.Is(err, syscall.ECONNREFUSED):
		reason = DownRefused
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		reason = DownNoHost
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dialed = observation{reason, now}
}

// downReason is called with l.mu held.
func (l *peerLink) downReason(now int64) DownReason {
	switch {
	case l.rejected.isCurrent(now, rejectionLifetime):
		return l.rejected.reason
	case l.nat != nil:
		return DownNAT
	case l.dialed.isCurrent(now, dialResultLifetime) && l.dialed.at > l.lastHeard.Load(): // an earlier dial does not explain this silence
		return l.dialed.reason
	}
	return ""
}

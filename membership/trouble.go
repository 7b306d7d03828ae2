package membership

import (
	"errors"
	"net/netip"
	"syscall"
	"time"
)

// Trouble is the reason why a link is down, as far as this node can tell.
type Trouble string

// The known causes.
const (
	TroubleKey     Trouble = "key"         // the peer uses another key
	TroubleCluster Trouble = "cluster"     // the peer has another cluster name
	TroubleNewer   Trouble = "newer"       // the peer runs a newer Haven
	TroubleName    Trouble = "name"        // the peer's name is not configured
	TroubleOwn     Trouble = "own"         // this node's end is not open
	TroubleRefused Trouble = "refused"     // the machine is up, but the port is closed
	TroubleUDP     Trouble = "udp"         // TCP connects, but no datagram arrives
	TroubleNoHost  Trouble = "unreachable" // nothing has the address, or no route leads there
	TroubleSilence Trouble = "silence"     // the port does not answer
)

// An observation stays valid long enough to be repeated.
const (
	keptOutFor = 5 * time.Second
	dialedFor  = 10 * time.Second
)

// observation is a trouble, and when it was seen, in nanoseconds since the transport's epoch.
type observation struct {
	trouble Trouble
	at      int64
}

func (s observation) lasts(now int64, d time.Duration) bool {
	return s.trouble != "" && time.Duration(now-s.at) < d
}

// keptOut notes that packets from a peer's address were rejected.
func (t *transport) keptOut(source netip.Addr, why Trouble) {
	t.counts.keptOut.Add(1)
	for _, p := range t.roster.Load().order {
		for _, l := range p.links {
			if l.remote.Addr() == source {
				l.mu.Lock()
				l.keptOut = observation{why, t.now()}
				l.mu.Unlock()
			}
		}
	}
}

// wasDialed records the result of a connection attempt over the link.
func (l *peerLink) wasDialed(err error, now int64) {
	why := TroubleSilence
	switch {
	case err == nil:
		why = TroubleUDP
	case errors.Is(err, syscall.ECONNREFUSED):
		why = TroubleRefused
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		why = TroubleNoHost
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dialed = observation{why, now}
}

// why is called with l.mu held.
func (l *peerLink) why(now int64) Trouble {
	switch {
	case l.keptOut.lasts(now, keptOutFor):
		return l.keptOut.trouble
	case l.dialed.lasts(now, dialedFor) && l.dialed.at > l.heard.Load(): // an earlier dial does not explain this silence
		return l.dialed.trouble
	}
	return ""
}
